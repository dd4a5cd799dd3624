package balancer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/controller"
	"github.com/chronik-stream/chronik/internal/controller/planner"
	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// ErrNotController means that another node runs the balancer.
var ErrNotController = errors.New("this node is not the controller")

// listedMoves bounds the moves that a preview lists one by one.
const listedMoves = 1000

// Preview returns what a change would move, or why it is rejected. It changes nothing.
func (b *Balancer) Preview(ctx context.Context, change *clusterv1.BalanceChange) (*clusterv1.BalancePlan, error) {
	img := b.opts.Controller.Image()
	if img == nil {
		return nil, ErrNotController
	}
	img, response := decided(img, metadata.BalanceCommand(change))
	if response.GetCode() != 0 {
		return &clusterv1.BalancePlan{Code: response.GetCode(), Message: response.GetMessage()}, nil
	}
	drains := metadata.NodeState(change.GetNodes().GetState()).Drains()
	if !drains && change.GetRebalancing().GetAction() != clusterv1.SetRebalancing_ACTION_START {
		return &clusterv1.BalancePlan{}, nil
	}
	p := planFor(img, b.measure(ctx, img, &clusterv1.DiskUsageRequest{All: true}))
	if drains && len(p.Blocked) > 0 {
		return &clusterv1.BalancePlan{
			Code: int32(metadata.CodeInvalidReplicaAssignment), Message: "the drain cannot finish: " + strings.Join(shortages(img, p.Blocked), "; "),
		}, nil
	}
	described := describe(img, p)
	if !drains {
		described.Notes = notes(img, p)
	}
	return described, nil
}

// decided simulates a command, and returns the resulting image and the response.
func decided(img *metadata.Image, cmd *clusterv1.Command) (*metadata.Image, *clusterv1.Answer) {
	draft := metadata.NewDraft(img)
	for {
		records, response := controller.Decide(draft.Image(), cmd, controller.Env{})
		draft.Apply(records)
		if !response.GetMore() {
			return draft.Image(), response
		}
	}
}

func describe(img *metadata.Image, p planner.Plan) *clusterv1.BalancePlan {
	copies, bytes := copiesOf(p.Moves)
	out := &clusterv1.BalancePlan{Partitions: int32(len(p.Moves)), Copies: int32(copies), Bytes: bytes}
	load := func(l planner.Load) *clusterv1.BalancePlan_Load {
		return &clusterv1.BalancePlan_Load{Replicas: int32(l.Replicas), Leaders: int32(l.Leaders), Bytes: l.Bytes}
	}
	for i, before := range p.Before {
		if b := img.Broker(before.Node); b != nil {
			out.Nodes = append(out.Nodes, &clusterv1.BalancePlan_Node{
				Id: b.ID, Rack: b.Rack, State: clusterv1.AdminState(img.NodeState(b.ID)), Before: load(before), After: load(p.After[i]),
			})
		}
	}
	for _, m := range p.Moves[:min(len(p.Moves), listedMoves)] {
		out.Moves = append(out.Moves, &clusterv1.BalancePlan_Move{
			Topic: m.Topic, Partition: m.Partition, From: m.From, To: m.To, Bytes: int64(len(m.Added())) * m.Size, Reason: m.Reason.String(),
		})
	}
	return out
}

// notes explains what keeps a rebalance from reaching an even result.
func notes(img *metadata.Image, p planner.Plan) (lines []string) {
	var pinned []string
	for t := range img.Topics() {
		if slices.ContainsFunc(t.Partitions, func(p *metadata.Partition) bool { return p.Pinned }) {
			pinned = append(pinned, t.Name)
		}
	}
	if len(pinned) > 0 {
		lines = append(lines, "partitions that were assigned or moved by hand stay unless you pass --unpin, in these topics: "+some(pinned))
	}
	for _, load := range p.After {
		switch state := img.NodeState(load.Node); {
		case state == metadata.NodeEmptied || state == metadata.NodeCordoned:
			lines = append(lines, fmt.Sprintf("node %d is %s and gets no replicas until you run 'chronik-server node uncordon %[1]d'", load.Node, state))
		case state == metadata.NodeActive && load.Full:
			lines = append(lines, fmt.Sprintf("node %d gets no more replicas because its disk is too full", load.Node))
		}
	}
	return append(lines, shortages(img, p.Blocked)...)
}

// shortages describes the partitions that cannot leave a draining node, with a remedy for each cause.
func shortages(img *metadata.Image, blocked []planner.Blocked) (lines []string) {
	open, more := 0, "add a node"
	for _, n := range viewNodes(img) {
		if n.mode == planner.Open {
			open++
		} else if state := img.NodeState(n.id); state == metadata.NodeCordoned || state == metadata.NodeEmptied {
			more = fmt.Sprintf("run 'chronik-server node uncordon %d', add a node", n.id)
		}
	}
	partitions, topics := map[planner.Shortage][]string{}, map[planner.Shortage][]string{}
	for _, p := range blocked {
		partitions[p.Shortage] = append(partitions[p.Shortage], fmt.Sprintf("%s-%d", p.Topic, p.Partition))
		topics[p.Shortage] = slices.Compact(append(topics[p.Shortage], p.Topic))
	}
	if names := partitions[planner.TooFewNodes]; len(names) > 0 {
		remedy := more
		if lower := topics[planner.TooFewNodes]; open > 0 {
			remedy += fmt.Sprintf(", or lower the replication factor with 'chronik-server topic alter %s --replication-factor %d'",
				strings.Join(lower[:min(len(lower), few)], " "), open)
		}
		lines = append(lines, fmt.Sprintf("too few nodes remain for the replicas of %s; %s", some(names), remedy))
	}
	if names := partitions[planner.TooFewRacks]; len(names) > 0 {
		lines = append(lines, fmt.Sprintf("%s would be spread over fewer racks; add a node to the rack of the draining node, or "+
			"accept that with 'chronik-server partition move --all --from ID'", some(names)))
	}
	if names := partitions[planner.TooLittleDisk]; len(names) > 0 {
		lines = append(lines, fmt.Sprintf("no eligible node has enough free disk space for %s; %s, add space, or delete data", some(names), more))
	}
	return lines
}

// few is the maximum number of names that a message lists.
const few = 10

// some lists the first names in sorted order, and counts the rest. It reorders names.
func some(names []string) string {
	slices.Sort(names)
	if len(names) <= few {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:few], ", "), len(names)-few)
}
