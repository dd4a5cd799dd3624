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
// LogOptions.Mirrored stop at a reserve of free space, which remains for the other logs.

// minEarlyRoll is the size below which rolling a segment for an early upload frees too little to be worth an object.
const minEarlyRoll = 256 << 10

// copyRoom is the allowance of the mirrored logs until the next call of LimitCopies.
type copyRoom struct {
	left atomic.Int64 // bytes; the last append may exceed them
	used atomic.Bool  // a mirrored log has requested room
	why  error        // the error when no bytes are left
	// target is the free space at which copies need no more room, or 0 if they have enough.
	target int64
}

// LimitCopies makes the mirrored logs leave reserve bytes of the disk free, which now has free bytes. Beyond that,
// their appends fail with why, which should wrap syscall.ENOSPC. Near the reserve, the directory deletes local copies
// of uploaded records. Call LimitCopies regularly. It does not block.
func (d *Directory) LimitCopies(free, reserve int64, why error) {
	room := &copyRoom{why: why}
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

// CopyRoom returns how many bytes the mirrored logs may append now. If that is positive, one append of any size is
// accepted.
func (d *Directory) CopyRoom() int64 {
	if room := d.copyRoom.Load(); room != nil {
		return room.left.Load()
	}
	return math.MaxInt64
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

// cramped reports whether mirrored logs are near the reserve. r may be nil.
func (r *copyRoom) cramped() bool { return r != nil && r.target > 0 }

// makeRoomForCopies requests the eviction of uploaded segments. If those are too few, it rolls the active segments of
// tiered copies, which could otherwise hold all the room without ever being uploaded.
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
		if !o.Mirrored || !o.Tiered {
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
