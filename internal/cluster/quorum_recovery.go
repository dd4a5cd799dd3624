package cluster

import (
	"cmp"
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

// If the disks of a majority of the voters are permanently lost, no leader can be elected and no replacement
// can be admitted. Quorum recovery lets one surviving node continue alone. While the node is stopped, two
// entries are appended to its metadata log: a Raft configuration with this node as the only member, and a
// record that starts a new generation of the cluster. At its next start the node becomes leader immediately and
// commits all earlier entries, whether or not a majority had them. Changes that only the lost nodes had are
// lost. All other nodes join again with empty disks.
//
// raft.RecoverCluster would replace the log with a snapshot, in several steps that a crash can interrupt. The
// two entries are a single write.
//
// The new generation is stored in meta.properties before the two entries are written. If the process exits in
// between, the node is still one of several voters and rejects the others, so it serves no clients, and the
// recovery can be repeated. In the opposite order, a node whose lost disk reappears could become the Raft
// leader of the recovered node.

// SurvivorOptions configures OpenSurvivor. Fields without a default must be set.
type SurvivorOptions struct {
	// DataDir is the data directory of a stopped node, and Path is the metadata log in it. Both are on FS.
	FS      vfs.FS
	DataDir string
	Path    string
	// OpenStores opens the log, the vote and the snapshots below Path. Default raftstore.OpenBolt.
	OpenStores raftstore.Opener
	// Clock supplies the new generation number and the timestamp of the recovery's entry. Default clock.Wall.
	Clock clock.Clock
}

// Survivor is the metadata log of a stopped member, opened for quorum recovery.
type Survivor struct {
	// Node is this member's id. Others lists the other members and Voters all voters, according to the last
	// configuration in the log.
	Node   int32
	Others []int32
	Voters []int32
	// LastTerm and LastIndex identify the last entry. Among several survivors, the newest log has the highest
	// term, and then the highest index.
	LastTerm  uint64
	LastIndex uint64
	// ConfigIndex is an upper bound of the last entry after which a broker may have had other settings.
	ConfigIndex uint64
	// ConfigMillis is the time of that entry.
	ConfigMillis int64
	// OutOfSync has the time since which each replica has been outside the ISR, by the name of its log. The time is 0 if it
	// precedes the snapshot.
	OutOfSync map[string]map[int32]int64
	// Divergent has the replicas that may have missed an unclean election, by the name of their log. They have not been in sync
	// since such an election, or since the snapshot, before which the elections are unknown.
	Divergent map[string][]int32
	// Replaced lists the nodes that have registered with another disk since the snapshot.
	Replaced []int32
	// Image is the metadata after the last entry.
	Image *metadata.Image

	opts   SurvivorOptions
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
	if there, err := vfs.Exists(o.FS, o.Path); err != nil || !there { // opening would create it
		return nil, errors.Join(err, fmt.Errorf("the metadata log %s does not exist, so the cluster cannot be recovered from this node", o.Path))
	}
	stores, err := o.OpenStores(raftstore.Options{
		FS: o.FS, Dir: o.Path, Clock: o.Clock,
		OnLate: func(*raftstore.LateWrite) {}, // keep waiting for a slow write, because no other node could take over
	})
	if err != nil {
		return nil, fmt.Errorf("open the metadata log: %w", err)
	}
	s := &Survivor{Node: meta.NodeID, opts: o, meta: meta, stores: stores}
	if err := s.read(); err != nil {
		return nil, errors.Join(err, stores.Close())
	}
	return s, nil
}

// read loads the newest intact snapshot and applies all later entries.
func (s *Survivor) read() error {
	image, snapshot, err := newestSnapshot(s.stores)
	if err != nil {
		return err
	}
	members := snapshot.Configuration
	s.Image, s.LastTerm, s.LastIndex, s.ConfigIndex = image, snapshot.Term, snapshot.Index, snapshot.Index
	s.ConfigMillis, s.Divergent, s.OutOfSync = image.NowMillis(), map[string][]int32{}, map[string]map[int32]int64{}
	for t := range image.Topics() {
		for _, p := range t.Partitions {
			s.trackDivergent(t.Name, p, true)
			s.trackOutOfSync(t.Name, p, 0)
		}
	}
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
			if e.GetTerm() == l.Term { // see errFenced
				s.apply(l.Index, e)
			}
			if slices.ContainsFunc(e.GetRecords(), mayChangeSettings) {
				s.ConfigIndex, s.ConfigMillis = l.Index, s.Image.NowMillis()
			}
		}
	}
	return s.takeMembers(members)
}

func (s *Survivor) apply(index uint64, e *metadatav1.Envelope) {
	image, delta := s.Image.ApplyEntry(index, e)
	for _, r := range e.GetRecords() {
		if b := r.GetBroker(); b != nil {
			s.trackReplaced(s.Image.Broker(b.GetId()), image.Broker(b.GetId()))
		}
	}
	s.Image = image
	for _, t := range delta.Topics() {
		for p := range t.Partitions(image.TopicByID(t.ID)) {
			s.trackDivergent(t.Name, p, p.Recovering)
			s.trackOutOfSync(t.Name, p, image.NowMillis())
		}
	}
}

// trackReplaced updates Replaced for a registration. A broker that is awaited after an import has no identity yet.
func (s *Survivor) trackReplaced(old, b *metadata.Broker) {
	if old == nil || b == nil || old.Identity() == (metadata.ID{}) {
		return
	}
	// The only online log directory of a node with several need not be the one with its identity.
	before, after := cmp.Or(old.MetadataDirectory, old.Identity()), cmp.Or(b.MetadataDirectory, b.Identity())
	if before != after && !slices.Contains(s.Replaced, b.ID) {
		s.Replaced = append(s.Replaced, b.ID)
	}
}

// trackDivergent updates Divergent for a partition, whose leader may have been elected uncleanly.
func (s *Survivor) trackDivergent(topic string, p *metadata.Partition, unclean bool) {
	name := fmt.Sprintf("%s-%d", topic, p.Index)
	replicas := s.Divergent[name]
	if unclean {
		replicas = slices.Clone(p.Replicas)
	}
	s.Divergent[name] = slices.DeleteFunc(replicas, func(id int32) bool { return slices.Contains(p.ISR, id) || slices.Contains(p.ELR, id) })
	if len(s.Divergent[name]) == 0 {
		delete(s.Divergent, name)
	}
}

// trackOutOfSync updates OutOfSync for the state that a partition has at a time.
func (s *Survivor) trackOutOfSync(topic string, p *metadata.Partition, millis int64) {
	name, replicas := fmt.Sprintf("%s-%d", topic, p.Index), map[int32]int64{}
	for _, id := range p.Replicas {
		since, found := s.OutOfSync[name][id]
		switch {
		case slices.Contains(p.ISR, id):
		case found:
			replicas[id] = since
		default:
			replicas[id] = millis
		}
	}
	s.OutOfSync[name] = replicas
	if len(replicas) == 0 {
		delete(s.OutOfSync, name)
	}
}

// mayChangeSettings includes registrations, because a restarted broker may have other static settings.
func mayChangeSettings(r *metadatav1.Record) bool {
	return r.GetConfig() != nil || r.GetBroker() != nil
}

// newestSnapshot reads the newest intact snapshot. If there is none, or on an error, the image is empty.
func newestSnapshot(stores *raftstore.Stores) (*metadata.Image, raft.SnapshotMeta, error) {
	list, err := stores.Snapshots.List()
	if err != nil {
		return metadata.Empty(), raft.SnapshotMeta{}, fmt.Errorf("list the snapshots of the metadata log: %w", err)
	}
	for _, m := range list {
		_, content, err := stores.Snapshots.Open(m.ID)
		if err != nil {
			continue // Raft also falls back to the next one
		}
		image, err := metadata.ReadSnapshot(content)
		if err = errors.Join(err, content.Close()); err != nil {
			return metadata.Empty(), raft.SnapshotMeta{}, fmt.Errorf("metadata snapshot: %w", err)
		}
		return image, *m, nil
	}
	return metadata.Empty(), raft.SnapshotMeta{}, nil
}

// ErrNoSurvivor means that a node's metadata log does not list the node as a member.
var ErrNoSurvivor = errors.New("the cluster cannot be recovered from this node")

// takeMembers sets self, Voters and Others from a configuration. It fails if this node is not a member.
func (s *Survivor) takeMembers(members raft.Configuration) error {
	address := raftrpc.Address(s.Node, s.meta.DirectoryID)
	i := slices.IndexFunc(members.Servers, func(m raft.Server) bool { return m.Address == address })
	if i < 0 || s.Image.ClusterID() == "" {
		return fmt.Errorf("the metadata log %s ends before node %d became a member with this data directory, or after its removal, so %w",
			s.opts.Path, s.Node, ErrNoSurvivor)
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

// Alone reports whether the node is already the only voter, and so needs no recovery.
func (s *Survivor) Alone() bool { return len(s.Voters) == 1 && s.Voters[0] == s.Node }

// Recover makes the node the only member of its cluster, in a new generation. It may be called only once per
// Survivor. After an error, either the recovery is complete or it can safely be repeated.
func (s *Survivor) Recover() error {
	meta := *s.meta
	meta.Generation = max(generationOf(s.opts.Clock.NowMillis(), s.Node), s.Image.Generation()+1, meta.Generation) // an earlier attempt may have written meta.properties
	term, err := s.stores.Stable.GetUint64([]byte("CurrentTerm"))
	if err != nil {
		return fmt.Errorf("read the term of the metadata log: %w", err)
	}
	term++ // no leader known to this node has written an entry in this term
	begin, err := metadata.Encode(&metadatav1.Envelope{
		Term: term, NowMs: max(s.opts.Clock.NowMillis(), s.Image.NowMillis()),
		Records: s.recoveryRecords(meta.Generation),
	})
	if err != nil {
		return err
	}
	if err := datadir.SaveMeta(s.opts.FS, s.opts.DataDir, &meta); err != nil {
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

// recoveryRecords make the schema registry skip IDs, and start a generation. A node that was cut off from the others still
// finds itself in the ISR, so no unclean election shows that it lacks their latest schemas.
func (s *Survivor) recoveryRecords(generation uint64) (records []*metadatav1.Record) {
	if skip := s.Image.SkipSchemaIDs(); skip != nil { // first, because the new generation raises the epochs further
		records = append(records, skip)
	}
	return append(records, &metadatav1.Record{Kind: &metadatav1.Record_ClusterFormed{ClusterFormed: &metadatav1.ClusterFormed{
		ClusterId: s.Image.ClusterID(), Founders: encodeInitialVoters(s.Image.InitialVoters()), Generation: generation,
	}}})
}

// Close closes the metadata log.
func (s *Survivor) Close() error { return s.stores.Close() }
