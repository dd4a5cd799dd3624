package replica

import (
	"context"

	"golang.org/x/sync/errgroup"

	"github.com/chronik-stream/chronik/internal/storage"
)

// DeleteRecords is a request to delete a partition's records below an offset, and its result.
type DeleteRecords struct {
	Partition *Partition
	Offset    int64 // -1 means the high watermark

	LowWatermark int64 // result: the lowest log start offset of the live or electable replicas
	Deleted      bool  // result: records were deleted on this broker, even if Err is set
	Err          error
}

// DeleteRecords raises the log start offsets of partitions that this broker leads. It returns when the new
// offsets are durable on this broker and on every follower that is alive or can win a clean election. If ctx
// ends first, the error is ErrTimedOut, and the followers catch up later.
//
// A log start offset never rises above the high watermark: no consumer has seen the records above it, and a new
// leader may not have them.
func (m *Manager) DeleteRecords(ctx context.Context, list []DeleteRecords) {
	trims, of := m.prepareDeletions(ctx, list)
	if len(trims) == 0 {
		return
	}
	m.dirs.TrimBefore(trims)
	n := new(Notifications)
	waiting := of[:0]
	for i, t := range trims {
		of[i].Err = t.Err
		if t.Err != nil {
			of[i].Deleted = false
			continue
		}
		waiting = append(waiting, of[i])
		of[i].Partition.notifyFollowers(n)
	}
	n.Send()
	for {
		changed := m.starts.changed()
		if waiting = behind(waiting); len(waiting) == 0 {
			return
		}
		select {
		case <-changed:
		case <-ctx.Done():
			for _, d := range waiting {
				d.Err = ErrTimedOut
			}
			return
		}
	}
}

// concurrentStarts limits how many log start offsets of tiered partitions one request commits concurrently.
// Concurrent commits share Raft entries.
const concurrentStarts = 64

// prepareDeletions validates the deletions, and commits the new log start offsets of tiered partitions to the
// cluster metadata. It returns the trims to apply to the local logs; of[i] is the deletion that trims[i] belongs
// to.
func (m *Manager) prepareDeletions(ctx context.Context, list []DeleteRecords) (trims []storage.Trim, of []*DeleteRecords) {
	var commits errgroup.Group
	commits.SetLimit(concurrentStarts)
	logs := make([]*storage.Log, len(list))
	for i := range list {
		d := &list[i]
		v := d.Partition.view.Load()
		if d.Err = d.Partition.writable(v, AnyEpoch); d.Err != nil {
			continue
		}
		hw := d.Partition.hw.Load()
		if d.Offset == -1 {
			d.Offset = hw
		}
		if d.Offset < 0 || d.Offset > hw {
			d.Err = d.Partition.retriableIfSuperseded(&storage.OutOfRangeError{Offset: d.Offset, Start: v.log.Start(), End: hw})
			continue
		}
		logs[i], d.Deleted = v.log, d.Offset > v.log.Start()
		if d.Deleted && v.topic.RemoteStorageEnable {
			commits.Go(func() error {
				d.Err = d.Partition.raiseTieredStart(ctx, v.epoch, d.Offset)
				d.Deleted = d.Err == nil
				return nil
			})
		}
	}
	_ = commits.Wait() // each deletion has its own error
	for i := range list {
		if d := &list[i]; d.Err == nil {
			trims, of = append(trims, storage.Trim{Log: logs[i], Offset: d.Offset}), append(of, d)
		}
	}
	return trims, of
}

// behind updates LowWatermark and Err of each deletion, and returns the deletions that must still wait for a
// follower. It reuses the storage of list.
func behind(list []*DeleteRecords) []*DeleteRecords {
	left := list[:0]
	for _, d := range list {
		d.LowWatermark, d.Err = d.Partition.lowWatermark()
		if d.Err == nil && d.LowWatermark < d.Offset {
			left = append(left, d)
		}
	}
	return left
}

// lowWatermark returns the lowest log start offset of the replicas that are alive or can be elected. No clean
// election can bring back the records below that offset.
func (p *Partition) lowWatermark() (int64, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	v := p.view.Load()
	if err := v.check(-1); err != nil {
		return -1, err
	}
	return p.lead.lowWatermark(v.log.Start(), p.manager.img.Load()), nil
}

// notifyFollowers wakes the followers' streams, so that they send the new log start offset.
func (p *Partition) notifyFollowers(n *Notifications) {
	p.mu.Lock()
	defer p.mu.Unlock()
	n.moved(p.tails, 0)
}
