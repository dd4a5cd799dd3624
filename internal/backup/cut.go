package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/chronik-stream/chronik/internal/backup/point"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
	backupv1 "github.com/chronik-stream/chronik/proto/backup/v1"
)

var errLeaderChanged = errors.New("its leader has changed, or is not ready")

// cut is the state of the cluster at one instant.
type cut struct {
	time int64
	img  *metadata.Image
	// held has the partitions whose state is known, and failures all others whose records belong in a point.
	held map[manifest.Partition]*backupv1.Held
	failures
	// loss means that a held partition has lost tiered records. That makes the point partial, but waiting does not help.
	loss error
}

// cut holds the high watermarks of all brokers that responded before, and takes the image meanwhile.
func (c *coordinator) cut(ctx context.Context, before round, mayBePartial bool) (*cut, error) {
	h, err := c.planHold(ctx, before, mayBePartial)
	if err != nil {
		return nil, err
	}
	if !mayBePartial {
		var doomed failures
		for p := range partitions(c.o.Cluster.Image()) {
			if err := h.failed[p.Leader]; err != nil && !c.excluded(p.topic) {
				doomed.add(p, err)
			}
		}
		if doomed.first != nil {
			return nil, doomed.first // the cut would fail too, after delaying the clients
		}
	}
	result := &cut{time: c.o.Clock.NowMillis(), held: map[manifest.Partition]*backupv1.Held{}}
	var reports map[int32]*backupv1.ReleaseResponse
	result.img, reports, err = c.runHold(ctx, h)
	if err != nil {
		return nil, err
	}

	reported := map[manifest.Partition]*backupv1.Held{}
	for broker, report := range reports {
		for _, held := range report.GetPartitions() {
			id := partitionID(held.GetTopicId(), held.GetIndex())
			if p := result.img.Partition(id.Topic, id.Index); p != nil && p.Leader == broker && p.LeaderEpoch == held.GetLeaderEpoch() {
				reported[id] = held
			}
		}
	}
	for p := range partitions(result.img) {
		err := cmp.Or(p.unavailable(), before.partitions[p.id], h.failed[p.Leader])
		if held := reported[p.id]; err == nil && (held == nil || p.Tier().End > held.GetEnd()) {
			err = errLeaderChanged
		}
		switch {
		case err == nil:
			result.held[p.id] = reported[p.id]
		case !c.excluded(p.topic):
			result.add(p, err)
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
