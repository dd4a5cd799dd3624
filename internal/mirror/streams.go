package mirror

import (
	"regexp"
	"strings"
)

var repartitionSuffix = regexp.MustCompile(
	`-(repartition|subscription-(registration|response)-topic|KTABLE-FK-JOIN-SUBSCRIPTION-(REGISTRATION|RESPONSE)-\d+-topic)$`)

// IsRepartitionTopic reports whether a topic has a name under which Kafka Streams passes records between its tasks. Streams deletes
// those records as soon as it has processed them, often before they are copied.
func IsRepartitionTopic(name string) bool { return repartitionSuffix.MatchString(name) }

// IsChangelog reports whether a topic has a name under which Kafka Streams keeps a state store.
func IsChangelog(name string) bool { return strings.HasSuffix(name, "-changelog") }
