package node

import (
	"context"
	"errors"
	"io"
	"path/filepath"
	"time"

	"github.com/chronik-stream/chronik/internal/backup"
	"github.com/chronik-stream/chronik/internal/backup/restore"
	"github.com/chronik-stream/chronik/internal/backup/router"
	"github.com/chronik-stream/chronik/internal/broker/envelope"
	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/platform/problem"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/tier"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
	"github.com/chronik-stream/chronik/internal/tier/remote"
	backupv1 "github.com/chronik-stream/chronik/proto/backup/v1"
)

// objectStores has the components that share the object store.
type objectStores struct {
	archive  *router.Store     // the node's store and the source of a cluster restore; nil on a dedicated controller
	store    objectstore.Store // archive, if the node has its own store
	tier     *tier.Manager     // nil if the node has neither
	remote   *remote.Reader    // likewise
	restores *restore.Manager  // nil on a dedicated controller
	backup   *backup.Manager
	releases []func()
}

func (n *Node) buildStores() error {
	if err := n.buildTier(); err != nil {
		return err
	}
	n.buildRestores()
	n.buildBackup()
	return nil
}

func (n *Node) storeComponents() []component {
	s := &n.stores
	list := []component{
		{problems: func() []problem.Problem { return tier.Disagreement(n.cluster.Image()) }},
		{problems: n.sourceProblems},
		{problems: s.backup.Problems},
	}
	if s.tier != nil {
		list = append(list,
			component{name: "tiered storage", stage: unfenced, run: s.tier.Run, images: s.tier, problems: s.tier.Problems},
			component{name: "remote reads", stage: recovered, run: s.remote.Run, problems: s.remote.Problems})
	}
	if s.store != nil {
		list = append(list, component{name: "backup", stage: unfenced, run: s.backup.Run})
	}
	if s.restores != nil {
		list = append(list, component{name: "restores", stage: unfenced, run: s.restores.Run, images: s.restores, problems: s.restores.Problems})
	}
	return list
}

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
		n.stores.releases = append(n.stores.releases, release)
		n.buildArchive(own)
		n.stores.store, location = n.stores.archive, options.Location()
	default:
		n.buildArchive(nil)
		if n.cfg.Restore.Source.URL == "" {
			return nil
		}
	}
	n.stores.tier = tier.New(tier.Options{
		NodeID: n.cfg.NodeID, Store: n.stores.archive, Location: location, Endpoint: options.EffectiveEndpoint(),
		Cluster: n.cluster, Replicas: n.replicas,
		FS: n.env.FS, SpoolDir: filepath.Join(n.dir.path, remote.CacheDir, "copies"), // which starts empty
		SpoolReserve: n.dirs.Metadata().CopyReserve,
		PlacePath:    filepath.Join(n.dir.path, tier.PlaceFile), SweepBytes: n.cfg.MemoryLimit / 16,
		ReadReplica: func(ctx context.Context, broker int32, id storage.LogID, from int64) ([]record.Batch, int64, error) {
			return n.repairer.ReadReplica(ctx, broker, id, from) // which is built later
		},
		Settings: func() config.Tiering { return n.live.Config().Tiering },
		Clock:    n.env.Clock, Logger: n.loggers.Logger("tier"), Registerer: n.env.Registry,
	})
	n.replicas.SetTier(n.stores.tier)
	n.storage.OnEviction(n.stores.tier.OnEviction)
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
	for _, release := range n.stores.releases {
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

// buildRemoteReads lets the partitions read from the store.
func (n *Node) buildRemoteReads() (err error) {
	n.stores.remote, err = remote.Open(remote.Options{
		Store: n.stores.archive, FS: n.env.FS, CacheDir: filepath.Join(n.dir.path, remote.CacheDir),
		CacheBytes:     n.cfg.Tiering.CacheBytes,
		Readers:        func() int { return int(n.live.Config().Tiering.Readers) },
		BytesPerSecond: func() int64 { return n.live.Config().Tiering.FetchBytesPerSecond },
		Suspect:        n.stores.tier.Suspect,
		AwaitsAdoption: n.stores.tier.AwaitsAdoption,
		Memory:         n.memory, Logger: n.loggers.Logger("tier"), Registerer: n.env.Registry,
	})
	if err != nil {
		return err
	}
	n.stores.tier.OnRepair(n.stores.remote.Repaired)
	n.replicas.SetRemote(n.stores.remote)
	n.dirs.Metadata().SetCache(n.stores.remote.DropCache)
	return nil
}

// checkStored is tier.Manager.CheckStored for a partition with uploads, on any broker.
func (n *Node) checkStored(topic metadata.ID, index int32, occasion int64) error {
	if n.stores.tier == nil {
		return errors.New("its leader has no object store; set remote.storage.url on all brokers")
	}
	return n.stores.tier.CheckStored(manifest.Partition{Topic: topic, Index: index}, occasion)
}

// storeUsable is tier.Manager.Usable on any broker.
func (n *Node) storeUsable() bool { return n.stores.tier != nil && n.stores.tier.Usable() }

// storeLoss is tier.Manager.Loss on any broker.
func (n *Node) storeLoss(topic metadata.ID, index int32) string {
	if n.stores.tier == nil {
		return ""
	}
	loss, _ := n.stores.tier.Loss(manifest.Partition{Topic: topic, Index: index}) // an unfinished repair is not a loss
	return loss
}

func (n *Node) keptTierEnd(ctx context.Context, topic metadata.ID, p *metadata.Partition, end int64, lastEpoch int32) (int64, error) {
	if n.stores.tier == nil {
		return 0, errors.New("the broker has no object store; set remote.storage.url on all brokers")
	}
	return n.stores.tier.KeptEnd(ctx, manifest.Partition{Topic: topic, Index: p.Index}, p.Tier(), end, lastEpoch)
}

// buildBackup creates the backup manager. Without an object store, it only reports why there are no backups.
func (n *Node) buildBackup() {
	o := backup.Options{
		NodeID: n.cfg.NodeID, Cluster: n.cluster, Replicas: n.replicas, Mover: n.mover,
		Settings: func() config.Backup { return n.live.Config().Backup },
		Resolve:  n.live.Topic,
		DiskFull: n.dirs.LacksSpace,

		CatalogBytes: n.cfg.MemoryLimit / 16,

		Clock: n.env.Clock, Logger: n.loggers.Logger("backup"), Registerer: n.env.Registry,
	}
	if n.stores.store == nil {
		n.stores.backup = backup.New(o)
		return
	}
	o.Store, o.Owner = n.stores.store, n.stores.tier
	n.stores.backup = backup.New(o)
	n.stores.tier.SetBackups(n.stores.backup)
	backupv1.RegisterBackupServer(n.cluster, n.stores.backup.Server())
}

// buildRestores creates the part that restores partitions, unless the node is a dedicated controller.
func (n *Node) buildRestores() {
	if n.stores.archive == nil {
		return
	}
	n.stores.restores = restore.New(restore.Options{
		NodeID: n.cfg.NodeID, Store: n.stores.archive,
		Cluster: n.cluster, Replicas: n.replicas, Tier: n.stores.tier, Pause: n.restorePause,
		Resolve: n.live.Topic, Schemas: n.lookUpSchema, NewRegistry: newReplayedRegistry,
		Clock: n.env.Clock, Logger: n.loggers.Logger("backup"),
	})
	if n.stores.tier != nil {
		n.stores.tier.SetConsent(n.stores.restores.Consents)
	}
}

func (n *Node) restorePause() time.Duration { return n.live.Config().Backup.RestorePause }

// brokerRestores returns a nil interface on a dedicated controller.
func (n *Node) brokerRestores() envelope.Restores {
	if n.stores.restores == nil {
		return nil
	}
	return n.stores.restores
}
