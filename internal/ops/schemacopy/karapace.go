package schemacopy

import (
	"context"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/ops/subjects"
	"github.com/chronik-stream/chronik/internal/schema"
)

// adaptKarapace normalizes the Avro and JSON schemas of a Karapace source, and enables normalization for their subjects.
// Karapace sorts the keys of a schema, and ignores their order in a lookup. Producers still send their original order, so
// they would not find a verbatim copy.
func (s *snapshot) adaptKarapace(ctx context.Context, source *subjects.Client) error {
	if is, err := source.IsKarapace(ctx); !is {
		return err
	}
	for _, name := range s.names {
		subject := s.subjects[name]
		for i, v := range subject.versions {
			if schema.Type(v.Type) == schema.Protobuf {
				continue
			}
			parsed, err := s.parse(v)
			if err != nil {
				continue // the plan reports it as a conflict
			}
			v.Text = parsed.Normalized()
			slices.SortStableFunc(v.References, func(a, b subjects.Reference) int { return strings.Compare(a.Name, b.Name) })
			subject.versions[i], s.versions[keyOf(v)] = v, v
			if i == len(subject.versions)-1 {
				subject.config["normalize"] = true
			}
		}
	}
	return nil
}
