package health

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/client"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

// FinishImport makes every node remove Kafka's original files, now or at its next start.
func FinishImport(ctx context.Context, cl kmsg.Requestor) error {
	_, err := client.Call(ctx, cl, &adminv1.Request{Operation: &adminv1.Request_FinishImport{FinishImport: &adminv1.FinishImportRequest{}}})
	if errors.Is(err, client.ErrUnsupported) {
		return errors.New("the broker does not support imports; check that --bootstrap-server is a node of the imported cluster")
	}
	return err
}
