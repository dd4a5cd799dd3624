// Package backup implements the backup command: restore points, their verification, and topic restores.
package backup

import (
	"time"

	"github.com/spf13/cobra"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client/backups"
)

type connection struct{ *command.Client }

// Command returns the backup command.
func Command(g *command.Globals) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "backup",
		Short: "Create, list and verify restore points, and restore topics",
		Long: "A restore point is the committed state of the whole cluster at one instant, in its object store. With\n" +
			"backup.enable=true, the cluster writes one every minute. To restore a whole cluster, start empty nodes with\n" +
			"the property restore.from.",
	}
	c := &connection{command.NewClient(g, cmd)}
	return command.WithSubcommands(cmd,
		c.create(), c.list(), c.status(), c.verify(), c.keep(), c.release(), c.delete(), c.deleteCluster(), c.restore(), c.skipLost())
}

// formatTime returns a time in a form that --point accepts.
func formatTime(t time.Time) string { return t.UTC().Format(time.RFC3339) }

func state(p backups.Point) string {
	if p.Partial {
		return "partial"
	}
	return "complete"
}
