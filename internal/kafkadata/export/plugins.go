package export

import (
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/kafkadata"
)

// plugins are the settings whose classes Kafka loads at startup, but not when it validates its configuration.
var plugins = []string{"metric.reporters", "kafka.metrics.reporters", "replica.selector.class", "group.share.persister.class.name"}

// csvReporter is part of Kafka, although it is outside org.apache.kafka.
const csvReporter = "kafka.metrics.KafkaCSVMetricsReporter"

// isScopedClass reports whether a property names a class for one listener or mechanism. Kafka validates only unprefixed names.
func isScopedClass(p *config.Property) bool {
	return p.Type == config.Class && (strings.HasPrefix(p.Name, "listener.name.") || isOfMechanism(p.Name))
}

// currentHandler replaces the package of the OAUTHBEARER handlers that Kafka 4.0 has removed.
func currentHandler(class string) string {
	const oauth = "org.apache.kafka.common.security.oauthbearer."
	return strings.Replace(class, oauth+"secured.", oauth, 1)
}

// pluginClasses names the classes that are not part of Kafka.
func (r *report) pluginClasses(c *config.Config) {
	for _, v := range c.Values() {
		name := v.Property.Name
		if !slices.Contains(plugins, name) && !isScopedClass(v.Property) {
			continue
		}
		for _, class := range config.Items(v.Text) {
			if !strings.HasPrefix(class, "org.apache.kafka.") && class != csvReporter {
				r.add(kafkadata.Changed, name, "Kafka does not start unless it has the class "+class, "install that plugin, or leave it out of server.properties")
			}
		}
	}
}

// outdatedSettings prints the successors of settings that Chronik translates. Kafka 4 accepts them when it validates its
// configuration, but then fails to load an earlier authorizer, and ignores the earlier limit for timestamps.
func (r *report) outdatedSettings(c *config.Config) {
	outdated := []string{"authorizer.class.name", "log.message.timestamp.difference.max.ms"}
	for _, note := range c.Notes() {
		if note.Outcome != config.Translated || !slices.Contains(outdated, note.Name) {
			continue
		}
		for _, v := range c.Values() {
			if v.Origin == note.Origin {
				r.add(kafkadata.Changed, note.Name, "Kafka 4 does not support this earlier form", replaceLine(v.Property.Name, v.Shown()))
			}
		}
	}
}
