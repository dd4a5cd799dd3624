package copier

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/mirror/source"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/platform/memory"
	"github.com/chronik-stream/chronik/internal/quota"
)

const (
	// smallestAllowance is the size to which a quota of the source can shrink a fetch.
	smallestAllowance = 4 << 10
	// stallPause is the interval at which the leaders are checked while a broker does not respond.
	stallPause = 2 * time.Second
)

// peer sends requests to the broker of the source that leads some partitions. It belongs to one goroutine.
type peer struct {
	ctx      context.Context
	memory   *memory.Account
	throttle *quota.Throttle // is charged for the fetched bytes, unless it is nil

	client     *source.Client
	broker     int32
	partitions []*partition

	allowance  int  // the fetch size that the source's quota is expected to admit
	leaderOnly bool // the broker has tried to redirect a fetch
}

// Request implements kmsg.Requestor. It does not retry, and abandons the request if the broker stalls and loses the
// leadership of a partition.
func (b *peer) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	ctx, abandon := context.WithCancelCause(ctx)
	defer abandon(nil)
	client, broker, partitions := b.client, b.broker, slices.Clone(b.partitions)
	watch := time.AfterFunc(stallPause, func() {
		if awaitMove(ctx, client, broker, partitions) {
			abandon(errMoved)
		}
	})
	defer watch.Stop()
	resp, err := client.Broker(int(broker)).Request(ctx, req)
	if err != nil && errors.Is(context.Cause(ctx), errMoved) {
		return nil, errMoved
	}
	return resp, client.Attribute(err)
}

// awaitMove returns true when the source names another leader for one of the partitions, or false when ctx ends.
func awaitMove(ctx context.Context, client *source.Client, broker int32, partitions []*partition) bool {
	for {
		leaders, err := requestLeaders(ctx, client, partitions)
		moved := func(p *partition) bool {
			at, err := leaders.locate(p)
			return err == nil && at.broker != broker
		}
		if err == nil && slices.ContainsFunc(partitions, moved) {
			return true
		}
		if clock.Sleep(ctx, stallPause) != nil {
			return false
		}
	}
}

// request is peer.Request with the type of the response.
func request[R kmsg.Response](b *peer, req kmsg.Request) (R, error) {
	resp, err := b.Request(b.ctx, req)
	typed, _ := resp.(R)
	return typed, err
}

// send calls use with the response, for which it has reserved memory.
func (b *peer) send(r *fetchRequest, use func(*fetchResponse) error) error {
	r.MaxBytes = min(r.MaxBytes, int32(b.allowance))
	reserved := int64(r.MaxBytes)
	if err := b.memory.Take(b.ctx, reserved, 0, memory.Large); err != nil {
		return err
	}
	defer func() { b.memory.Give(reserved) }()
	resp, err := b.exchange(r)
	if err != nil {
		return err
	}
	if excess := int64(resp.bytes) - reserved; excess > 0 { // an oversized batch
		b.memory.Force(excess)
		reserved += excess
	}
	return use(resp)
}

// exchange repeats a fetch until the broker has served it.
//
// Kafka responds without any partition to a fetch that would exceed a quota, and the client then waits for the throttle
// time. Other consumers may share the quota, so a large fetch might never be admitted, and the next one is smaller.
//
// A leader may also redirect the fetch to a follower. The copy follows only the leader's log, which it has compared, so
// the next fetch has a version without redirects.
func (b *peer) exchange(r *fetchRequest) (*fetchResponse, error) {
	for began := time.Now(); time.Since(began) < requestTimeout; {
		resp, err := request[*kmsg.FetchResponse](b, b.versioned(r))
		if err != nil {
			return nil, err
		}
		if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
			return nil, err
		}
		if resp.ThrottleMillis > 0 && len(resp.Topics) == 0 {
			b.allowance = max(min(b.allowance, int(r.MaxBytes))/2, smallestAllowance)
			r.MaxBytes = min(r.MaxBytes, int32(b.allowance))
			continue
		}
		b.allowance = min(b.allowance+b.allowance/8, largestFetch)
		result := r.parse(resp)
		if b.throttle != nil && !r.unmetered {
			b.throttle.Charge(result.bytes)
		}
		if !result.redirected {
			return result, nil
		}
		b.leaderOnly = true
	}
	return nil, errors.New("the source throttles every fetch; raise its quotas for the mirror's user")
}

func (b *peer) versioned(r *fetchRequest) kmsg.Request {
	_, withoutID := r.names[metadata.ID{}] // the source may support later versions, but has not assigned topic IDs
	switch {
	case b.leaderOnly:
		return olderFetch{r.FetchRequest, lastLeaderFetch}
	case withoutID:
		return olderFetch{r.FetchRequest, lastNamedFetch}
	}
	return r.FetchRequest
}
