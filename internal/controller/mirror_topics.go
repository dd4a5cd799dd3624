package controller

import (
	"bytes"
	"math"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"
)

const (
	// maxSourceEpoch is the highest leader epoch that is accepted from a source cluster. It leaves room for later
	// cutovers and elections to raise the epoch without overflow.
	maxSourceEpoch = math.MaxInt32 - 1_000_000
)

func (d *decision) syncMirrorTopic(c *clusterv1.SyncMirrorTopic) (*clusterv1.Answer, *metadata.Error) {
	m, err := d.findMirror(c.GetMirror())
	if err != nil {
		return nil, err
	}
	from := c.GetTopic()
	if err := d.checkSourceTopic(from); err != nil {
		return nil, err
	}
	switch t := d.img.TopicByName(from.GetName()); {
	case len(c.GetReplaceTopicId()) > 0:
		err = d.replaceMirrorTopic(m, t, c)
	case c.GetRevive():
		err = d.reviveMirrorTopic(m, from)
	case t == nil && (from.RetainUntilMs != nil || len(from.GetBarriers()) > 0): // such a command lacks the properties
	case t == nil && (m.GetClosed() || d.img.DeletedAfterCutover(m.GetName(), from.GetName(), from.GetSourceTopicId())):
	case t == nil:
		err = d.createMirrorTopic(m, from, &clusterv1.CreateTopics_Topic{ReplicationFactor: -1}, nil)
	case !mirroredBy(t, m):
		err = metadata.Errorf(metadata.CodeTopicAlreadyExists, "topic %q already exists, and is not mirrored by %q", t.Name, m.GetName())
	case t.Mirroring() && t.Mirror.GetState() != stopped && sameSource(t, from):
		err = d.updateMirrorTopic(t, from)
	}
	return d.ok(), err
}

func mirroredBy(t *metadata.Topic, m *clusterv1.Mirror) bool {
	return t.Mirror.GetMirror() == m.GetName() && t.Mirror.GetSourceClusterId() == m.GetSourceClusterId()
}

func sameSource(t *metadata.Topic, from *clusterv1.MirrorSourceTopic) bool {
	known := t.Mirror.GetSourceTopicId()
	return len(known) == 0 || bytes.Equal(known, sourceTopicID(from.GetSourceTopicId()))
}

// sourceTopicID returns the topic ID in b, or nil if b is invalid or zero. A source cluster that does not
// support topic IDs reports the zero ID.
func sourceTopicID(b []byte) []byte {
	if id, ok := toID(b); ok && id != (metadata.ID{}) {
		return id[:]
	}
	return nil
}

func (d *decision) checkSourceTopic(from *clusterv1.MirrorSourceTopic) *metadata.Error {
	epochs := from.GetLeaderEpochs()
	if _, internal := metadata.ReservedBy(from.GetName()); internal {
		return metadata.Errorf(metadata.CodeInvalidTopic, "the internal topic %s cannot be mirrored", from.GetName())
	}
	switch {
	case len(epochs) == 0 || slices.Max(epochs) > maxSourceEpoch:
		return metadata.Errorf(metadata.CodeInvalidRequest, "the source reports invalid partitions for topic %q", from.GetName())
	case len(epochs) > d.env.Limits.Partitions:
		return metadata.Errorf(metadata.CodePolicyViolation,
			"topic %q has %d partitions, but a mirrored topic can have at most %d", from.GetName(), len(epochs), d.env.Limits.Partitions)
	}
	return nil
}

// createMirrorTopic creates the local copy of a source topic, and starts copying it. The caller sets the
// replication factor in request, and this function fills in the rest. The topic gets the properties in local,
// overridden by the source's properties.
func (d *decision) createMirrorTopic(
	m *clusterv1.Mirror, from *clusterv1.MirrorSourceTopic, request *clusterv1.CreateTopics_Topic, local map[string]string,
) *metadata.Error {
	configs, err := AlteredConfigs(local, d.sourceConfigs(from, local))
	if err != nil {
		return err
	}
	if c := d.topicDefaults().With(configs); c.Compacted() { // the replaced copy may have been tiered
		delete(configs, "remote.storage.enable")
	}
	request.Name, request.NumPartitions = from.GetName(), int32(len(from.GetLeaderEpochs()))
	for name, value := range configs {
		request.Configs = append(request.Configs, &clusterv1.ConfigEntry{Name: name, Value: value})
	}
	sourceID, _ := toID(from.GetSourceTopicId())
	var id metadata.ID
	if CanKeepTopicID(d.img, sourceID, from.GetName(), len(from.GetLeaderEpochs())) {
		id = sourceID
	}
	if err := d.createTopic(request, id, false, false, &clusterv1.CreateTopicsAnswer_Topic{}); err != nil {
		return err
	}
	d.forgetDeletions(m, from.GetName())
	t := d.img.TopicByName(from.GetName())
	d.emitAndApply(metadata.MirrorTopicRecord(t.ID, &clusterv1.MirrorTopic{
		Mirror: m.GetName(), SourceClusterId: m.GetSourceClusterId(), SourceTopicId: sourceTopicID(from.GetSourceTopicId()),
		State: mirroring, SinceMs: d.img.NowMillis(),
	}))
	if retired := d.img.Retired(t.ID); retired != nil {
		d.continueRetired(retired, from)
	} else {
		d.startCopying(t.ID, 0, from)
	}
	return d.checkMirrorConfigs(t.Name, configs)
}

// replaceMirrorTopic deletes and recreates a topic whose mirroring has stopped, so that it is copied again. The
// new topic keeps the replication factor and the properties that are not copied from the source.
func (d *decision) replaceMirrorTopic(m *clusterv1.Mirror, t *metadata.Topic, c *clusterv1.SyncMirrorTopic) *metadata.Error {
	if t == nil || !bytes.Equal(t.ID[:], c.GetReplaceTopicId()) || !mirroredBy(t, m) || t.Mirror.GetState() != stopped {
		return metadata.Errorf(metadata.CodeInvalidRequest, "topic %q is not a stopped topic of mirror %q", c.GetTopic().GetName(), m.GetName())
	}
	d.rememberDeletion(t)
	d.emitAndApply(&metadata.Record{Kind: &metadatav1.Record_TopicRemoved{TopicRemoved: &metadatav1.TopicRemoved{Id: t.ID[:]}}})
	request := &clusterv1.CreateTopics_Topic{ReplicationFactor: int32(len(t.Partitions[0].Replicas) - len(t.Partitions[0].Removing))}
	return d.createMirrorTopic(m, c.GetTopic(), request, t.Configs)
}

func (d *decision) updateMirrorTopic(t *metadata.Topic, from *clusterv1.MirrorSourceTopic) *metadata.Error {
	changed, err := d.alterResource(d.sourceConfigs(from, t.Configs))
	if err != nil {
		return err
	}
	if changed != nil {
		d.emitAndApply(changed)
	}
	// Record the source's topic ID if the source did not report one when mirroring started.
	if id := sourceTopicID(from.GetSourceTopicId()); id != nil && len(t.Mirror.GetSourceTopicId()) == 0 {
		origin := proto.CloneOf(t.Mirror)
		origin.SourceTopicId = id
		d.emitAndApply(metadata.MirrorTopicRecord(t.ID, origin))
	}
	if d.img.FeatureLevel(metadata.MirrorVersion) >= metadata.LevelStandby {
		d.copyRestore(t.ID, from)
	}
	have, count := len(t.Partitions), len(from.GetLeaderEpochs())
	if count <= have {
		return nil
	}
	before := len(d.records)
	if err := d.addPartitions(&clusterv1.CreatePartitions_Topic{Name: t.Name, Count: int32(count)}, false); err != nil {
		return err
	}
	d.apply(d.records[before:]...)
	d.startCopying(t.ID, have, from)
	return nil
}

// copyRestore gives a copy what a restore has changed in its source, apart from the records. Replicas apply both at the cutover.
func (d *decision) copyRestore(id metadata.ID, from *clusterv1.MirrorSourceTopic) {
	if origin := proto.CloneOf(d.img.TopicByID(id).Mirror); from.RetainUntilMs != nil && from.GetRetainUntilMs() != origin.GetRetainUntilMs() {
		origin.RetainUntilMs = from.GetRetainUntilMs()
		d.emitAndApply(metadata.MirrorTopicRecord(id, origin))
	}
	for _, b := range from.GetBarriers() {
		if p := d.img.Partition(id, b.GetPartition()); p != nil && p.LacksBarrier(b) {
			n := *p
			n.Barrier, n.PartitionEpoch = metadata.ProducerBarrier{Offset: b.GetOffset(), LeaderEpoch: b.GetLeaderEpoch()}, p.PartitionEpoch+1
			d.emitAndApply(d.changeRecord(id, p, n))
		}
	}
}

// sourceConfigs returns the changes that give a topic with the properties in local those of its source.
func (d *decision) sourceConfigs(from *clusterv1.MirrorSourceTopic, local map[string]string) *clusterv1.AlterConfigs_Resource {
	r := &clusterv1.AlterConfigs_Resource{Type: int32(config.KindTopic), Name: from.GetName()}
	for _, e := range from.GetConfigs() {
		change := &clusterv1.AlterConfigs_Change{Name: e.GetName(), Op: clusterv1.ConfigOp_CONFIG_OP_SET, Value: e.GetValue()}
		if e.Value == nil {
			change.Op = clusterv1.ConfigOp_CONFIG_OP_DELETE
		}
		r.Changes = append(r.Changes, change)
	}
	d.fitLocalRetention(r, local)
	return r
}

// startCopying moves the topic's partitions with an index of at least first to the copying phase.
func (d *decision) startCopying(topic metadata.ID, first int, from *clusterv1.MirrorSourceTopic) {
	for _, p := range slices.Clone(d.img.TopicByID(topic).Partitions[first:]) {
		state := &clusterv1.MirrorPartition{Phase: clusterv1.MirrorPhase_MIRROR_PHASE_COPYING}
		d.emitAndApply(d.phaseRecords(topic, p, state, from.GetLeaderEpochs()[p.Index]+metadata.MirrorHeadroom)...)
	}
}

// phaseRecords returns the records that set the mirror state of a partition, in a new leader epoch of at least
// minEpoch. The new epoch fences any work that a replica started in the previous phase.
func (d *decision) phaseRecords(topic metadata.ID, p *metadata.Partition, state *clusterv1.MirrorPartition, minEpoch int32) []*metadata.Record {
	n := *p
	n.LeaderEpoch, n.PartitionEpoch = max(p.LeaderEpoch+1, minEpoch), p.PartitionEpoch+1
	state.TruncatedEpoch = p.Mirror().GetTruncatedEpoch()
	state.Stamps, state.Stamp = false, p.Mirror().GetStamp()
	if state.GetPhase() == clusterv1.MirrorPhase_MIRROR_PHASE_TRUNCATING {
		// The leap makes a mirror of this cluster audit its copy; see mirror.Progress.SourceLeaped.
		n.LeaderEpoch = max(n.LeaderEpoch, p.LeaderEpoch+metadata.MirrorHeadroom)
		state.TruncatedEpoch, state.Stamps = n.LeaderEpoch, d.img.FeatureLevel(metadata.MirrorVersion) >= metadata.LevelStandby
		// Clear the producer barrier, the offset below which the log keeps no producer state. After the
		// truncation, the barrier could lie above the start of the source's open transactions.
		n.Barrier = metadata.ProducerBarrier{}
	} else if p.Mirror().GetStamps() {
		state.Stamp = max(state.GetStamp(), state.GetTruncatedEpoch())
	}
	if state.GetPhase() != clusterv1.MirrorPhase_MIRROR_PHASE_TRUNCATING {
		state.Kept = p.Mirror().GetKept()
	}
	return []*metadata.Record{d.changeRecord(topic, p, n), metadata.MirrorPartitionRecord(topic, p.Index, state)}
}

func (d *decision) reverseMirrorTopic(c *clusterv1.ReverseMirrorTopic) (*clusterv1.Answer, *metadata.Error) {
	m, err := d.findMirror(c.GetMirror())
	if err != nil {
		return nil, err
	}
	id, _ := toID(c.GetTopicId())
	t := d.img.TopicByID(id)
	switch {
	case t == nil:
		return nil, metadata.Errorf(metadata.CodeUnknownTopicID, "no topic has the ID %s", metadata.FormatID(id))
	case t.Mirroring() && mirroredBy(t, m): // a retry of a reversal that has succeeded
		return d.ok(), nil
	case t.ReadOnly() || t.Restore.Active() || d.img.IsInternalTopic(t.Name):
		return nil, metadata.Errorf(metadata.CodePolicyViolation, "topic %q is internal, mirrored or being restored, so it cannot be reversed", t.Name)
	case t.Tiered() && RequireTieredMirrors(d.img) != nil:
		return nil, RequireTieredMirrors(d.img)
	case len(c.GetPoints()) > len(t.Partitions) || slices.ContainsFunc(c.GetPoints(), func(p *clusterv1.MirrorPoint) bool { return p.GetOffset() < 0 }):
		return nil, metadata.Errorf(metadata.CodeInvalidRequest, "the cutover points do not fit topic %q", t.Name)
	case len(c.GetLeaderEpochs()) > 0 && !slices.EqualFunc(t.Partitions, c.GetLeaderEpochs(), inLeaderEpoch):
		return nil, metadata.Errorf(metadata.CodePolicyViolation,
			"topic %q has changed its leaders during the save, so it may have later records; repeat the command", t.Name)
	}
	if d.acceptDeletions(m.GetSourceClusterId()) {
		d.more = true // the repeated command reverses the topic
		return d.ok(), nil
	}
	d.reopenMirror(d.img.Mirror(m.GetName()))
	origin := &clusterv1.MirrorTopic{
		Mirror: m.GetName(), SourceClusterId: m.GetSourceClusterId(), SourceTopicId: sourceTopicID(c.GetSourceTopicId()),
		State: mirroring, SinceMs: max(c.GetNowMs(), d.img.NowMillis()),
	}
	if d.img.FeatureLevel(metadata.MirrorVersion) >= metadata.LevelStandby {
		origin.Earlier = t.CutoversExcept(m.GetSourceClusterId())
		d.retireProducerIDs()       // as at a cutover, for the producers that start before it
		if len(m.GetGroups()) > 0 { // the truncation discards results, but not the offsets of their input
			origin.OffsetsAhead = &clusterv1.MirrorOffsetsAhead{Exemption: clusterv1.MirrorOffsetsAhead_EXEMPTION_REVERSAL}
		}
	}
	d.emit(metadata.MirrorTopicRecord(id, origin))
	for i, p := range t.Partitions {
		point := &clusterv1.MirrorPoint{LeaderEpoch: -1}
		if i < len(c.GetPoints()) {
			point = knownPoint(c.GetPoints()[i])
		}
		state := &clusterv1.MirrorPartition{Phase: clusterv1.MirrorPhase_MIRROR_PHASE_TRUNCATING, Point: point, Unconfirmed: p.Replicas}
		switch {
		case d.img.FeatureLevel(metadata.MirrorVersion) < metadata.LevelStandby:
		case len(c.GetSourceEpochs()) > 0:
			state.Failback = true
		default:
			state.Undone = &clusterv1.MirrorUndone{TruncatedEpoch: p.Mirror().GetTruncatedEpoch(), OwnEpoch: p.Mirror().GetOwnEpoch()}
			state.Kept = keptByUndo(p.Mirror(), t.Mirror.GetSinceMs(), origin.GetSinceMs())
		}
		stable := point.GetOffset()
		if i < len(c.GetStableOffsets()) {
			stable = min(stable, max(c.GetStableOffsets()[i], 0))
		}
		d.limitTier(id, p, state, stable)
		// A failover may precede the first fetch, and its epoch must still exceed the source's.
		minEpoch := int32(2) // the stamp below it marks an outdated log, and 0 means no stamp
		if i < len(c.GetSourceEpochs()) {
			minEpoch = min(c.GetSourceEpochs()[i], maxSourceEpoch) + metadata.MirrorHeadroom
		}
		d.emit(d.phaseRecords(id, p, state, minEpoch)...)
	}
	return d.ok(), nil
}

// keptByUndo returns the source's end that the copy has last reached, or else the earliest known one since the copy was empty.
// It returns nil if there is none.
func keptByUndo(before *clusterv1.MirrorPartition, cutoverMillis, nowMillis int64) *clusterv1.MirrorKept {
	switch progress, earlier := before.GetProgress(), before.GetKept(); {
	case progress.GetSyncedMs() > 0 && progress.GetSyncedOffset() > progress.GetBeganOffset():
		return &clusterv1.MirrorKept{SourceEnd: progress.GetSyncedOffset(), ObservedMs: progress.GetSyncedMs(), UndoMs: nowMillis}
	case earlier != nil && progress.GetBeganMs() <= earlier.GetUndoMs():
		return &clusterv1.MirrorKept{SourceEnd: earlier.GetSourceEnd(), ObservedMs: earlier.GetObservedMs(), UndoMs: nowMillis}
	case progress != nil:
		return &clusterv1.MirrorKept{SourceEnd: progress.GetSourceEnd(), ObservedMs: cutoverMillis, UndoMs: nowMillis}
	}
	return nil
}

func inLeaderEpoch(p *metadata.Partition, epoch int32) bool { return p.LeaderEpoch == epoch }

// knownPoint copies p without the unknown protobuf fields that a newer release may have sent, because they must
// not enter the metadata log.
func knownPoint(p *clusterv1.MirrorPoint) *clusterv1.MirrorPoint {
	return &clusterv1.MirrorPoint{Offset: p.GetOffset(), LeaderEpoch: p.GetLeaderEpoch()}
}
