package avro

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"

	"github.com/chronik-stream/chronik/internal/schema/input"
)

// Identity returns a text that is equal for the schemas that Java considers equal. The order of properties, of aliases and
// of the keys in defaults does not matter, nor does the spelling of a floating-point number. With inline, the types of
// dependencies are defined in place.
func (s *Schema) Identity(inline bool) string {
	return string(format(s.root, style{sorted: true, inline: inline, identity: true}))
}

// JavaIdentity returns the Identity of the text that Java prints. That moves an alias without a namespace into the namespace of its type.
func (s *Schema) JavaIdentity(inline bool) string {
	return string(format(s.root, style{sorted: true, inline: inline, identity: true, java: true}))
}

// identityValue writes a value with sorted members, and with each floating-point number in one spelling.
func (p *printer) identityValue(v *input.Value) {
	switch v.Kind() {
	case input.Array:
		p.raw("[")
		for _, item := range v.Items() {
			p.comma()
			p.identityValue(item)
		}
		p.raw("]")
	case input.Object:
		p.raw("{")
		for _, m := range input.SortMembers(v.Members()) {
			p.member(m.Name, m.Value)
		}
		p.raw("}")
	default:
		if v.Literal() == "-0" { // Java reads an integer
			p.raw("0")
		} else if v.Kind() != input.Number || !strings.ContainsAny(v.Literal(), ".eE") || !p.float(v.Literal(), Double) {
			p.out = v.Append(p.out, false)
		}
	}
}

// fieldDefault writes the default of a field. Java reads a quoted default of a floating-point field as a number.
func (p *printer) fieldDefault(f Field) {
	if f.Default == nil || p.coerced && !coercible(f) {
		return
	}
	p.key("default")
	text := f.Default.Text()
	isQuotedNumber := p.identity && f.Type.Kind.floating() && json.Valid([]byte(text))
	switch {
	case isQuotedNumber && p.float(text, f.Type.Kind):
	case p.rounded:
		p.coercedValue(f.Default, f.Type)
	default:
		p.json(f.Default)
	}
}

// float writes a number with an exponent, which tells it from an integer. It reports whether the text is such a number.
// Like Java, it writes a string for a number that is too large.
func (p *printer) float(text string, kind Kind) bool {
	bits := 64
	if p.rounded && kind == Float {
		bits = 32
	}
	f, err := strconv.ParseFloat(text, bits)
	switch {
	case err == nil:
		p.out = strconv.AppendFloat(p.out, f, 'e', -1, bits)
	case f > 0:
		p.string("Infinity")
	case f < 0:
		p.string("-Infinity")
	default:
		return false
	}
	return true
}

// Encoding returns a description that is equal for schemas that decode all data to the same values. It ignores docs, defaults,
// aliases and custom properties.
func (s *Schema) Encoding() []byte { return appendEncoding(nil, s.root, map[*Type]bool{}) }

func appendEncoding(out []byte, t *Type, defined map[*Type]bool) []byte {
	out = strconv.AppendQuote(out, t.FullName())
	if defined[t] {
		return out
	}
	defined[t] = true
	out = fmt.Appendf(out, "(%d %q %d %d %q", t.Kind, t.Logical, t.Scale, t.Size, t.Symbols)
	for _, f := range t.Fields {
		out = appendEncoding(strconv.AppendQuote(out, f.Name), f.Type, defined)
	}
	for _, branch := range t.Branches {
		out = appendEncoding(out, branch, defined)
	}
	if t.Element != nil {
		out = appendEncoding(out, t.Element, defined)
	}
	return append(out, ')')
}
