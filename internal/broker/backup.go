package broker

import (
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/security/acl"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

// Backups serves the operations on restore points.
type Backups interface {
	Status(ctx context.Context) *adminv1.BackupStatusResponse
	List(ctx context.Context, req *adminv1.ListBackupsRequest) (*adminv1.ListBackupsResponse, error)
	Create(ctx context.Context) (*adminv1.RestorePoint, error)
	Delete(ctx context.Context, id int64) error
	Keep(ctx context.Context, id int64) error
	Release(ctx context.Context, id int64) error
	DeleteCluster(ctx context.Context, req *adminv1.DeleteClusterBackupsRequest) (*adminv1.DeleteClusterBackupsResponse, error)
}

func (b *Broker) backupStatus(c *call, _ *adminv1.Request) (*adminv1.Response, error) {
	defer c.awaited(time.Now())
	status := b.opts.Backups.Status(c.ctx)
	if origin := status.GetRestoredFrom(); origin != nil {
		origin.Lowered = slices.DeleteFunc(origin.Lowered, func(l *adminv1.ClusterRestore_Lowered) bool {
			return !c.session.allowed(acl.Describe, acl.Topic, l.GetTopic())
		})
	}
	return &adminv1.Response{Result: &adminv1.Response_BackupStatus{BackupStatus: status}}, nil
}

func (b *Broker) listBackups(c *call, req *adminv1.Request) (*adminv1.Response, error) {
	defer c.awaited(time.Now())
	list, err := b.opts.Backups.List(c.ctx, req.GetListBackups())
	return &adminv1.Response{Result: &adminv1.Response_ListBackups{ListBackups: list}}, err
}

func (b *Broker) createBackup(c *call, req *adminv1.Request) (*adminv1.Response, error) {
	defer c.awaited(time.Now())
	ctx, cancel := c.withTimeout(req.GetCreateBackup().GetTimeoutMs())
	defer cancel()
	p, err := b.opts.Backups.Create(ctx)
	c.auditPoint("create restore point", p.GetId(), err)
	created := &adminv1.CreateBackupResponse{Point: p}
	return &adminv1.Response{Result: &adminv1.Response_CreateBackup{CreateBackup: created}}, err
}

func (b *Broker) deleteBackup(c *call, req *adminv1.Request) (*adminv1.Response, error) {
	defer c.awaited(time.Now())
	id := req.GetDeleteBackup().GetId()
	err := b.opts.Backups.Delete(c.ctx, id)
	c.auditPoint("delete restore point", id, err)
	return &adminv1.Response{}, err
}

func (b *Broker) keepBackup(c *call, req *adminv1.Request) (*adminv1.Response, error) {
	defer c.awaited(time.Now())
	id := req.GetKeepBackup().GetId()
	err := b.opts.Backups.Keep(c.ctx, id)
	c.auditPoint("keep restore point", id, err)
	return &adminv1.Response{}, err
}

func (b *Broker) releaseBackup(c *call, req *adminv1.Request) (*adminv1.Response, error) {
	defer c.awaited(time.Now())
	id := req.GetReleaseBackup().GetId()
	err := b.opts.Backups.Release(c.ctx, id)
	c.auditPoint("release restore point", id, err)
	return &adminv1.Response{}, err
}

func (b *Broker) deleteClusterBackups(c *call, req *adminv1.Request) (*adminv1.Response, error) {
	defer c.awaited(time.Now())
	r := req.GetDeleteClusterBackups()
	ctx, cancel := c.withTimeout(r.GetTimeoutMs())
	defer cancel()
	deleted, err := b.opts.Backups.DeleteCluster(ctx, r)
	if !r.GetDryRun() {
		c.auditBackup("delete cluster backups", err, "cluster_id", metadata.Clip(r.GetClusterId()))
	}
	return &adminv1.Response{Result: &adminv1.Response_DeleteClusterBackups{DeleteClusterBackups: deleted}}, err
}

// auditPoint is auditBackup for one point. id is 0 if it is unknown.
func (c *call) auditPoint(action string, id int64, err error) {
	var details []string
	if id > 0 {
		details = []string{"point", strconv.FormatInt(id, 10)}
	}
	c.auditBackup(action, err, details...)
}

// auditBackup records a change of the restore points, unless it was definitely rejected.
func (c *call) auditBackup(action string, err error, details ...string) {
	change := change{action: action, name: acl.ClusterName, op: acl.Alter, on: acl.Cluster, more: details}
	if err == nil || code(err) == metadata.CodeRequestTimedOut || code(err) == metadata.CodeUnknownServerError {
		c.session.auditCallback(change)(err)
	}
}
