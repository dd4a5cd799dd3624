package raftrpc

import (
	"context"
	"math/rand/v2"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/chronik-stream/chronik/internal/testutil/vnet"
)

// The log lines of a founding stand in this order, however raft's goroutines are scheduled.
func TestFoundingWritesTheLinesOfAnElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		c.start()
		defer c.end()
		start := time.Now()
		if err := c.nodes[0].instance().Campaign(t.Context(), CauseBootstrap, nil); err != nil {
			t.Fatal(err)
		}
		l := c.leader(time.Second)
		if took := time.Since(start); l != c.nodes[0] || took > 50*time.Millisecond {
			t.Errorf("%s leads after %v", l.name, took)
		}
		if term := l.raft().CurrentTerm(); term != 1 {
			t.Errorf("the first leader has term %d", term)
		}
		inOrder(t, l.logs.String(),
			`level=INFO msg="became candidate at term 1" node=1 term=1 cause=founding last_log_index=1 last_log_term=0`,
			`level=INFO msg="sent RequestVote" node=1 peer=\d term=1`,
			`level=INFO msg="received RequestVoteResponse" node=1 peer=\d term=1 granted=true`,
			`msg="raft: election won"`)
		if k := strings.Count(l.logs.String(), "became candidate"); k != 1 {
			t.Errorf("%d candidacies in one term", k)
		}
		for _, n := range c.nodes[1:] {
			inOrder(t, n.logs.String(),
				`level=INFO msg="received RequestVote" node=\d peer=1 term=1`,
				`level=INFO msg="sent RequestVoteResponse" node=\d peer=1 term=1 granted=true`)
		}
	})
}

// inOrder checks that lines that match the patterns stand in this order.
func inOrder(t *testing.T, log string, patterns ...string) {
	t.Helper()
	rest := log
	for _, p := range patterns {
		at := regexp.MustCompile(p).FindStringIndex(rest)
		if at == nil {
			t.Fatalf("no line %s after those before it in:\n%s", p, log)
		}
		rest = rest[at[1]:]
	}
}

// The only voter becomes a candidate without sending requests.
func TestSingleVoter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		c.start()
		defer c.end()
		start := time.Now()
		if err := c.nodes[0].instance().Campaign(t.Context(), CauseBootstrap, nil); err != nil {
			t.Fatal(err)
		}
		l := c.leader(time.Second)
		if took := time.Since(start); took > 20*time.Millisecond {
			t.Errorf("leads after %v", took)
		}
		inOrder(t, l.logs.String(), `became candidate at term 1" node=1 term=1 cause=founding`, `msg="raft: election won"`)
		l.must("x")
	})
}

func TestLeaderIsReplacedAfterItsDeath(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		c.start()
		defer c.end()
		l := c.leader(2 * time.Second)
		for range 100 {
			l.must("before")
		}
		c.net.Isolate(l.name)
		start := time.Now()
		var others []*node
		for _, n := range c.nodes {
			if n != l {
				others = append(others, n)
			}
		}
		next := c.leader(2*time.Second, others...)
		t.Logf("a new leader after %v", time.Since(start))
		if took := time.Since(start); took > time.Second {
			t.Errorf("a new leader after %v", took)
		}
		c.within(time.Second, "the old leader steps down", func() bool { return l.raft().State() != raft.Leader })
		next.must("after")
		c.net.Heal()
		c.converged(2 * time.Second)
		if !strings.Contains(next.logs.String(), "cause=timeout") {
			t.Error("no cause of the election in the log")
		}
	})
}

// The followers cannot reach a leader that reaches them, and elect another one. Their answers tell the old one of it, without an entry.
func TestADeposedLeaderHearsOfIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		c.start()
		defer c.end()
		l := c.leader(2 * time.Second)
		l.must("before")
		time.Sleep(time.Second)
		var others []*node
		for _, n := range c.nodes {
			if n != l {
				others = append(others, n)
				c.net.SetLink(n.name, l.name, vnet.Reset)
			}
		}
		if err := others[0].instance().Campaign(t.Context(), CauseDead, nil); err != nil {
			t.Fatal(err)
		}
		c.leader(100*time.Millisecond, others...)
		c.within(2*time.Second, "the old leader steps down", func() bool { return l.raft().State() != raft.Leader })
	})
}

// A heartbeat may be answered when its leadership has just ended. Then no stream is opened for the next ones, for nothing would end it.
func TestStreamsForHeartbeatsEndWithTheLeadership(t *testing.T) {
	for cut := 200 * time.Millisecond; cut < 260*time.Millisecond; cut += 5 * time.Millisecond {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, 3)
			c.start()
			defer c.end()
			l := c.leader(2 * time.Second)
			time.Sleep(time.Second)
			for _, n := range l.others() {
				c.net.Between(n.name, l.name, vnet.Reset)
			}
			time.Sleep(cut)
			c.net.Heal()
			time.Sleep(2 * time.Second)
			i := l.instance()
			i.pulses.mu.Lock()
			defer i.pulses.mu.Unlock()
			for node, s := range i.pulses.streams {
				if !i.leads(s.in.term) {
					t.Errorf("after a cut of %v %s does not lead in term %d, and has a stream for its heartbeats to node %d", cut, l.name, s.in.term, node)
				}
			}
		})
	}
}

func TestTransferOfLeadership(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		c.start()
		defer c.end()
		l := c.leader(2 * time.Second)
		to := c.nodes[int(l.id)%3]
		if err := l.raft().LeadershipTransferToServer(ServerID(to.id), Address(to.id, to.dir)).Error(); err != nil {
			t.Fatal(err)
		}
		if got := c.leader(time.Second); got != to {
			t.Errorf("%s leads", got.name)
		}
		if !strings.Contains(to.logs.String(), "cause=transfer") {
			t.Error("no cause of the election in the log")
		}
	})
}

// A TimeoutNow from anybody but the leader, or to a node without a
// vote, changes nothing; raft by itself would raise its term and depose the leader.
func TestTimeoutNowIsTakenFromTheLeaderByAVoterAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		c.start()
		defer c.end()
		l := c.leader(2 * time.Second)
		stranger, target := c.nodes[int(l.id)%3], c.nodes[int(l.id+1)%3]
		term := l.raft().CurrentTerm()
		now := func(from, to *node) error {
			i := from.instance()
			return i.TimeoutNow(ServerID(to.id), Address(to.id, to.dir), &raft.TimeoutNowRequest{RPCHeader: i.header()}, &raft.TimeoutNowResponse{})
		}
		quiet := func(what string) {
			t.Helper()
			time.Sleep(time.Second) // more than two election timeouts
			for _, n := range c.nodes {
				if got := n.raft().CurrentTerm(); got != term {
					t.Fatalf("%s: %s is in term %d, not %d", what, n.name, got, term)
				}
			}
		}
		if err := now(stranger, target); err == nil {
			t.Error("taken from a follower")
		}
		if err := now(stranger, l); err == nil {
			t.Error("taken by the leader")
		}
		quiet("from a stranger")
		for _, f := range []raft.IndexFuture{
			l.raft().DemoteVoter(ServerID(target.id), 0, time.Second),
		} {
			if err := f.Error(); err != nil {
				t.Fatal(err)
			}
		}
		l.must("x") // the configuration reaches the others
		time.Sleep(100 * time.Millisecond)
		if err := now(l, target); err == nil {
			t.Error("taken by a node without a vote")
		}
		if err := target.instance().Campaign(t.Context(), CauseDead, nil); err != ErrCampaignRejected {
			t.Errorf("campaign without a vote: %v", err)
		}
		if err := l.instance().Campaign(t.Context(), CauseDead, nil); err != ErrCampaignRejected {
			t.Errorf("campaign of the leader: %v", err)
		}
		quiet("to a non-voter")
		if err := stranger.instance().Campaign(t.Context(), CauseDead, func() bool { return false }); err != ErrCampaignRejected {
			t.Errorf("campaign whose reason has gone: %v", err)
		}
		quiet("without a reason")
	})
}

// A campaign never waits in a queue: while raft is busy, Campaign checks again and again whether the
// reason still holds.
func TestCampaignDoesNotOutliveItsReason(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		n := c.nodes[0]
		n.start()
		defer c.end()
		i := n.instance()
		// raft is busy: an unknown command would do, a stalled store does.
		asked := 0
		busy := make(chan struct{})
		n.raft().RegisterObserver(raft.NewObserver(nil, false, func(o *raft.Observation) bool {
			if _, ok := o.Data.(raft.RequestVoteRequest); ok {
				<-busy
			}
			return false
		}))
		go i.deliver(context.Background(), &raft.RequestVoteRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: 3}})
		synctest.Wait()
		err := i.Campaign(t.Context(), CauseDead, func() bool { asked++; return asked < 10 })
		if err != ErrCampaignRejected || asked != 10 {
			t.Errorf("asked %d times, %v", asked, err)
		}
		close(busy)
	})
}

// On a busy machine, raft may become the leader before Bind registers its observer. The context of the
// leadership must still end with the leadership.
func TestBoundToALeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		c.start()
		defer c.end()
		l := c.leader(2 * time.Second)
		late := newInstance(l.transport, InstanceOptions{})
		late.Bind(l.raft())
		defer late.Close()
		while := late.leadershipCtx()
		c.net.Isolate(l.name)
		select {
		case <-while.Done():
		case <-time.After(2 * time.Second):
			t.Error("the node has stepped down, and what it did as the leader goes on")
		}
	})
}

// A node has its vote by an entry that one voter lacks, and the other voter that has the entry is lost. Then the two have to elect the node.
func TestAVoterIsElectedByOneThatHasNotHeardOfItsVote(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		c.start()
		defer c.end()
		l := c.leader(2 * time.Second)
		newest, behind := l.others()[0], l.others()[1]
		if err := l.raft().DemoteVoter(ServerID(newest.id), 0, time.Second).Error(); err != nil {
			t.Fatal(err)
		}
		c.converged(time.Second)
		c.net.Between(l.name, behind.name, vnet.Reset) // a cut link would deliver the entry later
		if err := l.raft().AddVoter(ServerID(newest.id), Address(newest.id, newest.dir), 0, time.Second).Error(); err != nil {
			t.Fatal(err)
		}
		l.crash(rand.New(rand.NewPCG(1, 2)))
		if next := c.leader(5*time.Second, newest, behind); next != newest {
			t.Errorf("%s leads, which lacks an entry", next.name)
		}
		c.converged(time.Second, newest, behind)
	})
}

// A node was removed while it was away, so it does not know it. It asks for votes again and again, and neither wins nor disturbs.
func TestARemovedNodeDoesNotDisturb(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 4)
		c.start()
		defer c.end()
		l := c.leader(2 * time.Second)
		removed, rest := l.others()[0], l.others()[1:]
		for _, o := range removed.others() {
			c.net.Between(o.name, removed.name, vnet.Reset)
		}
		if err := l.raft().RemoveServer(ServerID(removed.id), 0, time.Second).Error(); err != nil {
			t.Fatal(err)
		}
		c.converged(time.Second, append(rest, l)...)
		time.Sleep(time.Second) // the leader still tries for a while to send it the entry
		term := l.raft().CurrentTerm()
		var asked atomic.Int32
		l.raft().RegisterObserver(raft.NewObserver(nil, false, func(o *raft.Observation) bool {
			if _, ok := o.Data.(raft.RequestPreVoteRequest); ok {
				asked.Add(1)
			}
			return false
		}))
		c.net.Heal()
		c.within(10*time.Second, "it has asked five times", func() bool { return asked.Load() >= 5 })
		if l.raft().State() != raft.Leader || l.raft().CurrentTerm() != term {
			t.Errorf("the leader of term %d is %v in term %d", term, l.raft().State(), l.raft().CurrentTerm())
		}
		l.crash(rand.New(rand.NewPCG(1, 2)))
		next := c.leader(5*time.Second, rest...)
		next.must("after")
		if removed.raft().State() == raft.Leader {
			t.Error("the node that was removed leads")
		}
	})
}
