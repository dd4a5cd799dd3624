package state

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/schema"
	"github.com/chronik-stream/chronik/internal/schema/schemalog"
)

// Translation keeps the State that corresponds to the log of Confluent Schema Registry or Karapace, so that it can be merged.
// It parses each schema once. The zero value is empty. It is not safe for concurrent use.
type Translation struct {
	state   State
	schemas map[int32]*schemalog.Schema // from which the schemas of state were translated

	// The remaining fields are valid during an update.
	log     *schemalog.Log
	local   *State
	pending map[string]*schemalog.Version // by the key of the version
	notes   []string
	err     error
}

// Update returns the state of a log, and notes about what it omits. Schemas that local has imported keep their form.
func (t *Translation) Update(log *schemalog.Log, local *State) (_ *State, notes []string, _ error) {
	if t.schemas == nil {
		t.schemas = map[int32]*schemalog.Schema{}
	}
	t.log, t.local, t.pending, t.notes = log, local, map[string]*schemalog.Version{}, slices.Clone(log.Warnings())
	if len(log.Foreign) > 0 {
		t.notef("the subjects of named contexts are not copied, such as %.100q", slices.Min(slices.Collect(maps.Keys(log.Foreign))))
	}
	versions, sorted := log.Versions(), map[string]bool{}
	for _, v := range versions {
		if _, err := ParseSubject(v.Subject); err != nil {
			t.notef("ID %d is not copied: %v", v.ID, err)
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
	t.updateSettings(log, sorted)
	return new(t.state), t.notes, t.err
}

func (t *Translation) notef(format string, args ...any) {
	t.notes = append(t.notes, fmt.Sprintf(format, args...))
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
		if first(t.state.Uses(v.ID)) == nil {
			t.apply(t.state.retired(t.state.SchemaOf(v)).record())
			delete(t.schemas, v.ID)
		}
	}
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
			t.notef("ID %d is not copied: %v", v.ID, err)
			return
		}
		t.schemas[v.ID] = v.Schema
		t.apply(translated.record())
	}
	if old := t.state.versions.get(key); old == nil || old.Deleted != v.Deleted {
		content := contentOf(v.Schema, nil)
		t.apply((&Version{
			Subject: v.Subject, Number: v.Number, ID: v.ID, Millis: max(v.Millis, 0), Deleted: v.Deleted, EmptyMetadata: content.hasEmptyMetadata(),
			EmptyValues: emptyImported.of(content.Metadata),
		}).record())
	}
}

func (t *Translation) translate(v *schemalog.Version) (*Schema, error) {
	if ours := t.local.Schema(v.ID); ours != nil && t.local.Matches(ours, v.Schema) {
		return ours, nil
	}
	sub := &Submission{Subject: v.Subject, ID: v.ID, Normalize: v.Sorted, Copied: true, Content: contentOf(v.Schema, v.Spelled)}
	guid := cmp.Or(ExplicitGUID(v.Schema), sub.guid()) // Confluent derives it from its own format of the text
	for i, r := range v.References {
		if r.Version == int(Latest) { // like a copy, so that no later version changes the meaning of the ID
			sub.References[i].Version = cmp.Or(t.log.Referenced(r), &schemalog.Version{Number: 1}).Number
		}
	}
	c, err := t.state.compileImport(sub)
	if err != nil {
		return nil, err
	}
	source, err := sourceOf(sub, c, guid)
	return &Schema{ID: v.ID, GUID: guid, Content: c.Content, Unparsed: c.parsed == nil, Source: source}, err
}

// updateSettings translates the settings and modes. sorted has the subjects whose schemas Karapace has sorted. Producers
// send those in their original order, so only a normalizing lookup finds them.
func (t *Translation) updateSettings(log *schemalog.Log, sorted map[string]bool) {
	names := append(t.state.ConfiguredSubjects(), Global)
	names = slices.AppendSeq(slices.AppendSeq(names, maps.Keys(log.Configs)), maps.Keys(log.Modes))
	for _, subject := range sortedSet(slices.AppendSeq(names, maps.Keys(sorted))) {
		if _, err := ParseSubject(subject); err != nil {
			continue
		}
		config, err := translateConfig(log.Configs[subject], sorted[subject])
		if err != nil {
			t.notef("the settings of subject %q are not copied: %v", subject, err)
		}
		t.apply(Key{Kind: KindConfig, Subject: subject}.replace(t.state.configs.get(subject), config)...)
		var own *modeValue
		if mode, err := ParseMode(log.Modes[subject]); err == nil {
			own = &modeValue{Mode: mode}
		}
		t.apply(Key{Kind: KindMode, Subject: subject}.replace(t.state.modes.get(subject), own)...)
	}
}

// translateConfig returns nil for a subject without settings.
func translateConfig(stored map[string]any, normalize bool) (*Config, error) {
	if stored == nil && !normalize {
		return nil, nil
	}
	data, _ := json.Marshal(schema.WithoutNulls(stored)) // it was decoded from JSON
	var decoded Config
	if err := json.Unmarshal(data, &decoded); err != nil {
		return nil, err
	}
	if normalize {
		decoded.Normalize = new(true)
	}
	config, _, err := new(State).UpdateConfig(Global, func(c *Config) { *c = decoded })
	if err != nil {
		return nil, err
	}
	return &config, nil
}
