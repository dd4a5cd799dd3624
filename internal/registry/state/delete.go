package state

import (
	"cmp"

	"github.com/chronik-stream/chronik/internal/coordinator"
)

// DeleteVersion deletes a version and returns its number. Only a soft-deleted version can be deleted permanently.
func (s *State) DeleteVersion(subject string, n int32, permanent bool) (int32, []coordinator.Record, error) {
	v, err := s.Version(subject, n, All)
	switch {
	case err != nil:
		return 0, nil, err
	case v.Deleted && !permanent:
		return 0, nil, Errorf(CodeVersionSoftDeleted,
			"Subject '%s' Version %d was soft deleted. Set permanent=true to delete it permanently.", subject, v.Number)
	case v.Deleted && n == Latest && s.subjects.get(subject).versions > 1: // the client may have just soft-deleted a lower one
		return 0, nil, Errorf(CodeVersionNotFound,
			"Subject '%s' has no latest version, because all its versions are soft-deleted; specify the version by its number.", subject)
	case !v.Deleted && permanent:
		return 0, nil, cmp.Or(s.checkWritable(subject), Errorf(CodeVersionNotSoftDeleted,
			"Subject '%s' Version %d was not deleted first. Delete it without permanent=true, and retry.", subject, v.Number))
	}
	records, err := s.delete(subject, []*Version{v}, permanent)
	return v.Number, records, err
}

// DeleteSubject deletes all versions of a subject and returns their numbers.
func (s *State) DeleteSubject(subject string, permanent bool) (numbers []int32, _ []coordinator.Record, _ error) {
	versions := s.Versions(subject, Live)
	switch err := s.CheckSubject(subject, All); {
	case err != nil:
		return nil, nil, err
	case len(versions) == 0 && !permanent:
		return nil, nil, Errorf(CodeSubjectSoftDeleted, "Subject '%s' was soft deleted. Set permanent=true to delete it permanently.", subject)
	case len(versions) > 0 && permanent:
		return nil, nil, cmp.Or(s.checkWritable(subject), Errorf(CodeSubjectNotSoftDeleted,
			"Subject '%s' was not deleted first. Delete it without permanent=true, and retry.", subject))
	case permanent:
		versions = s.Versions(subject, All)
	}
	for _, v := range versions {
		numbers = append(numbers, v.Number)
	}
	records, err := s.delete(subject, versions, permanent)
	if len(versions) > maxVersions && coordinator.Size(records) > maxDeletionBytes { // imports can exceed the limit
		return nil, nil, Errorf(CodeNotPermitted, "Subject '%s' has too many versions to delete them together; first delete some separately.", subject)
	}
	return numbers, records, err
}

func (s *State) delete(subject string, versions []*Version, permanent bool) (records []coordinator.Record, err error) {
	if err := s.checkWritable(subject); err != nil {
		return nil, err
	}
	if !permanent {
		for _, v := range versions {
			deleted := *v
			deleted.Deleted = true
			records = append(records, deleted.record())
		}
		return records, s.checkUnreferenced(setOf(versions), Live)
	}
	if records, err = s.purge(versions); err == nil && len(versions) == s.subjects.get(subject).versions {
		records = append(records, Key{Kind: KindConfig, Subject: subject}.tombstone(), Key{Kind: KindMode, Subject: subject}.tombstone())
	}
	return records, err
}

// purge removes versions, and retires the schemas that no other version has. Soft-deleted referrers prevent it too,
// because they stay readable by ID.
func (s *State) purge(versions []*Version) (records []coordinator.Record, _ error) {
	removed, seen := setOf(versions), map[int32]bool{}
	if err := s.checkUnreferenced(removed, All); err != nil {
		return nil, err
	}
	for _, v := range versions {
		records = append(records, v.recordKey().tombstone())
		if !seen[v.ID] && !s.usedOutside(v.ID, removed, All) {
			records = append(records, s.retired(s.SchemaOf(v)).record())
		}
		seen[v.ID] = true
	}
	return records, nil
}

// checkUnreferenced returns an error if a version outside a set references one inside it.
func (s *State) checkUnreferenced(versions map[*Version]bool, f Filter) error {
	checked := map[int32]bool{}
	for v := range versions {
		for referrer := range s.dependents(v.Subject, v.Number, f == All) {
			if !checked[referrer.ID] && s.usedOutside(referrer.ID, versions, f) {
				return Errorf(CodeReferenceExists, "One or more references exist to version %d of subject '%s'; "+
					"delete the referencing versions first, in the same way.", v.Number, v.Subject)
			}
			checked[referrer.ID] = true
		}
	}
	return nil
}

func (s *State) usedOutside(id int32, versions map[*Version]bool, f Filter) bool {
	for v := range s.Uses(id) {
		if f.Accepts(v.Deleted) && !versions[v] {
			return true
		}
	}
	return false
}

func setOf(versions []*Version) map[*Version]bool {
	set := make(map[*Version]bool, len(versions))
	for _, v := range versions {
		set[v] = true
	}
	return set
}
