package envelope

import (
	"context"
	"slices"
	"strconv"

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

func (s *Server) backupStatus(c *call, _ *adminv1.Request) (*adminv1.Response, error) {
	status := s.Backups.Status(c.ctx)
	if origin := status.GetRestoredFrom(); origin != nil {
		origin.Lowered = slices.DeleteFunc(origin.Lowered, func(l *adminv1.ClusterRestore_Lowered) bool {
			return !c.Allowed(acl.Describe, acl.Topic, l.GetTopic())
		})
		origin.Dropped = slices.DeleteFunc(origin.Dropped, func(topic string) bool { return !c.Allowed(acl.Describe, acl.Topic, topic) })
	}
	return &adminv1.Response{Result: &adminv1.Response_BackupStatus{BackupStatus: status}}, nil
}

func (s *Server) listBackups(c *call, req *adminv1.Request) (*adminv1.Response, error) {
	list, err := s.Backups.List(c.ctx, req.GetListBackups())
	return &adminv1.Response{Result: &adminv1.Response_ListBackups{ListBackups: list}}, err
}

func (s *Server) createBackup(c *call, req *adminv1.Request) (*adminv1.Response, error) {
	p, err := s.Backups.Create(c.ctx)
	c.auditPoint("create restore point", p.GetId(), err)
	created := &adminv1.CreateBackupResponse{Point: p}
	return &adminv1.Response{Result: &adminv1.Response_CreateBackup{CreateBackup: created}}, err
}

func (s *Server) deleteBackup(c *call, req *adminv1.Request) (*adminv1.Response, error) {
	id := req.GetDeleteBackup().GetId()
	err := s.Backups.Delete(c.ctx, id)
	c.auditPoint("delete restore point", id, err)
	return &adminv1.Response{}, err
}

func (s *Server) keepBackup(c *call, req *adminv1.Request) (*adminv1.Response, error) {
	id := req.GetKeepBackup().GetId()
	err := s.Backups.Keep(c.ctx, id)
	c.auditPoint("keep restore point", id, err)
	return &adminv1.Response{}, err
}

func (s *Server) releaseBackup(c *call, req *adminv1.Request) (*adminv1.Response, error) {
	id := req.GetReleaseBackup().GetId()
	err := s.Backups.Release(c.ctx, id)
	c.auditPoint("release restore point", id, err)
	return &adminv1.Response{}, err
}

func (s *Server) deleteClusterBackups(c *call, req *adminv1.Request) (*adminv1.Response, error) {
	r := req.GetDeleteClusterBackups()
	deleted, err := s.Backups.DeleteCluster(c.ctx, r)
	if !r.GetDryRun() {
		c.Audit("delete cluster backups", acl.ClusterName, err, "cluster_id", metadata.Clip(r.GetClusterId()))
	}
	return &adminv1.Response{Result: &adminv1.Response_DeleteClusterBackups{DeleteClusterBackups: deleted}}, err
}

// auditPoint records a change of one point. id is 0 if it is unknown.
func (c *call) auditPoint(action string, id int64, err error) {
	var details []string
	if id > 0 {
		details = []string{"point", strconv.FormatInt(id, 10)}
	}
	c.Audit(action, acl.ClusterName, err, details...)
}
