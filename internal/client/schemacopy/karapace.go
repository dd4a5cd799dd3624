package schemacopy

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/chronik-stream/chronik/internal/client/subjects"
	"github.com/chronik-stream/chronik/internal/schema"
	"github.com/chronik-stream/chronik/internal/schema/protobuf"
)

// isKarapace also recognizes Karapace behind a gateway that hides its health check.
func (s *snapshot) isKarapace(ctx context.Context, source *subjects.Client) (bool, error) {
	named, err := source.IsKarapace(ctx)
	if named || err != nil || s.retired != nil || !s.hasSortedSchemas() {
		return named, err
	}
	return source.RejectsUnknownSubjects(ctx)
}

// dropInheritedModes removes the modes that equal the global one, which Karapace reports for each subject without a mode.
func (s *snapshot) dropInheritedModes() {
	for _, name := range s.names {
		if one := s.subjects[name]; one.mode == s.subjects[subjects.Global].mode {
			one.mode = ""
			s.subjects[name] = one
		}
	}
}

// hasSortedSchemas reports whether the registry has Avro or JSON schemas with several members, and all of them have those in order.
func (s *snapshot) hasSortedSchemas() (found bool) {
	for _, v := range s.versions {
		names := memberNames(v.Text)
		if !slices.IsSorted(names) {
			return false
		}
		found = found || len(names) > 1
	}
	return found
}

// memberNames returns the names in a JSON object, or nil for another text.
func memberNames(text string) (names []string) {
	decoder := json.NewDecoder(strings.NewReader(text))
	if start, err := decoder.Token(); err != nil || start != json.Delim('{') {
		return nil
	}
	for decoder.More() {
		name, err := decoder.Token()
		if err != nil || decoder.Decode(new(json.RawMessage)) != nil {
			return nil
		}
		names = append(names, fmt.Sprint(name))
	}
	return names
}

// keepFormsOfConfluent adopts the schemas that the destination has in Confluent's form, although the topic now has only Karapace's,
// as after a compaction or a repeated registration. That includes an earlier print by Karapace with other escapes. It returns
// byKarapace without their IDs.
func (s *snapshot) keepFormsOfConfluent(to *snapshot, byKarapace func(id int) bool) func(id int) bool {
	byID, kept := map[int]subjects.Entry{}, map[int]bool{}
	for _, v := range to.versions {
		byID[v.ID] = v
	}
	for _, v := range s.ordered() {
		existing, found := byID[v.ID]
		if found && byKarapace(v.ID) && s.isRewritten(v, to, existing) {
			v.Text, v.GUID, v.Metadata = existing.Text, existing.GUID, existing.Metadata
			s.replace(v)
			kept[v.ID] = true
		}
	}
	return func(id int) bool { return byKarapace(id) && !kept[id] }
}

// isRewritten reports whether a version is Karapace's form of a schema that the destination has in another form.
func (s *snapshot) isRewritten(v subjects.Entry, to *snapshot, existing subjects.Entry) bool {
	if !slices.Equal(v.References, existing.References) || !sameJSON(v.RuleSet, existing.RuleSet) || sameContent(s, v, to, existing) {
		return false
	}
	if normalized, _ := s.normalize(v); sameContent(s, normalized, to, existing) && schema.Type(v.Type) != schema.Protobuf {
		return false // the result of adaptKarapace
	}
	theirs, errTheirs := s.parse(v)
	ours, errOurs := to.parse(existing)
	if errTheirs == nil && errOurs == nil && ours.SameInKarapace(theirs) {
		return true
	}
	parse := func(text string) (*schema.Schema, error) {
		v.Text = text
		return s.parse(v)
	}
	return schema.Type(v.Type) == schema.Protobuf && v.Type == existing.Type && schema.SameWithoutEscapes(v.Text, existing.Text, parse)
}

// adaptKarapace normalizes the Avro and JSON schemas that Karapace has stored, and enables normalization for their subjects.
// Karapace sorts the keys of a schema, and ignores their order in a lookup. Producers still send their original order, so
// they would not find a verbatim copy.
func (s *snapshot) adaptKarapace(byKarapace func(id int) bool) {
	sorted, reordered := map[string]bool{}, map[string]bool{} // subjects
	for _, v := range s.ordered() {
		if schema.Type(v.Type) == schema.Protobuf {
			continue
		}
		// The record of a union does not show its writer.
		if byKarapace(v.ID) || slices.ContainsFunc(v.References, func(r subjects.Reference) bool { return sorted[r.Subject] }) {
			s.warnOfShortenedName(v)
		}
		if !byKarapace(v.ID) {
			continue
		}
		if normalized, ok := s.normalize(v); ok { // otherwise, it is copied as text
			normalized.Sorted = true
			s.replace(normalized)
			sorted[v.Subject] = true
			// Without normalization, a search ignores only the order within an Avro text.
			reordered[v.Subject] = reordered[v.Subject] || isJSON(v) || !slices.Equal(v.References, normalized.References)
		}
	}
	var keys []string
	for _, name := range slices.Sorted(maps.Keys(sorted)) {
		// Confluent has continued the topic, and has given the producers' order another ID. Normalization would select the earlier one.
		if slices.ContainsFunc(s.laterTwins(name), func(v subjects.Entry) bool { return isJSON(v) && !byKarapace(v.ID) }) {
			continue
		}
		s.subjects[name].config[normalizeSetting] = true
		if strings.HasSuffix(name, "-key") && reordered[name] {
			keys = append(keys, strconv.Quote(name))
		}
	}
	if len(keys) > 0 {
		s.warnf("%s", schema.SortedKeysWarning(strings.Join(keys, ", ")))
	}
}

// warnOfShortenedName must follow the normalization of a version's references, and precede its own.
func (s *snapshot) warnOfShortenedName(v subjects.Entry) {
	parsed, err := s.parse(v)
	if err != nil {
		return
	}
	if name := cmp.Or(parsed.BlurredName(), parsed.AmbiguousName()); name != "" {
		s.warnf("%s", describeBlurred(v, name))
	}
}

func isJSON(v subjects.Entry) bool { return schema.Type(v.Type) == schema.JSON }

// normalize returns a version in normal form, unless it cannot be parsed.
func (s *snapshot) normalize(v subjects.Entry) (_ subjects.Entry, ok bool) {
	parsed, err := s.parse(v)
	if err != nil {
		return v, false
	}
	v.Text = parsed.Normalized()
	if schema.Type(v.Type) == schema.Avro && schema.EffectOfSorting(v.Text, v.References, s.lookup) != schema.SortKeepsSchema {
		return v, true
	}
	v.References = slices.SortedStableFunc(slices.Values(v.References), func(a, b subjects.Reference) int {
		return strings.Compare(a.Name, b.Name)
	})
	return v, true
}

// laterTwins returns the live Avro and JSON versions of a subject whose normal form an earlier one has under another ID.
func (s *snapshot) laterTwins(name string) []subjects.Entry {
	return slices.DeleteFunc(s.respelled(name), func(v subjects.Entry) bool { return schema.Type(v.Type) == schema.Protobuf })
}

// respelled returns the live versions of a subject whose normal form an earlier one has under another ID.
func (s *snapshot) respelled(name string) []subjects.Entry {
	live := slices.DeleteFunc(slices.Clone(s.subjects[name].versions), func(v subjects.Entry) bool { return v.Deleted })
	return schema.LaterTwins(live, func(v subjects.Entry) (int, [sha256.Size]byte) {
		normalized, _ := s.normalize(v) // an unparsed text is compared as it is
		return v.ID, sha256.Sum256(fmt.Append(nil, v.Type, normalized.References, normalized.Text))
	})
}

// replaceEntries gives Karapace's Protobuf schemas their placeholders before the import. Karapace serves a declared map entry as an
// ordinary message, which the JavaScript client counts. That client does not see the placeholders that the destination adds itself.
func (s *snapshot) replaceEntries(byKarapace func(id int) bool) {
	for _, v := range s.ordered() {
		if schema.Type(v.Type) != schema.Protobuf || !byKarapace(v.ID) || !protobuf.DeclaresEntries(v.Text) {
			continue
		}
		parsed, err := s.parse(v)
		if err != nil {
			continue // it is copied as text
		}
		text, err := parsed.Protobuf().ImportedText(v.Text)
		if err == nil && protobuf.AddsPlaceholders(v.Text, text) {
			v.Text, v.GUID = text, ""
			s.replace(v)
		}
	}
}
