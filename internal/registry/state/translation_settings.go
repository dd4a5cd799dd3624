package state

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/schema"
	"github.com/chronik-stream/chronik/internal/schema/schemalog"
)

var errUnsupportedSetting = errors.New("it is not supported")

// updateSettings translates the settings and modes. sorted has the subjects whose schemas Karapace has sorted. Producers
// send those in their original order, so only a normalizing lookup finds them.
func (t *Translation) updateSettings(sorted map[string]bool) {
	names := append(t.state.ConfiguredSubjects(), Global)
	names = slices.AppendSeq(slices.AppendSeq(names, maps.Keys(t.log.Configs)), maps.Keys(t.log.Modes))
	for _, subject := range sortedSet(slices.AppendSeq(names, maps.Keys(sorted))) { // Global comes first
		if _, err := ParseSubject(subject); err != nil {
			continue
		}
		config := t.translateConfig(subject)
		if sorted[subject] {
			config = cmp.Or(config, &Config{})
			config.Normalize = new(true)
		} else if t.mustNotInheritNormalization(subject, config) {
			config.Normalize = new(false)
		}
		t.apply(Key{Kind: KindConfig, Subject: subject}.replace(t.state.configs.get(subject), config)...)
		t.apply(Key{Kind: KindMode, Subject: subject}.replace(t.state.modes.get(subject), t.translateMode(subject))...)
	}
}

// mustNotInheritNormalization reports whether the global normalization would give two spellings of a schema one ID. In Confluent, a
// subject with settings does not inherit it.
func (t *Translation) mustNotInheritNormalization(subject string, own *Config) bool {
	if subject == Global || own == nil || own.Normalize != nil || own.Alias != "" || !enabled(t.state.Config(Global).Normalize) {
		return false
	}
	return len(schema.LaterTwins(t.state.Versions(subject, Live), t.identify)) > 0
}

// identify returns a version's ID and the digest of its normal form.
func (t *Translation) identify(v *Version) (int32, string) {
	stored := t.state.SchemaOf(v)
	if t.schemas[v.ID].Sorted { // the translation has normalized it
		return v.ID, stored.digest
	}
	return v.ID, t.normalDigest(stored)
}

// normalDigest returns the digest of a schema's normal form, or its own if it cannot be parsed.
func (t *Translation) normalDigest(stored *Schema) string {
	if digest, found := t.normal[stored.digest]; found {
		return digest
	}
	normal := stored.Content
	if parsed, err := t.state.Parse(stored, nil); err == nil {
		normal.Text = parsed.Normalized()
	}
	if t.normal == nil {
		t.normal = map[string]string{}
	}
	t.normal[stored.digest] = normal.digest()
	return t.normal[stored.digest]
}

// reviewTwins handles the subjects with several IDs for one normal form, as a copy does. If Confluent has continued Karapace's
// topic, and has given the producers' order of a JSON schema another ID, normalization would select the earlier ID.
func (t *Translation) reviewTwins(sorted map[string]bool) {
	for _, subject := range slices.Sorted(maps.Keys(sorted)) {
		if !sorted[subject] {
			continue
		}
		twins := schema.LaterTwins(t.orderDependent(subject), t.identify)
		switch {
		case slices.ContainsFunc(twins, func(v *Version) bool { return !t.schemas[v.ID].Sorted }):
			sorted[subject] = false
			t.state.addUnset(Key{Kind: KindConfig, Subject: subject})
		case len(twins) > 0 && !strings.HasSuffix(subject, "-value"):
			t.notef("Karapace has several IDs for one schema in subject %q, so a producer can get another ID, and send its keys to other "+
				"partitions; in Java and Python, set use.schema.id and auto.register.schemas=false in its key serializer; otherwise soft-delete the unused version", subject)
		}
	}
}

// reportProtobufTwins names the keys whose normalizing producers can get another ID, as a copy does.
func (t *Translation) reportProtobufTwins(versions []*schemalog.Version) {
	var subjects []string
	for _, v := range versions {
		if v.Type == schema.Protobuf && v.ByKarapace() && isKey(v.Subject) {
			subjects = append(subjects, v.Subject)
		}
	}
	for _, subject := range sortedSet(subjects) {
		if live := t.state.Versions(subject, Live); len(live) > 1 && len(schema.LaterTwins(live, t.identify)) > 0 {
			t.notef("Karapace has several IDs for one Protobuf file in subject %q, so a normalizing producer can get another ID, and send "+
				"its keys to other partitions; compare its IDs in both registries, and soft-delete the version that no producer uses", subject)
		}
	}
}

// reportSortedKeys names the keys whose producers must normalize to have one ID in all subjects, as a copy does.
func (t *Translation) reportSortedKeys(versions []*schemalog.Version, sorted map[string]bool) {
	byName := func(a, b schema.Reference) int { return strings.Compare(a.Name, b.Name) }
	var names []string
	for _, v := range versions {
		if v.Sorted && sorted[v.Subject] && isKey(v.Subject) && (v.Type == schema.JSON || !slices.IsSortedFunc(v.References, byName)) {
			names = append(names, v.Subject)
		}
	}
	if len(names) > 0 {
		t.notef("%s", schema.SortedKeysWarning(someSubjects(sortedSet(names))))
	}
}

// orderDependent returns the live versions of a subject that Karapace has sorted, or whose lookups depend on the order of members.
func (t *Translation) orderDependent(subject string) []*Version {
	return slices.DeleteFunc(t.state.Versions(subject, Live), func(v *Version) bool {
		theirs := t.schemas[v.ID]
		return !theirs.Sorted && theirs.Type != schema.JSON
	})
}

func (t *Translation) translateMode(subject string) *modeValue {
	stored := t.log.Mode(subject)
	mode, err := ParseMode(stored)
	if err == nil {
		return &modeValue{Mode: mode}
	}
	if stored != "" && subject != Global {
		t.notef("the mode of subject %q is not copied: %v", subject, err)
	}
	if t.log.Modes[subject] != "" && subject != Global {
		t.state.addUnset(Key{Kind: KindMode, Subject: subject}) // the copied mode no longer applies
	}
	return nil
}

// translateConfig returns nil for a subject without settings. Like a copy, it omits only the settings that a request could not set.
func (t *Translation) translateConfig(subject string) *Config {
	stored := t.log.Config(subject)
	if stored == nil {
		if t.log.Configs[subject] != nil { // the source ignores them, which a merge must not take for a loss
			t.state.addUnset(Key{Kind: KindConfig, Subject: subject})
		}
		return nil
	}
	var config Config
	for _, name := range slices.Sorted(maps.Keys(stored)) {
		next, err := withSetting(config, subject, name, stored[name])
		switch {
		case err == nil:
			config = next
		case subject == Global:
			t.notef("the global setting %.40q is not copied: %v", name, err)
		default:
			t.notef("the setting %.40q of subject %q is not copied: %v", name, subject, err)
		}
	}
	// Confluent applies its startup level to a subject with other settings, where Chronik would apply the global one.
	startup := t.state.StartupLevel()
	if subject != Global && config.Level == "" && config.Alias == "" && t.state.Config(Global).Level != startup {
		config.Level = startup
	}
	return &config
}

// withSetting adds one of another registry's settings.
func withSetting(c Config, subject, name string, value any) (Config, error) {
	if value == nil {
		return c, nil
	}
	data, err := json.Marshal(map[string]any{name: schema.WithoutNulls(value)})
	if err != nil {
		return c, err
	}
	err = json.Unmarshal(data, &c)
	if err != nil {
		return c, err
	}
	if !isSetting(name) || c.ValidateRules != nil && *c.ValidateRules || subject == Global && c.Alias != "" {
		return c, errUnsupportedSetting
	}
	next, _, err := new(State).UpdateConfig(Global, func(edited *Config) { *edited = c })
	return next, err
}

// isSetting reports whether Config has a JSON member.
func isSetting(name string) bool {
	decoder := json.NewDecoder(bytes.NewReader(fmt.Appendf(nil, `{%q:null}`, name)))
	decoder.DisallowUnknownFields()
	return decoder.Decode(new(Config)) == nil
}
