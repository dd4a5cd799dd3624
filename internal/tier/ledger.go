package tier

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
)

// slowestRecheck is the longest pause between the audits of a partition with faults, in check intervals.
const slowestRecheck = 10

// ledger has the results of this broker's audits, and the requests for further ones.
type ledger struct {
	mu       sync.Mutex
	findings map[manifest.Partition]*finding
	suspects map[manifest.Partition][]string // with the keys to read
}

// finding is the state of a partition with faults.
type finding struct {
	faults      []fault // in offset order; replaced as a whole
	localStart  int64
	since, next time.Time       // the first audit with faults, and the next audit
	spares      map[string]bool // the keys of the faults for which this replica has uploaded spares
}

func newLedger() *ledger {
	return &ledger{findings: map[manifest.Partition]*finding{}, suspects: map[manifest.Partition][]string{}}
}

func (f *finding) has(key string) bool {
	return f != nil && slices.ContainsFunc(f.faults, func(x fault) bool { return x.key == key })
}

// suspect requests an audit, and reports whether the request is new. Known faults are audited at their own pace.
func (l *ledger) suspect(id manifest.Partition, key string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	keys, requested := l.suspects[id]
	switch f := l.findings[id]; {
	case key == "" && (requested || f != nil), f.has(key), slices.Contains(keys, key):
		return false
	case key != "":
		keys = append(keys, key)
	}
	l.suspects[id] = keys
	return true
}

// retry requests an audit, even if the faults are known.
func (l *ledger) retry(id manifest.Partition, keys []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.suspects[id] = slices.Compact(slices.Sorted(slices.Values(append(l.suspects[id], keys...))))
}

// takeDue returns the partitions to audit, with the keys to read.
func (l *ledger) takeDue() map[manifest.Partition][]string {
	l.mu.Lock()
	defer l.mu.Unlock()
	due := l.suspects
	l.suspects = map[manifest.Partition][]string{}
	for id, f := range l.findings {
		if _, requested := due[id]; !requested && !time.Now().Before(f.next) {
			due[id] = nil
		}
	}
	return due
}

// record replaces the faults of a partition, and reports whether they are its first.
func (l *ledger) record(r replicaLog, faults []fault, interval time.Duration) (first bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(faults) == 0 {
		delete(l.findings, r.id)
		return false
	}
	f, known := l.findings[r.id]
	if !known {
		f = &finding{since: time.Now(), spares: map[string]bool{}}
		l.findings[r.id] = f
	}
	f.faults, f.localStart = faults, r.log.LocalStart()
	f.next = time.Now().Add(clock.Backoff(time.Since(f.since), interval, slowestRecheck*interval))
	return !known
}

// keepOnly drops the findings of all other partitions.
func (l *ledger) keepOnly(partitions map[manifest.Partition]bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.findings, func(id manifest.Partition, _ *finding) bool { return !partitions[id] })
}

// faultAt returns the known fault of an object.
func (l *ledger) faultAt(id manifest.Partition, key string) (f fault, known bool) {
	faults, _ := l.faultsOf(id)
	i := slices.IndexFunc(faults, func(f fault) bool { return f.key == key })
	if i < 0 {
		return fault{}, false
	}
	return faults[i], true
}

// faultsOf returns the faults of a partition, and the local start at the time of their audit.
func (l *ledger) faultsOf(id manifest.Partition) (faults []fault, localStart int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if f := l.findings[id]; f != nil {
		return f.faults, f.localStart
	}
	return nil, 0
}

func (l *ledger) partitions() []manifest.Partition {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Collect(maps.Keys(l.findings))
}

func (l *ledger) hasSpare(id manifest.Partition, key string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	f := l.findings[id]
	return f != nil && f.spares[key]
}

func (l *ledger) addSpare(id manifest.Partition, key string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if f := l.findings[id]; f != nil {
		f.spares[key] = true
	}
}

// forgetSpares has spares uploaded again that no leader has used, because the store may have lost them too.
func (l *ledger) forgetSpares() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, f := range l.findings {
		clear(f.spares)
	}
}
