package avro

import (
	"strconv"

	"github.com/chronik-stream/chronik/internal/schema/input"
)

// CoercedIdentity returns the Identity of what Confluent stores if it normalizes the schema. Besides sorting, Confluent converts
// each default to the type of its field or of the first branch, and drops one that it cannot convert. It also drops the empty doc
// of a type, turns an error into a record, and moves a type without a namespace into the enclosing one.
func (s *Schema) CoercedIdentity() string {
	return string(format(s.root, style{sorted: true, identity: true, coerced: true, rounded: true}))
}

// RoundedIdentity returns the Identity with each floating-point default in the precision of its type. Before release 19, Java
// prints some floats with more digits than necessary, so the stored default can differ from the default in CoercedIdentity.
func (s *Schema) RoundedIdentity() string {
	return string(format(s.root, style{sorted: true, identity: true, rounded: true}))
}

func firstBranch(t *Type) *Type {
	if len(t.Branches) > 0 {
		return t.Branches[0]
	}
	return t
}

func (k Kind) floating() bool { return k == Float || k == Double }

// coercible reports whether Confluent keeps the default of a field.
func coercible(f Field) bool {
	switch kind := firstBranch(f.Type).Kind; f.Default.Kind() {
	case input.Number:
		_, err := strconv.ParseInt(f.Default.Literal(), 10, 64)
		return kind.floating() || err == nil && (kind == Int || kind == Long)
	case input.String:
		return kind == String || kind == Enum || kind == Bytes || kind == Fixed || f.Type.Kind.floating()
	default:
		return true
	}
}

// coercedValue writes a default in which each number has the precision of its type.
func (p *printer) coercedValue(v *input.Value, t *Type) {
	switch t = firstBranch(t); {
	case v.Kind() == input.Array && t.Kind == Array:
		p.raw("[")
		for _, item := range v.Items() {
			p.comma()
			p.coercedValue(item, t.Element)
		}
		p.raw("]")
	case v.Kind() == input.Object:
		p.raw("{")
		for _, m := range input.SortMembers(v.Members()) {
			p.key(m.Name)
			p.coercedValue(m.Value, memberType(t, m.Name))
		}
		p.raw("}")
	default:
		literal := v.Literal()
		if literal == "-0" { // Java reads an integer
			literal = "0"
		}
		if v.Kind() != input.Number || !t.Kind.floating() || !p.float(literal, t.Kind) {
			p.identityValue(v)
		}
	}
}

// memberType returns an undefined type unless t is a map, or a record with that field.
func memberType(t *Type, name string) *Type {
	switch {
	case t.Kind == Map:
		return t.Element
	case t.HasField(name):
		return t.Fields[t.index[name]].Type
	}
	return &Type{}
}
