package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/health"
	"github.com/chronik-stream/chronik/internal/platform/text"
)

// PartitionCommand makes the command for the replicas and leaders of partitions.
func PartitionCommand(g *command.Globals) *cobra.Command {
	cmd := &cobra.Command{Use: "partition", Short: "Reassign partitions and elect their leaders"}
	c := &connection{command.NewClient(g, cmd)}
	return command.WithSubcommands(cmd, c.partitionList(), c.partitionMove(), c.partitionCancel(), c.partitionElect())
}

// partitionScope is the part of a command line that says which partitions are meant.
const partitionScope = "[TOPIC[:PARTITION,...]...]"

// replicaMap plans changes of a placement.
type replicaMap struct{ *health.Placement }

func (c *connection) replicaMap(ctx context.Context) (*replicaMap, error) {
	p, err := health.DescribePlacement(ctx, c.Kafka, c.Kafka.SeedBrokers())
	return &replicaMap{p}, err
}

// expand returns the partitions that scopes mean, in order; without scopes, all.
func (m *replicaMap) expand(ctx context.Context, c *connection, scopes []scope) ([]kadm.PartitionDetail, error) {
	var list []kadm.PartitionDetail
	for _, t := range m.Topics.Sorted() {
		for _, p := range t.Partitions.Sorted() {
			meant := func(s scope) bool {
				return s.topic == t.Topic && (len(s.partitions) == 0 || slices.Contains(s.partitions, p.Partition))
			}
			if len(scopes) == 0 || slices.ContainsFunc(scopes, meant) {
				list = append(list, p)
			}
		}
	}
	for _, s := range scopes {
		if !m.Topics.Has(s.topic) {
			return nil, c.NoTopic(ctx, s.topic, m.Topics)
		}
		if err := command.CheckPartitions(m.Topics, []string{s.topic}, s.partitions); err != nil {
			return nil, err
		}
	}
	return list, nil
}

func (c *connection) partitionList() *cobra.Command {
	var w command.WatchFlags
	cmd := &cobra.Command{
		Use:   "list " + partitionScope,
		Short: "List the ongoing partition reassignments",
		Long: "Lists the partitions that are being reassigned, how much has been copied, and what each reassignment waits for.\n" +
			"Without arguments it covers all topics.",
		Example:           "  chronik-server partition list --watch\n  chronik-server partition list --exit-when-done --timeout 1h",
		Args:              cobra.ArbitraryArgs,
		ValidArgsFunction: c.CompleteArgs(command.TopicNames),
	}
	w.Add(cmd)
	cmd.Flags().BoolVarP(&w.UntilHealthy, "exit-when-done", "e", false, "wait up to --timeout until the reassignments have finished")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		scopes, err := parseScopes("", args)
		if err != nil {
			return err
		}
		return c.Watch(cmd, w, func(ctx context.Context) (r command.Result, done bool, err error) {
			list, err := c.movingPartitions(ctx, scopes)
			done = err == nil && len(list) == 0 || command.ExitCode(err) == command.ExitUnhealthy || errors.Is(err, kerr.ClusterAuthorizationFailed) // there is no such topic, or no right
			return movingResult(list), done || !w.UntilHealthy, err
		})
	}
	return cmd
}

func (c *connection) movingPartitions(ctx context.Context, scopes []scope) ([]health.Move, error) {
	m, err := c.replicaMap(ctx)
	if err != nil {
		return nil, err
	}
	partitions, err := m.expand(ctx, c, scopes)
	if err != nil {
		return nil, err
	}
	moves := m.Moves(ctx, c.Admin, partitions)
	if len(scopes) == 0 {
		moves = append(moves, m.HiddenMoves()...)
	}
	return moves, nil
}

func movingResult(list []health.Move) command.Result {
	r := command.Result{Value: list, Table: func(t *command.Table) {
		if len(list) == 0 {
			t.Line("no partition is being reassigned")
			return
		}
		t.Head("TOPIC", "PARTITION", "REPLICAS", "ISR", "ADDING", "REMOVING", "COPIED", "WAITS FOR")
		for _, p := range list {
			copied := "-"
			if p.Copied != nil {
				copied = text.FormatBytes(*p.Copied) + " of " + text.FormatBytes(*p.Size)
			}
			t.Row(p.Topic, p.Partition, client.IDs(p.Replicas), command.OrDash(client.IDs(p.ISR)), command.OrDash(client.IDs(p.Adding)),
				command.OrDash(client.IDs(p.Removing)), copied, command.OrDash(p.WaitsFor))
		}
	}}
	for _, p := range list {
		r.Names = append(r.Names, fmt.Sprintf("%s:%d", p.Topic, p.Partition)) // as other commands for partitions take it
	}
	return r
}
