package kafkadata

import (
	"errors"
	"fmt"
	"slices"

	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
)

// Kafka tolerates a log whose leader epochs contradict the metadata, and appends lower epochs to it. That happens if the
// log was copied from another cluster, or if the cluster's metadata was lost and recreated. Chronik's replication relies
// on ascending epochs. The records are intact, and all replicas have the same epochs, so the remedy for corruption would
// discard the topic.

var errEpochOrder = errors.New("the leader epochs decrease")

const foreignEpochsRemedy = "if the records are from an earlier cluster, copy the topic with MirrorMaker and delete it, or let retention remove " +
	"those segments; only if another in-sync replica passes the check, " + recopyRemedy

// checkEpochs blocks on the logs that would reject the leader epochs after the import as outdated.
func (p *Plan) checkEpochs() error {
	isAhead := func(l *logPlan) bool { return l.aheadOf(p.image(), p.NodeID) }
	if !slices.ContainsFunc(p.logs, isAhead) {
		return nil
	}
	// A running Kafka may have elected leaders since the check read its metadata.
	latest, err := retryMissing(func() (*kraft.Log, error) { return ReadMetadata(p.fs, p.options.Dirs) })
	if err != nil {
		return err
	}
	remedy := foreignEpochsRemedy
	if !p.Clean { // a broker does not flush its copy of the metadata
		remedy = "if this machine has crashed since Kafka last ran, its metadata may be outdated, so run Kafka until this node has caught up; " + remedy
	}
	for _, l := range p.logs {
		if l.aheadOf(latest.Image, p.NodeID) && !p.Findings.blocks(l.ID.String()) {
			p.Findings.block(l.ID.String(), fmt.Sprintf("it has records of leader epoch %d, but Kafka's metadata is at epoch %d",
				l.lastEpoch(), l.partitionIn(latest.Image).LeaderEpoch), remedy)
		}
	}
	return nil
}

func (l *logPlan) partitionIn(image *kraft.Image) kraft.Partition {
	return image.Topics[l.ID.TopicID].Partitions[l.ID.Partition]
}

// aheadOf reports whether a replica's log ends in a later epoch than the next one, in which an import starts. A sole
// replica repairs the epoch if only its last batch has it.
func (l *logPlan) aheadOf(image *kraft.Image, node int32) bool {
	partition := l.partitionIn(image)
	if !slices.Contains(partition.Replicas, node) || l.lastEpoch() <= partition.LeaderEpoch+1 {
		return false
	}
	return len(partition.Replicas) > 1 || l.Epochs[len(l.Epochs)-1].Start < l.lastBatch
}
