package replica

import (
	"context"
	"errors"
	"fmt"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage"
)

// This file extends reads and offset lookups to the records below the local log start offset, which are only in
// the object store. Each operation tries the local log before the store. The local start only rises, so records
// that are deleted from the disk between the two steps are found in the store.

var (
	// ErrDownloading means that remote records are not cached yet. The partition wakes its readers when that changes.
	ErrDownloading = errors.New("replica: the records are being downloaded")
	// ErrRemote means that remote records cannot be read now. It is never storage.ErrOutOfRange, which would make
	// consumers skip them.
	ErrRemote = errors.New("cannot read remote records")
)

// Remote reads from the object store.
type Remote interface {
	// Read is storage.Log.ReadCommitted for remote records. It may wait for the disk, but returns ErrDownloading
	// instead of waiting for the store.
	Read(l RemoteLog, q RemoteRead) (storage.Slice, []record.AbortedTxn, error)
	// OffsetForTime is storage.Log.OffsetForTime for remote records. It may omit records that are also local.
	OffsetForTime(ctx context.Context, l RemoteLog, timestamp int64) (storage.TimestampOffset, error)
	// MaxTimestamp returns the greatest timestamp from the log start on, or -1.
	MaxTimestamp(ctx context.Context, l RemoteLog) (int64, error)
	// BatchTimestamp is storage.Log.BatchTimestamp up to the local start. The search outlives ctx, so that a later call
	// finds its result.
	BatchTimestamp(ctx context.Context, l RemoteLog, from int64) (timestamp int64, found bool, err error)
}

// RemoteLog describes the remote records of a partition at one moment.
type RemoteLog struct {
	Topic             string
	TopicID           metadata.ID
	Index             int32
	LeaderEpoch       int32
	Start, LocalStart int64
	Pointer           metadata.TierPointer
}

// RemoteRead requests whole batches, starting with the first that ends at or above From.
type RemoteRead struct {
	From, Below       int64
	MaxBytes          int
	MinOne, Committed bool // as in ReadRequest
	// Verified also verifies the cached copy. If that is corrupt, the read fails, and the next one downloads it again.
	Verified bool
	// Wake is called when a download for the partition ends. It must not block.
	Wake func()
}

// SetRemote enables remote reads. It must precede Run.
func (m *Manager) SetRemote(r Remote) { m.remote = r }

// HasRemote reports whether some records are only in the object store.
func (p *Partition) HasRemote() bool {
	log := p.view.Load().log
	return log != nil && isRemote(log, log.Start())
}

func isRemote(log *storage.Log, offset int64) bool {
	return offset < log.LocalStart() && offset >= log.Start()
}

// TierPointer returns the description of the partition's records in the object store, from the newest image.
func (p *Partition) TierPointer() metadata.TierPointer {
	if state := p.manager.img.Load().Partition(p.TopicID, p.Index); state != nil {
		return state.Tier()
	}
	return metadata.TierPointer{}
}

func (p *Partition) remoteLog(log *storage.Log) RemoteLog {
	l := RemoteLog{Topic: p.Topic, TopicID: p.TopicID, Index: p.Index, LeaderEpoch: p.view.Load().epoch, LocalStart: log.LocalStart()}
	l.Pointer = p.TierPointer()
	l.Start = max(log.Start(), l.Pointer.Start)
	return l
}

// checkRemote returns an error unless this broker can request an offset from the store.
func (p *Partition) checkRemote(l *RemoteLog, offset int64) error {
	switch {
	case p.manager.remote == nil:
		return fmt.Errorf("%w: node %d has no object store; set remote.storage.url", ErrRemote, p.manager.opts.NodeID)
	case offset >= l.Pointer.End:
		return fmt.Errorf("%w: offset %d is above the tiered end that this broker knows", ErrRemote, offset)
	}
	return nil
}

func remoteError(err error) error {
	if err == nil || errors.Is(err, ErrDownloading) || errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	return fmt.Errorf("%w: %w", ErrRemote, err)
}

// readRemote reads from an offset below the local start.
func (p *Partition) readRemote(log *storage.Log, q RemoteRead) (storage.Slice, []record.AbortedTxn, error) {
	l := p.remoteLog(log)
	if q.From < l.Start {
		return storage.Slice{}, nil, &storage.OutOfRangeError{Offset: q.From, Start: l.Start, End: log.End()}
	}
	if err := p.checkRemote(&l, q.From); err != nil || q.From >= q.Below {
		return storage.Slice{}, nil, err
	}
	q.Wake = p.wakeReaders
	s, aborted, err := p.manager.remote.Read(l, q)
	return s, aborted, remoteError(err)
}

// readRemote continues ReadResult.read for offsets below the local start. Like storage.Log.ReadRecords, it skips
// leading batches without records.
func (r *ReadResult) readRemote(p *Partition, log *storage.Log, q ReadRequest, below int64) error {
	s, aborted, err := p.readRemote(log, RemoteRead{From: q.Offset, Below: below, MaxBytes: q.MaxBytes, MinOne: q.MinOne, Committed: q.Committed})
	r.Cold = errors.Is(err, ErrDownloading)
	if r.Cold {
		return nil
	}
	if err != nil {
		r.Cold = errors.Is(err, ErrRemote)
		return err
	}
	if rest, all := s.SkipEmpty(); !all {
		s = rest
	} else if s.Len > 0 && s.Next < below {
		s.Release()
		q.Offset = s.Next
		return r.read(p, log, &q)
	}
	r.Records, r.Aborted = s, aborted
	r.More = (s.Len > 0 || !q.MinOne) && max(s.Next, q.Offset) < below
	return nil
}

// remoteOffsetForTime returns the first remote record at or after a timestamp, or else the local result.
func (p *Partition) remoteOffsetForTime(ctx context.Context, l RemoteLog, timestamp int64, local storage.TimestampOffset) (storage.TimestampOffset, error) {
	if l.Start >= l.LocalStart || l.Pointer.Empty() {
		return local, nil
	}
	if l.Pointer.MaxTimestamp >= timestamp {
		if err := p.checkRemote(&l, l.Start); err != nil {
			return local, err
		}
		found, err := p.manager.remote.OffsetForTime(ctx, l, timestamp)
		if err != nil {
			return local, remoteError(err)
		}
		if found.Offset >= 0 {
			return found, nil
		}
	}
	if l.Pointer.End < l.LocalStart && local.Offset <= l.LocalStart { // the record may lie between the tiered end and the local start
		return local, p.checkRemote(&l, l.Pointer.End)
	}
	return local, nil
}

// remoteMaxTimestampOffset returns the first remote record with the greatest timestamp. It returns local, the
// result from the local log, if no remote timestamp is at least as great.
func (p *Partition) remoteMaxTimestampOffset(ctx context.Context, l RemoteLog, local storage.TimestampOffset) (storage.TimestampOffset, error) {
	least := max(local.Timestamp, 0)
	if l.Start >= l.LocalStart || l.Pointer.Empty() || l.Pointer.MaxTimestamp < least {
		return local, nil
	}
	if err := p.checkRemote(&l, l.Start); err != nil {
		return local, err
	}
	greatest, err := p.manager.remote.MaxTimestamp(ctx, l)
	if err != nil || greatest < least {
		return local, remoteError(err)
	}
	return p.remoteOffsetForTime(ctx, l, greatest, local)
}

// batchTimestamp is storage.Log.BatchTimestamp for both the object store and the local log.
func (p *Partition) batchTimestamp(ctx context.Context, log *storage.Log, from, below int64) (timestamp int64, found bool, err error) {
	if isRemote(log, from) {
		l := p.remoteLog(log)
		from = max(from, l.Start)
		if err := p.checkRemote(&l, from); err != nil {
			return record.NoTimestamp, false, err
		}
		if timestamp, found, err = p.manager.remote.BatchTimestamp(ctx, l, from); found || err != nil {
			return timestamp, found, err
		}
		from = l.LocalStart
	}
	return log.BatchTimestamp(from, below)
}
