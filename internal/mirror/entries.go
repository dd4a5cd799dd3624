package mirror

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"strconv"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/security/acl"
)

// Value is the value of a quota or of a group's property. An ACL has the zero value.
type Value struct {
	Quota float64
	Text  string
}

// Entries are the ACLs, the quotas or the group properties of a complete listing of the source.
type Entries map[metadata.MirrorEntry]Value

// EntryChange sets or removes an entry. If the mirror does not own the entry, it only records that the source has it.
type EntryChange struct {
	Entry  metadata.MirrorEntry
	Value  Value
	Remove bool
}

// Override is an entry that keeps a local value.
type Override struct {
	Entry         metadata.MirrorEntry
	Local, Source string
}

// Comparison is the result of comparing one kind of entries with the source.
type Comparison struct {
	Changes   []EntryChange
	Overrides []Override
	// Leftovers stay here although the source has deleted them, or may have.
	Leftovers []metadata.MirrorEntry
	// Exempt are copies that the source lacks, and that stay only because of a cutover. Their removal resumes if the topic
	// becomes a copy again.
	Exempt []metadata.MirrorEntry
	// Unselected are ACLs that stay although their topic is no longer selected. After a failback, they may be the originals.
	Unselected []metadata.MirrorEntry
	// Restored were deleted here, and Changes creates them again.
	Restored []metadata.MirrorEntry
}

// Omit removes some entries from the comparison, so that they stay as they are.
func (c *Comparison) Omit(omitted func(metadata.MirrorEntry) bool) {
	c.Changes = slices.DeleteFunc(c.Changes, func(change EntryChange) bool { return omitted(change.Entry) })
	c.Overrides = slices.DeleteFunc(c.Overrides, func(o Override) bool { return omitted(o.Entry) })
	c.Leftovers, c.Unselected = slices.DeleteFunc(c.Leftovers, omitted), slices.DeleteFunc(c.Unselected, omitted)
	c.Restored, c.Exempt = slices.DeleteFunc(c.Restored, omitted), slices.DeleteFunc(c.Exempt, omitted)
}

// OmitGrants keeps the comparison from creating the ALLOW ACLs that name one of the topics. Existing ones still follow the
// source, because a failback adopts them before their topic becomes a copy.
func (c *Comparison) OmitGrants(img *metadata.Image, topics map[string]bool) {
	c.Omit(func(e metadata.MirrorEntry) bool {
		return topicNames(topics).hasACL(e) && e.ACL.Permission == acl.Allow && !img.ACLs().Has(e.ACL)
	})
}

// OmitDenials keeps the comparison from creating some DENY ACLs that name a topic of another mirror, and returns a note for each.
// If that topic has the same source, it omits only denials that include WRITE, with which operators keep late writers off the source.
func (c *Comparison) OmitDenials(img *metadata.Image, mirror string) (notes []string) {
	omitted := map[metadata.MirrorEntry]bool{}
	for _, change := range c.Changes {
		e := change.Entry
		name := e.LiteralTopic()
		if change.Remove || name == "" || e.ACL.Permission != acl.Deny || img.ACLs().Has(e.ACL) {
			continue
		}
		var reason string
		switch t := img.TopicByName(name); {
		case t == nil || t.Mirror == nil || t.Mirror.GetMirror() == mirror:
			continue
		case t.Mirror.GetSourceClusterId() != img.Mirror(mirror).GetSourceClusterId():
			reason = "the topic here has another source"
		case e.ACL.Operation != acl.Write && e.ACL.Operation != acl.All, copiesACLs(img, t):
			continue
		default:
			reason = "the topic belongs to another mirror, and the ACL may only lock out writers at the source"
		}
		omitted[e] = true
		notes = append(notes, fmt.Sprintf("the %v is not copied, because %s; create it here if it applies", e, reason))
	}
	c.Omit(func(e metadata.MirrorEntry) bool { return omitted[e] })
	return notes
}

// copiesACLs reports whether the ACLs of a mirrored topic follow the source through the topic's own mirror.
func copiesACLs(img *metadata.Image, t *metadata.Topic) bool {
	m := img.Mirror(t.Mirror.GetMirror())
	return t.Mirroring() && m.GetAcls() && !m.GetPaused()
}

// CompareACLs returns the changes that give this cluster the source's ACLs. Their order never allows more than either
// the old or the new ACLs do.
func CompareACLs(img *metadata.Image, mirror string, s Selection, source Entries) Comparison {
	wanted := Entries{}
	for e := range source {
		if s.Entry(img, mirror, e) {
			wanted[e] = Value{}
		}
	}
	released, adopted := releasedTopics(img, mirror), img.Mirror(mirror).GetAdoptedEntries()
	c := compare(img, mirror, wanted, func(e metadata.MirrorEntry) bool {
		// After a cutover, operators revoke the topic's permissions on the source.
		if !e.IsACL() || released.hasACL(e) {
			return false
		}
		// The copy of an ACL leaves with its topic's selection, but a failback has adopted originals.
		_, atSource := source[e]
		return s.Entry(img, mirror, e) || img.EntryOwner(e) == mirror && (!adopted || !atSource)
	})
	for e := range img.MirrorEntries(mirror) {
		switch _, atSource := source[e]; {
		case atSource || !released.hasACL(e) || img.EntryOwner(e) != mirror:
		case img.TopicByName(e.ACL.Name) == nil: // no topic shows that its ACLs are cut over
			c.Exempt, c.Leftovers = append(c.Exempt, e), append(c.Leftovers, e)
		default:
			c.Exempt = append(c.Exempt, e)
		}
	}
	slices.SortFunc(c.Leftovers, metadata.MirrorEntry.Compare)
	slices.SortFunc(c.Exempt, metadata.MirrorEntry.Compare)
	if adopted {
		for e := range source {
			if _, exists := img.Entry(e); exists && img.EntryOwner(e) == mirror && !s.Entry(img, mirror, e) && !released.hasACL(e) {
				c.Unselected = append(c.Unselected, e)
			}
		}
		slices.SortFunc(c.Unselected, metadata.MirrorEntry.Compare)
	}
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
	slices.SortStableFunc(c.Changes, func(a, b EntryChange) int { return cmp.Compare(rank(a), rank(b)) })
	return c
}

// CompareQuotas returns the changes that give this cluster the source's quotas.
func CompareQuotas(img *metadata.Image, mirror string, source Entries) Comparison {
	return compare(img, mirror, source, metadata.MirrorEntry.IsQuota)
}

// CompareGroups returns the changes that give some groups the source's properties. From the first cutover on, it removes
// no property, because the group may have moved here, and operators then clean up the source.
func CompareGroups(img *metadata.Image, mirror string, groups map[string]bool, source Entries) Comparison {
	c := compare(img, mirror, source, func(e metadata.MirrorEntry) bool { return groups[e.Group] })
	if !img.HasCutover(mirror) {
		return c
	}
	c.Changes = slices.DeleteFunc(c.Changes, func(change EntryChange) bool {
		_, exists := img.Entry(change.Entry)
		if change.Remove && exists {
			c.Leftovers, c.Exempt = append(c.Leftovers, change.Entry), append(c.Exempt, change.Entry)
		}
		return change.Remove && exists
	})
	return c
}

// compare considers only the entries that are in scope, on either side.
func compare(img *metadata.Image, mirror string, source Entries, inScope func(metadata.MirrorEntry) bool) (c Comparison) {
	for e, value := range source {
		if inScope(e) {
			c.addListed(img, mirror, e, value)
		}
	}
	unlisted := func(e metadata.MirrorEntry) bool {
		_, listed := source[e]
		return !listed && inScope(e)
	}
	for e := range img.MirrorEntries(mirror) {
		switch _, exists := img.Entry(e); {
		case !unlisted(e):
		case exists && img.EntryOwner(e) != mirror:
			c.Leftovers = append(c.Leftovers, e)
		default:
			c.Changes = append(c.Changes, EntryChange{Entry: e, Remove: true})
		}
	}
	for e := range idleSiblingsEntries(img, mirror) {
		if unlisted(e) {
			c.Leftovers = append(c.Leftovers, e)
		}
	}
	if Reversed(img, mirror) { // the other cluster may have lost its record of a deletion, with its mirror
		for _, e := range localEntries(img) {
			if img.EntryClaimant(e) == "" && unlisted(e) {
				c.Leftovers = append(c.Leftovers, e)
			}
		}
	}
	slices.SortFunc(c.Changes, func(a, b EntryChange) int { return a.Entry.Compare(b.Entry) })
	slices.SortFunc(c.Overrides, func(a, b Override) int { return a.Entry.Compare(b.Entry) })
	slices.SortFunc(c.Leftovers, metadata.MirrorEntry.Compare)
	return c
}

// idleSiblingsEntries yields the existing entries that another mirror of the same source has claimed, and no longer updates.
// An entry has only one claim, although the applications of both mirrors can depend on it.
func idleSiblingsEntries(img *metadata.Image, mirror string) iter.Seq[metadata.MirrorEntry] {
	source := img.Mirror(mirror).GetSourceClusterId()
	return func(yield func(metadata.MirrorEntry) bool) {
		for _, m := range img.Mirrors() {
			if m.GetName() == mirror || source == "" || m.GetSourceClusterId() != source {
				continue
			}
			idle := m.GetPaused() || img.MirrorIsComplete(m)
			for e := range img.MirrorEntries(m.GetName()) {
				if _, exists := img.Entry(e); exists && (idle || !img.CopiesEntry(m, e)) && !yield(e) {
					return
				}
			}
		}
	}
}

// addListed compares an entry that the source has.
func (c *Comparison) addListed(img *metadata.Image, mirror string, e metadata.MirrorEntry, value Value) {
	local, exists := localValue(img, e)
	change := EntryChange{Entry: e, Value: value}
	switch {
	case !exists:
		c.Changes = append(c.Changes, change)
		if img.EntryClaimant(e) != "" { // also if another mirror has copied it first
			c.Restored = append(c.Restored, e)
		}
	case img.EntryOwner(e) == mirror:
		if local != value {
			c.Changes = append(c.Changes, change)
		}
	default:
		if img.EntryClaimant(e) == "" && img.SharesEntries() {
			c.Changes = append(c.Changes, change)
		}
		if local != value {
			c.Overrides = append(c.Overrides, Override{e, format(e, local), format(e, value)})
		}
	}
}

// Replacement describes how the source's value changes a quota or a group property of this cluster, or returns "".
func Replacement(img *metadata.Image, e metadata.MirrorEntry, source Entries) string {
	local, _ := localValue(img, e)
	switch value, known := source[e]; {
	case !known:
		return fmt.Sprintf("the %v can change from %s; the mirror's user needs DESCRIBE_CONFIGS to read the other cluster's value", e, format(e, local))
	case value != local:
		return fmt.Sprintf("the %v changes from %s to %s", e, format(e, local), format(e, value))
	}
	return ""
}

func localValue(img *metadata.Image, e metadata.MirrorEntry) (v Value, exists bool) {
	v.Quota, exists = img.Entry(e)
	if e.Group != "" {
		v.Text = img.Config(metadata.ResourceGroup, e.Group)[e.Property]
	}
	return v, exists
}

func format(e metadata.MirrorEntry, v Value) string {
	if e.IsQuota() {
		return strconv.FormatFloat(v.Quota, 'f', -1, 64)
	}
	return strconv.Quote(v.Text)
}

// localEntries returns the ACLs, quotas and group properties of this cluster.
func localEntries(img *metadata.Image) (entries []metadata.MirrorEntry) {
	for b := range img.ACLs().All() {
		entries = append(entries, metadata.MirrorEntry{ACL: b})
	}
	for _, q := range img.ClientQuotas() {
		for key := range q.Values {
			entries = append(entries, metadata.MirrorEntry{Entity: q.Entity, Quota: key})
		}
	}
	for _, r := range img.Resources() {
		for property := range r.Configs {
			if r.Type == metadata.ResourceGroup {
				entries = append(entries, metadata.MirrorEntry{Group: r.Name, Property: property})
			}
		}
	}
	return entries
}

// Entry reports whether the patterns of a mirror select an ACL, a quota or a group's property.
func (s Selection) Entry(img *metadata.Image, mirror string, e metadata.MirrorEntry) bool {
	if e.Group != "" {
		return s.Group(e.Group)
	}
	// The name of a topic that is not mirrored may belong to other data here.
	name := e.LiteralTopic()
	if name == "" || e.ACL.Permission == acl.Deny || s.Topic(name) {
		return true
	}
	t := img.TopicByName(name)
	return t != nil && t.Mirror.GetMirror() == mirror
}

// GrantsInternalTopic reports whether an ACL allows access to an internal topic. No mirror selects it, because that topic
// also has the groups, transactions or schemas of this cluster's other applications.
func GrantsInternalTopic(b acl.Binding) bool {
	_, internal := metadata.ReservedBy(metadata.MirrorEntry{ACL: b}.LiteralTopic())
	return internal && b.Permission == acl.Allow
}
