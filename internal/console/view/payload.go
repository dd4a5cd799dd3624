package view

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"strings"

	"github.com/chronik-stream/chronik/internal/client/serde"
)

// The limits keep a page responsive whatever a record contains.
const (
	maxCellBytes = 120
	maxLineBytes = 400
	maxTextBytes = 128 << 10
	maxHexBytes  = 4 << 10
	maxSpans     = 20_000
	maxIndent    = 32
)

// span is text with a CSS class.
type span struct{ Class, Text string }

// The classes of the brackets around a part of a document that can be folded.
const (
	foldStart = "fold-start"
	foldEnd   = "fold-end"
)

// isLong reports whether a table cell is too small for a payload.
func isLong(data []byte) bool { return len(data) > maxCellBytes || bytes.ContainsRune(data, '\n') }

// line returns the start of a payload for a table cell.
func line(data []byte, format serde.Format) []span {
	shown := data[:min(len(data), maxLineBytes)]
	var spans []span
	switch {
	case format == serde.Null:
		return []span{{"absent", "null"}}
	case len(data) == 0:
		return []span{{"absent", "empty"}}
	case format == serde.Binary:
		spans = []span{{"muted", fmt.Sprintf("% x", shown)}}
	case !format.IsJSON():
		spans = []span{{Text: strings.ToValidUTF8(string(shown), "")}}
	default:
		spans = highlight(shown, false)
	}
	if len(shown) < len(data) {
		spans = append(spans, span{"muted", "…"})
	}
	return spans
}

// document is a payload for the page of a record.
type document struct {
	Spans   []span
	Clipped bool
}

func newDocument(data []byte, format serde.Format) document {
	shown := data[:min(len(data), maxTextBytes)]
	var spans []span
	switch {
	case len(data) == 0:
		spans = line(data, format)
	case format == serde.Binary:
		shown = data[:min(len(data), maxHexBytes)]
		spans = []span{{"hexdump", hex.Dump(shown)}}
	case !format.IsJSON():
		spans = []span{{Text: strings.ToValidUTF8(string(shown), "")}}
	default:
		spans = highlight(shown, true)
	}
	return document{spans, len(shown) < len(data) || len(spans) >= maxSpans}
}

// highlight splits JSON into colored tokens. Unlike encoding/json, it accepts a document that was cut off, and keeps
// numbers as they are.
func highlight(data []byte, indent bool) (spans []span) {
	const space = " \t\r\n"
	depth := 0
	newline := func(otherwise string) string {
		if !indent {
			return otherwise
		}
		return "\n" + strings.Repeat("  ", min(max(depth, 0), maxIndent))
	}
	for rest := strings.TrimLeft(strings.ToValidUTF8(string(serde.Unescape(data)), ""), space); rest != "" && len(spans) < maxSpans; {
		s := span{Text: rest[:tokenLength(rest)]}
		rest = strings.TrimLeft(rest[len(s.Text):], space)
		switch s.Text {
		case "{}", "[]":
		case "{", "[":
			depth++
			if indent && depth <= maxIndent {
				spans, s.Text = append(spans, span{foldStart, s.Text}), ""
			}
			s.Text += newline("")
		case "}", "]":
			depth--
			if spans = append(spans, span{Text: newline("")}); indent && depth < maxIndent {
				s.Class = foldEnd
			}
		case ",":
			s.Text += newline(" ")
		case ":":
			s.Text += " "
		default:
			if s.Class = "literal"; strings.HasPrefix(rest, ":") {
				s.Class = "property"
			} else if s.Text[0] == '"' {
				s.Class = "string"
			}
		}
		spans = append(spans, s)
	}
	return spans
}

func tokenLength(s string) int {
	switch {
	case strings.HasPrefix(s, "{}"), strings.HasPrefix(s, "[]"):
		return 2
	case s[0] == '"':
		for i := 1; i < len(s); i++ {
			if s[i] == '\\' {
				i++
			} else if s[i] == '"' {
				return i + 1
			}
		}
	default:
		if i := strings.IndexAny(s, "{}[],: \t\r\n"); i >= 0 {
			return max(i, 1)
		}
	}
	return len(s)
}
