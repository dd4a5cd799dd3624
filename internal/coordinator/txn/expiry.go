package txn

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/chronik-stream/chronik/internal/coordinator"
)

const (
	// earlyExpiration is how long an id must be idle before it may expire to make room for others.
	earlyExpiration = time.Hour
	// The tombstones of one event are bounded by these sizes. Expiry at the memory limit frees little at a time,
	// because it runs on every shard.
	expiryBytes, earlyExpiryBytes = 256 << 10, 4 << 10
)

// restoreOrder derives entry.since from the loaded records, and sorts the lists by it. It returns all entries.
func (m *Machine) restoreOrder(now coordinator.Now) []*entry {
	entries := slices.Collect(maps.Values(m.ids))
	for _, e := range entries {
		millis := e.md.UpdateMillis
		if e.md.State.open() {
			millis = e.md.StartMillis
		}
		e.since = m.clock.uptimeAt(now, millis, e.md.SetBackMillis)
	}
	slices.SortFunc(entries, func(a, b *entry) int { return cmp.Or(cmp.Compare(a.since, b.since), strings.Compare(a.id, b.id)) })
	for _, e := range entries {
		m.listOf(e).MoveToBack(e.place)
	}
	return entries
}

// expireIdle removes the ids that have been idle for Options.Expiration.
func (m *Machine) expireIdle(now coordinator.Now) coordinator.Result {
	records, more := m.tombstones(now, m.o.Expiration, expiryBytes)
	next := coordinator.Timer{ID: expiryTimer{}, After: m.o.ExpirationCheck}
	if more {
		next.After = 0
	}
	return coordinator.Result{Records: records, Timers: []coordinator.Timer{next}}
}

// MakeRoom removes a few of the ids that have been idle for an hour. The caller sends it to every shard after
// ErrNoRoom, and then repeats the request. done does not wait for the tombstones to commit.
func (m *Machine) MakeRoom(now coordinator.Now, done coordinator.Reply) coordinator.Result {
	records, _ := m.tombstones(now, min(earlyExpiration, m.o.Expiration), earlyExpiryBytes)
	return coordinator.Result{Records: records, NoWait: true, Replies: []coordinator.Reply{done}}
}

// tombstones returns records that remove the ids that have been idle the longest, and at least for idle.
func (m *Machine) tombstones(now coordinator.Now, idle time.Duration, maxBytes int) (records []coordinator.Record, more bool) {
	m.now = now
	size := 0
	for at := m.idle.Front(); at != nil; at = at.Next() {
		e := at.Value.(*entry)
		if m.clock.uptime(now)-e.since < idle {
			break
		}
		if more = size >= maxBytes; more {
			break
		}
		records = append(records, Tombstone(e.id))
		size += coordinator.Size(records[len(records)-1:])
	}
	m.o.Usage.expired.Add(float64(len(records)))
	return records, more
}
