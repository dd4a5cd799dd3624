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

func liveFromConfluent(versions []*Version) []*Version {
	return slices.DeleteFunc(slices.Clone(versions), func(v *Version) bool { return !v.mayBeFromConfluent() || v.Deleted })
}

// findInJavaOrder returns the copied version of a normalized JSON schema whose members Confluent sorts in another order.
func (s *State) findInJavaOrder(ctx context.Context, versions []*Version, sub *Submission, wanted string, candidates []*candidate) (*Version, error) {
	first := candidates[0]
	if first.Type != schema.JSON || !first.normalized || !s.confluentNormalizes(sub) {
		return nil, nil
	}
	text := schema.InJavaOrder(first.Text)
	if text == first.Text {
		return nil, nil
	}
	var sorted []*candidate
	for _, c := range candidates {
		other := &candidate{Content: c.Content, equal: true}
		other.Text = text
		sorted = append(sorted, other)
	}
	return s.findFirst(ctx, liveFromConfluent(versions), wanted, sorted)
}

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

// preferCoerced returns the version with the coerced numbers if Confluent has stored both spellings, and otherwise found.
func (s *State) preferCoerced(ctx context.Context, versions []*Version, wanted string, equal []*candidate, sent *schema.Schema, found *Version,
) (*Version, error) {
	if !onlyRespelled(sent) {
		return found, nil
	}
	var coerced []*candidate
	for _, c := range equal {
		coerced = append(coerced, c.coerced(sent))
	}
	if s.equalAvro(coerced[0], s.SchemaOf(found)) {
		return found, nil
	}
	v, err := s.findFirst(ctx, liveFromConfluent(versions), wanted, coerced)
	return cmp.Or(v, found), err
}

// coerced returns a candidate for the coerced form of a sent schema. It omits normalized and java, whose comparisons would accept
// both spellings.
func (c *candidate) coerced(sent *schema.Schema) *candidate {
	other := &candidate{Content: c.Content, equal: true, identity: sent.CoercedAvroIdentity()}
	other.Text = other.identity
	return other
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
