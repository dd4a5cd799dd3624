package kafkadata

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math/bits"
	"path/filepath"
	"slices"

	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/storage/segment"
)

// No checksum covers leader-epoch-checkpoint or the epoch in a batch header, so each is the only evidence against the other.

var errLastEpoch = errors.New("the last batch contradicts " + leaderEpochsName)

const lastEpochRemedy = "if 'chronik-server dump-log' shows the batch's epoch at that offset on another replica too, stop Kafka, and delete " +
	"this log's " + leaderEpochsName + "; otherwise correct the batch; see docs/migration/history.md#corrupt-batches"

func (r *logReader) loadEpochs() error {
	content, err := readText(r.fs, filepath.Join(r.dir, leaderEpochsName))
	if err != nil {
		return err
	}
	r.saved, _ = storage.ParseEpochs(content) // without them, every segment is scanned
	return nil
}

// checkLastEpoch rejects a raised epoch in the last batch of a replicated log, which no later batch can contradict. An outdated
// replica would win the comparison of logs after a crash, and truncate the others. Kafka saves an epoch before its first batch.
// Plan.checkEpochs reports an epoch that is also ahead of the metadata.
func (r *logReader) checkLastEpoch() error {
	raised := func() bool {
		n := r.savedUpTo(r.End - 1)
		return n > 0 && r.saved[n-1].Epoch < r.lastEpoch()
	}
	if !r.replicated || r.lastEpoch() > r.leaderEpoch+1 || !raised() || r.Epochs[len(r.Epochs)-1].Start < r.lastBatch {
		return nil
	}
	if err := r.loadEpochs(); err != nil || !raised() { // a running Kafka may have started the epoch since the first read
		return err
	}
	return fmt.Errorf("%w: offset %d has leader epoch %d, expected %d", errLastEpoch, r.lastBatch, r.lastEpoch(), r.saved[r.savedUpTo(r.End-1)-1].Epoch)
}

// savedUpTo returns how many of Kafka's leader epochs start at or below an offset.
func (r *logReader) savedUpTo(offset int64) int {
	n, _ := slices.BinarySearchFunc(r.saved, offset+1, func(e storage.Epoch, at int64) int { return cmp.Compare(e.Start, at) })
	return n
}

// refutesEpochs reports whether a segment contradicts one of Kafka's epochs that start between its first batch and its end.
// The node trusts the imported epochs, and would write a wrong one into the intact batches. The batches on both sides of a
// start are evidence only if their epochs ascend from first to last. Otherwise a batch is corrupt, and the node repairs it.
func (r *logReader) refutesEpochs(s *segmentPlan, f io.ReaderAt, start, end int64, first, last int32) bool {
	if first == last {
		return false
	}
	index, err := r.fs.Open(r.path(s, indexSuffix))
	if err != nil {
		return true // the scan needs no index
	}
	defer index.Close()
	w := segment.NewScanner(f, 0, s.size, segment.Headers)
	defer w.Close()
	var before, after struct {
		end    int64
		epoch  int32
		agrees bool
	}
	for _, e := range r.saved[r.savedUpTo(start):r.savedUpTo(end-1)] {
		pos, err := s.positionBelow(index, e.Start)
		if err != nil {
			return true
		}
		for w.Pos = max(w.Pos, pos); after.end <= e.Start; {
			b, err := w.Next()
			if err != nil {
				return false // the node repairs a corrupt batch or index, whereas a scan might block the import
			}
			before = after
			after.end, after.epoch, after.agrees = b.NextOffset(), b.Header.LeaderEpoch(), r.agrees(b.Header)
		}
		if before.end > 0 && (!before.agrees || !after.agrees) && slices.IsSorted([]int32{first, before.epoch, after.epoch, last}) {
			return true
		}
	}
	return false
}

// positionBelow returns the position in the last index entry below an offset, or 0.
func (s *segmentPlan) positionBelow(index io.ReaderAt, offset int64) (pos int64, _ error) {
	for low, high := 0, int(s.files[indexSuffix].Size/segment.OffsetEntrySize); low < high; {
		middle := (low + high) / 2
		entries, err := segment.ReadOffsetEntries(index, middle, 1)
		if err != nil {
			return 0, err
		}
		if s.base+int64(entries[0].Rel) < offset {
			low, pos = middle+1, int64(entries[0].Pos)
		} else {
			high = middle
		}
	}
	return pos, nil
}

// explainEpochs returns errFlippedBit if one bit explains why the epochs decrease in a segment, and otherwise cause. That requires
// all other batches of this and the previous segment to agree with Kafka's epochs, which those of an earlier cluster do not.
func (r *logReader) explainEpochs(ctx context.Context, current *segmentPlan, cause error) error {
	const lastEpochByte = 15 // in a batch header
	var flipped error
	for _, s := range slices.Concat(r.segments[max(0, len(r.segments)-1):], []*segmentPlan{current}) {
		err := r.walk(s, segment.Checksums, func(h record.Batch, pos int64) error {
			n := r.savedUpTo(h.LastOffset())
			switch {
			case n == 0 && h.LastOffset() >= r.Start:
				return cause
			case n == 0, h.LeaderEpoch() == r.saved[n-1].Epoch:
				return ctx.Err()
			}
			mask := uint32(h.LeaderEpoch() ^ r.saved[n-1].Epoch)
			if flipped != nil || bits.OnesCount32(mask) != 1 {
				return cause
			}
			bit := bits.TrailingZeros32(mask)
			at := lastEpochByte - bit/8
			flipped = fmt.Errorf("%s: position %d: %w", s.files[logSuffix].Name, pos, flippedBitError(pos+int64(at), h[at], h[at]^1<<(bit%8)))
			return nil
		})
		if err != nil {
			return cmp.Or(ctx.Err(), cause)
		}
	}
	return cmp.Or(flipped, cause)
}
