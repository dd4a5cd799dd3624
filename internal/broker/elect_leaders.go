package broker

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/security/acl"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// Values of ElectionType.
const (
	electPreferred = 0
	electUnclean   = 1
)

// ElectLeaders (key 43), versions 0 to 2, at any broker, which forwards it to the controller (KIP-183). A
// preferred election makes each partition's preferred replica its leader. An unclean election gives a
// leaderless partition any live replica as its leader. A null topic list selects all partitions, and the
// response then omits those that needed no election.
//   - 0: preferred elections only.
//   - 1: unclean elections (KIP-460), and a top-level error code.
//   - 2: flexible.
func (b *Broker) electLeaders(c *call, req *kmsg.ElectLeadersRequest) kmsg.Response {
	resp := kmsg.NewPtrElectLeadersResponse()
	if err := c.session.authorizeCluster(acl.Alter); err != nil {
		rejectElections(resp, req, err)
		return resp
	}
	if c.version > 0 && req.ElectionType != electPreferred && req.ElectionType != electUnclean {
		rejectElections(resp, req, metadata.Errorf(codeInvalidRequest, "unknown election type %d; use 0 (preferred) or 1 (unclean)", req.ElectionType))
		return resp
	}
	ctx, cancel := c.withTimeout(req.TimeoutMillis)
	defer cancel()
	topics := req.Topics
	if topics == nil {
		topics = everyPartition(b.ctl.Image())
	}
	var all []place
	for i, t := range topics {
		for j := range t.Partitions {
			all = append(all, place{i, j})
		}
	}
	resp.Topics = electionResults(topics, nil)
	result := func(at place) *kmsg.ElectLeadersResponseTopicPartition {
		return &resp.Topics[at.topic].Partitions[at.partition]
	}
	err := inParts(all, func(part []place) error {
		cmd := &clusterv1.ElectLeaders{Unclean: c.version > 0 && req.ElectionType == electUnclean}
		for i, at := range part {
			if i == 0 || part[i-1].topic != at.topic {
				cmd.Topics = append(cmd.Topics, &clusterv1.ElectLeaders_Topic{Name: text(topics[at.topic].Topic)})
			}
			ct := cmd.Topics[len(cmd.Topics)-1]
			ct.Partitions = append(ct.Partitions, topics[at.topic].Partitions[at.partition])
		}
		response, err := c.submit(ctx, &clusterv1.Command{Kind: &clusterv1.Command_ElectLeaders{ElectLeaders: cmd}})
		for _, t := range response.GetElectLeaders().GetTopics() {
			for _, p := range t.GetPartitions() {
				rp := result(part[0])
				rp.ErrorCode = int16(p.GetCode())
				rp.ErrorMessage = electionMessage(rp.ErrorCode)
				part = part[1:]
			}
		}
		return err
	}, func(at place, err error) {
		rp := result(at)
		rp.ErrorCode, rp.ErrorMessage = submitCode(err), message(err)
	})
	resp.ErrorCode = submitCode(err)
	if req.Topics == nil {
		resp.Topics = neededElections(resp.Topics)
	}
	return resp
}

// everyPartition lists all partitions of all topics.
func everyPartition(img *metadata.Image) (topics []kmsg.ElectLeadersRequestTopic) {
	for t := range img.Topics() {
		rt := kmsg.NewElectLeadersRequestTopic()
		rt.Topic = t.Name
		for _, p := range t.Partitions {
			rt.Partitions = append(rt.Partitions, p.Index)
		}
		topics = append(topics, rt)
	}
	return topics
}

// neededElections leaves out the partitions that needed no election, and those that were deleted meanwhile.
func neededElections(topics []kmsg.ElectLeadersResponseTopic) (needed []kmsg.ElectLeadersResponseTopic) {
	for _, t := range topics {
		t.Partitions = slices.DeleteFunc(t.Partitions, func(p kmsg.ElectLeadersResponseTopicPartition) bool {
			return p.ErrorCode == metadata.CodeElectionNotNeeded || p.ErrorCode == codeUnknownTopicOrPartition
		})
		if len(t.Partitions) > 0 {
			needed = append(needed, t)
		}
	}
	return needed
}

// electionMessage returns the error message for the result of an election, or nil for a success.
func electionMessage(code int16) *string {
	switch code {
	case codeNone:
		return nil
	case metadata.CodeElectionNotNeeded:
		return kmsg.StringPtr("Leader election not needed for topic partition.") // Kafka's exact text, which tools match
	case codeUnknownTopicOrPartition:
		return kmsg.StringPtr("the partition does not exist")
	case metadata.CodePreferredLeaderNotAvailable:
		return kmsg.StringPtr("the preferred replica is offline or not in the ISR, or its disk is nearly full or was slow in the last five minutes")
	case metadata.CodeEligibleLeadersNotAvailable:
		return kmsg.StringPtr("no eligible replica is online")
	default:
		return kmsg.StringPtr("the controller rejected the election")
	}
}

// rejectElections fails all elections of a request. It also sets the partitions' codes, because version 0 has
// no top-level code.
func rejectElections(resp *kmsg.ElectLeadersResponse, req *kmsg.ElectLeadersRequest, err error) {
	resp.ErrorCode, resp.Topics = submitCode(err), electionResults(req.Topics, err)
}

// electionResults gives all partitions of a request the same result.
func electionResults(topics []kmsg.ElectLeadersRequestTopic, err error) (results []kmsg.ElectLeadersResponseTopic) {
	for _, t := range topics {
		rt := kmsg.NewElectLeadersResponseTopic()
		rt.Topic = t.Topic
		for _, index := range t.Partitions {
			rp := kmsg.NewElectLeadersResponseTopicPartition()
			rp.Partition, rp.ErrorCode, rp.ErrorMessage = index, submitCode(err), message(err)
			rt.Partitions = append(rt.Partitions, rp)
		}
		results = append(results, rt)
	}
	return results
}
