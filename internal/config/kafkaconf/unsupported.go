package kafkaconf

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/chronik-stream/chronik/internal/config"
)

const zooKeeper = "zookeeper.connect"

// checkZooKeeper rejects a broker that appears to be one of several, because each would become a separate cluster. Only
// ZooKeeper knows the other brokers, so the evidence is indirect.
func (s *Set) checkZooKeeper() {
	if s.Text(zooKeeper) == "" || s.Text("peers") != "" || s.Text("join") != "" || s.Has("process.roles") {
		return
	}
	const firstGeneratedID = 1001
	for _, name := range []string{
		"default.replication.factor", "offsets.topic.replication.factor", "transaction.state.log.replication.factor",
		"min.insync.replicas", "node.id",
	} {
		if n, _ := strconv.Atoi(s.Text(name)); n > 1 && n != firstGeneratedID {
			s.Reject(zooKeeper,
				fmt.Sprintf("%s=%d (%s) suggests several brokers, which cannot find each other through ZooKeeper", name, n, s.inputs[name].Origin),
				"on every broker, set "+quorumVoters+" to the brokers' ids, hosts and a free port, as in "+
					"1@kafka-1:9093,2@kafka-2:9093,3@kafka-3:9093, and start all with empty data directories; for a single broker, remove "+zooKeeper)
			return
		}
	}
	if i, ok := s.noteAt[s.inputs[zooKeeper].Origin]; ok {
		s.notes[i].Caution = true
	}
	s.Ignore(zooKeeper, "This node runs as a single broker; for a cluster, set "+quorumVoters)
}

// patterns matches whole property names. Each word is a name in which * stands for any text.
func patterns(words string) *regexp.Regexp {
	list := strings.Fields(strings.ReplaceAll(regexp.QuoteMeta(words), `\*`, ".*"))
	return regexp.MustCompile("^(" + strings.Join(list, "|") + ")$")
}

// safeguards enforce something that Chronik cannot, unless they are empty or false.
var safeguards = patterns(`create.topic.policy.class.name alter.config.policy.class.name client.quota.callback.class
	security.providers enable.fips broker.interceptor.class confluent.*placement.constraints confluent.*schema.validation
	confluent.security.event.logger.enable confluent.security.event.router.config`)

// harmless lists the properties outside Chronik's table that are safe to ignore.
var harmless = []struct {
	why   string
	names *regexp.Regexp
}{
	{"ZooKeeper is not used", patterns(`zookeeper.* zk.* broker.id.generation.enable reserved.broker.max.id
		control.plane.listener.name password.encoder.*`)},
	{"There is no JVM, JMX or log4j", patterns(`*.opts opts jmx.* jvm.* log4j* tools.log4j.* auto.include.jmx.reporter kafka.csv.metrics.*`)},
	{"It configures a Confluent extension or a plugin", patterns(`confluent.* kafka.rest.* rest.* ldap.* cruise.control.* rsm.config.*
		rlmm.config.* schema.registry.*`)},
	{"Kafka 4 has removed it", patterns(`inter.broker.protocol.version log.message.format.version log.message.downconversion.enable
		offsets.commit.required.acks delegation.token.master.key log.cleanup.interval.mins controller.message.queue.size`)},
	{"It is a property of clients, Streams or Connect", patterns(`bootstrap.servers security.protocol sasl.mechanism acks max.request.size
		max.partition.fetch.bytes producer.* consumer.* client.* replication.factor *.storage.replication.factor`)},
	{"Kafka's images do not read it for a single listener either", patterns(`listener.name.*.filename listener.name.*.credentials`)},
	{"The file, directory and env providers are built in", patterns(`config.providers.*`)},
}

var (
	// critical matches the names that suggest security or durability.
	critical = regexp.MustCompile(`(?i)ssl|tls|sasl|jaas|auth|acl|secur|encrypt|principal|user|password|listeners|quorum|` +
		`sync|\bisr\b|flush|unclean|replication.factor|retention.(ms|minutes|hours|bytes)|cleanup.policy|(log|data).dir`)
	wellFormed = regexp.MustCompile(`^[A-Za-z][\w.-]*$`)
)

// IsProperty reports whether a name is a Kafka broker property that Chronik applies, translates or accepts.
func IsProperty(name string) bool {
	if p := config.Lookup(name); p != nil {
		return !p.Own
	}
	return name == zooKeeper || strings.HasPrefix(name, listenerPrefix) || slices.Contains(knownNames(), name)
}

func knownNames() []string {
	var names []string
	for _, p := range config.KindBroker.Properties() {
		names = append(names, p.Name)
	}
	return names
}

// dropUnsupported ignores or rejects each remaining setting that Chronik cannot apply.
func (s *Set) dropUnsupported() {
	known := knownNames()
	for _, name := range s.names() {
		in, p := s.inputs[name], config.Lookup(name)
		_, isProvider := providerName(name)
		switch {
		case s.isOwn(in):
		case safeguards.MatchString(name) && in.Text != "" && !strings.EqualFold(in.Text, "false"):
			s.rejectSafeguard(name)
		case isProvider && isKubernetesProvider(in.Text):
			s.Ignore(name, "Its references are read from mounted volumes")
		case isProvider && config.ProviderOf(in.Text) == "":
			s.Reject(name, "custom config providers are not supported", "use ${file:path:key}, ${directory:path:file} or ${env:name}")
		case p == nil:
			s.dropUnknown(name, known)
		case in.Text == "" && (name == "data.dir" || slices.Contains([]config.Type{config.Short, config.Int, config.Long}, p.Type)):
			s.Reject(name, "is empty", "set a value, or remove it to use the default")
		}
	}
}

// rejectSafeguard rejects a property that a node cannot enforce. Schema validation exists, but only for single topics.
func (s *Set) rejectSafeguard(name string) {
	if config.KindTopic.Lookup(name) != nil {
		s.Reject(name, "is a topic setting, and ignoring it here would remove a safeguard",
			"remove it, and run 'chronik-server topic alter TOPIC -c "+name+"=true' for each topic that needs it")
		return
	}
	s.Reject(name, "is not supported, and ignoring it would remove a safeguard", "remove it to run without that safeguard")
}

// dropUnknown ignores an unknown property as Kafka does, unless it appears to be about security or durability. A node
// that comes from Kafka has run without the property, so ignoring it there changes nothing.
func (s *Set) dropUnknown(name string, known []string) {
	in := s.inputs[name]
	isFragment := !strings.Contains(name, ".") && strings.Trim(in.Text, "=") == ""
	malformed := !wellFormed.MatchString(name) || isFragment // it may be part of a secret, so messages omit it
	if malformed && s.fromKafka() {
		s.Ignore(name, "It is not of the form name=value, and Kafka ignores it too")
		s.hideName(in.Origin)
		return
	}
	if malformed {
		s.Fail(&config.Error{
			Place: in.Origin.Place, Why: "is not of the form name=value",
			Hint: "start a comment with #, and end a continued line with a backslash",
		})
		return
	}
	for _, group := range harmless {
		if group.names.MatchString(name) {
			s.Ignore(name, group.why)
			return
		}
	}
	near := config.Nearest(name, known)
	if near == name { // a mistake in the listeners has prevented its translation
		return
	}
	hint := "correct or remove it"
	if near != "" {
		hint = "did you mean " + near + "?"
	}
	switch {
	case !critical.MatchString(name) && !critical.MatchString(near):
		s.Ignore(name, "Unknown property; "+hint)
	case s.fromKafka():
		s.Ignore(name, "Unknown property that may be meant for security or durability, but Kafka ignores it too; "+hint)
	default:
		s.Reject(name, "unknown property that may affect security or durability", hint)
	}
}
