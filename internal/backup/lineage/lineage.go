// Package lineage describes the clusters that have restore points in a store, and which was restored from which. It
// needs no cluster, and writes nothing.
package lineage

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/backup/archive"
	"github.com/chronik-stream/chronik/internal/backup/point"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

// originAttempts is the number of points that are tried for a cluster's origin, which all of them record.
const originAttempts = 4

// Cluster summarizes the points of one cluster.
type Cluster struct {
	ID             string
	Points         int
	Oldest, Newest metadata.BackupPoint
	// Origin is zero if the cluster was not restored from a backup, or if Unreadable is set.
	Origin point.Origin
	// Unreadable states why the origin is unknown.
	Unreadable string
}

// List returns the clusters that have points in a store, sorted by ID.
func List(ctx context.Context, store objectstore.Store) ([]Cluster, error) {
	ids, err := archive.Clusters(ctx, store)
	if err != nil {
		return nil, err
	}
	return Describe(ctx, store, ids...)
}

// Describe returns those of the named clusters that have points in a store.
func Describe(ctx context.Context, store objectstore.Store, ids ...string) (clusters []Cluster, err error) {
	for _, id := range ids {
		a := archive.New(store, id)
		points, err := a.Points(ctx)
		if err != nil {
			return nil, err
		}
		if len(points) == 0 {
			continue
		}
		c := Cluster{ID: id, Points: len(points), Oldest: points[0], Newest: points[len(points)-1]}
		for _, p := range slices.Backward(points[max(len(points)-originAttempts, 0):]) {
			c.Origin, err = readOrigin(ctx, a, p)
			if err == nil {
				break
			}
		}
		if err != nil {
			c.Unreadable = strings.ToValidUTF8(err.Error(), "?")
		}
		clusters = append(clusters, c)
	}
	return clusters, ctx.Err()
}

// StoredOrigin returns the origin in a cluster's newest intact point. It is zero if the cluster has no such point.
func StoredOrigin(ctx context.Context, a *archive.Archive) (point.Origin, error) {
	points, err := a.Points(ctx)
	if err != nil {
		return point.Origin{}, err
	}
	for _, p := range slices.Backward(points) {
		origin, err := readOrigin(ctx, a, p)
		if !archive.IsFault(err) {
			return origin, err
		}
	}
	return point.Origin{}, nil
}

// readOrigin falls back to the index, which is much larger, for the roots of release 0.4.0.
func readOrigin(ctx context.Context, a *archive.Archive, p metadata.BackupPoint) (point.Origin, error) {
	root, err := a.Root(ctx, p)
	if err != nil {
		return point.Origin{}, err
	}
	if root.Writer != nil {
		return root.Writer.Origin, nil
	}
	index, err := a.Load(ctx, p)
	if err != nil {
		return point.Origin{}, err
	}
	img, err := index.Image()
	if err != nil {
		return point.Origin{}, err
	}
	return point.OriginOf(img), nil
}

// Descendants returns the clusters that were restored from a cluster, directly or through others of the list, the most
// recently active first. A cluster with an unknown origin may be one, and is included.
func Descendants(clusters []Cluster, of string) (found []Cluster) {
	family := map[string]bool{of: true}
	for grown := true; grown; {
		grown = false
		for _, c := range clusters {
			if !family[c.ID] && (family[c.Origin.Cluster] || c.Unreadable != "") {
				family[c.ID], grown = true, true
				found = append(found, c)
			}
		}
	}
	slices.SortStableFunc(found, func(a, b Cluster) int { return cmp.Compare(b.Newest.Time, a.Newest.Time) })
	return found
}

// DescribeOrigin returns a phrase about the origin, which is empty if the cluster was not restored.
func (c Cluster) DescribeOrigin() string {
	switch o := c.Origin; {
	case c.Unreadable != "":
		return "unknown origin: " + c.Unreadable
	case o.Cluster != "":
		return fmt.Sprintf("restored from point %d of %s at %s", o.ID, o.Cluster, point.FormatTime(metadata.BackupPoint{Time: o.Time}))
	}
	return ""
}

// String returns the ID, and what an operator needs to recognize the cluster.
func (c Cluster) String() string {
	details := "newest point at " + point.FormatTime(c.Newest)
	if origin := c.DescribeOrigin(); origin != "" {
		details += ", " + origin
	}
	return fmt.Sprintf("%s (%s)", c.ID, details)
}

// Join returns clusters as a part of a message.
func Join(clusters []Cluster) string {
	var parts []string
	for _, c := range clusters {
		parts = append(parts, c.String())
	}
	return strings.Join(parts, ", ")
}

// Message returns the cluster in the form of responses.
func (c Cluster) Message() *adminv1.BackupCluster {
	describe := func(p metadata.BackupPoint) *adminv1.RestorePoint {
		return &adminv1.RestorePoint{Id: p.ID, Time: p.Time, Partial: p.Partial}
	}
	return &adminv1.BackupCluster{
		Id: c.ID, Points: int32(c.Points), Oldest: describe(c.Oldest), Newest: describe(c.Newest), Error: c.Unreadable,
		OriginStore: c.Origin.Store, OriginCluster: c.Origin.Cluster, OriginPoint: c.Origin.ID, OriginTime: c.Origin.Time,
	}
}

// ClusterOf is the inverse of Cluster.Message, except for the nonces of the points.
func ClusterOf(m *adminv1.BackupCluster) Cluster {
	name := func(p *adminv1.RestorePoint) metadata.BackupPoint {
		return metadata.BackupPoint{Cluster: m.GetId(), ID: p.GetId(), Time: p.GetTime(), Partial: p.GetPartial()}
	}
	return Cluster{
		ID: m.GetId(), Points: int(m.GetPoints()), Oldest: name(m.GetOldest()), Newest: name(m.GetNewest()), Unreadable: m.GetError(),
		Origin: point.Origin{Store: m.GetOriginStore(), Cluster: m.GetOriginCluster(), ID: m.GetOriginPoint(), Time: m.GetOriginTime()},
	}
}
