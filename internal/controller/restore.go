package controller

import (
	"math"
	"slices"

	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// restoreLeap is added to the leader epoch in a RestoreTopic command to get the leader epoch of the restored
// partitions. It skips the epochs that the original topic may have used after the restore point. Clients of the
// original topic remember those epochs, and ignore a leader with a lower one.
const restoreLeap = 1000

// restoreTopic creates a topic whose partitions are closed to clients until completeRestore opens them.
func (d *decision) restoreTopic(c *clusterv1.RestoreTopic) (*clusterv1.Answer, *metadata.Error) {
	if err := d.img.RequireBackup(); err != nil {
		return nil, err
	}
	source, ok := toID(c.GetSourceId())
	_, internal := metadata.ReservedBy(c.GetName())
	switch {
	case !ok || c.GetPoint().GetCluster() == "" || c.GetLeaderEpoch() < 0 || c.GetLeaderEpoch() > math.MaxInt32-2*restoreLeap:
		return nil, metadata.Errorf(metadata.CodeInvalidRequest, "the source of the restore is invalid")
	case internal:
		return nil, metadata.Errorf(metadata.CodeInvalidTopic, "the name %s is reserved for an internal topic; choose another name", c.GetName())
	case int(c.GetNumPartitions()) > d.env.Limits.Partitions:
		return nil, metadata.Errorf(metadata.CodePolicyViolation,
			"the topic has %d partitions, but a topic restore creates at most %d; restore the cluster instead", c.GetNumPartitions(), d.env.Limits.Partitions)
	}
	up, down := d.nodes()
	request := &clusterv1.CreateTopics_Topic{
		Name: c.GetName(), NumPartitions: c.GetNumPartitions(), ReplicationFactor: min(c.GetReplicationFactor(), int32(max(len(up)+len(down), 1))),
	}
	for _, e := range c.GetConfigs() {
		request.Configs = append(request.Configs, &clusterv1.ConfigEntry{Name: e.GetName(), Value: e.GetValue()})
	}
	result := &clusterv1.CreateTopicsAnswer_Topic{Name: c.GetName()}
	if err := d.createTopic(request, metadata.ID{}, false, false, result); err != nil {
		return nil, err
	}
	t := d.img.TopicByName(c.GetName())
	d.emit(metadata.RestoreRecord(t.ID, metadata.Restore{Point: metadata.BackupPointOf(c.GetPoint()), Source: source}))
	for _, p := range t.Partitions {
		n := *p
		n.Restoring, n.LeaderEpoch, n.PartitionEpoch = true, c.GetLeaderEpoch()+restoreLeap, p.PartitionEpoch+1
		d.emit(d.changeRecord(t.ID, p, n))
	}
	response := &clusterv1.CreateTopicsAnswer{Topics: []*clusterv1.CreateTopicsAnswer_Topic{result}}
	return &clusterv1.Answer{Kind: &clusterv1.Answer_CreateTopics{CreateTopics: response}}, nil
}

// completeRestore records that a leader has restored its partition. In a restore of the whole cluster, the
// partition opens to clients immediately. In a restore of one topic, all partitions open together when the last
// one is complete: backups omit the topic until then, so they would lack any records produced earlier.
func (d *decision) completeRestore(c *clusterv1.CompleteRestore) (*clusterv1.Answer, *metadata.Error) {
	id, _ := toID(c.GetTopicId())
	t, p := d.img.TopicByID(id), d.img.Partition(id, c.GetIndex())
	switch {
	case p == nil:
		return nil, metadata.Errorf(metadata.CodeUnknownTopicOrPartition, "the partition does not exist")
	case !p.Restoring || t.Restore == nil: // a retry: the partition is already open
		return d.ok(), nil
	case p.Leader != c.GetBrokerId() || p.LeaderEpoch != c.GetLeaderEpoch():
		return nil, metadata.Errorf(metadata.CodeNotLeaderOrFollower, "broker %d does not lead %s-%d in epoch %d",
			c.GetBrokerId(), t.Name, p.Index, c.GetLeaderEpoch())
	}
	last := !slices.ContainsFunc(t.Partitions, func(other *metadata.Partition) bool {
		return other != p && other.Restoring && (t.Restore.WholeCluster || !filled(other))
	})
	n := *p
	if !t.Restore.WholeCluster {
		n.Barrier = metadata.ProducerBarrier{Offset: c.GetEnd(), LeaderEpoch: p.LeaderEpoch + 1}
	}
	if last || t.Restore.WholeCluster {
		d.emit(d.openRecord(id, p, n))
	} else {
		n.PartitionEpoch++
		d.emit(d.changeRecord(id, p, n))
	}
	if last {
		for _, other := range t.Partitions {
			if other != p && other.Restoring {
				d.emit(d.openRecord(id, other, *other))
			}
		}
		finished := *t.Restore
		finished.Finished = max(c.GetNowMs(), d.img.NowMillis(), 1)
		d.emit(metadata.RestoreRecord(id, finished))
	}
	return d.ok(), nil
}

// filled reports whether the current leader of p has reported that it has restored the partition, in a restore
// of one topic. An earlier leader's report is ignored, because an unclean election may have lost records that
// the backup can still provide.
func filled(p *metadata.Partition) bool { return p.Barrier.LeaderEpoch == p.LeaderEpoch+1 }

// openRecord returns the record that changes a partition from state p to state n and opens it to clients. It
// starts a new leader epoch, which separates new batches from the restored ones.
func (d *decision) openRecord(topic metadata.ID, p *metadata.Partition, n metadata.Partition) *metadata.Record {
	n.Restoring, n.LeaderEpoch, n.PartitionEpoch = false, p.LeaderEpoch+1, p.PartitionEpoch+1
	return d.changeRecord(topic, p, n)
}
