package schema

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/schema/avro"
	"github.com/chronik-stream/chronik/internal/schema/input"
	"github.com/chronik-stream/chronik/internal/schema/jsonschema"
	"github.com/chronik-stream/chronik/internal/schema/protobuf"
)

// Level is a compatibility level, spelled as in the registry's API.
type Level string

// The compatibility levels. A backward compatible schema can read the data of earlier versions, and earlier versions can
// read the data of a forward compatible one.
const (
	None               Level = "NONE"
	Backward           Level = "BACKWARD"
	BackwardTransitive Level = "BACKWARD_TRANSITIVE"
	Forward            Level = "FORWARD"
	ForwardTransitive  Level = "FORWARD_TRANSITIVE"
	Full               Level = "FULL"
	FullTransitive     Level = "FULL_TRANSITIVE"
)

// ParseLevel returns the level with a name, in any case.
func ParseLevel(name string) (Level, bool) {
	level := Level(strings.ToUpper(name))
	return level, slices.Contains([]Level{None, Backward, BackwardTransitive, Forward, ForwardTransitive, Full, FullTransitive}, level)
}

// Transitive reports whether a level compares a schema with all earlier versions instead of the latest.
func (l Level) Transitive() bool { return strings.HasSuffix(string(l), "_TRANSITIVE") }

// Version is a registered version of a subject.
type Version struct {
	Number int
	Schema *Schema
}

// Check compares a schema with the earlier versions of its subject, oldest first. Unless the level is transitive, only the
// last one matters. Check returns no messages if the schema is compatible, and otherwise those for the latest version that
// conflicts. It returns an error if ctx ends, or one that matches ErrLimit if a comparison takes too many steps.
func (s *Schema) Check(ctx context.Context, level Level, earlier []Version) (messages []string, err error) {
	if level == None {
		return nil, nil
	}
	if !level.Transitive() {
		earlier = earlier[max(0, len(earlier)-1):]
	}
	for _, old := range slices.Backward(earlier) {
		if old.Schema.kind != s.kind {
			return []string{"Incompatible because of different schema type"}, nil
		}
		var forward, backward []string
		if level != Backward && level != BackwardTransitive {
			forward, err = compare(ctx, old.Schema, s, "old", "new")
		}
		if level != Forward && level != ForwardTransitive && err == nil {
			backward, err = compare(ctx, s, old.Schema, "new", "old")
		}
		if err != nil {
			return nil, fmt.Errorf("cannot compare the schema with version %d: %w", old.Number, err)
		}
		if len(forward)+len(backward) > 0 {
			return append(slices.Concat(forward, backward, old.quote()), fmt.Sprintf("{compatibility: '%s'}", level)), nil
		}
	}
	return nil, nil
}

// lenientChanges are the changes of a JSON schema that Confluent's compatibility policy LENIENT allows.
var lenientChanges = []string{
	"ADDITIONAL_PROPERTIES_NARROWED", "ADDITIONAL_PROPERTIES_REMOVED", "PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL",
	"PROPERTY_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL", "PROPERTY_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
}

// WithLenientPolicy returns the schema with a Check that assumes that JSON documents have only the properties that their
// schema declares.
func (s *Schema) WithLenientPolicy() *Schema {
	lenient := *s
	lenient.lenient = true
	return &lenient
}

// compare describes why reader cannot read the data of writer. The messages call them by the given words.
func compare(ctx context.Context, reader, writer *Schema, readerIs, writerIs string) ([]string, error) {
	c := input.NewComparison(ctx, readerIs, writerIs)
	switch r := reader.parsed.(type) {
	case *avro.Schema:
		r.Compare(writer.parsed.(*avro.Schema), c)
	case *protobuf.Schema:
		r.Compare(writer.parsed.(*protobuf.Schema), c)
	case *jsonschema.Schema:
		if reader.lenient || writer.lenient {
			c.Tolerated = lenientChanges
		}
		r.Compare(writer.parsed.(*jsonschema.Schema), c)
	}
	return c.Result()
}

// quote describes a version that conflicts, with the start of its text.
func (v Version) quote() []string {
	const maxQuoted = 10 << 10
	text := fmt.Sprintf("{oldSchema: '%s'}", v.Schema.Text())
	if len(v.Schema.Text()) > maxQuoted {
		text = fmt.Sprintf("{oldSchema: <truncated> '%.*s...'}", maxQuoted, v.Schema.Text())
	}
	return []string{fmt.Sprintf("{oldSchemaVersion: %d}", v.Number), text}
}
