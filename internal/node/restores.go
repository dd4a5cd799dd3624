package node

import (
	"time"

	"github.com/chronik-stream/chronik/internal/backup/restore"
	"github.com/chronik-stream/chronik/internal/broker/envelope"
)

// buildRestores creates the part that restores partitions, unless the node is a dedicated controller.
func (n *Node) buildRestores() {
	if n.archive == nil {
		return
	}
	n.restores = restore.New(restore.Options{
		NodeID: n.cfg.NodeID, Store: n.archive,
		Cluster: n.cluster, Replicas: n.replicas, Tier: n.tier, Pause: n.restorePause,
		Clock: n.env.Clock, Logger: n.loggers.Logger("backup"),
	})
	n.cluster.Subscribe(n.restores)
	if n.tier != nil {
		n.tier.SetConsent(n.restores.Consents)
	}
}

func (n *Node) restorePause() time.Duration { return n.live.Config().Backup.RestorePause }

// brokerRestores returns a nil interface on a dedicated controller.
func (n *Node) brokerRestores() envelope.Restores {
	if n.restores == nil {
		return nil
	}
	return n.restores
}
