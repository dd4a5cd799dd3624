package kafkaconf

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/chronik-stream/chronik/internal/config"
)

// minimums has the topic and broker properties for which Kafka 3 accepts lower values. The minimum either has the
// same meaning or only changes the size of files.
var minimums = map[string]int64{
	"segment.bytes": 1 << 20, "log.segment.bytes": 1 << 20, "offsets.topic.segment.bytes": 1 << 20,
	"segment.index.bytes": 4,
	"flush.messages":      1,
	"retention.bytes":     -1, "log.retention.bytes": -1,
	"log.retention.ms": -1, "log.retention.minutes": -1, "log.retention.hours": -1,
}

// RaiseToMinimum returns the valid equivalent of a value that only Kafka accepts, and any other value unchanged.
func RaiseToMinimum(name, value string) string {
	minimum, limited := minimums[name]
	if n, err := strconv.ParseInt(strings.TrimSpace(value), 10, 64); limited && err == nil && n < minimum {
		return strconv.FormatInt(minimum, 10)
	}
	return value
}

func (s *Set) raiseToMinimums() {
	for name := range minimums {
		if !s.isOwn(s.inputs[name]) {
			s.replace(name, RaiseToMinimum(name, s.Text(name)))
		}
	}
	for _, name := range []string{"remote.log.manager.copier.thread.pool.size", "remote.log.manager.expiration.thread.pool.size"} {
		if !s.isOwn(s.inputs[name]) && strings.TrimSpace(s.Text(name)) == "-1" { // in Kafka 3.9, that selects the common size
			s.replace(name, cmp.Or(s.Text("remote.log.manager.thread.pool.size"), config.Lookup(name).Default))
		}
	}
}
