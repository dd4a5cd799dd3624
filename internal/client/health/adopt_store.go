package health

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/client"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

// Adoption states which records AdoptStore may discard. The zero value permits no loss.
type Adoption struct {
	Prefer        string // the history that survives a conflict: "store" or "local"
	DeleteUnknown bool   // the stored partitions that are not tiered in this cluster, and other copies' points
}

// AdoptStore makes the cluster the owner of its object store. It returns false if nothing has changed.
func AdoptStore(ctx context.Context, cl kmsg.Requestor, a Adoption) (adopted bool, err error) {
	adopt := &adminv1.AdoptStoreRequest{TimeoutMs: client.MillisLeft(ctx), Prefer: a.Prefer, DeleteUnknown: a.DeleteUnknown}
	resp, err := client.Call(ctx, cl, &adminv1.Request{Operation: &adminv1.Request_AdoptStore{AdoptStore: adopt}})
	return resp.GetAdoptStore().GetAdopted(), err
}
