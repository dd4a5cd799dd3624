package schemalog

import (
	"cmp"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/schema"
)

// latest is the version with which early registries have stored a reference to the newest version.
const latest = -1

// Referenced returns the version that a reference resolves to, or nil. It looks in the subject, and then in its alias's target.
func (l *Log) Referenced(r schema.Reference) *Version {
	for _, subject := range []string{r.Subject, l.Alias(r.Subject)} {
		v := l.subjects[subject][int32(r.Version)]
		if r.Version == latest {
			v = l.newest(subject)
		}
		if v != nil {
			return v
		}
	}
	return nil
}

// AsCopied returns a schema as a copy imports it: with numbers in all references, and normalized if Karapace has sorted it.
func (l *Log) AsCopied(s *Schema) *Schema {
	copied := *s
	copied.References = slices.Clone(s.References)
	for i, r := range s.References {
		if r.Version == latest {
			copied.References[i].Version = int(cmp.Or(l.Referenced(r), &Version{Number: 1}).Number)
		}
	}
	if !s.Sorted {
		return &copied
	}
	parsed, err := l.parse(&copied)
	if err == nil { // otherwise, it is copied as text
		copied.Text = parsed.Normalized()
		slices.SortStableFunc(copied.References, func(a, b schema.Reference) int { return strings.Compare(a.Name, b.Name) })
	}
	return &copied
}

// Alias returns the subject for which a name stands, or "".
func (l *Log) Alias(subject string) string {
	target, _ := l.Config(subject)[aliasSetting].(string) // a missing setting is no string
	return unqualified(target)
}

// newest returns a soft-deleted version only if a subject has no other.
func (l *Log) newest(subject string) (found *Version) {
	for _, v := range l.subjects[subject] {
		if found == nil || found.Deleted && !v.Deleted || found.Deleted == v.Deleted && v.Number > found.Number {
			found = v
		}
	}
	return found
}
