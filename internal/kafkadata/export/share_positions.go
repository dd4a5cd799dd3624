package export

import (
	"cmp"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/sharestate"
	"github.com/chronik-stream/chronik/internal/coordinator/sharestate/delivery"
	"github.com/chronik-stream/chronik/internal/kafkadata"
	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/text"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/storage"
)

// shareStates is the state of a partition of __share_group_state.
type shareStates map[sharestate.Key]delivery.Snapshot

func (all shareStates) apply(r coordinator.Record) error {
	key, isSnapshot, err := sharestate.ParseKey(r.Key)
	switch {
	case err != nil:
		return err
	case isSnapshot && r.Value == nil:
		delete(all, key)
		return nil
	case isSnapshot:
		state, err := sharestate.ParseValue(r.Value)
		all[key] = state.Snapshot
		return err
	}
	key, isUpdate, err := sharestate.ParseUpdateKey(r.Key)
	if !isUpdate || r.Value == nil {
		return err
	}
	update, err := sharestate.ParseUpdate(r.Value)
	state := all[key]
	state.Amend(update.Snapshot)
	all[key] = state
	return err
}

// checkShareState finds the share partitions whose state covers records that their log has lost, as after an unclean
// election. Chronik corrects such state when a consumer next uses it. Kafka would take the new records for acknowledged.
// It also finds the initialized share partitions without state, unless that belongs on other nodes.
func (n *Node) checkShareState(r *report, image *kraft.Image, initialized []sharestate.Key) {
	logs := map[storage.LogID]storage.ClosedLog{}
	for _, l := range n.Logs {
		if !n.isStale(l.ID) {
			logs[l.ID] = l
		}
	}
	partitions := image.Topics[image.TopicIDs[metadata.ShareGroupStateTopic]].Partitions
	lost := map[int32][]sharestate.Key{} // by the partition that should have their state
	for _, key := range initialized {
		index := coordinator.PartitionFor(key.String(), max(int32(len(partitions)), 1))
		lost[index] = append(lost[index], key)
	}
	for _, index := range slices.Sorted(maps.Keys(partitions)) {
		states := shareStates{}
		local, err := n.walk(metadata.ShareGroupStateTopic, partitions[index], states.apply)
		if err != nil {
			r.block(metadata.ShareGroupStateTopic, "Kafka could not load it: "+err.Error(), repairRemedy)
		}
		lost[index] = slices.DeleteFunc(lost[index], func(key sharestate.Key) bool {
			_, found := states[key]
			return found || !local || err != nil
		})
		for _, key := range slices.SortedFunc(maps.Keys(states), func(a, b sharestate.Key) int { return cmp.Compare(a.String(), b.String()) }) {
			topic := image.Topics[key.Topic]
			p, exists := topic.Partitions[key.Partition]
			if exists && slices.Contains(partitions[index].ISR, n.ID) {
				r.pendingDeadLetters(key.Group, states[key])
			}
			if state := states[key]; exists && state.EpochBound > 0 && state.End() > 0 {
				l := logs[storage.LogID{Topic: topic.Name, Partition: key.Partition, TopicID: key.Topic}]
				n.checkSharePartition(r, key.Group, state, l, p, partitions[index])
			}
		}
	}
	if n.Metadata != nil { // otherwise an earlier run has checked them
		r.blockLostState(image, slices.Concat(slices.Collect(maps.Values(lost))...))
	}
}

// blockLostState blocks on share partitions without state. Chronik initializes them again at the next fetch, but Kafka fails
// every fetch. The remedy starts with a healthy cluster, because a follower's copy of the state may only be behind.
func (r *report) blockLostState(image *kraft.Image, keys []sharestate.Key) {
	type queue struct{ group, topic string }
	partitions := map[queue][]string{}
	slices.SortFunc(keys, func(a, b sharestate.Key) int { return cmp.Compare(a.Partition, b.Partition) })
	for _, key := range keys {
		if topic, exists := image.Topics[key.Topic]; exists {
			q := queue{key.Group, topic.Name}
			partitions[q] = append(partitions[q], fmt.Sprint(key.Partition))
		}
	}
	byName := func(a, b queue) int { return cmp.Or(cmp.Compare(a.group, b.group), cmp.Compare(a.topic, b.topic)) }
	for _, q := range slices.SortedFunc(maps.Keys(partitions), byName) {
		selected := q.topic + ":" + strings.Join(partitions[q], ",")
		r.block("share group "+q.group, metadata.ShareGroupStateTopic+" lacks its state of "+selected+", so Kafka would fail its fetches",
			fmt.Sprintf("start Chronik, and wait until it is healthy; if 'chronik-server group describe %s' shows no start offset there, choose one, "+
				"for example with 'chronik-server group reset %[1]s --topic %s --to-earliest --execute'", text.ShellWord(q.group), selected))
	}
}

// pendingDeadLetters does not block, because Kafka writes them too if their topic is available.
func (r *report) pendingDeadLetters(group string, state delivery.Snapshot) {
	if slices.ContainsFunc(state.Batches, func(b delivery.Batch) bool { return b.State == delivery.Archiving }) {
		r.add(kafkadata.Changed, "share group "+group, "it has unwritten dead letters, which Kafka discards if it cannot write them",
			"make sure that its dead-letter topic exists, is enabled and has leaders before you start the consumers")
	}
}

// checkSharePartition compares a state with the local replica l of partition p, which is the zero value if there is none.
// stored is the partition that has the state. The leader of p decides if it has a replica of that partition.
func (n *Node) checkSharePartition(r *report, group string, state delivery.Snapshot, l storage.ClosedLog, p, stored kraft.Partition) {
	leads := slices.Contains(p.ISR, n.ID)
	hasState := func(id int32) bool { return slices.Contains(stored.Replicas, id) }
	if !leads && (!slices.Contains(stored.ISR, n.ID) || slices.ContainsFunc(p.ISR, hasState)) {
		return
	}
	switch end, final := n.commonEnd(l, state); {
	case state.End() <= end:
	case l.ID.Known() && (final || leads):
		r.blockSkipping(group, l.ID.Topic, l.ID.Partition, end)
	default:
		r.add(kafkadata.Changed, "group "+group, "its logs are on other nodes; if they have lost records since it last consumed, "+
			"Kafka skips the new records at those offsets", "after an unclean election or a failover, let the group consume before the export")
	}
}

// commonEnd returns where a replica diverges from the log that a state describes. final is false if the replica has no
// records of later epochs, so that a follower may only be behind.
func (n *Node) commonEnd(l storage.ClosedLog, state delivery.Snapshot) (end int64, final bool) {
	p, _ := vfs.ReadFile(n.fs, filepath.Join(n.logPath(l.ID), "leader-epoch-checkpoint")) // Check blocks on a corrupt file
	epochs, _ := storage.ParseEpochs(p)
	end, _ = state.CommonEnd(func(epoch int32) (int32, int64, error) { // fails only if this function does
		end := l.End
		for _, e := range slices.Backward(epochs) {
			if e.Epoch <= epoch {
				return e.Epoch, end, nil
			}
			end = e.Start
		}
		return epoch, end, nil
	})
	return end, slices.ContainsFunc(epochs, func(e storage.Epoch) bool { return e.Epoch >= state.EpochBound })
}
