package state

import (
	"iter"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/chronik-stream/chronik/internal/schema"
)

const (
	// Global is the subject under which the global settings are stored.
	Global = ""
	// Latest stands for the highest version that is not deleted.
	Latest int32 = -1

	maxSubjectBytes  = 512
	maxVersions      = schema.MaxVersions // so that one batch can delete them
	maxDeletionBytes = 8 << 20            // the size of that batch
)

// ParseSubject returns a subject without the prefix of the default context. The context alone is Global.
func ParseSubject(text string) (string, error) {
	subject := strings.TrimPrefix(text, ":.:")
	var why string
	switch {
	case len(subject) > maxSubjectBytes:
		why = "it is longer than 512 bytes"
	case !utf8.ValidString(subject) || strings.ContainsFunc(subject, unicode.IsControl):
		why = "it contains control characters or invalid UTF-8"
	case strings.HasPrefix(subject, ":."):
		why = "named contexts are not supported"
	case subject == "__GLOBAL" || subject == "__EMPTY":
		why = "the name is reserved"
	default:
		return subject, nil
	}
	return "", Errorf(CodeInvalidSubject, "Invalid subject %.100q: %s.", text, why)
}

// Filter selects versions by whether they are soft-deleted. A subject is soft-deleted if all its versions are.
type Filter int

// The filters.
const (
	Live Filter = iota
	All
	OnlyDeleted
)

// Accepts reports whether the filter selects something that is soft-deleted or not.
func (f Filter) Accepts(deleted bool) bool { return f == All || deleted == (f == OnlyDeleted) }

// Subjects returns the subjects with a prefix, in order.
func (s *State) Subjects(prefix string, f Filter) iter.Seq[string] {
	return func(yield func(string) bool) {
		for subject := range s.subjects.under(prefix) {
			if f.Accepts(subject.live == 0) && !yield(subject.name) {
				return
			}
		}
	}
}

// CheckSubject returns an error unless the filter selects the subject.
func (s *State) CheckSubject(subject string, f Filter) error {
	if counts := s.subjects.get(subject); counts == nil || !f.Accepts(counts.live == 0) {
		return subjectNotFound(subject)
	}
	return nil
}

// Versions returns the versions of a subject, oldest first.
func (s *State) Versions(subject string, f Filter) []*Version {
	return collect(s.versions.under(name(subject)), f)
}

func collect(versions iter.Seq[*Version], f Filter) (list []*Version) {
	for v := range versions {
		if f.Accepts(v.Deleted) {
			list = append(list, v)
		}
	}
	return list
}

func last(versions []*Version) *Version {
	if len(versions) == 0 {
		return nil
	}
	return versions[len(versions)-1]
}

// Version returns a version of a subject. Latest is a soft-deleted version only if the subject has no other.
func (s *State) Version(subject string, n int32, f Filter) (*Version, error) {
	if err := s.CheckSubject(subject, f); err != nil {
		return nil, err
	}
	v := s.versions.get(versionKey(subject, n))
	if n == Latest {
		if v = last(s.Versions(subject, Live)); v == nil {
			v = last(s.Versions(subject, f))
		}
	}
	if v == nil || !f.Accepts(v.Deleted) {
		return nil, versionNotFound(n)
	}
	return v, nil
}

// LatestWith returns the highest version whose metadata has all the given properties.
func (s *State) LatestWith(subject string, properties map[string]string, f Filter) (*Version, error) {
	if err := s.CheckSubject(subject, f); err != nil {
		return nil, err
	}
	for _, v := range slices.Backward(s.Versions(subject, f)) {
		m := s.SchemaOf(v).Metadata
		matches := m != nil
		for key := range properties {
			matches = matches && m.sharesProperty(&Metadata{Properties: properties}, key)
		}
		if matches {
			return v, nil
		}
	}
	return nil, ErrNotFound
}
