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
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/health"
	"github.com/chronik-stream/chronik/internal/metadata"
)

// election is a partition that gets another leader.
type election struct {
	Topic     string  `json:"topic"`
	Partition int32   `json:"partition"`
	Leader    int32   `json:"leader"`     // before; -1: none
	Replicas  []int32 `json:"candidates"` // of which one is to lead
	MayLose   []int32 `json:"givesUp"`    // nodes whose replicas are offline, and may have records that the candidates lack; these are lost
}

func (c *connection) partitionElect() *cobra.Command {
	var all, unclean, dryRun, yes bool
	cmd := &cobra.Command{
		Use:   "elect " + partitionScope,
		Short: "Run preferred or unclean leader elections",
		Long: "Makes the preferred (first) replica of each partition its leader.\n\n" +
			"With --unclean, elects the live replica with the most records for each leaderless partition, even if it lacks\n" +
			"acknowledged records. Those records are then lost, even if the node that has them returns. Try to start that\n" +
			"node, or to repair its disk, first.",
		Example:           "  chronik-server partition elect --all\n  chronik-server partition elect orders:2 --unclean --dry-run",
		Args:              cobra.ArbitraryArgs,
		ValidArgsFunction: c.CompleteArgs(command.TopicNames),
	}
	cmd.Flags().BoolVar(&all, "all", false, "select all partitions of all topics, including internal topics")
	cmd.Flags().BoolVar(&unclean, "unclean", false, "elect any live replica for leaderless partitions; this may lose records")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "show the partitions that need an election without running it")
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask before an election that may lose records")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if all == (len(args) > 0) {
			return command.Usagef("partition elect needs either names or --all: %s", cmd.UseLine())
		}
		scopes, err := parseScopes("", args)
		if err != nil {
			return err
		}
		c.Alters = !dryRun
		return c.Run(cmd, unclean && !yes, func(whole context.Context) error { // a person may think about the answer
			ctx, cancel := context.WithTimeout(whole, c.Timeout)
			defer cancel()
			m, err := c.replicaMap(ctx)
			if err != nil {
				return err
			}
			partitions, err := m.expand(ctx, c, scopes)
			if err != nil {
				return err
			}
			if all {
				c.WarnOfHiddenTopics(ctx, "--all")
			}
			list := m.elections(partitions, unclean)
			var failed error
			if unclean {
				c.findLosses(ctx, m, list)
				failed = c.reportFailedLogs(ctx, m, partitions)
			}
			if unclean && slices.ContainsFunc(list, func(e election) bool { return e.Topic == metadata.SchemaRegistryTopic }) {
				c.Warn(health.RegistryLossWarning)
			}
			if question := givenUp(list); question != "" && !dryRun && !yes {
				if err := c.Confirm(whole, question); err != nil {
					return err
				}
				var cancel context.CancelFunc
				ctx, cancel = context.WithTimeout(whole, c.Timeout)
				defer cancel()
			}
			if !dryRun && len(list) > 0 {
				var err error
				if list, err = c.elect(ctx, list, unclean); err != nil {
					failed = err
				}
				if len(list) == 0 && failed != nil && !errors.Is(failed, command.ErrReported) {
					return failed
				}
			}
			if len(list) == 0 && failed != nil && c.Format == "table" {
				return failed // what was refused is told
			}
			return errors.Join(c.Print(electedResult(list, dryRun)), failed)
		})
	}
	return cmd
}

// elections lists the partitions that need an election.
func (m *replicaMap) elections(partitions []kadm.PartitionDetail, unclean bool) (list []election) {
	for _, p := range partitions {
		switch {
		case len(p.Replicas) == 0:
		case unclean && p.Leader < 0:
			list = append(list, election{p.Topic, p.Partition, p.Leader, client.Without(p.Replicas, m.Unavailable(p)), []int32{}})
		case !unclean && p.Leader != p.Replicas[0]:
			list = append(list, election{p.Topic, p.Partition, p.Leader, p.Replicas[:1], []int32{}})
		}
	}
	return list
}

// findLosses fills in which nodes may have records that the candidates lack.
func (c *connection) findLosses(ctx context.Context, m *replicaMap, list []election) {
	var topics []string
	for _, e := range list {
		if len(topics) == 0 || topics[len(topics)-1] != e.Topic {
			topics = append(topics, e.Topic)
		}
	}
	if len(topics) == 0 {
		return
	}
	leaders := health.EligibleLeaders(ctx, c.Kafka, topics)
	for i := range list {
		e := &list[i]
		if leaders[e.Topic][e.Partition].Restoring {
			continue
		}
		p := m.Topics[e.Topic].Partitions[e.Partition]
		e.MayLose = client.NonNil(health.NewLeaderless(e.Topic, e.Partition, p.Replicas, p.ISR, m.Unavailable(p), leaders[e.Topic][e.Partition]).WaitsFor)
	}
}

// reportFailedLogs fails if a node leads partitions whose logs it cannot use. While it lives no other node is elected: its logs may be the last ones with all
// records, and a restart may recover them.
func (c *connection) reportFailedLogs(ctx context.Context, m *replicaMap, partitions []kadm.PartitionDetail) (failed error) {
	byLeader := m.FailedLogs(ctx, c.Kafka, partitions, c.patience())
	for _, node := range slices.Sorted(maps.Keys(byLeader)) {
		failed = c.Failf("%s: the leader, node %d, cannot use the log files; see its log, and try a restart. To abandon the records that only this node has, "+
			"stop it and run the command that 'chronik-server cluster status' then shows", health.ScopeOf(byLeader[node], nil), node)
	}
	return failed
}

// givenUp asks whether records may be lost; it is empty if no election can lose any.
func givenUp(list []election) string {
	var nodes []int32
	partitions := 0
	for _, e := range list {
		if len(e.MayLose) > 0 && len(e.Replicas) > 0 {
			partitions++
			nodes = append(nodes, e.MayLose...)
		}
	}
	if partitions == 0 {
		return ""
	}
	nodes = slices.Compact(slices.Sorted(slices.Values(nodes)))
	return fmt.Sprintf("%s: acknowledged records that only node %s has will be lost permanently, even if it returns. Elect new leaders?",
		client.Plural(partitions, "partition"), strings.ReplaceAll(client.IDs(nodes), ",", " or "))
}

// elect has the cluster elect leaders, and returns the partitions that got one.
func (c *connection) elect(ctx context.Context, list []election, unclean bool) (done []election, failed error) {
	how := kadm.ElectPreferredReplica
	if unclean {
		how = kadm.ElectLiveReplica
	}
	for part := range slices.Chunk(list, reassignAtOnce) {
		var set kadm.TopicsSet
		for _, e := range part {
			set.Add(e.Topic, e.Partition)
		}
		answers, err := c.Admin.ElectLeaders(ctx, how, set)
		if err != nil {
			return done, err
		}
		for _, e := range part {
			if a := answers[e.Topic][e.Partition]; a.Err != nil && !errors.Is(a.Err, kerr.ElectionNotNeeded) { // it may have come about meanwhile
				failed = c.Failf("cannot elect a leader of %s-%d: %s", e.Topic, e.Partition, c.KafkaErrorText(a.Err, a.ErrMessage))
				continue
			}
			done = append(done, e)
		}
	}
	return done, failed
}

func electedResult(list []election, dryRun bool) command.Result {
	r := command.Result{Value: client.NonNil(list), Table: func(t *command.Table) {
		if len(list) == 0 {
			t.Line("no partition needs an election")
			return
		}
		lost := slices.ContainsFunc(list, func(e election) bool { return len(e.MayLose) > 0 })
		head := []string{"TOPIC", "PARTITION", "LED BY", "NEW LEADER"}
		if lost {
			head = append(head, "MAY LOSE RECORDS ON")
		}
		t.Head(head...)
		for _, e := range list {
			before, after := "none", "of "+client.IDs(e.Replicas)
			if e.Leader >= 0 {
				before = fmt.Sprint(e.Leader)
			}
			switch len(e.Replicas) {
			case 0:
				after = "none available"
			case 1:
				after = fmt.Sprint(e.Replicas[0])
			}
			row := []any{e.Topic, e.Partition, before, after}
			if lost {
				row = append(row, command.OrDash(client.IDs(e.MayLose)))
			}
			t.Row(row...)
		}
		for _, line := range lossAdvice(list) {
			t.Line("%s", line)
		}
		if dryRun {
			t.Line("dry run: nothing was changed")
		}
	}}
	for _, e := range list {
		r.Names = append(r.Names, fmt.Sprintf("%s:%d", e.Topic, e.Partition))
	}
	return r
}

// lossAdvice states how the records that the elections may lose affect applications, and what to do afterward.
func lossAdvice(list []election) (lines []string) {
	var data, groups, transactions bool
	for _, e := range list {
		switch {
		case len(e.MayLose) == 0, e.Topic == metadata.SchemaRegistryTopic: // the registry has a separate warning
		case e.Topic == health.ExternalRegistryTopic:
			lines = append(lines, health.ExternalRegistryLossWarning)
		case e.Topic == metadata.OffsetsTopic:
			groups, transactions = true, true
		case e.Topic == metadata.ShareGroupStateTopic:
			groups = true
		case e.Topic == metadata.TransactionStateTopic:
			transactions = true
		default:
			data, transactions = true, true
		}
	}
	if data {
		lines = append(lines, "consumer groups keep their offsets, and can skip the new records below them; after the election, "+
			"'chronik-server group describe' shows which ones need a reset",
			"it misses offsets without a leader epoch, as from 'group reset' or librdkafka before 2.1; "+
				"see docs/operations/disks.md#reset-consumer-groups-after-a-loss")
	}
	if groups {
		lines = append(lines, "groups can return to earlier positions or lose them, and then repeat or skip records; "+
			"after the election, check them with 'chronik-server group describe'")
	}
	if transactions {
		lines = append(lines, "transactions can hang and block consumers; after the election, run 'chronik-server txn find-hanging --min-age 0'")
	}
	return lines
}
