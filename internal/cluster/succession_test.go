package cluster

import (
	"strings"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/raftstore"
	"github.com/chronik-stream/chronik/internal/testutil/vnet"
)

// follows reports whether n knows another leader than old.
func (n *node) follows(old *node) bool {
	l, _ := n.c.Leader()
	return l != NoNode && l != old.id
}

// When the leader's process ends, another node leads and has fenced it before any timeout of Raft or of a session could have passed.
func TestTheLeadersProcessEnds(t *testing.T) {
	for range 5 {
		threeBrokers(t, func(t *testing.T, w *world, leader *node) {
			_, before := leader.c.Leader()
			others := w.followers(leader)
			leader.host.Down()
			took := w.within(150*time.Millisecond, "the dead leader is fenced by the next one", func() bool {
				_, fenced := others[0].shows(leader.id)
				return fenced && others[0].follows(leader) && others[1].follows(leader)
			})
			t.Logf("after %v", took)
			if _, term := others[0].c.Leader(); term != before+1 {
				t.Errorf("term %d after %d: more than one election", term, before)
			}
			leader.crash()
			leader.start()
			w.awaitReady(time.Second)
		})
	}
}

// Disks that are busy with what the dead node led make a vote slow. The next voter waits for the first one nevertheless.
func TestTheLeadersProcessEndsBesideBusyDisks(t *testing.T) {
	threeBrokers(t, func(t *testing.T, w *world, leader *node) {
		_, before := leader.c.Leader()
		others := w.followers(leader)
		for _, o := range others {
			o.disk.SetHook(func(raftstore.Write) error { time.Sleep(60 * time.Millisecond); return nil })
		}
		leader.host.Down()
		took := w.within(time.Second, "another node leads", func() bool { return others[0].follows(leader) && others[1].follows(leader) })
		t.Logf("after %v", took)
		if _, term := others[0].c.Leader(); term != before+1 {
			t.Errorf("term %d after %d: more than one election", term, before)
		}
	})
}

func TestTheProcessOfABrokerEnds(t *testing.T) {
	threeBrokers(t, func(t *testing.T, w *world, leader *node) {
		dead, other := w.followers(leader)[0], w.followers(leader)[1]
		dead.host.Down()
		w.within(50*time.Millisecond, "the dead broker is fenced", func() bool { _, fenced := other.shows(dead.id); return fenced })
	})
}

// The first successor lacks an entry that the second one has. The second does not vote for it, and leads instead.
func TestTheSuccessorHasEveryEntry(t *testing.T) {
	threeBrokers(t, func(t *testing.T, w *world, leader *node) {
		first, second := w.followers(leader)[0], w.followers(leader)[1]
		w.net.Between(hostName(leader.id), hostName(first.id), vnet.Reset)
		go func() { _, _ = leader.create("orders") }() // it waits for the first one too
		w.within(50*time.Millisecond, "the second node has the entry", func() bool { return second.c.Image().TopicByName("orders") != nil })
		id := second.c.Image().TopicByName("orders").ID
		w.net.Heal()
		leader.host.Down()
		took := w.within(50*time.Millisecond, "the second node leads", func() bool {
			l, _ := first.c.Leader()
			return l == second.id
		})
		t.Logf("after %v", took)
		w.within(time.Second, "the first one has the entry", func() bool {
			topic := first.c.Image().TopicByName("orders")
			return topic != nil && topic.ID == id
		})
	})
}

// A leader's port refuses while it lives. That costs one election, and the node returns to service.
func TestAPortRefusesWhileItsNodeLives(t *testing.T) {
	threeBrokers(t, func(t *testing.T, w *world, leader *node) {
		_, before := leader.c.Leader()
		others := w.followers(leader)
		for _, o := range others {
			w.net.Between(hostName(o.id), hostName(leader.id), vnet.Reset)
			w.net.SetLink(hostName(leader.id), hostName(o.id), vnet.Up)
			w.net.SetLink(hostName(o.id), hostName(leader.id), vnet.Refuse)
		}
		w.within(time.Second, "another leader", func() bool { return others[0].follows(leader) })
		w.net.Heal()
		time.Sleep(2 * time.Second)
		w.awaitReady(0)
		if _, term := leader.c.Leader(); term != before+1 {
			t.Errorf("term %d after %d: more than one election", term, before)
		}
	})
}

// On a busy machine everything takes longer, now and then much longer. No leader is deposed and no broker fenced for that.
func TestABusyMachineIsNoFailure(t *testing.T) {
	threeBrokers(t, func(t *testing.T, w *world, leader *node) {
		_, before := leader.c.Leader()
		late := func(d time.Duration) {
			w.trip.Store(int64(d))
			time.Sleep(50 * time.Millisecond)
			w.trip.Store(int64(usualTrip))
			time.Sleep(d + time.Duration(w.rng.IntN(300))*time.Millisecond)
		}
		for d := 60 * time.Millisecond; d <= 300*time.Millisecond; d += 20 * time.Millisecond {
			late(d)
			late(d)
		}
		for range 30 {
			late(time.Duration(w.rng.IntN(350)) * time.Millisecond)
		}
		for _, n := range w.nodes {
			if l, term := n.c.Leader(); l != leader.id || term != before {
				t.Errorf("node %d follows node %d in term %d; it was node %d in term %d", n.id, l, term, leader.id, before)
			}
		}
		if n := w.log.count("fencing broker"); n > 0 {
			t.Errorf("%d sessions have ended:\n%s", n, w.log.tail(30))
		}
	})
}

// A leader whose lease has ended leads again as soon as the others answer. They would wait a second for it.
func TestALateLeaderLeadsAgain(t *testing.T) {
	bubble(t, []int32{1, 2, 3}, func(t *testing.T, w *world) {
		for id, n := range w.nodes {
			n.adjust = func(o *Options) {
				o.Timing.Heartbeat, o.Timing.Lease = time.Second, 20*time.Millisecond
				if id == 1 {
					o.Timing.Heartbeat = 50 * time.Millisecond
				}
			}
		}
		w.startAll()
		w.awaitReady(3 * time.Second)
		leader := w.leader()
		_, before := leader.c.Leader()
		if leader.id != 1 {
			t.Fatalf("node %d leads", leader.id)
		}
		w.net.Isolate(hostName(1))
		w.within(200*time.Millisecond, "its lease ends", func() bool { return !leader.c.ctl.Leads() })
		w.net.Heal()
		w.within(100*time.Millisecond, "it leads again", func() bool { return w.leader() == leader })
		if _, term := leader.c.Leader(); term != before+1 {
			t.Errorf("term %d after %d", term, before)
		}
		if !strings.Contains(w.log.String(), "cause=late") {
			t.Error("it leads again by a timeout")
		}
	})
}

// A node that is cut off knows it within a second. A node that is not, never thinks so, whatever becomes of the leader.
func TestCutOff(t *testing.T) {
	threeBrokers(t, func(t *testing.T, w *world, leader *node) {
		check := func(d time.Duration, nodes ...*node) {
			t.Helper()
			for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
				for _, n := range nodes {
					if n.c.CutOff() {
						t.Fatalf("node %d thinks that it is cut off", n.id)
					}
				}
			}
		}
		check(2*time.Second, w.nodes[1], w.nodes[2], w.nodes[3])
		for _, n := range []*node{leader, w.followers(leader)[0]} {
			w.net.Isolate(hostName(n.id))
			check(time.Second, w.followers(n)...)
			if !n.c.CutOff() {
				t.Errorf("node %d does not know after a second that it is cut off", n.id)
			}
			check(2*time.Second, w.followers(n)...)
			w.net.Heal()
			w.within(2*time.Second, "the node is in touch again", func() bool { return !n.c.CutOff() })
		}
		w.awaitReady(2 * time.Second)

		// The others cannot elect a leader, because no vote becomes durable.
		leader = w.awaitLeader(time.Second)
		others := w.followers(leader)
		for _, n := range others {
			n.disk.SetHook(func(raftstore.Write) error { time.Sleep(5 * time.Second); return nil })
		}
		leader.host.Down()
		check(4*time.Second, others...)
		if l, _ := others[0].c.Leader(); l != NoNode && l != leader.id {
			t.Errorf("node %d was elected: the test shows nothing", l)
		}
	})
}

// Two of five nodes are cut off together, and one of them is the Raft leader. The other one knows it within a second too.
func TestCutOffWithTheLeader(t *testing.T) {
	bubble(t, []int32{1, 2, 3, 4, 5}, func(t *testing.T, w *world) {
		w.startAll()
		w.awaitReady(5 * time.Second)
		leader := w.leader()
		other := w.followers(leader)[0]
		time.Sleep(time.Second)
		for _, n := range w.followers(leader)[1:] {
			for _, cut := range []*node{leader, other} {
				w.net.Between(hostName(n.id), hostName(cut.id), vnet.Cut)
			}
		}
		w.within(1100*time.Millisecond, "both know that they are cut off", func() bool { return leader.c.CutOff() && other.c.CutOff() })
	})
}

// A node that is back hears the others before it knows what they have decided meanwhile. Until it does, it is not in touch.
func TestBackAndBehind(t *testing.T) {
	for name, restart := range map[string]bool{"the others are up": false, "no leader is": true} {
		t.Run(name, func(t *testing.T) {
			threeBrokers(t, func(t *testing.T, w *world, leader *node) {
				n, other := w.followers(leader)[0], w.followers(leader)[1]
				w.net.Isolate(hostName(n.id))
				if _, err := leader.create("orders"); err != nil {
					t.Fatal(err)
				}
				w.within(time.Second, "the node knows that it is cut off", n.c.CutOff)
				if restart { // the one that starts knows the entry, and not that it is committed
					leader.crash()
					other.crash()
					other.start()
				}
				n.disk.SetHook(func(raftstore.Write) error { time.Sleep(300 * time.Millisecond); return nil })
				w.net.Heal()
				w.within(10*time.Second, "the node is in touch again", func() bool {
					touch, knows := !n.c.CutOff(), n.c.Image().TopicByName("orders") != nil
					if (touch || n.c.Lease()) && !knows {
						t.Fatal("the node takes itself for in touch, and does not know the topic")
					}
					return touch && n.c.Lease()
				})
			})
		})
	}
}
