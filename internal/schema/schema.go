// Package schema parses, identifies and compares Avro, Protobuf and JSON schemas as Confluent Schema Registry does, and
// validates payloads against them. It opens no file and no connection, and all of its work is bounded.
package schema

import (
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/chronik-stream/chronik/internal/schema/avro"
	"github.com/chronik-stream/chronik/internal/schema/input"
	"github.com/chronik-stream/chronik/internal/schema/jsonschema"
	"github.com/chronik-stream/chronik/internal/schema/protobuf"
)

// Type is a schema format, spelled as in the registry's API.
type Type string

// The supported formats.
const (
	Avro     Type = "AVRO"
	JSON     Type = "JSON"
	Protobuf Type = "PROTOBUF"
)

// ParseType returns the format with a name. The empty name means Avro.
func ParseType(name string) (Type, error) {
	switch t := Type(name); t {
	case "":
		return Avro, nil
	case Avro, JSON, Protobuf:
		return t, nil
	}
	return "", fmt.Errorf("%w: unknown schema type %.40q; use AVRO, JSON or PROTOBUF", ErrInvalid, name)
}

// The limits of a schema.
const (
	MaxSize       = 1 << 20 // bytes of one schema's text
	MaxTotalSize  = 4 << 20 // bytes of a schema and all of its dependencies
	MaxReferences = 1000    // direct and indirect
	MaxVersions   = 10_000  // of a subject, unless they are imported
)

var (
	// ErrInvalid matches every error that rejects a schema or its references.
	ErrInvalid = errors.New("invalid schema")
	// ErrLimit also matches if a schema, a comparison or a payload exceeds a limit of size, nesting or work.
	ErrLimit = input.ErrLimit
)

// Schema is a parsed schema. It is immutable and safe for concurrent use.
type Schema struct {
	kind    Type
	parsed  parsed
	lenient bool // see WithLenientPolicy
}

// parsed is what the formats have in common.
type parsed interface {
	Text() string
	Normalized() string
	Irregular() bool
}

// Parse compiles a schema. Protobuf may be text or a base64 descriptor. The dependencies are those that Resolve returns.
// Every error matches ErrInvalid.
func Parse(t Type, text string, dependencies []Dependency) (*Schema, error) {
	if err := checkSize(text, dependencies); err != nil {
		return nil, err
	}
	text = strings.TrimPrefix(text, "\uFEFF")
	if strings.TrimSpace(text) == "" {
		return nil, fmt.Errorf("%w: the schema is empty", ErrInvalid)
	}
	s, err := &Schema{kind: t}, error(nil)
	switch t {
	case Avro:
		s.parsed, err = avro.Parse(text, dependencies)
	case Protobuf:
		s.parsed, err = protobuf.Parse(text, dependencies)
	case JSON:
		s.parsed, err = jsonschema.Parse(text, dependencies)
	default:
		err = fmt.Errorf("unknown schema type %.40q", t)
	}
	if err == nil && len(s.Text()) > MaxSize { // stored text must parse again
		err = input.Exceeded("the formatted schema is larger than %d bytes", MaxSize)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	return s, nil
}

// Type returns the format of the schema.
func (s *Schema) Type() Type { return s.kind }

// Text returns the canonical text, which a registry stores and returns. Two schemas of one type and with the same
// references are identical if their texts are equal. Parsing the text yields the same text.
func (s *Schema) Text() string { return s.parsed.Text() }

// Normalized returns the text that replaces Text if a client requests normalization: the order of properties, imports,
// options and Protobuf fields no longer matters. Parsing it yields a schema whose Text and Normalized both equal it.
func (s *Schema) Normalized() string { return s.parsed.Normalized() }

// Irregular reports whether the schema or a dependency violates its specification in a way that Confluent accepts. Nodes
// that lack level 2 of the registry's feature cannot parse such a schema.
func (s *Schema) Irregular() bool { return s.parsed.Irregular() }

// BlurredName returns the full name of an Avro record that Java would take for another type in the canonical text, or "".
func (s *Schema) BlurredName() string {
	if p, ok := s.parsed.(*avro.Schema); ok {
		return p.BlurredName()
	}
	return ""
}

// AmbiguousName returns avro.Schema.AmbiguousName, or "" for the other formats.
func (s *Schema) AmbiguousName() string {
	if p, ok := s.parsed.(*avro.Schema); ok {
		return p.AmbiguousName()
	}
	return ""
}

// AvroIdentity returns avro.Schema.Identity, or "" for the other formats.
func (s *Schema) AvroIdentity(inline bool) string {
	if p, ok := s.parsed.(*avro.Schema); ok {
		return p.Identity(inline)
	}
	return ""
}

// JavaAvroIdentity returns avro.Schema.JavaIdentity, or "" for the other formats.
func (s *Schema) JavaAvroIdentity(inline bool) string {
	if p, ok := s.parsed.(*avro.Schema); ok {
		return p.JavaIdentity(inline)
	}
	return ""
}

// RoundedAvroIdentity returns avro.Schema.RoundedIdentity, or "" for the other formats.
func (s *Schema) RoundedAvroIdentity() string {
	if p, ok := s.parsed.(*avro.Schema); ok {
		return p.RoundedIdentity()
	}
	return ""
}

// CoercedAvroIdentity returns avro.Schema.CoercedIdentity, or "" for the other formats.
func (s *Schema) CoercedAvroIdentity() string {
	if p, ok := s.parsed.(*avro.Schema); ok {
		return p.CoercedIdentity()
	}
	return ""
}

// coercibleText finds what Confluent can change in a normalized Avro text: a default other than null, an empty doc or namespace, an error.
var coercibleText = regexp.MustCompile(`"default":[^n]|"doc":""|"namespace":""|"error"`)

// ConfluentMayNormalizeFurther is a check of the text that spares most schemas the parsing for ConfluentNormalizesFurther.
func ConfluentMayNormalizeFurther(t Type, text string) bool {
	return t == Avro && coercibleText.MatchString(text)
}

// ConfluentNormalizesFurther reports whether a schema is in normal form, but Confluent's normalization would change it. A producer that
// normalizes then misses it there.
func (s *Schema) ConfluentNormalizesFurther() bool {
	return s.CoercedAvroIdentity() != s.AvroIdentity(false) && s.Normalized() == s.Text()
}

// Protobuf returns the compiled file of a Protobuf schema, and nil for the other formats.
func (s *Schema) Protobuf() *protobuf.Schema {
	p, _ := s.parsed.(*protobuf.Schema)
	return p
}

// SameInKarapace reports whether two schemas differ at most in what Karapace changes if it writes a schema of Confluent again.
func (s *Schema) SameInKarapace(other *Schema) bool {
	return s.kind == other.kind && SameText(s.Reduced(), other.Reduced())
}

// SameWithoutEscapes is SameInKarapace for two Protobuf texts whose strings differ as in successive prints by Karapace. Such a text
// may be invalid.
func SameWithoutEscapes(a, b string, parse func(text string) (*Schema, error)) bool {
	parsedA, errA := parse(protobuf.WithoutEscapes(a))
	parsedB, errB := parse(protobuf.WithoutEscapes(b))
	return errA == nil && errB == nil && parsedA.SameInKarapace(parsedB)
}

// Reduced returns a text without the differences that Karapace causes, apart from those that Unified removes.
func (s *Schema) Reduced() string {
	if s.kind == Protobuf {
		return s.Protobuf().Reduced()
	}
	return s.Normalized()
}

// Encoding is like Reduced, but also omits the common annotations that affect neither the bytes nor the names in a record.
func (s *Schema) Encoding() string {
	switch p := s.parsed.(type) {
	case *avro.Schema:
		return string(p.Encoding())
	case *protobuf.Schema:
		return p.Encoding()
	}
	return s.Reduced()
}

// Reprints reports whether a schema is what a registry may store for another one, which it has received as sent.
func (s *Schema) Reprints(other *Schema, sent string) bool {
	switch {
	case s.kind != other.kind:
		return false
	case s.kind == Avro:
		return s.AvroIdentity(false) == other.AvroIdentity(false)
	case s.kind == JSON:
		return EqualJSON(s.Text(), other.Text())
	}
	// An import keeps the message indexes. Only release 0.4.0 has shifted them, and its result is ambiguous.
	if p := s.Protobuf(); !p.Ambiguous() && p.ShiftsForJava(p.Text(), other.Protobuf(), sent) {
		return false
	}
	w := protobuf.NewWriter(other.Protobuf(), sent, false)
	w.Java = true // Confluent's registry prints like its client
	fits := func(p *protobuf.Schema) bool { return w.Fit(p) != protobuf.Unfit || w.MayReprint() && w.Reprints(p) }
	if fits(s.Protobuf()) {
		return true
	}
	exported := s.Protobuf().ForJava().WithBytesAsCharacters()
	return fits(exported) || fits(exported.ForReprint())
}

// Format returns the schema as the API's parameter "format" selects it. "serialized" is the base64 descriptor of a
// Protobuf schema, and "resolved" is an Avro schema with its references inlined. Anything else yields Text.
func (s *Schema) Format(format string) string {
	switch p := s.parsed.(type) {
	case *protobuf.Schema:
		if strings.EqualFold(format, "serialized") {
			return p.Serialized()
		}
	case *avro.Schema:
		if strings.EqualFold(format, "resolved") {
			return p.Resolved()
		}
	}
	return s.Text()
}

// RecordName returns the name that the record name strategies put into a subject: the full name of an Avro type, the
// title of a JSON schema, or the full name of the Protobuf message that body selects. The body is what ParseFrame returns.
// RecordName does not allocate.
func (s *Schema) RecordName(f Frame, body []byte) (string, error) {
	switch p := s.parsed.(type) {
	case *avro.Schema:
		return p.Root().FullName(), nil
	case *protobuf.Schema:
		indexes, _, err := f.splitIndexes(body)
		if err != nil {
			return "", err
		}
		return p.MessageName(indexes)
	}
	if title := s.parsed.(*jsonschema.Schema).Title(); title != "" {
		return title, nil
	}
	return "", errors.New("the JSON schema has no title, which a record name strategy needs")
}

// Validate returns an error unless body, which ParseFrame returns, is exactly one value of the schema. Its time and memory
// are linear in the size of the body. It does not allocate for valid Avro and Protobuf payloads, and does not retain body.
// Errors name fields, but do not quote the payload.
func (s *Schema) Validate(f Frame, body []byte) error {
	switch p := s.parsed.(type) {
	case *avro.Schema:
		if p.Root().Kind == avro.Bytes { // Confluent's serializers omit the length
			return nil
		}
		return p.Validate(body)
	case *protobuf.Schema:
		indexes, payload, err := f.splitIndexes(body)
		if err != nil {
			return err
		}
		return p.Validate(indexes, payload)
	}
	return s.parsed.(*jsonschema.Schema).Validate(body)
}
