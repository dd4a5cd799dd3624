// Package purge deletes all objects of a cluster that no longer exists. Nothing else ever deletes them, because only a
// cluster's own sweeper expires its points.
//
// The store has no proof that a cluster is gone, so a Plan lists the evidence against it (obstacles.go).
package purge

import (
	"context"
	"fmt"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/chronik-stream/chronik/internal/backup/point"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/tier"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
)

const parallelDeletes = 16

// Options select the cluster to delete.
type Options struct {
	Store   objectstore.Store
	Cluster string
	// Caller is the cluster that deletes. It must have checked that it reads no objects of Cluster itself.
	Caller string
	// Image is the caller's metadata. It may be nil if the caller has no tiered records.
	Image *metadata.Image
	// InactiveFor is how long Cluster must have written nothing. 0 skips the check.
	InactiveFor time.Duration
	DeleteKept  bool
	// IgnoredReaders are clusters that will never continue their copies. InactiveFor applies to them too.
	IgnoredReaders []string
	Now            int64 // in milliseconds
}

// Usage is the number and size of some objects.
type Usage struct{ Objects, Bytes int64 }

// Plan describes the objects of a cluster.
type Plan struct {
	// Backup includes the owner objects, and the objects that the zone relay has left.
	Backup, Tiered Usage
	Points, Kept   int
	// LastWrite is the time of the newest point or owner object, or 0 if it is unknown.
	LastWrite int64
	// Obstacles are the reasons not to delete the objects. Each ends with its remedy.
	Obstacles []string

	o      Options
	points []metadata.BackupPoint
	others map[string]bool // the other clusters in the store

	// partitions are those with tiered objects.
	partitions map[manifest.Partition]bool
	// The roots go first, so that every listed point can be restored. The objects that identify the cluster go last, so
	// that an interrupted deletion can be repeated.
	roots, contents, identity []string
}

// New lists the whole store, because clusters without restore points have no other index. It changes nothing.
func New(ctx context.Context, o Options) (*Plan, error) {
	p := &Plan{o: o, others: map[string]bool{}, partitions: map[manifest.Partition]bool{}}
	for info, err := range o.Store.List(ctx, "") {
		if err != nil {
			return nil, err
		}
		p.add(info)
	}
	p.Kept = len(point.KeptAmong(o.Cluster, p.contents)) // also those whose roots are lost
	for _, name := range p.points {
		p.LastWrite = max(p.LastWrite, name.Time)
	}
	if p.Points = len(p.points); p.Empty() {
		return p, nil
	}
	return p, p.findObstacles(ctx)
}

// add ignores keys of other forms, because another remote.storage.url may end in the cluster's ID.
func (p *Plan) add(info objectstore.Info) {
	key, cluster, usage := info.Key, p.o.Cluster, &p.Backup
	identified, isIdentity := tier.ParseOwnerKey(key)
	if !isIdentity {
		identified, isIdentity = point.ParseClusterKey(key)
	}
	if isIdentity && identified != cluster {
		p.others[identified] = true
		return
	}
	name, isBelow := strings.CutPrefix(key, manifest.ClusterPrefix(cluster))
	relayed, isRelayed := strings.CutPrefix(key, manifest.RelayPrefix(cluster))
	if !isIdentity && !isBelow && !isRelayed {
		return
	}
	root, isRoot := point.ParseRootKey(cluster, key)
	id, _, _, isTiered := manifest.ParseKey(cluster, manifest.TrimSuffix(key))
	switch {
	case isIdentity:
		p.identity = append(p.identity, key)
	case isRoot:
		p.roots, p.points = append(p.roots, key), append(p.points, root)
	case isTiered:
		p.contents, usage, p.partitions[id] = append(p.contents, key), &p.Tiered, true
	case strings.HasPrefix(name, "backup/"), strings.HasPrefix(name, "brokers/"), isRelayed && !strings.Contains(relayed, "/"):
		p.contents = append(p.contents, key)
	default:
		return
	}
	usage.Objects++
	usage.Bytes += info.Size
}

// Empty reports whether the store has no object of the cluster.
func (p *Plan) Empty() bool { return p.Backup.Objects+p.Tiered.Objects == 0 }

// Execute deletes the objects, regardless of the obstacles. It stops at the first failure.
func (p *Plan) Execute(ctx context.Context) error {
	for _, keys := range [][]string{p.roots, p.contents, p.identity} {
		workers, stage := errgroup.WithContext(ctx)
		workers.SetLimit(parallelDeletes)
		for _, key := range keys {
			workers.Go(func() error {
				if err := stage.Err(); err != nil {
					return err
				}
				if err := p.o.Store.Delete(stage, key); err != nil {
					return fmt.Errorf("delete %s: %w", key, err)
				}
				return nil
			})
		}
		if err := workers.Wait(); err != nil {
			return err
		}
	}
	return nil
}
