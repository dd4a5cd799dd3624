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
)

// This file reports the safeguards that Kafka would lack, even with all of a node's static settings.

func clusterDefaults(image *kraft.Image) map[string]string {
	return image.Configs[kraft.Resource{Type: int8(config.KindBroker)}]
}

// withDynamic adds the dynamic broker settings that Kafka gets, unless they conflict with the static ones.
func withDynamic(c *config.Config, image *kraft.Image) *config.Config {
	own := image.Configs[kraft.Resource{Type: int8(config.KindBroker), Name: fmt.Sprint(c.NodeID)}]
	effective, _ := c.With(config.Dynamic{ClusterDefault: clusterDefaults(image), Broker: own})
	return cmp.Or(effective, c)
}

// flushing reports how Kafka flushes each write. A dynamic limit has no effect in Chronik without write.caching, but would
// override the static line in Kafka.
func (r *report) flushing(c *config.Config, image *kraft.Image) {
	if c.WriteCaching {
		return
	}
	const detail = "Kafka acknowledges writes before it flushes them"
	r.add(kafkadata.Changed, "durability", detail, "add "+flushMessages+"=1 to server.properties, which lowers the throughput")
	if v, _ := withDynamic(c, image).Lookup(flushMessages); v.Origin.Kind >= config.FromCluster && strings.TrimSpace(v.Text) != "1" {
		r.add(kafkadata.Changed, "durability", v.Origin.Place+" overrides "+flushMessages+"=1", "delete it there with kafka-configs.sh")
	}
	for _, name := range slices.Sorted(maps.Keys(image.TopicIDs)) {
		limit, set := image.Configs[kraft.Resource{Type: int8(config.KindTopic), Name: name}]["flush.messages"]
		if set && strings.TrimSpace(limit) != "1" {
			r.add(kafkadata.Changed, "topic "+name, "its flush.messages overrides "+flushMessages+"=1", "set flush.messages=1 on the topic")
		}
	}
}

// defaultRetention warns an operator who runs the export without the node's flags, variables or file.
func (r *report) defaultRetention(c *config.Config, image *kraft.Image) {
	if c.HasRole(config.RoleBroker) && !withDynamic(c, image).Given("log.retention.ms") {
		r.add(kafkadata.Changed, "retention", "this command was given no log.retention.ms, so Kafka deletes records after 7 days unless "+
			"their topic has its own retention; if the node ran with other settings, repeat the command with them", "")
	}
}

// controllerSettings reports the settings that Chronik's brokers enforce, but that Kafka reads on the controller. Without an
// authorizer, a controller accepts the admin requests of any client, which the brokers forward unchecked.
func (r *report) controllerSettings(c *config.Config, image *kraft.Image) {
	const authorizer = "authorizer.class.name"
	switch broker := c.HasRole(config.RoleBroker); {
	case c.Rights() == nil && len(image.ACLs) > 0 && broker:
		r.changedDefault("this command was given no authorizer, and without one Kafka ignores the ACLs", authorizer, config.StandardAuthorizer)
	case c.Rights() == nil && len(image.ACLs) > 0:
		r.add(kafkadata.Changed, authorizer, "this controller has none, so Kafka would let any client delete topics and change configurations",
			"copy it from the brokers, with super.users and allow.everyone.if.no.acl.found")
	case c.Rights() != nil && broker:
		r.add(kafkadata.Changed, authorizer, "Kafka authorizes most admin requests on the controller",
			"give all controllers the same value, and the same super.users and allow.everyone.if.no.acl.found")
	}
	if !c.DeleteTopic {
		r.add(kafkadata.Changed, "delete.topic.enable", "Kafka reads it only on the active controller", "set it to false on all controllers")
	}
}
