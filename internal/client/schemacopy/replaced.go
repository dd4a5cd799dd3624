package schemacopy

import (
	"slices"

	"github.com/chronik-stream/chronik/internal/client/subjects"
)

// replacedVersions returns the destination's live versions that the source has soft-deleted and then replaced, by their successors.
// Registering a schema again removes its soft-deleted version, so only the higher version with the same ID shows that deletion.
func replacedVersions(from, to *snapshot) map[key][]subjects.Entry {
	referenced := map[key]bool{} // the destination may reject their deletion
	for _, s := range []*snapshot{from, to} {
		for _, v := range s.versions {
			for _, r := range v.References {
				used, _ := to.referenced(r.Subject, r.Version)
				referenced[keyOf(used)] = true
			}
		}
	}
	replaced := map[key][]subjects.Entry{}
	for _, name := range from.names {
		if to.subjects[name].isAlias() { // a deletion would reach its target
			continue
		}
		newest := map[int]key{} // by ID
		for _, v := range from.subjects[name].versions {
			newest[v.ID] = keyOf(v)
		}
		for _, v := range to.subjects[name].versions {
			_, remains := from.versions[keyOf(v)]
			if successor := newest[v.ID]; successor.number > v.Number && !remains && !v.Deleted && !referenced[keyOf(v)] {
				replaced[successor] = append(replaced[successor], v)
			}
		}
	}
	return replaced
}

// hasReplaced reports whether a registry has soft-deleted and then replaced a version from the other one.
func (s *snapshot) hasReplaced(v subjects.Entry, from *snapshot) bool {
	_, remains := s.versions[keyOf(v)]
	return !remains && slices.ContainsFunc(s.subjects[v.Subject].versions, func(successor subjects.Entry) bool {
		return successor.ID == v.ID && successor.Number > v.Number && from.versions[keyOf(successor)].ID == 0 && sameContent(from, v, s, successor)
	})
}
