package source

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// hedgeDelay is how long a Metadata request waits for one broker before it also goes to the next.
	hedgeDelay = time.Second
	maxHedges  = 3
	// maxSkips is how often a request moves on from a broker to which the client cannot authenticate, or that has no metadata.
	maxSkips = 4
)

// Request implements kmsg.Requestor.
func (c *Client) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	resp, err := c.skipping(ctx, req)
	if req.Key() != kmsg.Metadata.Int16() || errors.Is(err, context.Canceled) {
		return resp, err
	}
	if err != nil && c.seeds.lastListed() != nil { // the source may have new addresses
		if err := c.seeds.follow(c.Client, nil); err != nil {
			return nil, err
		}
		resp, err = c.skipping(ctx, req)
	}
	if listed, ok := resp.(*kmsg.MetadataResponse); ok && err == nil {
		c.reached.add(listed.ClusterID)
		c.checkIsolation(listed)
		err = c.seeds.follow(c.Client, listed.Brokers)
	}
	return resp, err
}

// skipping sends a request, and moves on from brokers that cannot serve it.
func (c *Client) skipping(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	resp, err := c.hedged(ctx, req)
	for skips := 0; skips < maxSkips && (c.mustSkip(err) || errors.Is(err, errNoBrokers)); skips++ {
		resp, err = c.hedged(ctx, req)
	}
	return resp, c.Attribute(err)
}

// RequestSharded sends a request to each broker that it concerns. The library looks them up at any broker, and returns a
// failed lookup as one shard without a broker.
func (c *Client) RequestSharded(ctx context.Context, req kmsg.Request) []kgo.ResponseShard {
	shards := c.Client.RequestSharded(ctx, req)
	for skips := 0; skips < maxSkips && len(shards) == 1 && shards[0].Meta.NodeID < 0 && c.mustSkip(shards[0].Err); skips++ {
		shards = c.Client.RequestSharded(ctx, req)
	}
	if len(shards) == 1 && shards[0].Meta.NodeID < 0 && shards[0].Err == nil { // the lookup found none, so only a seed has responded
		shards[0].Resp, shards[0].Err = nil, errNoBrokers
	}
	return shards
}

// mustSkip reports whether only one broker may have outdated credentials. The library tries the next one only after a
// net.OpError, and not if its order has changed so that the next broker is the same.
func (c *Client) mustSkip(err error) bool {
	return c.worked.Load() && NotAuthenticated(err)
}

// hedged sends a request. Any broker can serve Metadata, so a hung one delays it only by hedgeDelay.
func (c *Client) hedged(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	metadata, ok := req.(*kmsg.MetadataRequest)
	if !ok {
		return c.Client.Request(ctx, req)
	}
	type result struct {
		resp kmsg.Response
		err  error
	}
	results := make(chan result, 1+maxHedges)
	attempts, cancel := context.WithCancel(context.WithoutCancel(ctx))
	for sent := 0; ; sent++ {
		if sent < cap(results) {
			attempt := *metadata // the library sets its version, and selects the next broker for each call
			go func() {
				resp, err := c.Client.Request(attempts, &attempt)
				if listed, ok := resp.(*kmsg.MetadataResponse); ok && err == nil && len(listed.Brokers) == 0 {
					resp, err = nil, errNoBrokers
				}
				results <- result{resp, err}
			}()
		}
		select {
		case r := <-results:
			if r.err == nil && sent > 0 {
				// Canceling a request closes its connection, and after a reconnect the copier compares all logs again.
				time.AfterFunc(connectTimeout, cancel)
			} else {
				cancel()
			}
			return r.resp, r.err
		case <-ctx.Done():
			cancel()
			return nil, ctx.Err()
		case <-time.After(hedgeDelay):
		}
	}
}
