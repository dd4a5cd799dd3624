package node

import (
	"testing"

	"github.com/chronik-stream/chronik/internal/storage/datadir"
)

func TestNewClusterLocksKafkaOut(t *testing.T) {
	if err := runUntilReady(t, settings(t), func(n *Node) {
		await(t, "version 2 of meta.properties", func() bool {
			meta, err := datadir.LoadMeta(n.dir.fs, n.dir.path)
			return err == nil && meta.Guarded && meta.ClusterID != ""
		})
	}); err != nil {
		t.Fatal(err)
	}
}
