package metadata

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/chronik-stream/chronik/internal/security/acl"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"
)

// MirrorEntry is an ACL, one quota of an entity, one property of a group, or a topic of a mirror's source. A mirror
// changes only the entries that it owns.
type MirrorEntry struct {
	ACL acl.Binding

	Entity QuotaEntity
	Quota  string

	Group, Property string

	Topic         string
	SourceTopicID ID // zero if the source has no topic IDs
}

// Claim is a mirror's relation to an entry.
type Claim = metadatav1.MirrorOwner_Claim

// The claims. Only ClaimOwned exists below LevelStandby.
const (
	ClaimOwned  = metadatav1.MirrorOwner_CLAIM_OWNED
	ClaimShared = metadatav1.MirrorOwner_CLAIM_SHARED
	ClaimNone   = metadatav1.MirrorOwner_CLAIM_NONE
	ClaimFormer = metadatav1.MirrorOwner_CLAIM_FORMER
)

// claimKey names the mirror only for a former claim, or for a topic. A topic keeps its ID in copies, so several sources can have the same one.
type claimKey struct {
	entry  MirrorEntry
	mirror string
}

func claimKeyOf(e MirrorEntry, c mirrorClaim) claimKey {
	if e.Topic == "" && c.claim != ClaimFormer {
		return claimKey{entry: e}
	}
	return claimKey{e, c.mirror}
}

func (k claimKey) compare(o claimKey) int {
	return cmp.Or(k.entry.Compare(o.entry), cmp.Compare(k.mirror, o.mirror))
}

// mirrorClaim is a claim other than ClaimNone.
type mirrorClaim struct {
	mirror string
	claim  Claim
}

// MirrorEntryOf is the inverse of MirrorEntry.Message.
func MirrorEntryOf(m *clusterv1.MirrorEntry) MirrorEntry {
	switch {
	case m.GetEntity() != nil:
		return MirrorEntry{Entity: NewQuotaEntity(m.GetEntity()), Quota: m.GetQuota()}
	case m.GetGroup() != "":
		return MirrorEntry{Group: m.GetGroup(), Property: m.GetProperty()}
	case m.GetTopic() != "":
		return TopicEntry(m.GetTopic(), m.GetSourceTopicId())
	}
	return MirrorEntry{ACL: ACLOf(m.GetAcl())}
}

// TopicEntry returns the entry of a source topic. sourceID may be empty.
func TopicEntry(name string, sourceID []byte) MirrorEntry {
	e := MirrorEntry{Topic: name}
	copy(e.SourceTopicID[:], sourceID)
	return e
}

// IsQuota reports whether the entry is a quota.
func (e MirrorEntry) IsQuota() bool { return e.Entity != QuotaEntity{} }

// IsACL reports whether the entry is an ACL.
func (e MirrorEntry) IsACL() bool { return !e.IsQuota() && e.Group == "" && e.Topic == "" }

// LiteralTopic returns the one topic that an ACL names, or "".
func (e MirrorEntry) LiteralTopic() string {
	if e.ACL.Resource != acl.Topic || e.ACL.Pattern != acl.Literal || e.ACL.Name == acl.Wildcard {
		return ""
	}
	return e.ACL.Name
}

// Message returns the entry in the form of commands and records.
func (e MirrorEntry) Message() *clusterv1.MirrorEntry {
	switch {
	case e.IsQuota():
		return &clusterv1.MirrorEntry{Entity: e.Entity.Message(), Quota: e.Quota}
	case e.Group != "":
		return &clusterv1.MirrorEntry{Group: e.Group, Property: e.Property}
	case e.SourceTopicID != ID{}:
		return &clusterv1.MirrorEntry{Topic: e.Topic, SourceTopicId: e.SourceTopicID[:]}
	case e.Topic != "":
		return &clusterv1.MirrorEntry{Topic: e.Topic}
	}
	return &clusterv1.MirrorEntry{Acl: ACLMessage(e.ACL)}
}

// String describes the entry on one line.
func (e MirrorEntry) String() string {
	switch {
	case e.IsACL():
		return "ACL " + e.ACL.String()
	case e.Group != "":
		return fmt.Sprintf("property %s of group %q", e.Property, e.Group)
	case e.Topic != "":
		return "topic " + e.Topic
	}
	var parts []string
	add := func(kind string, n QuotaName) {
		if n.Name != "" {
			parts = append(parts, kind+" "+strconv.Quote(n.Name))
		} else if n.Set {
			parts = append(parts, "the default "+kind)
		}
	}
	add("user", e.Entity.User)
	add("client id", e.Entity.ClientID)
	add("address", e.Entity.IP)
	return fmt.Sprintf("quota %s of %s", e.Quota, strings.Join(parts, " and "))
}

// Compare orders entries by their fields.
func (e MirrorEntry) Compare(o MirrorEntry) int {
	a, b := &e.ACL, &o.ACL
	return cmp.Or(
		cmp.Compare(a.Resource, b.Resource), cmp.Compare(a.Pattern, b.Pattern), cmp.Compare(a.Name, b.Name),
		cmp.Compare(a.Principal, b.Principal), cmp.Compare(a.Host, b.Host),
		cmp.Compare(a.Operation, b.Operation), cmp.Compare(a.Permission, b.Permission),
		e.Entity.compare(o.Entity), cmp.Compare(e.Quota, o.Quota),
		cmp.Compare(e.Group, o.Group), cmp.Compare(e.Property, o.Property),
		cmp.Compare(e.Topic, o.Topic), slices.Compare(e.SourceTopicID[:], o.SourceTopicID[:]),
	)
}

// Entry reports whether an entry exists, and returns its value if it is a quota. A topic of the source never does.
func (i *Image) Entry(e MirrorEntry) (value float64, exists bool) {
	switch {
	case e.IsACL():
		exists = i.acls.Has(e.ACL)
	case e.Group != "":
		_, exists = i.Config(ResourceGroup, e.Group)[e.Property]
	case e.IsQuota():
		if q := i.ClientQuota(e.Entity); q != nil {
			value, exists = q.Values[e.Quota]
		}
	}
	return value, exists
}

// EntryOwner returns the mirror that owns an entry, or "".
func (i *Image) EntryOwner(e MirrorEntry) string {
	if c := i.owners[claimKey{entry: e}]; c.claim == ClaimOwned {
		return c.mirror
	}
	return ""
}

// EntryClaimant returns the mirror that owns or shares an entry other than a topic, or "".
func (i *Image) EntryClaimant(e MirrorEntry) string { return i.owners[claimKey{entry: e}].mirror }

// MirrorEntries yields the entries that a mirror owns or shares, in no particular order.
func (i *Image) MirrorEntries(mirror string) iter.Seq[MirrorEntry] {
	return func(yield func(MirrorEntry) bool) {
		for key, c := range i.owners {
			if c.mirror == mirror && c.claim != ClaimFormer && !yield(key.entry) {
				return
			}
		}
	}
}

// FormerEntries returns the entries on which a mirror has a former claim, in no particular order.
func (i *Image) FormerEntries(mirror string) (entries []MirrorEntry) {
	for key, c := range i.owners {
		if c.mirror == mirror && c.claim == ClaimFormer {
			entries = append(entries, key.entry)
		}
	}
	return entries
}

// SharesEntries reports whether the cluster's feature level has shared claims, and claims on groups and topics.
func (i *Image) SharesEntries() bool { return i.FeatureLevel(MirrorVersion) >= LevelStandby }

// CopiesEntry reports whether a mirror copies entries of the kind of e.
func (i *Image) CopiesEntry(m *clusterv1.Mirror, e MirrorEntry) bool {
	return e.IsACL() && m.GetAcls() || e.IsQuota() && m.GetQuotas() || e.Group != "" && e.Property != "" && i.SharesEntries()
}

// DeletedAfterCutover reports whether this cluster has deleted its copy of a source topic after the cutover.
func (i *Image) DeletedAfterCutover(mirror, topic string, sourceID []byte) bool {
	_, byID := i.owners[claimKey{TopicEntry(topic, sourceID), mirror}]
	_, byName := i.owners[claimKey{TopicEntry(topic, nil), mirror}]
	return byID || byName
}

// DeletedTopics returns the source topics whose copies were deleted here after their cutover, sorted by name. A topic that a
// failback has made local counts as a deleted copy.
func (i *Image) DeletedTopics(mirror string) []MirrorEntry {
	return i.claimedTopics(mirror, ClaimShared, ClaimFormer)
}

// DeletedSinceReversal returns those of DeletedTopics whose deletion no undo or failback has followed. Their applications may
// still run here.
func (i *Image) DeletedSinceReversal(mirror string) []MirrorEntry {
	return i.claimedTopics(mirror, ClaimShared)
}

func (i *Image) claimedTopics(mirror string, claims ...Claim) (topics []MirrorEntry) {
	for key, c := range i.owners {
		if key.entry.Topic != "" && c.mirror == mirror && slices.Contains(claims, c.claim) {
			topics = append(topics, key.entry)
		}
	}
	slices.SortFunc(topics, MirrorEntry.Compare)
	return topics
}

// HasOnlyDeletedCutovers reports whether all topics that were cut over from a source are deleted, and no undo or failback has
// followed. The revived topics count as copied again.
func (i *Image) HasOnlyDeletedCutovers(source string, revived ...string) bool {
	staysDeleted := func(e MirrorEntry) bool {
		t := i.TopicByName(e.Topic) // another mirror of the source may have copied it
		copied := t != nil && t.Mirroring() && t.Mirror.GetSourceClusterId() == source
		return !copied && !slices.Contains(revived, e.Topic)
	}
	hasDeleted := func(m *clusterv1.Mirror) bool {
		return m.GetSourceClusterId() == source && slices.ContainsFunc(i.DeletedSinceReversal(m.GetName()), staysDeleted)
	}
	if !slices.ContainsFunc(i.Mirrors(), hasDeleted) {
		return false
	}
	for t := range i.Topics() {
		if t.CutOverFrom(source) {
			return false
		}
	}
	return true
}

// MirrorIsComplete reports whether all topics of a mirror are cut over, and no new ones follow.
func (i *Image) MirrorIsComplete(m *clusterv1.Mirror) bool {
	if !m.GetClosed() {
		return false
	}
	for t := range i.MirrorTopics(m.GetName()) {
		if t.Mirroring() {
			return false
		}
	}
	return true
}

// FollowsOtherMirror reports whether an entry follows a running mirror other than the named one.
func (i *Image) FollowsOtherMirror(e MirrorEntry, mirror string) bool {
	owner := i.Mirror(i.EntryOwner(e))
	if owner == nil || owner.GetName() == mirror || i.MirrorIsComplete(owner) {
		return false
	}
	t := i.TopicByName(e.LiteralTopic()) // the ACLs with its name are cut over with it
	return !t.MirroredBy(owner) || t.Mirror.GetMirror() == owner.GetName() && t.Mirroring()
}

// MirrorOwnerRecord returns the record that makes a mirror the owner of an entry.
func MirrorOwnerRecord(mirror string, e MirrorEntry) *Record {
	return MirrorClaimRecord(mirror, e, ClaimOwned)
}

// MirrorClaimRecord returns the record that replaces the claim on an entry.
func MirrorClaimRecord(mirror string, e MirrorEntry, claim Claim) *Record {
	return &Record{Kind: &metadatav1.Record_MirrorOwner{MirrorOwner: &metadatav1.MirrorOwner{Mirror: mirror, Entry: e.Message(), Claim: claim}}}
}

func (d *Draft) setOwner(r *metadatav1.MirrorOwner) {
	d.setClaim(MirrorEntryOf(r.GetEntry()), mirrorClaim{r.GetMirror(), r.GetClaim()})
}

func (d *Draft) setClaim(e MirrorEntry, c mirrorClaim) {
	if former := (claimKey{e, c.mirror}); d.img.owners[former].claim == ClaimFormer {
		d.replaceClaim(former, mirrorClaim{claim: ClaimNone})
	}
	d.replaceClaim(claimKeyOf(e, c), c)
}

func (d *Draft) replaceClaim(key claimKey, c mirrorClaim) {
	owners, e := d.ownOwners(), key.entry
	d.delta.Mirrors = d.delta.Mirrors || e.Topic != ""
	if old, claimed := owners[key]; claimed && d.withDigests {
		d.img.ownersDigest -= hashClaim(e, old)
	}
	if c.claim == ClaimNone {
		delete(owners, key)
		return
	}
	owners[key] = c
	if d.withDigests {
		d.img.ownersDigest += hashClaim(e, c)
	}
}

// disown ends the ownership of an entry that has changed. The shared claim lets a failback find the change.
func (d *Draft) disown(e MirrorEntry) {
	switch owner := d.img.EntryOwner(e); {
	case owner == "":
	case d.img.SharesEntries():
		d.setClaim(e, mirrorClaim{owner, ClaimShared})
	default:
		d.setClaim(e, mirrorClaim{claim: ClaimNone})
	}
}

// disownAll turns the entries of a deleted mirror into ordinary ones.
func (d *Draft) disownAll(mirror string) {
	for _, key := range slices.Collect(maps.Keys(d.img.owners)) {
		if d.img.owners[key].mirror == mirror {
			d.replaceClaim(key, mirrorClaim{claim: ClaimNone})
		}
	}
}

func (d *Draft) ownOwners() map[claimKey]mirrorClaim {
	if !d.cloned.owners {
		owners := make(map[claimKey]mirrorClaim, len(d.img.owners))
		maps.Copy(owners, d.img.owners)
		d.img.owners, d.cloned.owners = owners, true
	}
	return d.img.owners
}

func hashClaim(e MirrorEntry, claim mirrorClaim) uint64 {
	c := make(hashInput, 0, 256)
	c.kind("mirror owner")
	c.str(1, claim.mirror)
	c.str(2, string(marshal(e.Message())))
	if claim.claim != ClaimOwned {
		c.num(30, int64(claim.claim))
	}
	return c.sum()
}

func (i *Image) ownerRecords(yield func(*Record) bool) bool {
	for _, key := range slices.SortedFunc(maps.Keys(i.owners), claimKey.compare) {
		if c := i.owners[key]; !yield(MirrorClaimRecord(c.mirror, key.entry, c.claim)) {
			return false
		}
	}
	return true
}

func checkOwnerRecord(r *metadatav1.MirrorOwner) error {
	switch e := r.GetEntry(); {
	case r.GetMirror() == "":
		return errors.New("the owner of an ACL or a quota has no name")
	case e.GetEntity() != nil:
		return checkQuotaRecord(&metadatav1.ClientQuota{Entity: e.GetEntity(), Values: []*clusterv1.QuotaValue{{Key: e.GetQuota()}}})
	case e.GetGroup() != "":
		return checkText("property name", e.GetProperty())
	case e.GetTopic() != "":
		return nil
	}
	return checkACLRecord(r.GetEntry().GetAcl())
}
