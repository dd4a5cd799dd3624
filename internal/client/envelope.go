package client

import (
	"cmp"
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/wire"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

// ErrUnsupported means that a broker ignores the operations of adminv1, as Kafka and early releases do.
var ErrUnsupported = errors.New("the broker does not support this operation; check --bootstrap-server, and upgrade all nodes")

// Call sends an operation that Kafka's protocol lacks.
func Call(ctx context.Context, to kmsg.Requestor, operation *adminv1.Request) (*adminv1.Response, error) {
	req := kmsg.NewPtrDescribeClusterRequest()
	if err := wire.SetMessage(&req.UnknownTags, wire.TagEnvelope, operation); err != nil {
		return nil, err
	}
	resp, err := req.RequestWith(ctx, to)
	if err != nil {
		return nil, err
	}
	result := &adminv1.Response{}
	found, err := wire.Message(&resp.UnknownTags, wire.TagEnvelope, result)
	if !found {
		err = ErrUnsupported
	}
	return result, cmp.Or(KafkaError(resp.ErrorCode, resp.ErrorMessage), err, KafkaError(int16(result.GetErrorCode()), &result.ErrorMessage))
}
