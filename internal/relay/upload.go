package relay

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"google.golang.org/grpc/status"

	"github.com/chronik-stream/chronik/internal/platform/chans"
	relayv1 "github.com/chronik-stream/chronik/proto/relay/v1"
)

const (
	// uploadAttempts is how many uploads of an object start, one per requestTimeout, before the store counts as failed.
	uploadAttempts = 3
	// deleteTimeout bounds the deletion of an object. The sweeps remove those that remain.
	deleteTimeout = 10 * time.Second
)

// carry takes an object from its first batch to its deletion.
func (r *Relay) carry(ctx context.Context, o *object) {
	linger := time.NewTimer(time.Until(o.due))
	defer linger.Stop()
	select {
	case <-linger.C:
	case <-o.full:
	case <-o.ready: // abandoned
	case <-ctx.Done():
	}
	r.mu.Lock()
	if r.open == o {
		r.open = nil
	}
	r.mu.Unlock()

	tried := r.transfer(ctx, o)
	for _, h := range o.held {
		h.Release()
	}
	o.held = nil
	r.finish(o)
	r.discard(ctx, tried)
}

// transfer uploads an object and has its followers stage it. It returns the ids under which the object may exist.
func (r *Relay) transfer(ctx context.Context, o *object) (tried []uint64) {
	c, ranges := o.layOut()
	staged := map[int32]bool{}
	defer o.keepStaged(staged)
	if ctx.Err() != nil || chans.Closed(o.ready) || r.health.storeFailure() != nil {
		return nil
	}
	id, tried, err := r.upload(ctx, c, uploadAttempts)
	if ctx.Err() != nil {
		return tried
	}
	if err != nil {
		r.uploadFailed(err, c.size)
		return tried
	}
	o.id = id
	r.recordSpeed(len(tried) > 1, c.size)
	for follower, err := range r.stage(ctx, id, ranges, false) {
		if ctx.Err() == nil {
			r.recordStaging(follower, err)
		}
		staged[follower] = err == nil
	}
	return tried
}

// upload stores c, and returns the id of the first upload that succeeds. Stores have rare slow requests, so another
// upload starts after each requestTimeout. upload does not read c after it returns.
func (r *Relay) upload(ctx context.Context, c *content, attempts int) (id uint64, tried []uint64, err error) {
	type result struct {
		id  uint64
		err error
	}
	results := make(chan result, attempts)
	var running sync.WaitGroup
	defer running.Wait()
	limit := time.Duration(attempts) * requestTimeout
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	slow := time.NewTicker(requestTimeout)
	defer slow.Stop()
	for {
		next := rand.Uint64()
		tried = append(tried, next)
		r.metrics.requests.WithLabelValues("put").Inc()
		running.Go(func() { results <- result{next, r.opts.Store.Put(ctx, r.ownName(next), c, c.size)} })
		if len(tried) == attempts {
			slow.Stop()
		}
		select {
		case first := <-results: // the store has already repeated a request whose failure may pass, and its error has the cause
			if first.err != nil && ctx.Err() != nil {
				return 0, tried, fmt.Errorf("an upload of %d bytes did not succeed within %s: %w", c.size, limit, first.err)
			}
			return first.id, tried, first.err
		case <-slow.C:
		}
	}
}

// stage returns the result of each follower's download.
func (r *Relay) stage(ctx context.Context, id uint64, ranges map[int32]*relayv1.StageRequest_Range, probe bool) map[int32]error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	var mu sync.Mutex
	results := map[int32]error{}
	var running sync.WaitGroup
	for follower, needed := range ranges {
		running.Go(func() {
			_, err := relayv1.NewRelayClient(r.opts.Conn(follower)).Stage(ctx, &relayv1.StageRequest{Object: id, Range: needed, Probe: probe})
			switch {
			case err != nil && ctx.Err() != nil:
				err = fmt.Errorf("its download did not succeed within %s", requestTimeout)
			case err != nil:
				err = errors.New(status.Convert(err).Message())
			}
			mu.Lock()
			defer mu.Unlock()
			results[follower] = err
		})
	}
	running.Wait()
	return results
}

// discard deletes this broker's objects. At shutdown it tries only briefly.
func (r *Relay) discard(ctx context.Context, ids []uint64) {
	deleting, cancel := context.WithTimeout(context.WithoutCancel(ctx), deleteTimeout)
	defer cancel()
	grace := time.AfterFunc(deleteTimeout, cancel)
	defer grace.Stop()
	defer context.AfterFunc(ctx, func() { grace.Reset(requestTimeout) })()
	for _, id := range ids {
		r.metrics.requests.WithLabelValues("delete").Inc()
		r.recordDeletion(r.opts.Store.Delete(deleting, r.ownName(id)))
	}
}

func (r *Relay) ownName(id uint64) string {
	return objectKey{r.opts.NodeID, id}.name(r.opts.Image().ClusterID())
}
