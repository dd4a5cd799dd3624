package node

import (
	"errors"
	"io"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/problem"
	"github.com/chronik-stream/chronik/internal/tier"
)

// buildTier creates the parts of tiered storage, if the node is a broker with an object store.
func (n *Node) buildTier() error {
	options, unavailable := n.cfg.Tiering.Store()
	if unavailable != nil || n.roles() == metadata.ControllerOnly {
		return nil
	}
	if n.store = n.env.ObjectStore; n.store == nil {
		var err error
		// A shared directory that hangs is not a failure of the node's disk.
		if n.store, err = objectstore.Open(options, n.env.unwatchedFS); err != nil {
			return err
		}
	}
	n.tier = tier.New(tier.Options{
		NodeID: n.cfg.NodeID, Store: n.store, Location: options.Location(), Cluster: n.cluster, Replicas: n.replicas,
		Settings: func() config.Tiering { return n.live.Config().Tiering },
		Clock:    n.env.Clock, Logger: n.loggers.Logger("tier"), Registerer: n.env.Registry,
	})
	n.replicas.SetTier(n.tier)
	n.cluster.Subscribe(n.tier)
	return n.buildRemoteReads()
}

// closeStore releases the connections of a store that the node has opened.
func (n *Node) closeStore() {
	if c, ok := n.store.(io.Closer); ok && n.env.ObjectStore == nil {
		c.Close()
	}
}

// registeredStore returns the location of the object store, or why the configured one is unusable.
func (n *Node) registeredStore() (location, reason string) {
	switch options, err := n.cfg.Tiering.Store(); {
	case err == nil:
		return options.Location(), ""
	case errors.Is(err, config.ErrNoStore):
		return "", ""
	default:
		return "", err.Error()
	}
}

func (n *Node) tierProblems() []problem.Problem {
	problems := tier.Disagreement(n.cluster.Image())
	if n.tier != nil {
		problems = append(problems, n.tier.Problems()...)
		problems = append(problems, n.remote.Problems()...)
	}
	return problems
}
