package cluster

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/raftrpc"
	"github.com/chronik-stream/chronik/internal/raftstore"
	"github.com/chronik-stream/chronik/internal/rpc"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// newcomer returns a node with an empty disk that is to join at another one.
func (w *world) newcomer(id, at int32, disk byte) *node {
	n := w.newNode(id, nil)
	n.directory[12], n.starts = disk, 10*int(disk)
	n.adjust = func(o *Options) { o.Join = []string{hostName(at) + ":5001"} }
	w.nodes[id] = n
	return n
}

// replace returns the node with an empty disk in the place of a lost one, started as before but for ReplaceDisk.
func (w *world) replace(id int32) *node {
	n := w.newNode(id, w.ids())
	n.directory[12], n.starts = 0xff, 100
	n.adjust = func(o *Options) { o.ReplaceDisk = true }
	w.nodes[id] = n
	return n
}

// voters returns the nodes that vote, as the leader knows them; none without a leader.
func (w *world) voters() (ids []int32) {
	if l := w.leader(); l != nil {
		ids = otherVoters(l.c.configuration(), NoNode)
	}
	return ids
}

func (w *world) awaitVoters(d time.Duration, ids ...int32) {
	w.t.Helper()
	w.within(d, fmt.Sprintf("every node knows that the nodes %v vote", ids), func() bool {
		for _, n := range w.nodes {
			if !slices.Equal(otherVoters(n.c.configuration(), NoNode), ids) {
				return false
			}
		}
		return true
	})
}

// writer creates topics through the nodes that there are at its start, until it is stopped, and remembers those that were acknowledged.
type writer struct {
	w       *world
	stop    chan struct{}
	once    sync.Once
	running sync.WaitGroup
	names   []string
}

func (w *world) write() *writer {
	x := &writer{w: w, stop: make(chan struct{})}
	var nodes []*node
	for _, id := range w.ids() {
		nodes = append(nodes, w.nodes[id])
	}
	x.running.Go(func() {
		for n := 0; ; n++ {
			select {
			case <-x.stop:
				return
			case <-time.After(20 * time.Millisecond):
			}
			for _, node := range nodes {
				c := node.running.Load()
				if c == nil {
					continue
				}
				name := fmt.Sprintf("t%d-%d", n, node.id)
				ctx, cancel := context.WithTimeout(context.Background(), time.Second)
				_, err := topicID(c.Submit(ctx, replicatedTopic(name)))
				cancel()
				if err == nil {
					x.names = append(x.names, name)
					break
				}
			}
		}
	})
	return x
}

// replicatedTopic has as many replicas as usual, so that a disk can be lost.
func replicatedTopic(name string) *clusterv1.Command {
	cmd := createTopic(name)
	cmd.GetCreateTopics().Topics[0].ReplicationFactor = -1
	return cmd
}

func (x *writer) end() {
	x.once.Do(func() { close(x.stop) })
	x.running.Wait()
}

// check ends the writer, and fails if a topic is missing on a node.
func (x *writer) check() {
	x.w.t.Helper()
	x.end()
	x.w.agree(5 * time.Second)
	for _, n := range x.w.nodes {
		for _, name := range x.names {
			if n.c.Image().TopicByName(name) == nil {
				x.w.t.Errorf("node %d lacks the topic %s, which was acknowledged", n.id, name)
			}
		}
	}
	if len(x.names) < 20 {
		x.w.t.Errorf("%d topics were acknowledged, too few to tell", len(x.names))
	}
}

// A single node gets two others. Then any two of the three go on, also after a restart without a word of where the others are.
func TestASingleNodeGrowsToThree(t *testing.T) {
	bubble(t, []int32{1}, func(t *testing.T, w *world) {
		w.nodes[1].start()
		w.awaitReady(time.Second)
		topics := w.write()
		defer topics.end()
		time.Sleep(time.Second)
		w.newcomer(2, 1, 1).start()
		w.within(5*time.Second, "node 2 is ready", func() bool { return w.nodes[2].c.Ready() })
		time.Sleep(5 * time.Second)
		if v := w.voters(); !slices.Equal(v, []int32{1}) {
			t.Errorf("of two nodes vote %v: the cluster stops with either of them", v)
		}
		w.newcomer(3, 2, 1).start() // node 2 is not the leader
		w.awaitReady(5 * time.Second)
		w.awaitVoters(10*time.Second, 1, 2, 3)
		topics.check()
		for _, n := range w.nodes {
			n.crash()
			n.adjust = nil
		}
		w.nodes[2].start()
		w.nodes[3].start()
		w.within(10*time.Second, "two of three are ready", func() bool { return w.nodes[2].c.Ready() && w.nodes[3].c.Ready() })
		if _, err := w.nodes[3].create("after"); err != nil {
			t.Error(err)
		}
		w.nodes[1].start()
		w.awaitReady(5 * time.Second)
		w.agree(time.Second)
	})
}

// unregister asks a node to remove another one, and returns the refusal.
func (n *node) unregister(id int32) string {
	n.w.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	a, _, err := n.c.Unregister(ctx, id)
	if err != nil {
		n.w.t.Fatal(err)
	}
	return a.GetMessage()
}

// One of two voters cannot go while it is dead, because the other one is no majority. So it gives back its vote first.
func TestTwoNodesBecomeOne(t *testing.T) {
	for name, leads := range map[string]bool{"the leader goes": true, "the leader stays": false} {
		t.Run(name, func(t *testing.T) {
			bubble(t, []int32{1, 2}, func(t *testing.T, w *world) {
				w.startAll()
				w.awaitReady(3 * time.Second)
				goes, stays := w.leader(), w.followers(w.leader())[0]
				if !leads {
					goes, stays = stays, goes
				}
				if text := stays.unregister(goes.id); !strings.Contains(text, "is still running but is no longer a voter; stop it") {
					t.Errorf("%q", text)
				}
				time.Sleep(10 * time.Second)
				if v := w.voters(); !slices.Equal(v, []int32{stays.id}) {
					t.Errorf("the nodes %v vote", v)
				}
				goes.stop()
				if text := stays.unregister(goes.id); text != "" {
					t.Error(text)
				}
				if _, err := stays.create("after"); err != nil {
					t.Error(err)
				}
				goes.start()
				w.within(5*time.Second, "the node that was removed ends", goes.ended)
				if f := goes.fatal(); f.Reason != ReasonUnwanted || !strings.Contains(f.Error(), "was removed from cluster") {
					t.Errorf("it ended with %v", f)
				}
				delete(w.nodes, goes.id)
			})
		})
	}
}

// dialCounter counts the dials of a node.
type dialCounter struct {
	rpc.Network
	dials *atomic.Int64
}

func (d dialCounter) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	d.dials.Add(1)
	return d.Network.DialContext(ctx, network, address)
}

// A node that was removed is not dialled any more, also by one that --peers still tells of it.
func TestARemovedNodeIsLeftAlone(t *testing.T) {
	bubble(t, []int32{1, 2, 3}, func(t *testing.T, w *world) {
		var dials atomic.Int64
		for _, n := range w.nodes {
			n.adjust = func(o *Options) { o.Network = dialCounter{o.Network, &dials} }
		}
		w.startAll()
		w.awaitReady(3 * time.Second)
		w.nodes[3].crash()
		w.awaitLeader(2 * time.Second)
		time.Sleep(time.Second)
		if text := w.nodes[1].unregister(3); text != "" {
			t.Fatal(text)
		}
		delete(w.nodes, 3)
		leftAlone := func() bool { // the two others have their connections
			before := dials.Load()
			time.Sleep(5 * time.Second)
			return dials.Load() == before
		}
		w.within(10*time.Second, "nobody dials", leftAlone)
		w.nodes[2].crash()
		w.nodes[2].start()
		w.awaitReady(5 * time.Second)
		w.within(10*time.Second, "nobody dials after a restart", leftAlone)
	})
}

// A single node moves to another machine: a second node joins, and the first one leaves.
func TestASingleNodeMoves(t *testing.T) {
	bubble(t, []int32{1}, func(t *testing.T, w *world) {
		first := w.nodes[1]
		first.start()
		w.awaitReady(time.Second)
		if text := first.unregister(1); !strings.Contains(text, "is the only voter") {
			t.Errorf("%q", text)
		}
		second := w.newcomer(2, 1, 1)
		second.start()
		w.awaitReady(5 * time.Second)
		time.Sleep(time.Second)
		id, err := topicID(first.c.Submit(context.Background(), createTopic("orders")))
		if err != nil {
			t.Fatal(err)
		}
		if text := second.unregister(1); !strings.Contains(text, "has the only replica of") || !slices.Equal(w.voters(), []int32{1}) {
			t.Errorf("%q; the nodes %v vote", text, w.voters())
		}
		remove := &clusterv1.DeleteTopics{Topics: []*clusterv1.DeleteTopics_Topic{{TopicId: id[:]}}}
		if _, err := first.c.Submit(context.Background(), &clusterv1.Command{Kind: &clusterv1.Command_DeleteTopics{DeleteTopics: remove}}); err != nil {
			t.Fatal(err)
		}
		if text := second.unregister(1); !strings.Contains(text, "stop it") {
			t.Errorf("%q", text)
		}
		first.stop()
		if text := second.unregister(1); text != "" {
			t.Error(text)
		}
		delete(w.nodes, 1)
		if _, err := second.create("after"); err != nil {
			t.Error(err)
		}
	})
}

// One of three voters is down. No other one may be stopped before that one is removed.
func TestAVoterThatIsNeeded(t *testing.T) {
	bubble(t, []int32{1, 2, 3}, func(t *testing.T, w *world) {
		w.startAll()
		w.awaitReady(3 * time.Second)
		w.nodes[3].crash()
		w.within(time.Second, "another leader", func() bool { l, _ := w.nodes[1].c.Leader(); return l == 1 || l == 2 })
		if text := w.nodes[1].unregister(2); !strings.Contains(text, "is needed for a quorum because these voters are down: [3]") {
			t.Errorf("%q", text)
		}
		time.Sleep(time.Second)
		if text := w.nodes[1].unregister(3); text != "" {
			t.Error(text)
		}
		if text := w.nodes[1].unregister(2); !strings.Contains(text, "stop it") {
			t.Errorf("%q", text)
		}
	})
}

// A node has joined, and did not get as far as to register. It can be removed.
func TestANewcomerThatNeverServed(t *testing.T) {
	bubble(t, []int32{1}, func(t *testing.T, w *world) {
		w.nodes[1].start()
		w.awaitReady(time.Second)
		n := w.newcomer(4, 1, 1)
		n.startRaft()
		w.within(5*time.Second, "it has joined", func() bool { return serverOf(w.nodes[1].c.configuration(), 4) != nil })
		n.crash()
		delete(w.nodes, 4)
		time.Sleep(2 * time.Second)
		if text := w.nodes[1].unregister(4); text != "" || serverOf(w.nodes[1].c.configuration(), 4) != nil {
			t.Errorf("%q", text)
		}
	})
}

// A node ends right after it has become a member. When it returns, no other node remembers where it is.
func TestANewcomerReturnsToStrangers(t *testing.T) {
	bubble(t, []int32{1, 2, 3}, func(t *testing.T, w *world) {
		w.startAll()
		w.awaitReady(3 * time.Second)
		n := w.newcomer(4, w.leader().id, 1)
		join := n.adjust
		n.adjust = func(o *Options) {
			join(o)
			o.SaveIdentity = func(id Identity) error {
				n.identity = id
				return errors.New("the node ends")
			}
		}
		n.startRaft()
		w.within(5*time.Second, "it is a member", n.ended)
		n.crash()
		n.adjust = join
		for _, id := range []int32{1, 2, 3} {
			w.nodes[id].crash()
			w.nodes[id].start()
		}
		w.awaitLeader(5 * time.Second)
		n.start()
		w.awaitReady(10 * time.Second)
	})
}

// All nodes move while they are stopped. One that has joined later knows by --join where one of them is, which knows only the old addresses itself at first.
func TestAllNodesMove(t *testing.T) {
	bubble(t, []int32{1, 2, 3}, func(t *testing.T, w *world) {
		w.newcomer(4, 1, 1)
		for _, n := range w.nodes {
			before := n.adjust
			n.adjust = func(o *Options) {
				if before != nil {
					before(o)
				}
				o.Timing.SnapshotInterval, o.Limits.SnapshotEntries = 100*time.Millisecond, 1
			}
		}
		w.startAll()
		w.awaitReady(5 * time.Second)
		time.Sleep(time.Second) // each has a snapshot
		w.nodes[1].stop()
		if _, err := w.nodes[2].create("later"); err != nil { // so that node 1 will not lead
			t.Fatal(err)
		}
		for _, n := range w.nodes {
			if n.c != nil {
				n.stop()
			}
			n.adjust = func(o *Options) {
				o.RaftListen, o.RaftAddr = "0.0.0.0:6001", hostName(n.id)+":6001"
				for i := range o.Peers {
					o.Peers[i].Address = hostName(o.Peers[i].ID) + ":6001"
				}
				if n.id == 4 {
					o.Join = []string{hostName(1) + ":6001"}
				}
			}
		}
		w.nodes[1].start()
		w.nodes[4].start()
		time.Sleep(5 * time.Second)
		w.nodes[2].start()
		w.nodes[3].start()
		w.awaitReady(10 * time.Second)
	})
}

// A founder is lost before it has served. The others take it out.
func TestAFounderThatNeverServed(t *testing.T) {
	bubble(t, []int32{1, 2, 3}, func(t *testing.T, w *world) {
		w.nodes[1].start()
		w.nodes[2].start()
		w.nodes[3].startRaft()
		w.within(3*time.Second, "node 3 has a vote", func() bool { return slices.Equal(w.voters(), []int32{1, 2, 3}) })
		if text := w.nodes[1].unregister(3); !strings.Contains(text, "is still running; stop it first") {
			t.Errorf("%q", text)
		}
		w.nodes[3].crash()
		time.Sleep(2 * time.Second)
		if text := w.nodes[1].unregister(3); text != "" {
			t.Error(text)
		}
		if v, founders := w.voters(), w.nodes[1].c.Image().InitialVoters(); !slices.Equal(v, []int32{1, 2}) || len(founders) != 2 {
			t.Errorf("the nodes %v vote, and the founders are %v", v, founders)
		}
	})
}

// The disk of a member is lost. It comes back empty, and votes again when it has the log.
func TestAReplacedDiskVotesAgain(t *testing.T) {
	bubble(t, []int32{1, 2, 3}, func(t *testing.T, w *world) {
		w.startAll()
		w.awaitReady(3 * time.Second)
		topics := w.write()
		defer topics.end()
		time.Sleep(time.Second)
		w.nodes[1].crash()
		time.Sleep(time.Second)
		w.replace(1).start()
		w.awaitReady(10 * time.Second)
		w.awaitVoters(10*time.Second, 1, 2, 3)
		topics.check()
		conf := w.leader().c.configuration()
		if s := serverOf(conf, 1); s.Address != raftrpc.Address(1, w.nodes[1].directory) {
			t.Errorf("node 1 votes with %s", s.Address)
		}
	})
}

// The lost disk and the leader had the last entry. The node does not help to elect one that lacks it, however it is started.
func TestAReplacedDiskDoesNotVoteForWhatItHasForgotten(t *testing.T) {
	skipShort(t)
	bubble(t, []int32{1, 2, 3}, func(t *testing.T, w *world) {
		w.startAll()
		leader := w.awaitLeader(time.Second)
		w.awaitReady(3 * time.Second)
		w.agree(time.Second)
		lost, behind := w.followers(leader)[0], w.followers(leader)[1]
		behind.crash()
		if _, err := topicID(leader.c.Submit(context.Background(), replicatedTopic("acknowledged"))); err != nil {
			t.Fatal(err)
		}
		leader.crash()
		lost.crash()
		behind.start()
		w.replace(lost.id).startRaft()
		time.Sleep(10 * time.Second)
		if w.leader() != nil {
			t.Fatal("a node without the acknowledged entry leads")
		}
		leader.start()
		w.within(20*time.Second, "the replaced node follows", func() bool {
			c := w.nodes[lost.id].c
			return c.Image().TopicByName("acknowledged") != nil && behind.c.Image().TopicByName("acknowledged") != nil
		})
	})
}

// A node with a new disk waits for long, because there is no majority. The next controller takes the process on the lost disk for alive at first.
func TestAReplacedDiskWaitsForAMajority(t *testing.T) {
	bubble(t, []int32{1, 2, 3}, func(t *testing.T, w *world) {
		w.startAll()
		w.awaitReady(3 * time.Second)
		w.nodes[2].crash()
		w.nodes[3].crash()
		w.replace(3).start()
		time.Sleep(2 * time.Minute)
		w.nodes[2].start()
		w.awaitReady(10 * time.Second)
	})
}

// The cluster had one node at first. A node with a new disk ends when it has no more of the log than that. It knows from --peers, too, that there are others.
func TestAReplacedDiskHasTheBeginningOfTheLog(t *testing.T) {
	bubble(t, []int32{1}, func(t *testing.T, w *world) {
		w.nodes[1].start()
		w.awaitReady(time.Second)
		for i := range 100 { // more than the first message to a follower holds
			if _, err := w.nodes[1].create(fmt.Sprint("t", i)); err != nil {
				t.Fatal(err)
			}
		}
		w.newcomer(2, 1, 1).start()
		w.newcomer(3, 1, 1).start()
		w.awaitVoters(10*time.Second, 1, 2, 3)
		w.nodes[2].crash()
		time.Sleep(time.Second)
		n := w.replace(2)
		n.start()
		for len(n.c.configuration().Servers) == 0 {
			time.Sleep(10 * time.Microsecond)
		}
		if s := n.c.configuration().Servers; len(s) != 1 {
			t.Fatalf("it has seen the members %v", s)
		}
		n.crash()
		n.start()
		w.awaitReady(10 * time.Second)
	})
}

// A node ends at a write that the seed draws, and returns, while a single node grows to three or a disk is replaced. TEST_MEMBER_SEEDS runs another number
// of seeds.
func TestMembersChangeWhileNodesDie(t *testing.T) {
	seeds := 6
	if testing.Short() {
		seeds = 2
	}
	if n, err := strconv.Atoi(os.Getenv("TEST_MEMBER_SEEDS")); err == nil {
		seeds = n
	}
	for seed := range uint64(seeds) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			rnd := rand.New(rand.NewPCG(seed, 3))
			grows := seed%2 == 0
			ids := []int32{1, 2, 3}
			if grows {
				ids = ids[:1]
			}
			bubble(t, ids, func(t *testing.T, w *world) {
				w.startAll()
				w.awaitReady(3 * time.Second)
				topics := w.write()
				defer topics.end()
				if grows {
					w.newcomer(2, 1, 1).start()
					w.newcomer(3, 1, 1).start()
				} else {
					w.nodes[3].crash()
					time.Sleep(time.Duration(rnd.IntN(1000)) * time.Millisecond)
					w.replace(3).start()
				}
				for range 4 {
					victim := w.nodes[int32(1+rnd.IntN(3))]
					if leader := w.leader(); leader != nil && rnd.IntN(3) > 0 {
						victim = leader
					}
					w.dieAtWrite(victim, 1+rnd.IntN(30), time.Duration(rnd.IntN(4000))*time.Millisecond)
					time.Sleep(time.Duration(rnd.IntN(1500)) * time.Millisecond)
					victim.start()
				}
				w.awaitReady(30 * time.Second)
				w.awaitVoters(30*time.Second, 1, 2, 3)
				topics.check()
			})
		})
	}
}

// dieAtWrite crashes a node at one of its next writes of the metadata log, or after a while.
func (w *world) dieAtWrite(n *node, write int, latest time.Duration) {
	reached := make(chan struct{})
	var mu sync.Mutex
	n.disk.SetHook(func(raftstore.Write) error {
		mu.Lock()
		defer mu.Unlock()
		write--
		if write == 0 {
			close(reached)
		}
		return nil
	})
	select {
	case <-reached:
	case <-time.After(latest):
	}
	n.crash()
	n.disk.SetHook(nil)
}

// Each refusal is one line that says what to do.
func TestWhoMayNotJoin(t *testing.T) {
	skipShort(t)
	bubble(t, []int32{1, 2, 3}, func(t *testing.T, w *world) {
		for _, n := range w.nodes {
			n.adjust = func(o *Options) { o.Timing.Registration = 2 * time.Second }
		}
		w.startAll()
		w.awaitReady(3 * time.Second)
		for i := 0; w.nodes[1].c.Image().BrokerPartitionCount(2, metadata.RoleLeader) == 0; i++ { // node 2 has to have the only copy of something
			if _, err := w.nodes[1].create(fmt.Sprint("t", i)); err != nil {
				t.Fatal(err)
			}
		}
		refused := func(n *node, reason Reason, text string) {
			t.Helper()
			n.startRaft()
			w.within(10*time.Second, "the node ends", n.ended)
			if f := n.fatal(); f.Reason != reason || !strings.Contains(f.Error(), text) {
				t.Errorf("ended with %v (%v), want %q", f, f.Reason, text)
			}
			n.c = nil
		}
		at := func(address string, replace bool) func(*Options) {
			return func(o *Options) {
				o.Join, o.ReplaceDisk, o.Timing.Registration = []string{address}, replace, 2*time.Second
				o.Network = w.net.Host("elsewhere")
				o.RaftAddr = "elsewhere:5001"
			}
		}
		twin := w.newNode(2, nil)
		twin.directory[12], twin.starts = 7, 50
		twin.adjust = at("n1:5001", true)
		refused(twin, ReasonDuplicate, "another running process")
		twin.adjust = at("n2:5001", true)
		refused(twin, ReasonDuplicate, "node id 2 is already used by the node at n2:5001")

		w.nodes[2].crash()
		twin.adjust = at("n1:5001", false)
		time.Sleep(2 * time.Second)
		refused(twin, ReasonNotMember, "--replace-disk")
		twin.adjust = at("n1:5001", true)
		refused(twin, ReasonNotMember, "had the last complete copy of ")
		w.nodes[2].start()
		w.awaitReady(5 * time.Second)
	})
}

// Only --join has the ports at which the nodes are reachable, as after the import of a dynamic quorum in containers.
func TestMappedPortsSurviveRestarts(t *testing.T) {
	bubble(t, []int32{1, 2, 3}, func(t *testing.T, w *world) {
		var mapped []string
		for _, n := range w.nodes {
			mapped = append(mapped, hostName(n.id)+":5001")
			n.adjust = func(o *Options) { o.RaftAddr = hostName(n.id) + ":9093" }
		}
		w.startAll()
		w.awaitReady(5 * time.Second)
		w.stopAll()
		for _, n := range w.nodes {
			n.adjust = func(o *Options) { o.RaftAddr, o.Peers, o.Join = hostName(n.id)+":9093", nil, mapped }
		}
		w.nodes[1].start()
		w.nodes[2].start()
		w.awaitLeader(30 * time.Second)
		time.Sleep(5 * time.Second) // the leader must find a node that starts later
		w.nodes[3].start()
		w.awaitReady(30 * time.Second)
		w.leader().crash()
		w.awaitLeader(30 * time.Second)
	})
}

// The responses of the other empty node must not hide that the quorum is lost.
func TestAWaitingNodeLogsTheResponseOfEachAddress(t *testing.T) {
	bubble(t, []int32{1, 2, 3}, func(t *testing.T, w *world) {
		w.startAll()
		w.awaitReady(3 * time.Second)
		w.nodes[2].crash()
		w.nodes[3].crash()
		w.replace(2).start()
		w.replace(3).start()
		w.within(time.Minute, "the warnings", func() bool { return w.log.count("waiting to join cluster") >= 2 })
		if want := "node 1 has no known leader for the metadata log; the node at"; !strings.Contains(w.log.String(), want) {
			t.Errorf("the log lacks %q", want)
		}
	})
}

func TestOutdatedMetadataCausesNoWarningAboutAReplacedDisk(t *testing.T) {
	bubble(t, []int32{1, 2, 3, 4, 5}, func(t *testing.T, w *world) {
		const warning = "unexpected data directory"
		w.startAll()
		w.awaitReady(3 * time.Second)
		w.nodes[4].crash()
		w.nodes[5].crash()
		w.replace(4).start()
		w.within(time.Minute, "the replacement is ready", w.nodes[4].c.Ready)
		before := w.log.count(warning)
		w.nodes[5].start()
		w.awaitReady(time.Minute)
		if w.log.count(warning) != before {
			t.Error("the returning node warns about a healthy peer")
		}
	})
}
