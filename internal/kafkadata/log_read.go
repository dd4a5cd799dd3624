package kafkadata

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"math"
	"slices"

	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/storage/segment"
	"github.com/chronik-stream/chronik/internal/storage/txnindex"
)

var errOldFormat = errors.New("message formats 0 and 1 are not supported")

// logReader completes a logPlan with what Kafka would recover. Of a flushed segment, it reads only both ends
// and the starts of leader epochs.
type logReader struct {
	*logPlan
	flushed       int64 // Kafka's recovery point
	confirmed     int64 // the higher of its recovery point and high watermark, or -1
	leaderEpoch   int32 // the partition's, in this node's metadata
	checkpointed  bool  // the directory has recovery points, so a log without one is new
	replicated    bool
	inSync        bool // this replica is in the ISR
	replaceable   bool // another replica is known to be complete
	compacting    bool // the topic is compacted, or the log has a clean point
	verify        bool // the depth is Full
	transactional bool // the log may have transactions

	saved     []storage.Epoch // Kafka's leader epochs
	adopted   int             // how many of them have been considered for Epochs
	tornBytes int64
	cutGapEnd int64 // the end of the gap at which the log is cut, or 0
	missing   int64 // offsets between segments
	compacted int64 // the offset up to which the batches that were read show a compaction, or 0
	unflushed int64 // the base offset of the first segment that may have lost records, or segment.NoEnd

	startAboveEnd bool
}

func (r *logReader) read(ctx context.Context) error {
	if err := r.loadEpochs(); err != nil {
		return err
	}
	if len(r.saved) > 0 {
		r.epochsStart = r.saved[0].Start
	}
	stateless := r.kafkaLosesProducers()
	if err := r.readSegments(ctx); err != nil {
		return err
	}
	if r.End < r.Start { // the records below the start were not flushed
		r.startAboveEnd = true
		r.End, r.segments, r.fillers, r.snapshots, r.Epochs = r.Start, nil, nil, nil, nil
	}
	if err := r.checkLastEpoch(); err != nil {
		return err
	}
	r.Watermark = min(r.Watermark, r.End)
	if r.CleanPoint > r.End { // Kafka also restarts the compaction
		r.CleanPoint = 0
	}
	r.transactional = r.transactional || r.filesSuggestTransactions()
	if err := r.chooseSnapshot(); err != nil {
		return err
	}
	hasOpen, err := r.verifySegments(ctx)
	if err == nil && stateless && hasOpen {
		return errForgottenTransaction
	}
	return err
}

func (r *logReader) readSegments(ctx context.Context) error {
	rest := r.segments
	for len(rest) > 1 && rest[1].base <= r.Start && !rest[0].swapped() {
		rest = rest[1:]
	}
	if len(rest) > 0 {
		r.End = rest[0].base
	}
	r.Start, r.segments, r.unflushed = max(r.Start, r.End), nil, segment.NoEnd
	torn, swapped := false, false
	for i, s := range rest {
		switch {
		case s.base < r.End && swapped:
			continue
		case s.base < r.End:
			return r.overlapError(ctx, r.segments[len(r.segments)-1], s)
		case s.base > r.End && (torn || r.lostTail(ctx, rest[i-1], rest[i:])):
			if !torn {
				r.cutGapEnd = s.base
			}
			r.tornBytes += s.size
			torn = true
			continue
		}
		s.active = i == len(rest)-1 && !s.swapped()
		flushed := r.flushed == segment.NoEnd || s.swapped() || i+1 < len(rest) && rest[i+1].base <= r.flushed
		if !flushed {
			r.unflushed = min(r.unflushed, s.base)
		}
		if err := cmp.Or(ctx.Err(), r.readSegment(s, flushed)); err != nil {
			err = fmt.Errorf("%s: %w", s.files[logSuffix].Name, err)
			if errors.Is(err, errEpochOrder) {
				return r.explainEpochs(ctx, s, err)
			}
			return err
		}
		if torn, swapped = s.torn, s.swapped(); swapped {
			r.compacted = segment.NoEnd // the compaction was interrupted, so its extent is unknown
		}
		if s.size > 0 {
			r.segments = append(r.segments, s)
		} else if i == len(rest)-1 {
			r.fill(s.base, math.MaxInt32)
		}
	}
	return nil
}

func (r *logReader) readSegment(s *segmentPlan, flushed bool) error {
	if err := checkWritable(r.fs, r.path(s, logSuffix)); err != nil || s.size == 0 {
		return err
	}
	f, err := r.fs.Open(r.path(s, logSuffix))
	if err != nil {
		return err
	}
	defer f.Close()
	if s.indexed = flushed && r.sample(s, f); !s.indexed {
		// Whatever removed or corrupted the other indexes may have affected the transaction index, whose absence
		// otherwise means that nothing was aborted. Kafka also rebuilds them together.
		if err := r.scan(s, f); err != nil || !flushed || s.hasMarkers {
			return err
		}
	}
	_, err = r.readAborts(s)
	if s.abortsListed = err == nil; errors.Is(err, txnindex.ErrInvalid) {
		return nil
	}
	return err
}

// sample accepts a segment if its first and last batches agree with the indexes and the leader epochs. That
// normally excludes the old message formats in between, because Kafka discards the epochs when it appends such a message.
// However, its crash recovery can rebuild them across one, which only the depth Full is sure to find.
func (r *logReader) sample(s *segmentPlan, f io.ReaderAt) bool {
	offsets, offsetsOK := r.indexTail(s, indexSuffix, segment.OffsetEntrySize)
	times, timesOK := r.indexTail(s, timeIndexSuffix, segment.TimeEntrySize)
	w := segment.NewScanner(f, 0, s.size, segment.Headers)
	defer w.Close()
	b, err := w.Next()
	if !offsetsOK || !timesOK || err != nil || b.Header.BaseOffset() < s.base || !r.agrees(b.Header) {
		return false
	}
	first, last, end := b.Header.LeaderEpoch(), b.Header.LeaderEpoch(), b.NextOffset()
	r.transactional = r.transactional || b.Header.IsTransactional()
	start, entries := b.Header.BaseOffset(), segment.DecodeOffsetEntries(offsets)
	if n := len(entries); n > 0 {
		w.Pos = max(w.Pos, int64(entries[n-1].Pos))
	}
	for w.Remaining() > 0 {
		if b, err = w.Next(); err != nil || b.Header.BaseOffset() < end || !r.agrees(b.Header) {
			return false
		}
		last, end = b.Header.LeaderEpoch(), b.NextOffset()
		r.transactional = r.transactional || b.Header.IsTransactional()
	}
	if r.endsInDoubt(s, end) {
		return false
	}
	newest, valid := s.checkIndexes(offsets, times, end)
	if !valid || end-1-s.base > math.MaxInt32 || r.refutesEpochs(s, f, start, end, first, last) {
		return false
	}
	s.newest = newest
	r.fill(s.base, first)
	r.noteEpoch(first, start)
	r.adoptEpochs(end, last)
	s.end, r.End, r.lastBatch = end, end, b.Header.BaseOffset()
	return true
}

// checkIndexes returns the greatest timestamp of the last index entries, and whether they are valid for a segment with that end.
// The zeros of a preallocated index are not.
func (s *segmentPlan) checkIndexes(offsets, times []byte, end int64) (newest int64, valid bool) {
	entries := segment.DecodeTimeEntries(times)
	for _, e := range entries {
		newest = max(newest, e.Timestamp)
	}
	return newest, segment.CheckOffsetEntries(segment.DecodeOffsetEntries(offsets), end-s.base, s.size) == nil &&
		segment.CheckTimeEntries(entries, end-s.base) == nil
}

// indexTail returns up to two entries from the end of an index.
func (r *logReader) indexTail(s *segmentPlan, suffix string, entrySize int64) (p []byte, ok bool) {
	info := s.files[suffix]
	if info.Name == "" || info.Size%entrySize != 0 || checkWritable(r.fs, r.path(s, suffix)) != nil {
		return nil, false
	}
	f, err := r.fs.Open(r.path(s, suffix))
	if err != nil {
		return nil, false
	}
	defer f.Close()
	p = make([]byte, min(info.Size, 2*entrySize))
	return p, segment.ReadFull(f, p, info.Size-int64(len(p))) == nil
}

// agrees reports whether Kafka's leader epochs, which begin at the log start, account for a batch.
func (r *logReader) agrees(h record.Batch) bool {
	n := r.savedUpTo(max(h.LastOffset(), r.Start))
	if n > 1 && r.saved[n-1].Start > max(h.BaseOffset(), r.Start) { // only DeleteRecords moves a start into a batch, and only the first one
		return false
	}
	epoch := h.LeaderEpoch()
	return n > 0 && epoch >= r.lastEpoch() && (epoch == r.saved[n-1].Epoch || epoch < r.saved[n-1].Epoch && h.LastOffset() < r.Start)
}

// scan verifies every batch of a segment, and cuts off an unflushed tail that is not intact.
func (r *logReader) scan(s *segmentPlan, f io.ReaderAt) error {
	w := segment.NewScanner(f, 0, s.size, segment.Checksums)
	defer w.Close()
	var last numbering
	for w.Remaining() > 0 {
		pos := w.Pos
		b, err := w.Next()
		switch err = explainBatch(err, f, s, pos); {
		case segment.IsCorrupt(err) && !errors.Is(err, errFlippedBit) && s.end >= r.flushed:
			r.tornBytes += s.size - pos
			s.size, s.torn = pos, true
			return r.checkLastBatch(s, last)
		case err != nil:
			return fmt.Errorf("position %d: %w", pos, err)
		case b.Header.BaseOffset() < s.end:
			return r.numberingOf(b.Header, pos, s.end).checkOrder(last)
		case b.Header.LastOffset()-s.base > math.MaxInt32:
			return r.numberingOf(b.Header, pos, s.end).corrupt()
		case b.Header.LeaderEpoch() < r.lastEpoch():
			return fmt.Errorf("position %d: %w: epoch %d follows %d", pos, errEpochOrder, b.Header.LeaderEpoch(), r.lastEpoch())
		}
		h := b.Header
		last = r.numberingOf(h, pos, s.end)
		r.noteCompaction(h, s.end)
		s.hasMarkers = s.hasMarkers || h.IsControl()
		s.newest = max(s.newest, h.MaxTimestamp())
		r.transactional = r.transactional || h.IsTransactional()
		r.fill(s.base, h.LeaderEpoch())
		r.noteEpoch(h.LeaderEpoch(), h.BaseOffset())
		s.end, r.End, r.lastBatch = b.NextOffset(), b.NextOffset(), h.BaseOffset()
	}
	return r.checkLastBatch(s, last)
}

// noteCompaction accounts for a batch that would start at the expected offset in a log without gaps.
func (r *logReader) noteCompaction(h record.Batch, expected int64) {
	if showsCompaction(h, expected) {
		r.compacted = max(r.compacted, h.LastOffset()+1)
	}
}

// isOldFormat distinguishes a message in format 0 or 1 from zeros and garbage by its checksum.
func isOldFormat(f io.ReaderAt, pos int64) bool {
	const lengthAt, crcAt, magicAt, minLength = 8, 12, 16, 14
	var h [magicAt + 1]byte
	if segment.ReadFull(f, h[:], pos) != nil || h[magicAt] > 1 {
		return false
	}
	length := int64(int32(binary.BigEndian.Uint32(h[lengthAt:])))
	if length < minLength {
		return false
	}
	sum := crc32.NewIEEE()
	_, err := io.Copy(sum, io.NewSectionReader(f, pos+magicAt, length-crc32.Size))
	return err == nil && sum.Sum32() == binary.BigEndian.Uint32(h[crcAt:])
}

// fill extends the log to an offset with fillers. The next batch has the leader epoch limit.
func (r *logReader) fill(to int64, limit int32) {
	for r.End < to {
		end := min(to, r.End+math.MaxInt32)
		r.adoptEpochs(end, limit)
		r.fillers = append(r.fillers, filler{base: r.End, batch: record.Empty(end-1, end-1, r.lastEpoch())})
		r.missing += end - r.End
		r.End = end
	}
}

// adoptEpochs keeps Kafka's epochs from the current end to an offset, because compaction may have removed their first
// batches. Those above limit are left over from a truncation.
func (r *logReader) adoptEpochs(to int64, limit int32) {
	for ; r.adopted < len(r.saved) && r.saved[r.adopted].Start < to; r.adopted++ {
		if e := r.saved[r.adopted]; e.Epoch <= limit {
			r.addEpoch(e.Epoch, max(e.Start, r.End))
		}
	}
}

// noteEpoch accounts for the next batch.
func (r *logReader) noteEpoch(epoch int32, base int64) {
	r.adoptEpochs(base+1, epoch)
	r.addEpoch(epoch, base)
}

func (r *logReader) addEpoch(epoch int32, start int64) {
	if epoch <= r.lastEpoch() {
		return
	}
	if n := len(r.Epochs); n > 0 && r.Epochs[n-1].Start >= start {
		r.Epochs = r.Epochs[:n-1]
	}
	r.Epochs = append(r.Epochs, storage.Epoch{Epoch: epoch, Start: start})
}

// chooseSnapshot selects the snapshot from which the producer state and the missing transaction indexes are rebuilt.
// A snapshot can survive a power loss that empties an earlier segment, and would then close transactions without their markers.
func (r *logReader) chooseSnapshot() error {
	low, high := min(r.Start, r.unflushed), min(r.End, r.unflushed)
	for _, s := range r.segments {
		if low = min(low, s.base); !s.abortsListed {
			high = min(high, s.base)
		}
	}
	r.snapshots = slices.DeleteFunc(r.snapshots, func(at int64) bool { return at < low || at > high })
	for i, at := range slices.Backward(r.snapshots) {
		state, err := r.readSnapshot(at)
		if _, ioError := errors.AsType[*fs.PathError](err); ioError {
			return err
		}
		if err == nil && (at >= r.CleanPoint || !state.HasOpen()) { // otherwise compaction may have purged the markers
			r.replayFrom, r.producers = at, state.Len()
			break
		}
		r.snapshots = r.snapshots[:i]
	}
	return nil
}

// walk visits the header and position of each batch of a segment. Control batches are complete.
func (l *logPlan) walk(s *segmentPlan, mode segment.Mode, visit func(h record.Batch, pos int64) error) error {
	f, err := l.fs.Open(l.path(s, logSuffix))
	if err != nil {
		return err
	}
	defer f.Close()
	w := segment.NewScanner(f, 0, s.size, mode)
	defer w.Close()
	for w.Remaining() > 0 {
		pos := w.Pos
		b, err := w.Next()
		err = explainBatch(err, f, s, pos)
		if err == nil && b.Header.IsControl() {
			b.Header, err = w.Whole(&b)
		}
		if err == nil {
			err = visit(b.Header, pos)
		}
		if err != nil {
			return fmt.Errorf("%s: position %d: %w", s.files[logSuffix].Name, pos, err)
		}
	}
	return nil
}
