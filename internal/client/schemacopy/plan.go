package schemacopy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/client/subjects"
	"github.com/chronik-stream/chronik/internal/schema"
)

// Plan holds the writes that give a destination the content of a source. It never removes a version or a setting that
// only the destination has, except that it soft-deletes a version that the source has replaced.
type Plan struct {
	// Imports are the missing versions, each after those that it references.
	Imports []subjects.Entry
	// Deletions are the versions to soft-delete, each before those that it references.
	Deletions []subjects.Entry
	// Settings are the subjects whose configuration or mode changes. They may include Global.
	Settings []Setting
	// ReservedID, unless it is 0, is an ID that the source has deleted permanently, or may still assign. The destination must
	// assign higher ones.
	ReservedID int
	// RetiredIDs are the IDs that the source has deleted permanently, and that the destination has never assigned.
	RetiredIDs []int
	// Unchanged counts the versions that the destination already has.
	Unchanged int
	// Conflicts explain why the plan cannot be applied.
	Conflicts []string
	// Omitted explains the subjects and versions that are not copied. Apply adds those that the destination has rejected.
	Omitted []error
	// Skipped lists the source's subjects in named contexts.
	Skipped []string
	// Warnings describe what arrives incompletely. Apply adds the settings that the destination has rejected.
	Warnings []string
	// FlushWarnings, unless it is nil, is called by Apply if the operator needs the Warnings even after an interruption.
	FlushWarnings func()

	from, to    *snapshot
	conflicting map[string]bool // the subjects that have conflicts
	absent      map[key]bool    // the versions of the source that the destination will not have
	differing   map[key]bool    // the versions that have another schema in the destination, also through a reference
	reusesIDs   bool            // an ID has another schema in the destination
}

// Setting is a change of the settings of a subject.
type Setting struct {
	Subject string          `json:"subject"`
	Config  subjects.Config `json:"config,omitempty"` // only the settings that change
	Mode    string          `json:"mode,omitempty"`   // the new mode, if it changes
}

// unpagedLimit is where some registries cut the list of subjects, although they support no offset.
const unpagedLimit = 1000

// SourceError means that Prepare cannot read the subjects of the source.
type SourceError struct{ error }

func (e SourceError) Unwrap() error { return e.error }

// Prepare reads both registries, and writes nothing.
func Prepare(ctx context.Context, source, destination *subjects.Client) (*Plan, error) {
	from, err := read(ctx, source)
	if unreadable, ok := errors.AsType[*subjectError](err); ok && isRejection(unreadable) {
		return nil, fmt.Errorf("%v; copy from the source's topic with --from-topic instead", err) // its status needs no other remedy
	}
	if err != nil {
		return nil, SourceError{err}
	}
	err = source.CheckQueries(ctx)
	if errors.Is(err, subjects.ErrQueryDropped) {
		from.warnf("not copying soft-deleted versions and aliases: %v, and repeat the copy", err)
	} else if err != nil {
		return nil, SourceError{err}
	}
	if err := from.warnOfMissingPaths(ctx, source); err != nil {
		return nil, SourceError{err}
	}
	if len(from.names) == unpagedLimit {
		from.warnf("the source lists exactly %d subjects; if that is its limit, as in Apicurio Registry, raise it, and repeat the copy", unpagedLimit)
	}
	if err := from.warnOfHiddenSubjects(ctx, source); err != nil {
		return nil, SourceError{err}
	}
	if err := from.readReferenced(ctx, source); err != nil {
		return nil, err
	}
	if err := from.omitUnserved(ctx, source); err != nil {
		return nil, err
	}
	if err := from.readForeign(ctx, source); err != nil {
		return nil, err
	}
	if err := from.readInheritance(ctx, source); err != nil {
		return nil, err
	}
	if err := from.omitDuplicates(ctx, source); err != nil {
		return nil, err
	}
	if len(from.retired) > 0 {
		if from.retiredRecords, err = source.RetiredRecords(ctx); err != nil {
			return nil, fmt.Errorf("cannot read the permanently deleted IDs of the registry at %s: %w", source.Host(), err)
		}
	}
	from.idFloor, from.hidesInheritance, err = source.IDFloor(ctx)
	if err != nil { // it depends on another topic, whose outage must not prevent a recovery
		from.warnf("cannot read the source's next ID, so the reserved IDs may not cover it: %v; if the source stays in use, repeat the copy", err)
	}
	from.repeatsMode = from.retired == nil && from.hasOneMode()
	if from.repeatsMode && from.subjects[subjects.Global].mode == subjects.ReadOnlyOverride {
		from.warnf("not copying the modes of subjects, because the source's global mode READONLY_OVERRIDE hides them; " +
			"if some subjects must stay read-only, set the source's global mode to READONLY, and repeat the copy")
	}
	isKarapace, err := from.isKarapace(ctx, source)
	if err != nil {
		return nil, fmt.Errorf("cannot identify the registry at %s: %w", source.Host(), err)
	}
	if isKarapace {
		from.dropInheritedModes()
	}
	from.warnOfUnlistedIDs(ctx, source, isKarapace)
	from.warnOfAssociations(ctx, source)
	from.warnOfWritableSubjects()
	p, err := prepare(ctx, from, func(int) bool { return isKarapace }, destination)
	if err != nil {
		return nil, err
	}
	p.warnOfStaleSettings()
	p.warnOfOwnSource(ctx, destination, "--from", source.ClusterID)
	return p, nil
}

func prepare(ctx context.Context, from *snapshot, byKarapace func(id int) bool, destination *subjects.Client) (*Plan, error) {
	from.restoreModes()
	to, err := readDestination(ctx, destination, from)
	if err != nil {
		return nil, err
	}
	if from.idFloor > from.maxID { // both may continue above the same foreign IDs
		to.idFloor, _, err = destination.IDFloor(ctx)
		if err != nil {
			from.warnf("cannot read the destination's next ID, which may be that of the source: %v; if the source stays in use, repeat the copy", err)
		}
	}
	if to.retired != nil { // in Confluent, a subject with other settings inherits no level
		from.guessInheritance(to)
		from.dropInheritedLevels()
	}
	if leavesChronik(from, to) {
		from.spellOutInheritance()
		from.warnOfUnnormalized()
		from.warnOfCoerced()
	}
	from.warnOfHoles(to)
	from.pinReferences(to)
	if to.retired != nil {
		byKarapace = from.keepFormsOfConfluent(to, byKarapace)
	}
	from.adaptKarapace(byKarapace)
	from.warnOfShiftedIndexes(to)
	if to.retired != nil {
		from.warnOfKeys(byKarapace)
	}
	if to.retired != nil && from.retired == nil {
		from.replaceEntries(byKarapace)
		from.keepSpellings(to)
		from.withholdNormalization()
	}
	from.omitted = append(from.omitted, from.omitDroppedRules(to)...)
	if from.fromTopic {
		if err := from.keepChanges(ctx, destination, to); err != nil {
			return nil, err
		}
	}
	from.keepSettingsOfUsed(to)
	p := newPlan(from, to)
	p.warnOfStaleVersions()
	p.warnOfFullSubjects()
	err = p.checkRelease(ctx, destination)
	if errors.Is(err, errOldDestination) {
		return nil, fmt.Errorf("%w; upgrade all nodes, run 'chronik-server cluster upgrade', and repeat the copy", err)
	}
	return p, err
}

func newPlan(from, to *snapshot) *Plan {
	p := &Plan{from: from, to: to, Skipped: from.skipped, Warnings: slices.Clone(from.warnings), Omitted: slices.Clone(from.omitted)}
	p.conflicting, p.absent, p.differing = map[string]bool{}, map[key]bool{}, map[key]bool{}
	for _, k := range from.removed {
		p.absent[k] = true
	}
	byID, byGUID := map[int]subjects.Entry{}, map[string]subjects.Entry{}
	for _, v := range to.ordered() {
		if v.Subject != placeholder { // Apply removes it first
			byID[v.ID], byGUID[v.GUID] = v, v
		}
	}
	highest, replaced := to.maxID, replacedVersions(from, to)
	for _, v := range from.ordered() {
		highest = max(highest, v.ID)
		if other, taken := byID[v.ID]; taken && !p.reusesIDs {
			p.reusesIDs = !sameContent(from, v, to, other)
		}
		p.Deletions = append(p.Deletions, replaced[keyOf(v)]...)
		if existing, ok := to.versions[keyOf(v)]; ok {
			p.compare(v, existing)
		} else {
			p.add(v, byID, byGUID)
		}
	}
	p.checkOrder()
	slices.Reverse(p.Deletions)
	p.reserve(highest)
	p.planRetired(byID)
	p.warnOfServedRetired(byID)
	referrers := to.referrers()
	for _, name := range append([]string{subjects.Global}, from.names...) {
		p.compareSettings(name, referrers[name])
	}
	p.omitConflicting()
	p.checkSuppliedReferences()
	p.Imports = slices.DeleteFunc(p.Imports, p.omitDependent)
	for _, v := range p.Imports {
		switch parsed, err := p.parseImport(v); {
		case err != nil:
			p.Warnings = append(p.Warnings, fmt.Sprintf("%v (ID %d) is copied as unparsed text: %v", keyOf(v), v.ID, err))
		case parsed.BlurredName() != "":
			p.Warnings = append(p.Warnings, describeBlurred(v, parsed.BlurredName()))
		case schema.Type(v.Type) == schema.Protobuf && parsed.Protobuf().Redefinition() != nil:
			p.Warnings = append(p.Warnings, fmt.Sprintf("%v (ID %d) decodes only in Java: %v", keyOf(v), v.ID, parsed.Protobuf().Redefinition()))
		}
	}
	p.omitShadowed()
	if leavesChronik(from, to) {
		p.adaptEmptyMetadata()
		p.adaptProtobuf()
	}
	if mode := to.subjects[subjects.Global].mode; !p.isAllowedIn(mode) {
		p.Conflicts = append(p.Conflicts, "the destination is in the mode "+mode)
	}
	return p
}

func (p *Plan) warnOfFullSubjects() {
	for _, name := range p.from.names {
		if count := len(p.from.subjects[name].versions); count >= schema.MaxVersions && p.to.retired != nil {
			p.Warnings = append(p.Warnings, fmt.Sprintf("%s has %d versions, including soft-deleted ones, so the destination accepts no new ones; "+
				"permanently delete those that no record needs, until fewer than %d remain", describe(name), count, schema.MaxVersions))
		}
	}
}

// checkOrder keeps a source with another history from adding a version below the destination's latest, which may be older.
func (p *Plan) checkOrder() {
	if !p.reusesIDs {
		return
	}
	for _, v := range p.Imports {
		isLater := func(existing subjects.Entry) bool { return !existing.Deleted && existing.Number > v.Number }
		if !v.Deleted && !p.conflicting[v.Subject] && slices.ContainsFunc(p.to.subjects[v.Subject].versions, isLater) {
			p.conflictf(v.Subject, "%v would precede the destination's latest version, but may be newer, because the source has "+
				"assigned IDs again", keyOf(v))
		}
	}
}

// omitConflicting leaves the subjects with conflicts as they are. If an interrupted copy has left one in the mode IMPORT, that mode
// shows a later copy that the subject lacks its settings, so only the operator ends it. That also applies to a subject that the source lacks.
func (p *Plan) omitConflicting() {
	for _, name := range slices.Sorted(maps.Keys(p.conflicting)) {
		p.omit(name)
	}
	isIncluded := func(name string) bool { return len(p.from.subjects[name].versions) > 0 }
	isGlobal := func(s Setting) bool { return s.Subject == subjects.Global }
	if len(p.conflicting) > 0 && !slices.ContainsFunc(p.from.names, isIncluded) && slices.ContainsFunc(p.Settings, isGlobal) {
		p.Settings = slices.DeleteFunc(p.Settings, isGlobal)
		p.Warnings = append(p.Warnings, "not copying the global settings, because every subject has a conflict; check the source and --to")
	}
	for _, name := range p.to.names {
		_, included := p.from.subjects[name]
		isReservation := name == placeholder || name == schema.ReservedSubject // reserveID ends their mode
		if p.to.subjects[name].mode == subjects.Import && !included && !isReservation {
			p.Warnings = append(p.Warnings, fmt.Sprintf("%s stays in the mode IMPORT, and rejects registrations until a copy includes it; "+
				"to accept them earlier, run 'chronik-server schema config SUBJECT --mode READWRITE'", describe(name)))
		}
	}
}

// reserve sets ReservedID, unless the destination gets a higher ID anyway. It leaves the source room, because nothing proves
// that the source has stopped, and its producers write to the same topics.
func (p *Plan) reserve(highest int) {
	from, to := p.from, p.to
	room := schema.RoomAbove(int32(from.maxID))
	if from.retired != nil { // Chronik continues at that very ID once it has the topic of another registry
		room = schema.RoomAbove(room)
	}
	// A source that continues far enough above has left room. It may watch the destination's topic, and evade each reservation.
	if int32(from.idFloor) < schema.RoomAbove(max(room, int32(highest), int32(to.idFloor))) {
		room = max(room, schema.RoomAbove(int32(from.idFloor)))
	}
	reserved := int(room)
	switch {
	case reserved <= highest:
		return
	case len(p.Imports) > 0:
	case from.retired == nil && to.retired == nil:
		// A reservation would move the source to the IDs that a built-in registry beside it assigns.
		p.Warnings = append(p.Warnings, "the destination is not Chronik's registry and lacks no version, so it may be the source itself, "+
			"and gets no reserved IDs; to copy to Chronik, set --to to its URL from registry.listeners")
		return
	case p.hasReserved():
		return
	case from.endsInReservation && to.maxID > 0 && int(schema.RoomAbove(int32(to.maxID))) <= from.maxID:
		return // the source has left room for the destination, and copies in both directions must not use up the IDs
	case to.subjects[subjects.Global].mode == subjects.ReadOnlyOverride && from.maxID <= highest:
		p.Warnings = append(p.Warnings, "not reserving the source's next IDs, because the destination is in the mode READONLY_OVERRIDE; "+
			"before you make it writable, set the mode READONLY, and repeat the copy")
		return
	}
	p.ReservedID = reserved
}

// hasReserved reports whether an earlier copy has moved another product beyond all IDs of the source, which continues far above.
// Such a source watches or mirrors the destination's topic, so each further reservation would raise its highest ID again.
func (p *Plan) hasReserved() bool {
	const room = 10_000
	from, to := p.from, p.to
	if to.retired != nil || len(to.subjects[schema.ReservedSubject].versions) == 0 || from.idFloor-to.maxID < room {
		return false
	}
	return !slices.ContainsFunc(slices.Collect(maps.Keys(from.retired)), func(id int) bool { return id > to.maxID })
}

// Empty reports whether the plan has no writes.
func (p *Plan) Empty() bool { return p.ReservedID == 0 && !p.changesContent() }

func (p *Plan) changesContent() bool {
	return len(p.Imports)+len(p.Deletions)+len(p.Settings)+len(p.RetiredIDs) > 0
}

// isAllowedIn reports whether a global mode of the destination permits the plan. READONLY permits a reservation, which changes
// nothing that clients use, and whose subject has a separate mode.
func (p *Plan) isAllowedIn(mode string) bool {
	switch mode {
	case subjects.ReadOnly:
		return !p.changesContent()
	case subjects.ReadOnlyOverride:
		return p.Empty()
	}
	return true
}

// conflictf records a conflict. It stops the whole copy of a running registry, but only one subject of a topic.
func (p *Plan) conflictf(subject, format string, args ...any) {
	conflict := fmt.Sprintf(format, args...)
	if !p.from.fromTopic {
		p.Conflicts = append(p.Conflicts, conflict)
		return
	}
	p.conflicting[subject] = true
	p.Omitted = append(p.Omitted, fmt.Errorf("%s: %s", describe(subject), conflict))
}

// compare plans for a version that both registries have.
func (p *Plan) compare(v, existing subjects.Entry) {
	same := sameContent(p.from, v, p.to, existing)
	// Confluent lets a subject reuse a number that only soft-deleted versions reference. The destination then has the right schema.
	misled := !v.Deleted && slices.ContainsFunc(v.References, func(r subjects.Reference) bool {
		used, _ := p.from.referenced(r.Subject, r.Version)
		return p.differing[keyOf(used)]
	})
	p.differing[keyOf(v)] = !same || misled
	p.absent[keyOf(v)] = !same || misled || v.ID != existing.ID
	switch {
	case v.ID != existing.ID:
		p.conflictf(v.Subject, "%v has ID %d in the source, and ID %d in the destination", keyOf(v), v.ID, existing.ID)
	case !same:
		p.conflictf(v.Subject, "%v (ID %d) is a different schema in the destination", keyOf(v), v.ID)
	case misled:
		p.conflictf(v.Subject, "%v (ID %d) references a different schema in the destination", keyOf(v), v.ID)
	case p.differentGUIDs(v, existing):
		p.conflictf(v.Subject, "%v has GUID %s in the source, and GUID %s in the destination", keyOf(v), v.GUID, existing.GUID)
	case existing.Deleted && !v.Deleted && v.Subject != schema.ReservedSubject: // a mirror can miss the deletion of a reservation
		p.conflictf(v.Subject, "%v is soft-deleted in the destination, but not in the source", keyOf(v))
	case v.Deleted && !existing.Deleted && p.to.subjects[v.Subject].isAlias():
		p.conflictf(v.Subject, "%v cannot be soft-deleted, because its subject is an alias in the destination", keyOf(v))
	case v.Deleted && !existing.Deleted:
		p.Deletions = append(p.Deletions, v)
	default:
		p.Unchanged++
	}
}

// differentGUIDs ignores a GUID that importVersion may have replaced. It also ignores the GUIDs of other registries than Chronik,
// because Confluent derives them from its own format of the text, also in an import.
func (p *Plan) differentGUIDs(v, existing subjects.Entry) bool {
	return hasOtherGUID(v, existing) && p.to.retired != nil && !p.to.hasRetired(v.GUID)
}

func hasOtherGUID(v, existing subjects.Entry) bool {
	return v.GUID != "" && existing.GUID != "" && !strings.EqualFold(v.GUID, existing.GUID)
}

// add plans for a version that the destination lacks. The maps hold the destination's versions.
func (p *Plan) add(v subjects.Entry, byID map[int]subjects.Entry, byGUID map[string]subjects.Entry) {
	if other, taken := byID[v.ID]; taken && (!sameContent(p.from, v, p.to, other) || p.differentGUIDs(v, other)) {
		p.conflictf(v.Subject, "ID %d is %v in the source, but a different schema in the destination: %v", v.ID, keyOf(v), keyOf(other))
	}
	// keepChanges has removed the versions of a topic that match a retired ID.
	if guid, retired := p.to.retired[v.ID]; retired && (p.from.fromTopic || v.GUID != "" && !strings.EqualFold(guid, v.GUID)) {
		p.conflictf(v.Subject, "ID %d is %v in the source, but a permanently deleted schema in the destination", v.ID, keyOf(v))
	}
	if other, taken := byGUID[v.GUID]; taken && v.GUID != "" && other.ID != v.ID && !sameContent(p.from, v, p.to, other) {
		p.conflictf(v.Subject, "GUID %s is %v in the source, but a different schema in the destination: %v", v.GUID, keyOf(v), keyOf(other))
	}
	if p.to.subjects[v.Subject].isAlias() {
		p.conflictf(v.Subject, "%v cannot be imported, because its subject is an alias in the destination", keyOf(v))
	}
	p.Imports = append(p.Imports, v)
	if v.Deleted {
		p.Deletions = append(p.Deletions, v)
	}
}

// compareSettings plans the settings of a name. referrers are the versions of the destination that reference it.
func (p *Plan) compareSettings(name string, referrers []subjects.Entry) {
	source, destination := p.from.subjects[name], p.to.subjects[name]
	change := Setting{Subject: name, Config: maps.Clone(source.config)}
	maps.DeleteFunc(change.Config, func(setting string, value any) bool {
		existing, ok := destination.config[setting]
		return ok && sameValue(value, existing)
	})
	isLocal := func(v subjects.Entry) bool { return p.from.versions[keyOf(v)].ID == 0 }
	if source.isAlias() && slices.ContainsFunc(destination.versions, isLocal) {
		p.conflictf(name, "%s is an alias in the source, but has versions in the destination", describe(name))
	}
	if change.Config["alias"] != nil {
		p.checkAlias(name, referrers)
	}
	// The global mode is left alone, because it is how an operator freezes the source.
	if mode := p.finalMode(name); name != subjects.Global && (mode != destination.mode || destination.isUnfinished()) {
		change.Mode = cmp.Or(mode, Inherited)
	}
	if len(change.Config) > 0 || change.Mode != "" {
		p.Settings = append(p.Settings, change)
	}
}

// Inherited is the Mode of a Setting that removes a subject's own mode.
const Inherited = "inherited"

// finalMode returns the mode that a subject has after the copy, or "" if it has none.
func (p *Plan) finalMode(name string) string {
	mode, global := p.from.subjects[name].mode, p.from.subjects[subjects.Global].mode
	if mode != "" && (!p.from.repeatsMode || mode != global || mode != subjects.ReadWrite && mode != subjects.ReadOnlyOverride) {
		return mode
	}
	return p.to.subjects[name].ownMode()
}

// ordered returns all versions, each after those that it references, and otherwise in the order of subjects and numbers.
func (s *snapshot) ordered() (list []subjects.Entry) {
	next := map[string]int{} // by subject, the index of the first version that has not been visited
	var visit func(subject string, upTo int)
	visit = func(subject string, upTo int) {
		for versions := s.subjects[subject].versions; next[subject] < len(versions) && versions[next[subject]].Number <= upTo; {
			v := versions[next[subject]]
			next[subject]++
			for _, r := range v.References {
				if used, ok := s.referenced(r.Subject, r.Version); ok {
					visit(used.Subject, used.Number)
				}
			}
			list = append(list, v)
		}
	}
	for _, name := range s.names {
		if versions := s.subjects[name].versions; len(versions) > 0 {
			visit(name, versions[len(versions)-1].Number)
		}
	}
	return s.referencesFirst(list)
}

// referencesFirst moves versions ahead of their referrers. After an import, or with a reference to the latest version, the
// references between two subjects can contradict the order of their numbers.
func (s *snapshot) referencesFirst(versions []subjects.Entry) []subjects.Entry {
	pending := make(map[key]*subjects.Entry, len(versions))
	for i, v := range versions {
		pending[keyOf(v)] = &versions[i]
	}
	list := make([]subjects.Entry, 0, len(versions))
	var visit func(key)
	visit = func(k key) {
		v := pending[k]
		if v == nil {
			return
		}
		delete(pending, k)
		for _, r := range v.References {
			if used, ok := s.referenced(r.Subject, r.Version); ok {
				visit(keyOf(used))
			}
		}
		list = append(list, *v)
	}
	for _, v := range versions {
		visit(keyOf(v))
	}
	return list
}
