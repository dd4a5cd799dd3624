package state

import (
	"cmp"
	"maps"
	"slices"
)

// Release 0.4.0 has stored a null metadata property as an empty value, and has put both into the compatibility group of the
// versions without the property. Confluent gives an empty value a separate group. The content of an ID never changes, so each
// version records the origin of its empty values.

// EmptyValues is the origin of the empty metadata properties of a version.
type EmptyValues string

const (
	// emptyOrNull means that they may stand for nulls, or that the version has none.
	emptyOrNull EmptyValues = ""
	// emptyRegistered means that a registration has added the version, and has omitted its nulls.
	emptyRegistered EmptyValues = "registered"
	// emptyImported means that another registry has reported them as empty. That registry may have release 0.4.0.
	emptyImported EmptyValues = "imported"
)

// Reported returns the origin for a response. An import needs only emptyRegistered, without which a null would find the version.
func (origin EmptyValues) Reported() EmptyValues {
	if origin == emptyRegistered {
		return origin
	}
	return emptyOrNull
}

// origin returns the origin of the empty values in the version that a submission adds.
func (sub *Submission) origin() EmptyValues {
	switch {
	case sub.FirstLevel && sub.ID == 0:
		return emptyOrNull
	case sub.ID == 0:
		return emptyRegistered
	case len(sub.NullProperties) > 0: // a null stays an empty value, so that an import into release 0.4.0 can be repeated
		return emptyOrNull
	}
	return cmp.Or(sub.EmptyValues.Reported(), emptyImported)
}

// of returns the origin to store in a version with some metadata.
func (origin EmptyValues) of(m *Metadata) EmptyValues {
	if m != nil && slices.Contains(slices.Collect(maps.Values(m.Properties)), "") {
		return origin
	}
	return emptyOrNull
}

// withoutNulls returns a copy whose metadata lacks the null properties, or nil if it has none or must keep them.
func (sub *Submission) withoutNulls() *Submission {
	if sub.Metadata == nil || len(sub.NullProperties) == 0 || sub.FirstLevel {
		return nil
	}
	reduced, metadata := *sub, *sub.Metadata
	reduced.Metadata, metadata.Properties = &metadata, maps.Clone(metadata.Properties)
	for _, property := range sub.NullProperties {
		delete(metadata.Properties, property)
	}
	if len(metadata.Properties) == len(sub.Metadata.Properties) {
		return nil
	}
	return &reduced
}

// inGroup returns those versions of a subject that are in the compatibility group of a candidate.
func (s *State) inGroup(c *candidate, config Config, versions []*Version) []*Version {
	property := config.Group
	if property == "" || len(versions) == 0 {
		return versions
	}
	empty := &Metadata{Properties: map[string]string{property: ""}}
	mayBeNull := func(v *Version) bool {
		return v.EmptyValues == emptyOrNull && s.SchemaOf(v).Metadata.sharesProperty(empty, property)
	}
	inSettings := mergeMetadata(config.DefaultMetadata, config.OverrideMetadata).sharesProperty(empty, property) // they record no origin
	// One null decides for the whole subject, because later versions inherit it as an empty value.
	emptyIsMissing := c.Metadata.property(property) == "" &&
		(c.firstLevel || inSettings || slices.ContainsFunc(s.Versions(versions[0].Subject, All), mayBeNull))
	sentNull := slices.Contains(c.nullProperties, property) // in release 0.4.0, it has also replaced a default value
	var group []*Version
	for _, v := range versions {
		stored := s.SchemaOf(v).Metadata
		if stored.sharesProperty(c.Metadata, property) || emptyIsMissing && stored.property(property) == "" ||
			sentNull && stored.sharesProperty(empty, property) {
			group = append(group, v)
		}
	}
	return group
}
