package schemalog

import (
	"fmt"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/schema"
)

// Duplicates returns the versions that Versions omits, because another version has their ID with another schema. Two
// registries that both act as the leader write such records. Confluent keeps the first meaning, and Karapace the last.
// It also returns the versions with which Karapace has changed the meaning of a permanently deleted ID.
func (l *Log) Duplicates() []*Version { return slices.Clip(l.duplicates) }

func (l *Log) describeDuplicate(v *Version) string {
	if l.schemas[v.ID] == nil {
		return fmt.Sprintf("version %d of %q has ID %d, which a permanently deleted version had with other referenced schemas, "+
			"so its records can have either meaning", v.Number, v.Subject, v.ID)
	}
	return fmt.Sprintf("version %d of %q has ID %d, which another version has with another schema, so its records decode with that schema",
		v.Number, v.Subject, v.ID)
}

func (l *Log) addDuplicate(v *Version) {
	l.duplicates = append(l.duplicates, v)
	l.bytes += v.size
}

func (l *Log) removeDuplicate(subject string, number int32) {
	i := slices.IndexFunc(l.duplicates, func(v *Version) bool { return v.Subject == subject && v.Number == number })
	if i >= 0 {
		l.bytes -= l.duplicates[i].size
		l.duplicates = slices.Delete(l.duplicates, i, i+1)
	}
}

// admitDuplicates gives an ID its next meaning once no version has the first, as both registries do after a compaction.
func (l *Log) admitDuplicates(id int32) {
	for _, v := range slices.Clone(l.duplicates) {
		if v.ID == id {
			l.put(v)
		}
	}
}

// same reports whether two records have one schema. A registry writes a schema again when it deletes a version or adds one
// to another subject, and may then format it differently. Karapace also omits references that it does not support.
func (l *Log) same(a, b *Schema) bool {
	if a.Type != b.Type || contradict(a.References, b.References) {
		return false
	}
	if schema.SameText(a.Text, b.Text) {
		return true
	}
	if a.byKarapace && b.byKarapace && a.Type == schema.Protobuf && withoutBackslashes(a.Text) == withoutBackslashes(b.Text) {
		return true // each of its writes drops some
	}
	parsedA, errA := l.parse(a)
	parsedB, errB := l.parse(b)
	if errA != nil || errB != nil {
		return false
	}
	return parsedA.Text() == parsedB.Text() || a.byKarapace != b.byKarapace &&
		(parsedA.SameInKarapace(parsedB) || l.losesBackslashes(a, parsedB) || l.losesBackslashes(b, parsedA))
}

func withoutBackslashes(text string) string { return strings.ReplaceAll(text, `\`, "") }

// losesBackslashes reports whether Karapace writes a Protobuf schema of Confluent as another one. It does not escape the
// backslashes in the strings of options.
func (l *Log) losesBackslashes(original *Schema, rewritten *schema.Schema) bool {
	if original.byKarapace || original.Type != schema.Protobuf || !strings.Contains(original.Text, `\\`) {
		return false
	}
	unescaped := *original
	unescaped.Text = strings.ReplaceAll(original.Text, `\\`, `\`)
	parsed, err := l.parse(&unescaped)
	return err == nil && parsed.SameInKarapace(rewritten)
}

// contradict reports whether two lists resolve one name to different versions.
func contradict(a, b []schema.Reference) bool {
	if slices.Equal(a, b) { // Karapace accepts a repeated name
		return false
	}
	named := map[string]schema.Reference{}
	for _, r := range a {
		named[r.Name] = r
	}
	return slices.ContainsFunc(b, func(r schema.Reference) bool {
		other, found := named[r.Name]
		isPinned := r.Version > 0 && other.Version > 0
		return found && (r.Subject != other.Subject || isPinned && r.Version != other.Version)
	})
}

// referencedInSource is Referenced, but also finds a duplicate, to which the source's references still lead.
func (l *Log) referencedInSource(r schema.Reference) *Version {
	if v := l.Referenced(r); v != nil {
		return v
	}
	for _, v := range l.duplicates {
		if v.Subject == r.Subject && int(v.Number) == r.Version {
			return v
		}
	}
	return nil
}

func (l *Log) parse(s *Schema) (*schema.Schema, error) {
	dependencies, err := schema.Resolve(s.References, func(subject string, number int) (string, []schema.Reference, error) {
		v := l.referencedInSource(schema.Reference{Subject: subject, Version: number})
		if v == nil {
			return "", nil, fmt.Errorf("version %d of %q does not exist", number, subject)
		}
		return v.Text, v.References, nil
	})
	if err != nil {
		return nil, err
	}
	return schema.Parse(s.Type, s.Text, dependencies)
}
