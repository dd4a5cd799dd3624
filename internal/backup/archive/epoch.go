package archive

import (
	"context"
	"errors"
	"slices"
	"sort"

	"github.com/chronik-stream/chronik/internal/backup/point"
	"github.com/chronik-stream/chronik/internal/tier/object"
)

// LowerToEpoch lowers an offset, if necessary, until no record of a log below it has a leader epoch of at least epoch.
// Offsets without a readable batch count as those of the next batch. The offset must not exceed the log's end.
func (a *Archive) LowerToEpoch(ctx context.Context, l *point.Log, offset int64, epoch int32) (_ int64, err error) {
	if offset <= l.Start || epochCeiling(l, offset-1) < epoch {
		return offset, nil
	}
	ranges := a.Ranges(l, 0)
	if !l.Tier.Empty() {
		history, err := a.HistoryReader(l).Read(ctx)
		if err != nil {
			return 0, err
		}
		ranges = append(history.Ranges, ranges...)
	}
	reached := func(at int64) bool {
		found := l.LastEpoch
		if err == nil {
			found, err = a.epochFrom(ctx, l, ranges, at)
		}
		return found >= epoch
	}
	if !reached(offset - 1) { // the usual case, which needs no search
		return offset, err
	}
	count := sort.Search(int(offset-1-l.Start), func(i int) bool { return reached(l.Start + int64(i)) })
	return l.Start + int64(count), err
}

// epochCeiling returns a leader epoch that the record at an offset does not exceed. It needs no request.
func epochCeiling(l *point.Log, offset int64) int32 {
	if offset < l.Floor() {
		return l.Tier.LastEpoch
	}
	if extents := l.Extents(offset); len(extents) > 0 {
		return extents[0].LastEpoch
	}
	return l.LastEpoch
}

// epochFrom returns the leader epoch of the first readable batch that ends above an offset, or else the log's last one.
func (a *Archive) epochFrom(ctx context.Context, l *point.Log, ranges []Range, offset int64) (int32, error) {
	ranges = slices.DeleteFunc(slices.Clone(ranges), func(r Range) bool { return r.End <= offset })
	for b, err := range a.Salvage(ctx, ranges, offset, l.End) {
		if _, lost := errors.AsType[object.Loss](err); lost {
			continue
		}
		if err != nil {
			return 0, err
		}
		return b.LeaderEpoch(), nil
	}
	return l.LastEpoch, nil
}
