package state

import (
	"cmp"
	"context"
	"slices"

	"github.com/chronik-stream/chronik/internal/schema"
)

// Confluent's normalization coerces an Avro schema: it respells the numbers in defaults, and drops parts such as a default for a later
// branch of a union. Chronik's keeps both, so a normalizing producer needs further criteria to find its copied version.

// confluentNormalizes reports whether Confluent would normalize a submission. There, a subject with settings inherits none.
func (s *State) confluentNormalizes(sub *Submission) bool {
	if own := s.configs.get(sub.Subject); own != nil {
		return sub.Normalize || enabled(own.Normalize)
	}
	return sub.Normalize || enabled(s.Config(Global).Normalize)
}

func (v *Version) mayBeFromConfluent() bool { return v.Copied && !v.Sorted }

// onlyRespelled reports whether the coercion of a schema keeps all of its parts.
func onlyRespelled(sent *schema.Schema) bool {
	return sent.CoercedAvroIdentity() == sent.RoundedAvroIdentity()
}

// findCoerced returns the version that has the coerced form of a sent schema. If that form lacks a part, the version must be a copy;
// otherwise, a revision that adds the part would get no version.
func (s *State) findCoerced(ctx context.Context, versions []*Version, wanted string, equal []*candidate, sent *schema.Schema) (*Version, error) {
	if !onlyRespelled(sent) {
		versions = slices.DeleteFunc(versions, func(v *Version) bool { return !v.mayBeFromConfluent() })
	}
	return s.findFirst(ctx, versions, wanted, withIdentity(equal, sent.CoercedAvroIdentity()))
}

// preferCoerced returns the version with the coerced numbers if Confluent has stored both spellings, and otherwise exact.
func (s *State) preferCoerced(ctx context.Context, versions []*Version, wanted string, equal []*candidate, sent *schema.Schema, exact *Version,
) (*Version, error) {
	if !onlyRespelled(sent) {
		return exact, nil
	}
	coerced := withIdentity(equal, sent.CoercedAvroIdentity())
	for _, c := range coerced {
		c.normalized, c.java = false, false // these comparisons would accept both spellings
	}
	versions = slices.DeleteFunc(versions, func(v *Version) bool { return !v.mayBeFromConfluent() || v.Deleted })
	v, err := s.findFirst(ctx, versions, wanted, coerced)
	return cmp.Or(v, exact), err
}

// withIdentity returns a copy of each candidate that matches the Avro schemas with another identity, unless it has that identity.
func withIdentity(candidates []*candidate, identity string) (others []*candidate) {
	for _, c := range candidates {
		if c.identity != identity {
			other := *c
			other.Text, other.identity = identity, identity
			others = append(others, &other)
		}
	}
	return others
}
