package metadata

import (
	"slices"

	"github.com/chronik-stream/chronik/internal/platform/invariant"
)

// checkPartition checks the invariants of a changed partition; old is nil for a new one. It runs for each record, in
// test builds only.
func (d *Draft) checkPartition(t *Topic, old, p *Partition) {
	check := func(ok bool, name, rule string) {
		invariant.Check(ok, name, "%s-%d: %s: %+v, before %+v", t.Name, p.Index, rule, p, old)
	}
	check(len(p.Replicas) > 0 && distinct(p.Replicas), "partition-state", "replicas are none or repeated")
	check(len(p.Directories) == len(p.Replicas), "partition-state", "a directory for each replica")
	check(distinct(p.ISR) && subset(p.ISR, p.Replicas), "partition-state", "the ISR is a subset of the replicas")
	check(len(p.ISR) > 0 || p.Leader == NoLeader, "partition-state", "an empty ISR has no leader")
	check(p.Leader == NoLeader || slices.Contains(p.ISR, p.Leader), "partition-state", "the leader is in the ISR")
	check(len(p.ISR) == 0 || len(p.LastKnownELR) == 0, "partition-state", "a last known leader beside an ISR")
	check(subset(p.LastKnownELR, p.Replicas), "partition-state", "the last known leader is a replica")
	check(distinct(slices.Concat(p.ISR, p.ELR)) && subset(p.ELR, p.Replicas), "partition-state", "an eligible replica is one outside of the ISR")
	check(len(p.ELR) == 0 || len(p.LastKnownELR) == 0, "partition-state", "a last known leader beside eligible ones")
	check(distinct(slices.Concat(p.Adding, p.Removing)) && subset(p.Adding, p.Replicas) && subset(p.Removing, p.Replicas), "partition-state",
		"a reassignment adds and removes replicas")
	check(len(p.ELR)+len(p.Adding)+len(p.Removing) == 0 && !p.Durable || d.img.Replicates(), "partition-state",
		"fields that the cluster's level does not have")
	check(!p.Pinned && !p.Balancing || d.img.HasMembership(), "partition-state", "fields that the cluster's level does not have")
	check(!p.Balancing || len(p.Adding)+len(p.Removing) > 0, "partition-state", "the balancer's mark outlasts its reassignment")
	elected := p.Leader != NoLeader && (old == nil || old.Leader != p.Leader || old.LeaderEpoch != p.LeaderEpoch)
	if elected {
		b := d.img.Broker(p.Leader)
		check(b != nil && !b.Fenced, "partition-state", "the elected leader is registered and not fenced")
		stays := old != nil && (old.Leader == p.Leader || len(p.ISR) == 1 && slices.Equal(old.ISR, p.ISR)) // nobody else can lead
		check(b == nil || !b.InControlledShutdown || stays, "partition-state", "the elected leader is not leaving")
	}
	if old == nil {
		return
	}
	check(p.LeaderEpoch >= old.LeaderEpoch, "partition-epochs", "the leader epoch falls")
	check(p.Leader == old.Leader || p.LeaderEpoch > old.LeaderEpoch, "partition-epochs", "another leader in the same epoch")
	if partitionChanged(old, p) {
		check(p.PartitionEpoch == old.PartitionEpoch+1, "partition-epochs", "a change raises the partition epoch by one")
	} else {
		check(p.PartitionEpoch == old.PartitionEpoch, "partition-epochs", "the partition epoch moves without a change")
	}
	for _, b := range p.ISR {
		if !slices.Contains(old.ISR, b) {
			in := d.img.Broker(b)
			check(in != nil && in.Active(), "partition-state", "a fenced or leaving broker enters the ISR")
		}
	}
}

func partitionChanged(old, p *Partition) bool {
	return old.Leader != p.Leader || old.LeaderEpoch != p.LeaderEpoch || old.Recovering != p.Recovering ||
		!slices.Equal(old.Replicas, p.Replicas) || !slices.Equal(old.Directories, p.Directories) ||
		!slices.Equal(old.ISR, p.ISR) || !slices.Equal(old.LastKnownELR, p.LastKnownELR) || !slices.Equal(old.ELR, p.ELR) ||
		!slices.Equal(old.Adding, p.Adding) || !slices.Equal(old.Removing, p.Removing) || old.Durable != p.Durable ||
		old.Pinned != p.Pinned || old.Balancing != p.Balancing || old.Restoring != p.Restoring || old.Barrier != p.Barrier
}

func distinct(list []int32) bool {
	for i, n := range list {
		if slices.Contains(list[:i], n) {
			return false
		}
	}
	return true
}

func subset(list, of []int32) bool {
	for _, n := range list {
		if !slices.Contains(of, n) {
			return false
		}
	}
	return true
}
