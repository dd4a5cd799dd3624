package state

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/schema"
)

// maxMergeBytes is the size at which the records of a merge continue in another batch.
const maxMergeBytes = 1 << 20

// Claim is which cluster's applications use a subject, as far as the topics show.
type Claim int

// The claims.
const (
	// Unclaimed subjects follow the source, unless they have a separate history here.
	Unclaimed Claim = iota
	// SourceClaim is for the subjects of a read-only copy of a topic. They follow the source.
	SourceClaim
	// SharedClaim is for subjects that both clusters may use. They only gain what the source adds.
	SharedClaim
	// LocalClaim is for the subjects of a writable topic. They only gain versions that the source's schemas reference,
	// unless the source has an alias of the subject with another claim.
	LocalClaim
)

// Follows reports whether a subject that is marked as a copy is still read-only.
func (c Claim) Follows() bool { return c == Unclaimed || c == SourceClaim }

// MergeOptions describe the relation between two registries.
type MergeOptions struct {
	Pair
	Claim func(subject string) Claim
	// Failback means that the source has taken over from this cluster, so the subjects that it has copied from here are its own.
	Failback bool
	// BuiltIn means that the source's state comes from Chronik's registry, not from a translation.
	BuiltIn bool
	// KeepsIDs reports whether the records of a topic here may need the IDs of a subject that follows the source. A permanent
	// deletion then only displaces the version. It may be nil.
	KeepsIDs func(subject string) bool
	// OfOtherTopic reports whether a subject belongs to a topic here that does not come from the source. It may be nil.
	OfOtherTopic func(subject string) bool
	// Replaced reports whether neither a mirror nor a topic here refers to a former source. It may be nil.
	Replaced func(cluster string) bool
	// Objection protects the IDs that this cluster uses, but that its registry has not copied yet. It may be nil.
	Objection Objection
}

// Objection returns why a source's schema cannot get its ID here, or "".
type Objection func(from *State, subject string, copied *Schema) string

// Merge has the records that bring a registry closer to its source. No ID changes its meaning, and none becomes unreadable
// unless the source has deleted it permanently.
type Merge struct {
	Records []coordinator.Record
	// More means that another merge must follow, and that the fields below are incomplete.
	More bool
	// Subjects and Versions count what follows the source.
	Subjects, Versions int
	// Conflicts describe the source's IDs that cannot be read here, and Notes the other differences.
	Conflicts, Notes []string
	// Changes describes the local versions that Records take out of their subjects, the deleted ones that they revive, and
	// the settings that they replace. It also has the versions that only a reference keeps in place, and the subjects that a
	// failback keeps.
	Changes []string
}

type merger struct {
	Merge
	MergeOptions
	local, from *State // local includes Records
	follows     map[string]bool
	diverged    map[string]bool   // the subjects that the source's new versions cannot join
	needed      map[*Version]bool // the source's versions that a copied schema references
	objections  map[*Version]string
	bytes       int
	err         error
}

// Merge compares the registry with a source's. It may take long, and its records apply only to s.
func (s *State) Merge(from *State, o MergeOptions) (*Merge, error) {
	if from.verify() != nil {
		return nil, fmt.Errorf("the source's %s has lost records; run 'chronik-server cluster status' there", Topic)
	}
	source := *from
	source.level = s.level // the records lack the startup level, so operators set the same one in both clusters
	m := &merger{
		MergeOptions: o, local: s, from: &source,
		follows: map[string]bool{}, diverged: map[string]bool{}, needed: map[*Version]bool{}, objections: map[*Version]string{},
	}
	m.write(Key{Kind: KindSource, Subject: o.Source}.replace(s.sources.get(o.Source), &sourceValue{
		IDFloor: s.floorFor(o.Pair, from), Unused: s.unusedBy(o.Source, from), BuiltIn: s.HasMergedBuiltIn(o.Source) || o.BuiltIn && from.HasVersions(),
		Withheld: cmp.Or(s.sources.get(o.Source), &sourceValue{}).Withheld,
	})...)
	subjects := m.subjects()
	for _, subject := range subjects {
		m.mark(subject, m.shouldFollow(subject))
		m.diverged[subject] = !m.follows[subject] && slices.ContainsFunc(m.local.Versions(subject, All), m.isSeparate)
	}
	referenced := m.removeVersions()
	m.hideSkipped(referenced)
	m.addVersions()
	m.noteReused()
	for _, subject := range subjects {
		m.mergeSettings(s, subject)
		m.review(subject)
		m.recordCopied(subject)
	}
	m.noteReferenced(referenced)
	m.resolveUnparsed()
	m.addRetired()
	m.recordWithheld()
	m.noteDeleted()
	m.noteLocal()
	m.noteRetired()
	m.noteDisplaced() // last, because these notes accumulate with each drill, and a status shows only the first notes
	return &m.Merge, m.err
}

// write adds records that belong into one batch, unless the batch is full.
func (m *merger) write(records ...coordinator.Record) {
	if len(records) == 0 || m.err != nil {
		return
	}
	if m.bytes >= maxMergeBytes {
		m.More = true
		return
	}
	next, err := m.local.Apply(records...)
	if err != nil {
		m.err = err
		return
	}
	m.local, m.Records = next, append(m.Records, records...)
	for _, r := range records {
		m.bytes += len(r.Key) + len(r.Value)
	}
}

// replace returns the record that changes the value of a key, if any. Both values are pointers, which are nil for no value.
func (k Key) replace(old, wanted any) []coordinator.Record {
	switch record := k.record(wanted); {
	case bytes.Equal(record.Value, k.record(old).Value):
		return nil
	case string(record.Value) == "null":
		return []coordinator.Record{k.tombstone()}
	default:
		return []coordinator.Record{record}
	}
}

// subjects returns the subjects that the source has or had, and Global.
func (m *merger) subjects() []string {
	names := slices.AppendSeq(append(m.from.ConfiguredSubjects(), Global), m.from.Subjects("", All))
	for mark := range m.local.copies.under("") {
		if mark.Source == m.Source {
			names = append(names, mark.subject)
		}
	}
	return slices.DeleteFunc(sortedSet(names), isPlaceholder)
}

// isPlaceholder reports whether a subject is never copied, because the source may give its ID to another schema.
func isPlaceholder(subject string) bool { return subject == schema.PlaceholderSubject }

func (s *State) has(subject string) bool {
	return subject == Global || s.subjects.get(subject) != nil || s.configs.get(subject) != nil || s.modes.get(subject) != nil
}

// shouldFollow reports whether the source decides the versions and the settings of a subject.
func (m *merger) shouldFollow(subject string) bool {
	claim, origin := m.Claim(subject), m.local.CopiedFrom(subject)
	returned := m.from.CopiedFrom(subject) == m.Cluster
	switch {
	case !claim.Follows() || slices.ContainsFunc(m.from.Versions(subject, All), m.hasTwoMeanings):
		return false
	case m.isMissing(subject) && !m.from.has(subject):
		return false
	case claim == SourceClaim || returned && m.Failback:
		return true
	case returned: // the clusters mirror each other, and one of them must accept changes
		return origin == m.Source && m.Cluster < m.Source
	case origin == m.Source:
		return true
	case origin != "" && (m.Replaced == nil || !m.Replaced(origin)):
		return false
	}
	return m.hasReappeared(subject) || m.isEarlierCopy(subject) || m.wasRepeated(subject)
}

// wasRepeated reports whether both clusters have created a subject with the same versions and settings, but with separate IDs.
// In a failback, one such version suffices if the source references it. Otherwise no preview has shown the change, and applications
// here may own the subject, so it follows only without a loss, and only if the source's schemas depend on it.
func (m *merger) wasRepeated(subject string) bool {
	ours := m.local.Versions(subject, All)
	isReferenced := func(v *Version) bool { return m.from.isReferenced(subject, v.Number) }
	if m.Failback && slices.ContainsFunc(ours, func(v *Version) bool { return isReferenced(v) && m.twin(v) != nil }) {
		return true
	}
	return len(ours) > 0 && m.sameConfig(subject) && !slices.ContainsFunc(ours, func(v *Version) bool { return m.twin(v) == nil }) &&
		(m.Failback || slices.ContainsFunc(m.from.Versions(subject, All), isReferenced))
}

// isMissing reports whether an earlier merge has kept a copy that the source no longer had.
func (m *merger) isMissing(subject string) bool {
	mark := m.local.copies.get(subject)
	return mark != nil && mark.Source == m.Source && mark.Missing
}

// hasReappeared reports whether a missing subject has versions in the source again. A registration here removes its mark.
func (m *merger) hasReappeared(subject string) bool {
	return m.isMissing(subject) && m.from.subjects.get(subject) != nil
}

// isEarlierCopy reports whether following the source would replace nothing that was registered or configured here.
func (m *merger) isEarlierCopy(subject string) bool {
	if subject == Global {
		for name := range m.local.Subjects("", All) {
			if !m.from.has(Undisplaced(name)) {
				return false
			}
		}
	}
	return !m.diverges(subject) && (m.local.configs.get(subject) == nil || m.sameConfig(subject))
}

func (m *merger) mark(subject string, follows bool) {
	m.follows[subject] = follows
	key, origin := Key{Kind: KindCopy, Subject: subject}, m.local.CopiedFrom(subject)
	switch settings := m.copiedSettings(subject); {
	case follows && origin != m.Source:
		m.write(key.record(copyValue{Source: m.Source, settingMarks: settings}))
	case follows || origin != m.Source:
	case !m.Claim(subject).Follows() && (m.OfOtherTopic == nil || !m.OfOtherTopic(subject)): // the cutover may be undone
	case settings.any():
		m.write(key.record(copyValue{Source: m.Source, Local: true, settingMarks: settings}))
	default:
		m.write(key.tombstone())
	}
}

func (m *merger) sameConfig(subject string) bool {
	ours, _ := m.local.OwnConfig(subject)
	theirs, _ := m.from.OwnConfig(subject)
	// If neither side sets a level, any difference is in the global settings.
	unset := &Config{}
	if cmp.Or(m.local.configs.get(subject), unset).Level == cmp.Or(m.from.configs.get(subject), unset).Level {
		ours.Level = theirs.Level
	}
	return len(Key{}.replace(ours, theirs)) == 0
}

// isLost reports whether the source lacks a subject that has versions here.
func (m *merger) isLost(subject string) bool {
	return !m.from.has(subject) && m.local.subjects.get(subject) != nil
}

// copiedSettings returns which settings of a subject are copies whose deletion the mirror has not read. If the source lacks such a
// setting, it may have lost it with its disks or its topic, in a restore, or in an unclean election.
func (m *merger) copiedSettings(subject string) settingMarks {
	var marked settingMarks
	if mark := m.local.copies.get(subject); mark != nil && mark.Source == m.Source {
		marked = mark.settingMarks
	}
	// If the source has marked a setting as a copy from here, it has deleted that setting since, even if compaction hides that.
	var returned settingMarks
	if mark := m.from.copies.get(subject); mark != nil && mark.Source == m.Cluster {
		returned = mark.settingMarks
	}
	isCopy := func(kind Kind) bool {
		k := Key{Kind: kind, Subject: subject}
		if m.from.hasSetting(k) {
			return m.local.hasSetting(k) && (m.follows[subject] || marked.has(kind))
		}
		return m.local.hasSetting(k) && marked.has(kind) && !m.from.hasUnset(k) && !returned.has(kind)
	}
	return settingMarks{Config: isCopy(KindConfig), Mode: subject != Global && isCopy(KindMode)}
}

// mergeSettings copies the settings of a subject. The global mode stays local, because operators set it to freeze the source.
func (m *merger) mergeSettings(before *State, subject string) {
	if m.isLost(subject) || !m.follows[subject] {
		return
	}
	// schema copy writes a subject's settings after its versions, and a failover can come in between.
	pending := m.from.isImporting(subject) && m.from.configs.get(subject) == nil
	if !pending && m.local.checkAlias(subject, m.from.Config(subject).Alias, true) == nil { // other registries let an alias redirect references
		m.replaceSetting(before, Key{Kind: KindConfig, Subject: subject}, "configuration", m.local.configs.get(subject), m.from.configs.get(subject))
	}
	if subject != Global {
		m.replaceSetting(before, Key{Kind: KindMode, Subject: subject}, "mode", m.local.modes.get(subject), m.from.modes.get(subject))
	}
}

// adoption returns the records that accompany a version of a shared subject. The mark keeps a version that is deleted here from
// returning. A new subject gets its settings in the same batch, because no later merge changes them.
func (m *merger) adoption(v *Version) (records []coordinator.Record) {
	subject := v.Subject
	if m.Claim(subject) != SharedClaim {
		return nil
	}
	if m.local.CopiedFrom(subject) == "" && m.from.CopiedFrom(subject) != m.Cluster && m.isEarlierCopy(subject) {
		mark := *cmp.Or(m.markOf(subject), &copyValue{Source: m.Source})
		mark.Local = false
		records = append(records, Key{Kind: KindCopy, Subject: subject}.record(mark))
	}
	if m.local.has(subject) {
		return records
	}
	if config := m.from.configs.get(subject); config != nil && m.local.checkAlias(subject, config.Alias, true) == nil {
		records = append(records, Key{Kind: KindConfig, Subject: subject}.record(config))
	}
	if mode := m.from.modes.get(subject); mode != nil && mode.Mode != Import { // the end of the import would not be copied
		records = append(records, Key{Kind: KindMode, Subject: subject}.record(mode))
	}
	return records
}

// replaceSetting writes the result of Key.replace, and describes the change unless the subject is new here.
func (m *merger) replaceSetting(before *State, k Key, name string, old, wanted any) {
	records := k.replace(old, wanted)
	if len(records) == 0 {
		return
	}
	setting := fmt.Sprintf("%s of subject %q", name, k.Subject)
	if k.Subject == Global {
		setting = "global " + name
	}
	if records[0].Value == nil && m.copiedSettings(k.Subject).has(k.Kind) {
		m.Notes = append(m.Notes, fmt.Sprintf("the source no longer has the %s, which is kept here because it may be lost; "+
			"set it in the source again, and then delete it there if it is not needed", setting))
		return
	}
	m.write(records...)
	if !m.More && before.has(k.Subject) {
		m.Changes = append(m.Changes, fmt.Sprintf("the %s changes from %s to %s", setting, k.settingText(old), k.settingText(wanted)))
	}
}

func (k Key) settingText(value any) string {
	if text := string(k.record(value).Value); text != "null" {
		return text
	}
	return "the default"
}

// review counts a subject or notes how it differs, and releases it if the source no longer has it.
func (m *merger) review(subject string) {
	ours, theirs := m.local.Versions(subject, All), m.from.Versions(subject, All)
	equal := slices.EqualFunc(ours, theirs, func(a, b *Version) bool {
		return a.Number == b.Number && a.ID == b.ID && a.Deleted == b.Deleted
	})
	switch {
	case !m.from.has(subject):
		m.release(subject, ours)
	case m.Claim(subject) == LocalClaim:
	case len(ours) == 0 && slices.ContainsFunc(theirs, m.isWithheld): // a conflict explains it
	case subject == Global && !m.sameConfig(Global):
		m.Notes = append(m.Notes, "the global settings differ from the source's, and are kept")
	case !equal || !m.sameConfig(subject) && !m.keepsLostConfig(subject):
		text := fmt.Sprintf("subject %q differs from the source's, and keeps its local versions and settings", subject)
		if m.follows[subject] {
			text = fmt.Sprintf("subject %q follows the source, but differs from it, such as in a version that is kept for a reference", subject)
		}
		m.Notes = append(m.Notes, text)
		if m.Failback && !m.More && !m.follows[subject] && m.Claim(subject).Follows() {
			m.Changes = append(m.Changes, text+"; schemas that reference the other cluster's versions cannot be copied")
		}
	case m.follows[subject] && len(ours) > 0:
		m.Subjects++
		m.Versions += len(ours)
	}
}

// keepsLostConfig reports whether a subject follows the source, except for a configuration that replaceSetting has kept and noted.
func (m *merger) keepsLostConfig(subject string) bool {
	return m.follows[subject] && m.from.configs.get(subject) == nil && m.copiedSettings(subject).Config
}

// release makes a subject writable that the source no longer has. After compaction, a permanent deletion looks like a loss, so
// the operator decides about the versions that remain.
func (m *merger) release(subject string, remaining []*Version) {
	key := Key{Kind: KindCopy, Subject: subject}
	if !m.follows[subject] && !m.isMissing(subject) {
		return
	}
	if len(remaining) == 0 {
		if !m.copiedSettings(subject).any() { // otherwise its settings wait for their deletion
			m.write(key.tombstone())
		}
		return
	}
	if m.follows[subject] {
		m.write(key.record(copyValue{Source: m.Source, Missing: true, settingMarks: m.copiedSettings(subject)}))
	}
	if m.BuiltIn && slices.ContainsFunc(remaining, func(v *Version) bool { return v.Copied }) {
		m.Notes = append(m.Notes, fmt.Sprintf("the source's built-in registry lacks subject %q, which is from another registry and is kept here; "+
			"unless it was deleted on purpose, run 'chronik-server schema copy --from-topic' in the source", subject))
		return
	}
	m.Notes = append(m.Notes, fmt.Sprintf("the source no longer has subject %q, which is kept here; if it was deleted on purpose, "+
		"delete it permanently here too", subject))
}

func (m *merger) noteDisplaced() {
	for subject := range m.local.Subjects("", Live) {
		origin := Undisplaced(subject)
		isMissing := func(v *Version) bool { return first(m.local.uses.under(number(v.ID)+name(origin))) == nil }
		switch {
		case origin == subject:
		case slices.ContainsFunc(m.local.Versions(subject, All), isMissing):
			m.Notes = append(m.Notes, fmt.Sprintf("subject %q keeps a version of %q that only one cluster had", subject, origin))
		default:
			m.Notes = append(m.Notes, fmt.Sprintf("subject %q is no longer needed here, because %q has its ID", subject, origin))
		}
	}
}

// noteReused notes the IDs that the source has deleted permanently, and that have another schema here. They are no conflicts,
// because such a deletion is also how an operator resolves one.
func (m *merger) noteReused() {
	var ids []int32
	for theirs := range m.from.Retired() {
		if ours := m.local.Schema(theirs.ID); ours != nil && m.from.Assigned(theirs.ID) != nil && !sameSchema(ours, theirs) {
			ids = append(ids, theirs.ID)
		}
	}
	if len(ids) == 0 {
		return
	}
	which := fmt.Sprintf("ID %d, which has another schema", ids[0])
	if len(ids) > 1 {
		which = fmt.Sprintf("%d IDs from %d to %d, which have other schemas", len(ids), ids[0], ids[len(ids)-1])
	}
	m.Notes = append(m.Notes, "the source has permanently deleted "+which+" here; mirrored records with such an ID decode with the wrong schema")
}

// noteRetired notes the IDs that were deleted here, although the records of mirrored topics may have them.
func (m *merger) noteRetired() {
	for ours := range m.local.schemas.under("") {
		if ours.Retired == "" || ours.ByMirror || !sameSchema(ours, m.from.Schema(ours.ID)) {
			continue
		}
		for v := range m.from.Uses(ours.ID) {
			if m.Claim(v.Subject) != LocalClaim && !isPlaceholder(v.Subject) {
				m.Notes = append(m.Notes, fmt.Sprintf("ID %d was deleted permanently here, but the source has it as version %d of subject %q; "+
					"if mirrored records use it, import that version into an unused subject here", v.ID, v.Number, v.Subject))
				break
			}
		}
	}
}

// noteDeleted notes the subjects that the source has copied from here, and deleted after its cutover. They are kept,
// because the records that a failback has saved may need them.
func (m *merger) noteDeleted() {
	for mark := range m.from.copies.under("") {
		if m.isDeletedAfterCutover(mark.subject) {
			text := fmt.Sprintf("the source has deleted subject %q after its cutover; delete it here too, or it returns", mark.subject)
			if m.Claim(mark.subject) == LocalClaim {
				text = fmt.Sprintf("the source has deleted subject %q after its cutover, but the records of its topic here need it; "+
					"delete it only after that topic", mark.subject)
			}
			m.Notes = append(m.Notes, text)
			if !m.More { // a preview collects the changes of all batches
				m.Changes = append(m.Changes, text)
			}
		}
	}
}

func (m *merger) isDeletedAfterCutover(subject string) bool {
	deleted := func(v *Version) bool { return sameSchema(m.local.SchemaOf(v), m.from.Assigned(v.ID)) }
	mark := m.from.copies.get(subject)
	return mark != nil && mark.Source == m.Cluster && !mark.Local && !m.from.has(subject) &&
		slices.ContainsFunc(m.local.Versions(subject, All), deleted)
}

// noteLocal names the subjects that only this cluster has after a failback. Nothing shows whether they remain from a drill or from
// the time before the failover, or belong to applications that stay here, so the operator decides.
func (m *merger) noteLocal() {
	if !m.Failback || m.More {
		return
	}
	names := sortedSet(slices.AppendSeq(m.local.ConfiguredSubjects(), m.local.Subjects("", All)))
	names = slices.DeleteFunc(names, func(subject string) bool {
		return m.from.has(subject) || !m.Claim(subject).Follows() || m.local.CopiedFrom(subject) != "" ||
			Undisplaced(subject) != subject || isPlaceholder(subject) || m.isDeletedAfterCutover(subject)
	})
	m.Changes = append(m.Changes, describeLocal(names)...)
	m.Notes = append(m.Notes, describeLocal(slices.DeleteFunc(names, m.isMissing))...)
}

// describeLocal returns at most one line, so that a cluster with many separate subjects still shows its other notes.
func describeLocal(subjects []string) []string {
	const advice = "; register in the other cluster what its applications need, and delete here what remains of a drill"
	switch len(subjects) {
	case 0:
		return nil
	case 1:
		return []string{"subject " + someSubjects(subjects) + " exists only here, and is kept" + advice}
	}
	return []string{fmt.Sprintf("%d subjects exist only here, and are kept: %s%s", len(subjects), someSubjects(subjects), advice)}
}

// someSubjects lists the first subjects for a note.
func someSubjects(subjects []string) string {
	const maxNames = 5
	var names []string
	for _, subject := range subjects[:min(len(subjects), maxNames)] {
		names = append(names, fmt.Sprintf("%.100q", subject))
	}
	if len(subjects) > maxNames {
		names = append(names, "...")
	}
	return strings.Join(names, ", ")
}
