package controller

import (
	"strings"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/metadata"
)

// validationSettings are the topic settings of schema validation.
var validationSettings = []string{
	"confluent.key.schema.validation", "confluent.value.schema.validation", "schema.payload.validation",
	"confluent.key.subject.name.strategy", "confluent.value.subject.name.strategy",
}

// checkValidation checks the schema validation settings that differ between before and after. They require the
// registry feature. A value other than the default is also rejected for an internal topic, and if no broker
// serves the registry, because no producer could then register a schema. Default values skip these two checks,
// so that validation can always be disabled.
func (d *decision) checkValidation(topic string, before, after map[string]string) *metadata.Error {
	for _, name := range validationSettings {
		value, set := after[name]
		if !set || value == before[name] {
			continue
		}
		if err := d.img.RequireFeature("the settings of schema validation", metadata.RegistryVersion, 1); err != nil {
			return metadata.Errorf(metadata.CodeInvalidConfig, "%s: %s", name, err.Message)
		}
		switch {
		case isValidationDefault(value):
		case d.img.IsInternalTopic(topic):
			return metadata.Errorf(metadata.CodeInvalidConfig, "the internal topic %s cannot validate schemas; remove %s", topic, name)
		case !d.img.ServesRegistry():
			return metadata.Errorf(metadata.CodeInvalidConfig,
				"%s=%s requires the schema registry, and no broker serves it; set registry.listeners on at least one broker", name, value)
		}
	}
	return nil
}

// isValidationDefault reports whether value, which must be valid for one of validationSettings, is the default.
func isValidationDefault(value string) bool {
	value = strings.TrimSpace(value)
	return strings.EqualFold(value, "false") || config.ParseSubjectStrategy(value) == config.TopicNameStrategy
}
