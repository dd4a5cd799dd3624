package backup

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/backups"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/text"
)

func (c *connection) list() *cobra.Command {
	var store storeFlags
	var limit int32
	var clusters bool
	cmd := &cobra.Command{
		Use:     "list",
		Aliases: []string{"ls"},
		Short:   "List restore points",
		Long: "Lists restore points, the oldest first. SIZE is that of the records, most of which the points share.\n" +
			"With --clusters, it lists the clusters that have points in the store, and what each was restored from.\n\n" +
			"With --store, or with --config and no --bootstrap-server, the command needs no cluster.\n" + storeHelp,
		Example: "  chronik-server backup list --limit 10\n  chronik-server backup list --store s3://example-history/kafka -o remote.storage.region=eu-west-1",
		Args:    command.NoArgs,
	}
	store.add(cmd)
	cmd.Flags().Int32Var(&limit, "limit", 0, "list only the newest `n` points")
	cmd.Flags().BoolVar(&clusters, "clusters", false, "list the clusters that have points in the store")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if err := command.Filled(cmd, "store", "from"); err != nil {
			return err
		}
		if limit < 0 {
			return command.Usagef("--limit %d: must not be negative", limit)
		}
		if clusters && (limit > 0 || store.cluster != "") {
			return command.Usagef("--clusters cannot be combined with --from or --limit")
		}
		offline := store.url != "" || c.File != "" && !cmd.Flags().Changed("bootstrap-server")
		if clusters {
			return c.listClusters(cmd, store.url, offline)
		}
		if offline {
			return c.withStore(cmd, store, func(ctx context.Context, s storedPoints) error { return c.listStored(ctx, s, int(limit)) })
		}
		return c.Run(cmd, false, func(ctx context.Context) error {
			listing, err := backups.List(ctx, c.Kafka, store.cluster, limit)
			switch {
			case err != nil:
				return err
			case listing.Total == 0 && store.cluster != "":
				return command.NotFoundf("cluster %q has no restore points in the store%s", store.cluster, otherClusters(clustersOf(listing.Clusters)))
			case listing.Total == 0:
				c.Notef("this cluster has no restore points%s", otherClusters(clustersOf(listing.Clusters)))
			}
			return c.printListing(listing)
		})
	}
	return cmd
}

func pointOf(p metadata.BackupPoint) backups.Point {
	return backups.Point{ID: p.ID, Time: time.UnixMilli(p.Time).UTC(), Partial: p.Partial}
}

func (c *connection) listStored(ctx context.Context, s storedPoints, limit int) error {
	listing, points := backups.Listing{Total: len(s.points)}, s.points
	if limit > 0 {
		points = points[max(0, len(points)-limit):]
	}
	kept, err := s.Kept(ctx)
	if err != nil {
		return err
	}
	for _, root := range s.Summaries(ctx, points) {
		entry := backups.Entry{
			Point: pointOf(root.BackupPoint), Topics: root.Topics, Partitions: root.Partitions, StalePartitions: root.Stale,
			Bytes: root.Bytes, NeedsSource: root.Borrows, Kept: kept.Has(root.BackupPoint),
		}
		if root.Err != nil {
			entry.Error = root.Err.Error()
		}
		listing.Points = append(listing.Points, entry)
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	return c.printListing(listing)
}

func (c *connection) printListing(l backups.Listing) error {
	r := command.Result{Value: client.NonNil(l.Points), Table: func(t *command.Table) {
		t.Head("POINT", "TIME", "STATE", "TOPICS", "PARTITIONS", "SIZE", "NOTE")
		for _, p := range l.Points {
			if p.Error != "" {
				t.Row(p.ID, formatTime(p.Time), "unreadable", "-", "-", "-", p.Error)
				continue
			}
			t.Row(p.ID, formatTime(p.Time), state(p.Point), p.Topics, p.Partitions, text.FormatBytes(p.Bytes), note(p))
		}
		if older := l.Total - len(l.Points); older > 0 {
			t.Line("and %s", client.Plural(older, "older point"))
		}
	}}
	for _, p := range l.Points {
		r.Names = append(r.Names, fmt.Sprint(p.ID))
	}
	return c.Print(r)
}

func note(p backups.Entry) string {
	var notes []string
	if p.Kept {
		notes = append(notes, "kept")
	}
	if p.Partial {
		notes = append(notes, client.Plural(p.StalePartitions, "stale partition"))
	}
	if p.NeedsSource {
		notes = append(notes, "needs tiered objects of the source cluster")
	}
	return command.OrDash(strings.Join(notes, "; "))
}
