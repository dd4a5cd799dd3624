package testcluster

import (
	"github.com/chronik-stream/chronik/internal/cluster"
	"github.com/chronik-stream/chronik/internal/kafkadata/export"
)

// ReadMetadata reads the metadata log of a stopped node, as "kafka export" does.
func (n *Node) ReadMetadata() (*export.Metadata, error) {
	s, err := cluster.OpenSurvivor(cluster.SurvivorOptions{FS: n.disk, DataDir: dataDir, Path: metadataLog, OpenStores: n.raft.Open})
	if err != nil {
		return nil, err
	}
	return &export.Metadata{Image: s.Image, Term: s.LastTerm, Index: s.LastIndex, Voters: s.Voters}, s.Close()
}
