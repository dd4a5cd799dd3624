package state

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/chronik-stream/chronik/internal/coordinator"
)

// sameSchema reports whether two registries mean the same by an ID. The GUID survives an import that reformats the text.
func sameSchema(a, b *Schema) bool {
	return a != nil && b != nil && (a.digest == b.digest || a.GUID == b.GUID)
}

// byID orders versions so that most schemas come after those that they reference.
func byID(a, b *Version) int { return cmp.Compare(a.ID, b.ID) }

// hasTwoMeanings reports whether the ID of one of the source's versions belongs to another schema here.
func (m *merger) hasTwoMeanings(v *Version) bool {
	ours := m.local.Assigned(v.ID)
	if ours == nil {
		return m.objection(v) != ""
	}
	return !m.sameMeaning(ours, m.from.SchemaOf(v), map[[2]int32]bool{})
}

// objection keeps the results of MergeOptions.Objection, which may have to parse the schema.
func (m *merger) objection(v *Version) string {
	text, known := m.objections[v]
	if !known && m.Objection != nil && !isPlaceholder(v.Subject) {
		text = m.Objection(m.from, v.Subject, m.from.SchemaOf(v))
		m.objections[v] = text
	}
	return text
}

func (m *merger) isWithheld(v *Version) bool { return m.objections[v] != "" }

// recordWithheld stores the IDs, because the source may be unreachable when an import wants one of them.
func (m *merger) recordWithheld() {
	old := m.local.sources.get(m.Source)
	if m.More || old == nil {
		return
	}
	next := *old
	next.Withheld = nil
	for v := range m.objections {
		if m.isWithheld(v) {
			next.Withheld = append(next.Withheld, v.ID)
		}
	}
	slices.Sort(next.Withheld)
	next.Withheld = slices.Compact(next.Withheld)
	m.write(Key{Kind: KindSource, Subject: m.Source}.replace(old, &next)...)
}

// sameExceptForNumber reports whether two schemas with separate IDs differ at most in versionProperty, which a schema gains if a
// client names the number of a lost version.
func sameExceptForNumber(a, b *Schema) bool {
	digest := func(c Content) string {
		c.Metadata = c.Metadata.withVersion("")
		return c.digest()
	}
	return a.ID != b.ID && digest(a.Content) == digest(b.Content)
}

// sameMeaning is sameSchema, also for the versions that both schemas reference. Unrelated registries can have one text under one
// ID, and different schemas in those versions.
func (m *merger) sameMeaning(ours, theirs *Schema, visited map[[2]int32]bool) bool {
	pair := [2]int32{ours.ID, theirs.ID}
	if visited[pair] {
		return true
	}
	if !sameSchema(ours, theirs) && !sameExceptForNumber(ours, theirs) {
		return false
	}
	if ours.UnifiedClosure != "" { // Karapace returns a deleted ID for the same text, whatever its references now lead to
		closure := m.from.unifiedClosure(theirs.References)
		return closure == "" || closure == ours.UnifiedClosure || m.from.closure(theirs.References) == ours.Closure
	}
	visited[pair] = true
	return !slices.ContainsFunc(ours.References, func(r Reference) bool {
		a, b := m.local.Referenced(r), m.from.Referenced(r)
		return a != nil && b != nil && !m.sameMeaning(m.local.SchemaOf(a), m.from.SchemaOf(b), visited)
	})
}

// isShared reports whether the source has a local version too.
func (m *merger) isShared(v *Version) bool {
	theirs := m.from.versions.get(v.key())
	return theirs != nil && theirs.ID == v.ID && !m.hasTwoMeanings(theirs)
}

// diverges reports whether a subject has a version that the source lacks.
func (m *merger) diverges(subject string) bool {
	return slices.ContainsFunc(m.local.Versions(subject, All), func(v *Version) bool { return !m.isShared(v) })
}

// removeVersions removes the versions that the source lacks from the subjects that follow it. It returns those that must stay,
// because schemas reference them.
func (m *merger) removeVersions() []*Version {
	extra := slices.DeleteFunc(slices.Collect(m.local.versions.under("")), func(v *Version) bool {
		return !m.follows[v.Subject] || m.isShared(v)
	})
	slices.SortStableFunc(extra, byID)
	extra = slices.DeleteFunc(extra, m.replaceWithTwin)
	slices.Reverse(extra)
	for len(extra) > 0 { // a referrer can have a lower ID than the version that it keeps in place
		var referenced []*Version
		for _, v := range extra {
			if m.local.isReferenced(v.Subject, v.Number) { // another version in its place would change the referrer's meaning
				referenced = append(referenced, v)
			} else {
				m.removeVersion(v)
			}
		}
		if len(referenced) == len(extra) {
			break
		}
		extra = referenced
	}
	return extra
}

// twin returns the source's version with the number and the meaning of a local one, or nil. Their IDs differ if a failover has
// lost the version, and its producer has registered it again.
func (m *merger) twin(v *Version) *Version {
	theirs := m.from.versions.get(v.key())
	if theirs == nil || m.hasTwoMeanings(theirs) || !m.sameMeaning(m.local.SchemaOf(v), m.from.SchemaOf(theirs), map[[2]int32]bool{}) {
		return nil
	}
	return theirs
}

// replaceWithTwin displaces a referenced version if its twin can take its place in the same batch, so that the referrers keep
// their meaning. It reports whether it has done that.
func (m *merger) replaceWithTwin(v *Version) bool {
	if !m.local.isReferenced(v.Subject, v.Number) {
		return false
	}
	theirs, moved := m.twin(v), m.displace(v)
	if theirs == nil || moved == nil || m.insert(theirs, moved.record()) != "" {
		return false
	}
	m.noteChange(v, fmt.Sprintf("moves to subject %q, because the other cluster has it as ID %d", moved.Subject, theirs.ID))
	return true
}

// hideSkipped soft-deletes the referenced versions for which this cluster has skipped numbers. One of them would otherwise remain the
// latest version while the source fills that gap. Other versions stay live, so that their referrers can be registered again.
func (m *merger) hideSkipped(versions []*Version) {
	for _, v := range versions {
		theirs, mark := last(m.from.Versions(v.Subject, All)), m.local.copies.get(v.Subject)
		if v.Deleted || theirs == nil || mark == nil || m.awaitsImport(v) {
			continue
		}
		if v.Number <= mark.Floor || theirs.Number > mark.Floor {
			continue
		}
		hidden := *v
		hidden.Deleted = true
		m.write(hidden.record())
	}
}

// noteReferenced reports versions before they cause a conflict, which happens once the source assigns their numbers.
func (m *merger) noteReferenced(versions []*Version) {
	for _, v := range versions {
		referrer := first(m.local.dependents(v.Subject, v.Number, true))
		if m.More || referrer == nil || !m.from.has(v.Subject) || m.awaitsImport(v) || m.from.Schema(referrer.ID) != nil {
			continue
		}
		state, risk := "", ""
		if m.local.versions.get(v.key()).Deleted {
			state = " soft-deleted"
		}
		if theirs := last(m.from.Versions(v.Subject, All)); theirs == nil || theirs.Number < v.Number || m.from.versions.get(v.key()) != nil {
			risk = fmt.Sprintf("schemas that reference the other cluster's version %d cannot be copied, so ", v.Number)
		}
		text := fmt.Sprintf("version %d of subject %q (ID %d) stays%s although the other cluster lacks it, because schema %d references it; "+
			"%sdelete schema %[5]d permanently once no record needs it", v.Number, v.Subject, v.ID, state, referrer.ID, risk)
		m.Changes, m.Notes = append(m.Changes, text), append(m.Notes, text)
	}
}

func (m *merger) removeVersion(v *Version) {
	deleted := m.isDeleted(v)
	switch {
	case m.awaitsImport(v) && m.from.Schema(v.ID) != nil: // the ID may have arrived in another subject first
	case deleted && !m.holdsID(v):
		m.write(m.deletion(v)...)
		m.noteChange(v, "is deleted, as in the other cluster")
	case m.awaitsImport(v):
	case deleted || m.from.has(v.Subject) || m.Failback && !m.hasLost(v.Subject): // records and producers may still have its ID
		if moved := m.displace(v); moved != nil {
			m.write(moved.record(), v.recordKey().tombstone())
			m.noteChange(v, fmt.Sprintf("moves to subject %q, because the other cluster lacks it", moved.Subject))
		}
	}
}

// isDeleted reports whether the source has deleted or renumbered a version that it lacks. Otherwise it never had the version,
// or has lost it.
func (m *merger) isDeleted(v *Version) bool {
	theirs := m.from.schemas.get(number(v.ID)) // Assigned would omit a reservation
	renumbered := first(m.from.uses.under(number(v.ID)+name(v.Subject))) != nil
	return sameSchema(m.local.SchemaOf(v), theirs) && (renumbered || m.from.hasPurged(v) || m.from.hasRetired(v) && m.wasShared(v))
}

// hasLost reports whether the source, which lacks a subject, has had a version of it that it has not deleted.
func (m *merger) hasLost(subject string) bool {
	return slices.ContainsFunc(m.local.Versions(subject, All), func(v *Version) bool { return m.wasShared(v) && !m.isDeleted(v) })
}

// wasShared reports whether a mirror has copied the number of a version, in either direction.
func (m *merger) wasShared(v *Version) bool {
	return m.local.hasCopied(v, m.Source) || m.from.hasCopied(v, m.Cluster)
}

// holdsID reports whether local records may need the ID of a version, or whether only that version keeps an ID readable here
// which the source has in subjects that are not copied.
func (m *merger) holdsID(v *Version) bool {
	renumbered := first(m.from.uses.under(number(v.ID)+name(v.Subject))) != nil
	if !renumbered && m.KeepsIDs != nil && m.KeepsIDs(v.Subject) { // another subject with the ID may lose it later
		return true
	}
	for theirs := range m.from.Uses(v.ID) {
		if m.follows[theirs.Subject] || m.isWanted(theirs) {
			return false
		}
	}
	return m.from.Schema(v.ID) != nil && !m.local.usedOutside(v.ID, map[*Version]bool{v: true}, All)
}

// awaitsImport reports whether the source may be about to get a version. schema copy sets the mode of all its subjects first.
func (m *merger) awaitsImport(v *Version) bool {
	return m.from.isImporting(v.Subject) && m.from.versions.get(v.key()) == nil
}

// isImporting reports whether a subject has the mode Import itself.
func (s *State) isImporting(subject string) bool {
	mode, found := s.OwnMode(subject)
	return found && mode == Import && subject != Global
}

func (m *merger) noteChange(v *Version, effect string) {
	if !m.More {
		m.Changes = append(m.Changes, fmt.Sprintf("version %d of subject %q (ID %d) %s", v.Number, v.Subject, v.ID, effect))
	}
}

func (m *merger) noteRevived(v *Version) {
	if !v.Deleted {
		m.noteChange(v, "was deleted here, and is revived because the other cluster has it")
	}
}

// deletion returns the records that repeat the source's permanent deletion of a version.
func (m *merger) deletion(v *Version) []coordinator.Record {
	records := []coordinator.Record{v.recordKey().tombstone()}
	if m.from.Schema(v.ID) == nil && !m.local.usedOutside(v.ID, map[*Version]bool{v: true}, All) {
		records = append(records, m.local.retiredByMirror(m.local.SchemaOf(v)).record())
	}
	return records
}

// displace returns a version as the only one of a separate subject, or nil if a user has taken that name.
func (m *merger) displace(v *Version) *Version {
	moved := &Version{Subject: displacedSubject(v), Number: 1, ID: v.ID, Millis: v.Millis, EmptyValues: v.EmptyValues}
	if old := m.local.versions.get(moved.key()); old != nil && old.ID != v.ID {
		return nil
	}
	return moved
}

// addVersions adds the source's versions. One that references a later one needs another round.
func (m *merger) addVersions() {
	pending := slices.SortedStableFunc(m.from.versions.under(""), byID)
	for progress := true; progress; {
		count := len(pending)
		m.Conflicts = nil
		pending = slices.DeleteFunc(pending, func(v *Version) bool {
			conflict := m.addVersion(v)
			if conflict != "" {
				m.Conflicts = append(m.Conflicts, fmt.Sprintf("version %d of subject %q (ID %d) is not copied: %s", v.Number, v.Subject, v.ID, conflict))
			}
			return conflict == ""
		})
		progress = len(pending) < count && !m.More
	}
}

// isSeparate reports whether the source's new versions cannot follow a local one. They can follow a copy that the source has
// deleted or lost since, unless either cluster has reused the number.
func (m *merger) isSeparate(v *Version) bool {
	if m.from.versions.get(v.key()) != nil {
		return !m.isShared(v)
	}
	isCopy := m.local.hasCopied(v, m.Source) && !m.inRange(v.ID-1) // compaction may have removed the deletion
	return !isCopy && !m.isDeleted(v)
}

// addVersion copies one of the source's versions, unless that is unnecessary. It returns the conflict that prevents it, or "".
func (m *merger) addVersion(v *Version) (conflict string) {
	if m.More {
		return ""
	}
	if m.hasTwoMeanings(v) {
		return m.describeMeanings(v)
	}
	old := m.local.versions.get(v.key())
	switch {
	case old != nil && old.ID == v.ID:
		if m.follows[v.Subject] && old.Deleted != v.Deleted {
			m.write(v.record())
			m.noteRevived(v)
			if v.Deleted {
				m.noteChange(v, "is soft-deleted, as in the other cluster")
			}
		} else if m.follows[v.Subject] && m.isAddedAgain(old, v) {
			m.write(v.record())
		}
		return ""
	case !m.follows[v.Subject] && !m.isWanted(v):
		return ""
	case old == nil && !m.diverged[v.Subject]:
		ours := m.local.Assigned(v.ID)
		conflict = m.insert(v, m.adoption(v)...)
		if conflict == "" && ours != nil && ours.Retired != "" {
			m.noteRevived(v)
		}
		return conflict
	case first(m.local.Uses(v.ID)) != nil:
		return ""
	}
	moved := m.displace(v)
	if moved == nil {
		return "its version number is taken here"
	}
	return m.insert(moved)
}

// describeMeanings explains a conflict that hasTwoMeanings has found.
func (m *merger) describeMeanings(v *Version) string {
	if m.local.Assigned(v.ID) == nil {
		return m.objection(v)
	}
	ours := m.local.Schema(v.ID)
	if ours == nil {
		return "its ID belongs to another schema that was deleted permanently, here or in a source, so its records do not decode"
	}
	const conflict = "its ID belongs to another schema here, so its records decode with the wrong one"
	i := slices.IndexFunc(ours.References, m.leadsElsewhere)
	if i < 0 || !sameSchema(ours, m.from.SchemaOf(v)) {
		return conflict
	}
	r := ours.References[i]
	return fmt.Sprintf("%s: it references version %d of subject %q, which differs between the clusters", conflict, r.Version, r.Subject)
}

// isAddedAgain reports whether the source has deleted and restored a version between two merges. The copy needs the new time, or
// the deletion would apply if the source lost the version.
func (m *merger) isAddedAgain(ours, theirs *Version) bool {
	return theirs.addedMillis() > ours.addedMillis() && (m.from.hasPurged(ours) || m.from.hasRetired(ours))
}

// isWanted reports whether a subject that does not follow the source gains a version. A version that was deleted here returns
// only if a new schema needs it.
func (m *merger) isWanted(v *Version) bool {
	ours := m.local.Assigned(v.ID)
	switch {
	case isPlaceholder(v.Subject):
		return false
	case m.needed[v]:
		return true
	case ours == nil || ours.ByMirror:
	case m.wasShared(v):
		return false
	case ours.Retired != "":
		mark := m.markOf(v.Subject)
		return m.Claim(v.Subject) != LocalClaim && mark != nil && v.Number > mark.Readable
	}
	return m.Claim(v.Subject) != LocalClaim || m.from.isReferenced(v.Subject, v.Number) || m.hasAliasInUse(v.Subject)
}

// hasAliasInUse reports whether the producers of mirrored topics may register in a subject under another name.
func (m *merger) hasAliasInUse(subject string) bool {
	return slices.ContainsFunc(m.from.AliasesOf(subject), func(alias string) bool { return m.Claim(alias) != LocalClaim })
}

// markOf returns the mark that makes each of the source's versions arrive only once, or nil if the subject cannot have one.
func (m *merger) markOf(subject string) *copyValue {
	switch mark := m.local.copies.get(subject); {
	case mark == nil && m.Claim(subject) != LocalClaim:
		return &copyValue{Source: m.Source, Local: true}
	case mark != nil && mark.Source == m.Source && !mark.Missing:
		return mark
	}
	return nil
}

// recordCopied updates the settings and the version numbers in a mark. Only the source's deletions lower the numbers.
func (m *merger) recordCopied(subject string) {
	mark := m.markOf(subject)
	if mark == nil {
		return
	}
	next := *mark
	next.settingMarks = m.copiedSettings(subject)
	if m.follows[subject] {
		next.Version, next.Readable, next.Floor = 0, 0, 0
	}
	for _, v := range m.from.Versions(subject, All) {
		if ours := m.local.versions.get(v.key()); ours != nil && ours.ID == v.ID {
			next.Version = max(next.Version, v.Number)
		} else if m.local.Schema(v.ID) != nil {
			next.Readable = max(next.Readable, v.Number)
		}
	}
	if next.Version > next.Floor { // the source continues in this range, so the next failover can lose its numbers
		next.Floor = 0
	}
	if next != *mark {
		m.write(Key{Kind: KindCopy, Subject: subject}.record(next))
	}
}

// insert writes a version, and the source's schema with its ID if that is missing. The extra records are in the same batch.
func (m *merger) insert(v *Version, extra ...coordinator.Record) (conflict string) {
	if m.local.Schema(v.ID) != nil {
		m.write(append(extra, v.record())...)
		return ""
	}
	theirs := m.from.SchemaOf(v)
	for _, r := range theirs.References {
		if !theirs.Unparsed {
			m.supply(r)
		}
		// The references of an unparsed schema may be missing, or form a cycle.
		if m.local.versions.get(r.key()) == nil && !theirs.Unparsed || m.leadsElsewhere(r) {
			return unresolved(r)
		}
	}
	m.write(append(m.withCounter(v.ID, theirs.record(), v.record()), extra...)...)
	return ""
}

// withCounter completes the records that assign an ID.
func (m *merger) withCounter(id int32, records ...coordinator.Record) []coordinator.Record {
	if id > m.local.lastID {
		records = append(records, Key{Kind: KindCounter}.record(counterValue{LastID: id}))
	}
	return records
}

// addRetired records the IDs that the source has deleted permanently before they were copied. After a cutover, they would otherwise
// look like schemas of _schemas or of a backup that are yet to be copied.
func (m *merger) addRetired() {
	if !m.Claim(Global).Follows() {
		return
	}
	for theirs := range m.from.Retired() {
		lacks := !m.More && m.local.Assigned(theirs.ID) == nil && m.from.Assigned(theirs.ID) != nil // which omits reservations
		if lacks && (m.Objection == nil || m.Objection(m.from, "", theirs) == "") {
			retired := *theirs
			retired.ByMirror = true
			m.write(m.withCounter(retired.ID, retired.record())...)
		}
	}
}
