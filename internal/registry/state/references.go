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
		if v := s.served(r, s.Target(r.Subject)); v != nil {
			rest.Pins = append(rest.Pins, pin{v.Subject, v.Number, s.SchemaOf(v).digest})
		}
	}
	return rest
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
			v := s.served(r, s.Target(r.Subject))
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

// mayDiffer reports whether a schema, which may be nil, was retired without a closure, as by release 0.4.0, and may have had
// other references than a wanted one. A registration needs no former GUID, so any reference is a reason. An import must be able
// to recover a deleted schema, so only a reference to a later ID is.
func (s *State) mayDiffer(assigned, wanted *Schema) bool {
	if assigned == nil || assigned.Retired == "" || assigned.Closure != "" {
		return false
	}
	for _, used := range s.reached(wanted.References) {
		if wanted.ID == 0 || used.ID > assigned.ID {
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

// checkAlias returns an error if a new alias of a subject, which is "" for none, changes what a reference resolves to.
func (s *State) checkAlias(subject, alias string) error {
	for referrer := range s.referrers.under(name(subject)) {
		for _, r := range referrer.References {
			old, next := s.served(r, s.Target(subject)), s.served(r, alias)
			if r.Subject == subject && old != nil && (next == nil || s.SchemaOf(next).digest != s.SchemaOf(old).digest) {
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
