package node

import (
	"path/filepath"

	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/tier/remote"
)

// openRemoteReader lets the partitions read from the store. The caller runs the reader.
func (n *Node) openRemoteReader(store objectstore.Store) (*remote.Reader, error) {
	reader, err := remote.Open(remote.Options{
		Store: store, FS: n.env.FS, CacheDir: filepath.Join(n.dir.path, remote.CacheDir),
		CacheBytes: n.cfg.Tiering.CacheBytes, RequestTimeout: n.cfg.Tiering.RequestTimeout,
		Readers:        func() int { return int(n.live.Config().Tiering.Readers) },
		BytesPerSecond: func() int64 { return n.live.Config().Tiering.FetchBytesPerSecond },
		Memory:         n.memory, Logger: n.loggers.Logger("tier"), Registerer: n.env.Registry,
	})
	if err != nil {
		return nil, err
	}
	n.replicas.SetRemote(reader)
	n.storage.SetCache(reader.DropCache)
	return reader, nil
}
