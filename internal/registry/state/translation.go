package state

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/schema/schemalog"
)

// Translation keeps the State that corresponds to the log of Confluent Schema Registry or Karapace, so that it can be merged.
// It parses each schema once. The zero value is empty. It is not safe for concurrent use.
type Translation struct {
	state   State
	schemas map[int32]*schemalog.Schema // from which the schemas of state were translated
	purged  map[int32]string            // the GUIDs of the IDs that the log has deleted permanently since the last update
	normal  map[string]string           // the results of normalDigest, by the digest of the schema

	// The remaining fields are valid during an update.
	log     *schemalog.Log
	local   *State
	pending map[string]*schemalog.Version // by the key of the version
	omitted Omissions
	err     error
}

// Omissions describe what a Translation lacks, like the same fields of a Merge.
type Omissions struct{ Conflicts, Notes []string }

// NewLog returns the log to pass to Update. It reports its permanent deletions, which its state does not show.
func (t *Translation) NewLog() *schemalog.Log {
	log := schemalog.New()
	log.OnRemove = func(removed *schemalog.Schema, reason schemalog.Removal) {
		if reason != schemalog.Purged {
			delete(t.purged, removed.ID)
			return
		}
		if t.purged == nil {
			t.purged = map[int32]string{}
		}
		t.purged[removed.ID] = sourceGUID(removed)
	}
	log.OnPurge = func(v *schemalog.Version, millis int64) {
		t.state.addPurge(&purge{version: versionKey(v.Subject, v.Number), id: v.ID, millis: max(millis, v.Millis, 0)})
		if v.Sorted { // see updateSettings
			t.state.addUnset(Key{Kind: KindConfig, Subject: v.Subject})
		}
	}
	log.OnUnset = func(subject string, isMode bool) {
		key := Key{Kind: KindConfig, Subject: subject}
		if isMode {
			key.Kind = KindMode
		}
		t.state.addUnset(key)
	}
	return log
}

// sourceGUID returns the GUID of another registry's schema. Confluent derives it from its own format of the text.
func sourceGUID(theirs *schemalog.Schema) string {
	content := contentOf(theirs, theirs.Spelled)
	return cmp.Or(ExplicitGUID(theirs), content.guid())
}

// Update returns the state of a log, and what that state omits. Schemas that local has imported keep their form.
func (t *Translation) Update(log *schemalog.Log, local *State) (*State, Omissions, error) {
	if t.schemas == nil {
		t.schemas = map[int32]*schemalog.Schema{}
	}
	notes := log.WarningsFor(func(theirs *schemalog.Schema) bool {
		ours := local.Schema(theirs.ID)
		return ours != nil && (ours.GUID == sourceGUID(theirs) || local.Matches(ours, theirs))
	})
	t.log, t.local, t.pending, t.omitted = log, local, map[string]*schemalog.Version{}, Omissions{Notes: notes}
	t.state.level = local.level // the log lacks the startup level, so operators set the same one here
	t.reportSkipped()
	t.state = *t.state.TrimPurges(local)
	versions, sorted := log.Versions(), map[string]bool{}
	for _, v := range versions {
		if _, err := ParseSubject(v.Subject); err != nil {
			continue
		}
		t.pending[versionKey(v.Subject, v.Number)] = v
		sorted[v.Subject] = sorted[v.Subject] || v.Sorted
	}
	t.apply(Key{Kind: KindCounter}.record(counterValue{LastID: log.HighestID()}))
	t.removeDeleted()
	slices.SortStableFunc(versions, func(a, b *schemalog.Version) int { return cmp.Compare(a.ID, b.ID) })
	for _, v := range versions {
		t.add(versionKey(v.Subject, v.Number))
	}
	t.reportInvalidSubjects(versions)
	t.retirePurged()
	t.reviewTwins(sorted)
	t.reportProtobufTwins(versions)
	t.reportSortedKeys(versions, sorted)
	t.updateSettings(sorted)
	return new(t.state), t.omitted, t.err
}

// reportInvalidSubjects reports a conflict, which blocks a promotion, only if records would not decode.
func (t *Translation) reportInvalidSubjects(versions []*schemalog.Version) {
	for _, v := range versions {
		_, err := ParseSubject(v.Subject)
		switch {
		case err == nil:
		case t.state.Schema(v.ID) == nil:
			t.conflictf("ID %d is not copied: %v", v.ID, err)
		default:
			t.notef("ID %d is copied only in its other subjects: %v", v.ID, err)
		}
	}
}

// reportSkipped describes the versions that the log does not list.
func (t *Translation) reportSkipped() {
	if len(t.log.Foreign) > 0 {
		t.notef("the subjects of named contexts are not copied, such as %.100q; keep the old registry for their records, "+
			"whose IDs can have other schemas here", slices.Min(slices.Collect(maps.Keys(t.log.Foreign))))
	}
	for _, v := range t.log.Duplicates() {
		t.conflictf("version %d of subject %q is not copied: the source has also assigned ID %d to another schema", v.Number, v.Subject, v.ID)
	}
	for _, v := range t.log.WithoutID() {
		t.conflictf("version %d of subject %q is not copied: its ID 0 is invalid", v.Number, v.Subject)
	}
	if t.log.Misplaced() > 0 {
		t.conflictf("some writes of Redpanda's registry are not copied, because they are at other offsets than it expects")
	}
}

func (t *Translation) conflictf(format string, args ...any) {
	t.omitted.Conflicts = append(t.omitted.Conflicts, fmt.Sprintf(format, args...))
}

func (t *Translation) notef(format string, args ...any) {
	t.omitted.Notes = append(t.omitted.Notes, fmt.Sprintf(format, args...))
}

func (t *Translation) apply(records ...coordinator.Record) {
	next, err := t.state.Apply(records...)
	if err != nil {
		t.err = cmp.Or(t.err, err)
		return
	}
	t.state = *next
}

// removeDeleted retires deleted schemas, which lets a merge distinguish them from schemas that the source never had.
func (t *Translation) removeDeleted() {
	for _, v := range slices.Collect(t.state.versions.under("")) {
		if current := t.pending[v.key()]; current != nil && current.Schema == t.schemas[v.ID] {
			continue
		}
		t.apply(v.recordKey().tombstone())
		if first(t.state.Uses(v.ID)) != nil {
			continue
		}
		if t.purged[v.ID] != "" {
			t.apply(t.state.retiredByMirror(t.state.SchemaOf(v)).record())
		} else { // its version was overwritten, so a merge must keep the ID readable
			t.apply(Key{Kind: KindSchema, Number: v.ID}.tombstone())
		}
		delete(t.schemas, v.ID)
	}
}

// retirePurged retires the local schemas that the source has deleted before this Translation saw them, as during a restart.
func (t *Translation) retirePurged() {
	for id, guid := range t.purged {
		ours := t.local.Schema(id)
		if ours != nil && ours.GUID == guid && t.state.Assigned(id) == nil {
			t.apply(t.local.retired(ours).record())
		}
	}
	t.purged = nil
}

// add translates a pending version, after the versions that it references.
func (t *Translation) add(key string) {
	v := t.pending[key]
	if v == nil {
		return
	}
	delete(t.pending, key)
	for _, r := range v.References {
		if used := t.log.Referenced(r); used != nil {
			t.add(versionKey(used.Subject, used.Number))
		}
	}
	if t.schemas[v.ID] != v.Schema {
		translated, err := t.translate(v)
		if err != nil {
			t.conflictf("ID %d is not copied: %v", v.ID, err)
			return
		}
		t.schemas[v.ID] = v.Schema
		t.apply(translated.record())
	}
	if old := t.state.versions.get(key); old == nil || old.Deleted != v.Deleted {
		content := contentOf(v.Schema, nil)
		t.apply((&Version{
			Subject: v.Subject, Number: v.Number, ID: v.ID, Millis: max(v.Millis, 0), Deleted: v.Deleted, EmptyMetadata: content.hasEmptyMetadata(),
			EmptyValues: emptyImported.of(content.Metadata), Copied: true, Sorted: v.Sorted,
		}).record())
	}
}

func (t *Translation) translate(v *schemalog.Version) (*Schema, error) {
	if ours := t.local.Schema(v.ID); ours != nil && t.local.Matches(ours, v.Schema) {
		return ours, nil
	}
	sub := &Submission{Subject: v.Subject, ID: v.ID, Normalize: v.Sorted, Copied: true, Content: contentOf(v.Schema, v.Spelled)}
	guid := sourceGUID(v.Schema)
	for i, r := range v.References {
		if r.Version == int(Latest) { // like a copy, so that no later version changes the meaning of the ID
			sub.References[i].Version = cmp.Or(t.log.Referenced(r), &schemalog.Version{Number: 1}).Number
		}
	}
	c, err := t.state.compileImport(sub)
	if err != nil {
		return nil, err
	}
	if v.ByKarapace() && c.addsPlaceholders(sub) { // Karapace serves map entries as ordinary messages, which JavaScript counts
		guid = c.guid()
	}
	if ours := t.local.Assigned(v.ID); v.ByKarapace() && t.restores(*sub, ours) {
		guid = ours.GUID // a merge then recognizes the schema
	}
	source, err := sourceOf(sub, c, guid)
	return &Schema{ID: v.ID, GUID: guid, Content: c.Content, Unparsed: c.parsed == nil, Source: source}, err
}

// restores reports whether an import has the schema that a mirror has retired under its ID, possibly in another registry's form.
func (t *Translation) restores(sub Submission, ours *Schema) bool {
	if ours == nil || ours.Unified == "" {
		return false
	}
	sub.Normalize = false
	c, err := t.state.compileImport(&sub)
	return err == nil && t.state.unifiedDigest(c.Content) == ours.Unified
}
