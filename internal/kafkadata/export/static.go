package export

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode/utf16"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/kafkadata"
	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/security/acl"
)

const minISR, flushMessages = "min.insync.replicas", "log.flush.interval.messages"

// StaticSettings reports how Kafka's defaults differ from the configuration of a node, with the lines for
// server.properties that keep the behavior. It masks secrets.
func StaticSettings(c *config.Config, s *Snapshot) kafkadata.Findings {
	var r report
	moved, corrected := s.movedOn(c.NodeID), correctedSettings(c, s)
	r.givenSettings(c, s.Image, moved, corrected)
	r.movedSettings(moved)
	r.staticLimits(corrected, moved)
	r.allowedHosts(c, s.Image)
	r.shortSession(c)
	r.saslSettings(c, readByKafka(c))
	r.dynamicMechanisms(c, moved)
	r.plainListeners(c, s.Image, moved)
	r.tlsSettings(c)
	r.pluginClasses(c)
	r.outdatedSettings(c)
	r.quorum(c, s)
	r.replicationDefaults(c, s.Image)
	r.replicaPairs(s.Image)
	r.staticUncleanElections(c, s.Image)
	tiering, _ := c.Lookup(config.TieringEnable)
	if c.GivenDirectly(config.TieringEnable) && strings.EqualFold(strings.TrimSpace(tiering.Text), "true") && !c.Given(config.StoragePlugin) {
		r.add(kafkadata.Dropped, "tiered storage", "Kafka does not start with "+config.TieringEnable+"=true unless it has a storage plugin",
			"leave it out of server.properties")
	}
	r.flushing(c, s.Image)
	r.defaultRetention(c, s.Image)
	r.controllerSettings(c, s.Image)
	r.earlierRegistry(c.RegistryExternalTopic, s.Image)
	return r.findings()
}

// movedOn returns the dynamic settings that become lines of a node. Its own values override the cluster-wide defaults.
func (s *Snapshot) movedOn(node int32) map[string]string {
	moved := map[string]string{}
	maps.Copy(moved, s.Moved[""])
	maps.Copy(moved, s.Moved[fmt.Sprint(node)])
	return moved
}

func (r *report) movedSettings(moved map[string]string) {
	for _, name := range slices.Sorted(maps.Keys(moved)) {
		r.add(kafkadata.Changed, "static settings", "Kafka does not get this node's dynamic "+name, replaceLine(name, kafkaValue(config.KindBroker, name, moved[name])))
	}
}

// misreadByKafka returns, by origin, where and why Kafka would read a setting in its own form differently.
func misreadByKafka(c *config.Config) map[config.Origin]string {
	reasons := map[config.Origin]string{}
	for _, note := range c.Notes() {
		reasons[note.Origin] = note.Lenient
	}
	return reasons
}

// readByKafka returns the origins of the settings in a properties file or in Kafka's variables.
func readByKafka(c *config.Config) map[config.Origin]bool {
	origins := map[config.Origin]bool{}
	for _, note := range c.Notes() {
		origins[note.Origin] = true
	}
	return origins
}

// givenSettings reports the settings that Kafka will not see, because they were given in Chronik's form. It also names those
// in Kafka's form, because the operator may write a new server.properties.
func (r *report) givenSettings(c *config.Config, image *kraft.Image, moved, corrected map[string]string) {
	inKafkasForm, misread := readByKafka(c), misreadByKafka(c)
	var own, reusable []string
	for _, v := range c.Values() {
		_, isMoved := moved[v.Property.Name]
		_, isCorrected := corrected[v.Property.Name]
		switch name := v.Property.Name; {
		case v.Origin.Kind == config.FromDefault || name == "data.dir" || name == config.TieringEnable:
		case name == minISR && lowersMinISR(c, image), name == flushMessages && !c.WriteCaching, isMoved, isCorrected: // these get other lines
		case isOfMechanism(name), strings.HasSuffix(name, config.KerberosModule) && !inKafkasForm[v.Origin]: // see saslSettings
		case c.HasOnlyLocalListener() && strings.HasPrefix(name, listenerPrefix(config.LocalListener)) && misread[v.Origin] == "": // a copy
		case misread[v.Origin] != "" && !isOwn(v.Property):
			r.add(kafkadata.Changed, name, "Kafka may get another value from "+misread[v.Origin], "if so, remove that spelling, and "+setInKafka(v))
		case inKafkasForm[v.Origin]:
			if !isOwn(v.Property) && (name != "metadata.log.dir" || c.GivenDirectly(name)) { // its default has the origin of log.dirs
				reusable = append(reusable, name)
			}
		case isOwn(v.Property):
			own = append(own, name)
		case unusable[name] == onlyTiering: // Kafka would compare it with each dynamic retention
			r.add(kafkadata.Dropped, "static settings", name+", "+onlyTiering, "")
		case hasControllerListener(name):
			r.add(kafkadata.Changed, "static settings", "Kafka also needs a controller listener, and inter.broker.listener.name unless a listener is named PLAINTEXT",
				setInKafka(v))
		default:
			r.changedDefault("Kafka uses its defaults for "+name, name, v.Shown())
		}
	}
	reusable = slices.Concat(reusable, consumedSettings(c), storagePluginSettings(c))
	if len(reusable) > 0 {
		r.add(kafkadata.Kept, "static settings", "they apply only if Kafka gets this node's properties file or KAFKA_* variables",
			"otherwise copy "+strings.Join(reusable, ", "))
	}
	if len(own) > 0 {
		r.add(kafkadata.Dropped, "static settings", "Kafka does not have "+strings.Join(own, ", "), "")
	}
}

// consumedSettings returns the settings of the quorum, the controller listener and the config providers. Kafka needs them, but
// their translation leaves no value under the same name.
func consumedSettings(c *config.Config) (names []string) {
	for _, note := range c.Notes() {
		needed := slices.ContainsFunc([]string{"controller.", "listener", "config.providers."},
			func(prefix string) bool { return strings.HasPrefix(note.Name, prefix) })
		if needed && note.Outcome != config.Overridden && !c.Given(note.Name) {
			names = append(names, note.Name)
		}
	}
	return names
}

// storagePluginSettings returns the settings without which Kafka would not use its storage plugin.
func storagePluginSettings(c *config.Config) (names []string) {
	if !c.Given(config.StoragePlugin) {
		return nil
	}
	prefix := func(manager, fallback string) string {
		v, _ := c.Lookup("remote.log." + manager + ".manager.impl.prefix")
		return cmp.Or(strings.TrimSpace(v.Text), fallback)
	}
	rsm, rlmm := prefix("storage", "rsm.config."), prefix("metadata", "rlmm.config.")
	for _, note := range c.Notes() {
		ofPlugin := (strings.HasPrefix(note.Name, rsm) || strings.HasPrefix(note.Name, rlmm)) && !c.Given(note.Name)
		if note.Outcome != config.Overridden && (ofPlugin || note.Name == config.TieringEnable) {
			names = append(names, note.Name)
		}
	}
	return names
}

// hasControllerListener reports whether Kafka's value of a property must also have the controller listener.
func hasControllerListener(name string) bool {
	return name == "listeners" || name == "listener.security.protocol.map"
}

// setInKafka returns the remedy that gives Kafka a value.
func setInKafka(v config.Value) string {
	name := v.Property.Name
	if hasControllerListener(name) {
		return fmt.Sprintf("include %s in the value of %s", onOneLine(name, v.Shown()), name)
	}
	return addLine(name, v.Shown())
}

// replicationDefaults reports the defaults that Chronik derives from the number of brokers.
func (r *report) replicationDefaults(c *config.Config, image *kraft.Image) {
	replicas, inSync := min(len(image.Brokers), 3), 1
	if replicas == 3 {
		inSync = 2
	}
	if lowersMinISR(c, image) {
		r.changedDefault(minISR+"=1 has no effect in this cluster, but Kafka would apply it; remove it", minISR, "2")
	}
	for _, d := range []struct {
		name  string
		value int
	}{
		{"default.replication.factor", replicas},
		{minISR, inSync},
		{"offsets.topic.replication.factor", replicas},
		{"transaction.state.log.replication.factor", replicas},
		{"transaction.state.log.min.isr", inSync},
		{"share.coordinator.state.topic.replication.factor", replicas},
		{"share.coordinator.state.topic.min.isr", inSync},
	} {
		kafka, value := config.KindBroker.Lookup(d.name).Kafka, strconv.Itoa(d.value)
		if kafka != value && !c.Given(d.name) && clusterDefaults(image)[d.name] == "" {
			r.changedDefault(fmt.Sprintf("the default of %s changes from %s to %s", d.name, value, kafka), d.name, value)
		}
	}
}

// replicaPairs names the topics for which the advised minimum ISR is stricter than Chronik's default, which depends on the
// number of replicas.
func (r *report) replicaPairs(image *kraft.Image) {
	if len(image.Brokers) < 3 || clusterDefaults(image)[minISR] != "" {
		return
	}
	for _, name := range slices.Sorted(maps.Keys(image.TopicIDs)) {
		configs := image.Configs[kraft.Resource{Type: int8(config.KindTopic), Name: name}]
		if configs[minISR] == "" && len(image.Topics[image.TopicIDs[name]].Partitions[0].Replicas) == 2 {
			r.add(kafkadata.Changed, "topic "+name, "it has two replicas, so with "+minISR+"=2, one stopped broker blocks its writes",
				"set "+minISR+"=1 on the topic")
		}
	}
}

// lowersMinISR reports whether the static minimum ISR is below the one in force. Chronik reads the static value only when it
// bootstraps a cluster.
func lowersMinISR(c *config.Config, image *kraft.Image) bool {
	return c.MinInsyncReplicas == 1 && len(image.Brokers) >= 3 && clusterDefaults(image)[minISR] == ""
}

func (r *report) changedDefault(detail, name, value string) {
	r.add(kafkadata.Changed, "static settings", detail, addLine(name, value))
}

// onOneLine separates the items of a value as Kafka requires. Chronik also accepts line breaks.
func onOneLine(name, value string) string {
	users, err := acl.SuperUsers(value)
	if name == "super.users" && err == nil {
		return strings.Join(users, ";")
	}
	return strings.TrimSpace(config.KindBroker.Portable(name, value))
}

func replaceLine(name, value string) string {
	return addLine(name, value) + ", in place of any earlier value"
}

// addLine returns the remedy for a setting.
func addLine(name, value string) string {
	return fmt.Sprintf("add %s=%s to server.properties", name, escapeProperty(onOneLine(name, value)))
}

// escapeProperty escapes a value for a properties file. Kafka reads those as ISO-8859-1, and removes single backslashes.
func escapeProperty(value string) string {
	var escaped strings.Builder
	for _, unit := range utf16.Encode([]rune(value)) {
		switch {
		case unit == '\\':
			escaped.WriteString(`\\`)
		case unit < ' ' || unit > '~':
			fmt.Fprintf(&escaped, `\u%04x`, unit)
		default:
			escaped.WriteByte(byte(unit))
		}
	}
	return escaped.String()
}
