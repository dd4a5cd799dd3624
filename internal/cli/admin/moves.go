package admin

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/health"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/text"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

const (
	// statusEvery is the interval between two requests for the progress, and statusTimeout bounds each of them.
	statusEvery   = 500 * time.Millisecond
	statusTimeout = 5 * time.Second
)

// moveFlags are the flags of a command that makes the balancer move partitions.
type moveFlags struct {
	consent
	noWait bool
}

func (f *moveFlags) add(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&f.dryRun, "dry-run", false, "show the plan without running it")
	cmd.Flags().BoolVarP(&f.yes, "yes", "y", false, "do not ask for confirmation")
	cmd.Flags().BoolVar(&f.noWait, "no-wait", false, "return as soon as the moves are accepted")
}

// moveJob is a drain, a removal or a rebalance.
type moveJob struct {
	change    *clusterv1.BalanceChange
	name      string // in messages
	cancel    string // the command that cancels it
	outcome   string // the message when it has finished
	permanent bool   // a script must confirm it with --yes
	work      func(*clusterv1.BalanceStatus) *clusterv1.BalanceStatus_Work
	finished  func(*clusterv1.BalanceStatus) (bool, error)
}

// runMoves shows the plan of a job, asks for confirmation, starts the job and waits for it. A table is printed
// before the job runs, and the other formats afterward, so that they can tell whether it has finished.
func (c *connection) runMoves(cmd *cobra.Command, f moveFlags, job moveJob) error {
	c.Alters = true
	return c.Run(cmd, true, func(untimed context.Context) error {
		request := func(dryRun bool) (*clusterv1.BalancePlan, error) {
			ctx, cancel := context.WithTimeout(untimed, c.Timeout)
			defer cancel()
			return c.changeBalance(ctx, job.change, dryRun)
		}
		plan, err := request(true)
		if err != nil {
			return err
		}
		result := newMovePlan(plan, f.dryRun)
		if f.dryRun || c.Format == "table" {
			if err := c.Print(result.result()); err != nil || f.dryRun {
				return err
			}
		}
		if err := c.confirmMoves(untimed, f, job, result); err != nil {
			return err
		}
		if _, err := request(false); err != nil {
			return err
		}
		if !f.noWait {
			err = c.awaitMoves(untimed, job, cmd.Flags().Changed("timeout"))
			result.Finished = err == nil
		}
		if c.Format != "table" {
			return errors.Join(err, c.Print(result.result()))
		}
		if f.noWait {
			job.outcome = fmt.Sprintf("the %s has started; 'chronik-server node list' shows the progress", job.name)
		}
		if err == nil {
			_, err = fmt.Fprintln(c.Out, job.outcome)
		}
		return err
	})
}

func (c *connection) confirmMoves(ctx context.Context, f moveFlags, job moveJob, plan *movePlan) error {
	switch {
	case f.yes:
		return nil
	case job.permanent:
		return c.Confirm(ctx, "A removed node can only rejoin with an empty data directory. Continue?")
	case plan.Copies > 0 && c.AtTerminal() && c.ErrIsTerminal():
		return c.Confirm(ctx, fmt.Sprintf("Copy %s?", text.FormatBytes(plan.Bytes)))
	}
	return nil
}

// awaitMoves shows the progress of a job until it has finished. It outlasts controller changes and the removal of
// the node that it was connected to.
func (c *connection) awaitMoves(ctx context.Context, job moveJob, timed bool) error {
	waiting := ctx
	if timed {
		var cancel context.CancelFunc
		waiting, cancel = context.WithTimeout(ctx, c.Timeout)
		defer cancel()
	}
	bar := newProgressBar(c.Err, c.ErrIsTerminal())
	defer bar.clear()
	for waiting.Err() == nil {
		attempt, cancel := context.WithTimeout(waiting, statusTimeout)
		status, err := health.Balance(attempt, c.Kafka)
		cancel()
		switch {
		case errors.Is(err, kerr.ClusterAuthorizationFailed):
			return err
		case err == nil:
			if done, err := job.finished(status); done || err != nil {
				return err
			}
			bar.update(job.work(status), status.GetCopyRate(), time.Now())
		case waiting.Err() == nil:
			bar.explain([]string{"the controller does not respond; check 'chronik-server cluster status'"})
			c.Kafka.ForceMetadataRefresh()
		}
		select {
		case <-waiting.Done():
		case <-time.After(statusEvery):
		}
	}
	why := "stopped waiting"
	if ctx.Err() == nil {
		why = fmt.Sprintf("not finished within %v (%s)", c.Timeout, bar.summary())
	}
	return command.WithCode(command.ExitFailed, fmt.Errorf(
		"%s; the %s continues: 'chronik-server node list' shows the progress, and 'chronik-server %s' cancels it", why, job.name, job.cancel))
}

// movePlan is the output of the commands that move partitions.
type movePlan struct {
	DryRun     bool          `json:"dryRun"`
	Finished   bool          `json:"finished"`
	Nodes      []plannedNode `json:"nodes"`
	Partitions int32         `json:"partitions"`
	Copies     int32         `json:"copies"`
	Bytes      int64         `json:"bytes"`
	Moves      []plannedMove `json:"moves"` // the most urgent 1000
	Notes      []string      `json:"notes"`
}

type plannedNode struct {
	ID     int32    `json:"id"`
	Rack   string   `json:"rack,omitempty"`
	State  string   `json:"state"`
	Before nodeLoad `json:"before"`
	After  nodeLoad `json:"after"`
}

type nodeLoad struct {
	Replicas int32 `json:"replicas"`
	Leaders  int32 `json:"leaders"` // partitions that prefer the node
	Bytes    int64 `json:"bytes"`
}

type plannedMove struct {
	reassignment
	Bytes  int64  `json:"bytes"`
	Reason string `json:"reason"`
}

func newMovePlan(p *clusterv1.BalancePlan, dryRun bool) *movePlan {
	plan := &movePlan{
		DryRun: dryRun, Nodes: []plannedNode{}, Partitions: p.GetPartitions(), Copies: p.GetCopies(), Bytes: p.GetBytes(),
		Moves: []plannedMove{}, Notes: client.NonNil(p.GetNotes()),
	}
	load := func(l *clusterv1.BalancePlan_Load) nodeLoad {
		return nodeLoad{l.GetReplicas(), l.GetLeaders(), l.GetBytes()}
	}
	for _, n := range p.GetNodes() {
		state := metadata.NodeState(n.GetState()).String()
		plan.Nodes = append(plan.Nodes, plannedNode{n.GetId(), n.GetRack(), state, load(n.GetBefore()), load(n.GetAfter())})
	}
	for _, m := range p.GetMoves() {
		r := reassignment{Topic: m.GetTopic(), Partition: m.GetPartition(), Replicas: m.GetFrom(), To: m.GetTo()}
		plan.Moves = append(plan.Moves, plannedMove{r, m.GetBytes(), m.GetReason()})
	}
	return plan
}

func (p *movePlan) result() command.Result {
	r := command.Result{Value: p, Table: p.table}
	for _, m := range p.Moves {
		r.Names = append(r.Names, fmt.Sprintf("%s:%d", m.Topic, m.Partition))
	}
	return r
}

func (p *movePlan) table(t *command.Table) {
	if p.DryRun && len(p.Moves) > 0 {
		t.Head("TOPIC", "PARTITION", "REPLICAS", "NEW REPLICAS", "TO COPY", "REASON")
		for _, m := range p.Moves {
			t.Row(m.Topic, m.Partition, client.IDs(m.Replicas), client.IDs(m.To), text.FormatBytes(m.Bytes), m.Reason)
		}
		if more := int(p.Partitions) - len(p.Moves); more > 0 {
			t.Line("and %d more", more)
		}
		t.Line("")
	}
	arrow := func(before, after any) string {
		if before == after {
			return fmt.Sprint(before)
		}
		return fmt.Sprint(before, " -> ", after)
	}
	t.Head("NODE", "STATE", "REPLICAS", "LEADERS", "SIZE", "RACK")
	for _, n := range p.Nodes {
		t.Row(n.ID, n.State, arrow(n.Before.Replicas, n.After.Replicas), arrow(n.Before.Leaders, n.After.Leaders),
			arrow(text.FormatBytes(n.Before.Bytes), text.FormatBytes(n.After.Bytes)), command.OrDash(n.Rack))
	}
	for _, note := range p.Notes {
		t.Line("note: %s", note)
	}
	if p.Partitions == 0 {
		t.Line("no partition needs to move")
	} else {
		t.Line("%s to reassign, %s to copy (%s)", client.Plural(p.Partitions, "partition"), client.Plural(p.Copies, "replica"), text.FormatBytes(p.Bytes))
	}
	if p.DryRun {
		t.Line("dry run: nothing was changed")
	}
}
