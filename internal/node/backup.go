package node

import (
	"github.com/chronik-stream/chronik/internal/backup"
	"github.com/chronik-stream/chronik/internal/config"
	backupv1 "github.com/chronik-stream/chronik/proto/backup/v1"
)

// buildBackup creates the backup manager. Without an object store, it only reports why there are no backups.
func (n *Node) buildBackup() {
	o := backup.Options{
		NodeID: n.cfg.NodeID, Cluster: n.cluster, Replicas: n.replicas,
		Settings: func() config.Backup { return n.live.Config().Backup },
		Resolve:  n.live.Topic,
		DiskFull: func() bool { return n.disk.err() != nil },

		CatalogBytes: n.cfg.MemoryLimit / 16,

		Clock: n.env.Clock, Logger: n.loggers.Logger("backup"), Registerer: n.env.Registry,
	}
	if n.store == nil {
		n.backup = backup.New(o)
		return
	}
	o.Store, o.Owner = n.store, n.tier
	n.backup = backup.New(o)
	n.tier.SetBackups(n.backup)
	backupv1.RegisterBackupServer(n.cluster, n.backup.Server())
}
