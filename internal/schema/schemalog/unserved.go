package schemalog

import (
	"regexp"
	"strings"

	"github.com/chronik-stream/chronik/internal/schema"
)

// Karapace stores its own print of a Protobuf file, and cannot always read that back. The registration then fails, but its record
// stays. Karapace never serves that schema, and assigns its ID again after a restart.

var (
	// unlabeledField matches a field of a top-level message, or a numeric option.
	unlabeledField = regexp.MustCompile(`(?m)^  ([\w.]+) \w+ = \d`)
	syntaxLine     = regexp.MustCompile(`(?m)^\s*(syntax|edition)\s*=`)
)

// isUnserved reports whether Karapace has written a schema that it certainly rejects.
func (s *Schema) isUnserved() bool {
	return s.byKarapace && s.Type == schema.Protobuf && (lacksLabels(s.Text) || hasUnescapedQuote(s.Text))
}

// lacksLabels recognizes the print of a proto2 descriptor.
func lacksLabels(text string) bool {
	if syntaxLine.MatchString(text) {
		return false
	}
	for _, field := range unlabeledField.FindAllStringSubmatch(text, -1) {
		if field[1] != "option" {
			return true
		}
	}
	return false
}

// hasUnescapedQuote reports whether a string is unterminated, or touches a character that belongs inside it.
func hasUnescapedQuote(text string) bool {
	for i := 0; i < len(text); i++ {
		switch rest := text[i:]; {
		case strings.HasPrefix(rest, "/*"):
			return false // only a formatter keeps such comments, and it also escapes strings
		case strings.HasPrefix(rest, "//"):
			line, _, _ := strings.Cut(rest, "\n")
			i += len(line)
		case rest[0] == '"' || rest[0] == '\'':
			end := closingQuote(rest)
			if end < 0 || !isSeparator(text, i-1, "=:,([{") || !isSeparator(rest, end+1, ",;)]}>") {
				return true
			}
			i += end
		}
	}
	return false
}

// isSeparator reports whether a text has a space, a quote, some other byte or its end at an index.
func isSeparator(text string, i int, others string) bool {
	return i < 0 || i >= len(text) || strings.IndexByte(" \t\r\n\"'"+others, text[i]) >= 0
}

// closingQuote returns the end of the string with which a text starts, or -1.
func closingQuote(text string) int {
	for i := 1; i < len(text); i++ {
		switch text[i] {
		case '\\':
			i++
		case text[0]:
			return i
		}
	}
	return -1
}

// isDeletionByKarapace reports whether a record soft-deletes a Protobuf version. Karapace then prints the file again, and may alter it.
func (v *Version) isDeletionByKarapace(old *Version) bool {
	return v.Deleted && v.byKarapace && v.ID == old.ID && v.Type == schema.Protobuf && old.Type == schema.Protobuf
}

// yieldID frees the ID of a new version from a schema that Karapace no longer serves under it. If that schema is valid, records may
// have it, so its version becomes a duplicate.
func (l *Log) yieldID(next *Version) {
	known := l.schemas[next.ID]
	if known == nil || !known.byKarapace || known.Type != schema.Protobuf || l.same(known, next.Schema) {
		return
	}
	_, invalid := l.parse(known)
	if invalid == nil && (!next.byKarapace || next.Deleted || known.uses > 1) { // Karapace has served it, and may alter it in a rewrite
		return
	}
	var displaced *Version
	for _, v := range l.Versions() {
		if v.Schema != known {
			continue
		}
		if invalid != nil {
			l.warnf("skipped version %d of %q, because it is invalid, and Karapace has assigned its ID %d again", v.Number, v.Subject, v.ID)
		} else if v.Subject != next.Subject || v.Number != next.Number {
			displaced = v
		}
		l.remove(v.Subject, v.Number, Overwritten)
	}
	if displaced != nil { // only now, because the removal admits duplicates
		l.addDuplicate(displaced)
	}
}
