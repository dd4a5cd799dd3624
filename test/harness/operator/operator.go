// Package operator changes node states and starts rebalances over a Kafka client, as the command line does. It is for
// tests whose clusters run in fake time or in network namespaces.
package operator

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/wire"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

const timeoutMillis = 5000

var errIgnored = errors.New("the broker has ignored the tagged field")

// SetState cordons, uncordons, drains or removes nodes.
func SetState(ctx context.Context, k *kgo.Client, state metadata.NodeState, nodes ...int32) error {
	_, err := Change(ctx, k, &clusterv1.BalanceChange{Kind: &clusterv1.BalanceChange_Nodes{
		Nodes: &clusterv1.SetNodeStates{NodeIds: nodes, State: clusterv1.AdminState(state)},
	}})
	return err
}

// Rebalance unpins some topics and starts a rebalance.
func Rebalance(ctx context.Context, k *kgo.Client, unpin ...string) (*clusterv1.BalancePlan, error) {
	return Change(ctx, k, &clusterv1.BalanceChange{Kind: &clusterv1.BalanceChange_Rebalancing{
		Rebalancing: &clusterv1.SetRebalancing{Action: clusterv1.SetRebalancing_ACTION_START, Unpin: unpin},
	}})
}

// Change requests any change, and returns its plan.
func Change(ctx context.Context, k *kgo.Client, change *clusterv1.BalanceChange) (*clusterv1.BalancePlan, error) {
	req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	req.TimeoutMillis = timeoutMillis
	if err := wire.SetMessage(&req.UnknownTags, wire.TagBalanceChange, change); err != nil {
		return nil, err
	}
	resp, err := req.RequestWith(ctx, k)
	if err != nil {
		k.ForceMetadataRefresh() // the client keeps its controller as long as that node accepts connections
		return nil, err
	}
	plan := &clusterv1.BalancePlan{}
	found, err := wire.Message(&resp.UnknownTags, wire.TagBalanceChange, plan)
	return plan, outcome(resp.ErrorCode, resp.ErrorMessage, found, err)
}

// Status returns the states of the nodes and the balancer's progress.
func Status(ctx context.Context, k *kgo.Client) (*clusterv1.BalanceStatus, error) {
	req := kmsg.NewPtrListPartitionReassignmentsRequest()
	req.TimeoutMillis = timeoutMillis
	req.UnknownTags.Set(wire.TagBalanceStatus, []byte{})
	resp, err := req.RequestWith(ctx, k)
	if err != nil {
		k.ForceMetadataRefresh() // the client keeps its controller as long as that node accepts connections
		return nil, err
	}
	status := &clusterv1.BalanceStatus{}
	found, err := wire.Message(&resp.UnknownTags, wire.TagBalanceStatus, status)
	return status, outcome(resp.ErrorCode, resp.ErrorMessage, found, err)
}

func outcome(code int16, message *string, found bool, decoding error) error {
	switch err := kerr.ErrorForCode(code); {
	case err != nil && message != nil:
		return fmt.Errorf("%s: %w", *message, err)
	case err != nil:
		return err
	case !found:
		return errIgnored
	}
	return decoding
}

// Idle reports whether every drain, removal and rebalance has finished.
func Idle(s *clusterv1.BalanceStatus) bool {
	return !s.GetRebalancing() && s.GetAll().GetInProgress() == 0 && !slices.ContainsFunc(s.GetNodes(), func(n *clusterv1.BalanceStatus_Node) bool {
		state := metadata.NodeState(n.GetState())
		return state == metadata.NodeDecommissioning || state.Drains() && n.GetReplicas() > 0
	})
}

// State returns the state of a node in a status.
func State(s *clusterv1.BalanceStatus, node int32) metadata.NodeState {
	for _, n := range s.GetNodes() {
		if n.GetId() == node {
			return metadata.NodeState(n.GetState())
		}
	}
	return metadata.NodeActive
}
