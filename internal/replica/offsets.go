package replica

import (
	"context"
	"errors"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/storage/producers"
)

// Offsets are the bounds of a replica's log.
type Offsets struct {
	// Start is the log start offset: the first offset that consumers can read.
	Start int64
	// LocalStart is the first offset on this broker's disk. Earlier records are only in the object store.
	LocalStart int64
	// End is the offset of the next record.
	End int64
}

func offsetsOf(log *storage.Log) Offsets {
	return Offsets{Start: log.Start(), LocalStart: log.LocalStart(), End: log.End()}
}

// Offsets returns the bounds of the log. This broker must lead the partition.
func (p *Partition) Offsets() (Offsets, error) {
	log, err := p.leaderLog()
	if err != nil {
		return Offsets{}, err
	}
	return offsetsOf(log), nil
}

// FollowerOffsets returns the bounds of the leader's log for a response to a follower. Unlike Offsets, it also
// succeeds while the partition is closed to clients, for example during a restore.
func (p *Partition) FollowerOffsets() (Offsets, error) {
	v := p.view.Load()
	if v.err != nil {
		return Offsets{}, v.err
	}
	return offsetsOf(v.log), nil
}

// LogStart returns the log start offset of a leader or a follower, or -1 if the log is not open.
func (p *Partition) LogStart() int64 {
	if log := p.LocalLog(); log != nil {
		return offsetsOf(log).Start
	}
	return -1
}

// PurgeOffset returns the storage.Log.PurgeOffset of the leader's log.
func (p *Partition) PurgeOffset() (int64, error) {
	v := p.view.Load()
	if v.err != nil {
		return 0, v.err
	}
	return v.log.PurgeOffset(), nil
}

// CompactedToFor returns the storage.Log.CompactedTo of the leader's log, or 0 if a follower whose log ends at end does not need it.
// While the topic is compacted, a follower that is ahead of the leader's cleaner has received all records, and compacts them itself.
func (p *Partition) CompactedToFor(end int64) int64 {
	v := p.view.Load()
	if v.err != nil {
		return 0
	}
	to := v.log.CompactedTo()
	if to <= v.log.Start() || to <= end && p.Config().Compacted() {
		return 0
	}
	return to
}

// EpochAt returns the leader epoch in which an offset was written, or the current epoch if the log has none for it.
// A mirrored partition returns -1 instead, because its next records will have a lower epoch than the current one.
func (p *Partition) EpochAt(offset int64) int32 {
	v := p.view.Load()
	if v.log != nil {
		if epoch := v.log.EpochAt(offset); epoch >= 0 || v.access == metadata.AccessReadOnly {
			return epoch
		}
	}
	return v.epoch
}

// NextEpoch returns the leader epoch that clients may pair with the latest offset. That is the current epoch,
// except in a mirrored partition, whose records keep the source's lower epochs. Clients compare positions by
// epoch first, so with the current epoch they would regard the next mirrored records as older than their
// position.
func (p *Partition) NextEpoch(current int32, latest int64) int32 {
	if p.view.Load().access == metadata.AccessReadOnly {
		return p.EpochAt(latest)
	}
	return current
}

// EpochEnd returns the greatest leader epoch at or below the requested one, and its end offset. Both are -1 if
// the epoch is unknown. current is the leader epoch that the client knows, or -1.
func (p *Partition) EpochEnd(current, requested int32) (epoch int32, end int64, err error) {
	v := p.view.Load()
	if err := v.check(current); err != nil {
		return -1, -1, err
	}
	if requested > v.epoch {
		if p.Superseded() { // this broker's epoch may be stale, and returning -1 would make clients reset their offsets
			return -1, -1, ErrUnknownLeaderEpoch
		}
		return -1, -1, nil // the client's epoch comes from a deleted topic of the same name
	}
	epoch, end = epochEnd(v.log, requested)
	return epoch, end, nil
}

// OffsetForTime returns the leader's first record with this timestamp or a later one. The offset is -1 if there
// is none, and may be above the high watermark. The lookup may block; ctx bounds its wait for the object store.
func (p *Partition) OffsetForTime(ctx context.Context, timestamp int64) (storage.TimestampOffset, error) {
	log, err := p.leaderLog()
	if err != nil {
		return storage.TimestampOffset{}, err
	}
	local, err := log.OffsetForTime(timestamp)
	if err != nil {
		return local, err
	}
	return p.remoteOffsetForTime(ctx, p.remoteLog(log), timestamp, local)
}

// MaxTimestampOffset is OffsetForTime for the record with the greatest timestamp.
func (p *Partition) MaxTimestampOffset(ctx context.Context) (storage.TimestampOffset, error) {
	log, err := p.leaderLog()
	if err != nil {
		return storage.TimestampOffset{}, err
	}
	local, err := log.MaxTimestampOffset()
	if err != nil {
		return local, err
	}
	return p.remoteMaxTimestampOffset(ctx, p.remoteLog(log), local)
}

// Producers returns the active producers. Followers report them too, because
// "kafka-transactions find-hanging --broker-id" requests all partitions of a broker.
func (p *Partition) Producers() ([]producers.Producer, error) {
	log, err := p.leaderLog()
	if follower := p.LocalLog(); errors.Is(err, ErrNotLeader) && follower != nil && follower.Err() == nil {
		log, err = follower, nil
	}
	if err != nil {
		return nil, err
	}
	return log.Producers(), nil
}
