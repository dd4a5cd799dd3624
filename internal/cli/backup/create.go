package backup

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client/backups"
	"github.com/chronik-stream/chronik/internal/platform/text"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

func (c *connection) create() *cobra.Command {
	var keep bool
	cmd := &cobra.Command{
		Use:   "create",
		Short: "Write a restore point now",
		Long: "Writes a restore point, also if backup.enable is false. The first point uploads all records. The command waits\n" +
			"until the point is in the store, or until an explicit --timeout expires.\n\n" +
			"The exit code is 3 if the point is partial, because a partition is offline or has lost tiered records.",
		Example: "  chronik-server backup create\n  chronik-server backup create --keep --format name --timeout 10m",
		Args:    command.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			c.Alters = true
			return c.Run(cmd, true, func(ctx context.Context) error {
				ctx, cancel := c.Limit(ctx, cmd)
				defer cancel()
				return c.createPoint(ctx, keep)
			})
		},
	}
	cmd.Flags().BoolVar(&keep, "keep", false, "exempt the point from thinning and expiry, until 'backup release'")
	return cmd
}

func (c *connection) createPoint(ctx context.Context, keep bool) error {
	progress := c.NewProgress()
	p, err := backups.Create(ctx, c.Kafka, func(s *adminv1.BackupStatusResponse) {
		if progress.Explain(s.GetError()); s.GetBacklogBytes() > 0 {
			progress.Update("%s left to upload", text.FormatBytes(s.GetBacklogBytes()))
		}
	})
	progress.Erase()
	if err != nil && command.TimedOut(ctx) {
		return fmt.Errorf("no restore point was written within %v; the cluster may still write it; check 'chronik-server backup status'", c.Timeout)
	}
	if err != nil {
		return err
	}
	if keep {
		if err := backups.Keep(ctx, c.Kafka, p.ID); err != nil {
			c.Warn(fmt.Sprintf("restore point %d was created, but will expire unless 'chronik-server backup keep %d' succeeds", p.ID, p.ID))
			return err
		}
		p.Kept = true
	}
	if p.NeedsSource {
		c.Warn("the point needs tiered objects of the cluster that this one was restored or forked from; keep those objects")
	}
	err = c.Print(command.Result{Value: p, Names: []string{fmt.Sprint(p.ID)}, Table: func(t *command.Table) {
		t.Line("created %s restore point %d at %s", state(p.Point), p.ID, formatTime(p.Time))
		if p.Kept {
			t.Line("it is kept until 'chronik-server backup release %d'", p.ID)
		}
	}})
	if err == nil && p.Partial {
		return command.NotFoundf("point %d lacks records of partitions that are offline or have lost tiered objects; check 'chronik-server cluster status'", p.ID)
	}
	return err
}
