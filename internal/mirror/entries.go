package mirror

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/security/acl"
)

// Entries are the ACLs, or the quotas with their values, of a complete listing of the source.
type Entries map[metadata.MirrorEntry]float64

// EntryChange sets or removes an ACL or a quota.
type EntryChange struct {
	Entry  metadata.MirrorEntry
	Value  float64
	Remove bool
}

// ACLChanges returns the changes that give this cluster the source's ACLs. Their order never allows more than either
// the old or the new ACLs do.
func ACLChanges(img *metadata.Image, mirror string, s Selection, source Entries) []EntryChange {
	wanted := Entries{}
	for e := range source {
		// The name of a topic that is not mirrored may belong to other data here.
		if name, ok := literalTopic(e.ACL); !ok || e.ACL.Permission == acl.Deny || s.Topic(name) || mirroredTopic(img, mirror, name) != nil {
			wanted[e] = 0
		}
	}
	changes, _ := entryChanges(img, mirror, wanted, false)
	// After a cutover, operators revoke the topic's permissions on the source.
	changes = slices.DeleteFunc(changes, func(c EntryChange) bool {
		name, ok := literalTopic(c.Entry.ACL)
		t := mirroredTopic(img, mirror, name)
		return ok && t != nil && !t.Mirroring()
	})
	rank := func(c EntryChange) int {
		switch deny := c.Entry.ACL.Permission == acl.Deny; {
		case deny && !c.Remove:
			return 0
		case deny:
			return 3
		case c.Remove:
			return 1
		}
		return 2
	}
	slices.SortStableFunc(changes, func(a, b EntryChange) int { return cmp.Compare(rank(a), rank(b)) })
	return changes
}

func literalTopic(b acl.Binding) (name string, ok bool) {
	return b.Name, b.Resource == acl.Topic && b.Pattern == acl.Literal && b.Name != acl.Wildcard
}

// mirroredTopic returns a topic of a mirror, or nil.
func mirroredTopic(img *metadata.Image, mirror, name string) *metadata.Topic {
	if t := img.TopicByName(name); t != nil && t.Mirror.GetMirror() == mirror {
		return t
	}
	return nil
}

// QuotaChanges returns the changes that give this cluster the source's quotas, and a note for each that keeps a local value.
func QuotaChanges(img *metadata.Image, mirror string, source Entries) (changes []EntryChange, notes []string) {
	return entryChanges(img, mirror, source, true)
}

func entryChanges(img *metadata.Image, mirror string, source Entries, quotas bool) (changes []EntryChange, notes []string) {
	for e, value := range source {
		switch local, exists := img.Entry(e); {
		case exists && local == value:
		case exists && img.EntryOwner(e) != mirror:
			notes = append(notes, fmt.Sprintf("the %v keeps its local value %s; the source has %s", e, number(local), number(value)))
		default:
			changes = append(changes, EntryChange{Entry: e, Value: value})
		}
	}
	for e := range img.MirrorEntries(mirror) {
		if _, stays := source[e]; !stays && e.IsQuota() == quotas {
			changes = append(changes, EntryChange{Entry: e, Remove: true})
		}
	}
	slices.SortFunc(changes, func(a, b EntryChange) int { return a.Entry.Compare(b.Entry) })
	slices.Sort(notes)
	return changes, notes
}

func number(v float64) string { return strconv.FormatFloat(v, 'f', -1, 64) }
