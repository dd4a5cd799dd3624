package confluent

import (
	"reflect"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/registry/state"
	"github.com/chronik-stream/chronik/internal/schema"
)

// Differences lists the subjects in which Confluent's registry treats producers differently.
type Differences struct {
	Unnormalized []string // its lookups miss a version
	Placeholders []string // it can reject the producers' Protobuf file, which lacks a version's placeholder messages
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

// unnormalizedSubjects returns the subjects that normalize, but have a live version that is not in normal form. Chronik's
// lookups find such a version. Confluent's do not, because they normalize only the schema in the request. Exporting the
// normal form instead would change the order of the fields for consumers such as Kafka Connect.
func unnormalizedSubjects(s *state.State) (subjects []string) {
	unnormalized := func(v *state.Version) bool {
		stored := s.SchemaOf(v)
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

// idsWithEmptyMetadata returns the IDs that need empty metadata to differ from another ID of their subject. The others get none,
// because Confluent's lookups distinguish the two forms, and serializers send no metadata.
func idsWithEmptyMetadata(s *state.State) map[int32]bool {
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
