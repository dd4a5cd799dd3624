package seed

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"github.com/chronik-stream/chronik/internal/backup/archive"
	"github.com/chronik-stream/chronik/internal/backup/lineage"
	"github.com/chronik-stream/chronik/internal/backup/point"
	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore"
)

// Options select a restore point.
type Options struct {
	config.Restore
	// Store is the store at Restore.Source.
	Store objectstore.Store
	// NewClusterID is cluster.id. If it is empty, the restored cluster gets a generated id.
	NewClusterID string
	// Own is the store at OwnLocation, to which the restored cluster writes. It is nil if that is Store, or if there is none.
	Own         objectstore.Store
	OwnLocation string
	// SeparateEndpoint means that restore.endpoint.url does not lead to Own.
	SeparateEndpoint bool
	// Given reports whether the node's static configuration has a property.
	Given  func(name string) bool
	Now    int64 // in milliseconds
	Logger *slog.Logger
}

// Point is a restore point whose partitions have yet to be placed.
type Point struct {
	name  metadata.BackupPoint
	store string // the location
	index *point.Index
	image *metadata.Image
	log   *slog.Logger
	// inherited has the static settings of the source that the new cluster gets as dynamic ones.
	inherited map[string]string
	// age is the number of seconds since the source's oldest point. It grows with each restore of a lost source.
	age int64
}

// Load selects a point and reads its index.
func Load(ctx context.Context, o Options) (*Point, error) {
	o.Store = patient{o.Store, o.Logger}
	selector, err := point.ParseSelector(o.Point)
	if err != nil {
		return nil, fmt.Errorf("invalid restore.point: %w", err)
	}
	cluster, err := selectCluster(ctx, o)
	if err != nil {
		return nil, err
	}
	a := archive.New(o.Store, cluster)
	points, err := a.Points(ctx)
	if err != nil {
		return nil, fmt.Errorf("list the restore points in %s: %w", o.Source, err)
	}
	candidates, err := selector.Candidates(points, o.AllowPartial)
	if errors.Is(err, point.ErrPartial) {
		return nil, fmt.Errorf("%w; select another point, or set restore.allow.partial=true", err)
	} else if err != nil {
		return nil, err
	}
	if err := checkDescendants(ctx, o, candidates[0]); err != nil {
		return nil, err
	}
	withPartial, _ := selector.Candidates(points, true) // they include candidates
	if !o.AllowPartial {
		if err := checkSkipped(ctx, a, candidates[0], withPartial); err != nil {
			return nil, err
		}
	}
	p := &Point{name: candidates[0], store: o.Source.Location(), log: o.Logger, age: max(o.Now-points[0].Time, 0) / 1000}
	// An unreadable point is not skipped: only the operator can accept the loss that an earlier one means.
	if err := p.read(ctx, a, o.Given); errors.Is(err, point.ErrNewer) {
		return nil, fmt.Errorf("point %d: %w", p.name.ID, err)
	} else if err != nil {
		return nil, fmt.Errorf("point %d: %w; 'chronik-server backup verify' checks the points, and restore.point selects another one", p.name.ID, err)
	}
	p.log.Info("selected restore point", "store", p.store, "source_cluster_id", cluster, "point", p.name.ID, "time", point.FormatTime(p.name), "partial", p.name.Partial)
	if newest := withPartial[0]; newest != p.name {
		p.log.Warn("skipped newer partial restore points", "newest_point", newest.ID, "time", point.FormatTime(newest),
			"advice", "to use them, restore again on empty nodes with restore.allow.partial=true")
	}
	return p, nil
}

// checkSkipped leaves the choice between a complete point and a later one that lacks only tiered records to the operator.
func checkSkipped(ctx context.Context, a *archive.Archive, complete metadata.BackupPoint, points []metadata.BackupPoint) error {
	current, err := a.CurrentAfter(ctx, complete, points)
	if err != nil {
		return fmt.Errorf("check the partial points after point %d: %w", complete.ID, err)
	}
	if len(current) == 0 {
		return nil
	}
	return fmt.Errorf("point %d (%s) is newer than the last complete point, and is partial only because tiered records are lost; "+
		"set restore.allow.partial=true to keep the newer records, or restore.point=%d to return to %s",
		current[0].ID, point.FormatTime(current[0]), complete.ID, point.FormatTime(complete))
}

func selectCluster(ctx context.Context, o Options) (string, error) {
	clusters, err := archive.Clusters(ctx, o.Store)
	if err == nil && o.Cluster != "" && !slices.Contains(clusters, o.Cluster) { // a copy of its directory lacks the marker
		var points []metadata.BackupPoint
		if points, err = archive.New(o.Store, o.Cluster).Points(ctx); len(points) > 0 {
			clusters = append(clusters, o.Cluster)
		}
	}
	switch {
	case err != nil:
		return "", fmt.Errorf("list the backups in %s: %w", o.Source, err)
	case len(clusters) == 0:
		return "", fmt.Errorf("%s has no restore points; set restore.from to the remote.storage.url of the cluster that was backed up; "+
			"if the store lacks %s, also set restore.cluster.id", o.Source, point.ClustersPrefix)
	case slices.Contains(clusters, o.NewClusterID):
		return "", fmt.Errorf("cluster.id=%s is the ID of a cluster that has backups in %s, and a restored cluster needs a new ID; "+
			"remove or change cluster.id", o.NewClusterID, o.Source)
	case slices.Contains(clusters, o.Cluster):
		return o.Cluster, nil
	case o.Cluster == "" && len(clusters) == 1:
		return clusters[0], nil
	}
	described, err := lineage.Describe(ctx, o.Store, clusters...)
	if err != nil {
		return "", fmt.Errorf("list the backups in %s: %w", o.Source, err)
	}
	reason := "backups of several clusters"
	if o.Cluster != "" {
		reason = "no restore points of cluster " + o.Cluster
	}
	return "", fmt.Errorf("%s has %s; set restore.cluster.id to one of %s", o.Source, reason, lineage.Join(described))
}

func (p *Point) read(ctx context.Context, a *archive.Archive, given func(string) bool) (err error) {
	writer, err := a.Writer(ctx, p.name) // this also fails if the root has a newer format than the index
	if errors.Is(err, point.ErrCorrupt) {
		p.log.Warn("cannot read the source's static defaults from the restore point", "error", err,
			"advice", "set log.cleanup.policy, log.retention.ms, log.retention.bytes and backup.enable as they were in the source")
	} else if err != nil {
		return err
	}
	p.inherited = inheritedSettings(writer, given)
	if p.index, err = a.Load(ctx, p.name); err != nil {
		return err
	}
	p.image, err = p.index.Image()
	return err
}

// Brokers returns the number of brokers that the source had.
func (p *Point) Brokers() int { return len(p.image.DataBrokers()) }
