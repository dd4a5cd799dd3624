package health

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/wire"
)

func TestAControllerIsListedFromTheQuorum(t *testing.T) {
	s := &Status{Leader: 1, Nodes: []Node{{ID: 4, Addr: "d:9092"}}}
	r := kmsg.DescribeQuorumResponseTopicPartitionReplicaState{ReplicaID: 1, LogEndOffset: 7}
	r.UnknownTags.Set(wire.TagRoles, []byte("controller"))
	r.UnknownTags.Set(wire.TagRack, []byte("a"))
	r.UnknownTags.Set(wire.TagUnfenced, nil)
	if got, want := *s.member(r), (Node{ID: 1, Addr: "-", Rack: "a", Roles: "controller", LogEnd: 7}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	s.judge()
	if !s.Healthy || !s.HasRoles() {
		t.Errorf("problems: %q, roles are shown: %t", s.Problems, s.HasRoles())
	}
	if n := s.member(kmsg.DescribeQuorumResponseTopicPartitionReplicaState{ReplicaID: 2}); !n.Fenced {
		t.Error("a member that has not registered is shown as serving")
	}
}

func TestARackAtRiskIsAWarning(t *testing.T) {
	s := &Status{Leader: 1, QuorumRackAtRisk: "a"}
	s.judge()
	if !s.Healthy || len(s.Warnings) != 1 || !strings.Contains(s.Warnings[0], "the loss of rack a") {
		t.Errorf("problems: %q, warnings: %q", s.Problems, s.Warnings)
	}
}

func TestAnEarlierLeaderFillsAnEvenQuorum(t *testing.T) {
	s := &Status{Leader: 1, Nodes: []Node{{ID: 1, Voter: true}, {ID: 2, Voter: true}, {ID: 3}}}
	s.voterChange = s.guessVoterChange()
	s.judge()
	if s.Healthy || !strings.Contains(s.Problems[0], "node 3 is about to become a voter") {
		t.Errorf("problems: %q", s.Problems)
	}
	s.Nodes[2].Voter = true
	if got := s.guessVoterChange(); got != "" {
		t.Errorf("with three voters: %q", got)
	}
}
