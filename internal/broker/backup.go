package broker

import (
	"strconv"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/security/acl"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"
)

func restorePoint(p metadata.BackupPoint) *adminv1.RestorePoint {
	if p == (metadata.BackupPoint{}) {
		return nil
	}
	return &adminv1.RestorePoint{Id: p.ID, Time: p.Time, Partial: p.Partial}
}

func (b *Broker) backupStatus(c *call, _ *adminv1.Request) (*adminv1.Response, error) {
	defer c.awaited(time.Now())
	s := b.o.Backup.Status(c.ctx)
	status := &adminv1.BackupStatusResponse{
		Enabled: s.Settings.Enabled, IntervalMs: s.Settings.Interval.Milliseconds(), RetentionMs: s.Settings.Retention.Milliseconds(),
		Store: s.Store, ClusterId: s.State.Cluster, Now: s.Now, Newest: restorePoint(s.State.Latest), NewestComplete: restorePoint(s.State.Complete),
		Coordinator: s.Coordinator, BacklogBytes: s.Backlog, Error: s.Failure,
	}
	if s.Origin != nil {
		status.RestoredFrom = clusterRestore(c.session, s.Origin, s.SourceNeeded)
	}
	return &adminv1.Response{Result: &adminv1.Response_BackupStatus{BackupStatus: status}}, nil
}

func clusterRestore(s *session, origin *metadatav1.RestoreOrigin, sourceNeeded bool) *adminv1.ClusterRestore {
	r := &adminv1.ClusterRestore{
		Store: origin.GetStore(), ClusterId: origin.GetClusterId(), SourceNeeded: sourceNeeded, LoweredTopics: origin.GetLoweredTopics(),
		Point: &adminv1.RestorePoint{Id: origin.GetPointId(), Time: origin.GetPointTimeMs(), Partial: origin.GetPartial()},
	}
	for _, l := range origin.GetLowered() {
		if s.allowed(acl.Describe, acl.Topic, l.GetTopic()) {
			r.Lowered = append(r.Lowered, &adminv1.ClusterRestore_Lowered{Topic: l.GetTopic(), SourceFactor: l.GetSourceFactor(), Factor: l.GetFactor()})
		}
	}
	return r
}

func (b *Broker) listBackups(c *call, req *adminv1.Request) (*adminv1.Response, error) {
	defer c.awaited(time.Now())
	listing, err := b.o.Backup.List(c.ctx, req.GetListBackups().GetClusterId(), int(req.GetListBackups().GetLimit()))
	if err != nil {
		return nil, err
	}
	list := &adminv1.ListBackupsResponse{Total: int32(listing.Total), ClusterIds: listing.Clusters}
	for _, s := range listing.Points {
		p := restorePoint(s.BackupPoint)
		p.Topics, p.Partitions, p.StalePartitions, p.Bytes, p.Borrows = s.Topics, s.Partitions, s.Stale, s.Bytes, s.Borrows
		if s.Err != nil {
			p.Error = s.Err.Error()
		}
		list.Points = append(list.Points, p)
	}
	return &adminv1.Response{Result: &adminv1.Response_ListBackups{ListBackups: list}}, nil
}

func (b *Broker) createBackup(c *call, req *adminv1.Request) (*adminv1.Response, error) {
	defer c.awaited(time.Now())
	ctx, cancel := c.withTimeout(req.GetCreateBackup().GetTimeoutMs())
	defer cancel()
	p, err := b.o.Backup.Create(ctx)
	c.auditBackup("create restore point", p.ID, err)
	created := &adminv1.CreateBackupResponse{Point: restorePoint(p)}
	return &adminv1.Response{Result: &adminv1.Response_CreateBackup{CreateBackup: created}}, err
}

func (b *Broker) deleteBackup(c *call, req *adminv1.Request) (*adminv1.Response, error) {
	defer c.awaited(time.Now())
	id := req.GetDeleteBackup().GetId()
	err := b.o.Backup.Delete(c.ctx, id)
	c.auditBackup("delete restore point", id, err)
	return &adminv1.Response{}, err
}

// auditBackup records a change of the restore points, unless it was certainly refused. id is 0 if it is unknown.
func (c *call) auditBackup(action string, id int64, err error) {
	change := change{action: action, name: acl.ClusterName, op: acl.Alter, on: acl.Cluster}
	if id > 0 {
		change.more = []string{"point", strconv.FormatInt(id, 10)}
	}
	if err == nil || code(err) == metadata.CodeRequestTimedOut || code(err) == metadata.CodeUnknownServerError {
		c.session.noting(change)(err)
	}
}
