package broker

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/security/acl"
	"github.com/chronik-stream/chronik/internal/wire"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// Balancer is the controller's balancer as a broker sees it. Kafka has no API for node states and rebalances, so
// they travel in tagged fields of the two reassignment APIs, and need the same permissions.
type Balancer interface {
	// PreviewBalance returns the plan of replica moves that a change would cause. If the controller rejects the
	// change, the plan has the error code and the returned error is nil.
	PreviewBalance(ctx context.Context, change *clusterv1.BalanceChange) (*clusterv1.BalancePlan, error)
	BalanceStatus(ctx context.Context) (*clusterv1.BalanceStatus, error)
}

// changeBalance applies the change in wire.TagBalanceChange unless it is a dry run or its preview rejects it,
// and puts the plan into the response's tags. The caller has authorized the request.
func (b *Broker) changeBalance(ctx context.Context, c *call, request, response *kmsg.Tags) error {
	change := &clusterv1.BalanceChange{}
	if _, err := wire.Message(request, wire.TagBalanceChange, change); err != nil || change.GetKind() == nil ||
		change.GetRebalancing().GetAction() == clusterv1.SetRebalancing_ACTION_FINISH {
		return metadata.Errorf(metadata.CodeInvalidRequest, "the request contains an invalid node state or rebalance action")
	}
	if err := b.ctl.Image().RequireMembership("node states and rebalances"); err != nil {
		return err
	}
	began := time.Now()
	plan, err := b.opts.Balancer.PreviewBalance(ctx, change)
	c.awaited(began)
	switch {
	case err != nil:
		return err
	case plan.GetCode() != int32(codeNone):
		return &metadata.Error{Code: int16(plan.GetCode()), Message: plan.GetMessage()}
	case !change.GetDryRun():
		if _, err := c.submit(ctx, metadata.BalanceCommand(change)); err != nil {
			return err
		}
	}
	return wire.SetMessage(response, wire.TagBalanceChange, plan)
}

// balanceStatus puts the balancer's status into the response's tags. The caller has authorized the request.
func (b *Broker) balanceStatus(c *call, timeoutMillis int32, response *kmsg.Tags) error {
	ctx, cancel := c.withTimeout(timeoutMillis)
	defer cancel()
	defer c.awaited(time.Now())
	status, err := b.opts.Balancer.BalanceStatus(ctx)
	if err != nil {
		return err
	}
	return wire.SetMessage(response, wire.TagBalanceStatus, status)
}

// balanceChanges describes a command about node states or rebalances for the audit log.
func balanceChanges(cmd *clusterv1.Command) (list []change) {
	verbs := map[metadata.NodeState]string{
		metadata.NodeActive: "uncordon", metadata.NodeCordoned: "cordon", metadata.NodeDraining: "drain", metadata.NodeDecommissioning: "remove",
	}
	nodes := cmd.GetSetNodeStates()
	for _, id := range nodes.GetNodeIds() {
		list = append(list, change{action: verbs[metadata.NodeState(nodes.GetState())] + " node", name: fmt.Sprint(id), op: acl.Alter, on: acl.Cluster})
	}
	if r := cmd.GetSetRebalancing(); r != nil {
		c := change{action: "start rebalance", name: acl.ClusterName, op: acl.Alter, on: acl.Cluster}
		if r.GetAction() == clusterv1.SetRebalancing_ACTION_CANCEL {
			c.action = "cancel rebalance"
		} else if len(r.GetUnpin()) > 0 {
			c.more = []string{"unpin", strings.Join(r.GetUnpin(), ",")}
		}
		list = append(list, c)
	}
	return list
}

// rackRisks lists the partitions that would not survive the loss of one rack. It omits the topics that the
// client may not describe.
func (s *session) rackRisks(img *metadata.Image) (names []string) {
	for t, p := range img.AtRackRisk() {
		if s.allowed(acl.Describe, acl.Topic, t.Name) {
			names = append(names, fmt.Sprintf("%s-%d", t.Name, p.Index))
		}
	}
	slices.Sort(names)
	return names
}
