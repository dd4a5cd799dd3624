package schemacopy

import (
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/client/subjects"
	"github.com/chronik-stream/chronik/internal/schema"
	"github.com/chronik-stream/chronik/internal/schema/protobuf"
)

// adaptKarapace normalizes the Avro and JSON schemas that Karapace has stored, and enables normalization for their subjects.
// Karapace sorts the keys of a schema, and ignores their order in a lookup. Producers still send their original order, so
// they would not find a verbatim copy.
func (s *snapshot) adaptKarapace(byKarapace func(id int) bool) {
	for _, v := range s.ordered() {
		if schema.Type(v.Type) == schema.Protobuf || !byKarapace(v.ID) {
			continue
		}
		parsed, err := s.parse(v)
		if err != nil {
			continue // it is copied as text
		}
		v.Text = parsed.Normalized()
		v.References = slices.SortedStableFunc(slices.Values(v.References), func(a, b subjects.Reference) int {
			return strings.Compare(a.Name, b.Name)
		})
		s.replace(v)
		s.subjects[v.Subject].config[normalizeSetting] = true
	}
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
