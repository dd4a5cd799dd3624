package backup

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/backup/point"
	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/restores"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

// startTimeout replaces the default --timeout for the start of a restore, which searches the points and may read
// their group offsets.
const startTimeout = 5 * time.Minute

// restored is the result of backup restore.
type restored struct {
	topicRestore
	ReplicationFactor int32          `json:"replicationFactor"`
	Groups            []string       `json:"groups"` // whose offsets were restored
	SkippedGroups     []skippedGroup `json:"skippedGroups"`
	DeniedGroups      int32          `json:"deniedGroups"` // on which the user lacks READ

	failed bool // a group was skipped for another reason than its members
}

// skippedGroup has the offsets that were not committed, so that the operator can set them later.
type skippedGroup struct {
	Group   string          `json:"group"`
	Reason  string          `json:"reason"`
	Offsets map[int32]int64 `json:"offsets"` // by partition

	positions []string
}

func (c *connection) restore() *cobra.Command {
	req := &adminv1.RestoreTopicRequest{}
	var noWait bool
	cmd := &cobra.Command{
		Use:   "restore TOPIC",
		Short: "Restore a topic from a restore point",
		Long: "Creates a topic with the records and offsets that TOPIC had at a restore point. It never overwrites a topic.\n" +
			"The command waits until the topic is readable, or until an explicit --timeout expires. The restore continues\n" +
			"without the command; to cancel it, delete the new topic.\n\n" +
			"Retention of the new topic pauses for a day (restore.retention.pause.ms).",
		Example: "  chronik-server backup restore orders --offsets\n  chronik-server backup restore orders --as orders-restored --point 2026-03-01T12:00:00Z",
		Args:    command.RangeArgs(1, 1, "a topic"),
	}
	flags := cmd.Flags()
	command.TextVar(flags, &req.NewName, "as", "", "name", "the name of the new topic (default TOPIC)")
	command.TextVar(flags, &req.Point, "point", "", "id|time", "the point, or the last one up to a time (default: the last complete point that has the topic)")
	command.TextVar(flags, &req.Cluster, "from", "", "cluster-id", "the cluster that wrote the point, in this cluster's store (default: this cluster)")
	flags.BoolVar(&req.Offsets, "offsets", false, "also restore the offsets of consumer groups and share groups that have no members")
	flags.BoolVar(&req.AllowLostOffsets, "allow-lost-offsets", false, "with --offsets, use the last intact offsets if objects of the coordinators are missing or corrupt")
	flags.BoolVar(&req.AllowPartial, "allow-partial", false, "permit a partial point, which has an earlier state of some partitions")
	flags.BoolVar(&req.AllowSchemaMismatch, "allow-schema-mismatch", false, "permit records whose schema IDs are unknown in this cluster, or name other schemas")
	flags.BoolVar(&noWait, "no-wait", false, "return as soon as the topic is created")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := command.Filled(cmd, "as", "point", "from"); err != nil {
			return err
		}
		if _, err := point.ParseSelector(req.GetPoint()); err != nil {
			return command.Usagef("--point: %v", err)
		}
		if req.GetAllowLostOffsets() && !req.GetOffsets() {
			return command.Usagef("--allow-lost-offsets needs --offsets")
		}
		req.Topic, c.Alters = args[0], true
		return c.Run(cmd, true, func(ctx context.Context) error {
			ctx, cancel := c.Limit(ctx, cmd)
			defer cancel()
			return c.restoreTopic(ctx, req, !noWait)
		}, kgo.RequestTimeoutOverhead(max(startTimeout, min(c.Timeout, 15*time.Minute))))
	}
	return cmd
}

func (c *connection) restoreTopic(ctx context.Context, req *adminv1.RestoreTopicRequest, wait bool) error {
	starting, cancel := context.WithTimeout(ctx, max(startTimeout, c.Timeout))
	defer cancel()
	started, err := restores.Start(starting, c.Kafka, req)
	if err != nil {
		return err
	}
	state, factor := started.GetRestore(), started.GetReplicationFactor()
	if source := started.GetSourceReplicationFactor(); factor < source {
		c.Warn(fmt.Sprintf("the replication factor is %d instead of %d, because the cluster has too few brokers", factor, source))
	}
	if started.GetExcluded() {
		c.Warn("the topic had backup.exclude=true, so it is restored without records")
	}
	for _, warning := range started.GetWarnings() {
		c.Warn(warning)
	}
	// The offsets come first, so that an interruption does not lose them.
	r := &restored{ReplicationFactor: factor, DeniedGroups: started.GetDeniedGroups()}
	r.addGroups(restores.CommitOffsets(starting, c.Kafka, started))
	if wait {
		state, err = c.await(ctx, state)
	}
	r.topicRestore = newTopicRestore(state)
	if err := errors.Join(c.Print(command.Result{Value: r, Names: []string{r.Topic}, Table: r.table}), err); err != nil {
		return err
	}
	if r.failed || r.DeniedGroups > 0 {
		return errors.New("the offsets of some groups were not restored; set them with 'chronik-server group reset'")
	}
	return nil
}

// await returns the last known state of a restore, and an error unless it has finished.
func (c *connection) await(ctx context.Context, state *adminv1.TopicRestore) (*adminv1.TopicRestore, error) {
	progress := c.NewProgress()
	defer progress.Erase()
	finished, err := restores.Wait(ctx, c.Kafka, state, func(current *adminv1.TopicRestore, err error) {
		state = current
		r := newTopicRestore(current)
		if err != nil {
			r.Errors = append(r.Errors, client.ErrorText(err, ""))
		}
		progress.Explain(r.failures()...)
		progress.Update("%s", r.state())
	})
	const continues = "the restore continues, and 'chronik-server backup status' shows its progress"
	switch {
	case err == nil:
		return finished, nil
	case client.Denied(err):
		c.Warn("waiting needs DESCRIBE on the new topic; " + continues)
		return state, nil
	case command.TimedOut(ctx):
		err = fmt.Errorf("the topic is not restored after %v; %s", c.Timeout, continues)
	case ctx.Err() != nil:
		err = errors.New("interrupted; " + continues)
	}
	return state, command.WithCode(command.ExitFailed, err)
}

func (r *restored) addGroups(groups []*restores.Group) {
	r.Groups, r.SkippedGroups = []string{}, []skippedGroup{}
	for _, g := range groups {
		if g.Err == nil {
			r.Groups = append(r.Groups, g.Name)
			continue
		}
		skipped := skippedGroup{Group: g.Name, Reason: client.ErrorText(g.Err, ""), Offsets: map[int32]int64{}}
		for _, o := range g.Offsets {
			skipped.Offsets[o.GetPartition()] = o.GetOffset()
			skipped.positions = append(skipped.positions, fmt.Sprintf("%d:%d", o.GetPartition(), o.GetOffset()))
		}
		r.SkippedGroups = append(r.SkippedGroups, skipped)
		r.failed = r.failed || !errors.Is(g.Err, restores.ErrActiveGroup)
	}
}

func (r *restored) table(t *command.Table) {
	source := fmt.Sprintf("topic %s from point %d of cluster %s (%s)", r.Topic, r.Point, r.ClusterID, formatTime(r.PointTime))
	if r.Finished {
		t.Line("restored %s; retention is paused until %s", source, formatTime(*r.RetentionResumes))
	} else {
		t.Line("restoring %s", source)
	}
	if len(r.Groups) > 0 {
		t.Line("restored the offsets of %s: %s", client.Plural(len(r.Groups), "group"), client.Some(r.Groups))
	}
	for _, g := range r.SkippedGroups {
		t.Line("skipped group %s: %s; its offsets by partition were %s", g.Group, g.Reason, strings.Join(g.positions, " "))
	}
	if r.DeniedGroups > 0 {
		t.Line("skipped %s on which you lack READ permission", client.Plural(r.DeniedGroups, "group"))
	}
}
