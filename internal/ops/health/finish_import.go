package health

import (
	"cmp"
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/ops"
	"github.com/chronik-stream/chronik/internal/wire"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

// FinishImport makes every node remove Kafka's original files, now or at its next start.
func FinishImport(ctx context.Context, cl kmsg.Requestor) error {
	req := kmsg.NewPtrDescribeClusterRequest()
	finish := &adminv1.Request{Operation: &adminv1.Request_FinishImport{FinishImport: &adminv1.FinishImportRequest{}}}
	if err := wire.SetMessage(&req.UnknownTags, wire.TagEnvelope, finish); err != nil {
		return err
	}
	resp, err := req.RequestWith(ctx, cl)
	if err != nil {
		return err
	}
	envelope := &adminv1.Response{}
	found, err := wire.Message(&resp.UnknownTags, wire.TagEnvelope, envelope)
	if !found {
		err = errors.New("the broker does not support imports; check that --bootstrap-server is a node of the imported cluster")
	}
	return cmp.Or(ops.KafkaError(resp.ErrorCode, resp.ErrorMessage), err, ops.KafkaError(int16(envelope.GetErrorCode()), &envelope.ErrorMessage))
}
