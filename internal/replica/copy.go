package replica

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/chans"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/storage/producers"
)

// This file lets a leader fill its log with the batches of a backup or of a mirror's source. The batches keep
// their offsets and leader epochs, so the leader starts no epoch in its log. Every leader copies the same
// batches, so after an election the new leader resumes the copy at its own log end offset. Followers replicate
// as usual.

// copyPoll is the longest pause between two checks of the condition that awaitCopy polls.
const copyPoll = time.Second

// Restoring reports whether the partition is being restored from a backup, and is in the given leader epoch.
func (p *Partition) Restoring(epoch int32) bool {
	v := p.view.Load()
	return v.access == metadata.AccessFilling && v.epoch == epoch
}

// Copy appends copied batches during one leader epoch. It belongs to one goroutine.
type Copy struct {
	partition *Partition
	log       *storage.Log
	epoch     int32
	purges    int64 // see ExpectPurges
}

// newCopyLocked returns a Copy for the leader epoch. It returns nil if the log is not open, or if a fetch
// response from the previous leader is still changing it.
func (p *Partition) newCopyLocked(epoch int32) *Copy {
	if p.log == nil || p.applyingFetch {
		return nil
	}
	return &Copy{partition: p, log: p.log, epoch: epoch}
}

// BeginCopy prepares the leader of a restoring partition for copied batches, and lets its followers fetch. A
// log that has no copied batches yet is first reset to start.End, and inherits the producer state in start, if
// any.
func (p *Partition) BeginCopy(ctx context.Context, epoch int32, start storage.Prefix) (*Copy, error) {
	var c *Copy
	var begun bool
	err := p.awaitCopy(ctx, epoch, func() bool {
		c, begun = p.newCopyLocked(epoch), p.copyBegun
		return c != nil
	})
	if err != nil {
		return nil, err
	}
	if inherits := start.Producers != nil; !begun && (c.log.End() < start.End || inherits && c.log.End() == start.End) {
		cut := []storage.Truncation{{Log: c.log, Offset: start.End, Reset: true, LeaderEpoch: epoch}}
		if inherits {
			cut[0].Prefix = &start
		}
		p.manager.dirs.TruncateTo(cut)
		if cut[0].Err != nil {
			return nil, cut[0].Err
		}
	}
	err = p.awaitCopy(ctx, epoch, func() bool {
		if !p.copyBegun {
			p.copyBegun = true
			p.manager.mark(p)
			chans.Signal(p.manager.wake)
		}
		return p.lead != nil
	})
	return c, err
}

// awaitCopy waits until done returns true. It calls done with the partition's mutex held, and returns an error
// if the leadership ends, the partition opens for writes, the log fails, or ctx ends first.
func (p *Partition) awaitCopy(ctx context.Context, epoch int32, done func() bool) error {
	check := func() (bool, error) {
		p.mu.Lock()
		defer p.mu.Unlock()
		if w := &p.want; w.deleted || w.leader != p.manager.opts.NodeID || w.epoch != epoch || w.state.Access().AcceptsWrites() {
			return false, ErrNotLeader
		}
		return p.failed == nil && done(), p.failed
	}
	for began := time.Now(); ; {
		if ok, err := check(); ok || err != nil {
			return err
		}
		if err := clock.Sleep(ctx, clock.Backoff(time.Since(began), time.Millisecond, copyPoll)); err != nil {
			return err
		}
	}
}

// End returns the log end offset.
func (c *Copy) End() int64 { return c.log.End() }

// Producers returns the producer state that results from the copied batches.
func (c *Copy) Producers() []producers.Producer { return c.log.Producers() }

// Append appends validated batches, which may have gaps between their offsets. If the leader epoch of a batch is
// missing or lower than that of the preceding batch, Append replaces it with the preceding batch's epoch. It
// does not wait for the flush.
func (c *Copy) Append(batches []record.Batch) (PendingWrite, error) {
	p, tenure := c.partition, c.partition.Tenure()
	if err := p.view.Load().leads(c.epoch); err != nil {
		return PendingWrite{}, err
	}
	appends := []storage.Replicated{{Log: c.log, Batches: bridged(batches, c.log.End(), lastEpoch(c.log)), LeaderEpoch: c.epoch}}
	if len(batches) > 0 { // a cutover can end the copy after any batch
		appends[0].PurgeOffset = min(c.purges, batches[len(batches)-1].LastOffset()+1)
	}
	before := c.log.Size()
	p.manager.dirs.AppendReplicated(appends, func() {})
	var n Notifications
	n.appends.linger = &p.manager.linger
	p.note(appended{end: c.log.End(), bytes: max(c.log.Size()-before, 1)}, false, &n)
	n.Send()
	p.manager.dirs.StartRound()
	return PendingWrite{tenure: tenure, epoch: c.epoch, end: c.log.End()}, appends[0].Err
}

// bridged adapts batches to a log whose end offset is next and whose last leader epoch is epoch. It raises their
// leader epochs in place so that the epochs never decrease. A segment spans at most 2^31 offsets, so it also
// inserts empty batches into any longer offset gap.
func bridged(batches []record.Batch, next int64, epoch int32) []record.Batch {
	list := make([]record.Batch, 0, len(batches))
	add := func(b record.Batch) {
		epoch = max(epoch, b.LeaderEpoch(), 0)
		b.SetLeaderEpoch(epoch)
		list, next = append(list, b), b.LastOffset()+1
	}
	for _, b := range batches {
		for b.LastOffset()-next > math.MaxInt32 {
			add(record.NewEmpty(min(next+math.MaxInt32, b.BaseOffset()-1)))
		}
		add(b)
	}
	return list
}

// AwaitReplicas waits until Replicated returns true.
func (c *Copy) AwaitReplicas(ctx context.Context) error {
	return c.partition.awaitCopy(ctx, c.epoch, c.replicatedLocked)
}

// Replicated reports whether the ISR has its minimum size, and each member has flushed the whole log. The high watermark
// does not prove that: it starts at the log start, which followers may not have reached.
func (c *Copy) Replicated() bool {
	c.partition.mu.Lock()
	defer c.partition.mu.Unlock()
	return c.partition.want.epoch == c.epoch && c.replicatedLocked()
}

func (c *Copy) replicatedLocked() bool {
	l, end := c.partition.lead, c.log.End()
	return l != nil && l.enough() && c.log.Flushed() >= end && !slices.ContainsFunc(l.followers, func(f follower) bool {
		return f.synced < end && (slices.Contains(l.isr, f.id) || slices.Contains(l.proposed, f.id))
	})
}

// LastHeader returns the header of the log's last batch, or nil if there is none. It may wait for the disk.
// If the batch is only in the object store, it returns ErrDownloading at first.
func (c *Copy) LastHeader() (record.Batch, error) {
	end := c.log.End()
	if end <= c.log.Start() {
		return nil, nil
	}
	if isRemote(c.log, end-1) {
		return c.remoteHeader(end - 1)
	}
	s, err := c.log.Read(end-1, end, record.HeaderSize, true)
	if err != nil {
		return nil, err
	}
	return headerOf(s)
}

// headerOf returns the header of the first batch of a slice, or nil if there is none. It releases the slice.
func headerOf(s storage.Slice) (record.Batch, error) {
	defer s.Release()
	if s.Len < record.HeaderSize {
		return nil, nil
	}
	s.Len = record.HeaderSize
	return s.ReadBytes(nil)
}
