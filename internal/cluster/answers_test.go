package cluster

import (
	"context"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/chronik-stream/chronik/internal/raftrpc"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// Questions come again and again, and so do commands that are refused. They leave nothing in the metadata log.
func TestAnswersWithoutRecordsWriteNothing(t *testing.T) {
	threeBrokers(t, func(t *testing.T, w *world, leader *node) {
		log := leader.c.member.current.Load().raft
		var last uint64
		w.within(10*time.Second, "the metadata log rests", func() bool {
			last = log.LastIndex()
			time.Sleep(time.Second)
			return log.LastIndex() == last
		})
		for k := range 50 {
			if _, err := w.nodes[int32(1+k%3)].c.Quorum(t.Context()); err != nil {
				t.Fatal(err)
			}
			if r, err := leader.c.registerLocally(t.Context(), &clusterv1.RegisterRequest{NodeId: 9}); err != nil || r.GetCode() == 0 {
				t.Fatalf("a registration without an incarnation: %v, %v", r, err)
			}
		}
		if now := log.LastIndex(); now != last {
			t.Errorf("the metadata log has grown from entry %d to %d", last, now)
		}
	})
}

// A leader is cut off, and does not know yet that the others have elected another one and created a topic. It answers nothing by what it has.
func TestADeposedLeaderAnswersNothing(t *testing.T) {
	threeBrokers(t, func(t *testing.T, w *world, leader *node) {
		w.net.Isolate(hostName(leader.id))
		next := w.followers(leader)[0]
		if err := next.c.member.current.Load().rpc.Campaign(t.Context(), raftrpc.CauseDead, nil); err != nil {
			t.Fatal(err)
		}
		w.within(100*time.Millisecond, "another controller", func() bool { return next.c.ctl.Image() != nil })
		if _, err := topicID(next.c.ctl.Decide(t.Context(), createTopic("t"))); err != nil {
			t.Fatal(err)
		}
		if leader.c.member.current.Load().raft.State() != raft.Leader {
			t.Fatal("the old leader knows it already: the test shows nothing")
		}
		answered := make(chan error, 2)
		go func() {
			_, err := leader.c.quorumLocally(context.Background())
			answered <- err
		}()
		go func() { // it would say that there is no such topic
			remove := &clusterv1.DeleteTopics{Topics: []*clusterv1.DeleteTopics_Topic{{Name: "t"}}}
			_, err := leader.c.ctl.Decide(context.Background(), &clusterv1.Command{Kind: &clusterv1.Command_DeleteTopics{DeleteTopics: remove}})
			answered <- err
		}()
		for range 2 {
			if <-answered == nil {
				t.Error("it has answered")
			}
		}
	})
}
