package copier

import (
	"errors"
	"time"

	"github.com/chronik-stream/chronik/internal/mirror"
)

// A source returns neither records nor an error for a partition whose read from the object store takes too long. Kafka still
// counts that read against the limits of the response, so the later partitions of the request may get nothing either.

// stallPatience is how long a partition may delay the others, while the source downloads its records.
const stallPatience = 10 * time.Second

var errStalled = errors.New(mirror.Stalled)

// findStalled returns the partition of a fetch that must give way to the others, or nil. Only the first one with further
// records is certain to have room in the response.
func findStalled(asked []*partition, resp *fetchResponse) *partition {
	var waiting []*partition
	firstServed := false
	for _, p := range asked {
		r := resp.partitions[p.atSource()]
		switch {
		case r == nil || r.ErrorCode != 0:
		case len(r.RecordBatches) == 0 && r.HighWatermark > p.copy.End():
			waiting = append(waiting, p)
		default:
			p.stalledSince = time.Time{}
			firstServed = firstServed || len(waiting) == 0 && len(r.RecordBatches) > 0
		}
	}
	if firstServed || len(waiting) == 0 {
		return nil
	}
	first := waiting[0]
	if first.stalledSince.IsZero() {
		first.stalledSince = time.Now()
	}
	if time.Since(first.stalledSince) < stallPatience {
		return nil
	}
	for _, p := range waiting { // a slow store stalls many partitions, and their delays must not add up
		p.stalledSince = first.stalledSince
	}
	return first
}

func (p *partition) reportsStall() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return errors.Is(p.trouble.err, errStalled)
}
