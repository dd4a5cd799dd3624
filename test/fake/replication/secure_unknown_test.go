package replication

import (
	"maps"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/security/certs/certstest"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
)

// TestANodeFollowsALeaderThatCameWhileItWasDown: with TLS a node takes entries only from nodes that it knows, and the entries say who is new.
func TestANodeFollowsALeaderThatCameWhileItWasDown(t *testing.T) {
	testcluster.SkipShort(t)
	inSecureShop(t, testcluster.Options{Nodes: 5, InitialVoters: 3, Properties: maps.Clone(withTLS)}, func(s *shop, _ *certstest.Authority, _ *lines) {
		if answers, err := s.Admin.DeleteTopics(s.Ctx, orders); err != nil || answers[orders].Err != nil {
			s.T.Fatal(err, answers)
		}
		s.expect("4@node4")
		s.StartNodes(s.Nodes[3])
		s.Nodes[3].Kill()
		s.expect("5@node5")
		s.StartNodes(s.Nodes[4])

		// The new node votes in the place of a founder, and leads in the end.
		s.Nodes[2].Kill()
		time.Sleep(30 * time.Second)
		req := kmsg.NewPtrUnregisterBrokerRequest()
		req.BrokerID = 3
		if resp, err := req.RequestWith(s.Ctx, s.Kafka); err != nil || resp.ErrorCode != 0 {
			s.T.Fatal(err, resp)
		}
		time.Sleep(10 * time.Second)
		s.Nodes[1].Kill()
		if _, err := s.Admin.CreateTopic(s.Ctx, 1, 1, nil, orders); err != nil { // the other founder does not know it, and cannot lead
			s.T.Fatal(err)
		}
		s.Nodes[0].Kill()
		s.Nodes[1].Start()
		time.Sleep(30 * time.Second)
		if id, _ := s.Nodes[4].Node().Image().Controller(); id != 5 {
			s.T.Fatalf("node %d leads", id)
		}

		s.Nodes[3].Start()
		for began := time.Now(); !s.Nodes[3].Ready(); time.Sleep(time.Second) {
			if time.Since(began) > time.Minute {
				s.T.Fatal("the node does not follow")
			}
		}
	})
}
