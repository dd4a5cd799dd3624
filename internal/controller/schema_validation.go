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

// checkValidation rejects new settings of schema validation in a cluster without a registry, where no producer
// could register a schema. Unchanged settings and defaults pass, so that validation can always be disabled.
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

// isValidationDefault reports whether the valid value of a setting is its default.
func isValidationDefault(value string) bool {
	value = strings.TrimSpace(value)
	return strings.EqualFold(value, "false") || config.ParseSubjectStrategy(value) == config.TopicNameStrategy
}
