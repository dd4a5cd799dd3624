package admin

import (
	"context"
	"errors"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/wire"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// errNoBalancer is the error for a cluster whose nodes ignore the balancer's tagged fields.
var errNoBalancer = errors.New("the cluster does not support node states and rebalances; upgrade all nodes, then run 'chronik-server cluster upgrade'")

// changeBalance requests a change of node states or a rebalance, and returns what it moves.
func (c *client) changeBalance(ctx context.Context, change *clusterv1.BalanceChange, dryRun bool) (*clusterv1.BalancePlan, error) {
	req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	req.TimeoutMillis = millisLeft(ctx)
	if err := wire.SetMessage(&req.UnknownTags, wire.TagBalanceChange, &clusterv1.BalanceChange{Kind: change.GetKind(), DryRun: dryRun}); err != nil {
		return nil, err
	}
	resp, err := req.RequestWith(ctx, c.Kafka)
	if command.Unserved(err) {
		return nil, errNoBalancer
	}
	if err == nil {
		err = command.KafkaError(resp.ErrorCode, resp.ErrorMessage)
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
		return nil, errNoBalancer
	}
	return plan, err
}

// balanceStatus returns the states of the nodes and the balancer's progress.
func (c *client) balanceStatus(ctx context.Context) (*clusterv1.BalanceStatus, error) {
	req := kmsg.NewPtrListPartitionReassignmentsRequest()
	req.TimeoutMillis = millisLeft(ctx)
	req.UnknownTags.Set(wire.TagBalanceStatus, []byte{})
	resp, err := req.RequestWith(ctx, c.Kafka)
	if command.Unserved(err) {
		return nil, errNoBalancer
	}
	if err == nil {
		err = command.KafkaError(resp.ErrorCode, resp.ErrorMessage)
	}
	if err != nil {
		return nil, err
	}
	status := &clusterv1.BalanceStatus{}
	found, err := wire.Message(&resp.UnknownTags, wire.TagBalanceStatus, status)
	if !found {
		return nil, errNoBalancer
	}
	return status, err
}

// millisLeft returns a request timeout that expires shortly before ctx, so that the broker's reason arrives in time.
func millisLeft(ctx context.Context) int32 {
	deadline, _ := ctx.Deadline()
	return int32(min(max(time.Until(deadline).Milliseconds()*9/10, 1), math.MaxInt32))
}
