package replica

import (
	"errors"
	"math"

	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage"
)

// ReadRequest requests records of a partition.
type ReadRequest struct {
	Offset           int64
	LeaderEpoch      int32 // the leader epoch that the reader knows, -1 for none
	LastFetchedEpoch int32 // the epoch of the last record that the reader has, -1 for none
	MaxBytes         int
	MinOne           bool // return the first batch even if it exceeds MaxBytes
	Committed        bool // read_committed: read below the last stable offset
	NoWait           bool // do no I/O: return a Pending result instead
}

// ReadResult is the result of a ReadRequest. The caller must release Records.
type ReadResult struct {
	Records       storage.Slice
	HighWatermark int64
	LastStable    int64
	LogStart      int64
	// Aborted has the aborted transactions that overlap Records, for a Committed read.
	Aborted []record.AbortedTxn
	// More reports that further readable records follow, because the read stopped at MaxBytes or at a segment's
	// end.
	More bool
	// Pending reports that a NoWait read needs I/O. The caller repeats it on a goroutine that may block.
	Pending bool
	// Cold reports that the records are in the object store and not cached. If the read also returns an error,
	// the records could not be downloaded. Subscribers are woken when a download ends.
	Cold bool
	// DivergingEpoch is -1 unless the reader's log diverges from this one. In that case there are no records,
	// and the reader truncates its log to DivergingEnd, or to its own end of DivergingEpoch if that is lower.
	DivergingEpoch int32
	DivergingEnd   int64
}

// ReadLeader returns records below the high watermark. For an offset between the high watermark and the log
// end, it returns no records and no error. Once the leadership check has passed, the result has the high
// watermark even with an error.
func (p *Partition) ReadLeader(q ReadRequest) (ReadResult, error) {
	v := p.view.Load()
	res := ReadResult{HighWatermark: -1, LastStable: -1, LogStart: -1, DivergingEpoch: -1, DivergingEnd: -1}
	if err := v.check(q.LeaderEpoch); err != nil {
		return res, err
	}
	if p.redirects(v, &q) {
		return res, ErrNotLeader
	}
	// The watermark is read first. If it rises during the read, the records are still below it.
	res.LogStart = v.log.Start()
	res.HighWatermark, res.LastStable = p.watermarks(v.log)
	if q.LastFetchedEpoch > v.epoch {
		if p.Superseded() {
			return res, ErrUnknownLeaderEpoch
		}
		return res, storage.ErrOutOfRange
	}
	epoch, end, diverges, err := diverging(v.log, q.LastFetchedEpoch, q.Offset)
	switch {
	case err != nil:
		return res, p.retriableIfSuperseded(err)
	case diverges:
		res.DivergingEpoch, res.DivergingEnd = epoch, end
		return res, nil
	}
	if err = res.read(p, v.log, &q); err != nil {
		err = p.retriableIfSuperseded(err)
	}
	return res, err
}

// Read returns the leader's batches like storage.Log.ReadVerified, even above the high watermark. It is for the broker's
// own readers, and may wait for the disk. It returns ErrDownloading instead of waiting for the object store.
func (p *Partition) Read(from, below int64, maxBytes int, minOne bool) (storage.Slice, error) {
	v := p.view.Load()
	if err := v.check(-1); err != nil {
		return storage.Slice{}, err
	}
	s, _, err := p.readVerified(v.log, RemoteRead{From: from, Below: below, MaxBytes: maxBytes, MinOne: minOne})
	return s, err
}

// readVerified reads from the local log, or else from the object store.
func (p *Partition) readVerified(log *storage.Log, q RemoteRead) (s storage.Slice, aborted []record.AbortedTxn, err error) {
	if q.Committed {
		s, aborted, err = log.ReadCommittedVerified(q.From, q.Below, q.MaxBytes, q.MinOne)
	} else {
		s, err = log.ReadVerified(q.From, q.Below, q.MaxBytes, q.MinOne)
	}
	if errors.Is(err, storage.ErrOutOfRange) && isRemote(log, q.From) {
		q.Verified = true
		return p.readRemote(log, q)
	}
	return s, aborted, err
}

// Verify replaces the records of a read from an offset with up to maxBytes of them that are intact. A read does not
// verify recent or downloaded records, but leaves that to the consumer. The caller releases r.Records, also after an
// error, which may be ErrDownloading.
func (p *Partition) Verify(r *ReadResult, from int64, maxBytes int) error {
	log := p.LocalLog()
	if log == nil {
		return ErrNotLeader
	}
	// Compaction may have purged the marker of a listed transaction, which would then hide the producer's next one.
	q := RemoteRead{From: from, Below: r.Records.Next, MaxBytes: maxBytes, MinOne: true, Committed: len(r.Aborted) > 0}
	intact, aborted, err := p.readVerified(log, q)
	r.Records.Release()
	r.Records, r.Aborted = intact, aborted
	if errors.Is(err, storage.ErrClosed) {
		return ErrNotLeader
	}
	return err
}

// Suspect starts a check of the batches from an offset on, which a reader has found corrupt. It may wait for the disk.
func (p *Partition) Suspect(offset int64) {
	switch log := p.LocalLog(); {
	case log == nil:
	case isRemote(log, offset):
		// The read discards a corrupt cached block.
		s, _, _ := p.readVerified(log, RemoteRead{From: offset, Below: log.End(), MaxBytes: math.MaxInt32, MinOne: true})
		s.Release()
	default:
		log.Suspect(offset)
	}
}

// read adds the records below the high watermark or the last stable offset.
func (r *ReadResult) read(p *Partition, log *storage.Log, q *ReadRequest) (err error) {
	below := r.HighWatermark
	if q.Committed {
		below = r.LastStable
	}
	if q.MaxBytes <= 0 && !q.MinOne && log.Start() <= q.Offset && q.Offset <= log.End() {
		r.More = q.Offset < below // the response is full, so avoid opening the partition's files
		return nil
	}
	switch {
	case q.NoWait:
		records, ok := log.ReadCached(q.Offset, below, q.MaxBytes, q.MinOne, q.Committed)
		r.Records, r.Pending = records, !ok
	case q.Committed:
		r.Records, r.Aborted, err = log.ReadCommitted(q.Offset, below, q.MaxBytes, q.MinOne)
	default:
		r.Records, err = log.ReadRecords(q.Offset, below, q.MaxBytes, q.MinOne)
	}
	switch {
	case err == nil:
	case errors.Is(err, storage.ErrOutOfRange) && isRemote(log, q.Offset):
		return r.readRemote(p, log, *q, below)
	case errors.Is(err, storage.ErrClosed):
		err = ErrNotLeader // deleted or closed since the view was loaded; the client's retry finds out which
	}
	switch {
	case r.Records.Len > 0:
		r.More = r.Records.Next < below
	case err == nil:
		r.More = !q.MinOne && q.Offset < below
	}
	return err
}
