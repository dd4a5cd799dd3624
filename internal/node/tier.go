package node

import (
	"errors"
	"io"
	"path/filepath"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/problem"
	"github.com/chronik-stream/chronik/internal/tier"
	"github.com/chronik-stream/chronik/internal/tier/remote"
)

// buildTier creates the parts of tiered storage, if the node is a broker with an object store, or with the source of a
// restore, whose tiered records it then only reads.
func (n *Node) buildTier() error {
	options, unavailable := n.cfg.Tiering.Store()
	var location string
	switch {
	case n.roles() == metadata.ControllerOnly:
		return nil
	case unavailable == nil:
		own, release, err := n.openStore(options, n.env.ObjectStore)
		if err != nil {
			return err
		}
		n.releaseStores = append(n.releaseStores, release)
		n.buildArchive(own)
		n.store, location = n.archive, options.Location()
	default:
		n.buildArchive(nil)
		if n.cfg.Restore.Source.URL == "" {
			return nil
		}
	}
	n.tier = tier.New(tier.Options{
		NodeID: n.cfg.NodeID, Store: n.archive, Location: location, Cluster: n.cluster, Replicas: n.replicas,
		FS: n.env.FS, SpoolDir: filepath.Join(n.dir.path, remote.CacheDir, "copies"), // which starts empty
		Settings: func() config.Tiering { return n.live.Config().Tiering },
		Clock:    n.env.Clock, Logger: n.loggers.Logger("tier"), Registerer: n.env.Registry,
	})
	n.replicas.SetTier(n.tier)
	n.storage.OnEviction(n.tier.OnEviction)
	n.cluster.Subscribe(n.tier)
	return n.buildRemoteReads()
}

// openStore opens a store, unless the environment has a replacement for it.
func (n *Node) openStore(o objectstore.Options, replacement objectstore.Store) (_ objectstore.Store, release func(), _ error) {
	if replacement != nil {
		return objectstore.WithRetries(replacement, o.Timeout), func() {}, nil
	}
	// A shared directory that hangs is not a failure of the node's disk.
	store, err := objectstore.Open(o, n.env.unwatchedFS)
	if err != nil {
		return nil, nil, err
	}
	if c, ok := store.(io.Closer); ok {
		return store, func() { c.Close() }, nil
	}
	return store, func() {}, nil
}

// closeStore releases the connections of the stores that the node has opened.
func (n *Node) closeStore() {
	for _, release := range n.releaseStores {
		release()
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
	problems := append(tier.Disagreement(n.cluster.Image()), n.sourceProblems()...)
	if n.tier != nil {
		problems = append(problems, n.tier.Problems()...)
		problems = append(problems, n.remote.Problems()...)
	}
	return problems
}
