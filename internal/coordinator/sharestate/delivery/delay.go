package delivery

import (
	"slices"
	"sort"
	"time"
)

// arrivalsPerDelay is how many arrival times a partition keeps. It sets their precision.
const arrivalsPerDelay = 256

// arrival records that the offsets below end were in the log at a time.
type arrival struct {
	end int64
	at  time.Duration
}

// delay holds back first deliveries, in the order of the log, until share.delivery.delay.ms after their timestamps.
//
// A timestamp that is later than the batch's arrival counts as the arrival. No batch is therefore due later than
// the delay after its arrival, and neither is any batch behind it.
type delay struct {
	arrivals []arrival // ascending
	dueBelow int64     // see Snapshot.DueBelow

	// These describe the next batch if it was found not to be due.
	blocked   bool
	since     time.Duration // its timestamp or its arrival
	byArrival bool
}

// roundUp returns the time that is recorded for an arrival.
func roundUp(now, length time.Duration) time.Duration {
	step := max(length/arrivalsPerDelay, time.Millisecond)
	return (now + step - 1) / step * step
}

// use applies the precision of the current delay. A longer one may have rounded arrivals far into the future.
func (d *delay) use(now, length time.Duration) {
	latest := roundUp(now, length)
	for i := len(d.arrivals) - 1; i >= 0 && d.arrivals[i].at > latest; i-- {
		d.arrivals[i].at = latest
	}
	d.since = min(d.since, latest)
}

// observe records the end of the log. It keeps only the latest arrival that is older than the delay.
func (d *delay) observe(now, length time.Duration, end int64) {
	at := roundUp(now, length)
	switch n := len(d.arrivals); {
	case n > 0 && d.arrivals[n-1].end >= end:
	case n > 0 && d.arrivals[n-1].at >= at:
		d.arrivals[n-1].end = end
	default:
		d.arrivals = slices.Delete(d.arrivals, 0, max(d.arrivedBy(now-length)-1, 0))
		d.arrivals = append(d.arrivals, arrival{end: end, at: at})
	}
}

// arrivedBy returns the number of arrivals up to a time.
func (d *delay) arrivedBy(at time.Duration) int {
	return sort.Search(len(d.arrivals), func(i int) bool { return d.arrivals[i].at > at })
}

// servedBelow returns the offset below which all records arrived at least the delay ago.
func (d *delay) servedBelow(now, length time.Duration) int64 {
	if n := d.arrivedBy(now - length); n > 0 {
		return max(d.dueBelow, d.arrivals[n-1].end)
	}
	return d.dueBelow
}

// admit reports whether a batch is due. If it is not, it blocks all first deliveries.
func (d *delay) admit(now, length time.Duration, e Extent) bool {
	if length == 0 || e.Age < 0 && e.Last < d.dueBelow {
		return true
	}
	d.observe(now, length, e.Last+1)
	i := sort.Search(len(d.arrivals), func(i int) bool { return d.arrivals[i].end > e.Last })
	stamped, arrived := now-e.Age, d.arrivals[i].at
	d.since, d.byArrival = min(stamped, arrived), arrived < stamped
	d.blocked = now < d.since+length
	return !d.blocked
}
