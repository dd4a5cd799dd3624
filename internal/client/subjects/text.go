package subjects

import (
	"bytes"
	"encoding/json"
	"strings"

	"github.com/rogpeppe/go-internal/diff"
)

// maxIndentation bounds the white space that Pretty adds, which would otherwise grow with the square of the nesting.
const maxIndentation = 8 << 20

// Pretty returns the text of a schema, indented if it is JSON, with a final line feed.
func (s Schema) Pretty() string { return pretty([]byte(s.Text)) }

func pretty(text []byte) string {
	var indented bytes.Buffer
	if indentation(text) <= maxIndentation && json.Indent(&indented, text, "", "  ") == nil {
		text = indented.Bytes()
	}
	return string(bytes.TrimSpace(text)) + "\n"
}

// indentation returns about how many spaces json.Indent would add.
func indentation(text []byte) (spaces int) {
	depth, quoted := 0, false
	for i := 0; i < len(text) && spaces <= maxIndentation; i++ {
		switch c := text[i]; {
		case c == '"':
			quoted = !quoted
		case c == '\\':
			i++
		case quoted:
		case c == '{' || c == '[':
			depth++
			spaces += 4 * depth
		case c == '}' || c == ']':
			depth--
		case c == ',':
			spaces += 2 * depth
		}
	}
	return spaces
}

// Details returns the references, the metadata and the rule set of a schema as indented JSON, or "" if it has none.
func (s Schema) Details() string {
	var details bytes.Buffer
	encoder := json.NewEncoder(&details)
	encoder.SetEscapeHTML(false)
	err := encoder.Encode(struct {
		Schema
		Type string `json:"schemaType,omitempty"` // these hide the embedded fields
		Text string `json:"schema,omitempty"`
	}{Schema: s})
	if err != nil || details.String() == "{}\n" {
		return ""
	}
	return pretty(details.Bytes())
}

// Change is the role of a line in a difference.
type Change string

// The roles of lines.
const (
	Kept    Change = "kept"
	Added   Change = "added"
	Removed Change = "removed"
	Gap     Change = "gap" // starts a section, with its line numbers
)

// Line is a line of a unified diff, with its marker.
type Line struct {
	Change Change
	Text   string
}

// Difference compares the types, the texts and the details of two schemas. It returns nothing if they are equal.
func Difference(from, to Schema) (lines []Line) {
	const headerLines = 3
	changes := map[byte]Change{' ': Kept, '+': Added, '-': Removed, '@': Gap}
	unified := diff.Diff("", []byte(from.Pretty()+from.Details()), "", []byte(to.Pretty()+to.Details()))
	for line := range strings.Lines(string(unified)) {
		lines = append(lines, Line{changes[line[0]], strings.TrimRight(line, "\r\n")})
	}
	lines = lines[min(headerLines, len(lines)):]
	if from.Type != to.Type { // one text can be both an Avro schema and a JSON schema
		lines = append([]Line{{Removed, "-schemaType: " + from.Type}, {Added, "+schemaType: " + to.Type}}, lines...)
	}
	return lines
}
