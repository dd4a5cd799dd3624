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
	Unnormalized []string // its lookups miss a version
	Placeholders []string // it can reject the producers' Protobuf file, which lacks a version's placeholder messages
	// Respelled has the IDs whose GUID derives from another form of the schema. Confluent rejects that form in a further subject.
	Respelled []int32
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

// versionsWithEmptyMetadata returns the versions to export with empty metadata. Confluent distinguishes it from none, which is what
// serializers send. If they find no such version, Confluent repeats their lookup with the metadata and rules of the latest version.
func versionsWithEmptyMetadata(s *state.State) map[*state.Version]bool {
	twins, selected := twinIDs(s), map[*state.Version]bool{}
	hadEmpty := func(v *state.Version) bool {
		stored := s.SchemaOf(v)
		if !v.EmptyMetadata || stored.Metadata != nil {
			return false
		}
		original, known := stored.AsCopied()
		return s.HasForeignGUID(stored) && (!known || original.Metadata != nil)
	}
	for subject := range s.Subjects("", state.All) {
		live := s.Versions(subject, state.Live)
		inheriting := map[string]bool{} // the texts that the repeated lookup finds
		inherits := len(live) > 0 && (s.SchemaOf(live[len(live)-1]).Metadata != nil || hadEmpty(live[len(live)-1]))
		for _, v := range live {
			stored, inherited := s.SchemaOf(v), s.SchemaOf(live[len(live)-1])
			if inherits && reflect.DeepEqual(stored.Metadata, inherited.Metadata) && reflect.DeepEqual(stored.RuleSet, inherited.RuleSet) {
				inheriting[textWithReferences(stored)] = true
			}
		}
		for _, v := range s.Versions(subject, state.All) {
			stored := s.SchemaOf(v)
			// Without its own GUID, one version that lacks the metadata would take the GUID of the twin, and thereby its lookups.
			isTwin := twins[v.ID] && (v.EmptyMetadata || stored.HasDerivedGUID())
			selected[v] = isTwin || hadEmpty(v) && (v.Deleted || inheriting[textWithReferences(stored)])
		}
	}
	return selected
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
