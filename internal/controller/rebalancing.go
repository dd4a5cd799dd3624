package controller

import (
	"slices"
	"strings"

	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"

	"github.com/chronik-stream/chronik/internal/metadata"
)

const autoBalanceConfig = "cluster.balance.auto"

// AllTopics stands for every topic in the list of topics to unpin.
const AllTopics = "*"

// AutoBalance returns the effective value of cluster.balance.auto. static is the controller's own setting, if any.
func AutoBalance(img *metadata.Image, static *bool) bool {
	dynamic, set := img.Config(metadata.ResourceBroker, "")[autoBalanceConfig]
	switch {
	case !img.HasMembership():
		return false
	case set && strings.TrimSpace(dynamic) != "":
		return strings.EqualFold(strings.TrimSpace(dynamic), "true")
	case static != nil:
		return *static
	}
	return img.Balancer().AutoByDefault
}

// setRebalancing records that a rebalance starts, is canceled or has finished. Package balancer plans and
// requests the reassignments.
func (d *decision) setRebalancing(c *clusterv1.SetRebalancing) (*clusterv1.Answer, *metadata.Error) {
	if err := d.img.RequireMembership("rebalances"); err != nil {
		return nil, err
	}
	switch c.GetAction() {
	case clusterv1.SetRebalancing_ACTION_START:
		if err := d.unpin(c.GetUnpin()); err != nil {
			return nil, err
		}
		if !d.more {
			d.markRebalancing(true)
		}
	case clusterv1.SetRebalancing_ACTION_CANCEL:
		if !d.img.Balancer().Rebalancing {
			return nil, metadata.Errorf(metadata.CodeNoReassignmentInProgress, "no rebalance is in progress")
		}
		d.markRebalancing(false)
		d.cancelBalancing(func(p *metadata.Partition) bool { return !d.img.Drains(p.Removing) })
	case clusterv1.SetRebalancing_ACTION_FINISH:
		// A fenced node may have registered after the balancer made its last plan. The rebalance therefore
		// continues while any node that accepts replicas is fenced.
		if !slices.ContainsFunc(d.img.Brokers(), func(b *metadata.Broker) bool { return b.Fenced && d.img.AcceptsReplicas(b) }) {
			d.markRebalancing(false)
		}
	default:
		return nil, metadata.Errorf(metadata.CodeInvalidRequest, "unknown rebalance action %d", c.GetAction())
	}
	return d.ok(), nil
}

func (d *decision) markRebalancing(on bool) {
	if state := d.img.Balancer(); state.Rebalancing != on {
		state.Rebalancing = on
		d.emitAndApply(state.Record())
	}
}

// rebalanceForNewNode requests a rebalance for the new node b if automatic balancing is enabled, b accepts
// replicas, and the cluster has partitions. The request is in the entry that registers b, so that a change of
// controller cannot lose it.
func (d *decision) rebalanceForNewNode(b *metadata.Broker) {
	if AutoBalance(d.img, d.env.AutoBalance) && d.img.AcceptsReplicas(b) && d.img.PartitionCount() > 0 {
		d.markRebalancing(true)
	}
}

// unpin clears the Pinned flag of all partitions of the listed topics, so that the balancer may move them
// again.
func (d *decision) unpin(topics []string) *metadata.Error {
	named := map[string]bool{}
	for _, name := range topics {
		if name != AllTopics && d.img.TopicByName(name) == nil {
			return metadata.Errorf(metadata.CodeUnknownTopicOrPartition, "topic %q does not exist", name)
		}
		named[name] = true
	}
	for t := range d.img.Topics() {
		if !named[t.Name] && !named[AllTopics] {
			continue
		}
		for _, p := range t.Partitions {
			if !p.Pinned {
				continue
			}
			n := *p
			n.Pinned, n.PartitionEpoch = false, p.PartitionEpoch+1
			// Use only half of the entry, because the command's last entry also needs room for the balancer's state
			// and the stored response.
			d.more = d.bytes > d.env.Limits.EntryBytes/2
			if d.more {
				return nil
			}
			d.emit(d.changeRecord(t.ID, p, n))
		}
	}
	return nil
}

// cancelBalancing cancels the reassignments that the balancer started, in the partitions for which match
// returns true. A reassignment continues if too few in-sync replicas would remain without the replicas that it
// added.
func (d *decision) cancelBalancing(match func(*metadata.Partition) bool) {
	type move struct {
		topic string
		index int32
	}
	var moves []move // collected first, because each cancellation changes the image
	for t := range d.img.Topics() {
		for _, p := range t.Partitions {
			if p.Balancing && match(p) {
				moves = append(moves, move{t.Name, p.Index})
			}
		}
	}
	by := &clusterv1.AlterPartitionReassignments{Origin: clusterv1.AlterPartitionReassignments_ORIGIN_BALANCER}
	for _, m := range moves {
		_ = d.reassign(m.topic, &clusterv1.AlterPartitionReassignments_Partition{Index: m.index, Cancel: true}, by)
	}
}
