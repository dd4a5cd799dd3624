package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/raftrpc"
	"github.com/chronik-stream/chronik/internal/raftstore"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"
)

// leftDisk is the disk of a node that is left of three.
type leftDisk struct {
	t     *testing.T
	fs    *vfstest.Mem
	raft  *raftstore.Memory
	clock clock.Clock
}

// atTheStart is a clock that was not set: it stands at the first second of 1970.
type atTheStart struct{}

func (atTheStart) NowMillis() int64 { return 1000 }

// layout says where a disk has its metadata: in a log, or in a snapshot and what is left of the log.
type layout struct {
	name     string
	snapshot bool
	from, to uint64 // the entries that are left beside a snapshot
}

var layouts = []layout{
	{name: "a log"},
	{"a snapshot", true, 0, 0},
	{"a snapshot and the end of the log", true, 3, 4},
	{"a snapshot from the leader over an older log", true, 1, 2},
}

// newLeftDisk returns a disk whose metadata has the topics "old" and "new". The log also has an entry without effect, as a deposed leader leaves it.
func newLeftDisk(t *testing.T, l layout) *leftDisk {
	t.Helper()
	d := &leftDisk{t: t, fs: vfstest.NewMem(), raft: raftstore.NewMemory(), clock: atTheStart{}}
	var founders []metadata.InitialVoter
	for id := range int32(3) {
		founders = append(founders, metadata.InitialVoter{Node: id + 1, Directory: metadata.ID{15: byte(id + 1)}})
	}
	command := func(index, term, decided uint64, records ...*metadatav1.Record) *raft.Log {
		data, err := metadata.Encode(&metadatav1.Envelope{Term: decided, NowMs: 1000, Records: records})
		d.must(err)
		return &raft.Log{Index: index, Term: term, Type: raft.LogCommand, Data: data}
	}
	topic := func(name string) *metadatav1.Record {
		return &metadatav1.Record{Kind: &metadatav1.Record_Topic{Topic: &metadatav1.Topic{Id: fmt.Appendf(nil, "%16s", name), Name: name}}}
	}
	formed := &metadatav1.ClusterFormed{ClusterId: clusterID(founders), Founders: encodeInitialVoters(founders), Generation: 1}
	meta := &datadir.Meta{NodeID: 1, ClusterID: clusterID(founders), DirectoryID: founders[0].Directory}
	d.must(errors.Join(vfs.MkdirAllDurable(d.fs, "data"), datadir.SaveMeta(d.fs, "data", meta)))

	stores, err := d.raft.Open(raftstore.Options{FS: d.fs, Dir: d.options(d.fs).Path})
	d.must(err)
	members := configurationOf(founders)
	d.must(stores.Stable.SetUint64([]byte("CurrentTerm"), 5)) // there was a vote in which nobody won
	d.must(stores.Log.StoreLogs([]*raft.Log{
		{Index: 1, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(members)},
		command(2, 1, 1, &metadatav1.Record{Kind: &metadatav1.Record_ClusterFormed{ClusterFormed: formed}}, topic("old")),
		command(3, 2, 1, topic("dropped")),
		command(4, 2, 2, topic("new")),
	}))
	d.must(stores.Close())
	if !l.snapshot {
		return d
	}
	img := d.open().Image
	stores, err = d.raft.Open(raftstore.Options{FS: d.fs, Dir: d.options(d.fs).Path})
	d.must(err)
	sink, err := stores.Snapshots.Create(1, 4, 2, members, 1, nil)
	d.must(err)
	d.must(errors.Join(metadata.WriteSnapshot(sink, img), sink.Close()))
	for index := uint64(1); index <= 4; index++ {
		if index < l.from || index > l.to {
			d.must(stores.Log.DeleteRange(index, index))
		}
	}
	d.must(stores.Close())
	return d
}

func (d *leftDisk) must(err error) {
	d.t.Helper()
	if err != nil {
		d.t.Fatal(err)
	}
}

func (d *leftDisk) options(fs vfs.FS) SurvivorOptions {
	return SurvivorOptions{FS: fs, DataDir: "data", Path: "data/__raft_metadata-0", OpenStores: d.raft.Open, Clock: d.clock}
}

// open reads the metadata log, and closes it.
func (d *leftDisk) open() *Survivor {
	d.t.Helper()
	s, err := OpenSurvivor(d.options(d.fs))
	d.must(err)
	d.must(s.Close())
	return s
}

// recover makes the node the only voter, over a file system that may fail.
func (d *leftDisk) recover(fs vfs.FS) error {
	s, err := OpenSurvivor(d.options(fs))
	if err != nil {
		return err
	}
	return errors.Join(s.Recover(), s.Close())
}

// check demands that the disk is as before, or recovered; then that a recovery leads to a whole state from there.
func (d *leftDisk) check() {
	d.t.Helper()
	meta, err := datadir.LoadMeta(d.fs, "data")
	d.must(err)
	s := d.open()
	switch {
	case s.Alone() && s.Image.Generation() != meta.Generation:
		d.t.Errorf("the node is alone in generation %d, and shows %d to others", s.Image.Generation(), meta.Generation)
	case !s.Alone() && (s.Image.Generation() != 1 || s.LastIndex != 4 || s.LastTerm != 2 || !slices.Equal(s.Voters, []int32{1, 2, 3})):
		d.t.Errorf("the voters %v are in generation %d, and the log ends at %d in term %d", s.Voters, s.Image.Generation(), s.LastIndex, s.LastTerm)
	}
	if !s.Alone() {
		d.must(d.recover(d.fs))
		s = d.open()
	}
	if meta, err = datadir.LoadMeta(d.fs, "data"); err != nil || meta.Generation != generationOf(1000, 1) || s.Image.Generation() != meta.Generation {
		d.t.Errorf("generation %d in the metadata, %+v in meta.properties: %v", s.Image.Generation(), meta, err)
	}
	if !s.Alone() || len(s.Others) != 0 || s.LastTerm < 6 || s.LastIndex != 6 || len(s.Image.InitialVoters()) != 3 || s.Image.ClusterID() != meta.ClusterID {
		d.t.Errorf("after the recovery: %+v", s)
	}
	var topics []string
	for t := range s.Image.Topics() {
		topics = append(topics, t.Name)
	}
	if !slices.Equal(topics, []string{"new", "old"}) {
		d.t.Errorf("the topics are %v", topics)
	}
}

// The power fails, or a write, at each step of a recovery. The state is then the old or the new one, and the recovery can be repeated.
func TestARecoveryIsInterrupted(t *testing.T) {
	const writes = vfstest.OpCreate | vfstest.OpWrite | vfstest.OpSync | vfstest.OpMkdir | vfstest.OpRemove | vfstest.OpRename | vfstest.OpSyncDir
	rng := rand.New(rand.NewPCG(1, 2))
	for _, l := range layouts {
		t.Run(l.name, func(t *testing.T) {
			newLeftDisk(t, l).check()
			for n, fired := 1, true; fired; n++ {
				d := newLeftDisk(t, l)
				faults := vfstest.NewFaults(d.fs)
				fault := faults.Inject(vfstest.Rule{Ops: writes, Nth: n, Err: syscall.EIO})
				err := d.recover(faults)
				if fired = fault.Fired() > 0; !fired && (err != nil || n < 5) {
					t.Errorf("no write of a file has failed, the %dth neither: %v", n, err)
				}
				d.fs = d.fs.Crash(rng)
				d.raft.Crash(rng)
				d.check()
			}
			for n, ended := 1, true; ended; n++ {
				for range 4 { // a write may be complete when the process ends
					d, at := newLeftDisk(t, l), 0
					d.raft.SetHook(func(raftstore.Write) error {
						at++
						if at == n {
							d.raft.Crash(rng)
						}
						return nil
					})
					err := d.recover(d.fs)
					if ended = at >= n; ended != (err != nil) || !ended && n < 3 {
						t.Errorf("%d writes of the log, the process ended at the %dth: %v", at, n, err)
					}
					d.raft.SetHook(nil)
					d.fs = d.fs.Crash(rng)
					d.check()
				}
			}
		})
	}
}

// A node whose log says nothing of it cannot go on alone.
func TestNoSurvivor(t *testing.T) {
	d := newLeftDisk(t, layouts[0])
	meta, err := datadir.LoadMeta(d.fs, "data")
	d.must(err)
	meta.DirectoryID[0]++
	d.must(datadir.SaveMeta(d.fs, "data", meta))
	if err := d.recover(d.fs); err == nil || !strings.Contains(err.Error(), "before node 1 became a member") {
		t.Errorf("another data directory: %v", err)
	}
	d.must(d.fs.RemoveAll("data/__raft_metadata-0"))
	if err := d.recover(d.fs); err == nil || !strings.Contains(err.Error(), "does not exist, so the cluster cannot be recovered") {
		t.Errorf("no metadata log: %v", err)
	}
}

// recover makes a stopped node the only voter, as the command does. Its meta.properties is written for that, and read again.
func (n *node) recover() {
	n.w.t.Helper()
	meta := &datadir.Meta{NodeID: n.id, DirectoryID: n.directory, ClusterID: n.identity.ClusterID, Joined: n.identity.Joined, Generation: n.identity.Generation}
	d := &leftDisk{t: n.w.t, fs: n.fs, raft: n.disk}
	d.must(datadir.SaveMeta(n.fs, "data", meta))
	d.must(d.recover(n.fs))
	meta, err := datadir.LoadMeta(n.fs, "data")
	d.must(err)
	n.identity.Generation = meta.Generation
}

// Two of three voters are lost. The third one goes on alone, and two with empty disks join it and vote. Then the lost disks are found: the nodes end, although
// they would be a majority by what they have, and the cluster goes on.
func TestALostMajorityIsReplaced(t *testing.T) {
	bubble(t, []int32{1, 2, 3}, func(t *testing.T, w *world) {
		w.startAll()
		w.awaitReady(3 * time.Second)
		var names []string
		for i := range 20 {
			names = append(names, fmt.Sprint("t", i))
			cmd := createTopic(names[i]) // on node 1, for in this package no node keeps its records over a crash
			cmd.GetCreateTopics().Topics[0] = &clusterv1.CreateTopics_Topic{
				Name: names[i], NumPartitions: -1, ReplicationFactor: -1, Assignments: []*clusterv1.ReplicaAssignment{{BrokerIds: []int32{1}}},
			}
			if _, err := topicID(w.nodes[1].c.Submit(t.Context(), cmd)); err != nil {
				t.Fatal(err)
			}
		}
		w.agree(time.Second)
		left, found := w.nodes[1], []*node{w.nodes[2], w.nodes[3]}
		for _, n := range found {
			n.crash()
			delete(w.nodes, n.id)
		}
		left.stop()
		left.recover()
		left.start()
		w.awaitReady(time.Second)
		if _, err := topicID(left.c.Submit(t.Context(), replicatedTopic("alone"))); err != nil {
			t.Fatal(err)
		}
		w.within(5*time.Second, "the lost nodes are fenced", func() bool {
			return !slices.ContainsFunc(left.c.Image().Brokers(), func(b *metadata.Broker) bool { return b.ID != left.id && !b.Fenced })
		})
		for id := range int32(2) {
			n := w.replace(id + 2)
			n.peers = []int32{1, 3 - id}
			n.start()
		}
		w.awaitReady(20 * time.Second)
		w.awaitVoters(20*time.Second, 1, 2, 3)
		w.agree(time.Second)

		replaced := []*node{w.nodes[2], w.nodes[3]}
		for _, n := range replaced {
			n.crash()
		}
		for _, n := range found {
			w.nodes[n.id] = n
			n.start()
		}
		for _, n := range found {
			w.within(2*time.Second, "a node that was given up ends", n.ended)
			if f := n.fatal(); f.Reason != ReasonUnwanted || !strings.Contains(f.Error(), "was recovered without this node") || !strings.Contains(f.Error(), "--replace-disk") {
				t.Errorf("it ended with %v", f)
			}
			n.stop()
		}
		for _, n := range replaced {
			w.nodes[n.id] = n
			n.start()
		}
		w.awaitReady(5 * time.Second)
		w.agree(time.Second)
		for _, n := range w.nodes {
			for _, name := range append(names, "alone") {
				if n.c.Image().TopicByName(name) == nil {
					t.Errorf("node %d lacks the topic %s", n.id, name)
				}
			}
		}
		if s := serverOf(w.leader().c.configuration(), 2); s.Address != raftrpc.Address(2, w.nodes[2].directory) {
			t.Errorf("node 2 votes with %s", s.Address)
		}

		// Once more, with a node that has joined.
		second := w.nodes[2]
		for _, id := range []int32{1, 3} {
			w.nodes[id].crash()
			delete(w.nodes, id)
		}
		first := second.c.Image().Generation()
		second.crash()
		second.recover()
		second.start()
		w.awaitReady(time.Second)
		if img := second.c.Image(); img.Generation() <= first || img.TopicByName("alone") == nil {
			t.Errorf("node 2 is in generation %d", img.Generation())
		}
	})
}

// The node that is left was down when the others have changed leaders and given out producer ids. It gives out none of these again.
func TestARecoveryLeaps(t *testing.T) {
	bubble(t, []int32{1, 2, 3}, func(t *testing.T, w *world) {
		w.startAll()
		w.awaitReady(3 * time.Second)
		if _, err := topicID(w.nodes[1].c.Submit(t.Context(), replicatedTopic("orders"))); err != nil {
			t.Fatal(err)
		}
		allocate := func(n *node) *clusterv1.AllocateProducerIdsAnswer {
			t.Helper()
			a, err := n.c.Submit(t.Context(), &clusterv1.Command{Kind: &clusterv1.Command_AllocateProducerIds{
				AllocateProducerIds: &clusterv1.AllocateProducerIds{BrokerId: n.id, BrokerEpoch: n.c.lifecycle.epoch.Load()},
			}})
			if err != nil || a.GetAllocateProducerIds().GetCount() == 0 {
				t.Fatalf("producer ids: %v, %v", a, err)
			}
			return a.GetAllocateProducerIds()
		}
		w.agree(time.Second)
		left, lost := w.nodes[1], w.nodes[2]
		left.crash()
		delete(w.nodes, 1)
		for range 3 {
			w.nodes[3].stop()
			time.Sleep(2 * time.Second)
			w.nodes[3].start()
			w.awaitReady(5 * time.Second)
		}
		ids := allocate(lost)
		last := lost.c.Image().TopicByName("orders").Partitions
		for _, n := range w.nodes {
			n.crash()
		}
		clear(w.nodes)
		w.nodes[1] = left
		left.recover()
		left.start()
		w.awaitReady(time.Second)
		if again := allocate(left); again.GetFirst() < ids.GetFirst()+int64(ids.GetCount()) {
			t.Errorf("the producer ids from %d on were given out, and then those from %d on", ids.GetFirst(), again.GetFirst())
		}
		for i, p := range left.c.Image().TopicByName("orders").Partitions {
			if p.LeaderEpoch <= last[i].LeaderEpoch {
				t.Errorf("partition %d is in leader epoch %d, and was in %d", i, p.LeaderEpoch, last[i].LeaderEpoch)
			}
		}
	})
}

// The disks of two nodes are replaced by older copies, or by one and a node that has missed the same changes. They are a majority without the last changes. The
// node that has them ends, and keeps them.
func TestAMajorityOfOlderCopies(t *testing.T) {
	bubble(t, []int32{1, 2, 3}, func(t *testing.T, w *world) {
		w.startAll()
		w.awaitReady(3 * time.Second)
		for _, name := range []string{"old", "new"} {
			if _, err := topicID(w.nodes[1].c.Submit(t.Context(), replicatedTopic(name))); err != nil {
				t.Fatal(err)
			}
		}
		w.agree(time.Second)
		time.Sleep(2 * committedInterval)
		whole, older := w.nodes[2], []*node{w.nodes[1], w.nodes[3]}
		for _, n := range w.nodes {
			n.stop()
		}
		delete(w.nodes, whole.id)
		for _, n := range older {
			stores, err := n.disk.Open(raftstore.Options{FS: n.fs, Dir: "data/__raft_metadata-0"})
			if err != nil {
				t.Fatal(err)
			}
			created := uint64(0) // the entry of "new"
			last, err := stores.Log.LastIndex()
			for index := last; err == nil && created == 0 && index > 1; index-- {
				var l raft.Log
				if err = stores.Log.GetLog(index, &l); err == nil && bytes.Contains(l.Data, []byte("new")) {
					created = index
				}
			}
			if err := errors.Join(err, stores.DeleteFrom(created), stores.Close()); err != nil {
				t.Fatal(err)
			}
			n.start()
		}
		w.awaitReady(10 * time.Second)
		if img := w.nodes[1].c.Image(); img.TopicByName("old") == nil || img.TopicByName("new") != nil {
			t.Fatal("the copies are not older")
		}
		whole.start()
		w.within(5*time.Second, "the node ends whose changes the others lack", whole.ended)
		if f := whole.fatal(); f.Reason != ReasonUnwanted || !strings.Contains(f.Error(), "restored from an older copy") {
			t.Errorf("it ended with %v", f)
		}
		whole.stop()
		whole.recover()
		for _, n := range older {
			n.stop()
		}
		clear(w.nodes)
		w.nodes[whole.id] = whole
		whole.start()
		w.awaitReady(time.Second)
		if whole.c.Image().TopicByName("new") == nil {
			t.Error("the last changes are gone")
		}
	})
}

// Two nodes of three are left, and both were recovered. The one that was first ends when it meets the other, whichever starts first.
func TestTwoRecoveries(t *testing.T) {
	for _, early := range []int32{1, 2} {
		bubble(t, []int32{1, 2, 3}, func(t *testing.T, w *world) {
			w.startAll()
			w.awaitReady(3 * time.Second)
			first, second := w.nodes[1], w.nodes[2]
			for _, n := range w.nodes {
				n.crash()
			}
			delete(w.nodes, 3)
			first.recover()
			second.recover() // at the same time: the node with the higher id counts as the second
			w.nodes[early].start()
			time.Sleep(5 * time.Second)
			w.nodes[3-early].start()
			w.within(5*time.Second, "the node ends that was recovered first", first.ended)
			if f := first.fatal(); f.Reason != ReasonUnwanted || !strings.Contains(f.Error(), "was recovered without this node") {
				t.Errorf("it ended with %v", f)
			}
			first.stop()
			delete(w.nodes, 1)
			w.awaitReady(5 * time.Second)
		})
	}
}

// A node was recovered although the others are well. They end when they meet it, and the cluster goes on without that node's disk.
func TestARecoveryByMistake(t *testing.T) {
	bubble(t, []int32{1, 2, 3}, func(t *testing.T, w *world) {
		w.startAll()
		w.awaitReady(3 * time.Second)
		mistaken, others := w.nodes[1], []*node{w.nodes[2], w.nodes[3]}
		mistaken.stop()
		if _, err := topicID(others[0].c.Submit(t.Context(), replicatedTopic("orders"))); err != nil {
			t.Fatal(err)
		}
		mistaken.recover()
		mistaken.start()
		for _, n := range others {
			w.within(2*time.Second, "a node ends that has met a later generation", n.ended)
			n.stop()
		}
		mistaken.stop()
		for _, n := range others {
			n.start()
		}
		w.replace(1).start()
		w.awaitReady(20 * time.Second)
		w.awaitVoters(20*time.Second, 1, 2, 3)
		w.agree(time.Second)
		if w.nodes[1].c.Image().TopicByName("orders") == nil {
			t.Error("the topic is gone that was created without node 1")
		}
	})
}

func TestASurvivorListsReplacedDisks(t *testing.T) {
	s := &Survivor{Image: metadata.Empty(), Divergent: map[string][]int32{}}
	for i, r := range []struct {
		node int32
		disk byte
	}{{1, 1}, {2, 2}, {1, 1}, {2, 3}, {2, 4}} {
		b := &metadata.Broker{
			ID: r.node, Incarnation: metadata.ID{byte(i + 1)}, Directories: []metadata.ID{{1, r.disk}}, Listeners: []metadata.Listener{{Host: "h", Port: r.node}},
		}
		s.apply(uint64(i+1), &metadatav1.Envelope{Records: []*metadatav1.Record{metadata.BrokerRecord(b)}})
	}
	if got := fmt.Sprint(s.Replaced); got != "[2]" {
		t.Errorf("got %s, want only node 2", got)
	}
}
