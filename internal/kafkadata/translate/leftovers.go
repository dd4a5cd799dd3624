package translate

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/kafkadata"
	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/clock"
)

// This file recognizes metadata that has no effect in Kafka, and that Kafka's tools mostly cannot delete. A migration
// from ZooKeeper copies it without the validation that a request would get. It is dropped, and never blocks an import.

// orphaned reports whether a configuration belongs to a topic or node that does not exist. kafka-configs can change
// the configuration of a broker only through that broker.
func (t *translator) orphaned(of kraft.Resource) bool {
	switch kind := config.Kind(of.Type); {
	case kind == config.KindTopic:
		_, exists := t.from.TopicIDs[of.Name]
		return !exists
	case kind == config.KindBroker && of.Name != "":
		id, err := strconv.ParseInt(of.Name, 10, 32)
		_, isBroker := t.replicas[int32(id)]
		_, isController := t.from.Controllers[int32(id)]
		return err != nil || !isBroker && !isController && !slices.Contains(t.voters, int32(id))
	}
	return false
}

// unusedQuota returns why Kafka ignores a quota, or "" if it applies. Before Kafka 3.6.2, a migration gave default
// quotas an empty name, and left the other names URL-encoded.
func unusedQuota(q kraft.ClientQuota, entity metadata.QuotaEntity) string {
	empty := func(part kraft.QuotaEntity) bool { return part.EntityName != nil && *part.EntityName == "" }
	known := func(p *config.Property) bool { return p.Name == q.Key }
	switch {
	case slices.ContainsFunc(q.Entity, empty):
		return "its name is empty; if it was a default quota in ZooKeeper, set it again with kafka-configs --entity-default"
	case strings.Contains(entity.IP.Name, "%3A"):
		return "its address is URL-encoded"
	case !slices.ContainsFunc(config.QuotaProperties(entity.IP.Set), known):
		return "this type of entity has no such quota"
	}
	return ""
}

// tokens blocks the import while a delegation token is valid. Kafka removes expired tokens only while tokens are enabled.
func (t *translator) tokens() {
	const subject = "delegation tokens"
	now, valid := clock.Wall{}.NowMillis(), 0
	for _, token := range t.from.Tokens {
		if min(token.ExpirationTimestamp, token.MaxTimestamp) >= now {
			valid++
		}
	}
	if valid > 0 {
		t.block(subject, fmt.Sprintf("they are not supported, and Kafka has %d", valid),
			"move their clients to SCRAM or OAuth, and run kafka-delegation-tokens --expire")
	}
	if expired := len(t.from.Tokens) - valid; expired > 0 {
		t.add(kafkadata.Dropped, subject, "%d have expired", expired)
	}
}

// successorsOf returns the properties that take the value of a removed one. There are none if the cluster runs Kafka 4,
// which still stores the timestamp limits of Kafka 3 but ignores them.
func (t *translator) successorsOf(name string) []string {
	if strings.HasSuffix(name, "timestamp.difference.max.ms") && releaseLevel(t.from) >= level40 {
		return nil
	}
	return successors[name]
}
