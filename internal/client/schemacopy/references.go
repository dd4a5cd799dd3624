package schemacopy

import (
	"slices"

	"github.com/chronik-stream/chronik/internal/client/subjects"
)

// pinReferences replaces the version "latest", which early registries have stored in references, with its current number.
func (s *snapshot) pinReferences() {
	for _, v := range s.versions {
		v.References = slices.Clone(v.References)
		for i, r := range v.References {
			if r.Version != subjects.Latest {
				continue
			}
			if len(s.subjects[r.Subject].versions) == 0 && !s.subjects[r.Subject].isAlias() {
				v.References[i].Version = 1 // otherwise, any version that the subject gets would fill the reference
			}
			for _, used := range s.subjects[r.Subject].versions {
				if !used.Deleted {
					v.References[i].Version = used.Number
				}
			}
			s.replace(v)
		}
	}
}
