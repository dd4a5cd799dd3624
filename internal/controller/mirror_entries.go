package controller

import (
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/security/acl"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// syncMirrorEntries applies changes of the ACLs, quotas and group properties that a mirror copies from its source
// cluster. It does not change an existing entry that this mirror does not own, because an operator may have set it
// since the sender read the image.
func (d *decision) syncMirrorEntries(c *clusterv1.SyncMirrorEntries) (*clusterv1.Answer, *metadata.Error) {
	if err := d.img.RequireMirroring(); err != nil {
		return nil, err
	}
	m, response := d.img.Mirror(c.GetMirror()), &clusterv1.SyncMirrorEntriesAnswer{}
	if m == nil || m.GetPaused() || d.img.MirrorIsComplete(m) {
		return d.ok(), nil
	}
	for _, change := range c.GetChanges() {
		e := metadata.MirrorEntryOf(change.GetEntry())
		if !d.img.CopiesEntry(m, e) {
			continue
		}
		if _, exists := d.img.Entry(e); exists && d.img.EntryOwner(e) != m.GetName() {
			if !change.GetRemove() && d.img.EntryClaimant(e) == "" && d.img.SharesEntries() {
				d.emitAndApply(metadata.MirrorClaimRecord(m.GetName(), e, metadata.ClaimShared))
			}
			continue
		}
		if err := d.changeEntry(e, change); err != nil {
			message := metadata.Clip(fmt.Sprintf("the %v is not copied: %s", e, err.Message))
			// If a deny ACL cannot be copied, reject the whole command, because the other ACLs would allow too
			// much without it.
			if e.ACL.Permission == acl.Deny {
				return nil, metadata.Errorf(err.Code, "%s", message)
			}
			response.Rejections = append(response.Rejections, message)
		}
		switch _, exists := d.img.Entry(e); {
		case exists && d.img.EntryOwner(e) == "":
			d.ownEntry(m, e)
		case !exists && change.GetRemove() && d.img.EntryClaimant(e) == m.GetName():
			d.emitAndApply(metadata.MirrorClaimRecord(m.GetName(), e, metadata.ClaimNone))
		}
	}
	return &clusterv1.Answer{Kind: &clusterv1.Answer_SyncMirrorEntries{SyncMirrorEntries: response}}, nil
}

// ownEntry leaves another mirror a former claim, because a failback of that mirror's source must still learn of a deletion.
func (d *decision) ownEntry(m *clusterv1.Mirror, e metadata.MirrorEntry) {
	if earlier := d.img.EntryClaimant(e); earlier != "" && earlier != m.GetName() && d.img.SharesEntries() {
		d.emitAndApply(metadata.MirrorClaimRecord(earlier, e, metadata.ClaimFormer))
	}
	d.emitAndApply(metadata.MirrorOwnerRecord(m.GetName(), e))
}

func (d *decision) changeEntry(e metadata.MirrorEntry, c *clusterv1.SyncMirrorEntries_Change) *metadata.Error {
	switch {
	case e.IsQuota():
		value := &clusterv1.QuotaValue{Key: e.Quota}
		if !c.GetRemove() {
			value.Value = new(c.GetValue())
		}
		rec, err := d.alterQuotas(&clusterv1.AlterClientQuotas_Entry{Entity: e.Entity.Message(), Changes: []*clusterv1.QuotaValue{value}})
		if rec != nil {
			d.emitAndApply(rec)
		}
		return err
	case e.Group != "":
		change := &clusterv1.AlterConfigs_Change{Name: e.Property, Op: clusterv1.ConfigOp_CONFIG_OP_SET, Value: c.GetText()}
		if c.GetRemove() {
			change.Op = clusterv1.ConfigOp_CONFIG_OP_DELETE
		}
		rec, err := d.alterResource(&clusterv1.AlterConfigs_Resource{
			Type: int32(config.KindGroup), Name: e.Group, Changes: []*clusterv1.AlterConfigs_Change{change},
		})
		if rec != nil {
			d.emitAndApply(rec)
		}
		return err
	case !c.GetRemove():
		return d.createACL(c.GetEntry().GetAcl())
	case d.img.ACLs().Has(e.ACL):
		d.emitAndApply(metadata.RemovedACLRecord(e.ACL))
	}
	return nil
}

// adoptMirrorEntries makes the mirror of a failback the owner of existing entries, so that they follow what the other
// cluster has done with its copies. An entry that follows another running mirror keeps its owner.
func (d *decision) adoptMirrorEntries(c *clusterv1.AdoptMirrorEntries) (*clusterv1.Answer, *metadata.Error) {
	if err := d.img.RequireFeature("failbacks of ACLs, quotas and group configurations", metadata.MirrorVersion, metadata.LevelStandby); err != nil {
		return nil, err
	}
	m, err := d.findMirror(c.GetMirror())
	if err != nil {
		return nil, err
	}
	source := m.GetSourceClusterId()
	for _, t := range d.cutOverTopics(source, c.GetLocalTopicIds()) {
		d.keepACLs(source, t)
	}
	for _, t := range d.cutOverTopics(source, slices.Concat(c.GetSupersededTopicIds(), c.GetLocalTopicIds())) {
		d.emitAndApply(t.ForgetCutoverRecord(source))
	}
	adopted := false
	for _, message := range c.GetEntries() {
		e := metadata.MirrorEntryOf(message)
		_, exists := d.img.Entry(e)
		if exists && d.img.EntryOwner(e) != m.GetName() && !d.img.FollowsOtherMirror(e, m.GetName()) {
			d.ownEntry(m, e)
			adopted = true
		}
	}
	if adopted && !m.GetAdoptedEntries() {
		m = proto.CloneOf(m)
		m.AdoptedEntries = true
		d.emit(metadata.MirrorRecord(m))
	}
	return d.ok(), nil
}

// cutOverTopics returns those of some topics that are cut over from a source.
func (d *decision) cutOverTopics(source string, ids [][]byte) (topics []*metadata.Topic) {
	for _, b := range ids {
		id, _ := toID(b)
		if t := d.img.TopicByID(id); t != nil && t.CutOverFrom(source) {
			topics = append(topics, t)
		}
	}
	return topics
}

// keepACLs exempts the ACLs of a topic that becomes local, for as long as it exists. A mirror of the source would otherwise
// remove them, because the source deletes its copies of ACLs together with an excluded topic.
func (d *decision) keepACLs(source string, t *metadata.Topic) {
	e := metadata.TopicEntry(t.Name, t.SeenFrom(source).Mirror.GetSourceTopicId())
	for _, m := range d.img.Mirrors() {
		if m.GetSourceClusterId() == source {
			d.emit(metadata.MirrorClaimRecord(m.GetName(), e, metadata.ClaimFormer))
		}
	}
}

// rememberDeletion keeps the mirrors of a topic that is deleted after their cutovers from copying the topic again.
func (d *decision) rememberDeletion(t *metadata.Topic) {
	if !d.img.SharesEntries() {
		return
	}
	for _, m := range d.img.Mirrors() {
		if source := m.GetSourceClusterId(); t.MirroredBy(m) && t.CutOverFrom(source) {
			e := metadata.TopicEntry(t.Name, t.SeenFrom(source).Mirror.GetSourceTopicId())
			d.emit(metadata.MirrorClaimRecord(m.GetName(), e, metadata.ClaimShared))
		}
	}
}

// acceptDeletions lets the subjects and ACLs of a source's deleted topics follow it again. The preview of a reversal shows that.
// It leaves room in the log entry for the reversal, and reports whether topics remain for the next call.
func (d *decision) acceptDeletions(source string) (more bool) {
	var recs []*metadata.Record
	room := d.env.Limits.EntryBytes / 8
	for _, m := range d.img.Mirrors() {
		if m.GetSourceClusterId() != source {
			continue
		}
		for _, e := range d.img.DeletedSinceReversal(m.GetName()) {
			if room <= 0 {
				more = true
				break
			}
			recs = append(recs, metadata.MirrorClaimRecord(m.GetName(), e, metadata.ClaimFormer))
			room -= metadata.RecordsSize(recs[len(recs)-1:])
		}
	}
	if len(recs) > 0 {
		d.emitAndApply(recs...)
	}
	return more
}

// deletionsOf returns a mirror's claims on the deleted topics of one name.
func (d *decision) deletionsOf(m *clusterv1.Mirror, topic string) []metadata.MirrorEntry {
	return slices.DeleteFunc(d.img.DeletedTopics(m.GetName()), func(e metadata.MirrorEntry) bool { return e.Topic != topic })
}

// forgetDeletions precedes a new copy of a topic.
func (d *decision) forgetDeletions(m *clusterv1.Mirror, topic string) {
	for _, e := range d.deletionsOf(m, topic) {
		d.emitAndApply(metadata.MirrorClaimRecord(m.GetName(), e, metadata.ClaimNone))
	}
}

// reviveMirrorTopic copies a topic again that was deleted here after its cutover, or that a closed mirror lacks.
// The source may have recreated it.
func (d *decision) reviveMirrorTopic(m *clusterv1.Mirror, from *clusterv1.MirrorSourceTopic) *metadata.Error {
	if d.img.TopicByName(from.GetName()) != nil || len(d.deletionsOf(m, from.GetName())) == 0 && !m.GetClosed() {
		return metadata.Errorf(metadata.CodeInvalidRequest, "topic %q exists, or is not a deleted topic of mirror %q", from.GetName(), m.GetName())
	}
	d.reopenMirror(m)
	return d.createMirrorTopic(m, from, &clusterv1.CreateTopics_Topic{ReplicationFactor: -1}, nil)
}
