package health

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/wire"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// ErrNoBalancer is the error for a cluster whose nodes ignore the balancer's tagged fields.
var ErrNoBalancer = errors.New("the cluster does not support node states and rebalances; upgrade all nodes, then run 'chronik-server cluster upgrade'")

// Balance returns the states of the nodes and the balancer's progress.
func Balance(ctx context.Context, cl *kgo.Client) (*clusterv1.BalanceStatus, error) {
	req := kmsg.NewPtrListPartitionReassignmentsRequest()
	req.TimeoutMillis = client.MillisLeft(ctx)
	req.UnknownTags.Set(wire.TagBalanceStatus, []byte{})
	resp, err := req.RequestWith(ctx, cl)
	if client.Unserved(err) {
		return nil, ErrNoBalancer
	}
	if err == nil {
		err = client.KafkaError(resp.ErrorCode, resp.ErrorMessage)
	}
	if err != nil {
		return nil, err
	}
	status := &clusterv1.BalanceStatus{}
	found, err := wire.Message(&resp.UnknownTags, wire.TagBalanceStatus, status)
	if !found {
		return nil, ErrNoBalancer
	}
	return status, err
}

// AdminState names the state that the operator has given a node.
func AdminState(n *clusterv1.BalanceStatus_Node) string {
	state := metadata.NodeState(n.GetState())
	if state == metadata.NodeDraining && !HasData(n) {
		return "drained"
	}
	return state.String()
}

// HasData reports whether a node has replicas, or keeps the logs of former ones until they are verified in the object store.
func HasData(n *clusterv1.BalanceStatus_Node) bool {
	return n.GetReplicas() > 0 || n.GetVolume().GetLogBytes() > 0
}

// Draining returns the nodes whose drain or removal is in progress.
func Draining(s *clusterv1.BalanceStatus) (ids []int32) {
	for _, n := range s.GetNodes() {
		if state := metadata.NodeState(n.GetState()); state == metadata.NodeDecommissioning || state == metadata.NodeDraining && HasData(n) {
			ids = append(ids, n.GetId())
		}
	}
	return ids
}
