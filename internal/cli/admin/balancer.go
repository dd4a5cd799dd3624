package admin

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/health"
	"github.com/chronik-stream/chronik/internal/wire"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// changeBalance requests a change of node states or a rebalance, and returns what it moves.
func (c *connection) changeBalance(ctx context.Context, change *clusterv1.BalanceChange, dryRun bool) (*clusterv1.BalancePlan, error) {
	req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	req.TimeoutMillis = client.MillisLeft(ctx)
	if err := wire.SetMessage(&req.UnknownTags, wire.TagBalanceChange, &clusterv1.BalanceChange{Kind: change.GetKind(), DryRun: dryRun}); err != nil {
		return nil, err
	}
	resp, err := req.RequestWith(ctx, c.Kafka)
	if client.Unserved(err) {
		return nil, health.ErrNoBalancer
	}
	if err == nil {
		err = client.KafkaError(resp.ErrorCode, resp.ErrorMessage)
	}
	if errors.Is(err, kerr.BrokerIDNotRegistered) || errors.Is(err, kerr.UnknownTopicOrPartition) {
		return nil, command.WithCode(command.ExitUnhealthy, err)
	}
	if err != nil {
		return nil, err
	}
	plan := &clusterv1.BalancePlan{}
	found, err := wire.Message(&resp.UnknownTags, wire.TagBalanceChange, plan)
	if !found {
		return nil, health.ErrNoBalancer
	}
	return plan, err
}
