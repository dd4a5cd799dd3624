package mirror

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/chronik-stream/chronik/internal/config"
)

// ConfigsPerPass is the number of topics whose configurations a mirror reads in one sync interval.
const ConfigsPerPass = 500

// Origin is where the source's value of a topic property comes from.
type Origin int8

// The origins of a value.
const (
	OriginDefault Origin = iota
	OriginBroker
	OriginTopic
)

// Setting is the source's effective value of a topic property.
type Setting struct {
	Value  string
	Origin Origin
}

// tuningProperties are copied if the source's topic or broker sets them. The others, except config.MirroredProperties, stay local.
var tuningProperties = []string{
	"segment.bytes", "segment.ms", "segment.jitter.ms", "segment.index.bytes", "index.interval.bytes", "preallocate",
	"file.delete.delay.ms", "min.cleanable.dirty.ratio", "compression.gzip.level", "compression.lz4.level", "compression.zstd.level",
	"max.decompressed.message.bytes", "produce.validation", "errors.deadletterqueue.group.enable", "retention.future.timestamps",
}

// localProperties describe how a cluster stores and replicates a topic, so each cluster has its own values.
var localProperties = []string{
	"backup.exclude", "flush.messages", "flush.ms", "min.insync.replicas", "unclean.leader.election.enable", "write.caching", "zone.relay.enable",
}

const (
	timestampBefore = "message.timestamp.before.max.ms"
	timestampAfter  = "message.timestamp.after.max.ms"
	// timestampDifference sets both limits before Kafka 4.0.
	timestampDifference = "message.timestamp.difference.max.ms"

	minSegmentBytes = 1 << 20
	centuryMillis   = 100 * 365 * 24 * 60 * 60 * 1000
)

// Configs translates the properties of a source topic. A nil value removes the local one, and properties that are not
// listed keep theirs. notes describe what differs from the source.
func Configs(source map[string]Setting) (values map[string]*string, notes []string) {
	source = withTimestampLimits(source)
	values = map[string]*string{}
	for _, name := range slices.Sorted(maps.Keys(source)) {
		s := source[name]
		switch tuning := slices.Contains(tuningProperties, name) || IsValidationProperty(name); {
		case tuning && s.Origin == OriginDefault:
			values[name] = nil
		case tuning || slices.Contains(config.MirroredProperties, name):
			value := nearestValue(name, s.Value)
			if err := config.CheckTopicConfig(name, value); err != nil {
				notes = append(notes, fmt.Sprintf("a property is not copied: %v", err))
				continue
			}
			values[name] = &value
			if value != s.Value {
				notes = append(notes, fmt.Sprintf("%s=%s is copied as %s", name, s.Value, value))
			}
		case s.Origin == OriginTopic && name != timestampDifference && config.TopicProperty(name) == nil:
			notes = append(notes, fmt.Sprintf("%s is not copied, because Chronik has no such property", name))
		}
	}
	if values["retention.ms"] == nil { // the local default could delete records that the source keeps
		values["retention.ms"] = new("-1")
		notes = append(notes, "retention.ms is set to -1, because the source reports no valid value")
	}
	return values, notes
}

// LocalSettings describes the localProperties that a source topic sets, for the preview of a new copy.
func LocalSettings(source map[string]Setting) (notes []string) {
	for _, name := range localProperties {
		if s := source[name]; s.Origin == OriginTopic {
			notes = append(notes, fmt.Sprintf("%s=%s is not copied, so this cluster's default applies until you set it on the copy", name, s.Value))
		}
	}
	return notes
}

// DifferingDefaults describes the localProperties that a source topic sets, and for which its copy has another default. Any
// value that the operator sets on the copy ends the note. The flush intervals apply only with write.caching, so they are omitted.
func DifferingDefaults(source map[string]Setting, local []config.Entry) (notes []string) {
	for _, e := range local {
		name := e.Property.Name
		s, relevant := source[name], slices.Contains(localProperties, name) && !strings.HasPrefix(name, "flush.")
		if relevant && s.Origin == OriginTopic && e.Source != config.SourceTopic && !strings.EqualFold(s.Value, e.Value) {
			notes = append(notes, fmt.Sprintf("%s=%s is not copied, so this cluster's default of %s applies until you set it on the copy", name, s.Value, e.Value))
		}
	}
	return notes
}

// withTimestampLimits applies timestampDifference to the limits that the source lacks or leaves unlimited, as Kafka does.
func withTimestampLimits(source map[string]Setting) map[string]Setting {
	difference, ok := source[timestampDifference]
	if !ok {
		return source
	}
	source = maps.Clone(source)
	for _, name := range []string{timestampBefore, timestampAfter} {
		if s, ok := source[name]; !ok || s.Value == strconv.FormatInt(math.MaxInt64, 10) {
			source[name] = difference
		}
	}
	return source
}

// nearestValue replaces a number that only other brokers accept.
func nearestValue(name, value string) string {
	n, err := strconv.ParseInt(value, 10, 64)
	switch {
	case err != nil:
	case name == "segment.bytes" && n < minSegmentBytes:
		return strconv.Itoa(minSegmentBytes)
	case (name == "retention.ms" || name == "retention.bytes") && n < -1:
		return "-1"
	case name == "delete.retention.ms" && n < 0: // tombstones are kept forever
		return strconv.FormatInt(centuryMillis, 10)
	}
	return config.KindTopic.Portable(name, value) // as the controller stores it
}
