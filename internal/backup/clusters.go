package backup

import (
	"context"
	"math"
	"strings"
	"time"

	"github.com/chronik-stream/chronik/internal/backup/lineage"
	"github.com/chronik-stream/chronik/internal/backup/purge"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/tier"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

// maxInactiveMillis keeps the period of a request within the range of time.Duration.
const maxInactiveMillis = int64(math.MaxInt64 / time.Millisecond)

// listClusters adds all clusters that have points in the store to a response.
func (m *Manager) listClusters(ctx context.Context, list *adminv1.ListBackupsResponse) error {
	clusters, err := lineage.List(ctx, m.store)
	for _, c := range clusters {
		list.ClusterIds, list.Clusters = append(list.ClusterIds, c.ID), append(list.Clusters, c.Message())
	}
	return err
}

// DeleteCluster deletes the points and tiered objects of another cluster in this cluster's store, or previews that.
func (m *Manager) DeleteCluster(ctx context.Context, req *adminv1.DeleteClusterBackupsRequest) (*adminv1.DeleteClusterBackupsResponse, error) {
	if err := m.o.Cluster.Sync(ctx); err != nil {
		return nil, err
	}
	img, cluster := m.o.Cluster.Image(), req.GetClusterId()
	if err := m.checkDeletable(img, req); err != nil {
		return nil, err
	}
	plan, err := purge.New(ctx, purge.Options{
		Store: m.store, Cluster: cluster, Caller: img.ClusterID(), Image: img, Now: m.o.Clock.NowMillis(),
		InactiveFor: time.Duration(req.GetInactiveMs()) * time.Millisecond, DeleteKept: req.GetDeleteKept(),
		IgnoredReaders: req.GetIgnoredReaders(),
	})
	if err != nil {
		return nil, storeError(err)
	}
	if plan.Empty() {
		return nil, metadata.Errorf(metadata.CodeResourceNotFound, "the store has no objects of cluster %q; "+
			"'chronik-server backup list --clusters' shows the clusters", metadata.Clip(cluster))
	}
	resp, err := m.describePlan(ctx, img, cluster, plan)
	switch {
	case err != nil:
		return nil, storeError(err)
	case req.GetDryRun():
		return resp, nil
	case len(resp.GetObstacles()) > 0:
		return nil, metadata.Errorf(metadata.CodeInvalidRequest, "cannot delete cluster %s: %s", cluster, strings.Join(resp.GetObstacles(), "; "))
	}
	if err := m.checkDeletable(m.o.Cluster.Image(), req); err != nil { // a restore may have started during the listing
		return nil, err
	}
	if err := plan.Execute(ctx); err != nil {
		return nil, metadata.Errorf(metadata.CodeUnknownServerError, "not all objects of cluster %s were deleted: %v; run the command "+
			"again to continue, after the bucket's retention lock has expired if it has one", cluster, err)
	}
	m.o.Logger.Info("deleted the objects of another cluster", "cluster_id", cluster, "points", plan.Points,
		"objects", plan.Backup.Objects+plan.Tiered.Objects)
	return resp, nil
}

// checkDeletable returns an error if the request or this cluster's state rules out the deletion of another cluster.
func (m *Manager) checkDeletable(img *metadata.Image, req *adminv1.DeleteClusterBackupsRequest) error {
	if err := m.available(img); err != nil {
		return err
	}
	var reason string
	switch {
	case req.GetClusterId() == "" || req.GetInactiveMs() < 0 || req.GetInactiveMs() > maxInactiveMillis:
		reason = "the request needs a cluster ID and a valid period of inactivity"
	case req.GetClusterId() == img.ClusterID():
		reason = "it is this cluster; 'chronik-server backup delete' deletes its points"
	case !m.o.Owner.Owned():
		reason = errNotOwned.Error()
	case tier.ReadsOtherCluster(img):
		reason = "this cluster is still copying another cluster's records; wait until 'chronik-server cluster status' reports no restore or copy"
	default:
		return nil
	}
	return metadata.Errorf(metadata.CodeInvalidRequest, "cannot delete cluster %q: %s", metadata.Clip(req.GetClusterId()), reason)
}

func (m *Manager) describePlan(
	ctx context.Context, img *metadata.Image, cluster string, plan *purge.Plan,
) (*adminv1.DeleteClusterBackupsResponse, error) {
	resp := &adminv1.DeleteClusterBackupsResponse{
		KeptPoints: int32(plan.Kept), LastWrite: plan.LastWrite, Obstacles: plan.Obstacles,
		BackupObjects: plan.Backup.Objects, BackupBytes: plan.Backup.Bytes, TieredObjects: plan.Tiered.Objects, TieredBytes: plan.Tiered.Bytes,
	}
	described, err := lineage.Describe(ctx, m.store, cluster)
	if err != nil || len(described) == 0 {
		return resp, err
	}
	resp.Cluster = described[0].Message()
	if cluster != img.RestoreOrigin().GetClusterId() {
		return resp, nil
	}
	resp.DroppedTopics = int32(len(droppedTopics(img)))
	own, err := m.storedState(ctx, img.Backup())
	if own.Complete.ID == 0 {
		resp.Obstacles = append(resp.Obstacles, "this cluster was restored from it, and has no other backup; run 'chronik-server backup create'")
	} else if failure := m.Status(ctx).GetError(); failure != "" { // it may have the last copy of lost records
		resp.Obstacles = append(resp.Obstacles, "this cluster was restored from it, and must have healthy backups first: "+failure)
	}
	return resp, err
}
