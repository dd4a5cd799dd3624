package binding

import (
	"context"
	"errors"
	"time"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/sharestate"
	"github.com/chronik-stream/chronik/internal/coordinator/sharestate/delivery"
	sharev1 "github.com/chronik-stream/chronik/proto/share/v1"
)

// WaitsFunc describes the records of a share partition that are not due yet. The state epoch and the start offset
// are those of its stored state.
type WaitsFunc func(ctx context.Context, key sharestate.Key, stateEpoch int32, start int64) (delivery.Waits, error)

// OnWaits sets the function that describes the partitions that this broker leads. Call it before Run and Serve.
func (s *ShareState) OnWaits(waits WaitsFunc) { s.waits = waits }

// Waits is a WaitsFunc that queries the partition's leader on any node.
func (s *ShareState) Waits(ctx context.Context, key sharestate.Key, stateEpoch int32, start int64) (delivery.Waits, error) {
	leader, _ := s.leadership(key)
	if leader < 0 {
		return delivery.Waits{}, shareUnavailable("the partition has no leader")
	}
	resp, err := s.send(ctx, leader, &shareRequest{
		op: sharev1.Operation_OPERATION_WAITS, key: key,
		fence: sharestate.Fence{StateEpoch: stateEpoch}, snapshot: delivery.Snapshot{StartOffset: start},
	})
	w := resp.GetWaits()
	return delivery.Waits{
		Records: w.GetRecords(), Full: w.GetFull(),
		Next: time.Duration(w.GetNextMs()) * time.Millisecond, Last: time.Duration(w.GetLastMs()) * time.Millisecond,
	}, err
}

func (s *ShareState) serveWaits(ctx context.Context, r *shareRequest) *sharev1.Response {
	if s.waits == nil {
		return r.response(sharestate.State{}, errors.ErrUnsupported)
	}
	w, err := s.waits(ctx, r.key, r.fence.StateEpoch, r.snapshot.StartOffset)
	if err != nil {
		return r.response(sharestate.State{}, err)
	}
	return &sharev1.Response{
		Status: sharev1.Status_STATUS_OK,
		Waits:  &sharev1.Waits{Records: w.Records, NextMs: w.Next.Milliseconds(), LastMs: w.Last.Milliseconds(), Full: w.Full},
	}
}

// Keys returns the share partitions of some groups that this broker coordinates. It omits shards that are not available.
func (s *ShareState) Keys(ctx context.Context, groups map[string]bool) (keys []sharestate.Key) {
	for _, p := range s.shards.Partitions() {
		found := make(chan []sharestate.Key, 1)
		s.shards.Submit(p, coordinator.Event[*sharestate.Machine]{
			Run: func(m *sharestate.Machine, _ coordinator.Now) coordinator.Result {
				found <- m.Keys(groups)
				return coordinator.Result{}
			},
			Fail: func(error) { found <- nil },
		})
		select {
		case more := <-found:
			keys = append(keys, more...)
		case <-ctx.Done():
			return keys
		}
	}
	return keys
}
