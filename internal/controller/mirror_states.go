package controller

import (
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// cutoverLeap is the gap in leader epochs at a cutover (the promotion or failover of a mirrored topic). The new
// leader epoch is cutoverLeap above the greater of the partition's leader epoch and the source's last known
// epoch. The gap skips the epochs that an unreachable source cluster may have used. Clients of the source
// remember those epochs, and ignore a leader with a lower one.
const cutoverLeap = 1000

const (
	mirroring  = clusterv1.MirrorState_MIRROR_STATE_MIRRORING
	paused     = clusterv1.MirrorState_MIRROR_STATE_PAUSED
	stopped    = clusterv1.MirrorState_MIRROR_STATE_STOPPED
	promoting  = clusterv1.MirrorState_MIRROR_STATE_PROMOTING
	promoted   = clusterv1.MirrorState_MIRROR_STATE_PROMOTED
	failedOver = clusterv1.MirrorState_MIRROR_STATE_FAILED_OVER
)

// transition is the effect of a ChangeMirror action on a mirrored topic. A topic whose state is listed in
// "from" changes to the state "to". A topic whose state is listed in "done" needs no change.
type transition struct {
	to         clusterv1.MirrorState
	from, done []clusterv1.MirrorState
}

var transitions = map[clusterv1.ChangeMirror_Action]transition{
	clusterv1.ChangeMirror_ACTION_PAUSE:    {paused, states(mirroring), states(paused)},
	clusterv1.ChangeMirror_ACTION_RESUME:   {mirroring, states(paused, stopped, promoting), states(mirroring)},
	clusterv1.ChangeMirror_ACTION_PROMOTE:  {promoting, states(mirroring), states(promoting, promoted)},
	clusterv1.ChangeMirror_ACTION_FAILOVER: {failedOver, states(mirroring, paused, stopped, promoting), states(failedOver, promoted)},
}

func states(list ...clusterv1.MirrorState) []clusterv1.MirrorState { return list }

func (d *decision) changeMirror(c *clusterv1.ChangeMirror) (*clusterv1.Answer, *metadata.Error) {
	m, err := d.findMirror(c.GetMirror())
	if err != nil {
		return nil, err
	}
	if c.GetAction() == clusterv1.ChangeMirror_ACTION_UNDO && len(c.GetTopics()) == 0 {
		d.more = d.acceptDeletions(m.GetSourceClusterId())
		return d.ok(), nil
	}
	change, known := transitions[c.GetAction()]
	if !known {
		return nil, metadata.Errorf(metadata.CodeInvalidRequest, "the action %v is unknown", c.GetAction())
	}
	if m.GetPaused() && (change.to == promoting || change.to == mirroring && len(c.GetTopics()) > 0) {
		return nil, metadata.Errorf(metadata.CodePolicyViolation, "mirror %q is paused; resume the whole mirror first", m.GetName())
	}
	var topics []*metadata.Topic
	if len(c.GetTopics()) == 0 {
		topics = d.changeWholeMirror(m, change)
	} else {
		topics, err = d.namedMirrorTopics(m, c.GetTopics(), change)
		if err != nil {
			return nil, err
		}
		if change.to == mirroring && !d.cutoverRemains(m, topics) {
			d.reopenMirror(m)
		}
	}
	if len(topics) > 0 && (change.to == promoting || change.to == failedOver) && d.img.FeatureLevel(metadata.MirrorVersion) >= metadata.LevelStandby {
		d.retireProducerIDs() // after a restore from a disk snapshot, the copies can have later epochs of this cluster's producers
	}
	for _, t := range topics {
		if change.to == failedOver && slices.ContainsFunc(t.Partitions, keepsDiscarded) {
			if len(c.GetTopics()) == 0 { // the other topics must not wait for it
				continue
			}
			return nil, metadata.Errorf(metadata.CodePolicyViolation,
				"topic %q is still being truncated; 'chronik-server mirror describe' shows why, and the failover can be repeated afterward", t.Name)
		}
		recs := []*metadata.Record{d.stateRecord(t, change.to, "", c.GetNowMs())}
		if change.to == failedOver {
			recs = append(recs, d.sealRecords(t, nil, 0)...)
		}
		if d.bytes > 0 && d.bytes+metadata.RecordsSize(recs) > d.env.Limits.EntryBytes {
			d.more = true
			break
		}
		d.emit(recs...)
	}
	return d.ok(), nil
}

// keepsDiscarded reports whether the leader or the object store may still have records that a reversal discards. A
// failover would end the truncation, and count them as the source's records.
func keepsDiscarded(p *metadata.Partition) bool {
	unconfirmed := p.Mirror().GetUnconfirmed()
	return p.CutsTier() || slices.Contains(unconfirmed, p.Leader) || p.Leader == metadata.NoLeader && len(unconfirmed) > 0
}

// changeWholeMirror applies an action that names no topics. It updates the mirror's Paused and Closed flags,
// and returns the topics whose state the caller must change. A pause only sets the flag, and returns no topics.
func (d *decision) changeWholeMirror(m *clusterv1.Mirror, change transition) (topics []*metadata.Topic) {
	for t := range d.img.MirrorTopics(m.GetName()) {
		if slices.Contains(change.from, t.Mirror.GetState()) {
			topics = append(topics, t)
		}
	}
	n := proto.CloneOf(m)
	switch change.to {
	case paused:
		n.Paused, topics = true, nil
	case mirroring:
		cancels := slices.ContainsFunc(topics, func(t *metadata.Topic) bool { return t.Mirror.GetState() == promoting })
		// Operators pause a mirror around a failover, so that it does not copy the ACLs that lock clients out of the source.
		followsFailover := m.GetPaused() && d.img.MirrorIsComplete(m)
		n.Paused = false
		n.Closed = m.GetClosed() && !cancels && (followsFailover || d.cutoverRemains(m, topics))
	default:
		n.Closed = true
	}
	if !proto.Equal(n, m) {
		d.emit(metadata.MirrorRecord(n))
	}
	return topics
}

// cutoverRemains reports whether a topic of the mirror is cut over or being promoted after some have been resumed.
func (d *decision) cutoverRemains(m *clusterv1.Mirror, resumed []*metadata.Topic) bool {
	for t := range d.img.MirrorTopics(m.GetName()) {
		if t.Mirror.GetState() == promoting && !slices.Contains(resumed, t) {
			return true
		}
	}
	return d.img.HasCutover(m.GetName())
}

// reopenMirror lets a mirror copy new topics again, if a promotion or failover has closed it.
func (d *decision) reopenMirror(m *clusterv1.Mirror) {
	if m.GetClosed() {
		n := proto.CloneOf(m)
		n.Closed = false
		d.emit(metadata.MirrorRecord(n))
	}
}

// pauseMirrors pauses all mirrors, so that a forked cluster does not read from the original cluster's mirror
// sources until the operator resumes the mirrors.
func (d *decision) pauseMirrors() {
	for _, m := range d.img.Mirrors() {
		d.changeWholeMirror(m, transitions[clusterv1.ChangeMirror_ACTION_PAUSE])
	}
}

func (d *decision) namedMirrorTopics(m *clusterv1.Mirror, names []string, change transition) (topics []*metadata.Topic, _ *metadata.Error) {
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		switch t := d.img.TopicByName(name); {
		case t == nil || !mirroredBy(t, m):
			return nil, metadata.Errorf(metadata.CodeUnknownTopicOrPartition, "mirror %q has no topic %q", m.GetName(), name)
		case slices.Contains(change.from, t.Mirror.GetState()):
			topics = append(topics, t)
		case !slices.Contains(change.done, t.Mirror.GetState()):
			remedy := ""
			if t.Mirroring() {
				remedy = "; resume it first"
			}
			state := strings.TrimPrefix(t.Mirror.GetState().String(), "MIRROR_STATE_")
			return nil, metadata.Errorf(metadata.CodePolicyViolation, "topic %q is %s%s", name, strings.ReplaceAll(strings.ToLower(state), "_", " "), remedy)
		}
	}
	return topics, nil
}

// stateRecord returns the record that sets the mirror state of a topic. SinceMs strictly increases, so that
// finishPromotion can use it to detect that the state has changed in the meantime.
func (d *decision) stateRecord(t *metadata.Topic, state clusterv1.MirrorState, reason string, now int64) *metadata.Record {
	n := proto.CloneOf(t.Mirror)
	n.State, n.Reason, n.SinceMs = state, metadata.Clip(reason), max(now, d.img.NowMillis(), n.GetSinceMs()+1)
	return metadata.MirrorTopicRecord(t.ID, n)
}

// sealRecords returns the records that stop the copying of a topic and move its partitions to the sealing
// phase. For a promotion, ends has the source's log ends, and now is when they were current; for a failover,
// ends is nil. A partition that is still in the truncating phase keeps its leader's truncated log. That is safe
// because nothing was copied yet, so its replicas differ only in where they end.
func (d *decision) sealRecords(t *metadata.Topic, ends []*clusterv1.MirrorPoint, now int64) (recs []*metadata.Record) {
	for i, p := range t.Partitions {
		progress := p.Mirror().GetProgress()
		if ends != nil {
			end := ends[i].GetOffset()
			progress = &clusterv1.MirrorProgress{SourceEnd: end, SourceEpoch: min(ends[i].GetLeaderEpoch(), maxSourceEpoch), SyncedOffset: end, SyncedMs: now}
		}
		// A quorum recovery raises the source's epoch by the leap too. Without the headroom, it would pass for a failback.
		own := max(p.LeaderEpoch, progress.GetSourceEpoch()+metadata.MirrorHeadroom) + cutoverLeap
		state := &clusterv1.MirrorPartition{Phase: clusterv1.MirrorPhase_MIRROR_PHASE_SEALING, Progress: progress, OwnEpoch: own}
		recs = append(recs, d.phaseRecords(t.ID, p, state, state.GetOwnEpoch())...)
	}
	return recs
}

func (d *decision) finishPromotion(c *clusterv1.FinishPromotion) (*clusterv1.Answer, *metadata.Error) {
	id, _ := toID(c.GetTopicId())
	switch t := d.img.TopicByID(id); {
	case t == nil:
		return nil, metadata.Errorf(metadata.CodeUnknownTopicID, "no topic has the ID %s", metadata.FormatID(id))
	case t.Mirror.GetState() == promoted: // a retry of a promotion that has finished
	case t.Mirror.GetState() != promoting || t.Mirror.GetSinceMs() != c.GetSinceMs() || len(c.GetSourceEnds()) != len(t.Partitions):
		return nil, metadata.Errorf(metadata.CodeInvalidUpdateVersion, "topic %q has changed since its source was checked", t.Name)
	default:
		d.emit(d.stateRecord(t, promoted, "", c.GetNowMs()))
		d.emit(d.sealRecords(t, c.GetSourceEnds(), c.GetNowMs())...)
	}
	return d.ok(), nil
}

// setOffsetsAhead stores the warnings about a mirror's offsets, which a failover needs even after a change of the controller.
func (d *decision) setOffsetsAhead(c *clusterv1.SetOffsetsAhead) (*clusterv1.Answer, *metadata.Error) {
	if err := d.img.RequireFeature("stored notes of mirrors", metadata.MirrorVersion, metadata.LevelStandby); err != nil {
		return nil, err
	}
	if _, term := d.img.Controller(); term != c.GetTerm() {
		return nil, metadata.Errorf(metadata.CodeInvalidUpdateVersion, "the controller has changed since the offsets were checked")
	}
	var recs []*metadata.Record
	for _, change := range c.GetTopics() {
		id, _ := toID(change.GetTopicId())
		t := d.img.TopicByID(id)
		if t == nil || t.Mirror == nil || t.Mirror.GetSinceMs() != change.GetSinceMs() {
			return nil, metadata.Errorf(metadata.CodeInvalidUpdateVersion, "topic %s has changed since the offsets were checked", metadata.FormatID(id))
		}
		origin := proto.CloneOf(t.Mirror)
		origin.OffsetsAhead = nil
		if ahead := change.GetOffsetsAhead(); ahead.GetExemption() != 0 || ahead.GetPurged() {
			origin.OffsetsAhead = &clusterv1.MirrorOffsetsAhead{Exemption: ahead.GetExemption(), Purged: ahead.GetPurged()}
		}
		recs = append(recs, metadata.MirrorTopicRecord(id, origin))
	}
	d.emit(recs...)
	return d.ok(), nil
}

// setMirrorFindings stores what a cutover would lack, for the same reason as setOffsetsAhead.
func (d *decision) setMirrorFindings(c *clusterv1.SetMirrorFindings) (*clusterv1.Answer, *metadata.Error) {
	if err := d.img.RequireFeature("stored notes of mirrors", metadata.MirrorVersion, metadata.LevelStandby); err != nil {
		return nil, err
	}
	if _, term := d.img.Controller(); term != c.GetTerm() {
		return nil, metadata.Errorf(metadata.CodeInvalidUpdateVersion, "the controller has changed since the source was checked")
	}
	if _, err := d.findMirror(c.GetFindings().GetMirror()); err != nil {
		return nil, err
	}
	d.emit(metadata.MirrorFindingsRecord(c.GetFindings()))
	return d.ok(), nil
}
