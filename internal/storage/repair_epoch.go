package storage

import (
	"cmp"

	"github.com/chronik-stream/chronik/internal/record"
)

// RepairLastEpoch corrects the leader epoch of the last batch, if that batch alone has an epoch above current.
// The batch gets the log's previous leader epoch, or 0 if there is none. The CRC does not cover the field and
// no later batch contradicts it, so recovery accepts the corrupt value. Without the correction, the log would
// reject the current leader epoch as outdated.
//
// The original epoch is unknown, so this is safe only for a partition's sole replica, before it leads.
func (l *Log) RepairLastEpoch(current int32) error {
	if l.LatestEpoch() <= current {
		return nil
	}
	l.maint.Lock()
	defer l.maint.Unlock()
	all := l.Epochs()
	if len(all) == 0 || all[len(all)-1].Epoch <= current {
		return nil // a concurrent truncation has removed the epoch
	}
	last := all[len(all)-1]
	if all = all[:len(all)-1]; len(all) == 0 {
		all = []Epoch{{Start: last.Start}}
	}
	epoch := all[len(all)-1].Epoch
	segments := *l.segments.Load()
	repaired := segments[findSegment(segments, last.Start)]
	if err := repaired.unshareSealed(); err != nil {
		return err
	}
	s, err := l.ReadVerified(last.Start, l.End(), 1, true)
	defer s.Release()
	if err != nil || s.Len == 0 || s.Next < l.End() || epoch > current {
		return err
	}
	var b record.Batch
	if b, err = s.ReadBytes(nil); err != nil {
		return err
	}
	defer repaired.repairs.Add(1)
	b.SetFrame(b.BaseOffset(), epoch)
	_, err = s.File.WriteAt(b[:record.HeaderSize], s.Off)
	if err = cmp.Or(err, s.File.Datasync()); err != nil {
		return l.fence("repair leader epoch", err)
	}
	l.mu.Lock()
	l.epochs.Store(&all)
	l.mu.checkpoint.epochsCut = true
	l.mu.checkpoint.epochsVersion++
	l.mu.Unlock()
	if err := cmp.Or(l.saveEpochs(), l.dir.fs.SyncDir(l.dirPath())); err != nil {
		return l.fence("save leader epochs", err)
	}
	l.dir.checkpoints.enqueue(l)
	l.dir.metrics.repairs.Inc()
	l.dir.logger.Warn("repaired corrupt leader epoch", "log", l.id.String(), "offset", last.Start, "found", last.Epoch, "advice", "check the disk")
	return nil
}
