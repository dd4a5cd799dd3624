package schemalog

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"

	"github.com/chronik-stream/chronik/internal/schema"
)

// Karapace returns a permanently deleted ID for the same text and references, even if those now lead to other schemas. The
// records of that ID then have two meanings.

type digest [sha256.Size]byte

// meaning identifies a schema and all schemas that its references lead to, whichever registry has formatted them.
type meaning struct{ own, referenced digest }

// rememberMeaning records a schema that has lost its last version.
func (l *Log) rememberMeaning(s *Schema) {
	if m, known := l.meaningOf(s); known {
		l.purgedMeanings[s.ID] = m
	}
}

// changesMeaning reports whether Karapace has restored a permanently deleted schema with other referenced schemas.
func (l *Log) changesMeaning(s *Schema) bool {
	former, purged := l.purgedMeanings[s.ID]
	if !purged || !s.byKarapace && !l.servedByKarapace {
		return false
	}
	current, known := l.meaningOf(s)
	return known && current.own == former.own && current.referenced != former.referenced
}

// meaningOf reports false if a schema has no references, or if one is missing.
func (l *Log) meaningOf(s *Schema) (_ meaning, known bool) {
	reached := map[string]digest{}
	for pending := slices.Clone(s.References); len(pending) > 0; pending = pending[1:] {
		v := l.referencedInSource(pending[0])
		if v == nil {
			return meaning{}, false
		}
		key := fmt.Sprintf("%q %d", v.Subject, v.Number)
		if _, seen := reached[key]; !seen {
			reached[key] = l.digestsOf(v.Schema).encoding
			pending = append(pending, v.References...)
		}
	}
	if len(reached) == 0 {
		return meaning{}, false
	}
	var all []byte
	for _, key := range slices.Sorted(maps.Keys(reached)) {
		all = fmt.Appendf(all, "%s %x\n", key, reached[key])
	}
	return meaning{own: l.digestsOf(s).text, referenced: sha256.Sum256(all)}, true
}

// digests identify one schema. A referenced schema with another text but the same encoding leaves the meaning of records intact.
type digests struct{ text, encoding digest }

// digestsOf parses each schema only once, because many deleted schemas can reference it.
func (l *Log) digestsOf(s *Schema) *digests {
	if s.digests == nil {
		text, encoding := s.Text, s.Text
		if parsed, err := l.parse(s); err == nil {
			text, encoding = parsed.Reduced(), parsed.Encoding()
		}
		s.digests = &digests{text: sha256.Sum256([]byte(schema.Unified(text))), encoding: sha256.Sum256([]byte(schema.Unified(encoding)))}
	}
	return s.digests
}
