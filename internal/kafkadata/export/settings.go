package export

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/kafkadata"
	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/metadata"
)

// maxDecompressedBytes is the highest limit that Kafka accepts. Chronik caps the limit far below it.
const maxDecompressedBytes = math.MaxInt32 - 8

// minIndexBytes is the room that Chronik gives a time index at any segment.index.bytes. Kafka accepts lower values, but cannot
// create an index that has no room for an entry.
const minIndexBytes = 36

// lastCodec is the ID of zstd.
const lastCodec = 4

const onlyTiering = "which only tiered storage uses"

// unusable has the dynamic broker settings that could make Kafka reject all others, with the reason. It compares
// the limits of tiered storage even if that is disabled.
var unusable = map[string]string{
	"metric.reporters":          "whose classes Kafka may lack",
	"config.providers":          "whose classes Kafka may lack",
	"log.local.retention.ms":    onlyTiering,
	"log.local.retention.bytes": onlyTiering,
	"log.remote.copy.lag.ms":    onlyTiering,
	"log.remote.copy.lag.bytes": onlyTiering,

	"log.cleaner.dedupe.buffer.size": "which Kafka rejects if it is too small for its cleaner threads",
}

// waitEffects has what Kafka does instead of the waits of a share group.
var waitEffects = map[string]string{
	config.ShareBackoff: "delivers a failed record again immediately",
	config.ShareDelay:   "delivers each record immediately",
}

// threadCount matches the broker settings that Kafka can at most halve or double while it runs.
var threadCount = regexp.MustCompile(`\.threads(\.|$)|\.thread\.pool\.size$|^num\.replica\.fetchers$`)

func (t *translation) topicConfigs(topic *metadata.Topic) {
	subject, configs := "topic "+topic.Name, map[string]string{}
	maps.Copy(configs, topic.Configs)
	if topic.Tiered() {
		delete(configs, "remote.storage.enable") // Kafka does not start with it, unless a plugin is configured
		t.add(kafkadata.Dropped, subject, "remote.storage.enable", "")
		if _, set := configs["cleanup.policy"]; !set {
			t.add(kafkadata.Changed, subject, "tiering has kept it from being compacted", "if log.cleanup.policy has compact, give the topic another policy")
		}
	}
	if topic.Name == metadata.ShareGroupStateTopic {
		// Kafka trims this topic itself. Its cleaner would remove update records that are still needed.
		configs["cleanup.policy"], configs["retention.ms"], configs["retention.bytes"] = "delete", "-1", "-1"
		t.add(kafkadata.Translated, subject, "cleanup.policy=delete, with retention.ms=-1 and retention.bytes=-1", "")
		t.fitShareState(subject, configs)
	}
	if !topic.Restore.Active() && t.from.PausedUntil(topic, t.restorePause) > t.from.NowMillis() {
		t.add(kafkadata.Changed, subject, "Kafka ends the pause of retention after its restore, and deletes old records and committed offsets immediately",
			"to keep them, start Chronik and set retention.ms=-1 and retention.bytes=-1 on the topic, and raise offsets.retention.minutes")
	}
	t.configs(metadata.ResourceTopic, topic.Name, configs)
}

// fitShareState raises the limits that would keep Kafka from storing the state of a queue with many records in backoff.
// Kafka writes that state as one record, and fails the queue's acknowledgments until it can.
func (t *translation) fitShareState(subject string, configs map[string]string) {
	const largest = 16 << 20 // Kafka does not merge complete records whose outcomes differ
	for _, name := range []string{"max.message.bytes", "segment.bytes"} {
		value, set := configs[name]
		if limit, _ := strconv.Atoi(strings.TrimSpace(value)); limit < largest && (set || name == "max.message.bytes") {
			configs[name] = strconv.Itoa(largest)
			t.add(kafkadata.Translated, subject, fmt.Sprintf("%s=%d, so that the state of a queue with many retries fits", name, largest), "")
		}
	}
}

func (t *translation) configs(resourceType metadata.ResourceType, resource string, values map[string]string) {
	kind := config.Kind(resourceType)
	subject := fmt.Sprint(kind, " ", cmp.Or(resource, "defaults"))
	for _, name := range slices.Sorted(maps.Keys(values)) {
		switch p := kind.Lookup(name); {
		case waitEffects[name] != "" && strings.TrimSpace(values[name]) != "0":
			t.add(kafkadata.Changed, subject, fmt.Sprintf("%s=%s is dropped, because Kafka %s", name, values[name], waitEffects[name]),
				"let the consumers finish the waiting records first, or have the application wait")
		case name == "write.caching" && strings.EqualFold(strings.TrimSpace(values[name]), "false"):
			remedy := "set flush.messages=1 on the topic"
			if kind == config.KindBroker {
				remedy = "add " + flushMessages + "=1 to server.properties"
			}
			t.add(kafkadata.Changed, subject, "Kafka ignores write.caching=false", remedy)
		case name == metadata.CordonedLogDirs && t.cordonsSome(resource, values[name]): // Kafka rejects a path that is not in its log.dirs
			t.add(kafkadata.Dropped, subject, name+"="+values[name], "set it again in Kafka")
		case strings.HasPrefix(name, "backup."): // otherwise backups stay off, and the earlier points expire by the default retention
			t.add(kafkadata.Dropped, subject, name+"="+values[name]+", which Kafka does not have",
				"after a later import, set it again before you adopt the store")
		case p == nil || isOwn(p):
			t.add(kafkadata.Dropped, subject, name+", which Kafka does not have", "")
		case unusable[name] != "":
			t.add(kafkadata.Dropped, subject, fmt.Sprintf("%s=%s, %s", name, values[name], unusable[name]), "")
		case p.IgnoresDynamicValue(): // with it, Kafka may not start, or may reject the other dynamic settings
			t.add(kafkadata.Dropped, subject, name+", which Chronik has ignored, but Kafka would apply", "")
		case name == "log.retention.ms" && numberOr(values[name], -1) == 0: // accepted while a broker's own value overrides it
			t.add(kafkadata.Dropped, subject, name+"=0, which Chronik has ignored, and with which Kafka rejects the other dynamic settings", "")
		case p.DecidesAdmission() && p.IsStaticInKafka():
			t.move(subject, resource, name, values[name], "Kafka ignores its dynamic value, and would admit other clients")
		case name == enabledMechanisms:
			t.move(subject, resource, name, values[name], "Kafka rejects all dynamic settings if it lacks the mechanism between brokers")
		case p.IsOfListenerTLS(): // Chronik detects the type of a store, so it may differ from the configured one
			t.move(subject, resource, name, values[name], "Kafka rejects all dynamic settings if it cannot load a listener's stores")
		case threadCount.MatchString(name):
			t.move(subject, resource, name, values[name], "Kafka rejects all dynamic settings if a thread count is far from its static one")
		default:
			value := kafkaValue(kind, name, values[name])
			if value != values[name] {
				t.add(kafkadata.Translated, subject, fmt.Sprintf("%s=%q becomes %q", name, values[name], value), "")
			}
			t.apply(kraft.Config{ResourceType: int8(kind), ResourceName: resource, Name: name, Value: &value})
		}
	}
}

// move replaces a dynamic broker setting with a line for server.properties. Every node prints the snapshot's findings, so
// the line is left to movedSettings.
func (t *translation) move(subject, broker, name, value, why string) {
	if t.moved == nil {
		t.moved = map[string]map[string]string{}
	}
	if t.moved[broker] == nil {
		t.moved[broker] = map[string]string{}
	}
	t.moved[broker][name] = value
	t.add(kafkadata.Changed, subject, name+" is dropped, because "+why, "the export of each affected broker prints its line")
}

// cordonsSome reports whether a value of cordoned.log.dirs may leave some of a broker's directories open.
func (t *translation) cordonsSome(broker, value string) bool {
	id, err := strconv.ParseInt(broker, 10, 32)
	b, paths := t.from.Broker(int32(id)), config.Items(value)
	return err == nil && b != nil && b.HasSeveralDirectories() && len(paths) > 0 && !slices.Contains(paths, "*")
}

// kafkaValue returns the equivalent of a value that only Chronik accepts.
func kafkaValue(kind config.Kind, name, value string) string {
	// Release 0.4.0 has stored any spelling. Kafka trims a value when it validates it, but not wherever it parses it: with a padded
	// min.insync.replicas, its controller registers no broker.
	value = strings.TrimSpace(kind.Portable(name, value))
	switch {
	case strings.HasSuffix(name, ".throttled.replicas"): // Kafka does not trim the items
		return strings.Join(config.Items(value), ",")
	case name == "max.decompressed.message.bytes":
		limit, _ := strconv.Atoi(value) // the controller has validated it
		if accepted := min(max(limit, 1), maxDecompressedBytes); accepted != limit {
			return strconv.Itoa(accepted)
		}
	case name == "segment.index.bytes", name == "log.index.size.max.bytes":
		limit, _ := strconv.Atoi(value) // the controller has validated it
		if limit < minIndexBytes {
			return strconv.Itoa(minIndexBytes)
		}
	case name == metadata.CordonedLogDirs && value != "": // Kafka rejects a path that is not in its log.dirs
		return "*"
	case name == "log.cleaner.threads" && value == "0": // Kafka divides by it
		return "1"
	case strings.HasSuffix(name, ".topic.compression.codec"):
		if codec := numberOr(value, 0); codec < 0 || codec > lastCodec {
			return "0"
		}
	case name == "group.coordinator.rebalance.protocols":
		return kafkaProtocols(value)
	case name == "group.consumer.migration.policy":
		if !slices.Contains([]string{"bidirectional", "upgrade", "downgrade", "disabled"}, strings.ToLower(value)) {
			return "disabled"
		}
	case strings.HasSuffix(name, ".callback.handler.class"):
		return currentHandler(value)
	case name == perIPOverrides:
		return kafkaOverrides(value)
	case kind == config.KindClientMetrics && name == "match":
		return kafkaMatch(value)
	}
	return value
}

// kafkaProtocols removes unknown group protocols, and adds the classic one, which Kafka requires and Chronik always enables.
func kafkaProtocols(value string) string {
	var protocols []string
	for _, p := range append(config.Items(strings.ToLower(value)), "classic") {
		if slices.Contains([]string{"classic", "consumer", "share", "streams"}, p) && !slices.Contains(protocols, p) {
			protocols = append(protocols, p)
		}
	}
	return strings.Join(protocols, ",")
}

var kafkaHost = regexp.MustCompile(`^[0-9a-zA-Z%._:-]+$`)

// kafkaOverrides removes the brackets of IPv6 addresses, and the hosts that Kafka rejects, which no client can have.
func kafkaOverrides(value string) string {
	overrides, _ := config.ParseOverrides(value) // the controller has validated it
	var items []string
	for _, o := range overrides {
		if kafkaHost.MatchString(o.Host) {
			items = append(items, fmt.Sprintf("%s:%d", o.Host, o.Connections))
		}
	}
	return strings.Join(items, ",")
}

var (
	namedGroup = regexp.MustCompile(`\(\?P?<\w+>`)
	equalsSign = strings.NewReplacer(`\\`, `\\`, `\=`, `\x3D`, `=`, `\x3D`)
)

// kafkaMatch rewrites the patterns of a subscription. Kafka requires exactly two parts around an equals sign, and
// Java has other rules for the names of groups.
func kafkaMatch(value string) string {
	items := config.Items(value)
	for i, item := range items {
		attribute, pattern, _ := strings.Cut(item, "=")
		items[i] = attribute + "=" + cmp.Or(namedGroup.ReplaceAllString(equalsSign.Replace(pattern), "("), "^$")
	}
	if slices.Equal(items, config.Items(value)) {
		return value
	}
	return strings.Join(items, ",")
}

func isOwn(p *config.Property) bool { return p.Own || strings.HasPrefix(p.Name, "listener.name.raft.") }
