package state

import (
	"context"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/schema"
	"github.com/chronik-stream/chronik/internal/schema/protobuf"
)

// A Protobuf version with placeholders can have a twin: a second ID for the Java serializers that normalize; see protobuf.TwinText.
// Go's and Python's serializers accept the latest version without sending a schema, and their indexes would select other messages
// in a twin. A twin is therefore stored as a soft-deleted version, which is never the latest. It applies while its original is
// live. Only the contents link the two, so copies, mirrors and backups keep the link.

// isImport reports whether serializers use a subject for an imported file. No record has the indexes of such a file.
func isImport(subject string) bool { return strings.HasSuffix(subject, ".proto") }

// twinOf returns the content of a schema's twin, or nil if it needs none.
func twinOf(original *Schema) *Content {
	twin := original.Content
	if twin.Text = protobuf.TwinText(original.Text); original.Type != schema.Protobuf || twin.Text == "" {
		return nil
	}
	return &twin
}

// twins returns the twins of the live ones among some versions of a subject. Each is live, and has the number of its original.
func (s *State) twins(subject string, versions []*Version) (twins []*Version) {
	ids := map[string]int32{}
	for v := range s.versions.under(name(subject)) {
		if stored := s.SchemaOf(v); v.Deleted && protobuf.SkipsEntries(stored.Text) {
			ids[stored.digest] = v.ID
		}
	}
	if len(ids) == 0 {
		return nil
	}
	for _, v := range versions {
		if content := twinOf(s.SchemaOf(v)); content != nil && !v.Deleted {
			if id, found := ids[content.digest()]; found {
				twins = append(twins, v.withID(id))
			}
		}
	}
	return twins
}

func (v *Version) withID(id int32) *Version {
	other := *v
	other.ID = id
	return &other
}

// asTwin returns a soft-deleted version as an element of twins, or nil if it is not the twin of a live version.
func (s *State) asTwin(v *Version) *Version {
	if !v.Deleted || !protobuf.SkipsEntries(s.SchemaOf(v).Text) {
		return nil
	}
	twins := s.twins(v.Subject, s.Versions(v.Subject, Live))
	if i := slices.IndexFunc(twins, func(twin *Version) bool { return twin.ID == v.ID }); i >= 0 {
		return twins[i]
	}
	return nil
}

// prepareForTwin prepares the registration of a writer that needs a twin. The original gets the indexes of the other writers.
func (s *State) prepareForTwin(ctx context.Context, sub *Submission, sent *candidate) (*Registration, error) {
	counting := *sub
	counting.countsEntries = true
	r, err := s.Prepare(ctx, &counting)
	if err != nil {
		return nil, err
	}
	var parsed *protobuf.Schema
	if content := twinOf(r.original(s)); content != nil {
		parsed = s.parseProtobuf(&Schema{Content: *content}, false)
	}
	if parsed == nil || !sent.search.writer.ResolvesIn(parsed) {
		return nil, invalidSchema("records of its nested messages would decode as other types, because normalization changes their " +
			"message indexes; set normalize.schemas=false in the serializer.")
	}
	return s.withTwin(r, true)
}

// original returns the schema of the live version that a registration finds or adds.
func (r *Registration) original(s *State) *Schema {
	if r.Existing != nil {
		return s.SchemaOf(r.Existing)
	}
	return &r.schema
}

// withTwin returns a registration that also adds the twin of its version, unless that has one or needs none.
func (s *State) withTwin(r *Registration, returnsTwin bool) (*Registration, error) {
	content := twinOf(r.original(s))
	if content == nil {
		return r, nil
	}
	both, after := *r, r.version.Number
	if v := r.Existing; v != nil {
		switch twins, mode := s.twins(v.Subject, []*Version{v}), s.Mode(v.Subject); {
		case len(twins) > 0 && returnsTwin:
			return &Registration{Existing: twins[0]}, nil
		case len(twins) > 0:
			return r, nil
		case mode != ReadWrite:
			return nil, wrongMode(v.Subject, mode, ReadWrite)
		}
		both, after = Registration{base: s, schema: *s.SchemaOf(v), version: *v, stored: true}, s.lastNumber(v.Subject)
	}
	twin := &Registration{base: s, schema: Schema{Content: *content, GUID: content.guid(), digest: content.digest()}}
	n, err := s.versionAfter(both.version.Subject, after, func(int32) string { return twin.schema.digest })
	twin.version = Version{Subject: both.version.Subject, Number: n, Deleted: true}
	both.twin, both.returnsTwin = twin, returnsTwin
	return &both, err
}
