// Package avro parses, prints and compares Avro schemas as Apache Avro 1.12 for Java does, and validates binary data.
package avro

import (
	"math"
	"strconv"
	"strings"

	"github.com/chronik-stream/chronik/internal/schema/input"
)

// Kind is one of Avro's types.
type Kind uint8

// The primitive kinds, the unnamed complex kinds, and the named kinds.
const (
	undefined Kind = iota // a name that is used before its definition
	Null
	Boolean
	Int
	Long
	Float
	Double
	Bytes
	String
	Array
	Map
	Union
	Record
	Enum
	Fixed
)

var kindNames = [...]string{
	"", "null", "boolean", "int", "long", "float", "double", "bytes", "string", "array", "map", "union", "record", "enum", "fixed",
}

// String returns the kind as a schema spells it.
func (k Kind) String() string { return kindNames[k] }

func (k Kind) primitive() bool { return k >= Null && k <= String }

// Type is a node of a schema. All uses of a name share one Type, so a recursive schema has cycles.
type Type struct {
	Kind     Kind
	Name     string // the full name of a record, enum or fixed
	Fields   []Field
	Symbols  []string
	Branches []*Type
	Element  *Type  // of an array or map
	Size     int    // of a fixed
	Logical  string // "" unless the logical type is known and valid
	Scale    int    // of a decimal
	Digits   int    // the precision of a decimal

	isError       bool
	open          bool     // the parser is inside the definition
	ambiguous     bool     // see Schema.AmbiguousName
	referenced    bool     // defined by a dependency
	homonyms      []string // for a name without a namespace: the namespaces in which a dependency defines that name too
	doc           *input.Value
	aliases       []string // full names
	defaultSymbol *input.Value
	properties    []input.Member
	index         map[string]int // into Fields or Symbols
}

// Field is a field of a record.
type Field struct {
	Name    string
	Type    *Type
	Default *input.Value // nil if there is none; it need not match the type

	doc        *input.Value
	order      string // "" if ascending
	aliases    []string
	properties []input.Member
}

// FullName returns the name of a named type, and otherwise its kind.
func (t *Type) FullName() string {
	if t.Name != "" {
		return t.Name
	}
	return t.Kind.String()
}

// HasField reports whether the type is a record with a field of that name.
func (t *Type) HasField(name string) bool {
	_, ok := t.index[name]
	return ok && t.Kind == Record
}

// Schema is a parsed schema.
type Schema struct {
	root      *Type
	text      string
	irregular bool
	blurred   string
}

// BlurredName returns a record that uses its own full name, which Text shortens to an AmbiguousName, or "".
func (s *Schema) BlurredName() string { return s.blurred }

// AmbiguousName returns a record that uses its own simple name, although an earlier type without a namespace has that name too, or "".
// The specification and this package select the record, but Avro 1.12.1 for Java selects the other type.
func (s *Schema) AmbiguousName() string {
	seen := map[*Type]bool{}
	for pending := []*Type{s.root}; len(pending) > 0; pending = pending[1:] {
		t := pending[0]
		if t == nil || seen[t] {
			continue
		}
		if t.ambiguous {
			return t.Name
		}
		seen[t] = true
		pending = append(append(pending, t.Element), t.Branches...)
		for _, f := range t.Fields {
			pending = append(pending, f.Type)
		}
	}
	return ""
}

// Irregular reports whether the schema or a dependency has a name that the specification forbids, but Confluent accepts.
func (s *Schema) Irregular() bool { return s.irregular }

// Root returns the type of the schema. The caller must not modify it.
func (s *Schema) Root() *Type { return s.root }

// Text returns the schema as Java's Schema.toString writes it. The types of dependencies appear by name.
func (s *Schema) Text() string { return s.text }

// Aliases returns the other full names of a named type.
func (t *Type) Aliases() []string { return t.aliases }

// Normalized returns Text with properties and aliases sorted.
func (s *Schema) Normalized() string { return string(format(s.root, style{sorted: true})) }

// Resolved returns Text with the types of dependencies defined in place.
func (s *Schema) Resolved() string { return string(format(s.root, style{inline: true})) }

func splitName(full string) (namespace, name string) {
	i := strings.LastIndexByte(full, '.')
	return full[:max(0, i)], full[i+1:]
}

// qualify returns the full name that a name has within a namespace.
func qualify(name, namespace string) string {
	if namespace != "" && !strings.Contains(name, ".") {
		return namespace + "." + name
	}
	if space, simple := splitName(name); space == "" {
		return simple
	}
	return name
}

// setLogical accepts the logical type of a definition if it is valid. Avro ignores other logical types.
func (t *Type) setLogical(definition *input.Value) {
	name, valid := definition.Get("logicalType").Text(), false
	switch name {
	case "date", "time-millis":
		valid = t.Kind == Int
	case "time-micros", "timestamp-millis", "timestamp-micros", "timestamp-nanos",
		"local-timestamp-millis", "local-timestamp-micros", "local-timestamp-nanos":
		valid = t.Kind == Long
	case "uuid":
		valid = t.Kind == String || t.Kind == Fixed && t.Size == 16
	case "duration":
		valid = t.Kind == Fixed && t.Size == 12
	case "big-decimal":
		valid = t.Kind == Bytes
	case "decimal":
		precision, _ := integer(definition.Get("precision"))
		scale, ok := integer(definition.Get("scale"))
		fits := t.Kind == Bytes || t.Kind == Fixed && float64(precision) <= math.Log10(2)*(8*float64(t.Size)-1)
		if valid = fits && precision > 0 && (ok || definition.Get("scale") == nil) && scale >= 0 && scale <= precision; valid {
			t.Scale, t.Digits = scale, precision
		}
	}
	if valid {
		t.Logical = name
	}
}

func integer(v *input.Value) (int, bool) {
	n, err := strconv.ParseInt(v.Literal(), 10, 32)
	return int(n), err == nil
}
