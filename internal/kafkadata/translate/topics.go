package translate

import (
	"fmt"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/kafkadata"
	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/metadata"
)

func (t *translator) topics() {
	partitions, reassignments, recovering := 0, 0, 0
	for _, name := range sortedKeys(t.from.TopicIDs) {
		id, subject := t.from.TopicIDs[name], "topic "+name
		if t.reserved(name) {
			t.block(subject, "Chronik reserves this name", "copy its records to another topic, and delete it in Kafka")
			continue
		}
		all := t.from.Topics[id].Partitions
		epochs := make([]int32, len(all))
		for index := range int32(len(all)) {
			epochs[index] = all[index].LeaderEpoch + 1
		}
		t.emit(subject, metadata.TopicRecord(id, name, epochs...))
		for index := range int32(len(all)) {
			from := all[index]
			if len(from.Replicas) == 0 {
				t.block(subject, fmt.Sprintf("partition %d is missing or has no replicas", index), "delete the topic in Kafka")
				break
			}
			p := t.partition(from)
			if name == metadata.SchemaRegistryTopic { // Kafka leaves no trace if it truncates the log, and with it the counter of IDs
				p.LeaderEpoch = metadata.NextRegistryEpoch(p.LeaderEpoch)
				t.add(kafkadata.Changed, subject, "new schema IDs continue at the next million, in case Kafka has lost records of the topic")
			}
			t.emit(subject, metadata.PartitionRecord(id, p))
			partitions++
			if len(p.Adding)+len(p.Removing) > 0 {
				reassignments++
			}
			if p.Recovering {
				recovering++
			}
		}
		if r := metadata.ConfigRecord(name, t.topicSettings(subject, name)); r != nil {
			t.emit(subject, r)
		}
	}
	t.keep("topics", len(t.from.Topics))
	t.keep("partitions", partitions)
	t.keep("reassignments in progress", reassignments)
	if recovering > 0 {
		t.add(kafkadata.Changed, "unclean elections", "%d in Kafka, after which no replica has rejoined the ISR; 'cluster status' lists them with the "+
			"time of the import, and transactions without a marker there may be aborted; see docs/migration/transactions.md", recovering)
	}
}

// reserved reports whether an ordinary Kafka topic has a name that Chronik needs.
func (t *translator) reserved(name string) bool {
	if name == metadata.ShareGroupStateTopic {
		return t.from.Features[metadata.MetadataVersion] < level40 && t.from.Features[metadata.ShareVersion] == 0
	}
	if name == metadata.SchemaRegistryTopic { // an export leaves it; the brokers check its records
		policy := t.from.Configs[kraft.Resource{Type: int8(config.KindTopic), Name: name}]["cleanup.policy"]
		return len(t.from.Topics[t.from.TopicIDs[name]].Partitions) != 1 || strings.TrimSpace(policy) != "compact"
	}
	internal, collides := metadata.ReservedBy(name)
	return collides && name != internal.Name || name == "__raft_metadata"
}

// partition returns a leaderless partition in a new epoch. It is not Durable, because Kafka does not flush.
func (t *translator) partition(from kraft.Partition) *metadata.Partition {
	replicasIn := func(ids, except []int32) []int32 {
		return slices.DeleteFunc(slices.Clone(from.Replicas), func(id int32) bool { return !slices.Contains(ids, id) || slices.Contains(except, id) })
	}
	p := &metadata.Partition{
		Index: from.PartitionID, Leader: metadata.NoLeader, LeaderEpoch: from.LeaderEpoch + 1, PartitionEpoch: from.PartitionEpoch + 1,
		Replicas: from.Replicas, ISR: replicasIn(from.ISR, nil), Recovering: isRecovering(from),
		Adding: replicasIn(from.AddingReplicas, nil), Removing: replicasIn(from.RemovingReplicas, from.AddingReplicas),
	}
	if t.from.Features[metadata.ELRVersion] > 0 || len(p.ISR) == 0 { // without the feature, an ISR commits records that the ELR lacks
		p.ELR = replicasIn(from.EligibleLeaderReplicas, p.ISR)
	}
	if last := replicasIn(from.LastKnownELR, nil); len(p.ISR)+len(p.ELR) == 0 && len(last) > 0 {
		p.LastKnownELR = last[:1]
	}
	p.Directories = make([]metadata.ID, len(p.Replicas))
	for i, id := range p.Replicas {
		// Only a replica that is still being copied may have no log yet.
		if !slices.Contains(p.Adding, id) || slices.Contains(slices.Concat(p.ISR, p.ELR, p.LastKnownELR), id) {
			p.Directories[i] = metadata.ImportedDirectory
		}
	}
	return p
}

// isRecovering reports whether no other replica has joined the leader of an unclean election. Kafka clears that state only with
// a change of the ISR, so a sole replica keeps it forever once its broker was killed. It would cast doubt on all later transactions.
func isRecovering(p kraft.Partition) bool { return p.LeaderRecoveryState != 0 && len(p.Replicas) > 1 }

// topicSettings returns a topic's configuration, with the values that a coordinator needs for its topic.
func (t *translator) topicSettings(subject, topic string) map[string]string {
	settings := t.settings(subject, kraft.Resource{Type: int8(config.KindTopic), Name: topic})
	require := func(name, value, why string) {
		if settings[name] != value {
			settings[name] = value
			t.add(kafkadata.Translated, subject, "%s=%s is set, %s", name, value, why)
		}
	}
	if _, internal := metadata.ReservedBy(topic); internal {
		require("write.caching", "false", "so that the coordinator's writes are always flushed")
	}
	if topic == metadata.ShareGroupStateTopic {
		require("cleanup.policy", "compact", "because Chronik compacts share state instead of trimming it")
	}
	return settings
}
