package health

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/problem"
	"github.com/chronik-stream/chronik/internal/wire"
)

// metadataTopic is the name Kafka's tools ask the quorum's state under.
const metadataTopic = "__cluster_metadata"

// quorum adds the Raft leader, the voters, and the nodes that clients do not see.
func (s *Status) quorum(ctx context.Context, b *kgo.Broker) error {
	req := quorumRequest()
	req.UnknownTags.Set(wire.TagVoterChange, []byte{})
	resp, err := b.Request(ctx, req)
	if err != nil {
		return err
	}
	q, err := quorumAnswer(resp.(*kmsg.DescribeQuorumResponse))
	if err != nil {
		return err
	}
	s.Leader, s.Term, s.Committed = q.LeaderID, q.LeaderEpoch, q.HighWatermark
	for _, v := range q.CurrentVoters {
		n := s.member(v)
		n.Voter, n.Leader = true, v.ReplicaID == q.LeaderID
	}
	for _, v := range q.Observers {
		s.member(v)
	}
	for _, m := range slices.Concat(q.CurrentVoters, q.Observers) {
		s.members = append(s.members, m.ReplicaID)
	}
	s.voterChange = s.guessVoterChange()
	q.UnknownTags.Each(func(tag uint32, value []byte) {
		switch tag {
		case wire.TagVoterChange:
			s.voterChange = string(value)
		case wire.TagRackAtRisk:
			s.QuorumRackAtRisk = string(value)
		}
	})
	return nil
}

// findLeftOut finds the nodes that have not rejoined since a recovery from quorum loss. They are registered, but no members.
func (s *Status) findLeftOut(reports []report) {
	if len(s.members) == 0 || !slices.ContainsFunc(reports, func(r report) bool { return r.recovered }) {
		return
	}
	for _, n := range s.Nodes {
		if n.Fenced && !slices.Contains(s.members, n.ID) {
			s.leftOut = append(s.leftOut, n.ID)
		}
	}
}

// member adds what the quorum knows of a node, and returns the node.
func (s *Status) member(r kmsg.DescribeQuorumResponseTopicPartitionReplicaState) *Node {
	i := slices.IndexFunc(s.Nodes, func(n Node) bool { return n.ID == r.ReplicaID })
	if i < 0 { // it is only a controller, or has not registered
		i, s.Nodes = len(s.Nodes), append(s.Nodes, Node{ID: r.ReplicaID, Addr: "-", Fenced: true})
	}
	n := &s.Nodes[i]
	n.LogEnd = r.LogEndOffset
	r.UnknownTags.Each(func(tag uint32, value []byte) {
		switch tag {
		case wire.TagRoles:
			n.Roles = string(value)
		case wire.TagRack:
			n.Rack = string(value)
		case wire.TagUnfenced:
			n.Fenced = false
		}
	})
	return n
}

// guessVoterChange is for a leader of an earlier release, which does not report it. That leader promotes an
// observer if the number of voters is even.
func (s *Status) guessVoterChange() string {
	voters, coming := 0, []int32{}
	for _, n := range s.Nodes {
		switch {
		case n.Voter:
			voters++
		case !n.Fenced:
			coming = append(coming, n.ID)
		}
	}
	if voters%2 == 1 || len(coming) == 0 {
		return ""
	}
	return fmt.Sprintf("node %s is about to become a voter, which takes a few seconds", client.IDs(coming))
}

// judgeQuorum reports a change of the voters as a problem, because the quorum may tolerate no failure until it is
// complete. A rack at risk is only a warning: it can last, and must not block a rolling restart.
func (s *Status) judgeQuorum() {
	if s.voterChange != "" {
		s.reported = append(s.reported, problem.VoterChange(s.voterChange))
	}
	if s.QuorumRackAtRisk != "" {
		s.warn(fmt.Sprintf("the metadata quorum would not survive the loss of rack %s; if this persists, "+
			"check raft.voters, start the nodes of the other racks, and run 'chronik-server cluster upgrade'", s.QuorumRackAtRisk))
	}
}

// HasRoles reports whether any node has only one role.
func (s *Status) HasRoles() bool {
	return slices.ContainsFunc(s.Nodes, func(n Node) bool { return n.Roles != "" && n.Roles != metadata.Combined.String() })
}

// DescribeQuorum asks one node for the state of the metadata log's replicas.
func DescribeQuorum(ctx context.Context, b *kgo.Broker) (*kmsg.DescribeQuorumResponseTopicPartition, error) {
	resp, err := b.Request(ctx, quorumRequest())
	if err != nil {
		return nil, err
	}
	return quorumAnswer(resp.(*kmsg.DescribeQuorumResponse))
}

func quorumRequest() *kmsg.DescribeQuorumRequest {
	req := kmsg.NewPtrDescribeQuorumRequest()
	topic := kmsg.NewDescribeQuorumRequestTopic()
	topic.Topic = metadataTopic
	topic.Partitions = append(topic.Partitions, kmsg.NewDescribeQuorumRequestTopicPartition())
	req.Topics = append(req.Topics, topic)
	return req
}

func quorumAnswer(resp *kmsg.DescribeQuorumResponse) (*kmsg.DescribeQuorumResponseTopicPartition, error) {
	if err := client.KafkaError(resp.ErrorCode, resp.ErrorMessage); err != nil {
		return nil, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return nil, errors.New("the DescribeQuorum response is empty")
	}
	p := &resp.Topics[0].Partitions[0]
	return p, client.KafkaError(p.ErrorCode, p.ErrorMessage)
}
