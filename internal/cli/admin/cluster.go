package admin

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/health"
)

// ClusterCommand makes the command for the cluster itself.
func ClusterCommand(g *command.Globals) *cobra.Command {
	cmd := &cobra.Command{Use: "cluster", Short: "Inspect, balance and upgrade a cluster, and unregister nodes"}
	c := &connection{command.NewClient(g, cmd)}
	return command.WithSubcommands(cmd, c.clusterStatus(), c.clusterAPIVersions(), c.clusterDisk(), c.clusterBalance(), c.clusterUpgrade(), c.clusterUnregister(),
		c.clusterAdoptStore())
}

func (c *connection) clusterStatus() *cobra.Command {
	var w command.WatchFlags
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show nodes, the metadata quorum and unhealthy partitions",
		Long: "Shows the nodes, the Raft metadata quorum, and the partitions that are leaderless or under-replicated. Unclean\n" +
			"leader elections are listed until all brokers have restarted.\n\n" +
			"The exit code is 0 if the cluster is healthy and 3 otherwise. With --exit-when-healthy, problems of the object\n" +
			"store and of mirrors are warnings, so that they do not block a rolling restart.",
		Example: "  chronik-server cluster status --watch\n  chronik-server cluster status --exit-when-healthy --timeout 1m",
		Args:    command.NoArgs,
	}
	w.Add(cmd)
	cmd.Flags().BoolVarP(&w.UntilHealthy, "exit-when-healthy", "e", false, "wait up to --timeout until the cluster is reachable and healthy")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		var groupWarnings []string
		var groupsChecked time.Time
		return c.Watch(cmd, w, func(ctx context.Context) (r command.Result, healthy bool, err error) {
			s, err := health.Check(ctx, c.Kafka, c.Kafka.SeedBrokers(), c.patience())
			if err != nil {
				return r, false, err
			}
			if w.UntilHealthy {
				s.TolerateRemote()
			} else if time.Since(groupsChecked) >= groupCheckInterval {
				groupWarnings, groupsChecked = c.groupWarnings(ctx), time.Now()
			}
			s.Warnings = append(s.Warnings, groupWarnings...)
			r = command.Result{Value: s, Table: func(t *command.Table) { statusTable(t, s) }}
			for _, n := range s.Nodes {
				r.Names = append(r.Names, fmt.Sprint(n.ID))
			}
			return r, s.Healthy, nil
		})
	}
	return cmd
}

// groupCheckInterval limits the load that --watch puts on the group coordinators.
const groupCheckInterval = 30 * time.Second

// groupWarnings reports the groups that would skip new records after a loss. It reads the offsets of all groups, so it is not
// part of health.Check, which the console repeats.
func (c *connection) groupWarnings(ctx context.Context) []string {
	ctx, cancel := context.WithTimeout(ctx, c.patience())
	defer cancel()
	diverged, err := c.groupOps().ListDiverged(ctx)
	if err != nil {
		c.Warn("cannot check all groups for commits of lost records; 'chronik-server group describe' checks one: " + command.OneLine(err))
	}
	if len(diverged) == 0 {
		return nil
	}
	for i, name := range diverged {
		diverged[i] = strconv.Quote(name)
	}
	return []string{fmt.Sprintf("%s committed offsets of lost records, and can skip new ones; 'chronik-server group describe' prints the resets: %s",
		client.Plural(len(diverged), "group"), client.Some(diverged))}
}

// patience is how long a command waits for answers that it can do without.
func (c *connection) patience() time.Duration { return min(2*time.Second, c.Timeout/2) }

func statusTable(t *command.Table, s *health.Status) {
	state := "healthy"
	if !s.Healthy {
		state = "not healthy"
	}
	t.Line("cluster %s: %s", s.ClusterID, state)
	for _, p := range s.Problems {
		t.Line("  %s", p)
	}
	for _, w := range s.Warnings {
		t.Line("  warning: %s", w)
	}
	leader := "no leader"
	if s.Leader >= 0 {
		leader = fmt.Sprintf("leader %d, term %d, committed %d", s.Leader, s.Term, s.Committed)
	}
	t.Line("metadata: %s", leader)
	t.Line("topics: %d with %s", s.Topics, client.Plural(s.Partitions, "partition"))
	if s.InternalTopics > 0 {
		t.Line("internal topics: %d with %s", s.InternalTopics, client.Plural(s.InternalPartitions, "partition"))
	}
	if s.Backup != nil {
		t.Line("backup: %s", s.Backup.String())
	}
	for _, m := range s.Mirrors {
		t.Line("mirror %s: %s", m.Name, m.String())
	}
	if len(s.Moving) > 0 {
		t.Line("moving: %s; 'partition list' shows the progress", client.Plural(len(s.Moving), "partition"))
	}
	if len(s.Unclean) > 0 {
		t.Line("unclean elections that may have lost records:")
	}
	for _, e := range s.Unclean {
		t.Line("  %s", e)
	}
	head := []string{"NODE", "ADDRESS", "STATE", "QUORUM", "METADATA LOG", "RACK"}
	if s.HasRoles() {
		head = append(head, "ROLES")
	}
	t.Head(head...)
	for _, n := range s.Nodes {
		state, quorum, end := "serving", "observer", "-"
		if s.Term < 0 {
			quorum = "-" // not known
		}
		if n.Unreached != "" {
			state = "unreachable"
		}
		if n.Fenced {
			state = "fenced"
		}
		if n.Voter {
			quorum = "voter"
		}
		if n.Leader {
			quorum = "leader"
		}
		if n.LogEnd >= 0 {
			end = fmt.Sprint(n.LogEnd)
		}
		row := []any{n.ID, n.Addr, state, quorum, end, command.OrDash(n.Rack), command.OrDash(n.Roles)}
		t.Row(row[:len(head)]...)
	}
}
