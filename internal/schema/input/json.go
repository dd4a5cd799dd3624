package input

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"
)

// MaxDepth is the deepest nesting of arrays and objects in a JSON text.
const MaxDepth = 200

// Kind is the type of a JSON value.
type Kind uint8

// The kinds of values. Absent is the kind of a nil *Value.
const (
	Absent Kind = iota
	Null
	Bool
	Number
	String
	Array
	Object
)

// Value is a JSON value. Its methods accept nil, which is an absent member.
type Value struct {
	kind    Kind
	text    string // the content of a string, or the literal of another scalar
	items   []*Value
	members []Member
	index   map[string]int // into members, if they are many
}

// Member is a name and a value in an object.
type Member struct {
	Name  string
	Value *Value
}

// NewString returns a string value.
func NewString(text string) *Value { return &Value{kind: String, text: text} }

// Kind returns the type of the value.
func (v *Value) Kind() Kind {
	if v == nil {
		return Absent
	}
	return v.kind
}

// Text returns the content of a string, and otherwise "".
func (v *Value) Text() string {
	if v.Kind() != String {
		return ""
	}
	return v.text
}

// Literal returns a number, a boolean or null as it is written, and otherwise "".
func (v *Value) Literal() string {
	if v == nil || v.kind == String {
		return ""
	}
	return v.text
}

// Items returns the elements of an array.
func (v *Value) Items() []*Value {
	if v == nil {
		return nil
	}
	return v.items
}

// Members returns the members of an object in their order.
func (v *Value) Members() []Member {
	if v == nil {
		return nil
	}
	return v.members
}

// Get returns a member of an object, or nil.
func (v *Value) Get(name string) *Value {
	if i := v.find(name); i >= 0 {
		return v.members[i].Value
	}
	return nil
}

func (v *Value) find(name string) int {
	if v == nil || v.index == nil {
		return slices.IndexFunc(v.Members(), func(m Member) bool { return m.Name == name })
	}
	if i, ok := v.index[name]; ok {
		return i
	}
	return -1
}

// set adds a member. As in Confluent's parser, a repeated name keeps its first position and its last value.
func (v *Value) set(name string, value *Value) {
	const indexFrom = 32
	if i := v.find(name); i >= 0 {
		v.members[i].Value = value
		return
	}
	v.members = append(v.members, Member{name, value})
	if len(v.members) == indexFrom {
		v.index = map[string]int{}
	}
	for i := len(v.index); v.index != nil && i < len(v.members); i++ {
		v.index[v.members[i].Name] = i
	}
}

// ParseJSON parses a text that holds exactly one value. Its errors do not quote the text.
func ParseJSON(data []byte) (*Value, error) {
	if !utf8.Valid(data) {
		return nil, errors.New("the JSON is not valid UTF-8")
	}
	text := string(data)
	if err := CheckLimits(text); err != nil {
		return nil, err
	}
	if !json.Valid(data) {
		return nil, fmt.Errorf("invalid JSON at %s", LocateSyntaxError(data))
	}
	r := reader{text: text}
	return r.value(), nil
}

// reader builds the tree of a text that is known to be valid. Decoder.Token would be several times slower.
type reader struct {
	text string
	at   int
}

// next skips white space and separators, and returns the following byte.
func (r *reader) next() byte {
	for b := r.text[r.at]; b <= ' ' || b == ',' || b == ':'; b = r.text[r.at] {
		r.at++
	}
	return r.text[r.at]
}

func (r *reader) string() string {
	start := r.at
	r.at = closingQuote(r.text, start) + 1
	if content := r.text[start+1 : r.at-1]; !strings.Contains(content, `\`) {
		return content
	}
	var content string
	_ = json.Unmarshal([]byte(r.text[start:r.at]), &content) // valid
	return content
}

func (r *reader) value() *Value {
	v := &Value{kind: Number}
	switch r.next() {
	case '"':
		v.kind, v.text = String, r.string()
		return v
	case '[':
		for r.at++; r.next() != ']'; {
			v.items = append(v.items, r.value())
		}
		v.kind, r.at = Array, r.at+1
		return v
	case '{':
		for r.at++; r.next() != '}'; {
			v.set(r.string(), r.value())
		}
		v.kind, r.at = Object, r.at+1
		return v
	case 'n':
		v.kind = Null
	case 't', 'f':
		v.kind = Bool
	}
	v.text = r.text[r.at:]
	if end := strings.IndexAny(v.text, ",]} \t\r\n"); end >= 0 {
		v.text = v.text[:end]
	}
	r.at += len(v.text)
	return v
}

// LocateSyntaxError describes the place of the first error in an invalid JSON text. Columns count characters.
func LocateSyntaxError(data []byte) string {
	// The offset of an error in the last byte would otherwise equal that of a truncated text.
	padded := append(slices.Clip(data), ' ')
	at, remark := len(data), ", where the text ends too early"
	syntax, ok := errors.AsType[*json.SyntaxError](json.Unmarshal(padded, new(json.RawMessage)))
	if ok && int(syntax.Offset) <= len(data) {
		at, remark = max(0, int(syntax.Offset)-1), ""
	}
	before := data[:at]
	line := before[bytes.LastIndexByte(before, '\n')+1:]
	return fmt.Sprintf("line %d, column %d%s", bytes.Count(before, []byte("\n"))+1, utf8.RuneCount(line)+1, remark)
}

// CheckLimits bounds the nesting of a JSON text, the size of its tree, and its numbers: exact arithmetic with 1e999999999 would
// not finish.
func CheckLimits(text string) error {
	const maxLength, maxExponent, maxValues = 400, 400, 500_000
	depth, values, length, exponent := 0, 0, 0, -1
	for i := 0; i < len(text); i++ {
		switch b := text[i]; b {
		case '0', '1', '2', '3', '4', '5', '6', '7', '8', '9':
			length++
			if exponent >= 0 {
				exponent = 10*exponent + int(b-'0')
			}
			if length > maxLength || exponent > maxExponent {
				return Exceeded("a number has more than %d digits or an exponent beyond %d", maxLength, maxExponent)
			}
			continue
		case 'e', 'E':
			exponent = 0
			continue
		case '.', '+', '-':
			continue
		case '"':
			i = closingQuote(text, i)
		case ',':
			values++
		case '[', '{':
			values++
			depth++
			if depth > MaxDepth {
				return Exceeded("the JSON is nested more than %d levels deep", MaxDepth)
			}
		case ']', '}':
			depth--
		}
		length, exponent = 0, -1
	}
	if values > maxValues {
		return Exceeded("the JSON has more than %d values", maxValues)
	}
	return nil
}

// closingQuote returns the end of a string, or the length of the text if there is none.
func closingQuote(text string, opening int) int {
	for at := opening; ; {
		part, _, found := strings.Cut(text[at+1:], `"`)
		at += 1 + len(part)
		if backslashes := len(part) - len(strings.TrimRight(part, `\`)); !found || backslashes%2 == 0 {
			return at
		}
	}
}

// BlankComments replaces the comments of Java in a JSON text with spaces. It keeps the line breaks, for error messages.
func BlankComments(text string) []byte {
	data := []byte(text)
	for i := 0; i < len(data); i++ {
		length := 0
		switch rest := text[i:]; {
		case rest[0] == '"':
			i = closingQuote(text, i)
		case strings.HasPrefix(rest, "//"):
			if length = strings.IndexAny(rest, "\r\n"); length < 0 {
				length = len(rest)
			}
		case strings.HasPrefix(rest, "/*"):
			if length = strings.Index(rest[2:], "*/"); length < 0 {
				return data
			}
			length += len("/**/")
		}
		for j := range length {
			if data[i+j] != '\n' {
				data[i+j] = ' '
			}
		}
		i += max(0, length-1)
	}
	return data
}

// Append appends the value without white space, and optionally with the members of all objects sorted by name.
func (v *Value) Append(to []byte, sorted bool) []byte {
	if sorted {
		return v.AppendOrdered(to, SortMembers)
	}
	return v.AppendOrdered(to, nil)
}

// AppendOrdered is Append with a function that orders the members of each object, unless it is nil.
func (v *Value) AppendOrdered(to []byte, order func([]Member) []Member) []byte {
	switch v.kind {
	case String:
		return AppendString(to, v.text)
	case Array:
		to = append(to, '[')
		for i, item := range v.items {
			if i > 0 {
				to = append(to, ',')
			}
			to = item.AppendOrdered(to, order)
		}
		return append(to, ']')
	case Object:
		members := v.members
		if order != nil {
			members = order(members)
		}
		to = append(to, '{')
		for i, m := range members {
			if i > 0 {
				to = append(to, ',')
			}
			to = m.Value.AppendOrdered(append(AppendString(to, m.Name), ':'), order)
		}
		return append(to, '}')
	}
	return append(to, v.text...)
}

// SortMembers returns a copy of members, sorted by name.
func SortMembers(members []Member) []Member {
	return slices.SortedFunc(slices.Values(members), func(a, b Member) int { return strings.Compare(a.Name, b.Name) })
}

// AppendString appends a JSON string with only the escapes that JSON requires, as Confluent writes it.
func AppendString(to []byte, s string) []byte {
	const special, escapes = "\"\\\b\f\n\r\t", `"\bfnrt`
	to = append(to, '"')
	for _, b := range []byte(s) {
		if b >= ' ' && b != '"' && b != '\\' {
			to = append(to, b)
		} else if i := strings.IndexByte(special, b); i >= 0 {
			to = append(to, '\\', escapes[i])
		} else {
			to = fmt.Appendf(to, `\u%04X`, b)
		}
	}
	return append(to, '"')
}
