package schemacopy

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/chronik-stream/chronik/internal/client/subjects"
)

// pinReferences replaces the version "latest", which early registries have stored in references, with its current number. An ID
// that the destination has keeps its numbers.
func (s *snapshot) pinReferences(to *snapshot) {
	copied := map[int][]subjects.Reference{}
	for _, v := range to.versions {
		copied[v.ID] = v.References
	}
	for _, v := range s.ordered() {
		v.References = slices.Clone(v.References)
		for i, r := range v.References {
			if r.Version != subjects.Latest {
				continue
			}
			number, versions := s.latest(r.Subject)
			isSame := func(other subjects.Reference) bool { return other.Name == r.Name && other.Subject == r.Subject }
			if at := slices.IndexFunc(copied[v.ID], isSame); at >= 0 {
				number = copied[v.ID][at].Version
			}
			if versions > 1 {
				s.warnf("%v (ID %d) references the latest version of %q, and gets version %d; "+
					"records that were written with another version can decode wrongly", keyOf(v), v.ID, r.Subject, number)
			}
			v.References[i].Version = number
			s.replace(v)
		}
	}
}

// latest returns the number that "latest" stands for in a reference, and how many versions there are. Without versions, it is 1,
// because any version that the subject gets would otherwise fill the reference.
func (s *snapshot) latest(subject string) (number, count int) {
	versions := s.subjects[subject].versions
	if len(versions) == 0 {
		versions = s.subjects[s.aliases[subject]].versions
	}
	var live, last int
	for _, v := range versions {
		last = v.Number
		if !v.Deleted {
			live = v.Number
		}
	}
	return cmp.Or(live, last, 1), len(versions)
}

// omitDependent omits a version unless each of its direct and indirect references leads to the same ID in both registries, or
// to none in both. It reports whether it did. The ID of the version would otherwise have another meaning in the destination.
func (p *Plan) omitDependent(v subjects.Entry) bool {
	seen := map[key]bool{}
	for pending := slices.Clone(v.References); len(pending) > 0; pending = pending[1:] {
		wanted := key{pending[0].Subject, pending[0].Version}
		if seen[wanted] {
			continue
		}
		seen[wanted] = true
		used, exists := p.from.referenced(wanted.subject, wanted.number)
		switch served := p.servedID(wanted); {
		case exists && p.absent[keyOf(used)]:
			p.omitVersion(v, fmt.Errorf("it references %v, which is not copied", keyOf(used)))
			return true
		case served != used.ID:
			p.omitVersion(v, fmt.Errorf(`it references %v, which is %s in the source, and %s in the destination; `+
				`follow "Resolve conflicting references" in docs/migration/schemas.md`, wanted, describeID(used.ID), describeID(served)))
			return true
		}
		pending = append(pending, used.References...)
	}
	return false
}

// servedID returns the ID to which the destination resolves a reference after the copy, or 0 if there is none.
func (p *Plan) servedID(wanted key) int {
	alias := cmp.Or(p.from.subjects[wanted.subject].alias(), p.to.aliases[wanted.subject])
	for _, k := range []key{wanted, {alias, wanted.number}} {
		if v, ok := p.to.versions[k]; ok {
			return v.ID
		}
		if v, ok := p.from.versions[k]; ok && !p.absent[k] {
			return v.ID
		}
	}
	return 0
}

func describeID(id int) string {
	if id == 0 {
		return "missing"
	}
	return fmt.Sprint("ID ", id)
}
