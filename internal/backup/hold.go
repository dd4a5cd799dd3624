package backup

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/replica"
	backupv1 "github.com/chronik-stream/chronik/proto/backup/v1"
)

// A hold ends with its release, so its timeout only matters if a node stalls or dies. Then it is how long the
// clients of all brokers wait. The timeout is therefore as short as the cluster's round trips allow.

const (
	// minHold is the shortest timeout, and the only one that brokers of version 0.4.0 have.
	minHold = 100 * time.Millisecond
	// holdMargin is the ratio of a timeout to the expected duration, and to the timeout before it that was missed.
	holdMargin = 4
	// quietHolds is the pause before a retry, in durations of the failed attempt's hold.
	quietHolds = 3
	// releaseGrace is added to the timeout, because a broker that has released in time may respond late.
	releaseGrace = 5 * time.Second
)

// hold is one attempt to stop the high watermarks of the leaders.
type hold struct {
	timeout time.Duration
	limit   time.Duration   // backup.hold.max.ms
	sync    time.Duration   // how long it took to read the metadata before the hold
	brokers []int32         // to hold
	failed  map[int32]error // the leaders that are not part of the cut
}

// planHold measures the requests of a hold without holding anything, and derives the timeout from them.
func (c *coordinator) planHold(ctx context.Context, before round, mayBePartial bool) (*hold, error) {
	began := time.Now()
	img, err := c.currentImage(ctx)
	if err != nil {
		return nil, err
	}
	limit := c.o.Settings().MaxHold
	h := &hold{timeout: limit, limit: limit, sync: time.Since(began), failed: map[int32]error{}}
	maps.Copy(h.failed, before.brokers)
	brokers := slices.DeleteFunc(leaders(img), func(broker int32) bool { return h.failed[broker] != nil })
	trips, unreachable := callAll(ctx, h.patience(), brokers, func(ctx context.Context, broker int32) (time.Duration, error) {
		sent := time.Now()
		_, err := c.client(broker).Status(ctx, &backupv1.StatusRequest{})
		return time.Since(sent), h.explain(err, sent)
	})
	maps.Copy(h.failed, unreachable)
	h.brokers = slices.Sorted(maps.Keys(trips))

	var slowest time.Duration
	for _, trip := range trips {
		slowest = max(slowest, trip)
	}
	// A point is partial only if a broker has missed the longest hold that the operator allows.
	if !mayBePartial {
		h.timeout = min(max(holdMargin*(slowest+h.sync), c.holdFloor, minHold), limit)
	}
	return h, nil
}

// patience is how long to wait for a broker. The others must still be holding after that and the read of the metadata.
func (h *hold) patience() time.Duration {
	return h.timeout - min(h.timeout/10+2*h.sync, h.timeout/2)
}

// explain replaces the error of a request to a broker if its cause is the timeout.
func (h *hold) explain(err error, sent time.Time) error {
	// A request starts a little after its timeout does, and the broker may notice the deadline first.
	if err == nil || time.Since(sent) < h.patience()*9/10 {
		return err
	}
	return h.missed(fmt.Sprintf("it did not respond within %v", h.patience().Round(time.Millisecond)))
}

// missed returns the error of a step that took too long.
func (h *hold) missed(what string) error {
	if h.timeout < h.limit {
		return fmt.Errorf("%s, which is too slow for a hold of %v; the next attempt allows more time", what, h.timeout.Round(time.Millisecond))
	}
	return fmt.Errorf("%s, which is too slow for a hold of %v; check the load of the nodes and the network between them, "+
		"or raise backup.hold.max.ms", what, h.timeout)
}

// runHold returns the image during a hold, and the reports of the brokers that have held all that time. It adds the
// other brokers to h.failed.
func (c *coordinator) runHold(ctx context.Context, h *hold) (*metadata.Image, map[int32]*backupv1.ReleaseResponse, error) {
	id, began := rand.Uint64()|1, time.Now()
	holding, cancel := context.WithTimeout(ctx, h.timeout)
	defer cancel()
	_, unheld := callAll(holding, h.patience(), h.brokers, func(ctx context.Context, broker int32) (*backupv1.HoldResponse, error) {
		resp, err := c.client(broker).Hold(ctx, &backupv1.HoldRequest{Cut: id, TimeoutMs: h.timeout.Milliseconds()})
		return resp, h.explain(err, began)
	})
	waited := time.Since(began)
	syncErr := c.o.Cluster.Sync(holding)
	img, took := c.o.Cluster.Image(), time.Since(began)
	// A broker whose response was late may be holding too.
	reports, unreleased := callAll(context.WithoutCancel(ctx), h.timeout+releaseGrace, h.brokers,
		func(ctx context.Context, broker int32) (*backupv1.ReleaseResponse, error) {
			resp, err := c.client(broker).Release(ctx, &backupv1.ReleaseRequest{Cut: id})
			return resp, h.explainRelease(err, began)
		})
	maps.Copy(h.failed, unreleased)
	maps.Copy(h.failed, unheld)

	c.quietUntil = time.Now().Add(quietHolds * took)
	if syncErr != nil || len(unheld) > 0 || len(unreleased) > 0 {
		c.holdFloor = holdMargin * h.timeout
	} else {
		c.holdFloor = max(min(c.holdFloor, h.limit)*7/8, 2*took)
	}
	switch {
	case syncErr == nil:
		return img, reports, nil
	case took < h.timeout:
		return nil, nil, fmt.Errorf("cannot reach the controller: %w", syncErr)
	}
	return nil, nil, h.missed(fmt.Sprintf("the brokers took %v to respond, and the controller more than %v",
		waited.Round(time.Millisecond), max(h.timeout-waited, 0).Round(time.Millisecond)))
}

// explainRelease replaces the error of a release that has found no hold.
func (h *hold) explainRelease(err error, began time.Time) error {
	switch took := time.Since(began).Round(time.Millisecond); {
	case err == nil || plain(err).Error() != replica.ErrHoldEnded.Error():
		return err
	case took < h.timeout:
		return fmt.Errorf("its hold ended within %v instead of %v; upgrade the broker, and set the same backup.hold.max.ms on all brokers",
			took, h.timeout.Round(time.Millisecond))
	default:
		return h.missed(fmt.Sprintf("its release took until %v after the start", took))
	}
}
