package node

import (
	"path/filepath"

	"github.com/chronik-stream/chronik/internal/tier/remote"
)

// buildRemoteReads lets the partitions read from the store.
func (n *Node) buildRemoteReads() (err error) {
	n.remote, err = remote.Open(remote.Options{
		Store: n.archive, FS: n.env.FS, CacheDir: filepath.Join(n.dir.path, remote.CacheDir),
		CacheBytes:     n.cfg.Tiering.CacheBytes,
		Readers:        func() int { return int(n.live.Config().Tiering.Readers) },
		BytesPerSecond: func() int64 { return n.live.Config().Tiering.FetchBytesPerSecond },
		Suspect:        n.tier.Suspect,
		Memory:         n.memory, Logger: n.loggers.Logger("tier"), Registerer: n.env.Registry,
	})
	if err != nil {
		return err
	}
	n.replicas.SetRemote(n.remote)
	n.storage.SetCache(n.remote.DropCache)
	return nil
}
