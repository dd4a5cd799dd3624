package export

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/kafkadata"
	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/metadata"
)

const minISR = "min.insync.replicas"

func (t *translation) topicConfigs(topic *metadata.Topic) {
	subject, configs := "topic "+topic.Name, map[string]string{}
	maps.Copy(configs, topic.Configs)
	if topic.Tiered() {
		delete(configs, "remote.storage.enable") // Kafka does not start with it, unless a plugin is configured
		t.add(kafkadata.Dropped, subject, "remote.storage.enable", "")
	}
	if topic.Name == metadata.ShareGroupStateTopic {
		// Kafka trims this topic itself. Its cleaner would remove update records that are still needed.
		configs["cleanup.policy"], configs["retention.ms"], configs["retention.bytes"] = "delete", "-1", "-1"
		t.add(kafkadata.Translated, subject, "cleanup.policy=delete, with retention.ms=-1 and retention.bytes=-1", "")
	}
	unset := configs[minISR] == "" && t.from.Config(metadata.ResourceBroker, "")[minISR] == ""
	if unset && slices.ContainsFunc(topic.Partitions, func(p *metadata.Partition) bool { return t.from.MinISR(topic, p) > 1 }) {
		t.add(kafkadata.Changed, subject, "the default of "+minISR+" falls from 2 to 1", "set "+minISR+"=2 in server.properties")
	}
	t.configs(metadata.ResourceTopic, topic.Name, configs)
}

func (t *translation) configs(kind metadata.ResourceType, resource string, values map[string]string) {
	for _, name := range slices.Sorted(maps.Keys(values)) {
		if p := config.Kind(kind).Lookup(name); p == nil || isOwn(p) {
			t.add(kafkadata.Dropped, fmt.Sprint(config.Kind(kind), " ", cmp.Or(resource, "defaults")), name+", which Kafka does not have", "")
		} else {
			t.apply(kraft.Config{ResourceType: int8(kind), ResourceName: resource, Name: name, Value: new(values[name])})
		}
	}
}

func isOwn(p *config.Property) bool { return p.Own || strings.HasPrefix(p.Name, "listener.name.raft.") }

// StaticSettings reports the settings of a node that Kafka will not see, because they were given in Chronik's form.
// It shows no values.
func StaticSettings(c *config.Config) kafkadata.Findings {
	readByKafka := map[config.Origin]bool{}
	for _, note := range c.Notes() {
		readByKafka[note.Origin] = true
	}
	var own, shared []string
	for _, v := range c.Values() {
		switch {
		case v.Origin.Kind == config.FromDefault || readByKafka[v.Origin] || v.Property.Name == "data.dir":
		case isOwn(v.Property):
			own = append(own, v.Property.Name)
		default:
			shared = append(shared, v.Property.Name)
		}
	}
	var r report
	if len(own) > 0 {
		r.add(kafkadata.Dropped, "static settings", "Kafka does not have "+strings.Join(own, ", "), "")
	}
	if len(shared) > 0 {
		r.add(kafkadata.Changed, "static settings", "Kafka uses its defaults for "+strings.Join(shared, ", "), "copy them to server.properties")
	}
	r.add(kafkadata.Changed, "durability", "Kafka acknowledges writes before it flushes them", "")
	return r.findings()
}
