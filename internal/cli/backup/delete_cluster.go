package backup

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/backup/lineage"
	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/backups"
	"github.com/chronik-stream/chronik/internal/platform/text"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

// purgeTimeout replaces the default --timeout for requests that list the whole store. It is the most that kgo permits.
const purgeTimeout = 15 * time.Minute

// purged is the result of backup delete-cluster.
type purged struct {
	ClusterID     string         `json:"clusterId"`
	Deleted       bool           `json:"deleted"`
	Backup        *storedCluster `json:"backup"` // nil if the cluster has no points
	KeptPoints    int32          `json:"keptPoints"`
	BackupObjects int64          `json:"backupObjects"`
	BackupBytes   int64          `json:"backupBytes"`
	TieredObjects int64          `json:"tieredObjects"`
	TieredBytes   int64          `json:"tieredBytes"`
	LastWrite     *time.Time     `json:"lastWrite"` // nil if it is unknown
	Obstacles     []string       `json:"obstacles"`
	DroppedTopics int32          `json:"droppedTopics"` // by this cluster's restore, so that the objects may be their only copy

	origin string
}

func (c *connection) deleteCluster() *cobra.Command {
	var dryRun, yes, deleteKept bool
	var inactiveFor time.Duration
	var ignoredReaders []string
	cmd := &cobra.Command{
		Use:   "delete-cluster CLUSTER-ID",
		Short: "Delete the restore points and tiered objects of a dead cluster",
		Long: "Deletes all objects of another cluster from this cluster's store, such as those of a lost cluster or a drill.\n" +
			"They never expire otherwise. The command shows them first, and deletes nothing if that cluster may still be\n" +
			"running, or if a cluster in the store or one of its points still needs them. The exit code is then 3.\n\n" +
			"A cluster that was restored into another store is not detected. Check its 'backup status' first.",
		Example: "  chronik-server backup list --clusters\n  chronik-server backup delete-cluster production-1 --dry-run",
		Args:    command.RangeArgs(1, 1, "the ID of a cluster"),
	}
	flags := cmd.Flags()
	flags.BoolVar(&dryRun, "dry-run", false, "show what would be deleted, and change nothing")
	flags.DurationVar(&inactiveFor, "inactive-for", 24*time.Hour, "require that the cluster has written nothing for this `duration`; 0 skips the check")
	flags.BoolVar(&deleteKept, "delete-kept", false, "also delete the points that are exempt from expiry")
	flags.StringSliceVar(&ignoredReaders, "ignore-reader", nil, "ignore the unfinished restore or fork of this permanently stopped `cluster-id`; repeatable")
	flags.BoolVarP(&yes, "yes", "y", false, "do not ask for confirmation")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if inactiveFor < 0 {
			return command.Usagef("--inactive-for %v: must not be negative", inactiveFor)
		}
		req := &adminv1.DeleteClusterBackupsRequest{
			ClusterId: args[0], InactiveMs: inactiveFor.Milliseconds(), DeleteKept: deleteKept, IgnoredReaders: ignoredReaders, DryRun: true,
		}
		preview, err := c.purge(cmd, req)
		if err != nil {
			return err
		}
		if preview.DroppedTopics > 0 {
			c.Warn(fmt.Sprintf("these objects may have the only copy of %s that this cluster's restore dropped; "+
				"'chronik-server backup status' has the details", client.Plural(int(preview.DroppedTopics), "topic")))
		}
		if dryRun || len(preview.Obstacles) > 0 {
			return c.printPurged(preview)
		}
		if !yes {
			question := fmt.Sprintf("delete cluster %s from the store: %s?", preview.ClusterID, preview.summary())
			if err := c.Confirm(cmd.Context(), question); err != nil {
				return err
			}
		}
		req.DryRun, c.Alters = false, true
		result, err := c.purge(cmd, req)
		if err != nil {
			return err
		}
		return c.printPurged(result)
	}
	return cmd
}

func (c *connection) purge(cmd *cobra.Command, req *adminv1.DeleteClusterBackupsRequest) (p *purged, err error) {
	timeout := purgeTimeout
	if cmd.Flags().Changed("timeout") {
		timeout = min(c.Timeout, purgeTimeout)
	}
	err = c.Run(cmd, true, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		resp, err := backups.DeleteCluster(ctx, c.Kafka, req)
		p = newPurged(req, resp)
		return err
	}, kgo.RequestTimeoutOverhead(purgeTimeout))
	return p, err
}

func newPurged(req *adminv1.DeleteClusterBackupsRequest, r *adminv1.DeleteClusterBackupsResponse) *purged {
	p := &purged{
		ClusterID: req.GetClusterId(), Deleted: !req.GetDryRun(), KeptPoints: r.GetKeptPoints(), Obstacles: client.NonNil(r.GetObstacles()),
		BackupObjects: r.GetBackupObjects(), BackupBytes: r.GetBackupBytes(), TieredObjects: r.GetTieredObjects(), TieredBytes: r.GetTieredBytes(),
		DroppedTopics: r.GetDroppedTopics(),
	}
	if r.GetCluster() != nil {
		cluster := lineage.ClusterOf(r.GetCluster())
		p.Backup, p.origin = new(newStoredCluster(cluster)), cluster.DescribeOrigin()
	}
	if r.GetLastWrite() > 0 {
		p.LastWrite = new(time.UnixMilli(r.GetLastWrite()).UTC())
	}
	return p
}

func (p *purged) summary() string {
	points := "no restore points"
	if b := p.Backup; b != nil {
		points = fmt.Sprintf("%s from %s to %s", client.Plural(b.Points, "restore point"), formatTime(b.Oldest.Time), formatTime(b.Newest.Time))
	}
	if p.KeptPoints > 0 {
		points += fmt.Sprintf(", %d of them kept", p.KeptPoints)
	}
	return fmt.Sprintf("%s (%s), and %s (%s)", points, text.FormatBytes(p.BackupBytes),
		client.Plural(p.TieredObjects, "tiered object"), text.FormatBytes(p.TieredBytes))
}

func (c *connection) printPurged(p *purged) error {
	err := c.Print(command.Result{Value: p, Names: []string{p.ClusterID}, Table: p.table})
	if err == nil && len(p.Obstacles) > 0 {
		return command.Exit(command.ExitUnhealthy)
	}
	return err
}

func (p *purged) table(t *command.Table) {
	if p.Deleted {
		t.Line("deleted cluster %s: %s", p.ClusterID, p.summary())
		return
	}
	t.Line("cluster %s has %s", p.ClusterID, p.summary())
	if p.origin != "" {
		t.Line("origin: %s", p.origin)
	}
	if p.LastWrite != nil {
		t.Line("last write: %s", formatTime(*p.LastWrite))
	}
	if len(p.Obstacles) == 0 {
		t.Line("nothing was deleted; run the command without --dry-run to delete these objects")
		return
	}
	t.Line("nothing was deleted, because:")
	for _, obstacle := range p.Obstacles {
		t.Line("  %s", obstacle)
	}
}
