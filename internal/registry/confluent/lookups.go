package confluent

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/registry/state"
	"github.com/chronik-stream/chronik/internal/schema"
)

// Differences lists the subjects in which Confluent's registry treats producers differently.
type Differences struct {
	Unnormalized  []string // its lookups miss a version
	Coerced       []string // it normalizes an Avro schema differently
	Placeholders  []string // it can reject the producers' Protobuf file, which lacks a version's placeholder messages
	EmptyMetadata []string // its lookups can miss a version or find another, because they distinguish empty metadata from none
	// Respelled has the IDs whose GUID derives from another form of the schema. Confluent rejects that form in a further subject.
	Respelled []int32
	// Unprotected has the referenced subjects whose versions Confluent lets clients soft-delete.
	Unprotected []string
}

// unprotectedSubjects returns the subjects that are referenced by a schema whose GUID does not follow from its content. Confluent
// finds the versions of an ID by the hash of that content, so it takes such a reference for deleted.
func unprotectedSubjects(s *state.State) (subjects []string) {
	for subject := range s.Subjects("", state.Live) {
		for _, v := range s.Versions(subject, state.Live) {
			stored := s.SchemaOf(v)
			if _, derived := stored.AsCopied(); derived {
				continue
			}
			for _, r := range stored.References {
				subjects = append(subjects, r.Subject)
			}
		}
	}
	slices.Sort(subjects)
	return slices.Compact(subjects)
}

func subjectsWithPlaceholders(s *state.State) (subjects []string) {
	hasPlaceholders := func(v *state.Version) bool {
		stored := s.SchemaOf(v)
		if stored.Type != schema.Protobuf {
			return false
		}
		parsed, err := s.Parse(stored, nil)
		return err == nil && parsed.Protobuf().HasPlaceholders()
	}
	for subject := range s.Subjects("", state.Live) {
		if slices.ContainsFunc(s.Versions(subject, state.Live), hasPlaceholders) {
			subjects = append(subjects, subject)
		}
	}
	return subjects
}

func coercedSubjects(s *state.State) (subjects []string) {
	isCoerced := func(v *state.Version) bool {
		stored := s.SchemaOf(v)
		if !schema.ConfluentMayNormalizeFurther(stored.Type, stored.Text) {
			return false
		}
		parsed, err := s.Parse(stored, nil)
		return err == nil && parsed.ConfluentNormalizesFurther()
	}
	for subject := range s.Subjects("", state.Live) {
		if slices.ContainsFunc(s.Versions(subject, state.Live), isCoerced) {
			subjects = append(subjects, subject)
		}
	}
	return subjects
}

// unnormalizedSubjects returns the subjects that normalize, but have a live version that may not be in normal form. Chronik's
// lookups find such a version. Confluent's do not, because they normalize only the schema in the request. Exporting the
// normal form instead would change the order of the fields for consumers such as Kafka Connect.
func unnormalizedSubjects(s *state.State) (subjects []string) {
	unnormalized := func(v *state.Version) bool {
		stored := s.SchemaOf(v)
		if stored.Source != nil { // only Confluent's printer can tell whether the restored text is its normal form
			return true
		}
		parsed, err := s.Parse(stored, nil)
		sorted := slices.IsSortedFunc(stored.References, func(a, b state.Reference) int { return strings.Compare(a.Name, b.Name) })
		return !sorted || err == nil && parsed.Normalized() != stored.Text
	}
	for subject := range s.Subjects("", state.Live) {
		setting := s.Config(subject).Normalize
		if setting != nil && *setting && slices.ContainsFunc(s.Versions(subject, state.Live), unnormalized) {
			subjects = append(subjects, subject)
		}
	}
	return subjects
}

// versionsWithEmptyMetadata returns the versions to export with empty metadata, and Differences.EmptyMetadata.
func versionsWithEmptyMetadata(s *state.State) (_ map[*state.Version]bool, affected []string) {
	twins, selected := twinIDs(s), map[*state.Version]bool{}
	for subject := range s.Subjects("", state.All) {
		found, isAffected := foundBySerializers(s, subject), false
		for _, v := range s.Versions(subject, state.All) {
			stored := s.SchemaOf(v)
			harmless := v.Deleted || found[textWithReferences(stored)]
			// Without its own GUID, one version that lacks the metadata would take the GUID of the twin, and thereby its lookups.
			forced := twins[v.ID] && stored.HasDerivedGUID()
			isTwin := twins[v.ID] && v.EmptyMetadata && (harmless || stored.RuleSet != nil)
			selected[v] = forced || isTwin || harmless && hadEmptyMetadata(s, v)
			if !v.Deleted && stored.Metadata == nil && (selected[v] != v.EmptyMetadata || selected[v] && !harmless) {
				isAffected = true
			}
		}
		if isAffected {
			affected = append(affected, subject)
		}
	}
	return selected, affected
}

// hadEmptyMetadata reports whether the GUID of a copied version may cover its empty metadata.
func hadEmptyMetadata(s *state.State, v *state.Version) bool {
	stored := s.SchemaOf(v)
	if !v.EmptyMetadata || stored.Metadata != nil {
		return false
	}
	original, known := stored.AsCopied()
	return s.HasForeignGUID(stored) && (!known || original.Metadata != nil)
}

// foundBySerializers returns the texts that serializers find in a subject even if its copied versions keep their empty metadata.
// They send no metadata and no rules. If no version matches that, Confluent repeats the lookup with the inherited ones.
func foundBySerializers(s *state.State, subject string) map[string]bool {
	live, found := s.Versions(subject, state.Live), map[string]bool{}
	if len(live) == 0 {
		return nil
	}
	metadata, rules := s.Inherited(subject)
	hasInherited := func(v *state.Version) bool {
		return reflect.DeepEqual(s.SchemaOf(v).Metadata, metadata) && reflect.DeepEqual(s.SchemaOf(v).RuleSet, rules)
	}
	latest := live[len(live)-1]
	inheritsEmpty := hadEmptyMetadata(s, latest) && hasInherited(latest)
	for _, v := range live {
		stored := s.SchemaOf(v)
		isBare := !v.EmptyMetadata && stored.Metadata == nil && stored.RuleSet == nil
		if isBare || hasInherited(v) && (metadata != nil || inheritsEmpty && v.EmptyMetadata) {
			found[textWithReferences(stored)] = true
		}
	}
	return found
}

func textWithReferences(s *state.Schema) string { return fmt.Sprint(s.References, s.Text) }

// twinIDs returns the IDs that need empty metadata to differ from another ID of their subject.
func twinIDs(s *state.State) map[int32]bool {
	ids := map[int32]bool{}
	for subject := range s.Subjects("", state.All) {
		versions := slices.DeleteFunc(s.Versions(subject, state.All), func(v *state.Version) bool { return s.SchemaOf(v).Metadata != nil })
		for _, v := range versions {
			isTwin := func(other *state.Version) bool {
				return !other.EmptyMetadata && other.ID != v.ID && reflect.DeepEqual(s.SchemaOf(other).Content, s.SchemaOf(v).Content)
			}
			if v.EmptyMetadata && slices.ContainsFunc(versions, isTwin) {
				ids[v.ID] = true
			}
		}
	}
	return ids
}
