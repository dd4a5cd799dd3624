package admin

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/health"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/text"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// NodeCommand returns the command that lists, cordons, drains and removes nodes.
func NodeCommand(g *command.Globals) *cobra.Command {
	cmd := &cobra.Command{Use: "node", Short: "List, cordon, drain and remove nodes, and replace their disks"}
	c := &connection{command.NewClient(g, cmd)}
	return command.WithSubcommands(cmd, c.nodeList(), c.nodeCordon(), c.nodeUncordon(), c.nodeDrain(), c.nodeRemove(), c.nodeReplaceDisk())
}

// nodeList is the output of node list.
type nodeList struct {
	Nodes       []listedNode `json:"nodes"`
	Rebalancing bool         `json:"rebalancing"`
	AutoBalance bool         `json:"autoBalance"`
	Remaining   remaining    `json:"remaining"`
}

type listedNode struct {
	ID       int32  `json:"id"`
	Rack     string `json:"rack,omitempty"`
	State    string `json:"state"`
	Running  bool   `json:"running"`
	Replicas int32  `json:"replicas"`
	Leaders  int32  `json:"leaders"`
	Size     *int64 `json:"size"` // of its logs; null if the node has not responded
	Free     *int64 `json:"free"` // null if unknown
}

type remaining struct {
	Partitions int32    `json:"partitions"`
	InProgress int32    `json:"inProgress"`
	Bytes      int64    `json:"bytes"`
	Waiting    []string `json:"waiting"`
}

func (c *connection) nodeList() *cobra.Command {
	var w command.WatchFlags
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List the nodes with their states, and the progress of drains and rebalances",
		Long: "Lists every node with its state, replicas and disk usage, and shows what drains and rebalances still have to move.\n\n" +
			"  active            gets new replicas\n" +
			"  emptied           was emptied with 'partition move'; gets new partitions, but the balancer does not refill it\n" +
			"  cordoned          gets no new replicas\n" +
			"  draining          its replicas are moving away; 'drained' when none is left\n" +
			"  decommissioning   is being drained and then removed\n" +
			"  removed           is no longer a member",
		Example: "  chronik-server node list --watch\n  chronik-server node list --exit-when-done --timeout 1h",
		Args:    command.NoArgs,
	}
	w.Add(cmd)
	cmd.Flags().BoolVarP(&w.UntilHealthy, "exit-when-done", "e", false, "wait up to --timeout until all drains, removals and rebalances have finished")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		return c.Watch(cmd, w, func(ctx context.Context) (command.Result, bool, error) {
			s, err := health.Balance(ctx, c.Kafka)
			return nodeListResult(s), !w.UntilHealthy || !working(s), err
		})
	}
	return cmd
}

// working reports whether a drain, a removal or a rebalance is in progress.
func working(s *clusterv1.BalanceStatus) bool {
	return s.GetRebalancing() || len(health.Draining(s)) > 0
}

func nodeListResult(s *clusterv1.BalanceStatus) command.Result {
	work := s.GetAll()
	list := nodeList{
		Nodes: []listedNode{}, Rebalancing: s.GetRebalancing(), AutoBalance: s.GetAuto(),
		Remaining: remaining{work.GetPartitions(), work.GetInProgress(), work.GetBytes(), client.NonNil(work.GetWaiting())},
	}
	var names []string
	for _, n := range s.GetNodes() {
		state := metadata.NodeState(n.GetState())
		l := listedNode{ID: n.GetId(), Rack: n.GetRack(), State: health.AdminState(n), Running: !n.GetDown(), Replicas: n.GetReplicas(), Leaders: n.GetLeaders()}
		if v := n.GetVolume(); v != nil {
			if l.Size = &v.LogBytes; v.GetCapacity() > 0 {
				l.Free = &v.Free
			}
		}
		if list.Nodes = append(list.Nodes, l); state != metadata.NodeRemoved {
			names = append(names, fmt.Sprint(l.ID))
		}
	}
	return command.Result{Value: list, Names: names, Table: func(t *command.Table) {
		bytes := func(n *int64) string {
			if n == nil {
				return "-"
			}
			return text.FormatBytes(*n)
		}
		t.Head("NODE", "STATE", "RUNNING", "REPLICAS", "LEADERS", "SIZE", "FREE", "RACK")
		for _, n := range list.Nodes {
			running := map[bool]string{true: "yes", false: "no"}[n.Running]
			t.Row(n.ID, n.State, running, n.Replicas, n.Leaders, bytes(n.Size), bytes(n.Free), command.OrDash(n.Rack))
		}
		if !working(s) {
			return
		}
		what := map[bool]string{true: "rebalancing", false: "draining"}[list.Rebalancing]
		t.Line("%s: %s", what, describeWork(work))
		for _, why := range list.Remaining.Waiting {
			t.Line("  %s", why)
		}
	}}
}

func (c *connection) nodeCordon() *cobra.Command {
	cmd := c.nodeStateCommand(metadata.NodeCordoned, &cobra.Command{
		Use:     "cordon ID...",
		Short:   "Stop placing new replicas on nodes",
		Long:    "Stops placing new replicas on the nodes. They keep serving the replicas that they have.",
		Example: "  chronik-server node cordon 4\n  chronik-server node cordon 4 --dir /mnt/disk2/chronik",
	})
	return withDir(cmd, "cordon only the data directory at this `path`", c.cordonDir)
}

func (c *connection) nodeUncordon() *cobra.Command {
	cmd := c.nodeStateCommand(metadata.NodeActive, &cobra.Command{
		Use:   "uncordon ID...",
		Short: "Place replicas on nodes again, and cancel their drain or removal",
		Long: "Makes the nodes active again, and cancels their drain or removal. Replicas that have already moved stay where\n" +
			"they are until you run 'chronik-server cluster balance'.",
		Example: "  chronik-server node uncordon 4\n  chronik-server node uncordon 4 --dir /mnt/disk2/chronik",
	})
	return withDir(cmd, "uncordon only the data directory at this `path`, and cancel its drain", c.uncordonDir)
}

// nodeStateCommand completes a command that sets a state and moves nothing.
func (c *connection) nodeStateCommand(state metadata.NodeState, cmd *cobra.Command) *cobra.Command {
	cmd.Args = command.RangeArgs(1, 0, "node IDs")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		ids, err := parseNodeIDs(args)
		if err != nil {
			return err
		}
		c.Alters = true
		return c.Run(cmd, false, func(ctx context.Context) error {
			if _, err := c.changeBalance(ctx, stateChange(ids, state), false); err != nil {
				return err
			}
			return c.Print(command.Result{
				Value: map[string]any{"ids": ids, "state": state.String()}, Names: strings.Split(client.IDs(ids), ","),
				Table: func(t *command.Table) { t.Line("%s %s", nodesAre(ids), state.String()) },
			})
		})
	}
	return cmd
}

const waitingHelp = "The command waits until that is done, or until an explicit --timeout expires. Ctrl-C stops only the waiting;\n"

func (c *connection) nodeDrain() *cobra.Command {
	f := &moveFlags{}
	cmd := c.drainCommand(metadata.NodeDraining, f, &cobra.Command{
		Use:   "drain ID...",
		Short: "Move all replicas off nodes",
		Long: "Cordons the nodes and moves all their replicas to other nodes while clients keep working. The nodes stay members.\n" +
			"With --dir it empties one data directory into the node's other directories, from other nodes if it is offline.\n" +
			waitingHelp + "'chronik-server node uncordon' cancels the drain.",
		Example: "  chronik-server node drain 4 5 --dry-run\n  chronik-server node drain 4 5 --timeout 2h\n" +
			"  chronik-server node drain 4 --dir /mnt/disk2/chronik",
	})
	return withDir(cmd, "drain only the data directory at this `path`", func(cmd *cobra.Command, d nodeDir) error { return c.drainDir(cmd, *f, d) })
}

func (c *connection) nodeRemove() *cobra.Command {
	return c.drainCommand(metadata.NodeDecommissioning, &moveFlags{}, &cobra.Command{
		Use:     "remove ID...",
		Aliases: []string{"decommission"},
		Short:   "Drain nodes and remove them from the cluster",
		Long: "Drains the nodes, hands over their votes and unregisters them. A running node then exits. Dead nodes can be removed too.\n" +
			waitingHelp + "'chronik-server node uncordon' cancels the removal.",
		Example: "  chronik-server node remove 4 --dry-run\n  chronik-server node remove 4 --yes",
	})
}

// drainCommand completes a command that drains nodes, and removes them if state says so.
func (c *connection) drainCommand(state metadata.NodeState, f *moveFlags, cmd *cobra.Command) *cobra.Command {
	f.add(cmd)
	cmd.Args = command.RangeArgs(1, 0, "node IDs")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		ids, err := parseNodeIDs(args)
		if err != nil {
			return err
		}
		job := moveJob{
			change: stateChange(ids, state), name: "drain", cancel: "node uncordon " + strings.ReplaceAll(client.IDs(ids), ",", " "),
			outcome: nodesAre(ids) + " drained", work: (*clusterv1.BalanceStatus).GetDrains,
			finished: func(s *clusterv1.BalanceStatus) (bool, error) { return drained(s, ids, state) },
		}
		if state == metadata.NodeDecommissioning {
			job.name, job.outcome, job.permanent = "removal", nodesAre(ids)+" removed", true
		}
		return c.runMoves(cmd, *f, job)
	}
	return cmd
}

// drained reports whether the nodes have reached the end of a drain or of a removal.
func drained(s *clusterv1.BalanceStatus, ids []int32, goal metadata.NodeState) (done bool, err error) {
	done = true
	for _, n := range s.GetNodes() {
		switch state := metadata.NodeState(n.GetState()); {
		case !slices.Contains(ids, n.GetId()) || state == metadata.NodeRemoved:
		case !state.Drains():
			return false, fmt.Errorf("node %d was uncordoned, which has canceled its drain", n.GetId())
		case health.HasData(n) || goal == metadata.NodeDecommissioning:
			done = false
		}
	}
	return done, nil
}

func stateChange(ids []int32, state metadata.NodeState) *clusterv1.BalanceChange {
	return &clusterv1.BalanceChange{Kind: &clusterv1.BalanceChange_Nodes{
		Nodes: &clusterv1.SetNodeStates{NodeIds: ids, State: clusterv1.AdminState(state)},
	}}
}

// parseNodeIDs returns the sorted, distinct ids in arguments such as "4", "5" or "4,5".
func parseNodeIDs(args []string) (ids []int32, err error) {
	for word := range strings.SplitSeq(strings.Join(args, ","), ",") {
		id, err := strconv.ParseInt(strings.TrimSpace(word), 10, 32)
		if err != nil || id < 0 {
			return nil, command.Usagef("invalid node ID %q; 'chronik-server node list' lists the nodes", word)
		}
		ids = append(ids, int32(id))
	}
	slices.Sort(ids)
	return slices.Compact(ids), nil
}

func nodesAre(ids []int32) string {
	if len(ids) == 1 {
		return fmt.Sprintf("node %d is", ids[0])
	}
	return fmt.Sprintf("nodes %s are", client.IDs(ids))
}
