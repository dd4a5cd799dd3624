package export

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/kafkadata"
	"github.com/chronik-stream/chronik/internal/metadata"
)

// correctedSettings returns the nearest valid values of the static settings that only Chronik accepts.
func correctedSettings(c *config.Config) map[string]string {
	corrected := map[string]string{}
	for _, v := range c.Values() {
		name := v.Property.Name
		if v.Origin.Kind == config.FromDefault || name == metadata.CordonedLogDirs { // a static value has this node's paths
			continue
		}
		value := kafkaValue(config.KindBroker, name, v.Text)
		if !slices.Equal(config.Items(value), config.Items(config.KindBroker.Portable(name, v.Text))) {
			corrected[name] = value
		}
	}
	raise := func(name string, least int64) {
		if numberInKafka(c, name) < least {
			corrected[name] = strconv.FormatInt(least, 10)
		}
	}
	if numberInKafka(c, "queued.max.request.bytes") > 0 {
		raise("queued.max.request.bytes", numberInKafka(c, "socket.request.max.bytes"))
	}
	if numberInKafka(c, "connections.max.idle.ms") >= 0 {
		raise("connections.max.idle.ms", numberInKafka(c, "connection.failed.authentication.delay.ms")+1)
	}
	raise("replica.lag.time.max.ms", numberInKafka(c, "replica.fetch.wait.max.ms"))
	raise("replica.socket.timeout.ms", numberInKafka(c, "replica.fetch.wait.max.ms"))
	raise("group.share.max.share.sessions", numberInKafka(c, "group.share.max.size"))
	raise("log.cleaner.dedupe.buffer.size", numberInKafka(c, "log.cleaner.threads")<<20)
	return corrected
}

// numberInKafka returns the static value of a property, or else Kafka's default. It is 0 if there is neither.
func numberInKafka(c *config.Config, name string) int64 {
	v, _ := c.Lookup(name)
	if v.Origin.Kind == config.FromDefault {
		p := config.Lookup(name)
		v.Text = cmp.Or(p.Kafka, p.Default)
	}
	number, err := strconv.ParseInt(strings.TrimSpace(v.Text), 10, 64)
	if err != nil {
		return 0
	}
	return number
}

// staticLimits reports the corrections, except for the moved settings, whose lines replace the static values anyway.
func (r *report) staticLimits(corrected, moved map[string]string) {
	for _, name := range slices.Sorted(maps.Keys(corrected)) {
		if _, isMoved := moved[name]; !isMoved {
			r.add(kafkadata.Changed, "static settings", "Kafka would fail with this node's "+name, replaceLine(name, corrected[name]))
		}
	}
}
