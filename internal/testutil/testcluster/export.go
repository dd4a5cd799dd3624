package testcluster

import (
	"github.com/chronik-stream/chronik/internal/cluster"
	"github.com/chronik-stream/chronik/internal/kafkadata/export"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
)

// ReadMetadata reads the metadata log of a stopped node, as "kafka export" does.
func (n *Node) ReadMetadata() (*export.Metadata, error) {
	meta, err := datadir.LoadMeta(n.disk, dataDir)
	if err != nil {
		return nil, err
	}
	s, err := cluster.OpenSurvivor(cluster.SurvivorOptions{FS: n.disk, DataDir: dataDir, Path: metadataLog, OpenStores: n.raft.Open})
	if err != nil {
		return nil, err
	}
	return &export.Metadata{
		Image: s.Image, Term: s.LastTerm, Index: s.LastIndex, ConfigIndex: s.ConfigIndex, Divergent: s.Divergent,
		ConfigMillis: s.ConfigMillis, OutOfSync: s.OutOfSync,
		Voters: s.Voters, Members: append(s.Others, s.Node), InitialVoters: meta.InitialVoters,
	}, s.Close()
}
