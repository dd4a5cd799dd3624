package segment

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math"
	"slices"
	"syscall"

	"github.com/chronik-stream/chronik/internal/record"
)

// NoEnd is the end offset of a segment whose end is unknown.
const NoEnd = math.MaxInt64

// Expected is what the rest of a log implies about one of its segments.
type Expected struct {
	// End is the offset after the last batch, or NoEnd. Compaction preserves it.
	End int64
	// Sparse allows offset gaps before batches.
	Sparse bool
	// EpochAt returns the leader epoch of an offset, or -1 if it is unknown. It may be nil.
	EpochAt func(offset int64) int32
}

// ErrEpochOrder marks a batch whose leader epoch contradicts its neighbors. The defect may be in one of those instead.
var ErrEpochOrder = errors.New("out of order")

// RangeError describes the corrupt or missing data between two intact batches.
type RangeError struct {
	From, To    int64 // the offsets; To is exclusive, and may be NoEnd
	Pos, EndPos int64 // the bytes in their place
	Err         error // the first defect
}

// Offsets names the range for an operator.
func (e *RangeError) Offsets() string {
	switch e.To {
	case NoEnd:
		return fmt.Sprintf("offsets from %d", e.From)
	case e.From + 1:
		return fmt.Sprintf("offset %d", e.From)
	}
	return fmt.Sprintf("offsets %d to %d", e.From, e.To-1)
}

// Error implements error.
func (e *RangeError) Error() string { return fmt.Sprintf("cannot read %s: %v", e.Offsets(), e.Err) }

// Unwrap returns the defect.
func (e *RangeError) Unwrap() error { return e.Err }

// Verifier divides a segment into intact batches and corrupt ranges. The CRC does not cover the base offset and
// the leader epoch, so it checks those against the neighboring batches and the Expected values.
type Verifier struct {
	reader Reader
	want   Expected
	scan   *Scanner
	next   int64 // the offset after the previous batch or range
	epoch  int32 // of the previous batch

	following []int32 // see PrecedeEpochs
}

// Verify returns a Verifier at the start of the segment. The caller closes it.
func (r Reader) Verify(want Expected) *Verifier {
	return &Verifier{reader: r, want: want, scan: NewScanner(r.File, 0, r.Size, Checksums), next: r.Base, epoch: record.NoLeaderEpoch}
}

// Close releases the Verifier. It does not close the file.
func (v *Verifier) Close() { v.scan.Close() }

// Offset returns the offset after the previous batch or range.
func (v *Verifier) Offset() int64 { return v.next }

// Pos returns the position after the previous batch or range.
func (v *Verifier) Pos() int64 { return v.scan.Pos }

// MoveTo continues at a known boundary, such as either end of a RangeError.
func (v *Verifier) MoveTo(pos, offset int64) { v.scan.Pos, v.next = pos, offset }

// FollowEpoch checks the first batch against the last epoch of the previous segment. If the first two batches
// both contradict that epoch, the epoch itself is doubtful and is ignored.
func (v *Verifier) FollowEpoch(previous int32) {
	if first, ok := v.scan.frameAt(0); ok {
		if second, ok := v.scan.frameAt(first.end); !ok || max(first.epoch, second.epoch) >= previous {
			v.epoch = previous
		}
	}
}

// LeadingEpochs returns the leader epochs of the first two batches, as far as their headers are readable.
func (v *Verifier) LeadingEpochs() []int32 { return v.epochsFrom(0) }

// PrecedeEpochs checks the last batches against the LeadingEpochs of the next segment.
func (v *Verifier) PrecedeEpochs(next []int32) { v.following = next }

// epochsFrom returns the leader epochs of up to two batches from a position on.
func (v *Verifier) epochsFrom(pos int64) (epochs []int32) {
	for len(epochs) < 2 {
		f, ok := v.scan.frameAt(pos)
		if !ok {
			break
		}
		epochs, pos = append(epochs, f.epoch), f.end
	}
	if pos == v.reader.Size {
		epochs = append(epochs, v.following...)
	}
	return epochs[:min(len(epochs), 2)]
}

// LimitReadAhead avoids reading bytes beyond a position before they are needed.
func (v *Verifier) LimitReadAhead(pos int64) { v.scan.ahead = pos }

// Peek returns the unverified size of the next batch and the offset after it, or zeros if it has no valid header.
func (v *Verifier) Peek() (size, next int64) {
	b, err := v.scan.Peek()
	if err != nil {
		return 0, 0
	}
	return b.Size, b.NextOffset()
}

// UseBuffer reads through buf, if that is larger than the default buffer.
func (v *Verifier) UseBuffer(buf []byte) {
	if len(buf) > len(v.scan.window) {
		v.scan.window = buf
	}
}

// MoveAfter continues after the batch of an index entry, if the next batch confirms its offsets: the index may
// have been built from corrupt data. matches reports whether the entry agrees with its batch.
func (v *Verifier) MoveAfter(e OffsetEntry) (moved, matches bool) {
	f, ok := v.scan.frameAt(int64(e.Pos))
	if !ok || f.next-1 != v.reader.Base+int64(e.Rel) {
		return false, false
	}
	if next, ok := v.scan.frameAt(f.end); !ok || !next.continues(f.next, v.want.Sparse) {
		return false, true
	}
	v.MoveTo(f.end, f.next)
	return true, true
}

// Next returns the next intact batch, or io.EOF. After a *RangeError, it continues with the batch after the range.
func (v *Verifier) Next() (Batch, error) {
	if v.next >= v.want.End {
		return Batch{}, io.EOF
	}
	pos := v.scan.Pos
	b, err := v.scan.Next()
	switch {
	case err == nil:
		f := frameOf(pos, b.Header)
		if err = v.checkOffsets(f); err == nil {
			err = v.checkEpoch(f)
		}
		if err == nil {
			v.next, v.epoch = f.next, f.epoch
			return b, nil
		}
	case errors.Is(err, io.EOF) && v.want.End != NoEnd:
		err = fmt.Errorf("%w %d", ErrMissing, v.next)
	case !IsCorrupt(err) && !errors.Is(err, syscall.EIO):
		return Batch{}, err
	}
	bad := &RangeError{From: v.next, Pos: pos, Err: err}
	bad.EndPos, bad.To = v.resume(pos)
	v.MoveTo(bad.EndPos, bad.To)
	return Batch{}, bad
}

// Whole returns all bytes of the batch that Next has just returned, valid until the next call.
func (v *Verifier) Whole(b *Batch) (record.Batch, error) { return v.scan.Whole(b) }

// frame is what a batch header claims.
type frame struct {
	base, next int64 // offsets
	end        int64 // position
	epoch      int32
}

func frameOf(pos int64, h record.Batch) frame {
	return frame{base: h.BaseOffset(), next: h.LastOffset() + 1, end: pos + int64(h.Length()), epoch: h.LeaderEpoch()}
}

// continues reports whether f may follow a batch that ends before offset.
func (f frame) continues(offset int64, sparse bool) bool {
	return f.base == offset || sparse && f.base > offset
}

// frameAt reads a header without invalidating the current batch.
func (s *Scanner) frameAt(pos int64) (frame, bool) {
	if pos < 0 || pos+record.HeaderSize > s.end {
		return frame{}, false
	}
	h := s.heldFrom(pos)
	if len(h) < record.HeaderSize {
		h = make([]byte, record.HeaderSize)
		if ReadFull(s.file, h, pos) != nil {
			return frame{}, false
		}
	}
	_, err := record.Size(h)
	return frameOf(pos, h), err == nil
}

// fits reports whether the offsets of f lie in the rest of the segment.
func (v *Verifier) fits(f frame) bool {
	return f.base >= v.next && f.next > f.base && f.next <= v.want.End && f.base-v.reader.Base <= math.MaxInt32
}

func (v *Verifier) checkOffsets(f frame) error {
	if !v.fits(f) || !f.continues(v.next, v.want.Sparse) {
		return fmt.Errorf("%w: base offset %d, expected %d", record.ErrCorrupt, f.base, v.next)
	}
	if f.base > v.next && v.contradicted(f) {
		return fmt.Errorf("%w: the batch at offset %d overlaps the next batch", record.ErrCorrupt, f.base)
	}
	return nil
}

// contradicted reports whether the batch after f does not continue it, and may be the correct one of the two.
func (v *Verifier) contradicted(f frame) bool {
	next, ok := v.scan.frameAt(f.end)
	return ok && next.base > v.next && v.fits(next) && !next.continues(f.next, v.want.Sparse)
}

func (v *Verifier) checkEpoch(f frame) error {
	if v.want.EpochAt != nil {
		if want := v.want.EpochAt(f.next - 1); want == f.epoch {
			return nil
		} else if want >= 0 {
			return fmt.Errorf("%w: leader epoch %d, expected %d", record.ErrCorrupt, f.epoch, want)
		}
	}
	if f.epoch < v.epoch || f.epoch > v.epoch && v.epochFalls(f) {
		return fmt.Errorf("%w: leader epoch %d is %w", record.ErrCorrupt, f.epoch, ErrEpochOrder)
	}
	return nil
}

// epochFalls reports whether the batches after f agree that its epoch is too high.
func (v *Verifier) epochFalls(f frame) bool {
	next := v.epochsFrom(f.end)
	return len(next) > 0 && next[0] >= v.epoch && slices.Max(next) < f.epoch
}

// resume returns the position and base offset of the first intact batch after a defect at pos, or else the end of
// the segment.
func (v *Verifier) resume(pos int64) (at, offset int64) {
	bad, readable := v.scan.frameAt(pos)
	if readable {
		next, ok := v.intactAt(bad.end)
		if ok && next.base == v.next+bad.next-bad.base {
			return bad.end, next.base // the usual case: only this batch is corrupt
		}
		if _, intact := v.intactAt(pos); intact && ok && !v.want.Sparse && next.base == bad.next && !v.contradicted(next) {
			return pos, bad.base // batches are missing before this one
		}
	}
	for at = pos; ; {
		var found bool
		if at, _, found = Resync(v.reader.File, at+1, v.reader.Size, v.next); !found {
			return v.reader.Size, v.want.End
		}
		if f, ok := v.scan.frameAt(at); ok && v.confirmed(f) && !(readable && v.overlaps(bad, at, f)) {
			return at, f.base
		}
	}
}

// intactAt returns the batch at pos if its CRC is valid and it could end a corrupt range.
func (v *Verifier) intactAt(pos int64) (frame, bool) {
	v.scan.Pos = pos
	b, err := v.scan.Next()
	if err != nil {
		return frame{}, false
	}
	f := frameOf(pos, b.Header)
	return f, f.base > v.next && v.fits(f)
}

// confirmed reports whether the data after f supports its offsets. A record's value can contain a valid batch, so
// a batch that is followed by arbitrary bytes proves nothing.
func (v *Verifier) confirmed(f frame) bool {
	if f.end == v.reader.Size {
		return v.fits(f) && (f.next == v.want.End || v.want.End == NoEnd)
	}
	_, followed := v.scan.frameAt(f.end)
	return followed && v.fits(f) && !v.contradicted(f)
}

// overlaps reports whether f, at position at, belongs to the same corrupt range as bad. Either it lies inside the
// records of bad, or the offsets of the two overlap and nothing shows which one is wrong.
func (v *Verifier) overlaps(bad frame, at int64, f frame) bool {
	if at < bad.end {
		_, followed := v.scan.frameAt(bad.end)
		return (followed || bad.end == v.reader.Size) && f.base != v.next+bad.next-bad.base
	}
	if at > bad.end || !v.want.Sparse || !v.fits(bad) || f.base >= bad.next {
		return false
	}
	after, ok := v.scan.frameAt(f.end)
	return ok && after.base > bad.next
}

// SoleBatch returns the offsets in the header of a corrupt range, if the range is one batch that fails its CRC.
// The defect then lies elsewhere than in the base offset.
func (r Reader) SoleBatch(bad *RangeError) (from, to int64, ok bool) {
	h := make(record.Batch, record.HeaderSize)
	if ReadFull(r.File, h, bad.Pos) != nil {
		return 0, 0, false
	}
	f := frameOf(bad.Pos, h)
	if f.end != bad.EndPos || f.base < bad.From || f.next <= f.base || f.next > bad.To {
		return 0, 0, false
	}
	return f.base, f.next, !r.hasCRC(bad, h.CRC())
}

// hasCRC reports whether a range, read as one batch, has a checksum.
func (r Reader) hasCRC(bad *RangeError, want uint32) bool {
	sum := crc32.New(castagnoli)
	_, err := io.Copy(sum, io.NewSectionReader(r.File, bad.Pos+crcFrom, bad.EndPos-bad.Pos-crcFrom))
	return err == nil && sum.Sum32() == want
}

// Reframe recovers a range that is a single batch whose defect lies outside its CRC. It returns the corrected
// batch, or nil if the range is anything else or the correct base offset is uncertain.
func (r Reader) Reframe(bad *RangeError, epoch int32) record.Batch {
	size := bad.EndPos - bad.Pos
	b := make(record.Batch, record.HeaderSize)
	if size < record.HeaderSize || epoch < 0 || ReadFull(r.File, b, bad.Pos) != nil || !r.hasCRC(bad, b.CRC()) {
		return nil
	}
	base := bad.From
	if bad.From+int64(b.LastOffsetDelta())+1 != bad.To { // there is a gap, so only the stored offset can place it
		if base = b.BaseOffset(); base < bad.From || b.LastOffset() >= bad.To {
			return nil
		}
	}
	b = make(record.Batch, size)
	if ReadFull(r.File, b, bad.Pos) != nil {
		return nil
	}
	b.SetFrame(base, epoch)
	return b
}
