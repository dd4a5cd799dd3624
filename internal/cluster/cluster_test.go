package cluster

import (
	"context"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/raftstore"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

func TestQuorumFromEveryNode(t *testing.T) {
	skipShort(t)
	threeBrokers(t, func(t *testing.T, w *world, leader *node) {
		for _, n := range w.nodes {
			if _, err := leader.create(fmt.Sprint("t", n.id)); err != nil {
				t.Fatal(err)
			}
			time.Sleep(250 * time.Millisecond)
			for range 5 { // to ask must not make a replica look late
				_, _ = n.c.Quorum(context.Background())
			}
			q, err := n.c.Quorum(context.Background())
			if err != nil {
				t.Fatal(err)
			}
			_, term := leader.c.Leader()
			if q.Leader != leader.id || q.Term != term || q.HighWatermark == 0 || len(q.Voters) != 3 || len(q.Observers) != 0 {
				t.Fatalf("node %d: %+v", n.id, q)
			}
			now := time.Now().UnixMilli()
			for _, v := range q.Voters {
				if v.Directory != w.nodes[v.Node].directory || v.LogEnd <= int64(q.HighWatermark) ||
					now-v.LastFetch > 110 || now-v.LastCaughtUp > 210 || v.Address != hostName(v.Node)+":5001" {
					t.Errorf("node %d: voter %+v at image %d, now %d", n.id, v, leader.c.Image().Index(), now)
				}
			}
		}
		behind := w.followers(leader)[0]
		w.net.Isolate(hostName(behind.id))
		if _, err := leader.create("while-behind"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Second)
		q, err := leader.c.Quorum(context.Background())
		if err != nil {
			t.Fatal(err)
		}
		for _, v := range q.Voters {
			if late := time.Now().UnixMilli() - v.LastCaughtUp; (v.Node == behind.id) != (late > 1500) {
				t.Errorf("voter %d was caught up %d ms ago", v.Node, late)
			}
		}
		w.net.Heal()
	})
}

// A node that has moved to another address is found. It introduces itself to the running nodes,
// and the others find the address in its registration.
func TestAddressesChange(t *testing.T) {
	skipShort(t)
	threeBrokers(t, func(t *testing.T, w *world, leader *node) {
		n := w.followers(leader)[0]
		absent := w.followers(leader)[1]
		n.stop()
		absent.stop()
		n.adjust = func(o *Options) { o.RaftListen, o.RaftAddr = "0.0.0.0:6001", hostName(n.id)+":6001" }
		n.start()
		w.within(3*time.Second, "the moved node is ready", func() bool { return n.c.Ready() })
		absent.start() // its --peers name the old address
		w.awaitReady(3 * time.Second)
		w.agree(time.Second)
		if _, err := absent.create("t"); err != nil {
			t.Fatal(err)
		}
		for _, m := range w.nodes {
			if m == n {
				continue
			}
			if got, err := m.c.book.Addresses(n.id); err != nil || got[0] != hostName(n.id)+":6001" {
				t.Errorf("node %d looks for node %d at %v, %v", m.id, n.id, got, err)
			}
		}
	})
}

// When a snapshot conflicts with the log, raft is restarted in place without the conflicting
// entries, and gets the committed ones from the leader again.
func TestRestartInPlaceAfterAConflict(t *testing.T) {
	skipShort(t)
	threeBrokers(t, func(t *testing.T, w *world, leader *node) {
		for k := range 10 {
			if _, err := leader.create(fmt.Sprint("t", k)); err != nil {
				t.Fatal(err)
			}
		}
		w.agree(time.Second)
		n := w.followers(leader)[0]
		before := n.c.member.current.Load()
		var conflicting raft.Log
		if err := n.c.member.stores.Log.GetLog(before.raft.LastIndex()-4, &conflicting); err != nil {
			t.Fatal(err)
		}
		deleted := 0
		n.disk.SetHook(func(w raftstore.Write) error {
			if w.Operation == "delete" {
				deleted++
			}
			return nil
		})
		n.c.member.onConflict(before, conflicting.Index, conflicting.Term)
		w.within(time.Second, "another raft instance", func() bool {
			now := n.c.member.current.Load()
			return now != nil && now != before
		})
		if _, err := n.create("after"); err != nil {
			t.Fatal(err)
		}
		w.awaitReady(time.Second)
		w.agree(time.Second)
		if got := n.c.Image().TopicCount(); got != 11 || deleted == 0 {
			t.Errorf("%d topics, want 11; %d deletions", got, deleted)
		}

		// Another leader has replaced the entry in the meantime: what this node has acknowledged since must stay.
		deleted, before = 0, n.c.member.current.Load()
		n.c.member.onConflict(before, conflicting.Index, conflicting.Term+1)
		w.within(time.Second, "a third raft instance", func() bool {
			now := n.c.member.current.Load()
			return now != nil && now != before
		})
		if deleted > 0 {
			t.Error("entries are deleted that do not conflict")
		}
	})
}

// The controller refuses its own internal commands when they come over the network.
func TestInternalCommandsDoNotComeOverTheNetwork(t *testing.T) {
	skipShort(t)
	threeBrokers(t, func(t *testing.T, w *world, leader *node) {
		n := w.followers(leader)[0]
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		fence := &clusterv1.Command{Kind: &clusterv1.Command_FenceBroker{FenceBroker: &clusterv1.FenceBroker{BrokerId: leader.id}}}
		if a, err := n.c.Submit(ctx, fence); err != nil || int16(a.GetCode()) != metadata.CodeUnsupportedVersion {
			t.Errorf("a node asks to fence another: %v, %v", a, err)
		}
		if _, fenced := n.shows(leader.id); fenced {
			t.Error("the broker is fenced")
		}
	})
}

// The leader accepts every kind of command that followers forward for users.
func TestFollowersForwardCommands(t *testing.T) {
	threeBrokers(t, func(t *testing.T, w *world, leader *node) {
		n := w.followers(leader)[0]
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		for _, cmd := range []*clusterv1.Command{
			createTopic("forwarded"),
			{Kind: &clusterv1.Command_CreatePartitions{CreatePartitions: &clusterv1.CreatePartitions{}}},
			{Kind: &clusterv1.Command_AlterConfigs{AlterConfigs: &clusterv1.AlterConfigs{}}},
			{Kind: &clusterv1.Command_DeleteTopics{DeleteTopics: &clusterv1.DeleteTopics{}}},
		} {
			if a, err := n.c.Submit(ctx, cmd); err != nil {
				t.Errorf("%T: %v, %v", cmd.GetKind(), a, err)
			}
		}
	})
}

func TestChecks(t *testing.T) {
	skipShort(t)
	bubble(t, []int32{1, 2, 3}, func(t *testing.T, w *world) {
		bad := func(n *node) (names []string) {
			for _, k := range n.c.Checks() {
				if k.Run() != nil {
					names = append(names, k.Name)
				}
			}
			return names
		}
		w.nodes[1].start()
		time.Sleep(100 * time.Millisecond)
		if got := fmt.Sprint(bad(w.nodes[1])); got != "[cluster-formed raft-leader metadata-image broker-unfenced]" {
			t.Errorf("a founder that waits: %s", got)
		}
		w.nodes[2].start()
		w.nodes[3].start()
		w.awaitReady(3 * time.Second)
		for _, n := range w.nodes {
			if err := n.c.AwaitReady(context.Background()); err != nil {
				t.Error(err)
			}
			if got := bad(n); len(got) > 0 {
				t.Errorf("node %d is ready, and not well: %v", n.id, got)
			}
		}
		n := w.followers(w.leader())[0]
		w.net.Isolate(hostName(n.id))
		time.Sleep(2 * time.Second)
		if got := fmt.Sprint(bad(n)); got != "[raft-leader]" {
			t.Errorf("an isolated node: %s", got)
		}
		w.net.Heal()
		w.within(2*time.Second, "all is well again", func() bool { return len(bad(n)) == 0 })
	})
}

// A node to whose metadata something is written is well, although each entry is committed a moment before its parts know it.
func TestChecksOfAnImageThatIsUnderWay(t *testing.T) {
	bubble(t, []int32{1}, func(t *testing.T, w *world) {
		n := w.nodes[1]
		n.start()
		w.awaitReady(time.Second)
		for takes, well := range map[time.Duration]bool{imageGrace / 2: true, 2 * imageGrace: false} {
			n.images.takes.Store(int64(takes))
			var created sync.WaitGroup
			created.Go(func() {
				if _, err := n.create(takes.String()); err != nil {
					t.Error(err)
				}
			})
			w.within(time.Second, "the topic is on its way to the parts", func() bool { return n.c.images.pendingFor() > 0 })
			if err := n.c.checkImage(); (err == nil) != well {
				t.Errorf("parts that take %v: %v", takes, err)
			}
			created.Wait()
			if err := n.c.checkImage(); err != nil {
				t.Errorf("parts that have the image: %v", err)
			}
		}
	})
}

// standalone: one voter, no port for other nodes.
func TestSingleNodeWithoutARaftPort(t *testing.T) {
	bubble(t, []int32{1}, func(t *testing.T, w *world) {
		n := w.nodes[1]
		n.adjust = func(o *Options) { o.RaftListen, o.RaftAddr = "", "" }
		for range 2 {
			n.start()
			if took := w.within(time.Second, "ready", func() bool { return n.c.Ready() }); took > 50*time.Millisecond {
				t.Errorf("ready after %v", took)
			}
			if n.c.Addr() != nil {
				t.Errorf("a port is bound: %v", n.c.Addr())
			}
			n.stop()
		}
	})
}

func TestControllerTellsWhatBecomesOfBrokers(t *testing.T) {
	bubble(t, []int32{1, 2}, func(t *testing.T, w *world) {
		for start := 1; start <= 2; start++ {
			w.startAll()
			w.awaitReady(3 * time.Second)
			for _, text := range []string{"broker registered", "broker unfenced"} {
				if n := w.log.count(text); n != 2*start {
					t.Errorf("%d lines %q after start %d, want one for each broker and start, by the controller", n, text, start)
				}
			}
			for _, n := range w.nodes {
				n.stop()
			}
		}
	})
}

// An instance may report a conflict while it is stopped for another reason. The report does not
// concern the log of the next instance: entries that this one has acknowledged must stay.
func TestConflictOfAStoppedInstanceIsIgnored(t *testing.T) {
	threeBrokers(t, func(t *testing.T, w *world, leader *node) {
		n := w.followers(leader)[0]
		m := n.c.member
		before := m.current.Load()
		last := before.raft.LastIndex()
		m.onDrained()
		for m.current.Load() == before {
			runtime.Gosched()
		}
		m.onConflict(before, last, 1)
		time.Sleep(time.Second)
		w.awaitReady(time.Second)
		if strings.Contains(w.log.String(), fmt.Sprint("delete_from=", last)) {
			t.Errorf("the entries from %d on were deleted under another instance", last)
		}
	})
}
