package mirror

import (
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/chronik-stream/chronik/internal/record"
)

// ErrCorrupt marks a response that no intact source sends. The fetch is repeated.
var ErrCorrupt = errors.New("the source sent corrupt records")

// maxGap bounds the empty batches that the log needs to bridge missing offsets, one for every 2^31.
const maxGap = 1 << 44

// Response is what a source has returned for one partition.
type Response struct {
	Records       []byte
	HighWatermark int64
	// LeaderEpoch is the source's current one, or -1.
	LeaderEpoch int32
	// First means that no earlier partition of the response has records, so the source must not cut the first batch.
	First bool
}

// Batches returns the intact batches that continue a copy from start to end. An error concerns what follows them.
func (r Response) Batches(start, end int64) (batches []record.Batch, err error) {
	next := end
	for rest := r.Records; len(rest) > 0; {
		var b record.Batch
		b, rest, err = record.Next(rest)
		if err == nil {
			err = b.Check()
		}
		switch {
		case errors.Is(err, record.ErrIncomplete) && (!r.First || len(rest) < len(r.Records)):
			return batches, nil // cut at the size limit
		case errors.Is(err, record.ErrUnsupportedMagic) && rest[record.SizePrefix-1] < byte(record.Magic):
			return batches, Loss(fmt.Sprintf("the source returns message format %d from offset %d, and only format 2 can be mirrored; "+
				"copy this topic with MirrorMaker", rest[record.SizePrefix-1], next))
		case err != nil:
			return batches, fmt.Errorf("%w at offset %d: %w", ErrCorrupt, next, err)
		case b.LastOffset() < end && len(batches) == 0 && b.BaseOffset() >= 0:
			continue
		}
		// No checksum covers the offset and the epoch, so an earlier batch may be the wrong one.
		spansStart := len(batches) == 0 && start == end && b.BaseOffset() >= 0
		// Kafka reads the high watermark before the records, so it may be too low. Only a gap needs its confirmation.
		unconfirmed := b.BaseOffset() > next && (b.LastOffset() >= r.HighWatermark || b.BaseOffset()-next > maxGap)
		if b.BaseOffset() < next && !spansStart || unconfirmed || b.BaseOffset() >= math.MaxInt64-math.MaxInt32 {
			return nil, fmt.Errorf("%w: a batch starts at offset %d, but the previous one ends at %d and the high watermark is %d",
				ErrCorrupt, b.BaseOffset(), next, r.HighWatermark)
		}
		if r.LeaderEpoch >= 0 && b.LeaderEpoch() > r.LeaderEpoch {
			return batches, fmt.Errorf("%w: the batch at offset %d has leader epoch %d, but the leader has %d",
				ErrCorrupt, b.BaseOffset(), b.LeaderEpoch(), r.LeaderEpoch)
		}
		batches, next = append(batches, b), b.LastOffset()+1
	}
	return batches, nil
}

// FirstGap returns the start of the first range in which the batches that continue a copy at end lack records. The
// source may have removed a tombstone or a transaction marker there.
func FirstGap(batches []record.Batch, end int64) (offset int64, found bool) {
	for _, b := range batches {
		if b.BaseOffset() > end || lacksRecords(b) {
			return end, true
		}
		end = b.LastOffset() + 1
	}
	return 0, false
}

// Purged is the loss of a compacted copy that has met a gap after it lagged for longer than the source keeps tombstones
// and transaction markers.
func Purged(offset, lagMillis int64) Loss {
	return Loss(fmt.Sprintf("the copy lagged by %s, more than delete.retention.ms, and the source has compacted offsets from %d on, "+
		"so a tombstone or transaction marker may be missing; %s", time.Duration(lagMillis)*time.Millisecond, offset, resync))
}

// PurgedInFirstCopy is the loss of a first copy that has missed the tombstone or transaction marker for the record at
// an offset. Without a longer retention, the next attempt would probably miss another. The audit of a replaced log
// reports it too.
func PurgedInFirstCopy(offset int64) Loss {
	return Loss(fmt.Sprintf("the source has discarded the record, or has purged the tombstone or transaction marker for offset %d; "+
		"raise delete.retention.ms at the source above the duration of a first copy, and run 'chronik-server mirror resync'", offset))
}
