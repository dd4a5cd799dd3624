package state

import (
	"crypto/sha256"
	"encoding/hex"
	"iter"
	"slices"

	"github.com/chronik-stream/chronik/internal/schema"
)

// A reference is a subject and a version number, so the meaning of an ID and of a GUID depends on what that pair resolves to.
// The pair keeps its schema even after both sides were deleted: an import can revive the ID, a registration derives the same
// GUID, and clients cache versions by number. Only a copy or a mirror may reuse the pair, since it must keep the source's numbers.
// The retired ID and its GUID then stay unreadable.

// pin is the digest of the schema that a retired schema has referenced as a version.
type pin struct {
	Subject string `json:"subject"`
	Version int32  `json:"version"`
	Digest  string `json:"digest"`
}

// retired returns what remains of a schema that no version uses.
func (s *State) retired(stored *Schema) *Schema {
	rest := &Schema{ID: stored.ID, GUID: stored.GUID, Retired: stored.digest, Closure: s.closure(stored.References)}
	for _, r := range stored.References {
		if v := s.Referenced(r); v != nil {
			rest.Pins = append(rest.Pins, pin{v.Subject, v.Number, s.SchemaOf(v).digest})
		}
	}
	return rest
}

// retiredByMirror is retired for a schema that the source of a mirror has deleted, and may restore.
func (s *State) retiredByMirror(stored *Schema) *Schema {
	rest := s.retired(stored)
	rest.ByMirror, rest.Unified = true, s.unifiedDigest(stored.Content)
	rest.UnifiedClosure = s.unifiedClosure(stored.References)
	return rest
}

// unifiedClosure is closure for the unifiedDigest of each schema. It returns "" if a reference is missing.
func (s *State) unifiedClosure(references []Reference) string {
	if _, err := s.dependencies(references, nil); err != nil || len(references) == 0 {
		return ""
	}
	var parts []string
	for r, used := range s.reached(references) {
		parts = append(parts, r.key()+s.unifiedDigest(used.Content))
	}
	h := hasher{Hash: sha256.New(), delimited: true}
	h.text(sortedSet(parts)...) // Karapace's references are sorted, and Confluent's are not
	return hex.EncodeToString(h.Sum(nil))
}

// closure returns a digest of all schemas that references lead to, or "" if there are none.
func (s *State) closure(references []Reference) string {
	if len(references) == 0 {
		return ""
	}
	h := hasher{Hash: sha256.New(), delimited: true}
	for r, used := range s.reached(references) {
		h.text(r.key(), used.digest)
	}
	return hex.EncodeToString(h.Sum(nil))
}

// reached returns each direct or indirect reference with its schema. Closures are stored, so the order must never change.
func (s *State) reached(references []Reference) iter.Seq2[Reference, *Schema] {
	return func(yield func(Reference, *Schema) bool) {
		seen := map[string]bool{}
		for pending := slices.Clone(references); len(pending) > 0; pending = pending[1:] {
			r := pending[0]
			v := s.Referenced(r)
			if v == nil || seen[r.key()] {
				continue
			}
			if !yield(r, s.SchemaOf(v)) {
				return
			}
			seen[r.key()] = true
			pending = append(pending, s.SchemaOf(v).References...)
		}
	}
}

// mayDiffer reports whether a schema that was retired without a closure, as by release 0.4.0, may have had other references than an
// import under its ID. An import must be able to recover a deleted schema, so only a reference to a later ID is a reason.
func (s *State) mayDiffer(assigned, wanted *Schema) bool {
	if assigned.Retired == "" || assigned.Closure != "" {
		return false
	}
	for _, used := range s.reached(wanted.References) {
		if used.ID > assigned.ID {
			return true
		}
	}
	return false
}

// differs reports whether an assigned schema has another meaning than a wanted one.
func (s *State) differs(assigned, wanted *Schema) bool {
	return assigned.digest != wanted.digest || assigned.Closure != "" && assigned.Closure != s.closure(wanted.References)
}

// contradictsPin reports whether a retired schema has referenced a version that had another digest.
func (s *State) contradictsPin(subject string, n int32, digest string) bool {
	for p := range s.pins.under(versionKey(subject, n)) {
		if p.Digest != digest {
			return true
		}
	}
	return false
}

// served returns the version that clients get for a reference while its subject stands for a target, or nil. Only a copied
// schema can reference a version that its subject lacks.
func (s *State) served(r Reference, target string) *Version {
	if own := s.versions.get(r.key()); own != nil {
		return own
	}
	return s.versions.get(versionKey(target, r.Version))
}

// dependents returns the schemas that reference a version, optionally also through an alias of its subject.
func (s *State) dependents(subject string, n int32, throughAliases bool) iter.Seq[*Schema] {
	keys := []string{versionKey(subject, n)}
	for _, alias := range s.AliasesOf(subject) {
		if key := versionKey(alias, n); throughAliases && s.versions.get(key) == nil {
			keys = append(keys, key)
		}
	}
	return func(yield func(*Schema) bool) {
		for _, key := range keys {
			for referrer := range s.referrers.under(key) {
				if !yield(referrer) {
					return
				}
			}
		}
	}
}

func (s *State) isReferenced(subject string, n int32) bool {
	return first(s.dependents(subject, n, true)) != nil
}

// Referenced returns the version that clients get for a reference, or nil.
func (s *State) Referenced(r Reference) *Version { return s.served(r, s.Target(r.Subject)) }

// checkAlias returns an error if a new alias of a subject, which is "" for none, changes what a reference resolves to. Only an
// import may supply a missing version, because the registry cannot tell whether it is the right one.
func (s *State) checkAlias(subject, alias string, imported bool) error {
	for referrer := range s.referrers.under(name(subject)) {
		for _, r := range referrer.References {
			switch old, next := s.Referenced(r), s.served(r, alias); {
			case r.Subject != subject:
			case old == nil && alias != "" && alias != s.Target(subject) && !imported:
				return Errorf(CodeReferenceExists, "Schema %d references the missing version %d of subject '%s', and would use that of '%s'; "+
					"if that is the right schema, set the alias in the mode IMPORT.", referrer.ID, r.Version, subject, alias)
			case old != nil && (next == nil || s.SchemaOf(next).digest != s.SchemaOf(old).digest):
				return Errorf(CodeReferenceExists, "Schema %d references version %d of subject '%s' through the alias '%s', which "+
					"therefore cannot change; delete that schema permanently first.", referrer.ID, old.Number, old.Subject, subject)
			}
		}
	}
	return nil
}

// checkReferences rejects a new Avro schema whose records the clients would encode in different ways.
func (s *State) checkReferences(c *candidate) error {
	if c.Type != schema.Avro {
		return nil
	}
	conflict, err := schema.AvroConflict(convertReferences(c.References), s.lookupFor(nil))
	if err != nil {
		return invalidSchema("cannot compare the versions that it references: %v.", err)
	}
	if conflict != "" {
		return invalidSchema("%s; reference the same version everywhere.", conflict)
	}
	return nil
}
