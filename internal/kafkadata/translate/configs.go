package translate

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/config/kafkaconf"
	"github.com/chronik-stream/chronik/internal/kafkadata"
	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/metadata"
)

const deleteSetting = "delete it in Kafka with kafka-configs --alter --delete-config"

// restartAndDelete ends the remedy for a dynamic value that is in use. After a deletion, a running Kafka falls back to the file as
// it was at its start, such as to an earlier key store.
const restartAndDelete = "restart Kafka there, and only then " + deleteSetting

// successors has the properties that take the value of a removed one, unless they are set.
var successors = map[string][]string{
	"message.timestamp.difference.max.ms":     {"message.timestamp.before.max.ms", "message.timestamp.after.max.ms"},
	"log.message.timestamp.difference.max.ms": {"log.message.timestamp.before.max.ms", "log.message.timestamp.after.max.ms"},
	"internal.segment.bytes":                  {"segment.bytes"},
}

// resources translates the dynamic configuration of everything but topics.
func (t *translator) resources() {
	byName := func(a, b kraft.Resource) int { return cmp.Or(cmp.Compare(a.Type, b.Type), cmp.Compare(a.Name, b.Name)) }
	for _, of := range slices.SortedFunc(maps.Keys(t.from.Configs), byName) {
		kind := config.Kind(of.Type)
		subject := fmt.Sprint(kind, " ", cmp.Or(of.Name, "defaults"))
		if t.orphaned(of) {
			t.add(kafkadata.Dropped, subject, "it does not exist, but has the settings %s", strings.Join(sortedKeys(t.from.Configs[of]), ", "))
			continue
		}
		if kind == config.KindTopic {
			continue
		}
		r := metadata.Resource{Type: metadata.ResourceType(kind), Name: of.Name, Configs: t.settings(subject, of)}
		if len(r.Configs) > 0 {
			t.emit(subject, r.Record())
			t.add(kafkadata.Kept, subject, "%s", strings.Join(sortedKeys(r.Configs), ", "))
		}
	}
}

// settings returns the valid equivalent of a resource's dynamic configuration.
func (t *translator) settings(subject string, of kraft.Resource) map[string]string {
	from, settings := t.from.Configs[of], map[string]string{}
	for _, name := range sortedKeys(from) {
		targets := []string{name}
		if unset := unsetIn(from, t.successorsOf(name)); len(unset) > 0 {
			targets = unset
		}
		for _, target := range targets {
			value := kafkaconf.RaiseToMinimum(target, from[name])
			if !t.accepts(subject, of, target, value) {
				continue
			}
			settings[config.Kind(of.Type).Lookup(target).Name] = value
			if target != name || value != from[name] {
				t.add(kafkadata.Translated, subject, "%s=%s becomes %s=%s", name, from[name], target, value)
			}
		}
	}
	return settings
}

// unsetIn returns the successors that take the value of their predecessor. Kafka treats an unlimited timestamp limit as unset.
func unsetIn(settings map[string]string, successors []string) []string {
	return slices.DeleteFunc(slices.Clone(successors), func(s string) bool { return settings[s] != "" && !isUnlimited(settings[s]) })
}

func isUnlimited(value string) bool {
	return strings.TrimSpace(value) == fmt.Sprint(int64(math.MaxInt64))
}

// TimestampLimits reports the topics whose message.timestamp.difference.max.ms takes effect only with the import. From 3.6 on,
// Kafka prefers the successors, even if a topic only inherits them from its broker. The translation cannot drop the setting,
// because it does not know the brokers' configurations.
func TimestampLimits(cfg *config.Config, log *kraft.Log, image *metadata.Image) kafkadata.Findings {
	const name = "message.timestamp.difference.max.ms"
	if level := releaseLevel(log.Image); level < level36 || level >= level40 || !cfg.HasRole(config.RoleBroker) {
		return nil
	}
	var r report
	effective, _ := WithDynamic(cfg, image) // Settings reports the error
	for _, topic := range sortedKeys(log.Image.TopicIDs) {
		settings := log.Image.Configs[kraft.Resource{Type: int8(config.KindTopic), Name: topic}]
		for _, limit := range successors[name] {
			if settings[name] == "" || settings[limit] != "" || !effective.Given("log."+limit) {
				continue
			}
			if inherited, _ := effective.Lookup("log." + limit); !isUnlimited(inherited.Text) && inherited.Text != settings[name] {
				r.add(kafkadata.Changed, "topic "+topic, "%s=%s takes effect, whereas Kafka applies this broker's limit; to keep "+
					"Kafka's behavior, set %s=%s on the topic", name, settings[name], limit, inherited.Text)
			}
		}
	}
	return r.findings
}

// accepts reports whether a setting can be stored. Otherwise it adds a finding, which blocks the import if losing
// the setting would change what the cluster does.
func (t *translator) accepts(subject string, of kraft.Resource, name, value string) bool {
	kind := config.Kind(of.Type)
	p, invalid := kind.Lookup(name), kind.Check(name, value)
	static := p != nil && kind == config.KindBroker && p.ChangeableAt(of.Name == "") != nil
	switch {
	case p == nil || p.Own: // Kafka stores broker properties that it does not know, and they had no effect
		t.add(kafkadata.Dropped, subject, "%s is unknown, or was removed in Kafka 4", name)
	case name != p.Name && strings.EqualFold(name, p.Name):
		t.add(kafkadata.Dropped, subject, "%s had no effect in Kafka, because the listener is not in lower case", name)
	case name == "remote.storage.enable" && strings.EqualFold(strings.TrimSpace(value), "true"):
		t.block(subject, "it uses Kafka's tiered storage, whose remote segments Chronik cannot read",
			"copy its records to an untiered topic and delete it, or migrate by mirroring, "+
				"which needs disk space for the topic's whole history on every replica")
	case p.Type == config.Class && p.Change == config.PerBroker && invalid != nil: // Kafka has loaded it, and it decides who a user is
		t.block(subject, invalid.Error(), "move its users to a built-in class, and "+deleteSetting)
	case name == metadata.CordonedLogDirs && t.isStaleCordon(of.Name, value):
		t.add(kafkadata.Dropped, subject, "%s=%s does not list the broker's only online directory, but would cordon the whole node", name, value)
	case p.NoEffect != "" && (static || invalid != nil):
		t.add(kafkadata.Dropped, subject, "%s has no effect in Chronik", name)
	case mayBeOfAddedListener(p, t.from.Configs[of]):
		t.block(subject, name+" is set dynamically, and Kafka has applied it if the listener was added dynamically too",
			"if so, add it to the broker's configuration together with the listener, "+restartAndDelete)
	case p.DecidesAdmission() && of.Name != "": // see Admission
		t.add(kafkadata.Dropped, subject, "%s is set dynamically; the value in that broker's configuration applies", name)
	case static && p.IsStaticInKafka():
		t.block(subject, name+" is set dynamically, but Kafka has not applied it",
			"to keep Kafka's behavior, "+deleteSetting+"; to apply it, also add it to the broker's configuration")
	case static:
		t.block(subject, name+" is set dynamically, but Chronik reads it only at startup",
			"add it to the brokers' configuration files, with any related dynamic settings, such as a store's location; "+restartAndDelete)
	case invalid != nil:
		t.block(subject, invalid.Error(), "correct it, or "+deleteSetting)
	case kind == config.KindBroker && of.Name != "" && (name == "min.insync.replicas" || name == "unclean.leader.election.enable"):
		t.block(subject, name+" must be the same on all brokers", "set it on the topics or as the cluster-wide default, and "+deleteSetting)
	default:
		return true
	}
	return false
}

// isStaleCordon reports whether a value of cordoned.log.dirs has left a broker's only directory open, as after the removal of
// a cordoned disk. Kafka ignores unknown paths, but in Chronik, any value cordons a node with one directory. The metadata has no
// paths, so the broker's own report decides. That is nil until its first heartbeat.
func (t *translator) isStaleCordon(broker, value string) bool {
	id, err := strconv.ParseInt(broker, 10, 32)
	b, paths := t.from.Brokers[int32(id)], config.Items(value)
	return err == nil && len(paths) > 0 && !slices.Contains(paths, "*") &&
		len(b.LogDirs) == 1 && b.CordonedLogDirs != nil && !slices.Contains(b.CordonedLogDirs, b.LogDirs[0])
}

// mayBeOfAddedListener reports whether Kafka may have read a listener's access setting when it opened that listener at
// run time. settings are the dynamic settings of the broker.
func mayBeOfAddedListener(p *config.Property, settings map[string]string) bool {
	return settings["listeners"] != "" && strings.HasPrefix(p.Name, "listener.name.") && p.IsStaticInKafka()
}

// Admission blocks the import of a node if one of its dynamic settings would admit other clients than its configuration.
// The import drops these settings, because the metadata does not show which of them Kafka has applied.
func Admission(cfg *config.Config, log *kraft.Log) kafkadata.Findings {
	var r report
	of := kraft.Resource{Type: int8(config.KindBroker), Name: fmt.Sprint(cfg.NodeID)}
	subject, settings := "broker "+of.Name, log.Image.Configs[of]
	for _, name := range sortedKeys(settings) {
		p, setting := config.Lookup(name), name+"="+settings[name]
		switch {
		case p == nil || p.Name != name || !p.DecidesAdmission() || !cfg.WouldChange(p, settings[name]):
		case mayBeOfAddedListener(p, settings): // accepts has blocked it
		case p.IsStaticInKafka():
			r.block(subject, setting+" is set dynamically and differs from this node's configuration; Kafka has not applied it",
				"to keep Kafka's behavior, "+deleteSetting+"; to apply it, add it to this node's configuration")
		default:
			r.block(subject, setting+" is set dynamically and differs from this node's configuration; Kafka may have applied it at a restart",
				"if the clients need it, add it to this node's configuration; otherwise "+deleteSetting)
		}
	}
	return r.findings
}
