package controller

import (
	"slices"

	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// failReplicas takes replicas out of service because their broker cannot use the logs. The replicas leave the
// ISR and ELR, and lose their leaderships. Their directory becomes metadata.LostDirectory, which permits the
// broker to rebuild the logs. Each partition has its own result, and a replica that may be the last one with
// all records is normally kept; see withoutLog.
func (d *decision) failReplicas(c *clusterv1.FailReplicas) (*clusterv1.Answer, *metadata.Error) {
	b, err := d.registered(c.GetBrokerId(), c.GetBrokerEpoch())
	if err != nil {
		return nil, err
	}
	if !d.img.Replicates() {
		return nil, metadata.Errorf(metadata.CodeUnsupportedVersion, "replacing failed replicas requires %s=%d, and the cluster is at %d",
			metadata.MetadataVersion, metadata.LevelReplication, d.img.FeatureLevel(metadata.MetadataVersion))
	}
	response := &clusterv1.FailReplicasAnswer{}
	for _, f := range c.GetPartitions() {
		response.Codes = append(response.Codes, int32(d.failReplica(b.ID, f)))
	}
	// Do not ask for the command to be decided again, even if the entry is full. Partitions that did not fit have
	// an error code, and a second decision would reject the others, whose leader epochs have changed.
	d.more = false
	return &clusterv1.Answer{Kind: &clusterv1.Answer_FailReplicas{FailReplicas: response}}, nil
}

func (d *decision) failReplica(broker int32, f *clusterv1.FailReplicas_Partition) int16 {
	id, _ := toID(f.GetTopicId())
	t, p := d.img.TopicByID(id), d.img.Partition(id, f.GetIndex())
	switch {
	case t == nil:
		return metadata.CodeUnknownTopicID
	case p == nil:
		return metadata.CodeUnknownTopicOrPartition
	case !slices.Contains(p.Replicas, broker):
		return metadata.CodeNotLeaderOrFollower
	case f.GetLeaderEpoch() > p.LeaderEpoch: // the broker has a newer image than this controller
		return metadata.CodeNotController
	case f.GetLeaderEpoch() < p.LeaderEpoch: // a stale report: the broker may have rebuilt the log since
		return metadata.CodeFencedLeaderEpoch
	case f.GetUsable() && !d.election(t, p).canSpare(p, broker):
		return metadata.CodeEligibleLeadersNotAvailable
	}
	if e := d.election(t, p); p.Leader == metadata.NoLeader && !e.unclean {
		return d.awaitLeader(id, p, broker, e)
	}
	n, ok := d.withoutLog(t, p, broker)
	if !ok {
		return metadata.CodeEligibleLeadersNotAvailable
	}
	r := d.changeRecord(id, p, n)
	if !d.fits(r) {
		return metadata.CodeRequestTimedOut
	}
	d.emitAndApply(r)
	return metadata.CodeNone
}

// canSpare reports whether p can do without the replica on broker. p must have a leader, and an ISR member on
// another broker that may lead. If broker is in the ISR, the other members that may lead must also reach the
// min ISR. Only the controller can check that: the ISR may have shrunk since the broker sent its report, or
// have members that are down but not yet fenced.
func (e election) canSpare(p *metadata.Partition, broker int32) bool {
	others := without(p.ISR, func(b int32) bool { return b == broker || !e.mayLead(p, b) })
	if slices.Contains(p.ISR, broker) && len(others) < e.minISR {
		return false
	}
	return p.Leader != metadata.NoLeader && len(others) > 0
}

// awaitLeader handles a failed log of a leaderless partition. It attempts an election if another member of the
// ISR or ELR may lead, and always returns an error code. The failed replica cannot be discarded until an
// election has compared the logs, because only then is it known whether another replica has its records.
func (d *decision) awaitLeader(topic metadata.ID, p *metadata.Partition, broker int32, e election) int16 {
	if !slices.ContainsFunc(slices.Concat(p.ISR, p.ELR), func(b int32) bool { return b != broker && e.mayLead(p, b) }) {
		return metadata.CodeEligibleLeadersNotAvailable
	}
	if n, changed := e.next(p); changed {
		if r := d.changeRecord(topic, p, n); d.fits(r) {
			d.emitAndApply(r)
		}
	}
	return metadata.CodeRequestTimedOut
}

// withoutLog returns the state of p after the loss of a broker's log. It returns false if that log may be the
// last one with all records: a restart may recover it, so it must not be replaced by an empty log. If unclean
// elections are enabled, any other available replica is enough, unless a reassignment is still adding it.
//
// A new leader epoch starts even if the leader stays, so that the leader forgets the progress of the lost log.
// Otherwise it could add the empty log to the ISR.
func (d *decision) withoutLog(t *metadata.Topic, p *metadata.Partition, broker int32) (n metadata.Partition, ok bool) {
	lost := *p
	lost.Directories = replaced(p, broker, metadata.LostDirectory)
	e := d.election(t, &lost)
	may := func(b int32) bool { return e.mayLead(&lost, b) }
	e.unclean = e.unclean && slices.ContainsFunc(replicasBefore(p), may)
	n, _ = e.next(&lost)
	if n.Leader == metadata.NoLeader && !slices.ContainsFunc(slices.Concat(n.ISR, n.ELR), may) && !e.unclean {
		return n, false
	}
	n.LeaderEpoch, n.PartitionEpoch = p.LeaderEpoch+1, p.PartitionEpoch+1
	return n, true
}
