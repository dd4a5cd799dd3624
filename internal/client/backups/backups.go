// Package backups creates, lists, keeps and deletes the restore points of a running cluster.
package backups

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/health"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

// Point is a restore point.
type Point struct {
	ID      int64     `json:"id"`
	Time    time.Time `json:"time"`
	Partial bool      `json:"partial"`
}

// PointOf converts a point of a response, which may be nil.
func PointOf(p *adminv1.RestorePoint) *Point {
	if p == nil {
		return nil
	}
	return &Point{p.GetId(), time.UnixMilli(p.GetTime()).UTC(), p.GetPartial()}
}

// Entry is a point in a listing.
type Entry struct {
	Point
	Topics          int32 `json:"topics"` // including internal topics
	Partitions      int32 `json:"partitions"`
	StalePartitions int32 `json:"stalePartitions"` // they have the state of an earlier point
	Bytes           int64 `json:"bytes"`           // of the records, most of which the points share
	// NeedsSource means that the point refers to tiered objects of the cluster that its own was restored or forked from.
	NeedsSource bool   `json:"needsSource"`
	Kept        bool   `json:"kept"`            // it is exempt from thinning and expiry
	Error       string `json:"error,omitempty"` // why the point's root object is unreadable
}

// Listing is the points of one cluster.
type Listing struct {
	Points []Entry // the oldest first
	Total  int     // before the limit was applied
	// Clusters lists the clusters that have points in the store, if the requested one has none.
	Clusters []*adminv1.BackupCluster
}

// List returns the newest points of a cluster in the store: all for limit 0, and those of the responding cluster for "".
func List(ctx context.Context, cl kmsg.Requestor, cluster string, limit int32) (Listing, error) {
	list := &adminv1.ListBackupsRequest{ClusterId: cluster, Limit: limit}
	resp, err := client.Call(ctx, cl, &adminv1.Request{Operation: &adminv1.Request_ListBackups{ListBackups: list}})
	listed := resp.GetListBackups()
	l := Listing{Total: int(listed.GetTotal()), Clusters: listed.GetClusters()}
	for _, p := range listed.GetPoints() {
		l.Points = append(l.Points, Entry{
			Point: *PointOf(p), Topics: p.GetTopics(), Partitions: p.GetPartitions(), StalePartitions: p.GetStalePartitions(),
			Bytes: p.GetBytes(), NeedsSource: p.GetBorrows(), Kept: p.GetKept(), Error: p.GetError(),
		})
	}
	return l, err
}

// Clusters returns the clusters that have points in the store of the responding cluster.
func Clusters(ctx context.Context, cl kmsg.Requestor) ([]*adminv1.BackupCluster, error) {
	list := &adminv1.ListBackupsRequest{Clusters: true, Limit: 1}
	resp, err := client.Call(ctx, cl, &adminv1.Request{Operation: &adminv1.Request_ListBackups{ListBackups: list}})
	listed := resp.GetListBackups()
	if listed.GetTotal() > 0 || len(listed.GetClusterIds()) > len(listed.GetClusters()) { // the broker has ignored the field
		return nil, client.ErrUnsupported
	}
	return listed.GetClusters(), err
}

// Keep exempts a point of the responding cluster from thinning and expiry.
func Keep(ctx context.Context, cl kmsg.Requestor, id int64) error {
	_, err := client.Call(ctx, cl, &adminv1.Request{Operation: &adminv1.Request_KeepBackup{KeepBackup: &adminv1.KeepBackupRequest{Id: id}}})
	return err
}

// Release lets a kept point expire.
func Release(ctx context.Context, cl kmsg.Requestor, id int64) error {
	_, err := client.Call(ctx, cl, &adminv1.Request{Operation: &adminv1.Request_ReleaseBackup{ReleaseBackup: &adminv1.ReleaseBackupRequest{Id: id}}})
	return err
}

// DeleteCluster deletes the objects of another cluster, or previews that. It sets the request's timeout from ctx.
func DeleteCluster(ctx context.Context, cl kmsg.Requestor, req *adminv1.DeleteClusterBackupsRequest) (*adminv1.DeleteClusterBackupsResponse, error) {
	req.TimeoutMs = client.MillisLeft(ctx)
	resp, err := client.Call(ctx, cl, &adminv1.Request{Operation: &adminv1.Request_DeleteClusterBackups{DeleteClusterBackups: req}})
	return resp.GetDeleteClusterBackups(), err
}

// Delete deletes a point of the responding cluster.
func Delete(ctx context.Context, cl kmsg.Requestor, id int64) error {
	_, err := client.Call(ctx, cl, &adminv1.Request{Operation: &adminv1.Request_DeleteBackup{DeleteBackup: &adminv1.DeleteBackupRequest{Id: id}}})
	return err
}

const (
	// createWait is how long one request waits for the point, and so the interval between reports of progress.
	createWait = 2 * time.Second
	// createPause keeps a broker that times out immediately from causing a busy loop.
	createPause = 100 * time.Millisecond
)

// Created is a new point. Its fields are those of Entry.
type Created struct {
	Point
	NeedsSource bool `json:"needsSource"`
	Kept        bool `json:"kept"`
}

// Create returns a point that has everything that was committed before the call. Until there is one, it passes the
// state of the backups to waiting.
func Create(ctx context.Context, cl kmsg.Requestor, waiting func(*adminv1.BackupStatusResponse)) (*Created, error) {
	first, err := health.BackupStatus(ctx, cl)
	if err != nil {
		return nil, err
	}
	create := &adminv1.CreateBackupRequest{TimeoutMs: int32(createWait.Milliseconds())}
	// The schedule writes partial points during a long upload. Those up to this ID may lack only its records.
	var premature int64
	for previous := first; ; {
		resp, err := client.Call(ctx, cl, &adminv1.Request{Operation: &adminv1.Request_CreateBackup{CreateBackup: create}})
		if p := resp.GetCreateBackup().GetPoint(); err == nil && p != nil {
			return &Created{Point: *PointOf(p), NeedsSource: p.GetBorrows()}, nil
		}
		if !errors.Is(err, kerr.RequestTimedOut) {
			return nil, cmp.Or(err, client.ErrUnsupported)
		}
		status, err := health.BackupStatus(ctx, cl)
		if err != nil {
			return nil, err
		}
		p := status.GetNewest()
		if p.GetPartial() && max(previous.GetBacklogBytes(), status.GetBacklogBytes()) > 0 {
			premature = p.GetId()
		}
		previous = status
		// If each point takes longer than a request waits, only the status shows that one has been written.
		if p.GetId() > max(first.GetNewest().GetId(), premature) && p.GetTime() > first.GetNow() {
			if created := listed(ctx, cl, p.GetId()); created != nil {
				return created, nil
			}
		}
		waiting(status)
		if err := clock.Sleep(ctx, createPause); err != nil {
			return nil, err
		}
	}
}

// listed returns the newest point if the store has it and its ID is at least id, and nil otherwise. The status alone is no
// evidence, because it names the committed point while the store does not respond.
func listed(ctx context.Context, cl kmsg.Requestor, id int64) *Created {
	listing, err := List(ctx, cl, "", 1)
	if err != nil || len(listing.Points) == 0 {
		return nil
	}
	p := listing.Points[0]
	if p.ID < id || p.Error != "" {
		return nil
	}
	return &Created{Point: p.Point, NeedsSource: p.NeedsSource}
}
