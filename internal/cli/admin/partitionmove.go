package admin

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/health"
	"github.com/chronik-stream/chronik/internal/controller"
	"github.com/chronik-stream/chronik/internal/wire"
)

// reassignment is a change of a partition's replicas.
type reassignment struct {
	Topic     string  `json:"topic"`
	Partition int32   `json:"partition"`
	Replicas  []int32 `json:"replicas"` // before
	To        []int32 `json:"to"`       // the preferred leader first

	cancel     bool
	leaderless bool
	placed     bool // the placement rules have chosen To, so the partition is not pinned
}

func (c *connection) partitionMove() *cobra.Command {
	var to []int32
	var from int32
	var all bool
	var f consent
	cmd := &cobra.Command{
		Use:   "move " + partitionScope,
		Short: "Reassign partitions to other nodes",
		Long: "Reassigns partitions to other nodes while they stay available. The new replicas copy all records, and the old\n" +
			"replicas are deleted once the new ones are in sync. 'chronik-server partition list' shows the progress.\n\n" +
			"--to is the complete list of replicas. If it lowers the replication factor, the command asks on a terminal and\n" +
			"warns without one. Moved partitions are pinned: the balancer leaves them alone.",
		Example: "  chronik-server partition move orders:0,2 --to 3,1,2\n" +
			"  chronik-server partition move --all --from 3 --dry-run",
		Args:              cobra.ArbitraryArgs,
		ValidArgsFunction: c.CompleteArgs(command.TopicNames),
	}
	cmd.Flags().Int32SliceVar(&to, "to", nil, "node `ids` of the new replicas, with the preferred leader first")
	cmd.Flags().Int32Var(&from, "from", -1, "move only the replicas on the node with this `id`, to the single node in --to or else to the best available nodes")
	cmd.Flags().Lookup("from").DefValue = "0" // which the help leaves out
	cmd.Flags().BoolVar(&all, "all", false, "select all partitions of all topics, including internal topics")
	f.add(cmd, "show the plan without applying it")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		replaces := cmd.Flags().Changed("from")
		switch {
		case len(to) == 0 && !replaces || len(to) > 1 && replaces:
			return command.Usagef("partition move needs --to with the new replicas, or --from with at most one node in --to")
		case len(slices.Compact(slices.Sorted(slices.Values(to)))) < len(to):
			return command.Usagef("--to %s: contains a node twice", client.IDs(to))
		}
		return c.changeReplicas(cmd, args, all, f, func(m *replicaMap, partitions []kadm.PartitionDetail) ([]reassignment, error) {
			for _, id := range to {
				if !slices.ContainsFunc(m.Nodes, func(n health.Node) bool { return n.ID == id }) {
					return nil, command.NotFoundf("node %d does not exist; 'chronik-server cluster status' lists the nodes", id)
				}
			}
			if len(to) == 0 {
				return c.leave(cmd.Context(), m, partitions, from)
			}
			var plan []reassignment
			for _, p := range partitions {
				replicas := slices.Clone(to)
				if replaces {
					replicas = m.target(p)
					at := slices.Index(replicas, from)
					switch {
					case at < 0:
						continue
					case slices.Contains(replicas, to[0]):
						return nil, fmt.Errorf("%s-%d already has a replica on node %d; omit --to to select another node automatically", p.Topic, p.Partition, to[0])
					}
					replicas[at] = to[0]
				}
				plan = m.add(plan, p, replicas)
			}
			return plan, nil
		})
	}
	return cmd
}

// leave plans other places for the replicas on a node.
func (c *connection) leave(ctx context.Context, m *replicaMap, partitions []kadm.PartitionDetail, node int32) ([]reassignment, error) {
	m.Nodes = slices.DeleteFunc(m.Nodes, func(n health.Node) bool { return n.ID == node })
	places, err := m.places(ctx, c)
	if err != nil {
		return nil, err
	}
	var plan []reassignment
	var full []string // topics that have replicas everywhere
	for _, p := range partitions {
		before := m.target(p)
		if !slices.Contains(before, node) {
			continue
		}
		rest := client.Without(before, []int32{node})
		switch {
		case len(m.open()) == 0:
			return nil, fmt.Errorf("node %d is the only node; add another node first", node)
		case len(client.Without(m.open(), rest)) > 0:
			plan = m.add(plan, p, places.Change(p.Topic, rest, p.ISR, len(before)))
		case !slices.Contains(full, p.Topic):
			full = append(full, p.Topic)
		}
	}
	if len(full) > 0 {
		return nil, fmt.Errorf("partitions of %s already have replicas on every other node; add a node, or lower the replication factor with 'chronik-server topic alter %s --replication-factor %d'",
			client.Plural(len(full), "topic"), strings.Join(full, " "), len(m.open()))
	}
	return plan, nil
}

// places returns a plan for replicas on the nodes of m, which has counted all that they have.
func (m *replicaMap) places(ctx context.Context, c *connection) (*controller.FactorPlan, error) {
	var nodes []controller.Node
	for _, n := range m.Nodes {
		nodes = append(nodes, controller.Node{ID: n.ID, Rack: n.Rack, Down: n.Fenced, Closed: slices.Contains(m.Closed, n.ID)})
	}
	places := controller.NewFactorPlan(nodes)
	everything, err := m.expand(ctx, c, nil)
	for _, p := range everything {
		places.Count(p.Topic, slices.DeleteFunc(m.target(p), func(id int32) bool {
			return !slices.ContainsFunc(m.Nodes, func(n health.Node) bool { return n.ID == id })
		}))
	}
	return places, err
}

func (c *connection) partitionCancel() *cobra.Command {
	var all bool
	var f consent
	cmd := &cobra.Command{
		Use:               "cancel " + partitionScope,
		Short:             "Cancel reassignments and restore the original replicas",
		Example:           "  chronik-server partition cancel orders:2\n  chronik-server partition cancel --all",
		Args:              cobra.ArbitraryArgs,
		ValidArgsFunction: c.CompleteArgs(command.TopicNames),
	}
	cmd.Flags().BoolVar(&all, "all", false, "cancel all reassignments")
	f.add(cmd, "show the reassignments without canceling them")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return c.changeReplicas(cmd, args, all, f, func(m *replicaMap, partitions []kadm.PartitionDetail) ([]reassignment, error) {
			var plan []reassignment
			for _, p := range partitions {
				if moving, ok := m.Moving[p.Topic][p.Partition]; ok {
					plan = append(plan, reassignment{
						Topic: p.Topic, Partition: p.Partition, Replicas: moving.Replicas, To: client.Without(moving.Replicas, moving.AddingReplicas), cancel: true,
					})
				}
			}
			return plan, nil
		})
	}
	return cmd
}

// setReplicationFactor gives topics another replication factor: those that are named, or all.
func (c *connection) setReplicationFactor(cmd *cobra.Command, names []string, all bool, factor int, f consent) error {
	return c.changeReplicas(cmd, names, all, f, func(m *replicaMap, partitions []kadm.PartitionDetail) ([]reassignment, error) {
		if factor > len(m.Nodes) {
			return nil, fmt.Errorf("the replication factor %d is larger than the number of nodes, %d", factor, len(m.Nodes))
		}
		places, err := m.places(cmd.Context(), c)
		if err != nil {
			return nil, err
		}
		var plan []reassignment
		for _, p := range partitions {
			to := places.Change(p.Topic, m.target(p), p.ISR, factor)
			if len(to) < factor {
				return nil, fmt.Errorf("too few nodes accept replicas for a replication factor of %d: %s cordoned or draining", factor, nodesAre(m.Closed))
			}
			plan = m.add(plan, p, to)
		}
		for i := range plan {
			plan[i].placed = true
		}
		return plan, nil
	})
}

// open returns the nodes that accept new replicas.
func (m *replicaMap) open() (ids []int32) {
	for _, n := range m.Nodes {
		ids = append(ids, n.ID)
	}
	return client.Without(ids, m.Closed)
}

// target returns the replicas that a partition has, or is on its way to.
func (m *replicaMap) target(p kadm.PartitionDetail) []int32 {
	return client.Without(p.Replicas, m.Moving[p.Topic][p.Partition].RemovingReplicas)
}

// add adds a partition to a plan, unless it is where it should be.
func (m *replicaMap) add(plan []reassignment, p kadm.PartitionDetail, to []int32) []reassignment {
	if slices.Equal(m.target(p), to) {
		return plan
	}
	return append(plan, reassignment{Topic: p.Topic, Partition: p.Partition, Replicas: p.Replicas, To: to, leaderless: p.Leader < 0})
}

// changeReplicas makes a plan for the partitions that the command line names, and has it carried out unless it is a dry run.
func (c *connection) changeReplicas(cmd *cobra.Command, args []string, all bool, f consent, plan func(*replicaMap, []kadm.PartitionDetail) ([]reassignment, error)) error {
	if all == (len(args) > 0) {
		return command.Usagef("%s needs either names or --all: %s", command.Path(cmd), cmd.UseLine())
	}
	scopes, err := parseScopes("", args)
	if err != nil {
		return err
	}
	c.Alters = !f.dryRun
	var list []reassignment
	return c.runRisky(cmd, f, func(ctx context.Context) ([]string, error) {
		m, err := c.replicaMap(ctx)
		if err != nil {
			return nil, err
		}
		partitions, err := m.expand(ctx, c, scopes)
		if err != nil {
			return nil, err
		}
		if all {
			c.WarnOfHiddenTopics(ctx, "--all")
		}
		list, err = plan(m, partitions)
		return m.risks(list), err
	}, func(ctx context.Context) error {
		var failed error
		if !f.dryRun {
			if list, failed = c.reassign(ctx, list); len(list) == 0 && failed != nil && (c.Format == "table" || !errors.Is(failed, command.ErrReported)) {
				return failed // what was refused is told
			}
		}
		return errors.Join(c.Print(reassignedResult(list, f.dryRun)), failed)
	})
}

// risks describes how a plan lowers redundancy, with one line for all partitions that change alike.
func (m *replicaMap) risks(plan []reassignment) (risks []string) {
	affected := map[string][]string{}
	for _, r := range plan {
		p := m.Topics[r.Topic].Partitions[r.Partition]
		// A move waits until its new replicas are in sync. A cancellation immediately drops those that are.
		what, before, after := "the replication factor", len(m.target(p)), len(r.To)
		if r.cancel {
			what, before, after = "the number of in-sync replicas", len(p.ISR), len(p.ISR)-len(client.Without(p.ISR, r.To))
		}
		if after < before {
			risk := fmt.Sprintf("%s drops from %d to %d", what, before, after)
			affected[risk] = append(affected[risk], fmt.Sprintf("%s-%d", r.Topic, r.Partition))
		}
	}
	for _, risk := range slices.Sorted(maps.Keys(affected)) {
		risks = append(risks, fmt.Sprintf("%s for %s: %s", risk, client.Plural(len(affected[risk]), "partition"), client.Some(affected[risk])))
	}
	return risks
}

// reassignAtOnce bounds the partitions of one request: an entry of the metadata log has to hold all changes that it asks for.
const reassignAtOnce = 1000

// reassign has the cluster carry out a plan, and returns what it has not refused.
func (c *connection) reassign(ctx context.Context, plan []reassignment) (done []reassignment, failed error) {
	for part := range slices.Chunk(plan, reassignAtOnce) {
		resp, err := reassignRequest(ctx, part).RequestWith(ctx, c.Kafka)
		if client.Unserved(err) {
			return nil, errors.New(controller.NoReassignments())
		}
		if err == nil {
			err = client.KafkaError(resp.ErrorCode, resp.ErrorMessage)
		}
		if err != nil {
			return done, err
		}
		rejected := map[string]error{}
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				rejected[fmt.Sprintf("%s-%d", t.Topic, p.Partition)] = client.KafkaError(p.ErrorCode, p.ErrorMessage)
			}
		}
		for _, r := range part {
			if name := fmt.Sprintf("%s-%d", r.Topic, r.Partition); rejected[name] != nil {
				failed = c.Failf("cannot change the replicas of %s: %s", name, c.KafkaErrorText(rejected[name], ""))
				continue
			}
			done = append(done, r)
		}
	}
	return done, failed
}

func reassignRequest(ctx context.Context, plan []reassignment) *kmsg.AlterPartitionAssignmentsRequest {
	req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	req.TimeoutMillis = client.MillisLeft(ctx)
	for _, r := range plan {
		if len(req.Topics) == 0 || req.Topics[len(req.Topics)-1].Topic != r.Topic {
			req.Topics = append(req.Topics, kmsg.AlterPartitionAssignmentsRequestTopic{Topic: r.Topic})
		}
		p := kmsg.AlterPartitionAssignmentsRequestTopicPartition{Partition: r.Partition}
		if !r.cancel {
			p.Replicas = r.To
		}
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, p)
		if r.placed {
			req.UnknownTags.Set(wire.TagPlaced, []byte{})
		}
	}
	return req
}

func reassignedResult(list []reassignment, dryRun bool) command.Result {
	r := command.Result{Value: client.NonNil(list), Table: func(t *command.Table) {
		if len(list) == 0 {
			t.Line("nothing to change")
			return
		}
		t.Head("TOPIC", "PARTITION", "REPLICAS", "NEW REPLICAS")
		copies := false
		var waiting []string
		for _, p := range list {
			t.Row(p.Topic, p.Partition, client.IDs(p.Replicas), client.IDs(p.To))
			adds := len(client.Without(p.To, p.Replicas)) > 0
			copies = copies || adds && !p.leaderless
			if adds && p.leaderless {
				waiting = append(waiting, fmt.Sprintf("%s-%d", p.Topic, p.Partition))
			}
		}
		if len(waiting) > 0 {
			t.Line("no leader to copy from for %s; 'chronik-server cluster status' shows the cause", client.Some(waiting))
		}
		switch {
		case dryRun:
			t.Line("dry run: nothing was changed")
		case copies:
			t.Line("the new replicas are copying the records; 'chronik-server partition list' shows the progress")
		}
	}}
	for _, p := range list {
		r.Names = append(r.Names, fmt.Sprintf("%s:%d", p.Topic, p.Partition))
	}
	return r
}
