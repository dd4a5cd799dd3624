package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/chronik-stream/chronik/internal/backup/point"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
	backupv1 "github.com/chronik-stream/chronik/proto/backup/v1"
)

// releaseTimeout exceeds a hold, because a broker that has released in time may respond late.
const releaseTimeout = 5 * time.Second

var errLeaderChanged = errors.New("its leader has changed, or is not ready")

// cut is the state of the cluster at one instant.
type cut struct {
	time int64
	img  *metadata.Image
	// held has the partitions whose state is known, and failures all others.
	held map[manifest.Partition]*backupv1.Held
	failures
}

// cut holds the high watermarks of all brokers that responded before, and takes the image meanwhile.
func (c *coordinator) cut(ctx context.Context, before round, mayBePartial bool) (*cut, error) {
	id, patience := rand.Uint64()|1, replica.MaxHold
	if mayBePartial { // the others must still be holding after the wait for a slow broker
		patience /= 2
	}
	result := &cut{time: c.o.Clock.NowMillis(), held: map[manifest.Partition]*backupv1.Held{}}
	brokers := slices.DeleteFunc(leaders(c.o.Cluster.Image()), func(b int32) bool { return before.brokers[b] != nil })

	holding, cancel := context.WithTimeout(ctx, replica.MaxHold)
	defer cancel()
	_, unheld := callAll(holding, patience, brokers, func(ctx context.Context, broker int32) (*backupv1.HoldResponse, error) {
		return c.client(broker).Hold(ctx, &backupv1.HoldRequest{Cut: id})
	})
	syncErr := c.o.Cluster.Sync(holding)
	result.img = c.o.Cluster.Image()
	reports, unreleased := callAll(context.WithoutCancel(ctx), releaseTimeout, slices.DeleteFunc(brokers, func(b int32) bool { return unheld[b] != nil }),
		func(ctx context.Context, broker int32) (*backupv1.ReleaseResponse, error) {
			return c.client(broker).Release(ctx, &backupv1.ReleaseRequest{Cut: id})
		})
	if syncErr != nil && len(unheld) == 0 {
		return nil, fmt.Errorf("the controller did not respond within the hold of %v: %w", replica.MaxHold, syncErr)
	}
	if syncErr != nil {
		return nil, unheld[slices.Min(slices.Collect(maps.Keys(unheld)))]
	}

	reported := map[manifest.Partition]*backupv1.Held{}
	for broker, report := range reports {
		for _, h := range report.GetPartitions() {
			id := partitionID(h.GetTopicId(), h.GetIndex())
			if p := result.img.Partition(id.Topic, id.Index); p != nil && p.Leader == broker && p.LeaderEpoch == h.GetLeaderEpoch() {
				reported[id] = h
			}
		}
	}
	for p := range partitions(result.img) {
		err := cmp.Or(p.unavailable(), before.partitions[p.id], before.brokers[p.Leader], unheld[p.Leader], unreleased[p.Leader])
		if h := reported[p.id]; err == nil && (h == nil || p.Tier().End > h.GetEnd()) {
			err = errLeaderChanged
		}
		if err != nil {
			result.add(p, err)
		} else {
			result.held[p.id] = reported[p.id]
		}
	}
	if !mayBePartial && result.first != nil {
		return nil, result.first
	}
	return result, nil
}

// log returns the state of a held partition, without its chain.
func (c *cut) log(p partition, excluded bool) *point.Log {
	h := c.held[p.id]
	l := &point.Log{Topic: p.id.Topic, Index: p.Index, Start: h.GetStart(), End: h.GetEnd(), LastEpoch: p.LeaderEpoch, Tier: p.Tier()}
	switch {
	case excluded:
		l.Start, l.Tier, l.Excluded = l.End, metadata.TierPointer{}, true
	case l.Tier.Empty():
		l.Start = max(l.Start, l.Tier.Start)
	default:
		l.Start, l.Borrows = l.Tier.Start, l.Tier.Borrows(c.img.ClusterID())
	}
	return l
}

func leaders(img *metadata.Image) []int32 {
	set := map[int32]bool{}
	for p := range partitions(img) {
		if p.Leader >= 0 {
			set[p.Leader] = true
		}
	}
	return slices.Sorted(maps.Keys(set))
}

// callAll calls brokers concurrently, and returns the response or the error of each. A timeout of 0 means none.
func callAll[T any](ctx context.Context, timeout time.Duration, brokers []int32, call func(context.Context, int32) (T, error)) (map[int32]T, map[int32]error) {
	if timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, timeout)
		defer cancel()
	}
	responses, errs := map[int32]T{}, map[int32]error{}
	var mu sync.Mutex
	var calls sync.WaitGroup
	for _, broker := range brokers {
		calls.Go(func() {
			resp, err := call(ctx, broker)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				errs[broker] = fmt.Errorf("broker %d: %w", broker, plain(err))
			} else {
				responses[broker] = resp
			}
		})
	}
	calls.Wait()
	return responses, errs
}
