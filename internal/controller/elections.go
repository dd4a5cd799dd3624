package controller

import (
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"

	"github.com/chronik-stream/chronik/internal/metadata"
)

// electLeaders makes the elections that a user requests (KIP-183, KIP-460). It elects the preferred replica of each partition. In an unclean
// election, it elects any available replica of the partitions without a leader, even one that may lack records. Each partition has its own
// result. A repeated election does no harm, so the answer is not kept.
func (d *decision) electLeaders(c *clusterv1.ElectLeaders) (*clusterv1.Answer, *metadata.Error) {
	answer := &clusterv1.ElectLeadersAnswer{}
	for _, t := range c.GetTopics() {
		result := &clusterv1.ElectLeadersAnswer_Topic{Name: validUTF8(t.GetName())}
		for _, index := range t.GetPartitions() {
			code := metadata.CodeUnknownTopicOrPartition
			if topic := d.img.TopicByName(t.GetName()); topic != nil && index >= 0 && int(index) < len(topic.Partitions) {
				code = d.electLeader(topic, topic.Partitions[index], c.GetUnclean())
			}
			result.Partitions = append(result.Partitions, &clusterv1.ElectLeadersAnswer_Partition{Index: index, Code: int32(code)})
		}
		answer.Topics = append(answer.Topics, result)
	}
	if c.GetAll() {
		answer.Topics = d.electAllLeaders(c.GetUnclean())
	}
	if d.bytes > d.env.Limits.EntryBytes {
		return nil, metadata.Errorf(metadata.CodePolicyViolation,
			"the elections need %d bytes of metadata, but one log entry holds %d; specify fewer partitions", d.bytes, d.env.Limits.EntryBytes)
	}
	return &clusterv1.Answer{Kind: &clusterv1.Answer_ElectLeaders{ElectLeaders: answer}}, nil
}

// electAllLeaders makes the elections for all partitions, as brokers of earlier versions ask for. Its result leaves out the partitions that needed none.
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

// electLeader makes an election for one partition, and returns the result as one of Kafka's error codes.
func (d *decision) electLeader(t *metadata.Topic, p *metadata.Partition, unclean bool) int16 {
	e := d.election(t, p)
	e.unclean, e.preferred, e.requested = unclean, !unclean, true
	switch {
	case unclean && p.Leader != metadata.NoLeader, !unclean && p.Leader == p.Replicas[0]:
		return metadata.CodeElectionNotNeeded
	case !unclean && (!e.inSync(p, p.Replicas[0]) || !d.img.Broker(p.Replicas[0]).Sound() && e.inSync(p, p.Leader) && d.img.Broker(p.Leader).Sound()):
		return metadata.CodePreferredLeaderNotAvailable
	}
	n, changed := e.next(p)
	if !changed || n.Leader == metadata.NoLeader {
		return metadata.CodeEligibleLeadersNotAvailable
	}
	d.emitAndApply(d.changeRecord(t.ID, p, n))
	return metadata.CodeNone
}
