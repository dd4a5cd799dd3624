package schemalog

import "github.com/chronik-stream/chronik/internal/schema"

// latest is the version with which early registries have stored a reference to the newest version.
const latest = -1

// Referenced returns the version that a reference leads to, or nil: that of the subject itself, or else that of its alias's target.
func (l *Log) Referenced(r schema.Reference) *Version {
	alias, _ := l.Configs[r.Subject]["alias"].(string) // a missing setting is no string
	for _, subject := range []string{r.Subject, alias} {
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

// newest returns a soft-deleted version only if a subject has no other.
func (l *Log) newest(subject string) (found *Version) {
	for _, v := range l.subjects[subject] {
		if found == nil || found.Deleted && !v.Deleted || found.Deleted == v.Deleted && v.Number > found.Number {
			found = v
		}
	}
	return found
}
