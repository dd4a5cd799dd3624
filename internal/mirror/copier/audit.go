package copier

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/chronik-stream/chronik/internal/mirror"
	"github.com/chronik-stream/chronik/internal/mirror/source"
	"github.com/chronik-stream/chronik/internal/platform/chans"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/replica"
)

const (
	// auditedKeys bounds the memory of an audit to about 20 MiB.
	auditedKeys = 1 << 19
	// localRead is the size of one read from the copy.
	localRead = 1 << 20
	// auditPause separates the attempts of a step that fails or has to wait.
	auditPause = time.Second
	// auditPatience is how long an audit may stall before the other partitions get their turn.
	auditPatience = time.Minute
)

var errAuditObsolete = errors.New("the partition has changed")

// audit checks the first copies of compacted partitions for missed tombstones, until ctx ends. See mirror.Audit.
func (m *Manager) audit(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-m.auditWake:
		}
		due := map[*link][]*partition{}
		for _, p := range *m.partitions.Load() {
			if p.auditDue() > 0 {
				due[p.link] = append(due[p.link], p)
			}
		}
		for l, partitions := range due {
			m.auditTogether(l, partitions)
		}
		if clock.Sleep(ctx, auditPause) != nil {
			return
		}
	}
}

func (m *Manager) auditTogether(l *link, partitions []*partition) {
	client, err := m.o.Sources.Client(l.name)
	if err == nil {
		client, err = client.Dedicated()
	}
	if err != nil {
		return // the workers report the same error
	}
	defer client.Close()
	for _, p := range partitions {
		if err := p.audit(client); err != nil && !errors.Is(err, errAuditObsolete) && l.ctx.Err() == nil {
			m.o.Logger.Warn("cannot compare a first copy with its source; retrying",
				"mirror", p.mirror, "topic", p.name, "partition", p.index, "error", source.Explain(err))
		}
	}
}

// auditDue returns the offset up to which the partition needs an audit, or 0. The audit waits until the copy has caught
// up, because another gap would invalidate it.
func (p *partition) auditDue() int64 {
	if !p.active() {
		return 0
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.progress.Synced.Offset < p.progress.Unaudited {
		return 0
	}
	return p.progress.Unaudited
}

// audit ends the partition's first copy, or stops the topic.
func (p *partition) audit(client *source.Client) error {
	end, t := p.auditDue(), p.m.o.Cluster.Image().TopicByID(p.topic)
	if end == 0 || t == nil || p.open() != nil {
		return errAuditObsolete
	}
	a := &auditor{p: p, end: end, keys: mirror.NewAudit(auditedKeys), source: p.m.newReader(p.link.ctx, client, t, p.index, p.link.rate.Load())}
	a.wanted, a.patience = func() bool { return p.auditDue() == end }, auditPatience
	a.source.throttle = p.link.throttle
	p.m.o.Logger.Info("comparing a first copy with its source", "mirror", p.mirror, "topic", p.name, "partition", p.index, "end", end)
	missed, err := a.run()
	if err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.progress.Unaudited != end:
		return errAuditObsolete
	case missed >= 0:
		p.stopLocked(mirror.PurgedInFirstCopy(missed))
	default:
		p.progress.Unaudited = 0
		chans.Signal(p.m.reportWake)
	}
	return nil
}

// offsets is the range [from, to).
type offsets struct{ from, to int64 }

// auditor reads a copy and its source side by side.
type auditor struct {
	p      *partition
	source *reader
	keys   *mirror.Audit
	end    int64 // the records below it are compared

	wanted   func() bool
	patience time.Duration // how long it may stall
	corrupt  []offsets     // sorted; the source's records stand in for them

	next int64
	// horizon is the source's high watermark at the last comparison. The successor of a removed value lies below it.
	horizon int64
}

// run returns the offset of a value whose tombstone the copy has missed, or -1.
func (a *auditor) run() (missed int64, _ error) {
	for more := true; more; more = a.keys.NextPass() {
		if err := a.pass(); err != nil {
			return -1, err
		}
		for _, offset := range a.keys.Suspects() {
			// Local compaction may have removed the value and its successor since the value was read.
			if found, err := a.hasRecord(offset); found || err != nil {
				return offset, err
			}
		}
	}
	return -1, nil
}

func (a *auditor) pass() error {
	a.next, a.horizon = 0, 0
	for advanced := time.Now(); a.next < a.end || a.keys.Pending() && a.next < a.horizon; {
		if !a.wanted() {
			return errAuditObsolete
		}
		before := a.next
		err := a.step()
		pause := auditPause
		switch {
		case a.next > before:
			advanced, pause = time.Now(), a.p.link.throttle.Charge(0)
		case time.Since(advanced) < a.patience:
		case err == nil:
			return fmt.Errorf("no committed records follow offset %d; a transaction may be open", a.next)
		default:
			return err
		}
		if err := clock.Sleep(a.source.ctx, pause); err != nil {
			return err
		}
	}
	return nil
}

// step advances by at most one response of the source.
func (a *auditor) step() error {
	log := a.p.copy.State()
	a.next = max(a.next, log.Start)
	switch {
	case a.next >= log.LastStable:
		return nil
	case a.next >= a.end:
		return a.readCopy(a.horizon, a.keys.Supersede)
	}
	return a.source.read(a.next, func(s span) error {
		if len(s.batches) == 0 {
			return nil
		}
		a.horizon = max(a.horizon, s.highWatermark)
		theirs := make(map[int64]record.Batch, len(s.batches))
		for _, b := range s.batches {
			theirs[b.BaseOffset()] = b
		}
		below := min(s.batches[len(s.batches)-1].LastOffset()+1, a.end)
		if i := slices.IndexFunc(a.corrupt, func(c offsets) bool { return c.to > a.next }); i >= 0 {
			if a.corrupt[i].from <= a.next {
				return a.skipCorrupt(s.batches, min(below, a.corrupt[i].to))
			}
			below = min(below, a.corrupt[i].from)
		}
		return a.readCopy(below, func(own record.Batch) error { return a.keys.Compare(own, theirs[own.BaseOffset()]) })
	})
}

// skipCorrupt advances to an offset with the source's batches in place of the copy's.
func (a *auditor) skipCorrupt(theirs []record.Batch, to int64) error {
	for _, b := range theirs {
		if b.BaseOffset() >= to || b.IsControl() {
			continue
		}
		if err := a.keys.Supersede(b); err != nil {
			return err
		}
	}
	a.next = to
	return nil
}

// readCopy visits the committed data batches that start below an offset, as far as they are stable, and advances next.
func (a *auditor) readCopy(below int64, visit func(record.Batch) error) error {
	for a.next < below {
		records, result, err := a.readAt(a.next, localRead)
		if err != nil {
			return err
		}
		if len(records) == 0 {
			a.next = max(a.next, min(below, result.LastStable))
			return nil
		}
		aborted := abortedBatches{starts: slices.Clone(result.Aborted), open: map[int64]bool{}}
		for len(records) > 0 {
			var b record.Batch
			if b, records, err = record.Next(records); err != nil {
				return err
			}
			if b.BaseOffset() >= below {
				a.next = max(a.next, below)
				return nil
			}
			if !aborted.contains(b) && !b.IsControl() {
				if err := visit(b); err != nil {
					return err
				}
			}
			a.next = b.LastOffset() + 1
		}
	}
	return nil
}

func (a *auditor) hasRecord(offset int64) (bool, error) {
	if offset < a.p.copy.State().Start {
		return false, nil
	}
	records, _, err := a.readAt(offset, 1)
	if err != nil || len(records) == 0 {
		return false, err
	}
	b, _, err := record.Next(records)
	if err != nil {
		return false, err
	}
	return mirror.HasRecord(b, offset)
}

// readAt reads whole batches of the copy, like a read_committed consumer.
func (a *auditor) readAt(offset int64, maxBytes int) ([]byte, replica.ReadResult, error) {
	result, err := a.p.replica.ReadLeader(replica.ReadRequest{
		Offset: offset, LeaderEpoch: a.p.epoch, LastFetchedEpoch: -1, MaxBytes: maxBytes, MinOne: true, Committed: true,
	})
	defer result.Records.Release()
	if err != nil || result.Records.Len == 0 {
		return nil, result, err
	}
	records, err := result.Records.ReadBytes(nil)
	return records, result, err
}

// abortedBatches recognizes the batches of aborted transactions in one read.
type abortedBatches struct {
	starts []record.AbortedTxn // those that have not been reached
	open   map[int64]bool      // by producer ID
}

// contains must be called for each batch, in order.
func (a *abortedBatches) contains(b record.Batch) bool {
	a.starts = slices.DeleteFunc(a.starts, func(txn record.AbortedTxn) bool {
		reached := txn.First <= b.LastOffset()
		if reached {
			a.open[txn.ProducerID] = true
		}
		return reached
	})
	if b.IsControl() {
		delete(a.open, b.ProducerID())
	}
	return b.IsTransactional() && a.open[b.ProducerID()]
}
