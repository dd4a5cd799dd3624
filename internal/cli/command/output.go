package command

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"text/tabwriter"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"

	"github.com/chronik-stream/chronik/internal/platform/text"
)

// formats are the values of --format.
var formats = []string{"table", "json", "yaml", "name"}

// Result is the result of a command, in a form for each format.
type Result struct {
	Value any // marshalled for json and yaml
	Table func(t *Table)
	Names []string // for name: one a line, as arguments for other commands
}

// Print writes the result in the given format.
func (r Result) Print(w io.Writer, format string) error {
	switch format {
	case "json":
		return writeJSON(w, r.Value)
	case "yaml":
		return WriteYAML(w, r.Value)
	case "name":
		var b bytes.Buffer
		for _, n := range r.Names {
			b.WriteString(text.Printable(n) + "\n")
		}
		return writeAll(w, &b)
	default:
		t := &Table{}
		r.Table(t)
		return t.write(w)
	}
}

// writeAll writes a result at once, so that a reader who has found what he looks for (| grep -q) does not fail the command.
func writeAll(w io.Writer, b *bytes.Buffer) error {
	_, err := w.Write(b.Bytes())
	return err
}

func writeJSON(w io.Writer, v any) error {
	e := json.NewEncoder(w)
	e.SetIndent("", "  ")
	e.SetEscapeHTML(false)
	return e.Encode(v)
}

// noYAML matches what may stand in JSON and not in YAML, or means a line feed there. Both know the escapes.
var noYAML = regexp.MustCompile(`[\x{7f}-\x{9f}\x{feff}\x{fffe}\x{ffff}]`)

// WriteYAML writes the value as its JSON would be, so that the names and the order of fields are
// the same in both: JSON is YAML, and only its style is changed.
func WriteYAML(w io.Writer, v any) error {
	asJSON, err := json.Marshal(v)
	if err != nil {
		return err
	}
	asJSON = noYAML.ReplaceAllFunc(asJSON, func(c []byte) []byte {
		r, _ := utf8.DecodeRune(c)
		return fmt.Appendf(nil, `\u%04x`, r)
	})
	var doc yaml.Node
	if err := yaml.Unmarshal(asJSON, &doc); err != nil {
		return err
	}
	plain(&doc)
	e := yaml.NewEncoder(w)
	e.SetIndent(2)
	if err := e.Encode(&doc); err != nil {
		return err
	}
	return e.Close()
}

// oldYAML matches texts that YAML 1.1, which many programs still read, takes for a truth value, a number to the base 60 or a default.
var oldYAML = regexp.MustCompile(`^(?i:y|n|yes|no|on|off|=|[-+]?[0-9][0-9_]*(:[0-5]?[0-9])+(\.[0-9_]*)?)$`)

// plain takes the flow and quoting style of JSON off a node; the encoder quotes where YAML 1.2 needs it.
func plain(n *yaml.Node) {
	quoted := oldYAML.MatchString(n.Value) || strings.HasPrefix(n.Value, "\t") // many programs read no block of lines that begins with a tab
	if len(n.Content) > 0 || n.Kind == yaml.ScalarNode && !(n.Tag == "!!str" && quoted) {
		n.Style = 0
	}
	for _, child := range n.Content {
		plain(child)
	}
}

// Table is text in columns, in blocks one below the other.
type Table struct{ blocks [][][]string }

// Line adds a line of text that is in no column.
func (t *Table) Line(format string, args ...any) {
	args = slices.Clone(args)
	for i, a := range args {
		if s, ok := a.(string); ok {
			args[i] = text.Printable(s)
		}
	}
	t.blocks = append(t.blocks, [][]string{{fmt.Sprintf(format, args...)}})
}

// Head begins a new block of columns; Row adds a row to it.
func (t *Table) Head(columns ...string) { t.blocks = append(t.blocks, [][]string{columns}) }

// Row adds a row to the block that Head has begun.
func (t *Table) Row(cells ...any) {
	row := make([]string, len(cells))
	for i, c := range cells {
		row[i] = text.Printable(fmt.Sprint(c))
	}
	last := len(t.blocks) - 1
	t.blocks[last] = append(t.blocks[last], row)
}

func (t *Table) write(w io.Writer) error {
	var b bytes.Buffer
	for _, block := range t.blocks {
		tw := tabwriter.NewWriter(&b, 0, 8, 3, ' ', 0)
		for _, row := range block {
			fmt.Fprintln(tw, strings.Join(row, "\t"))
		}
		if err := tw.Flush(); err != nil {
			return err
		}
	}
	var out bytes.Buffer
	for line := range strings.Lines(b.String()) {
		out.WriteString(strings.TrimRight(line, " \n") + "\n")
	}
	return writeAll(w, &out)
}

// OrDash is a text for a table, which shows a dash where it is empty.
func OrDash(s string) string {
	if s == "" {
		return "-"
	}
	return s
}
