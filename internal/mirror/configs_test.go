package mirror

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/config"
)

func TestConfigs(t *testing.T) {
	const unlimited = "9223372036854775807"
	for _, c := range []struct {
		name         string
		source       map[string]Setting
		values, note string
	}{
		{"defaults that decide what is kept", map[string]Setting{"cleanup.policy": {"delete", OriginDefault}}, "cleanup.policy=delete", ""},
		{"default tuning", map[string]Setting{"segment.ms": {"5", OriginDefault}}, "segment.ms removed", ""},
		{"the broker's tuning", map[string]Setting{"segment.ms": {"5", OriginBroker}}, "segment.ms=5", ""},
		{"local settings", map[string]Setting{
			"min.insync.replicas": {"3", OriginTopic}, "unclean.leader.election.enable": {"true", OriginTopic}, "write.caching": {"true", OriginTopic},
			"flush.ms": {"100", OriginTopic}, "local.retention.ms": {"1", OriginTopic}, "leader.replication.throttled.replicas": {"*", OriginTopic},
		}, "", ""},
		{"tiering", map[string]Setting{"remote.storage.enable": {"true", OriginTopic}}, "", ""},
		{"validation", map[string]Setting{"confluent.value.schema.validation": {"true", OriginTopic}}, "confluent.value.schema.validation=true", ""},
		{"small segments", map[string]Setting{"segment.bytes": {"100", OriginTopic}}, "segment.bytes=1048576", "segment.bytes=100 is copied as 1048576"},
		{"negative retention", map[string]Setting{"retention.bytes": {"-5", OriginTopic}}, "retention.bytes=-1", "is copied as -1"},
		{"permanent tombstones", map[string]Setting{"delete.retention.ms": {"-1", OriginDefault}}, "delete.retention.ms=3153600000000", "is copied as"},
		{"invalid value", map[string]Setting{"compression.type": {"none", OriginTopic}}, "", "compression.type"},
		{"unknown property", map[string]Setting{"redpanda.remote.read": {"true", OriginTopic}}, "", "no such property"},
		{"unknown default", map[string]Setting{"message.format.version": {"2.8-IV1", OriginBroker}}, "", ""},
		{"one timestamp limit", map[string]Setting{timestampDifference: {"9", OriginTopic}}, timestampAfter + "=9, " + timestampBefore + "=9", ""},
		{"three timestamp limits", map[string]Setting{
			timestampDifference: {"9", OriginTopic}, timestampAfter: {"1", OriginTopic}, timestampBefore: {unlimited, OriginDefault},
		}, timestampAfter + "=1, " + timestampBefore + "=9", ""},
	} {
		c.source["retention.ms"] = Setting{"-1", OriginDefault}
		values, notes := Configs(c.source)
		var got []string
		for _, name := range slices.Sorted(maps.Keys(values)) {
			if v := values[name]; v == nil {
				got = append(got, name+" removed")
			} else if name != "retention.ms" || *v != "-1" {
				got = append(got, name+"="+*v)
			}
		}
		if strings.Join(got, ", ") != c.values || (len(notes) == 0) != (c.note == "") || !strings.Contains(strings.Join(notes, "\n"), c.note) {
			t.Errorf("%s: %q with the notes %q", c.name, got, notes)
		}
	}
}

func TestCopiedPropertiesExist(t *testing.T) {
	for _, name := range slices.Concat(config.MirroredProperties, tuningProperties, validationProperties) {
		if config.TopicProperty(name) == nil {
			t.Errorf("%s is no topic property", name)
		}
	}
}

func TestLocalSettingsOfATopicAreNamed(t *testing.T) {
	notes := LocalSettings(map[string]Setting{
		"backup.exclude": {"true", OriginTopic}, "min.insync.replicas": {"2", OriginBroker}, "retention.ms": {"5", OriginTopic},
	})
	if len(notes) != 1 || !strings.HasPrefix(notes[0], "backup.exclude=true is not copied") {
		t.Errorf("the notes are %q, want one about backup.exclude", notes)
	}
}
