package health

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/client"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

// SlowDirs returns the paths of a broker's data directories whose disks are slow. Kafka and earlier releases report none.
func SlowDirs(ctx context.Context, broker kmsg.Requestor) (map[string]bool, error) {
	resp, err := client.Call(ctx, broker, &adminv1.Request{Operation: &adminv1.Request_ListProblems{ListProblems: &adminv1.ListProblemsRequest{}}})
	if err != nil && !errors.Is(err, client.ErrUnsupported) {
		return nil, err
	}
	slow := map[string]bool{}
	for _, path := range resp.GetListProblems().GetSlowDirectories() {
		slow[string(path)] = true
	}
	return slow, nil
}
