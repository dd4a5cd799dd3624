package schemacopy

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/client/subjects"
	"github.com/chronik-stream/chronik/internal/schema"
)

// defaultContext is an optional prefix of subjects. Confluent stores it in references and aliases, and Chronik removes it.
const defaultContext = ":.:"

func unqualified(references []subjects.Reference) []subjects.Reference {
	references = slices.Clone(references)
	for i, r := range references {
		references[i].Subject = strings.TrimPrefix(r.Subject, defaultContext)
	}
	return references
}

// respell returns the references of a version with the prefixes that they had, because its GUID derives from those too.
func (s *snapshot) respell(v subjects.Entry) []subjects.Reference {
	references := slices.Clone(v.References)
	for i, r := range references {
		isQualified := func(read subjects.Reference) bool {
			return read.Name == r.Name && read.Subject == defaultContext+r.Subject
		}
		if slices.ContainsFunc(s.spelled[v.ID], isQualified) {
			references[i].Subject = defaultContext + r.Subject
		}
	}
	return references
}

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

// parseImport returns an error if the destination cannot parse an import. Unlike its clients, a registry follows no alias in a reference.
func (p *Plan) parseImport(v subjects.Entry) (*schema.Schema, error) {
	return parseWith(v, func(subject string, number int) (string, []schema.Reference, error) {
		wanted := key{subject, number}
		if used, ok := p.from.referenced(subject, number); ok && keyOf(used) != wanted && p.to.versions[wanted].ID == 0 {
			return "", nil, fmt.Errorf("it references %v through an alias, which only clients follow", wanted)
		}
		return p.from.lookup(subject, number)
	})
}

// describeBlurred returns the warning for a version whose copy shortens the name of a record, so that Java selects another type.
func describeBlurred(v subjects.Entry, record string) string {
	return fmt.Sprintf("in the copy of %v (ID %d), Java reads record %s as the type without a namespace that has its simple name; "+
		"keep the old registry for Java consumers of those records", keyOf(v), v.ID, record)
}

const conflictAdvice = `follow "Resolve conflicting references" in docs/migration/schemas.md`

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
		resolved := cmp.Or(keyOf(used), wanted)
		switch served, alias := p.servedID(wanted), p.finalAlias(wanted.subject); {
		case p.absent[resolved]:
			p.omitVersion(v, fmt.Errorf("it references %v, which is not copied", resolved))
			return true
		case served != used.ID:
			p.omitVersion(v, fmt.Errorf(`it references %v, which is %s in the source, and %s in the destination; `+conflictAdvice,
				wanted, describeID(used.ID), describeID(served)))
			return true
		case !exists && p.from.trimmed && schema.Type(v.Type) == schema.Protobuf:
			// It would stay unparsed text even once the reference arrives, and its producers would get another ID.
			p.omitVersion(v, fmt.Errorf(`it references %v, which the topic lacks; follow "Trimmed topic" in docs/migration/schemas.md`, wanted))
			return true
		case !exists && alias != "" && alias != p.from.aliases[wanted.subject]: // a later copy could add that version to the target
			p.omitVersion(v, fmt.Errorf(`it references the missing %v, which is an alias of %q only in the destination; `+conflictAdvice, wanted, alias))
			return true
		}
		pending = append(pending, used.References...)
	}
	return false
}

// deleteAheadOfReferrers repeats the order of a source that has soft-deleted a version and then added a live referrer, whose
// import would prevent that deletion. Other deletions come last, so that their subjects keep a live version meanwhile.
func (p *Plan) deleteAheadOfReferrers(ctx context.Context, destination *subjects.Client) error {
	for _, v := range p.earlyDeletions() {
		_, err := destination.DeleteVersion(ctx, v.Subject, v.Number, false)
		if err != nil && !isRejection(err) && !subjects.IsNotFound(err) { // writeVersions reports a rejection
			return fmt.Errorf("cannot soft-delete %v: %w", keyOf(v), err)
		}
		if err := p.beginImport(ctx, destination, v.Subject); err != nil { // deleting the last version ends the mode
			return err
		}
	}
	return nil
}

// softDelete also deletes a version that live ones reference, if the source has them all. Confluent allows that in some cases.
// Chronik rejects the deletion, but accepts it as an import.
func (p *Plan) softDelete(ctx context.Context, destination *subjects.Client, v subjects.Entry) error {
	_, err := destination.DeleteVersion(ctx, v.Subject, v.Number, false)
	isChronik := p.to.retired != nil
	if !isRejection(err) || !isChronik || !p.from.versions[keyOf(v)].Deleted || !p.hasOnlyCopiedReferrers(v) {
		return err
	}
	if destination.SetMode(ctx, v.Subject, subjects.Import, true) != nil { // an earlier deletion may have ended the mode
		return err
	}
	return p.importVersion(ctx, destination, v)
}

// hasOnlyCopiedReferrers reports whether the destination has live versions that reference v, and the source has them all.
func (p *Plan) hasOnlyCopiedReferrers(v subjects.Entry) (found bool) {
	for _, other := range p.to.versions {
		references := slices.ContainsFunc(other.References, func(r subjects.Reference) bool {
			used, _ := p.to.referenced(r.Subject, r.Version)
			return keyOf(used) == keyOf(v)
		})
		if !references || other.Deleted {
			continue
		}
		if p.from.versions[keyOf(other)].ID != other.ID {
			return false
		}
		found = true
	}
	return found
}

// earlyDeletions returns the deletions of the destination's versions that a live import references, and those of their referrers.
func (p *Plan) earlyDeletions() (early []subjects.Entry) {
	needed, isEarly := map[key]bool{}, map[key]bool{}
	for _, v := range p.Imports {
		for _, r := range v.References {
			if used, ok := p.to.referenced(r.Subject, r.Version); ok && !v.Deleted {
				needed[keyOf(used)] = true
			}
		}
	}
	leadsToEarly := func(r subjects.Reference) bool {
		used, _ := p.to.referenced(r.Subject, r.Version)
		return isEarly[keyOf(used)]
	}
	for _, v := range slices.Backward(p.Deletions) {
		if _, exists := p.to.versions[keyOf(v)]; exists && (needed[keyOf(v)] || slices.ContainsFunc(v.References, leadsToEarly)) {
			early, isEarly[keyOf(v)] = append(early, v), true
		}
	}
	slices.Reverse(early)
	return early
}

// checkSuppliedReferences handles the imports that would give a meaning to a schema that only the destination has. A backup can
// predate the permanent deletion of such a version and the reuse of its number, so a copy from Chronik's topic omits them.
func (p *Plan) checkSuppliedReferences() {
	referrers := p.unconfirmedReferences()
	p.Imports = slices.DeleteFunc(p.Imports, func(v subjects.Entry) bool {
		referrer, found := referrers[keyOf(v)]
		if !found {
			return false
		}
		cause := fmt.Errorf("only the destination has %v, which references this version number and may mean another schema; "+
			`follow "Check references" in docs/operations/schema-recovery.md`, referrer)
		if p.from.builtIn == nil {
			p.Warnings = append(p.Warnings, fmt.Sprintf("copying %v (ID %d), although %v", keyOf(v), v.ID, cause))
			return false
		}
		p.omitVersion(v, cause)
		return true
	})
}

// unconfirmedReferences returns a referrer for each version that the destination references but lacks. A referrer that both
// registries have confirms the source's version, because it has prevented a permanent deletion.
func (p *Plan) unconfirmedReferences() map[key]key {
	referrers, confirmed := map[key]key{}, map[key]bool{}
	for _, v := range p.to.ordered() {
		for _, r := range v.References {
			if _, resolves := p.to.referenced(r.Subject, r.Version); resolves {
				continue
			}
			for _, k := range []key{{r.Subject, r.Version}, {p.finalAlias(r.Subject), r.Version}} {
				referrers[k] = keyOf(v)
				confirmed[k] = confirmed[k] || len(p.from.spelled[v.ID]) > 0
			}
		}
	}
	maps.DeleteFunc(referrers, func(k, _ key) bool { return confirmed[k] })
	return referrers
}

// servedID returns the ID to which the destination resolves a reference after the copy, or 0 if there is none.
func (p *Plan) servedID(wanted key) int {
	for _, k := range []key{wanted, {p.finalAlias(wanted.subject), wanted.number}} {
		if v, ok := p.to.versions[k]; ok {
			return v.ID
		}
		if v, ok := p.from.versions[k]; ok && !p.absent[k] {
			return v.ID
		}
	}
	return 0
}

// finalAlias returns the target of a name in the destination after the copy, or "".
func (p *Plan) finalAlias(name string) string {
	return cmp.Or(p.from.subjects[name].alias(), p.to.aliases[name])
}

// referrers returns the versions that reference each name.
func (s *snapshot) referrers() map[string][]subjects.Entry {
	byName := map[string][]subjects.Entry{}
	for _, v := range s.ordered() {
		for _, r := range v.References {
			byName[r.Subject] = append(byName[r.Subject], v)
		}
	}
	return byName
}

// checkAlias records a conflict if the source's alias would give a reference of the destination another ID than the source has.
func (p *Plan) checkAlias(name string, referrers []subjects.Entry) {
	for _, v := range referrers {
		for _, r := range v.References {
			_, resolves := p.to.referenced(r.Subject, r.Version)
			if r.Subject != name || resolves { // the destination protects a reference that resolves
				continue
			}
			wanted := key{name, r.Version}
			used, _ := p.from.referenced(name, r.Version) // its ID is 0 if it is missing
			if served := p.servedID(wanted); served != 0 && served != used.ID {
				p.conflictf(name, "%v references %v, to which the source's alias would give ID %d of the destination", keyOf(v), wanted, served)
				return
			}
		}
	}
}

func describeID(id int) string {
	if id == 0 {
		return "missing"
	}
	return fmt.Sprint("ID ", id)
}
