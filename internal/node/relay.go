package node

import (
	"sync/atomic"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/relay"
)

// buildRelay creates the zone relay.
func (n *Node) buildRelay() error {
	var versioned atomic.Bool
	store, err := n.relayStore(&versioned)
	if err != nil {
		return err
	}
	n.relay = relay.New(relay.Options{
		NodeID: n.cfg.NodeID, Image: n.cluster.Image, Conn: n.cluster.Conn, Store: store, Versioned: versioned.Load,
		Linger: func() time.Duration { return n.live.Config().Relay.Linger },
		Memory: relayMemory(n.cfg.MemoryLimit), SweepInterval: n.cfg.Tiering.SweepInterval,
		Logger: n.loggers.Logger("replica"), Registerer: n.env.Registry,
	})
	n.relay.Register(n.cluster)
	return nil
}

// relayMemory returns the relay's share of memory.limit.
func relayMemory(limit int64) int64 {
	if limit <= 0 {
		return 512 << 20
	}
	return limit / 4
}

// relayStore returns nil if the node has no store for the relay. The relay opens the node's object store a second time,
// so that it does not compete with tiered storage for idle connections.
func (n *Node) relayStore(versioned *atomic.Bool) (objectstore.Store, error) {
	options := n.cfg.RelayStore()
	if options.URL == "" {
		options, _ = n.cfg.Tiering.Store() // the URL stays empty if there is no usable store
	}
	if options.URL == "" || n.roles() == metadata.ControllerOnly {
		return nil, nil
	}
	options.Versioned = versioned
	options.AbandonedAfter = n.cfg.Tiering.SweepInterval // the relay's sweeps may end long before a day has passed
	store, release, err := n.openStore(options, n.env.ObjectStore)
	if err != nil {
		return nil, err
	}
	n.stores.releases = append(n.stores.releases, release)
	return store, nil
}
