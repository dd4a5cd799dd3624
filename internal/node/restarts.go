package node

import (
	"context"
	"crypto/tls"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/singleflight"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/node/adminhttp"
	"github.com/chronik-stream/chronik/internal/platform/logging"
)

// The probes of a rolling restart. They need no authentication, so their messages name no topics.

// handshakeLimit keeps a node that does not respond from using up the time of the certificate check.
const handshakeLimit = time.Second

// safeToStop returns the checks that pass if the cluster can spare this node now.
func (n *Node) safeToStop() []adminhttp.Check {
	var warnings logging.Limiter
	var checking singleflight.Group // so that concurrent requests open only one connection to each node
	return []adminhttp.Check{
		n.clusterCheck("raft-leader"), // without these two, the image may be out of date
		n.clusterCheck("metadata-image"),
		n.imageCheck("quorum", func(*metadata.Image) error { return n.cluster.CheckQuorumWithout() }),
		n.imageCheck("min-isr", func(img *metadata.Image) error {
			if lagging, _ := dependentPartitions(img, n.cfg.NodeID); lagging > 0 {
				return fmt.Errorf("%d partitions would fall below min.insync.replicas; wait until their other replicas are in sync", lagging)
			}
			return nil
		}),
		n.imageCheck("replication-factor", func(img *metadata.Image) error {
			if _, unreplicated := dependentPartitions(img, n.cfg.NodeID); unreplicated > 0 {
				return fmt.Errorf("%d partitions have no more replicas than their min.insync.replicas, so they reject writes during any "+
					"restart; raise their replication factor, or exclude this check", unreplicated)
			}
			return nil
		}),
		{Name: "certificate", Run: func(ctx context.Context) error {
			for _, p := range n.net.secured {
				_, err, _ := checking.Do(p.Name, func() (any, error) { return nil, n.checkStoresForRestart(context.WithoutCancel(ctx), p) })
				if err != nil {
					// The cause can name files and subjects, so only the log has it.
					warnings.Warn(n.log, p.Name, "a restart would load an unusable key store or trust store", "listener", p.Name, "error", err)
					return fmt.Errorf("the key store or trust store of listener %s would not work after a restart; the node's log has the cause", p.Name)
				}
			}
			return nil
		}},
	}
}

// checkStoresForRestart checks the files of a port. A running node keeps its previous keys if those are unusable.
func (n *Node) checkStoresForRestart(ctx context.Context, p securedPort) error {
	next, err := p.AfterRestart()
	if err != nil || p.Name != config.RaftListener {
		return err
	}
	if err := n.checkCertificateOwner(next); err != nil || n.cfg.RaftTLSOptional {
		return err
	}
	if err := next.Rejected(); err != nil {
		return err
	}
	if peers := n.cluster.UntrustedPeers(); len(peers) > 0 {
		return fmt.Errorf("the trust store lacks the CA of the certificate of node %d", peers[0])
	}
	for _, before := range []*tls.Config{n.net.raftAtStart, p.Server()} {
		if err := n.checkNamesKept(before, next.Server()); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, handshakeLimit)
	defer cancel()
	return n.cluster.TryStores(ctx, next.Server)
}

// dependentPartitions counts the partitions that need a node for their min ISR: those that need it until other
// replicas are in sync, and those that have too few replicas to ever spare one.
func dependentPartitions(img *metadata.Image, node int32) (lagging, unreplicated int) {
	for t, p := range img.BrokerPartitions(node, metadata.RoleISR) {
		others := 0
		for _, id := range p.ISR {
			if b := img.Broker(id); id != node && b != nil && b.Active() {
				others++
			}
		}
		switch minISR := img.MinISR(t, p); {
		case others >= minISR, p.Leader == metadata.NoLeader:
		case others < len(p.Replicas)-1:
			lagging++
		default:
			unreplicated++
		}
	}
	return lagging, unreplicated
}

// caughtUp returns the checks that pass if this node is ready and has rejoined its ISRs.
func (n *Node) caughtUp() []adminhttp.Check {
	return append(n.readiness(), n.clusterCheck("raft-leader"), n.imageCheck("replicas", func(img *metadata.Image) error {
		if behind := n.replicasBehind(img); behind > 0 {
			return fmt.Errorf("%d replicas of this node are not in sync yet", behind)
		}
		return nil
	}))
}

// replicasBehind counts the replicas of this node that are outside the ISR. It omits those that a reassignment adds
// or removes, which can take hours, those without a leader to copy from, and paused copies.
func (n *Node) replicasBehind(img *metadata.Image) (behind int) {
	node := n.cfg.NodeID
	for t, p := range img.BrokerPartitions(node, metadata.RoleReplica) {
		reassigned := slices.Contains(p.Adding, node) || slices.Contains(p.Removing, node)
		if p.Leader != metadata.NoLeader && !slices.Contains(p.ISR, node) && !reassigned && !n.copyIsPaused(t, p) {
			behind++
		}
	}
	return behind
}

// copyIsPaused reports whether a mirrored replica waits at the reserve of its disk. Equal disks reach it together, and a cluster
// without a ready node would be unreachable for the clients of its other topics too.
func (n *Node) copyIsPaused(t *metadata.Topic, p *metadata.Partition) bool {
	r, err := n.replicas.ByID(t.ID, p.Index)
	if err != nil {
		return false
	}
	log := r.LocalLog()
	if log == nil {
		return false
	}
	mirrored, _ := log.Mirrored()
	return mirrored && log.Directory().CopyRoom() <= 0
}
