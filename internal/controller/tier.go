package controller

import (
	"math"

	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/metadata"
)

// checkTiering rejects settings that break a rule of tiered storage, or enable it in a cluster that cannot
// provide it.
func (d *decision) checkTiering(topic string, before, after map[string]string) *metadata.Error {
	if !metadata.Tiered(before) && !metadata.Tiered(after) {
		return nil
	}
	if d.img.IsInternalTopic(topic) {
		return metadata.Errorf(metadata.CodeInvalidConfig, "the internal topic %s cannot be tiered; remove remote.storage.enable", topic)
	}
	if err := config.CheckTiering(d.topicDefaults(), before, after); err != nil {
		return metadata.Errorf(metadata.CodeInvalidConfig, "%s", err)
	}
	if metadata.Tiered(before) {
		return nil
	}
	return d.img.RequireTiering()
}

func (d *decision) topicDefaults() config.Topic {
	if d.env.TopicDefaults == nil {
		return config.DefaultTopic()
	}
	return d.env.TopicDefaults()
}

// dropDisabledTier clears the tier pointers of a topic's partitions if the decision has just disabled tiered
// storage for the topic (KIP-950).
func (d *decision) dropDisabledTier(name string) {
	if t := d.img.TopicByName(name); !t.Tiered() && d.img.HasTiering() {
		d.emitAndApply(metadata.TierRemovedRecord(t.ID))
	}
}

// tieredPartition returns the partition that l names, if the sender still leads it and the topic is tiered.
// This check fences stale leaders: they can still upload objects, but the metadata never refers to those
// objects.
func (d *decision) tieredPartition(l *clusterv1.TierLeader) (metadata.ID, *metadata.Partition, *metadata.Error) {
	id, _ := toID(l.GetTopicId())
	t, p := d.img.TopicByID(id), d.img.Partition(id, l.GetIndex())
	switch {
	case p == nil:
		return id, nil, metadata.Errorf(metadata.CodeUnknownTopicOrPartition, "the partition does not exist")
	case p.LeaderEpoch != l.GetLeaderEpoch() || p.Leader != l.GetBrokerId():
		return id, nil, metadata.Errorf(metadata.CodeNotLeaderOrFollower, "broker %d does not lead %s-%d in epoch %d",
			l.GetBrokerId(), t.Name, p.Index, l.GetLeaderEpoch())
	case !t.Tiered() || !d.img.HasTiering():
		return id, nil, metadata.Errorf(metadata.CodeInvalidUpdateVersion, "topic %s is not tiered", t.Name)
	}
	return id, p, nil
}

// commitTier replaces the tier pointer of a partition, which describes its records in the object store. It
// rejects the commit if the leader epoch, the pointer's version or the last adoption of the store (see
// adoptStore) has changed since the sender read them. The sweeper (the broker that deletes unreferenced
// objects) relies on those rejections to know which uploaded objects can no longer be committed.
func (d *decision) commitTier(c *clusterv1.CommitTier) (*clusterv1.Answer, *metadata.Error) {
	topic, p, err := d.tieredPartition(c.GetLeader())
	if err != nil {
		return nil, err
	}
	old, next := p.Tier(), metadata.TierPointerOf(c.GetPointer())
	switch {
	case next.Check() != nil || next.Version <= c.GetVersion() || next.LastEpoch > math.MaxInt32-metadata.AdoptionLeap:
		return nil, metadata.Errorf(metadata.CodeInvalidRequest, "invalid tier pointer %+v", next)
	case !old.Empty() && old.Manifest == next.Manifest && old.Version == next.Version: // a retry of a commit that has succeeded
		return d.ok(), nil
	case old.Version != c.GetVersion():
		return nil, metadata.Errorf(metadata.CodeInvalidUpdateVersion, "the tier pointer has version %d, not %d", old.Version, c.GetVersion())
	case next.Adoption != d.img.StoreOwner().Adoption:
		return nil, metadata.Errorf(metadata.CodeInvalidUpdateVersion, "the object store was adopted during the upload")
	case next.End < old.End && !next.Empty() && !old.Adopting && !p.CutsTier():
		return nil, metadata.Errorf(metadata.CodeInvalidRequest, "the tiered end offset cannot fall from %d to %d", old.End, next.End)
	}
	next.Start = max(next.Start, old.Start)
	if next.Empty() {
		next = next.Cleared(next.Start)
	}
	d.emit(metadata.TierRecord(topic, p.Index, next))
	if !next.Empty() && (old.Adopting && next.End > old.End || next.LastEpoch > p.LeaderEpoch) {
		// Another cluster wrote the records that the new pointer covers. Start a new leader epoch, because the
		// leader compares its log with the pointer only when a leadership starts. Shrink the ISR to the leader,
		// because the followers may have to discard committed records, as after an unclean election.
		n := *p
		n.ISR, n.ELR, n.LastKnownELR, n.Recovering, n.Durable = []int32{n.Leader}, nil, nil, true, false
		n.LeaderEpoch = max(p.LeaderEpoch, next.LastEpoch) + metadata.AdoptionLeap
		n.PartitionEpoch++
		d.emit(d.changeRecord(topic, p, n))
	}
	return d.ok(), nil
}

// trimTier raises the log start offset of a tiered partition. If the command has a size for the current version
// of the tier pointer, it also lowers the recorded size of the partition in the object store. It changes only
// the metadata, so it works during an outage of the object store.
func (d *decision) trimTier(c *clusterv1.TrimTier) (*clusterv1.Answer, *metadata.Error) {
	topic, p, err := d.tieredPartition(c.GetLeader())
	if err != nil {
		return nil, err
	}
	next := p.Tier()
	if c.Bytes != nil && c.GetVersion() == next.Version {
		next.Bytes = min(next.Bytes, max(c.GetBytes(), 0))
	}
	if c.GetStart() > next.Start {
		next.Start = c.GetStart()
		if next.Empty() {
			next = next.Cleared(next.Start)
		}
	}
	if next != p.Tier() {
		d.emit(metadata.TierRecord(topic, p.Index, next))
	}
	return d.ok(), nil
}

func (d *decision) registerStore(c *clusterv1.RegisterStore) (*clusterv1.Answer, *metadata.Error) {
	old, err := d.registered(c.GetBrokerId(), c.GetBrokerEpoch())
	if err != nil {
		return nil, err
	}
	if err := d.img.RequireFeature("object stores", metadata.TieredVersion, 1); err != nil {
		return nil, err
	}
	if store := metadata.Clip(c.GetStore()); store != old.Store {
		b := *old
		b.Store = store
		d.emit(metadata.BrokerRecord(&b))
	}
	return d.ok(), nil
}

// renewStoreOwner replaces the token with which the cluster claims its prefix in the object store. The sender
// becomes the sweeper, which deletes unreferenced objects, if this is the first token or if the current sweeper
// is no longer an active broker.
func (d *decision) renewStoreOwner(c *clusterv1.RenewStoreOwner) (*clusterv1.Answer, *metadata.Error) {
	owner := d.img.StoreOwner()
	if owner.Sequence == 0 || !d.img.CanSweep(owner.Sweeper) {
		owner.Sweeper = c.GetBrokerId()
	}
	follows := c.GetSequence() == owner.Sequence+1
	owner.Sequence, owner.Token = c.GetSequence(), c.GetToken()
	return d.replaceStoreOwner(owner, follows)
}

// adoptStore takes over the object store from another copy of the cluster. It replaces the owner token and
// records the adoption, which makes all leaders compare their tier pointers with the store. A command with the
// sequence number of the last adoption changes only the preference for resolving conflicts.
func (d *decision) adoptStore(c *clusterv1.AdoptStore) (*clusterv1.Answer, *metadata.Error) {
	owner := d.img.StoreOwner()
	owner.Prefer = metadata.Preference(c.GetPrefer())
	if err := owner.Prefer.Check(); err != nil {
		return nil, err
	}
	if owner.Adoption > 0 && c.GetSequence() == owner.Adoption {
		d.emit(metadata.StoreOwnerRecord(owner))
		return d.ok(), nil
	}
	follows := c.GetSequence() > owner.Sequence
	if old := d.img.Backup(); follows && old.Sequence > 0 && d.img.RequireTiering() == nil {
		// Reset the backup state, so that the next backup starts from scratch. The copy of the cluster that owned
		// the store may have deleted the objects that the old state refers to.
		d.emit(metadata.BackupState{Cluster: old.Cluster, Sequence: old.Sequence + 1}.Record())
	}
	owner.Sequence, owner.Token, owner.Adoption = c.GetSequence(), c.GetToken(), c.GetSequence()
	answer, err := d.replaceStoreOwner(owner, follows)
	if err == nil {
		d.exemptFromAdoption()
	}
	return answer, err
}

// exemptFromAdoption repeats the tier pointers of the partitions that must not resume from the store. That removes the mark
// that the adoption's record, which img lacks, gives them.
func (d *decision) exemptFromAdoption() {
	for t := range d.img.Topics() {
		if !t.Tiered() || d.img.MayAdopt(t) {
			continue
		}
		for _, p := range t.Partitions {
			d.emit(metadata.TierRecord(t.ID, p.Index, p.Tier()))
		}
	}
}

func (d *decision) replaceStoreOwner(next metadata.StoreOwner, follows bool) (*clusterv1.Answer, *metadata.Error) {
	if err := d.img.RequireTiering(); err != nil {
		return nil, err
	}
	switch old := d.img.StoreOwner(); {
	case old.Sequence == next.Sequence && old.Token == next.Token: // a retry of a change that has succeeded
	case !follows:
		return nil, metadata.Errorf(metadata.CodeInvalidUpdateVersion, "the owner token of the object store was renewed concurrently; try again")
	default:
		d.emit(metadata.StoreOwnerRecord(next))
	}
	return d.ok(), nil
}
