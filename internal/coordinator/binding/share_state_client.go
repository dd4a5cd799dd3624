package binding

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/sharestate"
	"github.com/chronik-stream/chronik/internal/coordinator/sharestate/delivery"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	sharev1 "github.com/chronik-stream/chronik/proto/share/v1"
)

// The methods in this file call the coordinator of a key on any node, and return when the outcome is committed. They
// retry until the write timeout, and their errors are those of package sharestate.

// Initialize starts a state epoch at an offset, or at delivery.NoOffset. It creates __share_group_state if necessary.
// The offset refers to the log before the leader epoch epochBound, or to the current log if that is 0.
func (s *ShareState) Initialize(ctx context.Context, key sharestate.Key, stateEpoch int32, start int64, epochBound int32) error {
	leader, leaderEpoch := s.leadership(key)
	if epochBound > 0 {
		leaderEpoch = min(leaderEpoch, epochBound-1)
	}
	snapshot := delivery.Snapshot{StartOffset: start, EpochBound: leaderEpoch + 1}
	if start > 0 && sharestate.NeedsEpochs(s.ctl.Image(), key) {
		snapshot.Epochs = s.recentEpochs(ctx, leader, leaderEpoch, key)
	}
	_, err := s.call(ctx, &shareRequest{
		op: sharev1.Operation_OPERATION_INITIALIZE, key: key, fence: sharestate.Fence{StateEpoch: stateEpoch}, snapshot: snapshot,
	})
	return err
}

// Read returns the snapshot and its state epoch, and fences the partition's earlier leaders. If the state is
// lost, Read has the group's coordinator initialize it again.
func (s *ShareState) Read(ctx context.Context, key sharestate.Key, leaderEpoch int32) (delivery.Snapshot, int32, error) {
	read := &shareRequest{op: sharev1.Operation_OPERATION_READ, key: key, fence: sharestate.Fence{LeaderEpoch: leaderEpoch}}
	resp, err := s.call(ctx, read)
	if errors.Is(err, sharestate.ErrNotInitialized) {
		if _, err = s.call(ctx, &shareRequest{op: sharev1.Operation_OPERATION_RESTORE, key: key}); err == nil {
			resp, err = s.call(ctx, read)
		}
	}
	if err != nil {
		return delivery.Snapshot{}, 0, err
	}
	// Continue after the last write, which another process may have numbered.
	for last := s.sequence.Load(); last < resp.GetSequence() && !s.sequence.CompareAndSwap(last, resp.GetSequence()); {
		last = s.sequence.Load()
	}
	return decodeSnapshot(resp.GetSnapshot()), resp.GetStateEpoch(), nil
}

// Write replaces or amends the snapshot. The epochs are those of an earlier Read. A write that failed with
// sharestate.ErrUnavailable may still take effect, but not after a later Write has succeeded.
func (s *ShareState) Write(ctx context.Context, key sharestate.Key, leaderEpoch, stateEpoch int32, w delivery.Write) error {
	op := sharev1.Operation_OPERATION_WRITE
	if w.Update {
		op = sharev1.Operation_OPERATION_UPDATE
	}
	w.Batches = slices.Clone(w.Batches) // a local shard may read them after a timeout
	_, err := s.call(ctx, &shareRequest{
		op: op, key: key, snapshot: w.Snapshot,
		fence: sharestate.Fence{LeaderEpoch: leaderEpoch, StateEpoch: stateEpoch, Sequence: s.sequence.Add(1)},
	})
	return err
}

// Delete removes the state, if there is any, unless it was initialized after stateEpoch.
func (s *ShareState) Delete(ctx context.Context, key sharestate.Key, stateEpoch int32) error {
	_, err := s.call(ctx, &shareRequest{op: sharev1.Operation_OPERATION_DELETE, key: key, fence: sharestate.Fence{StateEpoch: stateEpoch}})
	if errors.Is(err, sharestate.ErrNotInitialized) || errors.Is(err, sharestate.ErrUnknownPartition) {
		return nil
	}
	return err
}

// leadership returns the leader of a key's partition and its epoch.
func (s *ShareState) leadership(key sharestate.Key) (leader, epoch int32) {
	if p := s.ctl.Image().Partition(key.Topic, key.Partition); p != nil {
		return p.Leader, p.LeaderEpoch
	}
	return metadata.NoLeader, -1
}

func (s *ShareState) call(ctx context.Context, r *shareRequest) (*sharev1.Response, error) {
	ctx, cancel := context.WithTimeout(ctx, s.o.Topic.WriteTimeout)
	defer cancel()
	for began := time.Now(); ; {
		var resp *sharev1.Response
		node, err := s.coordinatorOf(ctx, r)
		if err == nil {
			resp, err = s.send(ctx, node, r)
		}
		if !errors.Is(err, sharestate.ErrUnavailable) {
			return resp, err
		}
		select {
		case <-time.After(clock.Backoff(time.Since(began), 5*time.Millisecond, 250*time.Millisecond)):
		case <-ctx.Done():
			return nil, err
		}
	}
}

// coordinatorOf returns the node that coordinates the key of a request.
func (s *ShareState) coordinatorOf(ctx context.Context, r *shareRequest) (int32, error) {
	img := s.ctl.Image() // the caller may know an image that OnImage has yet to see
	topic, key := img.TopicByName(sharestate.Topic), r.key.String()
	if r.op == sharev1.Operation_OPERATION_RESTORE {
		topic, key = img.TopicByName(metadata.OffsetsTopic), r.key.Group
	}
	switch {
	case img.Partition(r.key.Topic, r.key.Partition) == nil:
		return 0, sharestate.ErrUnknownPartition
	case topic == nil && r.op != sharev1.Operation_OPERATION_INITIALIZE:
		return 0, sharestate.ErrNotInitialized
	case topic == nil:
		var err error
		if topic, err = s.createTopic(ctx); err != nil {
			return 0, shareUnavailable(fmt.Sprintf("cannot create %s: %v", sharestate.Topic, err))
		}
	}
	p := topic.Partitions[coordinator.PartitionFor(key, int32(len(topic.Partitions)))]
	if p.Leader == metadata.NoLeader {
		return 0, shareUnavailable(fmt.Sprintf("partition %d of %s has no leader", p.Index, topic.Name))
	}
	return p.Leader, nil
}

// createTopic sends the controller one command at a time, because all partitions of a group are initialized concurrently.
func (s *ShareState) createTopic(ctx context.Context) (*metadata.Topic, error) {
	select {
	case s.creating <- struct{}{}:
		defer func() { <-s.creating }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if topic := s.ctl.Image().TopicByName(sharestate.Topic); topic != nil {
		return topic, nil
	}
	return CreateTopic(ctx, s.ctl, s.NewTopic())
}

// send has a node, which may be this one, serve a request.
func (s *ShareState) send(ctx context.Context, node int32, r *shareRequest) (resp *sharev1.Response, err error) {
	if node == s.o.NodeID {
		resp = s.serve(ctx, r)
	} else if resp, err = s.peers.Call(ctx, node, r.encode()); err != nil {
		return nil, shareUnavailable(err.Error())
	}
	return resp, shareError(resp)
}
