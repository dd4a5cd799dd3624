package health

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/ops"
	"github.com/chronik-stream/chronik/internal/ops/envelope"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

// AdoptStore makes the cluster the owner of its object store. It returns false if the cluster already was.
func AdoptStore(ctx context.Context, cl kmsg.Requestor) (adopted bool, err error) {
	adopt := &adminv1.AdoptStoreRequest{TimeoutMs: ops.MillisLeft(ctx)}
	resp, err := envelope.Call(ctx, cl, &adminv1.Request{Operation: &adminv1.Request_AdoptStore{AdoptStore: adopt}})
	return resp.GetAdoptStore().GetAdopted(), err
}
