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

func TestNodesThatARecoveryHasLeftOutAreNotStartedWithTheirDisks(t *testing.T) {
	s := &Status{Leader: 1, Nodes: []Node{{ID: 1}, {ID: 2, Fenced: true}, {ID: 3, Fenced: true}}, Leaderless: []string{"a-0", "b-0", "c-0"}}
	s.members = []int32{1, 3}
	s.findLeftOut([]report{{}})
	if len(s.leftOut) > 0 {
		t.Errorf("without a recovery, %v are left out", s.leftOut)
	}
	s.findLeftOut([]report{{recovered: true}})
	s.waiting = []Leaderless{
		NewLeaderless("a", 0, []int32{1, 2}, []int32{2}, []int32{2}, Eligible{}),
		NewLeaderless("b", 0, []int32{2}, []int32{2}, []int32{2}, Eligible{}),
		NewLeaderless("c", 0, []int32{3}, []int32{3}, []int32{3}, Eligible{}),
	}
	s.judge()
	got := strings.Join(s.Problems, "\n")
	for _, want := range []string{
		"left out of the recovery from quorum loss: node 2; start it with empty data directories and --replace-disk",
		"not serving: node 3; start it",
		"a:0: the records that only the left-out nodes had are lost; continue without them: 'chronik-server partition elect --unclean a:0'",
		"b:0: only the left-out nodes had replicas; restart the partitions empty: 'chronik-server partition move b:0 --from 2'",
		"c:0: start node 3",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("the problems lack %q:\n%s", want, got)
		}
	}
}
