package node

import (
	"context"
	"errors"
	"fmt"

	"github.com/chronik-stream/chronik/internal/cluster"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/node/adminhttp"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// storageFailed ends the node, because it has no directory left that it can use.
func (n *Node) storageFailed(err error) {
	n.life.storageErr.Store(&err)
	n.life.parts.fail("storage", err)
}

// storageError returns why the data directory has failed; nil if it works.
func (n *Node) storageError() error {
	if err := n.life.storageErr.Load(); err != nil {
		return *err
	}
	return nil
}

// health is called before each heartbeat. A broker that cannot store anything must not look alive only because its process
// still sends heartbeats.
func (n *Node) health() cluster.Health {
	var h cluster.Health
	if h.Storage, h.Flush = n.dirs.Health(); n.life.storageErr.Load() != nil {
		h.Storage = clusterv1.Storage_STORAGE_FAILED
		h.FailedDirectories = [][16]byte{n.dir.id}
	}
	return h
}

// readiness returns the checks of this node alone: a kubelet must not take a node out of service because another one is
// down.
func (n *Node) readiness() []adminhttp.Check {
	checks := []adminhttp.Check{{Name: "start", Run: func(context.Context) error {
		if p := n.life.phase.Load(); *p != "" {
			return fmt.Errorf("waiting until %s", *p)
		}
		return nil
	}}}
	// The check raft-leader is missing here, because it depends on other nodes.
	for _, name := range []string{"cluster-formed", "metadata-image", "broker-unfenced"} {
		checks = append(checks, n.clusterCheck(name))
	}
	return append(checks, adminhttp.Check{Name: "storage", Run: func(context.Context) error { return n.storageError() }}, n.diskCheck())
}

// diskCheck fails when the disk has not answered for half of disk.stall.timeout.ms.
func (n *Node) diskCheck() adminhttp.Check {
	return adminhttp.Check{Name: "disk", Run: func(context.Context) error { return n.watch.Err() }}
}

func (n *Node) clusterCheck(name string) adminhttp.Check {
	return adminhttp.Check{Name: name, Run: func(context.Context) error {
		for _, c := range n.cluster.Checks() {
			if c.Name == name {
				return c.Run()
			}
		}
		return fmt.Errorf("unknown health check %s", name)
	}}
}

// clusterHealth returns the checks of the whole cluster as this node sees it, for operators and alerts.
func (n *Node) clusterHealth() []adminhttp.Check {
	checks := append(n.readiness(), n.clusterCheck("raft-leader"))
	return append(append(checks, n.problemChecks()...),
		n.imageCheck("disks", poorDisks),
		n.imageCheck("brokers", fencedBrokers),
		n.imageCheck("addresses", sharedAddresses),
		n.imageCheck("partitions", offlinePartitions),
		n.imageCheck("in-sync-replicas", underReplicated))
}

// imageCheck is a check of what the controller says of the cluster. Without one, all may have been well until then, and is not known now.
func (n *Node) imageCheck(name string, check func(*metadata.Image) error) adminhttp.Check {
	return adminhttp.Check{Name: name, Run: func(ctx context.Context) error {
		err := check(n.cluster.Image())
		if err == nil && n.clusterCheck("raft-leader").Run(ctx) != nil {
			return errors.New("unknown without a Raft leader")
		}
		return err
	}}
}
