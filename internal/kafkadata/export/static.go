package export

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/kafkadata"
	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
)

// StaticSettings reports how Kafka's defaults differ from the configuration of a node, with the lines for
// server.properties that keep the behavior. It masks secrets.
func StaticSettings(c *config.Config, s *Snapshot) kafkadata.Findings {
	var r report
	r.givenSettings(c)
	r.replicationDefaults(c, s.Image)
	r.staticUncleanElections(c, s.Image)
	if tiering, _ := c.Lookup(config.TieringEnable); strings.EqualFold(strings.TrimSpace(tiering.Text), "true") && !c.Given(config.StoragePlugin) {
		r.add(kafkadata.Dropped, "tiered storage", "Kafka does not start with "+config.TieringEnable+"=true unless it has a storage plugin",
			"leave it out of server.properties")
	}
	if !c.WriteCaching {
		r.add(kafkadata.Changed, "durability", "Kafka acknowledges writes before it flushes them",
			"add log.flush.interval.messages=1 to server.properties, which lowers the throughput")
	}
	return r.findings()
}

// givenSettings reports the settings that Kafka will not see, because they were given in Chronik's form. It also names those
// in Kafka's form, because the operator may write a new server.properties.
func (r *report) givenSettings(c *config.Config) {
	readByKafka := map[config.Origin]bool{}
	for _, note := range c.Notes() {
		readByKafka[note.Origin] = true
	}
	var own, reusable []string
	for _, v := range c.Values() {
		switch name := v.Property.Name; {
		case v.Origin.Kind == config.FromDefault || name == "data.dir" || name == config.TieringEnable:
		case readByKafka[v.Origin]:
			if !isOwn(v.Property) {
				reusable = append(reusable, name)
			}
		case isOwn(v.Property):
			own = append(own, name)
		case name == "listeners" || name == "listener.security.protocol.map": // the line would replace the controller listener
			r.add(kafkadata.Changed, "static settings", "Kafka also needs a controller listener, and inter.broker.listener.name unless a listener is named PLAINTEXT",
				fmt.Sprintf("include %s in the value of %s", v.Shown(), name))
		default:
			r.changedDefault("Kafka uses its defaults for "+name, name, v.Shown())
		}
	}
	if len(reusable) > 0 {
		r.add(kafkadata.Kept, "static settings", "they apply only if Kafka gets this node's properties file or KAFKA_* variables",
			"otherwise copy "+strings.Join(reusable, ", "))
	}
	if len(own) > 0 {
		r.add(kafkadata.Dropped, "static settings", "Kafka does not have "+strings.Join(own, ", "), "")
	}
}

// replicationDefaults reports the defaults that Chronik derives from the number of brokers.
func (r *report) replicationDefaults(c *config.Config, image *kraft.Image) {
	replicas, minISR := min(len(image.Brokers), 3), 1
	if replicas == 3 {
		minISR = 2
	}
	clusterDefaults := image.Configs[kraft.Resource{Type: int8(config.KindBroker)}]
	for _, d := range []struct {
		name  string
		value int
	}{
		{"default.replication.factor", replicas},
		{"min.insync.replicas", minISR},
		{"offsets.topic.replication.factor", replicas},
		{"transaction.state.log.replication.factor", replicas},
		{"transaction.state.log.min.isr", minISR},
		{"share.coordinator.state.topic.replication.factor", replicas},
		{"share.coordinator.state.topic.min.isr", minISR},
	} {
		kafka, value := config.KindBroker.Lookup(d.name).Kafka, strconv.Itoa(d.value)
		if kafka != value && !c.Given(d.name) && clusterDefaults[d.name] == "" {
			r.changedDefault(fmt.Sprintf("the default of %s changes from %s to %s", d.name, value, kafka), d.name, value)
		}
	}
}

func (r *report) changedDefault(detail, name, value string) {
	r.add(kafkadata.Changed, "static settings", detail, fmt.Sprintf("add %s=%s to server.properties", name, value))
}
