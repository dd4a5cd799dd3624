package schemacopy

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/subjects"
	"github.com/chronik-stream/chronik/internal/schema"
)

const normalizeSetting, groupSetting = "normalize", "compatibilityGroup"

// suspensionPrefix marks the settings that a copy has created only to suspend the global normalization. It precedes their level
// in the name of a compatibility group, which has no effect because no version has such a property.
const suspensionPrefix = "chronik-schema-copy-"

func readDestination(ctx context.Context, destination *subjects.Client, from *snapshot) (*snapshot, error) {
	to, err := read(ctx, destination)
	if err != nil {
		return nil, err
	}
	if err := destination.CheckQueries(ctx); err != nil { // the mode IMPORT would permanently delete soft-deleted versions
		return nil, err
	}
	if to.retired == nil {
		err = to.readUnlisted(ctx, destination, slices.AppendSeq(slices.Clone(from.names), maps.Keys(to.journal)))
	}
	if err != nil {
		return nil, fmt.Errorf("cannot read the registry at %s: %w", destination.Host(), err)
	}
	if to.retired == nil || to.isReadOnly() { // a frozen destination is up to date if its levels have the same effect
		return to, nil
	}
	// An inherited level is no substitute for a stored one, because it changes with the global or the startup level.
	if err := to.readInheritance(ctx, destination); err != nil {
		return nil, err
	}
	to.dropInheritedLevels()
	if !to.storesLevel && (from.storesLevel && !from.hidesInheritance || from.fromTopic) {
		delete(to.subjects[subjects.Global].config, levelSetting)
	}
	return to, nil
}

// readUnlisted reads the settings of the names that have no versions in the destination. Only Chronik lists those.
func (s *snapshot) readUnlisted(ctx context.Context, destination *subjects.Client, names []string) error {
	unlisted := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return s.subjects[name].name == name })
	found, err := subjects.Each(ctx, unlisted, func(ctx context.Context, name string) (subject, error) {
		one, err := readSubject(ctx, destination, name)
		if isRejection(err) { // Apply reports the name
			return subject{}, nil
		}
		return one, err
	})
	for _, one := range found {
		if len(one.config) > 0 || one.mode != "" {
			s.put(one)
		}
	}
	return err
}

// spellOutInheritance adds the global settings to each subject that has others, because it would inherit none in Confluent.
func (s *snapshot) spellOutInheritance() {
	for _, name := range s.names {
		if one := s.subjects[name]; len(one.config) > 0 && !one.isAlias() {
			own := maps.Clone(one.config)
			maps.Copy(one.config, s.subjects[subjects.Global].config)
			maps.Copy(one.config, own)
		}
	}
}

// withholdNormalization disables the global normalization for the subjects in which it would give two spellings of a schema one ID.
// In Confluent, a subject with settings does not inherit it.
func (s *snapshot) withholdNormalization() {
	if s.subjects[subjects.Global].config[normalizeSetting] != true {
		return
	}
	for _, name := range s.names {
		if one := s.subjects[name]; len(one.config) > 0 && one.config[normalizeSetting] == nil && !one.isAlias() && len(s.respelled(name)) > 0 {
			one.config[normalizeSetting] = false
		}
	}
}

// normalizesImports reports whether the destination would change the texts that a subject imports, as Confluent does.
func (p *Plan) normalizesImports(name string) bool {
	if p.to.retired != nil || len(p.from.subjects[name].versions) == 0 {
		return false
	}
	if own := p.to.subjects[name].config; len(own) > 0 {
		return own[normalizeSetting] == true
	}
	return p.from.subjects[subjects.Global].config[normalizeSetting] == true || p.to.subjects[subjects.Global].config[normalizeSetting] == true
}

func (p *Plan) suspendNormalization(ctx context.Context, destination *subjects.Client, name string) error {
	if !p.normalizesImports(name) {
		return nil
	}
	config := subjects.Config{normalizeSetting: false}
	if len(p.to.subjects[name].config) == 0 {
		level := cmp.Or(p.from.subjects[subjects.Global].config[levelSetting], p.to.subjects[subjects.Global].config[levelSetting])
		config[levelSetting], config[groupSetting] = level, fmt.Sprint(suspensionPrefix, level)
	}
	err := destination.UpdateConfig(ctx, name, config)
	if isRejection(err) { // the destination has no such setting
		return nil
	}
	return err
}

// resumeNormalization reverses suspendNormalization, also after an interrupted copy.
func (p *Plan) resumeNormalization(ctx context.Context, destination *subjects.Client, name string) error {
	existing := p.to.subjects[name]
	if !p.normalizesImports(name) && !existing.suspended && !existing.original.Normalize {
		return nil
	}
	if len(existing.config) == 0 {
		return destination.DeleteConfig(ctx, name)
	}
	config := subjects.Config{normalizeSetting: existing.config[normalizeSetting]}
	if existing.suspended { // the operator has added settings since the interruption
		config[groupSetting] = nil
	}
	return destination.UpdateConfig(ctx, name, config)
}

// removeSuspension reports whether suspendNormalization has created some settings. If so, it keeps only the later changes.
func removeSuspension(config subjects.Config) bool {
	group, _ := config[groupSetting].(string)
	level, found := strings.CutPrefix(group, suspensionPrefix)
	if !found {
		return false
	}
	delete(config, groupSetting)
	if config[normalizeSetting] == false {
		delete(config, normalizeSetting)
	}
	if fmt.Sprint(config[levelSetting]) == level {
		delete(config, levelSetting)
	}
	return true
}

// warnOfUnnormalized reports the subjects in which Confluent's lookups, unlike Chronik's, miss a version.
func (s *snapshot) warnOfUnnormalized() {
	isUnnormalized := func(v subjects.Entry) bool {
		parsed, err := s.parse(v)
		return !v.Deleted && err == nil && parsed.Normalized() != parsed.Text()
	}
	var names []string
	for _, name := range s.names {
		one := s.subjects[name]
		normalize := cmp.Or(one.config[normalizeSetting], s.subjects[subjects.Global].config[normalizeSetting])
		if normalize == true && slices.ContainsFunc(one.versions, isUnnormalized) {
			names = append(names, name)
		}
	}
	if len(names) > 0 {
		s.warnf("the subjects %s have normalize=true, so Confluent's lookups can miss their versions that are not normalized; "+
			"if producers have auto.register.schemas=false, register their schemas again", client.Some(names))
	}
}

// warnOfCoerced reports the subjects in which Confluent's lookups miss a version that Chronik has normalized.
func (s *snapshot) warnOfCoerced() {
	isCoerced := func(v subjects.Entry) bool {
		if v.Deleted || !schema.ConfluentMayNormalizeFurther(schema.Type(v.Type), v.Text) {
			return false
		}
		parsed, err := s.parse(v)
		return err == nil && parsed.ConfluentNormalizesFurther()
	}
	names := slices.DeleteFunc(slices.Clone(s.names), func(name string) bool { return !slices.ContainsFunc(s.subjects[name].versions, isCoerced) })
	isValue := func(name string) bool { return strings.HasSuffix(name, "-value") }
	if keys := slices.DeleteFunc(slices.Clone(names), isValue); len(keys) > 0 { // the warning names only a few, and keys matter most
		names = slices.Concat(keys, slices.DeleteFunc(names, func(name string) bool { return !isValue(name) }))
	}
	if len(names) > 0 {
		s.warnf("Confluent normalizes Avro schemas of the subjects %s differently, so producers that normalize can get another ID there, "+
			"and send their keys to other partitions; "+
			"set auto.register.schemas=false in their serializers, with use.latest.version or, in Java, use.schema.id", client.Some(names))
	}
}

// keepSettingsOfUsed protects a registry in use from an empty source, as with swapped URLs. Such a source's default level replaces
// no other level either.
func (s *snapshot) keepSettingsOfUsed(to *snapshot) {
	global, kept := s.subjects[subjects.Global].config, to.subjects[subjects.Global].config
	onlyDefault := len(global) == 1 && global[levelSetting] == "BACKWARD"
	if s.hasSchemas() || !to.hasSchemas() && !onlyDefault {
		return
	}
	for name, value := range global {
		if !sameValue(value, kept[name]) {
			s.warnf("not copying the global settings, because the source has no schemas; check the source and --to")
			clear(global)
		}
	}
}

// hasSchemas ignores the placeholders with which copies reserve IDs.
func (s *snapshot) hasSchemas() bool {
	for k := range s.versions {
		if k.subject != schema.ReservedSubject {
			return true
		}
	}
	return false
}

// warnOfMissingPaths names the settings that a running source does not reveal. Older releases and other products lack them.
func (s *snapshot) warnOfMissingPaths(ctx context.Context, source *subjects.Client) error {
	const remedy = "if a gateway hides that path, repeat the copy with the URL of a node"
	if s.subjects[subjects.Global].mode == "" {
		s.warnf("not copying modes, because the source lacks /mode; %s", remedy)
	}
	if s.retired != nil { // Chronik lists its aliases elsewhere
		return nil
	}
	listed, err := source.ListsSchemas(ctx)
	if !listed {
		s.warnf("not copying aliases, because the source lacks /schemas; %s", remedy)
	}
	return err
}
