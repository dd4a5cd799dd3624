package binding

import (
	"errors"
	"fmt"

	"github.com/chronik-stream/chronik/internal/coordinator/sharestate"
	"github.com/chronik-stream/chronik/internal/coordinator/sharestate/delivery"
	"github.com/chronik-stream/chronik/internal/metadata"
	sharev1 "github.com/chronik-stream/chronik/proto/share/v1"
)

// shareRequest is an immutable request about a share partition. It is encoded only if it goes to another node.
type shareRequest struct {
	op       sharev1.Operation
	key      sharestate.Key
	fence    sharestate.Fence
	snapshot delivery.Snapshot
}

func (r *shareRequest) encode() *sharev1.Request {
	return &sharev1.Request{
		Operation: r.op, Group: []byte(r.key.Group), TopicId: r.key.Topic[:], Partition: r.key.Partition,
		LeaderEpoch: r.fence.LeaderEpoch, StateEpoch: r.fence.StateEpoch, Sequence: r.fence.Sequence,
		Snapshot: encodeSnapshot(r.snapshot),
	}
}

func decodeShareRequest(req *sharev1.Request) *shareRequest {
	r := &shareRequest{
		op:       req.GetOperation(),
		key:      sharestate.Key{Group: string(req.GetGroup()), Partition: req.GetPartition()},
		fence:    sharestate.Fence{LeaderEpoch: req.GetLeaderEpoch(), StateEpoch: req.GetStateEpoch(), Sequence: req.GetSequence()},
		snapshot: decodeSnapshot(req.GetSnapshot()),
	}
	copy(r.key.Topic[:], req.GetTopicId())
	return r
}

func encodeSnapshot(s delivery.Snapshot) *sharev1.Snapshot {
	encoded := &sharev1.Snapshot{
		StartOffset: s.StartOffset, EpochBound: s.EpochBound, DueBelow: s.DueBelow, Batches: make([]*sharev1.Batch, len(s.Batches)),
	}
	for i, b := range s.Batches {
		encoded.Batches[i] = &sharev1.Batch{First: b.First, Last: b.Last, State: int32(b.State), Deliveries: int32(b.Deliveries)}
	}
	for _, e := range s.Epochs {
		encoded.Epochs = append(encoded.Epochs, &sharev1.Epoch{Epoch: e.Epoch, Start: e.Start})
	}
	return encoded
}

func decodeSnapshot(encoded *sharev1.Snapshot) delivery.Snapshot {
	s := delivery.Snapshot{
		StartOffset: encoded.GetStartOffset(), EpochBound: encoded.GetEpochBound(), DueBelow: encoded.GetDueBelow(),
		Batches: make([]delivery.Batch, len(encoded.GetBatches())),
	}
	for i, b := range encoded.GetBatches() {
		s.Batches[i] = delivery.Batch{First: b.GetFirst(), Last: b.GetLast(), State: delivery.State(b.GetState()), Deliveries: int16(b.GetDeliveries())}
	}
	for _, e := range encoded.GetEpochs() {
		s.Epochs = append(s.Epochs, delivery.Epoch{Epoch: e.GetEpoch(), Start: e.GetStart()})
	}
	return s
}

// shareStatuses has the errors that keep their meaning between nodes. ErrUnknownPartition does not, because the
// coordinator's metadata may be older than the caller's.
var shareStatuses = map[sharev1.Status]error{
	sharev1.Status_STATUS_OK:                  nil,
	sharev1.Status_STATUS_FENCED_LEADER_EPOCH: sharestate.ErrFencedLeaderEpoch,
	sharev1.Status_STATUS_FENCED_STATE_EPOCH:  sharestate.ErrFencedStateEpoch,
	sharev1.Status_STATUS_NOT_INITIALIZED:     sharestate.ErrNotInitialized,
}

// response returns the parts of the state that the request needs.
func (r *shareRequest) response(s sharestate.State, err error) *sharev1.Response {
	if err != nil {
		for status, known := range shareStatuses {
			if errors.Is(err, known) {
				return &sharev1.Response{Status: status}
			}
		}
		return &sharev1.Response{Status: sharev1.Status_STATUS_UNAVAILABLE, Message: metadata.Clip(err.Error())}
	}
	resp := &sharev1.Response{Status: sharev1.Status_STATUS_OK, LeaderEpoch: s.LeaderEpoch, StateEpoch: s.StateEpoch}
	switch r.op {
	case sharev1.Operation_OPERATION_READ:
		resp.Snapshot, resp.Sequence = encodeSnapshot(s.Snapshot), s.Sequence
	case sharev1.Operation_OPERATION_SUMMARY:
		resp.Snapshot, resp.Completed = &sharev1.Snapshot{StartOffset: s.StartOffset}, s.Completed()
		if s.Predates(r.fence.LeaderEpoch) {
			resp.Snapshot = encodeSnapshot(s.Snapshot)
		}
		if s.Replaced != nil {
			resp.Replaced = &sharev1.Replaced{StartOffset: s.Replaced.StartOffset, LeaderEpoch: s.Replaced.LeaderEpoch}
		}
	}
	return resp
}

func shareError(resp *sharev1.Response) error {
	if err, known := shareStatuses[resp.GetStatus()]; known {
		return err
	}
	return shareUnavailable(resp.GetMessage())
}

// shareUnavailable takes its cause as text, so that the cause does not choose a client's error code.
func shareUnavailable(cause string) error {
	return fmt.Errorf("%w: %s", sharestate.ErrUnavailable, cause)
}
