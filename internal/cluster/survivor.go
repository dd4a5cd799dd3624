package cluster

import (
	"errors"
	"fmt"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/raftrpc"
	"github.com/chronik-stream/chronik/internal/raftstore"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"
)

// If the disks of a majority of the voters are lost for good, nobody can lead, and nobody can be admitted in their place. One of the nodes that are left then
// goes on alone: while it is stopped, it writes two entries to the end of its own metadata log. The first one is a Raft configuration with this node as the
// only member, the second one begins a new generation of the cluster. At its next start it leads at once, and with these two it commits all entries before
// them, whether a majority had them or not. Changes that only the lost nodes had are lost. All other nodes join again, with empty disks.
//
// raft.RecoverCluster would put a snapshot in the place of the log, in several steps that a crash can divide. The two entries are one write.
//
// meta.properties gets the new generation before that. If the process ends in between, the node is still one of several voters, and refuses the others, so it
// serves nobody; the recovery can be repeated. In the other order, lost disks that are found could lead a node that is already alone.

// SurvivorOptions is what OpenSurvivor needs. Fields without a default must be set.
type SurvivorOptions struct {
	// FS, DataDir and Path are the data directory of a node that is stopped, and the metadata log in it.
	FS      vfs.FS
	DataDir string
	Path    string
	// OpenStores opens the log, the vote and the snapshots below Path. Default raftstore.OpenBolt.
	OpenStores raftstore.Opener
	// Clock is the wall clock that entries carry. Default clock.Wall.
	Clock clock.Clock
}

// Survivor is the metadata log of a member that is stopped.
type Survivor struct {
	// Node is the member's id. Others are those of the other members, Voters of all that vote, by the last configuration in the log.
	Node   int32
	Others []int32
	Voters []int32
	// LastTerm and LastIndex are those of the last entry. Of several survivors, the one with the highest term has the newest log, of equals that with the
	// highest index.
	LastTerm  uint64
	LastIndex uint64
	// Image is the metadata after the last entry.
	Image *metadata.Image

	o      SurvivorOptions
	meta   *datadir.Meta
	self   raft.Server
	stores *raftstore.Stores
}

// OpenSurvivor reads the metadata log of a stopped node. The caller holds the lock of its data directory.
func OpenSurvivor(o SurvivorOptions) (*Survivor, error) {
	if o.OpenStores == nil {
		o.OpenStores = raftstore.OpenBolt
	}
	if o.Clock == nil {
		o.Clock = clock.Wall{}
	}
	meta, err := datadir.LoadMeta(o.FS, o.DataDir)
	if err != nil {
		return nil, err
	}
	if there, err := vfs.Exists(o.FS, o.Path); err != nil || !there { // it would be made
		return nil, errors.Join(err, fmt.Errorf("the metadata log %s does not exist, so the cluster cannot be recovered from this node", o.Path))
	}
	stores, err := o.OpenStores(raftstore.Options{
		FS: o.FS, Dir: o.Path, Clock: o.Clock,
		OnLate: func(*raftstore.LateWrite) {}, // nobody else could go on meanwhile
	})
	if err != nil {
		return nil, fmt.Errorf("open the metadata log: %w", err)
	}
	s := &Survivor{Node: meta.NodeID, o: o, meta: meta, stores: stores}
	if err := s.read(); err != nil {
		return nil, errors.Join(err, stores.Close())
	}
	return s, nil
}

// read goes through the newest snapshot that is whole, and all entries after it.
func (s *Survivor) read() error {
	image, snapshot, err := newestSnapshot(s.stores)
	if err != nil {
		return err
	}
	members := snapshot.Configuration
	s.Image, s.LastTerm, s.LastIndex = image, snapshot.Term, snapshot.Index
	last, err := s.stores.Log.LastIndex()
	if err != nil {
		return fmt.Errorf("read the metadata log: %w", err)
	}
	for index := s.LastIndex + 1; index <= last; index++ {
		var l raft.Log
		if err := s.stores.Log.GetLog(index, &l); err != nil {
			return fmt.Errorf("cannot read entry %d of the metadata log: %w", index, err)
		}
		s.LastTerm, s.LastIndex = l.Term, l.Index
		switch l.Type {
		case raft.LogConfiguration:
			members = raft.DecodeConfiguration(l.Data)
		case raft.LogCommand:
			e, err := metadata.Decode(l.Data)
			if err != nil {
				return fmt.Errorf("entry %d of the metadata log: %w", index, err)
			}
			if e.GetTerm() == l.Term { // others have no effect: see fsm.Apply
				s.Image, _ = s.Image.ApplyEntry(l.Index, e)
			}
		}
	}
	return s.takeMembers(members)
}

// newestSnapshot reads the newest snapshot that is whole. Without one, and after an error, the image is empty.
func newestSnapshot(stores *raftstore.Stores) (*metadata.Image, raft.SnapshotMeta, error) {
	list, err := stores.Snapshots.List()
	if err != nil {
		return metadata.Empty(), raft.SnapshotMeta{}, fmt.Errorf("list the snapshots of the metadata log: %w", err)
	}
	for _, m := range list {
		_, content, err := stores.Snapshots.Open(m.ID)
		if err != nil {
			continue // Raft takes the next one too
		}
		image, err := metadata.ReadSnapshot(content)
		if err = errors.Join(err, content.Close()); err != nil {
			return metadata.Empty(), raft.SnapshotMeta{}, fmt.Errorf("metadata snapshot: %w", err)
		}
		return image, *m, nil
	}
	return metadata.Empty(), raft.SnapshotMeta{}, nil
}

// takeMembers finds this node among the members.
func (s *Survivor) takeMembers(members raft.Configuration) error {
	address := raftrpc.Address(s.Node, s.meta.DirectoryID)
	i := slices.IndexFunc(members.Servers, func(m raft.Server) bool { return m.Address == address })
	if i < 0 || s.Image.ClusterID() == "" {
		return fmt.Errorf("the metadata log %s ends before node %d became a member with this data directory, so the cluster cannot be "+
			"recovered from this node", s.o.Path, s.Node)
	}
	s.self = members.Servers[i]
	s.self.Suffrage = raft.Voter
	s.Voters = otherVoters(members, NoNode)
	for _, m := range members.Servers {
		if node, err := raftrpc.ParseServerID(m.ID); err == nil && node != s.Node {
			s.Others = append(s.Others, node)
		}
	}
	return nil
}

// Alone reports whether the node is the only voter already, and needs nobody to serve.
func (s *Survivor) Alone() bool { return len(s.Voters) == 1 && s.Voters[0] == s.Node }

// Recover makes the node the only member of its cluster, in a new generation. It may be called once. After an error the data directory is as it was, or the
// recovery is complete or can be repeated.
func (s *Survivor) Recover() error {
	meta := *s.meta
	meta.Generation = max(generationOf(s.o.Clock.NowMillis(), s.Node), s.Image.Generation()+1, meta.Generation) // an earlier try may have come as far as to this file
	term, err := s.stores.Stable.GetUint64([]byte("CurrentTerm"))
	if err != nil {
		return fmt.Errorf("read the term of the metadata log: %w", err)
	}
	term++ // no leader that this node has heard of has written an entry in it
	begin, err := metadata.Encode(&metadatav1.Envelope{
		Term: term, NowMs: max(s.o.Clock.NowMillis(), s.Image.NowMillis()),
		Records: []*metadatav1.Record{{Kind: &metadatav1.Record_ClusterFormed{ClusterFormed: &metadatav1.ClusterFormed{
			ClusterId: s.Image.ClusterID(), Founders: founderMessages(s.Image.Founders()), Generation: meta.Generation,
		}}}},
	})
	if err != nil {
		return err
	}
	if err := datadir.SaveMeta(s.o.FS, s.o.DataDir, &meta); err != nil {
		return err
	}
	if err := s.stores.Stable.SetUint64([]byte("CurrentTerm"), term); err != nil {
		return err
	}
	alone := raft.Configuration{Servers: []raft.Server{s.self}}
	err = newLogView(s.stores.Log, s.stores.Snapshots).StoreLogs([]*raft.Log{
		{Index: s.LastIndex + 1, Term: term, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(alone)},
		{Index: s.LastIndex + 2, Term: term, Type: raft.LogCommand, Data: begin},
	})
	if err != nil {
		return fmt.Errorf("write the metadata log: %w", err)
	}
	return nil
}

// Close closes the metadata log.
func (s *Survivor) Close() error { return s.stores.Close() }
