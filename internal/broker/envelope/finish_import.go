package envelope

import (
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// finishImport responds when the decision is committed. The nodes remove Kafka's files afterward.
func (*Server) finishImport(c *call, _ *adminv1.Request) (*adminv1.Response, error) {
	return &adminv1.Response{}, c.submitAll(&clusterv1.Command{Kind: &clusterv1.Command_FinishImport{FinishImport: &clusterv1.FinishImport{}}})
}
