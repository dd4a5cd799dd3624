package controller

import (
	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// electLeaders runs the elections that a user requests (KIP-183, KIP-460). A preferred election elects the first
// replica of each partition. An unclean election gives a leaderless partition an available replica, even one
// that may lack records. Each partition has its own result. A repeated election is harmless, so the response is
// not stored.
func (d *decision) electLeaders(c *clusterv1.ElectLeaders) (*clusterv1.Answer, *metadata.Error) {
	response := &clusterv1.ElectLeadersAnswer{}
	for _, t := range c.GetTopics() {
		result := &clusterv1.ElectLeadersAnswer_Topic{Name: validUTF8(t.GetName())}
		for _, index := range t.GetPartitions() {
			code := metadata.CodeUnknownTopicOrPartition
			if topic := d.img.TopicByName(t.GetName()); topic != nil && index >= 0 && int(index) < len(topic.Partitions) {
				code = d.electLeader(topic, topic.Partitions[index], c.GetUnclean())
			}
			result.Partitions = append(result.Partitions, &clusterv1.ElectLeadersAnswer_Partition{Index: index, Code: int32(code)})
		}
		response.Topics = append(response.Topics, result)
	}
	if c.GetAll() {
		response.Topics = d.electAllLeaders(c.GetUnclean())
	}
	if d.bytes > d.env.Limits.EntryBytes {
		return nil, metadata.Errorf(metadata.CodePolicyViolation,
			"the elections need %d bytes of metadata, but one log entry holds %d; specify fewer partitions", d.bytes, d.env.Limits.EntryBytes)
	}
	return &clusterv1.Answer{Kind: &clusterv1.Answer_ElectLeaders{ElectLeaders: response}}, nil
}

// electAllLeaders runs an election for every partition in the cluster. Only brokers of earlier releases send
// this form of the command. The result omits the partitions that needed no election.
func (d *decision) electAllLeaders(unclean bool) (topics []*clusterv1.ElectLeadersAnswer_Topic) {
	for t := range d.img.Topics() {
		result := &clusterv1.ElectLeadersAnswer_Topic{Name: t.Name}
		for _, p := range t.Partitions {
			if code := d.electLeader(t, p, unclean); code != metadata.CodeElectionNotNeeded {
				result.Partitions = append(result.Partitions, &clusterv1.ElectLeadersAnswer_Partition{Index: p.Index, Code: int32(code)})
			}
		}
		if len(result.Partitions) > 0 {
			topics = append(topics, result)
		}
	}
	return topics
}

// electLeader runs an election for one partition, and returns the result as a Kafka error code.
func (d *decision) electLeader(t *metadata.Topic, p *metadata.Partition, unclean bool) int16 {
	e := d.election(t, p)
	e.unclean, e.preferred, e.requested = unclean, !unclean, true
	switch {
	case unclean && p.Leader != metadata.NoLeader, !unclean && p.Leader == p.Replicas[0]:
		return metadata.CodeElectionNotNeeded
	case !unclean && (!e.inSync(p, p.Replicas[0]) || !d.img.Broker(p.Replicas[0]).SoundFor(p) && e.inSync(p, p.Leader) && d.img.Broker(p.Leader).SoundFor(p)):
		return metadata.CodePreferredLeaderNotAvailable
	}
	n, changed := e.next(p)
	if !changed || n.Leader == metadata.NoLeader {
		return metadata.CodeEligibleLeadersNotAvailable
	}
	d.emitAndApply(d.changeRecord(t.ID, p, n))
	return metadata.CodeNone
}
