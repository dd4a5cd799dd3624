package backup

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/restores"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

// lostRange is a range of offsets at which the restore of a partition has stopped.
type lostRange struct {
	Topic       string `json:"topic"`
	Partition   int32  `json:"partition"`
	FirstOffset int64  `json:"firstOffset"`
	LastOffset  int64  `json:"lastOffset"`
	// Of is set if the offsets are those of a partition of __transaction_state.
	Of string `json:"of,omitempty"`
}

func lostRanges(stalled []restores.Stalled) []lostRange {
	list := []lostRange{}
	for _, s := range stalled {
		for _, r := range s.GetLost() {
			l := lostRange{Topic: s.Topic.GetTopic(), Partition: s.GetPartition(), FirstOffset: r.GetStart(), LastOffset: r.GetEnd() - 1}
			if r.GetTopic() != "" {
				l.Of = fmt.Sprintf("%s-%d", r.GetTopic(), r.GetPartition())
			}
			list = append(list, l)
		}
	}
	return list
}

func (l lostRange) String() string {
	if l.Of != "" {
		return fmt.Sprintf("%s-%d: the outcomes of open transactions may be in the lost offsets %d to %d of %s",
			l.Topic, l.Partition, l.FirstOffset, l.LastOffset, l.Of)
	}
	return fmt.Sprintf("%s-%d: offsets %d to %d are lost", l.Topic, l.Partition, l.FirstOffset, l.LastOffset)
}

const skipAdvice = "replace the objects, or continue without the lost records with 'chronik-server backup skip-lost'"

func (c *connection) skipLost() *cobra.Command {
	var yes, dryRun bool
	cmd := &cobra.Command{
		Use:   "skip-lost [TOPIC...]",
		Short: "Continue restores without the records of missing or corrupt objects",
		Long: "Shows the lost offsets at which restores have stopped, in all topics or the named ones. After a confirmation,\n" +
			"the restores continue without exactly these offsets. All other records keep their offsets.\n\n" +
			"A transaction whose outcome is lost is aborted. Skipped records cannot be added later, so first try to replace\n" +
			"the objects that 'chronik-server backup status' names.",
		Example:           "  chronik-server backup skip-lost --dry-run\n  chronik-server backup skip-lost orders",
		ValidArgsFunction: c.CompleteArgs(command.TopicNames),
	}
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask for confirmation")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "show the lost offsets without skipping them")
	cmd.RunE = func(cmd *cobra.Command, names []string) error {
		c.Alters = !dryRun
		return c.Run(cmd, true, func(ctx context.Context) error { // the confirmation has no timeout
			stalled, err := c.findStalled(ctx, names)
			if err != nil {
				return err
			}
			lost := lostRanges(stalled)
			if dryRun || len(lost) == 0 {
				return c.Print(lostResult(lost, "would skip"))
			}
			if !yes {
				if err := c.confirmSkip(ctx, lost); err != nil {
					return err
				}
			}
			ctx, cancel := context.WithTimeout(ctx, c.Timeout)
			defer cancel()
			if err := restores.SkipLost(ctx, c.Kafka, stalled); err != nil {
				return err
			}
			return c.Print(lostResult(lost, "skipping"))
		})
	}
	return cmd
}

// findStalled returns the stalled partitions of the named topics, or of all if there are no names.
func (c *connection) findStalled(ctx context.Context, names []string) ([]restores.Stalled, error) {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	topics, err := restores.Describe(ctx, c.Kafka)
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		if !slices.ContainsFunc(topics, func(t *adminv1.TopicRestore) bool { return t.GetTopic() == name }) {
			return nil, fmt.Errorf("topic %q is not being restored; 'chronik-server backup status' lists the restores", name)
		}
	}
	unnamed := func(t *adminv1.TopicRestore) bool { return len(names) > 0 && !slices.Contains(names, t.GetTopic()) }
	topics = slices.DeleteFunc(topics, unnamed)
	stalled, unreported := restores.StalledIn(topics...), restores.Unreported(topics...)
	if unreported != nil && len(stalled) == 0 {
		return nil, fmt.Errorf("cannot tell whether a restore has stopped: %w", unreported)
	}
	if unreported != nil {
		c.Warn(unreported.Error())
	}
	return stalled, nil
}

func (c *connection) confirmSkip(ctx context.Context, lost []lostRange) error {
	for _, l := range lost {
		c.Warn(l.String())
	}
	return c.Confirm(ctx, fmt.Sprintf("continue without %s, and abort the transactions whose outcome is lost?", client.Plural(len(lost), "lost range")))
}

func lostResult(lost []lostRange, action string) command.Result {
	r := command.Result{Value: lost, Table: func(t *command.Table) {
		if len(lost) == 0 {
			t.Line("no restore has stopped at lost records")
			return
		}
		for _, l := range lost {
			t.Line("%s", l.String())
		}
		t.Line("%s %s; 'chronik-server backup status' shows the progress", action, client.Plural(len(lost), "lost range"))
	}}
	for _, l := range lost {
		r.Names = append(r.Names, fmt.Sprintf("%s-%d", l.Topic, l.Partition))
	}
	r.Names = slices.Compact(r.Names)
	return r
}
