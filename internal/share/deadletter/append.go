package deadletter

import (
	"context"
	"errors"
	"fmt"

	"github.com/chronik-stream/chronik/internal/coordinator/sharestate"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/storage"
	sharev1 "github.com/chronik-stream/chronik/proto/share/v1"
)

// Serve appends the dead letters of another node. It is a sharerpc.Handler.
func (w *Writer) Serve(ctx context.Context, req *sharev1.Request) *sharev1.Response {
	if err := w.append(ctx, req); err != nil {
		return &sharev1.Response{Status: sharev1.Status_STATUS_UNAVAILABLE, Message: metadata.Clip(err.Error())}
	}
	return &sharev1.Response{Status: sharev1.Status_STATUS_OK}
}

// append writes a batch as a producer with acks=all does.
func (w *Writer) append(ctx context.Context, req *sharev1.Request) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	p, err := w.admit(ctx, req)
	if err != nil {
		return err
	}
	write, err := p.Write(req.GetLeaderEpoch(), []storage.Append{{Batch: req.GetRecords()}})
	if err != nil {
		return err
	}
	if err := write.Wait(ctx); err != nil {
		return fmt.Errorf("waiting for the replicas: %w", err)
	}
	return nil
}

// admit returns the partition of a request that may be appended.
func (w *Writer) admit(ctx context.Context, req *sharev1.Request) (*replica.Partition, error) {
	var id metadata.ID
	if req.GetOperation() != sharev1.Operation_OPERATION_APPEND || copy(id[:], req.GetTopicId()) != len(id) {
		return nil, errors.ErrUnsupported
	}
	topic := w.o.Image().TopicByID(id)
	if topic == nil {
		return nil, sharestate.ErrUnknownPartition
	}
	if err := permit(w.o.Config(), topic); err != nil {
		return nil, err
	}
	p, err := w.o.Replicas.ByID(id, req.GetPartition())
	if err == nil {
		err = p.WaitOpen(ctx)
	}
	if err == nil {
		err = p.CheckLeader(req.GetLeaderEpoch())
	}
	if err != nil {
		return nil, err
	}
	return p, record.Batch(req.GetRecords()).CheckProduced(record.Limits{MaxBytes: max(int(p.Config().MaxMessageBytes), 1)})
}
