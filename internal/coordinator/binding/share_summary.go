package binding

import (
	"context"
	"encoding/hex"
	"errors"
	"time"

	"github.com/chronik-stream/chronik/internal/coordinator/sharestate"
	"github.com/chronik-stream/chronik/internal/coordinator/sharestate/delivery"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	sharev1 "github.com/chronik-stream/chronik/proto/share/v1"
)

const (
	// epochEndTimeout bounds how long a summary waits for the partition's leader.
	epochEndTimeout = 500 * time.Millisecond
	// recentEpochsTimeout bounds how long a reset waits for it. Unlike a summary, the result is stored.
	recentEpochsTimeout = 3 * time.Second
)

// Summary returns the progress of a share partition. Without state, its start offset is delivery.NoOffset.
//
// The log may have lost its tail since the state was written. The leader corrects the state only when a consumer
// fetches, so Summary applies the same correction. Otherwise a group without members would show no lag.
func (s *ShareState) Summary(ctx context.Context, key sharestate.Key) (sharestate.Summary, error) {
	leader, epoch := s.leadership(key)
	resp, err := s.call(ctx, &shareRequest{op: sharev1.Operation_OPERATION_SUMMARY, key: key, fence: sharestate.Fence{LeaderEpoch: epoch}})
	switch {
	case errors.Is(err, sharestate.ErrNotInitialized):
		return sharestate.Summary{StartOffset: delivery.NoOffset}, nil
	case err != nil:
		return sharestate.Summary{StartOffset: delivery.NoOffset}, err
	}
	snapshot, completed := decodeSnapshot(resp.GetSnapshot()), resp.GetCompleted()
	if snapshot.Predates(epoch) && snapshot.End() > 0 && leader != metadata.NoLeader {
		snapshot = s.truncateToLog(ctx, leader, key, snapshot)
		completed = snapshot.Completed()
	}
	summary := sharestate.Summary{
		StartOffset: snapshot.StartOffset, Completed: completed, StateEpoch: resp.GetStateEpoch(), LeaderEpoch: resp.GetLeaderEpoch(),
	}
	if r := resp.GetReplaced(); r != nil {
		summary.Replaced = &sharestate.Replaced{StartOffset: r.GetStartOffset(), LeaderEpoch: r.GetLeaderEpoch()}
	}
	return summary, nil
}

// truncateToLog removes the state of lost records from a snapshot. It changes nothing if the leader runs an earlier
// release, which would not correct the state either, or is unavailable, so that the lag is unknown anyway.
func (s *ShareState) truncateToLog(ctx context.Context, leader int32, key sharestate.Key, snapshot delivery.Snapshot) delivery.Snapshot {
	ctx, cancel := context.WithTimeout(ctx, epochEndTimeout)
	defer cancel()
	resp, err := s.send(ctx, leader, &shareRequest{
		op: sharev1.Operation_OPERATION_EPOCH_END, key: key, fence: sharestate.Fence{LeaderEpoch: snapshot.EpochBound - 1},
		snapshot: delivery.Snapshot{Epochs: snapshot.Epochs},
	})
	if err != nil || resp.GetEndOffset() < 0 {
		return snapshot
	}
	return snapshot.Truncate(resp.GetEndOffset())
}

// recentEpochs returns the delivery.Snapshot.Epochs of a partition's log, or delivery.UnknownEpochs if its leader is
// unavailable. The reset must not fail then: the group would repeat it with the epochs of the next leader's log.
func (s *ShareState) recentEpochs(ctx context.Context, leader, epoch int32, key sharestate.Key) []delivery.Epoch {
	if leader == metadata.NoLeader {
		return delivery.UnknownEpochs(epoch)
	}
	ctx, cancel := context.WithTimeout(ctx, recentEpochsTimeout)
	defer cancel()
	req := &shareRequest{op: sharev1.Operation_OPERATION_EPOCH_END, key: key, fence: sharestate.Fence{LeaderEpoch: epoch}}
	resp, err := s.send(ctx, leader, req)
	for errors.Is(err, sharestate.ErrUnavailable) && clock.Sleep(ctx, 100*time.Millisecond) == nil { // it may have just restarted
		resp, err = s.send(ctx, leader, req)
	}
	if err != nil {
		s.o.Logger.Warn("resetting share partition without its leader; the next leader may deliver records that the reset skips",
			"group", key.Group, "topic_id", hex.EncodeToString(key.Topic[:]), "partition", key.Partition, "leader", leader, "error", err,
			"advice", "when the partition is available, check the start offset with 'chronik-server group describe'")
		return delivery.UnknownEpochs(epoch)
	}
	return decodeSnapshot(resp.GetSnapshot()).Epochs
}

// epochEnd serves the requests of truncateToLog and recentEpochs.
func (s *ShareState) epochEnd(r *shareRequest) *sharev1.Response {
	p, err := s.o.Replicas.ByID(r.key.Topic, r.key.Partition)
	if err != nil {
		return r.response(sharestate.State{}, err)
	}
	described := delivery.Snapshot{EpochBound: r.fence.LeaderEpoch + 1, Epochs: r.snapshot.Epochs}
	epochEnd := func(epoch int32) (int32, int64, error) { return p.EpochEnd(-1, epoch) }
	end, err := described.CommonEnd(epochEnd)
	if err != nil {
		return r.response(sharestate.State{}, err)
	}
	var own delivery.Snapshot
	if own.Epochs, err = delivery.RecentEpochs(r.fence.LeaderEpoch, p.LogStart(), epochEnd); err != nil {
		return r.response(sharestate.State{}, err)
	}
	return &sharev1.Response{Status: sharev1.Status_STATUS_OK, EndOffset: end, Snapshot: encodeSnapshot(own)}
}
