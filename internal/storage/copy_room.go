package storage

import (
	"cmp"
	"math"
	"slices"
	"sync/atomic"

	"github.com/chronik-stream/chronik/internal/platform/chans"
	"github.com/chronik-stream/chronik/internal/record"
)

// A mirror can fill a disk much faster than producers do, and loses nothing by waiting. So the logs with
// LogOptions.Copied stop at a reserve of free space, which remains for the other logs.

// minEarlyRoll is the smallest active segment that makeRoomForCopies rolls. A smaller one frees too little
// space to be worth an object in the object store.
const minEarlyRoll = 256 << 10

// copyRoom is the allowance of the mirrored logs until the next call of LimitCopies.
type copyRoom struct {
	left atomic.Int64 // remaining bytes; negative once appends have exceeded the allowance
	used atomic.Bool  // check was called, so a mirrored log is active
	why  error        // the error when no bytes are left
	// target is the free space in bytes that makeRoomForCopies aims for. It is 0 unless the free space is near
	// or below the reserve and a mirrored log used the previous allowance.
	target int64

	reserve int64 // the argument of LimitCopies
}

// LimitCopies sets how much the mirrored logs may append until the next call, so that they leave reserve bytes
// of the disk free. The argument free is the current free space. Once the allowance is used up, their appends
// of data fail with why, which should wrap syscall.ENOSPC. If they are active near the reserve, the directory
// also tries to free space (see makeRoomForCopies). Call LimitCopies regularly. It does no I/O.
func (d *Directory) LimitCopies(free, reserve int64, why error) {
	room := &copyRoom{why: why, reserve: reserve}
	room.left.Store((free - reserve) / 2) // the write-ahead log may hold the same bytes again
	before := d.copyRoom.Load()
	if before != nil && before.used.Load() && free-reserve < reserve/2 {
		room.target = 2 * reserve
	}
	d.copyRoom.Store(room)
	if room.target > 0 {
		d.freeSpace()
		chans.Signal(d.copiesCramped)
	}
}

// CopyRoom returns the remaining allowance of the mirrored logs in bytes, or math.MaxInt64 before the first
// call of LimitCopies. While the allowance is positive, it admits an append of any size, so it can become
// negative.
func (d *Directory) CopyRoom() int64 {
	if room := d.copyRoom.Load(); room != nil {
		return room.left.Load()
	}
	return math.MaxInt64
}

// CheckCopyRoom returns the error with which an append to a mirrored log would fail for lack of allowance, or nil.
func (d *Directory) CheckCopyRoom() error { return d.copyRoom.Load().check() }

// CopyReserve returns the free bytes at which the mirrored logs stop, or 0 before the first call of LimitCopies.
func (d *Directory) CopyReserve() int64 {
	if room := d.copyRoom.Load(); room != nil {
		return room.reserve
	}
	return 0
}

// SetCapacity sets the size of the disk in bytes, which limits the segments of mirrored logs.
func (d *Directory) SetCapacity(total uint64) { d.copiedSegmentBytes.Store(int64(LowSpace(total))) }

// segmentBytes returns the size limit of a log's segments. Only compaction lets a compacted copy continue at the reserve, and it
// needs space for one new segment, so that segment must fit into half of the default reserve. Any log that is not tiered
// may become compacted.
func (d *Directory) segmentBytes(o *LogOptions) int64 {
	if limit := d.copiedSegmentBytes.Load(); o.Copied && !o.Tiered && limit > 0 {
		return min(int64(o.SegmentBytes), limit)
	}
	return int64(o.SegmentBytes)
}

// Mirrored reports whether a mirror writes the log, and whether tiered storage can then free its space.
func (l *Log) Mirrored() (mirrored, tiered bool) {
	o := l.options.Load()
	return o.Copied, o.Tiered
}

// check returns an error if the allowance is used up. r may be nil.
func (r *copyRoom) check() error {
	if r == nil {
		return nil
	}
	r.used.Store(true)
	if r.left.Load() <= 0 {
		return r.why
	}
	return nil
}

// charge subtracts batches from the allowance. r may be nil.
func (r *copyRoom) charge(batches []record.Batch) {
	if r == nil {
		return
	}
	for _, b := range batches {
		r.left.Add(-int64(len(b)))
	}
}

// cramped reports whether space should be freed for the mirrored logs; see copyRoom.target. r may be nil.
func (r *copyRoom) cramped() bool { return r != nil && r.target > 0 }

// makeRoomForCopies requests the eviction of uploaded segments, to reach copyRoom.target if that is set. If
// those segments and the ones that await their upload are too few, it rolls the largest active segments of
// tiered mirrored logs, which could otherwise hold all the space without ever being uploaded.
func (d *Directory) makeRoomForCopies() {
	room := d.copyRoom.Load()
	_, free, err := d.fs.Usage(d.path)
	if err != nil || !room.cramped() {
		return
	}
	lacking := d.evictUploaded(room.target - int64(free))
	type candidate struct {
		log    *Log
		active *logSegment
		bytes  int64
	}
	var candidates []candidate
	for _, l := range d.Logs() {
		o, active := l.options.Load(), l.active()
		if !o.Copied || !o.Tiered {
			continue
		}
		size, _ := active.extent()
		lacking -= max(l.BytesFrom(l.TieredEnd())-size, 0) // the sealed segments that await their upload
		if size >= minEarlyRoll {
			candidates = append(candidates, candidate{l, active, size})
		}
	}
	slices.SortStableFunc(candidates, func(a, b candidate) int { return cmp.Compare(b.bytes, a.bytes) })
	for _, c := range candidates {
		if lacking > 0 && c.log.seal(c.active, d.clock.NowMillis(), func() bool { return true }) {
			lacking -= c.bytes
		}
	}
}
