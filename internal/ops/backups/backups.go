// Package backups creates, lists and deletes the restore points of a running cluster.
package backups

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/ops"
	"github.com/chronik-stream/chronik/internal/ops/envelope"
	"github.com/chronik-stream/chronik/internal/ops/health"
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
	Error       string `json:"error,omitempty"` // why the point's root object is unreadable
}

// Listing is the points of one cluster.
type Listing struct {
	Points []Entry // the oldest first
	Total  int     // before the limit was applied
	// Clusters lists the clusters that have points in the store, if the requested one has none.
	Clusters []string
}

// List returns the newest points of a cluster in the store: all for limit 0, and those of the responding cluster for "".
func List(ctx context.Context, cl kmsg.Requestor, cluster string, limit int32) (Listing, error) {
	list := &adminv1.ListBackupsRequest{ClusterId: cluster, Limit: limit}
	resp, err := envelope.Call(ctx, cl, &adminv1.Request{Operation: &adminv1.Request_ListBackups{ListBackups: list}})
	listed := resp.GetListBackups()
	l := Listing{Total: int(listed.GetTotal()), Clusters: listed.GetClusterIds()}
	for _, p := range listed.GetPoints() {
		l.Points = append(l.Points, Entry{
			Point: *PointOf(p), Topics: p.GetTopics(), Partitions: p.GetPartitions(), StalePartitions: p.GetStalePartitions(),
			Bytes: p.GetBytes(), NeedsSource: p.GetBorrows(), Error: p.GetError(),
		})
	}
	return l, err
}

// Delete deletes a point of the responding cluster.
func Delete(ctx context.Context, cl kmsg.Requestor, id int64) error {
	_, err := envelope.Call(ctx, cl, &adminv1.Request{Operation: &adminv1.Request_DeleteBackup{DeleteBackup: &adminv1.DeleteBackupRequest{Id: id}}})
	return err
}

const (
	// createWait is how long one request waits for the point, and so the interval between reports of progress.
	createWait = 2 * time.Second
	// createPause keeps a broker that times out immediately from causing a busy loop.
	createPause = 100 * time.Millisecond
)

// Create returns a point that has everything that was committed before the call. Until there is one, it passes the
// state of the backups to waiting.
func Create(ctx context.Context, cl kmsg.Requestor, waiting func(*adminv1.BackupStatusResponse)) (*Point, error) {
	first, err := health.BackupStatus(ctx, cl)
	if err != nil {
		return nil, err
	}
	create := &adminv1.CreateBackupRequest{TimeoutMs: int32(createWait.Milliseconds())}
	for {
		resp, err := envelope.Call(ctx, cl, &adminv1.Request{Operation: &adminv1.Request_CreateBackup{CreateBackup: create}})
		if !errors.Is(err, kerr.RequestTimedOut) {
			return PointOf(resp.GetCreateBackup().GetPoint()), err
		}
		status, err := health.BackupStatus(ctx, cl)
		if err != nil {
			return nil, err
		}
		// If each point takes longer than a request waits, only the status shows that one has been written.
		if p := status.GetNewest(); p.GetId() > first.GetNewest().GetId() && p.GetTime() > first.GetNow() {
			return PointOf(p), nil
		}
		waiting(status)
		if err := ops.Sleep(ctx, createPause); err != nil {
			return nil, err
		}
	}
}
