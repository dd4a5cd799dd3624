package broker

import (
	"github.com/chronik-stream/chronik/internal/metadata"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// finishImport responds when the decision is committed. The nodes remove Kafka's files afterward.
func (*Broker) finishImport(c *call, _ *adminv1.Request) (*adminv1.Response, error) {
	_, err := c.submit(c.ctx, &clusterv1.Command{Kind: &clusterv1.Command_FinishImport{FinishImport: &clusterv1.FinishImport{}}})
	if err != nil {
		return nil, metadata.Errorf(submitCode(err), "%s", err)
	}
	return &adminv1.Response{}, nil
}
