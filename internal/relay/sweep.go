package relay

import (
	"context"

	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
)

// finalSweeps is the number of sweeps after the last topic has disabled the relay. An upload that was in progress
// appears in the second one at the latest, and the third deletes it.
const finalSweeps = 3

// runSweeps deletes the objects that two consecutive sweeps find: those of crashed brokers, and abandoned uploads that
// completed late. Every broker sweeps all of the cluster's objects. They need no coordination, because deleting an object
// that is in use only makes its records travel directly.
func (r *Relay) runSweeps(ctx context.Context) {
	var found map[string]bool
	for first := true; clock.Sleep(ctx, r.opts.SweepInterval) == nil; first = false {
		if first && r.unusable() == "" { // a topic may have used the relay until shortly before this start
			r.sweepsDue.Store(finalSweeps)
		}
		due := r.sweepsDue.Load()
		if due == 0 {
			continue
		}
		next, err := r.sweep(ctx, found)
		if err != nil {
			if ctx.Err() == nil {
				r.opts.Logger.Warn("cannot sweep the objects of the zone relay", "error", err)
			}
			continue
		}
		found = next
		if len(found) == 0 {
			r.recordDeletion(nil) // another broker may have deleted the objects that this one could not
		}
		if !r.used.Load() {
			r.sweepsDue.CompareAndSwap(due, due-1)
		}
	}
}

// maxSightings bounds the memory of a sweep in a store that rejects deletions. Later sweeps find the other objects.
const maxSightings = 100_000

// sweep deletes the objects that the previous sweep has found, and returns the others.
func (r *Relay) sweep(ctx context.Context, previous map[string]bool) (found map[string]bool, err error) {
	found = map[string]bool{}
	r.metrics.requests.WithLabelValues("list").Inc()
	for info, err := range r.opts.Store.List(ctx, manifest.RelayPrefix(r.opts.Image().ClusterID())) {
		switch {
		case err != nil:
			return nil, err
		case previous[info.Key]:
			r.metrics.requests.WithLabelValues("delete").Inc()
			err := r.opts.Store.Delete(ctx, info.Key)
			r.recordDeletion(err)
			if err != nil {
				return nil, err
			}
		case len(found) < maxSightings:
			found[info.Key] = true
		}
	}
	return found, nil
}
