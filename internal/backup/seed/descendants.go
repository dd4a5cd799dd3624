package seed

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/chronik-stream/chronik/internal/backup/lineage"
	"github.com/chronik-stream/chronik/internal/backup/point"
	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/metadata"
)

// The restore properties usually outlive the restore. If the restored cluster loses its disks too, they still select the
// point of the first restore, and everything since would be lost. The store cannot tell that from a drill, so the operator
// decides. The exception names clusters, so that one that is left in the configuration does not cover the next loss.

// checkDescendants returns an error if a cluster that was restored from the same source has points.
func checkDescendants(ctx context.Context, o Options, selected metadata.BackupPoint) error {
	ignoreAll := slices.Contains(o.IgnoredClusters, config.AllClusters)
	clusters, locations, err := relatives(ctx, o)
	if err != nil && !ignoreAll {
		return fmt.Errorf("cannot check for newer restore points: %w; to restore without that check, set %s=%s",
			err, config.RestoreIgnoreClusters, config.AllClusters)
	}
	ignored := func(c lineage.Cluster) bool { return ignoreAll || slices.Contains(o.IgnoredClusters, c.ID) }
	for _, c := range clusters {
		// The same number may name an early point of the restored cluster.
		if c.ID == selected.Cluster && o.Point == strconv.FormatInt(c.Origin.ID, 10) && c.Newest.Time > selected.Time && !ignored(c) {
			return fmt.Errorf("restore.point=%s seems to be left from the restore of cluster %s; to restore its newest point, remove "+
				"restore.point; to restore its point %s, add %s to %s", o.Point, c, o.Point, c.ID, config.RestoreIgnoreClusters)
		}
	}
	// The times do not matter: a source that has kept running has newer points, which lack the descendant's records.
	descendants := lineage.Descendants(clusters, selected.Cluster)
	if others := slices.DeleteFunc(slices.Clone(descendants), ignored); len(others) > 0 {
		err := descendantsError(selected, others, locations)
		if o.SeparateEndpoint {
			return fmt.Errorf("%w; to restore a backup from %s, also remove restore.endpoint.url and the source's other access "+
				"properties", err, config.StoreURL)
		}
		return err
	}
	for _, c := range descendants {
		o.Logger.Warn("not restoring the points of a cluster that was restored from the same source", "store", locations[c.ID],
			"cluster_id", c.ID, "newest_point", c.Newest.ID, "time", point.FormatTime(c.Newest))
	}
	return nil
}

// descendantsError advises no cluster among several, because the one with the newest point may be a drill.
func descendantsError(selected metadata.BackupPoint, descendants []lineage.Cluster, locations map[string]string) error {
	var choices, ids []string
	for _, c := range descendants {
		choices = append(choices, fmt.Sprintf("restore.from=%s and restore.cluster.id=%s", locations[c.ID], c.ID))
		ids = append(ids, c.ID)
	}
	which, backup := "backup of cluster", "that backup"
	if len(descendants) > 1 {
		which, backup = "backups of the clusters", "the one that has served your applications"
	}
	return fmt.Errorf("point %d of cluster %s (%s) lacks the records in the %s %s; to restore %s, set %s, and remove restore.point; "+
		"to restore this point anyway, as in a drill, add %s to %s", selected.ID, selected.Cluster, point.FormatTime(selected),
		which, lineage.Join(descendants), backup, strings.Join(choices, ", or "), strings.Join(ids, ","), config.RestoreIgnoreClusters)
}

// relatives returns the clusters in the source and in the node's own store, and the location of each. A cluster that is in
// both counts where it has the newer point.
func relatives(ctx context.Context, o Options) (clusters []lineage.Cluster, locations map[string]string, err error) {
	if clusters, err = lineage.List(ctx, o.Store); err != nil {
		return nil, nil, fmt.Errorf("list the backups in %s: %w", o.Source, err)
	}
	locations = map[string]string{}
	for _, c := range clusters {
		locations[c.ID] = o.Source.Location()
	}
	if o.Own == nil {
		return clusters, locations, nil
	}
	own, err := lineage.List(ctx, o.Own)
	if err != nil {
		return clusters, locations, fmt.Errorf("list the backups in %s: %w", o.OwnLocation, err)
	}
	for _, c := range own {
		switch i := slices.IndexFunc(clusters, func(known lineage.Cluster) bool { return known.ID == c.ID }); {
		case i < 0:
			clusters, locations[c.ID] = append(clusters, c), o.OwnLocation
		case c.Newest.Time > clusters[i].Newest.Time:
			clusters[i], locations[c.ID] = c, o.OwnLocation
		}
	}
	return clusters, locations, nil
}
