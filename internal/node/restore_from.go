package node

import (
	"context"
	"fmt"

	"github.com/chronik-stream/chronik/internal/backup/router"
	"github.com/chronik-stream/chronik/internal/backup/seed"
	"github.com/chronik-stream/chronik/internal/cluster"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/platform/problem"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// offerRestore adds the Seeder that restores a backup into a cluster that this node bootstraps, if restore.from is set.
func (n *Node) offerRestore(o *cluster.Options) {
	seeder := &seed.Seeder{NodeID: n.cfg.NodeID}
	o.Seeders = append(o.Seeders, seeder)
	r := n.cfg.Restore
	if r.Source.URL == "" {
		return
	}
	seeder.Source, seeder.Brokers, seeder.Load = r.String(), int(r.Brokers), n.loadRestorePoint
	if n.roles() != metadata.ControllerOnly {
		store, _ := n.registeredStore()
		seeder.Broker = &clusterv1.RestoreOffer_Broker{Id: n.cfg.NodeID, Rack: n.cfg.Rack, Store: store}
	}
}

func (n *Node) loadRestorePoint(ctx context.Context) (*seed.Point, error) {
	store, release, err := n.openStore(n.cfg.Restore.Source, n.env.RestoreStore)
	if err != nil {
		return nil, err
	}
	defer release()
	o := seed.Options{
		Restore: n.cfg.Restore, Store: store, Now: n.env.Clock.NowMillis(),
		NewClusterID: n.cfg.ClusterID, Given: n.cfg.Given, Logger: n.loggers.Logger("cluster"),
	}
	options, unavailable := n.cfg.Tiering.Store()
	source := n.cfg.Restore.Source
	// Two services may have a bucket of the same name.
	otherEndpoint := options.EffectiveEndpoint() != source.EffectiveEndpoint()
	if unavailable == nil && (options.Location() != source.Location() || otherEndpoint) {
		own, release, err := n.openStore(options, n.env.ObjectStore)
		if err != nil {
			return nil, err
		}
		defer release()
		o.Own, o.OwnLocation = own, options.Location()
		o.SeparateEndpoint = source.Endpoint != "" && otherEndpoint
	}
	return seed.Load(ctx, o)
}

// buildArchive combines the node's own store, which may be nil, with the source of a restore.
func (n *Node) buildArchive(own objectstore.Store) {
	o := router.Options{Own: own, Image: n.cluster.Image}
	if own != nil { // the source may be in the same store
		o.Source, o.Location, o.Assumed = own, n.cfg.Tiering.Options.Location(), true
	}
	if from := n.cfg.Restore.Source; from.URL != "" {
		// A finished restore ignores the setting, so a file that it names may be gone.
		if store, release, err := n.openStore(from, n.env.RestoreStore); err != nil {
			n.log.Warn("cannot open the source of the restore", "error", err)
		} else {
			o.Source, o.Location, o.Assumed = store, from.Location(), false
			n.stores.releases = append(n.stores.releases, release)
		}
	}
	n.stores.archive = router.New(o)
}

func (n *Node) sourceProblems() []problem.Problem {
	if n.stores.archive == nil {
		return nil
	}
	if err := n.stores.archive.Check(); err != nil {
		return []problem.Problem{{Kind: problem.ObjectStore, Message: fmt.Sprintf("on node %d, %v", n.cfg.NodeID, err)}}
	}
	return nil
}

// logRestore reports at a node's first start what the static configuration decides about a restored cluster.
func (n *Node) logRestore() {
	img := n.cluster.Image()
	switch origin := img.RestoreOrigin(); {
	case !n.dir.fresh:
	case origin == nil && n.cfg.Restore.Source.URL != "":
		n.log.Warn("ignoring restore.from, because this node has joined an existing cluster")
	case origin != nil && n.authorization == nil && img.ACLs().Len() > 0:
		n.log.Warn("restored ACLs are not enforced, because this node has no authorizer", "advice", "set authorizer.class.name as on the source")
	}
}
