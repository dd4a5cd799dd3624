package broker

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/security/acl"
	"github.com/chronik-stream/chronik/internal/wire"
)

// The names of the metadata log's topic: Chronik's own, and the name that Kafka's clients request.
const (
	metadataTopic      = "__raft_metadata"
	kafkaMetadataTopic = "__cluster_metadata"
)

// DescribeQuorum (key 55), versions 0 to 2, at any broker, which queries the Raft leader: the voters of the
// metadata log and their progress.
//   - 0: already flexible.
//   - 1: each replica's last fetch time and last caught-up time (KIP-836).
//   - 2: directory ids, node endpoints and error messages (KIP-853).
//
// The log is __raft_metadata. Kafka's admin client requests __cluster_metadata, and gets the same response.
func (b *Broker) describeQuorum(c *call, req *kmsg.DescribeQuorumRequest) kmsg.Response {
	resp := kmsg.NewPtrDescribeQuorumResponse()
	if err := c.session.authorizeCluster(acl.Describe); err != nil {
		resp.ErrorCode, resp.ErrorMessage = code(err), message(err)
		return resp
	}
	began := time.Now()
	quorum, err := b.ctl.Quorum(c.ctx)
	c.awaited(began)
	if err != nil {
		resp.ErrorCode, resp.ErrorMessage = submitCode(err), message(err)
		return resp
	}
	for _, rt := range req.Topics {
		topic := kmsg.NewDescribeQuorumResponseTopic()
		topic.Topic = rt.Topic
		for _, rp := range rt.Partitions {
			part := kmsg.NewDescribeQuorumResponseTopicPartition()
			part.Partition, part.LeaderID = rp.Partition, -1
			if rt.Topic != metadataTopic && rt.Topic != kafkaMetadataTopic || rp.Partition != 0 {
				part.ErrorCode = codeUnknownTopicOrPartition
				part.ErrorMessage = kmsg.StringPtr("only partition 0 of " + metadataTopic + " has a quorum")
			} else {
				part.LeaderID, part.LeaderEpoch, part.HighWatermark = quorum.LeaderID, quorum.LeaderEpoch, quorum.HighWatermark
				part.CurrentVoters = quorumReplicas(quorum.Voters)
				part.Observers = quorumReplicas(quorum.Observers)
				req.UnknownTags.Each(func(tag uint32, _ []byte) {
					if tag == wire.TagVoterChange {
						tagQuorum(&part, quorum, b.ctl.Image())
					}
				})
			}
			topic.Partitions = append(topic.Partitions, part)
		}
		resp.Topics = append(resp.Topics, topic)
	}
	for _, r := range append(quorum.Voters[:len(quorum.Voters):len(quorum.Voters)], quorum.Observers...) {
		node := kmsg.NewDescribeQuorumResponseNode()
		node.NodeID = r.ID
		if r.Host != "" {
			l := kmsg.NewDescribeQuorumResponseNodeListener()
			l.Name, l.Host, l.Port = "CONTROLLER", r.Host, uint16(r.Port)
			node.Listeners = append(node.Listeners, l)
		}
		resp.Nodes = append(resp.Nodes, node)
	}
	return resp
}

// tagQuorum adds the tagged fields that the "cluster status" command shows: the pending voter change, the rack
// at risk, and each node's roles, rack and fencing state. They are in this response because no other lists
// controller-only nodes.
func tagQuorum(part *kmsg.DescribeQuorumResponseTopicPartition, quorum Quorum, img *metadata.Image) {
	if quorum.PendingChange != nil {
		part.UnknownTags.Set(wire.TagVoterChange, []byte(*quorum.PendingChange))
	}
	part.UnknownTags.Set(wire.TagRackAtRisk, []byte(quorum.RackAtRisk))
	for _, replicas := range [][]kmsg.DescribeQuorumResponseTopicPartitionReplicaState{part.CurrentVoters, part.Observers} {
		for i := range replicas {
			node, tags := img.Broker(replicas[i].ReplicaID), &replicas[i].UnknownTags
			if node == nil {
				continue
			}
			tags.Set(wire.TagRoles, []byte(node.Roles.String()))
			tags.Set(wire.TagRack, []byte(node.Rack))
			if !node.Fenced {
				tags.Set(wire.TagUnfenced, []byte{})
			}
		}
	}
}

func quorumReplicas(list []QuorumReplica) []kmsg.DescribeQuorumResponseTopicPartitionReplicaState {
	var states []kmsg.DescribeQuorumResponseTopicPartitionReplicaState
	for _, r := range list {
		s := kmsg.NewDescribeQuorumResponseTopicPartitionReplicaState()
		s.ReplicaID, s.ReplicaDirectoryID, s.LogEndOffset = r.ID, r.DirectoryID, r.LogEndOffset
		s.LastFetchTimestamp, s.LastCaughtUpTimestamp = r.LastFetchMillis, r.LastCaughtUpMilli
		states = append(states, s)
	}
	return states
}
