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

// MirrorEntry is an ACL, or one quota of an entity. A mirror changes only the entries that it has created.
type MirrorEntry struct {
	ACL    acl.Binding
	Entity QuotaEntity
	Quota  string
}

// MirrorEntryOf is the inverse of MirrorEntry.Message.
func MirrorEntryOf(m *clusterv1.MirrorEntry) MirrorEntry {
	if m.GetEntity() == nil {
		return MirrorEntry{ACL: ACLOf(m.GetAcl())}
	}
	return MirrorEntry{Entity: NewQuotaEntity(m.GetEntity()), Quota: m.GetQuota()}
}

// IsQuota reports whether the entry is a quota.
func (e MirrorEntry) IsQuota() bool { return e.Entity != QuotaEntity{} }

// Message returns the entry in the form of commands and records.
func (e MirrorEntry) Message() *clusterv1.MirrorEntry {
	if e.IsQuota() {
		return &clusterv1.MirrorEntry{Entity: e.Entity.Message(), Quota: e.Quota}
	}
	return &clusterv1.MirrorEntry{Acl: ACLMessage(e.ACL)}
}

// String describes the entry on one line.
func (e MirrorEntry) String() string {
	if !e.IsQuota() {
		return "ACL " + e.ACL.String()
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
	)
}

// Entry reports whether an entry exists, and returns its value if it is a quota.
func (i *Image) Entry(e MirrorEntry) (value float64, exists bool) {
	if !e.IsQuota() {
		return 0, i.acls.Has(e.ACL)
	}
	if q := i.ClientQuota(e.Entity); q != nil {
		value, exists = q.Values[e.Quota]
	}
	return value, exists
}

// EntryOwner returns the mirror that has created an entry, or "".
func (i *Image) EntryOwner(e MirrorEntry) string { return i.owners[e] }

// MirrorEntries yields the entries that a mirror has created, in no particular order.
func (i *Image) MirrorEntries(mirror string) iter.Seq[MirrorEntry] {
	return func(yield func(MirrorEntry) bool) {
		for e, owner := range i.owners {
			if owner == mirror && !yield(e) {
				return
			}
		}
	}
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

// MirrorOwnerRecord returns the record that marks an entry as created by a mirror.
func MirrorOwnerRecord(mirror string, e MirrorEntry) *Record {
	return &Record{Kind: &metadatav1.Record_MirrorOwner{MirrorOwner: &metadatav1.MirrorOwner{Mirror: mirror, Entry: e.Message()}}}
}

func (d *Draft) setOwner(r *metadatav1.MirrorOwner) {
	e := MirrorEntryOf(r.GetEntry())
	d.disown(e)
	d.ownOwners()[e] = r.GetMirror()
	if d.withDigests {
		d.img.ownersDigest += hashOwner(r.GetMirror(), e)
	}
}

func (d *Draft) disown(e MirrorEntry) {
	mirror, owned := d.img.owners[e]
	if !owned {
		return
	}
	delete(d.ownOwners(), e)
	if d.withDigests {
		d.img.ownersDigest -= hashOwner(mirror, e)
	}
}

// disownAll turns the entries of a deleted mirror into ordinary ones.
func (d *Draft) disownAll(mirror string) {
	for _, e := range slices.Collect(d.img.MirrorEntries(mirror)) {
		d.disown(e)
	}
}

func (d *Draft) ownOwners() map[MirrorEntry]string {
	if !d.cloned.owners {
		owners := make(map[MirrorEntry]string, len(d.img.owners))
		maps.Copy(owners, d.img.owners)
		d.img.owners, d.cloned.owners = owners, true
	}
	return d.img.owners
}

func hashOwner(mirror string, e MirrorEntry) uint64 {
	c := make(hashInput, 0, 256)
	c.kind("mirror owner")
	c.str(1, mirror)
	c.str(2, string(marshal(e.Message())))
	return c.sum()
}

func (i *Image) ownerRecords(yield func(*Record) bool) bool {
	for _, e := range slices.SortedFunc(maps.Keys(i.owners), MirrorEntry.Compare) {
		if !yield(MirrorOwnerRecord(i.owners[e], e)) {
			return false
		}
	}
	return true
}

func checkOwnerRecord(r *metadatav1.MirrorOwner) error {
	if r.GetMirror() == "" {
		return errors.New("the owner of an ACL or a quota has no name")
	}
	if e := r.GetEntry(); e.GetEntity() != nil {
		return checkQuotaRecord(&metadatav1.ClientQuota{Entity: e.GetEntity(), Values: []*clusterv1.QuotaValue{{Key: e.GetQuota()}}})
	}
	return checkACLRecord(r.GetEntry().GetAcl())
}
