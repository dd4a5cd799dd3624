package mirror

import (
	"errors"
	"fmt"
	"slices"

	"github.com/chronik-stream/chronik/internal/metadata"
	mirrorv1 "github.com/chronik-stream/chronik/proto/mirror/v1"
)

const schemaExclusion = "if the topics need no schemas, add " + metadata.SchemaRegistryTopic + " to --exclude-topics"

// SchemaFailure returns why the copy of the source's registry stays incomplete, or nil. It names no subject.
func SchemaFailure(s *mirrorv1.SchemaStatus) error {
	switch {
	case s.GetState() != mirrorv1.SchemaStatus_STATE_COPYING:
	case len(s.GetReason()) > 0:
		return fmt.Errorf("cannot copy the schemas: %s; %s", s.GetReason(), schemaExclusion)
	case len(s.GetConflicts()) > 0:
		return errors.New(`the source's schemas conflict with local ones or are invalid; follow "Resolve conflicts" in docs/operations/mirrored-schemas.md; ` +
			schemaExclusion)
	}
	return nil
}

// SchemasBehind returns an error unless this cluster has the schemas of a topic that was idle for the quiet period.
func SchemasBehind(s *mirrorv1.SchemaStatus) error {
	if err := SchemaFailure(s); err != nil {
		return err
	}
	watched := s.GetState() == mirrorv1.SchemaStatus_STATE_COPYING || s.GetState() == mirrorv1.SchemaStatus_STATE_NONE
	if watched && (s.GetLagMs() < 0 || s.GetLagMs() >= QuietPeriod.Milliseconds()) {
		return errors.New("waiting until the source's schemas are copied")
	}
	return nil
}

// validationProperties are copied like tuningProperties.
var validationProperties = []string{
	"confluent.key.schema.validation", "confluent.key.subject.name.strategy",
	"confluent.value.schema.validation", "confluent.value.subject.name.strategy", "schema.payload.validation",
}

// IsValidationProperty reports whether a topic property configures schema validation.
func IsValidationProperty(name string) bool { return slices.Contains(validationProperties, name) }

// AdaptValidation removes the validation settings that would reject valid records here from the result of Configs. It
// returns a note for each validation that the copy lacks.
func AdaptValidation(values map[string]*string, servesRegistry bool) (notes []string) {
	for _, part := range []string{"key", "value"} {
		name := "confluent." + part + ".schema.validation"
		_, knownStrategy := values["confluent."+part+".subject.name.strategy"]
		switch {
		case values[name] == nil || *values[name] != "true":
		case !servesRegistry:
			notes = append(notes, name+"=true is not copied, because no broker here has registry.listeners")
		case !knownStrategy:
			notes = append(notes, name+"=true is not copied, because Chronik lacks its subject name strategy")
			delete(values, name)
		}
	}
	for _, name := range validationProperties {
		if !servesRegistry && values[name] != nil {
			delete(values, name)
		}
	}
	return notes
}
