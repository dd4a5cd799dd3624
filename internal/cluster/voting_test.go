package cluster

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/cluster/voters"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/clock"
)

// startInRacks starts one node for each letter of racks, numbered from first. Nodes that are not initial voters join.
func (w *world) startInRacks(first int32, racks string, peers []int32, adjust func(*Options)) {
	for i, rack := range racks {
		n := w.pod(first+int32(i), peers, adjust)
		n.rack = string(rack)
		n.start()
	}
}

// voterRacks returns the racks of the voters in alphabetical order.
func (w *world) voterRacks() string {
	var racks []string
	for _, id := range w.voters() {
		racks = append(racks, w.nodes[id].rack)
	}
	slices.Sort(racks)
	return strings.Join(racks, "")
}

// awaitVoterRacks waits until the voters are in these racks, and checks that they stay the same.
func (w *world) awaitVoterRacks(racks string) {
	w.t.Helper()
	w.within(30*time.Second, "the voters are in racks "+racks, func() bool { return w.voterRacks() == racks })
	settled := w.voters()
	time.Sleep(2 * voterProbation)
	if now := w.voters(); !slices.Equal(now, settled) {
		w.t.Errorf("the voters changed from %v to %v", settled, now)
	}
}

func (n *node) quorum() QuorumInfo {
	n.w.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	q, err := n.c.Quorum(ctx)
	if err != nil {
		n.w.t.Fatal(err)
	}
	return q
}

func withRoles(roles metadata.Roles) func(*Options) { return func(o *Options) { o.Roles = roles } }

func TestInitialVotersAreSpreadOverRacks(t *testing.T) {
	skipShort(t)
	for racks, want := range map[string]string{"aabc": "abc", "aaabbc": "aabbc", "aaabc": "abc"} {
		t.Run(racks, func(t *testing.T) {
			bubble(t, nil, func(t *testing.T, w *world) {
				w.startInRacks(1, racks, []int32{1, 2, 3, 4, 5, 6}[:len(racks)], nil)
				w.awaitReady(10 * time.Second)
				if q := w.nodes[2].quorum(); q.RackAtRisk != "a" || *q.PendingChange == "" {
					t.Errorf("at first, rack %q is at risk and the pending change is %q", q.RackAtRisk, *q.PendingChange)
				}
				w.awaitVoterRacks(want)
				if q := w.nodes[2].quorum(); q.RackAtRisk != "" || *q.PendingChange != "" {
					t.Errorf("in the end, rack %q is at risk and the pending change is %q", q.RackAtRisk, *q.PendingChange)
				}
			})
		})
	}
}

// The controller crashes at random points while two votes move to the racks of new nodes.
func TestVotesMoveWhileControllersCrash(t *testing.T) {
	skipShort(t)
	for seed := range uint64(2) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			rnd := rand.New(rand.NewPCG(seed, 5))
			bubble(t, nil, func(t *testing.T, w *world) {
				w.startInRacks(1, "aaabc", []int32{1, 2, 3}, nil)
				w.awaitReady(10 * time.Second)
				for round := range 3 {
					if _, err := w.nodes[4].create(fmt.Sprint("t", round)); err != nil {
						t.Fatal(err)
					}
					victim, before := w.awaitLeader(5*time.Second), w.voters()
					for end := time.Now().Add(2 * voterProbation); slices.Equal(w.voters(), before) && time.Now().Before(end); {
						time.Sleep(clock.UntilTick(voterCheck) + 100*time.Microsecond)
					}
					time.Sleep(time.Duration(rnd.IntN(600)) * time.Microsecond) // before or after the change commits
					victim.crash()
					time.Sleep(time.Second)
					victim.start()
					w.awaitReady(10 * time.Second)
				}
				w.awaitVoterRacks("abc")
				w.agree(5 * time.Second)
				if n := w.nodes[1].c.Image().TopicCount(); n != 3 {
					t.Errorf("%d of 3 topics are left", n)
				}
			})
		})
	}
}

func TestAVoterThatIsDownKeepsItsVote(t *testing.T) {
	bubble(t, nil, func(t *testing.T, w *world) {
		w.startInRacks(1, "abcc", []int32{1, 2, 3}, nil)
		w.awaitReady(10 * time.Second)
		w.nodes[3].crash()
		time.Sleep(3 * voterProbation)
		if got := w.voters(); !slices.Equal(got, []int32{1, 2, 3}) {
			t.Errorf("the voters are %v", got)
		}
		for id, needed := range map[int32]bool{1: true, 2: true, 4: false} {
			if err := w.nodes[id].c.CheckQuorumWithout(); (err != nil) != needed {
				t.Errorf("without node %d: %v", id, err)
			}
		}
	})
}

// While the disk of the only node in a rack is replaced, another rack may get its vote, but not for long.
func TestAReplacedDiskGetsTheVoteOfItsRack(t *testing.T) {
	skipShort(t)
	bubble(t, nil, func(t *testing.T, w *world) {
		peers := []int32{1, 2, 3}
		w.startInRacks(1, "abca", peers, nil)
		w.awaitReady(10 * time.Second)
		time.Sleep(2 * voterProbation)
		w.nodes[3].crash()
		time.Sleep(time.Second)
		w.startInRacks(3, "c", peers, func(o *Options) { o.ReplaceDisk = true })
		w.awaitReady(10 * time.Second)
		w.awaitVoterRacks("abc")
	})
}

func TestTheNumberOfVotersChanges(t *testing.T) {
	skipShort(t)
	bubble(t, nil, func(t *testing.T, w *world) {
		var size atomic.Int32
		w.startInRacks(1, "abcaab", []int32{1, 2, 3}, func(o *Options) { o.Voters = func() int { return int(size.Load()) } })
		w.awaitReady(10 * time.Second)
		w.awaitVoterRacks("abc")
		size.Store(5)
		w.awaitVoterRacks("aabbc")
		size.Store(3)
		w.awaitVoterRacks("abc")
	})
}

func TestVotersStayUntilTheClusterIsUpgraded(t *testing.T) {
	c := &Cluster{opts: Options{Voters: func() int { return 5 }}}
	if got := c.voterPolicy(newImages().current.Load()); got != (voters.Policy{}) {
		t.Errorf("the policy is %+v", got)
	}
}

// Dedicated controllers take over all votes, the leader's too, and nodes that are only brokers get none back.
func TestVotesFollowRoles(t *testing.T) {
	skipShort(t)
	bubble(t, nil, func(t *testing.T, w *world) {
		peers := []int32{1, 2, 3}
		w.startPods(peers, peers, nil)
		w.startPods([]int32{4, 5, 6}, peers, withRoles(metadata.ControllerOnly))
		w.awaitVoters(30*time.Second, 4, 5, 6)
		for _, id := range peers {
			n := w.nodes[id]
			n.stop()
			n.adjust = withRoles(metadata.BrokerOnly)
			n.start()
			w.awaitReady(10 * time.Second)
		}
		w.nodes[6].stop()
		delete(w.nodes, 6)
		time.Sleep(2 * time.Second)
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		if a, _, err := w.nodes[1].c.Unregister(ctx, 6); err != nil || a.GetCode() != 0 {
			t.Fatal(a, err)
		}
		time.Sleep(3 * voterProbation)
		w.awaitVoters(time.Second, 4, 5)
	})
}

func TestABrokerCannotBeAnInitialVoter(t *testing.T) {
	bubble(t, nil, func(t *testing.T, w *world) {
		peers := []int32{1, 2}
		w.pod(1, peers, nil).start()
		w.pod(2, peers, withRoles(metadata.BrokerOnly)).start()
		w.nodes[1].exitsWith("lists node 2 as an initial voter, but it has process.roles=broker")
	})
}
