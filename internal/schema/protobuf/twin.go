package protobuf

import (
	"regexp"
	"strings"
)

// No text with placeholders serves a Java serializer that normalizes and looks up its schema, because it gives map entries no index.
// It needs a second ID, the twin, whose text lacks the placeholders.

var placeholderBlock = regexp.MustCompile(`(?m)^ *message ` + placeholderPrefix + `\w+ \{\n *\}\n`)

// TwinText returns the text of the twin of a canonical text, or "" if that has no placeholders.
func TwinText(stored string) string {
	if SkipsEntries(stored) || !MayHavePlaceholders(stored) || !placeholderBlock.MatchString(stored) {
		return ""
	}
	return skipsEntriesComment + placeholderBlock.ReplaceAllString(stored, "")
}

// SkipsEntries reports whether a canonical text is for writers that give map entries no index.
func SkipsEntries(stored string) bool { return strings.HasPrefix(stored, skipsEntriesComment) }

// NeedsTwin reports whether the writer is a Java serializer that a text with placeholders does not serve.
func (w *Writer) NeedsTwin() bool {
	return !w.countsEntries && !w.schema.file.skipsEntries && w.schema.Ambiguous()
}

// ResolvesIn reports whether each message of a stored schema has the index that the writer uses.
func (w *Writer) ResolvesIn(stored *Schema) bool {
	for name, index := range stored.numbering(true) {
		if w.indexes[name] != index {
			return false
		}
	}
	return true
}
