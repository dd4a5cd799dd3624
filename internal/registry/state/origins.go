package state

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// sourceValue is what the registry keeps of a cluster whose schemas it has copied.
type sourceValue struct {
	// IDFloor is the ID above which new schemas get theirs.
	IDFloor int32 `json:"idFloor"`
	// Unused is the start of the source's own range, until an ID of that range is seen.
	Unused int32 `json:"unused,omitempty"`
	// BuiltIn means that the source's own registry has had versions, so the topic of any other registry there is outdated.
	BuiltIn bool `json:"builtIn,omitempty"`
	// Withheld has the source's IDs that are not copied because of MergeOptions.Objection, in order.
	Withheld []int32 `json:"withheld,omitempty"`

	cluster string
}

// copyValue marks a subject, or the global settings, as a copy. The mark outlasts a cutover, which may be undone.
type copyValue struct {
	Source string `json:"source"`
	// Version is the highest version that was copied, or 0 if there is none. A higher one cannot have been deleted here.
	Version int32 `json:"version,omitempty"`
	// Readable is the highest version of the source whose ID was readable here only through another version, such as a displaced one.
	Readable int32 `json:"readable,omitempty"`
	// Missing means that the source no longer has the subject. It then counts as local, so that an operator can delete it.
	Missing bool `json:"missing,omitempty"`
	// Local means that the subject is no copy, because it has other settings or versions here. It only gains the source's versions.
	Local bool `json:"local,omitempty"`
	// Floor is the number above which the subject has continued after a failover, or 0. It ends when the subject follows again,
	// or when the source has a version above it too.
	Floor int32 `json:"floor,omitempty"`
	settingMarks

	subject string
}

// settingMarks shows which settings of a subject were copied. They are deleted only after the source's tombstone is read.
type settingMarks struct {
	Config bool `json:"config,omitempty"`
	Mode   bool `json:"mode,omitempty"`
}

func (s settingMarks) any() bool { return s.Config || s.Mode }

func (s settingMarks) has(kind Kind) bool {
	return kind == KindConfig && s.Config || kind == KindMode && s.Mode
}

// CopiedFrom returns the ID of the cluster from which a mirror has copied a subject, or "".
func (s *State) CopiedFrom(subject string) string {
	if mark := s.copies.get(subject); mark != nil && !mark.Missing && !mark.Local {
		return mark.Source
	}
	return ""
}

// hasCopied reports whether a mirror has copied a subject from a source up to the number of a version.
func (s *State) hasCopied(v *Version, source string) bool {
	mark := s.copies.get(v.Subject)
	return mark != nil && mark.Source == source && !mark.Missing && v.Number <= mark.Version
}

// WithheldFrom returns the mirrored cluster whose schema with an ID was not copied because of MergeOptions.Objection, or "".
func (s *State) WithheldFrom(id int32) string {
	for source := range s.sources.under("") {
		if _, found := slices.BinarySearch(source.Withheld, id); found {
			return source.cluster
		}
	}
	return ""
}

func (s *State) applySource(key Key, value []byte) error {
	v, err := decode[sourceValue](value)
	if err != nil {
		return err
	}
	if v != nil {
		v.cluster = key.Subject
	}
	s.sources.set(key.Subject, v, v != nil)
	return nil
}

func (s *State) applyCopy(key Key, value []byte) error {
	v, err := decode[copyValue](value)
	if err != nil {
		return err
	}
	if v != nil {
		v.subject = key.Subject
	}
	if existed := s.copies.get(key.Subject) != nil; existed != (v != nil) {
		s.count(entryBytes+len(key.Subject), v != nil)
	}
	s.copies.set(key.Subject, v, v != nil)
	return nil
}

var displacedSuffix = regexp.MustCompile(`\.displaced-[0-9]+$`)

// displacedSubject returns the subject that keeps the ID of a version readable, if two clusters disagree about that version.
// The name contains the ID, so it never has two meanings.
func displacedSubject(v *Version) string {
	suffix := fmt.Sprintf(".displaced-%d", v.ID)
	return strings.ToValidUTF8(v.Subject[:min(len(v.Subject), maxSubjectBytes-len(suffix))], "") + suffix
}

// Undisplaced returns the subject from which a mirror has displaced the schema of a subject, or else the subject itself.
func Undisplaced(subject string) string {
	if at := displacedSuffix.FindStringIndex(subject); at != nil && at[0] > 0 {
		return subject[:at[0]]
	}
	return subject
}

// HasMerged reports whether a mirror has ever read the whole registry of a source cluster.
func (s *State) HasMerged(source string) bool { return s.sources.get(source) != nil }

// HasCopiedVersions reports whether a mirror has copied a version from a source cluster, and has not seen it disappear there.
func (s *State) HasCopiedVersions(source string) bool {
	for mark := range s.copies.under("") {
		if mark.Source == source && mark.Version > 0 {
			return true
		}
	}
	return false
}

// HasMergedBuiltIn reports whether a mirror has ever seen a version in the own registry of a source cluster.
func (s *State) HasMergedBuiltIn(source string) bool {
	known := s.sources.get(source)
	return known != nil && known.BuiltIn
}

// HasVersions reports whether any subject has a version, even a soft-deleted one.
func (s *State) HasVersions() bool { return first(s.versions.under("")) != nil }
