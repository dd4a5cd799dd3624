package config

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/chronik-stream/chronik/internal/security/jaas"
)

var update = flag.Bool("update", false, "write docs/reference/configuration.md anew")

func load(t *testing.T, src Sources) *Config {
	t.Helper()
	c, err := Load(src)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// set is a flag -o name=value.
func set(pairs ...string) []Setting {
	var s []Setting
	for _, p := range pairs {
		name, value, _ := strings.Cut(p, "=")
		s = append(s, Setting{Name: name, Value: value, Flag: "-o"})
	}
	return s
}

func file(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "chronik.yaml")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestDefaultsAreValid(t *testing.T) {
	c := load(t, Sources{})
	for _, v := range c.Values() {
		p := v.Property
		if v.Origin.Kind != FromDefault {
			t.Errorf("%s comes from %v with no source at all", p.Name, v.Origin)
		}
		if p.Default != "" && v.Text != p.Default {
			t.Errorf("%s: its default %q becomes %q", p.Name, p.Default, v.Text)
		}
		if v.Text == "" {
			continue
		}
		if _, err := p.parse(v.Text); err != nil {
			t.Errorf("%s: what is in force, %q, would be refused: %v", p.Name, v.Text, err)
		}
	}
}

func TestEveryFieldHasOneProperty(t *testing.T) {
	fields := func(v any) map[any]string {
		m := map[any]string{}
		s := reflect.ValueOf(v).Elem()
		for i := range s.NumField() {
			m[s.Field(i).Addr().Interface()] = s.Type().Field(i).Name
		}
		return m
	}
	var s Settings
	left := fields(&s)
	maps.Copy(left, fields(&s.Backup))
	maps.Copy(left, fields(&s.Tiering))
	maps.Copy(left, fields(&s.Tiering.Options))
	maps.Copy(left, fields(&s.Relay))
	for _, derived := range []any{&s.Backup, &s.Relay, &s.Tiering, &s.Tiering.Options, &s.Tiering.Untranslated, &s.Tiering.Options.CreateDir} {
		delete(left, derived)
	}
	maps.Copy(left, fields(&s.Restore))
	maps.Copy(left, fields(&s.Restore.Source))
	for _, unset := range []any{
		&s.Restore, &s.Restore.Source, &s.Restore.Source.CreateDir, &s.Restore.Source.Encryption, &s.Restore.Source.EncryptionKey,
		&s.Restore.Source.Timeout,
	} {
		delete(left, unset)
	}
	for _, p := range Properties() {
		if p.field == nil {
			if p.NoEffect == "" && p.bounds == "" && !perListener(p.Name) && !isOfLogins(p.Name) && !strings.HasPrefix(p.Name, "group.") {
				t.Errorf("%s has an effect and no place in the settings", p.Name)
			}
			continue
		}
		target := p.field(&s)
		if left[target] == "" {
			t.Errorf("%s is kept where another property is, or nowhere", p.Name)
		}
		delete(left, target)
	}
	var topic Topic
	topicLeft := fields(&topic)
	for _, p := range TopicProperties() {
		target := p.topic(&topic)
		if topicLeft[target] == "" {
			t.Errorf("topic config %s is kept where another is, or nowhere", p.Name)
		}
		delete(topicLeft, target)
		if p.from != nil && reflect.TypeOf(p.from(&s)) != reflect.TypeOf(target) {
			t.Errorf("topic config %s is a %T, its broker default a %T", p.Name, target, p.from(&s))
		}
		for _, synonym := range p.Synonyms {
			if Lookup(synonym) == nil {
				t.Errorf("topic config %s takes its default from %s, which does not exist", p.Name, synonym)
			}
		}
	}
	delete(left, &s.Tiering.Options.Versioned) // the store reports these two
	delete(left, &s.Restore.Source.Versioned)
	delete(left, &s.Tiering.Options.AbandonedAfter) // only the zone relay sets it, in a copy
	delete(left, &s.Restore.Source.AbandonedAfter)
	delete(topicLeft, &topic.LeaderThrottledSet) // these two are made of lists that have one
	delete(topicLeft, &topic.FollowerThrottledSet)
	for _, name := range left {
		t.Errorf("Settings.%s has no property", name)
	}
	for _, name := range topicLeft {
		t.Errorf("Topic.%s has no property", name)
	}
}

func TestNoNameStandsTwice(t *testing.T) {
	seen := map[string]bool{}
	for _, p := range KindBroker.Properties() {
		if seen[p.Name] {
			t.Errorf("%s is declared twice: a property with an effect does not belong in ignoredProperties", p.Name)
		}
		seen[p.Name] = true
	}
}

func TestEveryPropertyIsDocumented(t *testing.T) {
	for _, p := range append(Properties(), TopicProperties()...) {
		if !strings.HasSuffix(p.Doc, ".") || p.NoEffect != "" && !strings.HasSuffix(p.NoEffect, ".") {
			t.Errorf("%s: %q is not a sentence", p.Name, p.Doc)
		}
		if p.Default == "" && !p.Unset && p.Change != PerTopic {
			t.Errorf("%s has no default and may not be unset", p.Name)
		}
	}
}

// The topic configurations of Kafka 4.4, by name and type, without internal ones.
var kafkaTopicConfigs = map[string]Type{
	"cleanup.policy": List, "compression.gzip.level": Int, "compression.lz4.level": Int, "compression.type": String,
	"compression.zstd.level": Int, "delete.retention.ms": Long, "errors.deadletterqueue.group.enable": Boolean,
	"file.delete.delay.ms": Long, "flush.messages": Long, "flush.ms": Long, "follower.replication.throttled.replicas": List,
	"index.interval.bytes": Int, "leader.replication.throttled.replicas": List, "local.retention.bytes": Long,
	"local.retention.ms": Long, "max.compaction.lag.ms": Long, "max.decompressed.message.bytes": Int, "max.message.bytes": Int,
	"message.timestamp.after.max.ms": Long, "message.timestamp.before.max.ms": Long, "message.timestamp.type": String,
	"min.cleanable.dirty.ratio": Double, "min.compaction.lag.ms": Long, "min.insync.replicas": Int, "preallocate": Boolean,
	"remote.copy.lag.bytes": Long, "remote.copy.lag.ms": Long, "remote.log.copy.disable": Boolean,
	"remote.log.delete.on.disable": Boolean, "remote.storage.enable": Boolean, "retention.bytes": Long, "retention.ms": Long,
	"segment.bytes": Int, "segment.index.bytes": Int, "segment.jitter.ms": Long, "segment.ms": Long,
	"unclean.leader.election.enable": Boolean,
}

func TestEveryTopicConfigOfKafkaIsKnown(t *testing.T) {
	for name, typ := range kafkaTopicConfigs {
		switch p := TopicProperty(name); {
		case p == nil:
			t.Errorf("%s is not known", name)
		case p.Type != typ:
			t.Errorf("%s is a %v, in Kafka a %v", name, p.Type, typ)
		}
	}
	for _, p := range TopicProperties() {
		if _, kafka := kafkaTopicConfigs[p.Name]; kafka == p.Own {
			t.Errorf("%s: Own is %v", p.Name, p.Own)
		}
	}
	c := load(t, Sources{})
	for _, e := range c.DescribeTopic(nil, 1) {
		if err := CheckTopicConfig(e.Property.Name, e.Value); err != nil {
			t.Errorf("the default of %s would be refused: %v", e.Property.Name, err)
		}
	}
}

func TestReferenceIsUpToDate(t *testing.T) {
	const path = "../../docs/reference/configuration.md"
	var b strings.Builder
	if err := WriteReference(&b); err != nil {
		t.Fatal(err)
	}
	if *update {
		if err := os.WriteFile(path, []byte(b.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	have, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if string(have) != b.String() {
		t.Errorf("docs/reference/configuration.md differs from the table: make generate")
	}
}

func TestReferenceNamesEveryProperty(t *testing.T) {
	var b strings.Builder
	if err := WriteReference(&b); err != nil {
		t.Fatal(err)
	}
	for _, kind := range referenceKinds {
		for _, p := range kind.Properties() {
			if !strings.Contains(b.String(), "`"+p.Name+"`") {
				t.Errorf("the reference does not name %s of a %v", p.Name, kind)
			}
		}
	}
}

func TestPrecedence(t *testing.T) {
	src := Sources{
		File:    file(t, "num.partitions: 2\nfetch.max.bytes: 2048\nbroker.rack: a\nlog.level: warn\npeers:\n"),
		Environ: []string{"CHRONIK_NUM_PARTITIONS=3", "CHRONIK_FETCH_MAX_BYTES=4096", "PATH=/bin"},
		Flags:   set("num.partitions=4", "broker.rack="),
	}
	c := load(t, src)
	got := map[string]string{}
	for _, name := range []string{"num.partitions", "fetch.max.bytes", "broker.rack", "log.level", "log.format"} {
		v, _ := c.Lookup(name)
		got[name] = v.Text + " from " + strings.Replace(v.Origin.String(), src.File, "FILE", 1)
	}
	want := map[string]string{
		"num.partitions":  "4 from -o",
		"fetch.max.bytes": "4096 from CHRONIK_FETCH_MAX_BYTES",
		"broker.rack":     " from -o",
		"log.level":       "warn from FILE:4",
		"log.format":      "text from default",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
	if c.NumPartitions != 4 || c.FetchMaxBytes != 4096 || c.Rack != "" || c.LogLevel != "warn" {
		t.Errorf("typed values differ: %+v", c.Settings)
	}
}

func TestDependentDefaults(t *testing.T) {
	for _, tt := range []struct {
		name string
		src  Sources
		want map[string]string
	}{
		{"bare", Sources{}, map[string]string{
			"bind.addr": "127.0.0.1", "admin.addr": "127.0.0.1:9644", "data.dir": filepath.Join("chronik-data", "node-1"), "raft.addr": "",
		}},
		{
			"raft-cluster",
			Sources{Mode: RaftCluster, Flags: set("node.id=2", "kafka.port=9093", "peers=3@c:5001,1@a:5001")},
			map[string]string{
				"bind.addr": "*", "admin.addr": "127.0.0.1:9645", "data.dir": filepath.Join("chronik-data", "node-2"),
				"raft.addr": "0.0.0.0:5001", "peers": "1@a:5001,3@c:5001",
			},
		},
		{"free port", Sources{Flags: set("kafka.port=0")}, map[string]string{"admin.addr": "127.0.0.1:0"}},
		{"high port", Sources{Flags: set("kafka.port=65500")}, map[string]string{"admin.addr": "127.0.0.1:0"}},
		{"hours", Sources{Flags: set("log.retention.hours=2", "log.roll.hours=3")}, map[string]string{
			"log.retention.ms": "7200000", "log.roll.ms": "10800000",
		}},
		{"minutes before hours", Sources{Flags: set("log.retention.hours=2", "log.retention.minutes=3")}, map[string]string{"log.retention.ms": "180000"}},
		{"for ever", Sources{Flags: set("log.retention.minutes=-1")}, map[string]string{"log.retention.ms": "-1"}},
		{"milliseconds before all", Sources{Flags: set("log.retention.ms=5", "log.retention.minutes=3")}, map[string]string{"log.retention.ms": "5"}},
		{"flush", Sources{Flags: set("log.flush.scheduler.interval.ms=7")}, map[string]string{"log.flush.interval.ms": "7"}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			c := load(t, tt.src)
			for name, want := range tt.want {
				if v, _ := c.Lookup(name); v.Text != want {
					t.Errorf("%s is %q, want %q", name, v.Text, want)
				}
			}
		})
	}
}

// A default that depends on another property has the origin of that: retention by hours shows the flag that set the hours.
func TestDependentDefaultsShowTheirOrigin(t *testing.T) {
	c := load(t, Sources{Flags: set("log.retention.hours=2")})
	if v, _ := c.Lookup("log.retention.ms"); v.Origin.String() != "-o" {
		t.Errorf("origin of log.retention.ms: %v", v.Origin)
	}
	// Clients get the same as from Kafka 4.4: it looks for log.retention.ms, and calls a value from another property a default.
	for _, e := range c.DescribeTopic(map[string]string{"flush.ms": "9"}, 1) {
		want := SourceDefault
		if e.Property.Name == "flush.ms" {
			want = SourceTopic
		}
		if e.Source != want {
			t.Errorf("source of %s is %d, want %d", e.Property.Name, e.Source, want)
		}
	}
}

// TestSynonymsBeginWithTheFirst: as in Kafka 4.4 the list is in the order of precedence, and begins with the property of the same unit.
func TestSynonymsBeginWithTheFirst(t *testing.T) {
	for _, tt := range []struct {
		flags []Setting
		want  string
	}{
		{nil, ""},
		{set("log.retention.hours=24"), ""},
		{set("log.retention.hours=24", "log.retention.ms=9"), "log.retention.ms=9 log.retention.hours=24 log.retention.hours=168"},
	} {
		for _, e := range load(t, Sources{Flags: tt.flags}).DescribeTopic(nil, 1) {
			if e.Property.Name != "retention.ms" {
				continue
			}
			var list []string
			for _, s := range e.Synonyms {
				list = append(list, s.Name+"="+s.Value)
			}
			if got := strings.Join(list, " "); got != tt.want {
				t.Errorf("%v: %s, want %s", tt.flags, got, tt.want)
			}
		}
	}
}

func TestGroupBounds(t *testing.T) {
	c := load(t, Sources{Flags: set("group.consumer.min.session.timeout.ms=10000", "group.share.max.partition.max.record.locks=3000")})
	for _, tt := range []struct{ name, value, want string }{
		{"consumer.session.timeout.ms", "10000", ""},
		{"consumer.session.timeout.ms", "9999", "is below group.consumer.min.session.timeout.ms=10000"},
		{"consumer.session.timeout.ms", "60001", "exceeds group.consumer.max.session.timeout.ms=60000"},
		{"share.partition.max.record.locks", "3001", "exceeds group.share.max.partition.max.record.locks=3000"},
		{"share.partition.max.record.locks", "100", ""},
		{"streams.num.standby.replicas", "3", "exceeds group.streams.max.standby.replicas=2"},
		{"share.auto.offset.reset", "earliest", ""},
	} {
		if err := c.CheckGroup(map[string]string{tt.name: tt.value}); (err == nil) != (tt.want == "") || err != nil && !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s=%s: %v, want %q", tt.name, tt.value, err, tt.want)
		}
	}
	err := c.CheckGroup(map[string]string{"consumer.session.timeout.ms": "12000", "consumer.heartbeat.interval.ms": "12000"})
	if err == nil || !strings.Contains(err.Error(), "must exceed consumer.heartbeat.interval.ms=12000") {
		t.Errorf("a session that is as long as a heartbeat: %v", err)
	}
	for flag, want := range map[string]string{
		"group.consumer.session.timeout.ms=70000":      "group.consumer.session.timeout.ms=70000: exceeds group.consumer.max.session.timeout.ms=60000",
		"group.streams.min.heartbeat.interval.ms=6000": "group.streams.heartbeat.interval.ms=5000: is below group.streams.min.heartbeat.interval.ms=6000",
		"group.share.max.assignment.interval.ms=999":   "group.share.assignment.interval.ms=1000: exceeds group.share.max.assignment.interval.ms=999",
	} {
		if _, err := Load(Sources{Flags: set(flag)}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", flag, err, want)
		}
	}
}

func TestModeByPeers(t *testing.T) {
	if c := load(t, Sources{Mode: ByPeers}); c.Mode() != Standalone {
		t.Errorf("without peers: %v", c.Mode())
	}
	if c := load(t, Sources{Mode: ByPeers, Flags: set("node.id=1", "peers=2@b:5001")}); c.Mode() != RaftCluster || c.BindAddr != "*" {
		t.Errorf("with peers: %v, bound to %s", c.Mode(), c.BindAddr)
	}
}

func TestListenAddresses(t *testing.T) {
	c := load(t, Sources{Mode: RaftCluster, Flags: set("node.id=1", "peers=2@b:5001", "raft.addr=*:5001")})
	if got := c.listeners[0].Addr(); got != ":9092" {
		t.Errorf("Kafka listens on %q", got)
	}
	if got := c.RaftListenAddr(); got != ":5001" || c.RaftPort() != 5001 {
		t.Errorf("Raft listens on %q, port %d", got, c.RaftPort())
	}
	if !c.AdminFallback() {
		t.Error("the default admin port has no fallback")
	}
	if got := load(t, Sources{Flags: set("admin.addr=*:9000")}).AdminListenAddr(); got != ":9000" {
		t.Errorf("the admin server listens on %q", got)
	}
	c = load(t, Sources{Flags: set("bind.addr=::1", "admin.addr=:9000")})
	if got := c.listeners[0].Addr(); got != "[::1]:9092" {
		t.Errorf("Kafka listens on %q", got)
	}
	if c.RaftListenAddr() != "" || c.RaftPort() != 0 || c.AdminFallback() {
		t.Error("a standalone node has a Raft port, or a given admin address a fallback")
	}
}

func TestServiceLinksOfKubernetesAreNoErrors(t *testing.T) {
	c := load(t, Sources{Environ: []string{
		"CHRONIK_SERVICE_HOST=10.0.0.1", "CHRONIK_SERVICE_PORT=9092", "CHRONIK_SERVICE_PORT_KAFKA=9092", "CHRONIK_PORT=tcp://10.0.0.1:9092",
		"CHRONIK_PORT_9092_TCP=tcp://10.0.0.1:9092", "CHRONIK_PORT_9092_TCP_ADDR=10.0.0.1", "CHRONIK_KAFKA_PORT=tcp://10.0.0.2:9092",
		"CHRONIK_KAFKA_SERVICE_HOST=10.0.0.2", "CHRONIK_CONFIG=x", "CHRONIK_BOOTSTRAP_SERVER=y", "CHRONIK_COMMAND_CONFIG=z", "CHRONIK_CLIENT_SASL_PASSWORD=x", "CHRONIK_NUM_PARTITIONS=",
	}})
	if c.KafkaPort != 9092 || c.Given("kafka.port") {
		t.Errorf("a service link set kafka.port to %d", c.KafkaPort)
	}
}

func TestErrorsAreOneClearLine(t *testing.T) {
	raft := func(pairs ...string) Sources {
		return Sources{Mode: RaftCluster, Flags: set(append([]string{"node.id=1", "peers=2@b:5001,3@c:5001"}, pairs...)...)}
	}
	for _, tt := range []struct {
		name string
		src  Sources
		want string
	}{
		{"unknown flag", Sources{Flags: set("num.partition=3")}, "-o num.partition: unknown property; did you mean num.partitions?"},
		{"unknown variable", Sources{Environ: []string{"CHRONIK_ADVERTISE=x"}}, "CHRONIK_ADVERTISE: unknown property"},
		{"near variable", Sources{Environ: []string{"CHRONIK_KAFKAPORT=1"}}, "CHRONIK_KAFKAPORT: unknown property; did you mean CHRONIK_KAFKA_PORT?"},
		{"Kafka's name", Sources{Flags: set("broker.id=3")}, "-o broker.id: unknown property; use node.id (--node-id)"},
		{"topic's name", Sources{Flags: set("retention.ms=1")}, "-o retention.ms: unknown property; it is a topic config; the broker-level default is log.retention.ms"},
		{"flag", Sources{Flags: []Setting{{Name: "kafka.port", Value: "x", Flag: "--kafka-port"}}}, "--kafka-port x: is not an integer"},
		{"port", Sources{Flags: set("kafka.port=70000")}, "-o kafka.port=70000: must be between 0 and 65535"},
		{"number", Sources{Environ: []string{"CHRONIK_NUM_PARTITIONS=many"}}, "CHRONIK_NUM_PARTITIONS=many: is not an integer"},
		{"range of the type", Sources{Flags: set("num.partitions=99999999999")}, "-o num.partitions=99999999999: is out of range: the maximum is 2147483647"},
		{"boolean", Sources{Flags: set("write.caching=yes")}, "-o write.caching=yes: is not a boolean; use true or false"},
		{"choice", Sources{Flags: set("log.format=xml")}, "-o log.format=xml: must be one of: text, json"},
		{"empty", Sources{Flags: set("num.partitions=")}, "-o num.partitions: is empty; set a value, or remove it to use the default"},
		{"advertised wildcard", Sources{Flags: set("advertised.addr=0.0.0.0")}, "-o advertised.addr=0.0.0.0: clients cannot connect to 0.0.0.0; use a host name or IP address that they can reach"},
		{"advertised wildcard with port", Sources{Flags: set("advertised.addr=[::]:9092")}, "-o advertised.addr=[::]:9092: clients cannot connect to ::; use a host name or IP address that they can reach"},
		{"advertised without host", Sources{Flags: set("advertised.addr=:9092")}, "-o advertised.addr=:9092: clients cannot connect to an empty host; use a host name or IP address that they can reach"},
		{"advertised port", Sources{Flags: set("advertised.addr=a:99999")}, `-o advertised.addr=a:99999: port "99999" must be between 0 and 65535`},
		{"bind with port", Sources{Flags: set("bind.addr=127.0.0.1:9092")}, "-o bind.addr=127.0.0.1:9092: must not include a port; set the port with kafka.port"},
		{"two flags", Sources{Flags: append(set("kafka.port=1"), Setting{Name: "kafka.port", Value: "2", Flag: "--kafka-port"})}, `kafka.port: is set twice, to "1" by -o and to "2" by --kafka-port; set it once`},
		{"two secrets", Sources{Flags: set("ssl.key.password=one", "ssl.key.password=two")}, `ssl.key.password: is set twice, by -o and by -o; set it once`},
		{"load factor", Sources{Flags: set("log.cleaner.io.buffer.load.factor=0")}, "-o log.cleaner.io.buffer.load.factor: 0 would leave no room for keys; use a value above 0 and at most 1"},
		{"lease", Sources{Flags: set("raft.leader.lease.timeout.ms=300")}, "-o raft.leader.lease.timeout.ms: 300 exceeds raft.heartbeat.timeout.ms=200: an isolated leader would stay active after its successor is elected; lower it to that value or less"},
		{"session", Sources{Flags: set("broker.heartbeat.interval.ms=400")}, "broker.session.timeout.ms: 450 is less than three times broker.heartbeat.interval.ms=400: one late heartbeat would fence the broker; raise it, or lower the interval"},
		{"retention", Sources{Flags: set("log.retention.minutes=0")}, "-o log.retention.minutes: 0 would retain no records; use at least 1, or -1 for unlimited retention"},
		{"same port", Sources{Flags: set("admin.addr=127.0.0.1:9092")}, "-o admin.addr: port 9092 is also used by kafka.port; use a separate port for each"},
		{"no node id", Sources{Mode: RaftCluster, Flags: set("peers=2@b:5001")}, "node.id: raft-cluster requires a unique id for each node; set --node-id, as in --node-id 1"},
		{"a cluster id with a comma", Sources{Flags: set("cluster.id=a,b")}, `-o cluster.id=a,b: must be 1 to 128 letters, digits or characters of ._+/=-`},
		{"join without a port", Sources{Mode: RaftCluster, Flags: set("node.id=1", "join=h")}, `-o join=h: "h" is not host:port`},
		{"join nobody", Sources{Mode: RaftCluster, Flags: set("node.id=1", "join=0.0.0.0:5001")}, `-o join=0.0.0.0:5001: "0.0.0.0:5001": cannot connect to 0.0.0.0; use the node's host name or IP address`},
		{"standalone joins", Sources{Flags: set("join=h:5001")}, `-o join: a standalone node cannot join a cluster; start it with raft-cluster`},
		{"peers of one", Sources{Flags: set("peers=2@b:5001")}, "-o peers: a standalone node cannot have peers; start it with raft-cluster, or remove peers"},
		{"names itself", raft("node.id=1"), ""},
		{"all founders", Sources{Mode: RaftCluster, Flags: set("node.id=2", "peers=1@a:5001,2@b:5001")}, ""},
		{
			"another node's id",
			Sources{Mode: RaftCluster, Flags: set("node.id=2", "raft.addr=0.0.0.0:5001", "peers=2@a:5002,3@a:5003")},
			"-o peers: lists this node (2@a:5002) with a port that differs from raft.addr=0.0.0.0:5001; correct the port, or correct node.id if the entry is for another node; if the port is mapped, set raft.advertised.port",
		},
		{"own address", Sources{Mode: RaftCluster, Flags: set("node.id=1", "advertised.addr=localhost", "peers=2@localhost:5001")}, "-o peers: localhost:5001 is the Raft address of this node, but is listed for node 2; use the address of node 2"},
		{"duplicate id", Sources{Mode: RaftCluster, Flags: set("node.id=1", "peers=2@b:5001,2@c:5001")}, "-o peers=2@b:5001,2@c:5001: lists node 2 twice, as 2@b:5001 and as 2@c:5001; node ids must be unique"},
		{"duplicate address", Sources{Mode: RaftCluster, Flags: set("node.id=1", "peers=2@b:5001,3@b:5001")}, "-o peers=2@b:5001,3@b:5001: nodes 2 and 3 have the same address b:5001; Raft addresses must be unique"},
		{"no id", Sources{Mode: RaftCluster, Flags: set("node.id=1", "peers=b:5001")}, `-o peers=b:5001: invalid peer "b:5001"; use id@host:port, as in 2@localhost:5002`},
		{"bad id", Sources{Mode: RaftCluster, Flags: set("node.id=1", "peers=-1@b:5001")}, `-o peers=-1@b:5001: invalid peer "-1@b:5001": "-1" is not a node id (0 to 2147483647)`},
		{"no port", Sources{Mode: RaftCluster, Flags: set("node.id=1", "peers=2@b")}, `-o peers=2@b: invalid peer "2@b": "b" is not host:port`},
		{"peer anywhere", Sources{Mode: RaftCluster, Flags: set("node.id=1", "peers=2@0.0.0.0:5001")}, `-o peers=2@0.0.0.0:5001: invalid peer "2@0.0.0.0:5001": cannot connect to 0.0.0.0; use the node's host name or IP address`},
		{"free Raft port", raft("raft.addr=0.0.0.0:0"), "-o raft.addr=0.0.0.0:0: other nodes cannot discover a randomly chosen port; use a port between 1 and 65535"},
		{"no file", Sources{File: "does-not-exist.yaml"}, "does-not-exist.yaml: cannot read the configuration file: no such file or directory; check the path in --config or CHRONIK_CONFIG"},
		{"empty path", Sources{Flags: set("data.dir=")}, "-o data.dir: is empty; set a value, or remove it to use the default"},
		{"empty path in quotes", Sources{Flags: []Setting{{Name: "data.dir", Value: `" "`, Flag: "--data-dir"}}}, "--data-dir: is empty; set a value, or remove it to use the default"},
		{"variable of a shell", Sources{Environ: []string{"CHRONIK_ADVERTISED_ADDR=${HOST_IP}"}}, "CHRONIK_ADVERTISED_ADDR=${HOST_IP}: ${HOST_IP} is not expanded; use the value itself or ${env:NAME}"},
		{"variable of Kubernetes", Sources{Flags: set("data.dir=/data/$(POD_NAME)")}, "-o data.dir=/data/$(POD_NAME): $(POD_NAME) is not expanded; use the value itself or ${env:NAME}"},
		{"home directory", Sources{Flags: set("data.dir=~/chronik")}, "-o data.dir=~/chronik: ~ is not expanded; use an absolute path"},
		{"a class", Sources{Flags: set("ssl.engine.factory.class=org.example.Engine")}, "-o ssl.engine.factory.class=org.example.Engine: custom classes are not supported; remove the property or use org.apache.kafka.common.security.ssl.DefaultSslEngineFactory"},
		{"a login without a mechanism", Sources{Flags: set("listeners=SASL_PLAINTEXT://:9092")}, "sasl.enabled.mechanisms=GSSAPI: listener SASL_PLAINTEXT has no Kerberos keytab and principal; set keyTab and principal of Krb5LoginModule in gssapi.sasl.jaas.config, or use one or more of PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER"},
		{"an unsupported mechanism", Sources{Flags: set("listeners=SASL_PLAINTEXT://:9092", "sasl.enabled.mechanisms=AWS_MSK_IAM")}, "-o sasl.enabled.mechanisms=AWS_MSK_IAM: unsupported mechanism for listener SASL_PLAINTEXT; use one or more of PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER, GSSAPI"},
		{"a mechanism in small letters", Sources{Flags: set("listeners=SASL_PLAINTEXT://:9092", "sasl.enabled.mechanisms=PLAIN,scram-sha-256")}, "-o sasl.enabled.mechanisms=scram-sha-256: unknown mechanism; did you mean SCRAM-SHA-256?"},
		{"a listener's mechanism", Sources{Flags: set("listeners=IN://:9092", "listener.security.protocol.map=IN:SASL_PLAINTEXT", "listener.name.in.sasl.enabled.mechanisms=PLAIN,GSSAPI")}, "-o listener.name.in.sasl.enabled.mechanisms=GSSAPI: listener IN has no Kerberos keytab and principal; set keyTab and principal of Krb5LoginModule in gssapi.sasl.jaas.config, or use one or more of PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER"},
		{"tokens without keys", Sources{Flags: tokens()}, "sasl.oauthbearer.jwks.endpoint.url: is missing: listener SASL_PLAINTEXT enables OAUTHBEARER; set it to the JWKS URL of the identity provider"},
		{"keys that anyone could send", Sources{Flags: tokens("sasl.oauthbearer.jwks.endpoint.url=http://example.org/keys")}, "-o sasl.oauthbearer.jwks.endpoint.url=http://example.org/keys: must start with https:// or file:///; http:// is allowed for loopback only"},
		{"tokens for others", Sources{Flags: tokens("sasl.oauthbearer.jwks.endpoint.url=file:///keys", "sasl.oauthbearer.expected.issuer=me")}, "sasl.oauthbearer.expected.audience: is missing: listener SASL_PLAINTEXT would accept tokens for any audience; set it, or set sasl.oauthbearer.allow.unverified.audience=true"},
		{"any tokens", Sources{Flags: tokens("sasl.oauthbearer.jwks.endpoint.url=file:///keys")}, "sasl.oauthbearer.expected.audience: is missing: listener SASL_PLAINTEXT would accept tokens for any audience; set it, or set sasl.oauthbearer.allow.unverified.audience=true; also set sasl.oauthbearer.expected.issuer, or sasl.oauthbearer.allow.unverified.issuer=true"},
		{"tokens of others", Sources{Flags: tokens("oauthbearer.sasl.oauthbearer.jwks.endpoint.url=file:///keys", "sasl.oauthbearer.allow.unverified.audience=true")}, "sasl.oauthbearer.expected.issuer: is missing: listener SASL_PLAINTEXT would accept tokens from any issuer; set it, or set sasl.oauthbearer.allow.unverified.issuer=true"},
		{"a handler of logins", Sources{Flags: set("plain.sasl.server.callback.handler.class=a.B")}, "-o plain.sasl.server.callback.handler.class=a.B: custom classes are not supported; remove the property or use org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler"},
		{"a login module", Sources{Flags: set("plain.sasl.jaas.config=a.B required user_c=geheim;")}, "-o plain.sasl.jaas.config=***: unsupported login module; use org.apache.kafka.common.security.plain.PlainLoginModule, org.apache.kafka.common.security.scram.ScramLoginModule, org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule or com.sun.security.auth.module.Krb5LoginModule"},
		{"an authorizer", Sources{Flags: set("authorizer.class.name="+StandardAuthorizer, "super.users=User:a;User:CN=b,O=c")}, ""},
		{"another authorizer", Sources{Flags: set("authorizer.class.name=kafka.security.authorizer.AclAuthorizer")}, "-o authorizer.class.name=kafka.security.authorizer.AclAuthorizer: custom authorizers are not supported; use org.apache.kafka.metadata.authorizer.StandardAuthorizer"},
		{"super users with commas", Sources{Flags: set("authorizer.class.name="+StandardAuthorizer, "super.users=User:a,User:b")}, "-o super.users=User:a,User:b: separate super users with semicolons, because names can contain commas: User:a;User:b"},
		{"a super user without a type", Sources{Flags: set("authorizer.class.name="+StandardAuthorizer, "super.users=admin")}, "-o super.users=admin: invalid principal \"admin\"; use User:admin"},
		{"a super user of another type", Sources{Flags: set("authorizer.class.name="+StandardAuthorizer, "super.users=user:admin")}, "-o super.users=user:admin: unsupported principal type in \"user:admin\"; use User:admin"},
		{"everybody as a super user", Sources{Flags: set("authorizer.class.name="+StandardAuthorizer, "super.users=User:*")}, "-o super.users=User:*: \"User:*\" is not a wildcard here; list the users by name"},
		{"a protocol between brokers", Sources{Flags: set("listeners=PLAINTEXT://:9092", "security.inter.broker.protocol=SSL")}, "-o security.inter.broker.protocol=SSL: no advertised listener is named SSL; add it to listeners, or use an existing listener: PLAINTEXT"},
		{"a listener's protocol", Sources{Flags: set("listeners=IN://:9092", "listener.security.protocol.map=IN:PLAINTEXT,OUT:SASL_SSL")}, "-o listener.security.protocol.map=OUT:SASL_SSL: unknown listener OUT; add it to listeners, or remove this entry"},
		{"a listener's keys", Sources{Flags: set("listener.name.out.ssl.keystore.location=/a.jks")}, "-o listener.name.out.ssl.keystore.location=/a.jks: unknown listener OUT; add it to listeners, or use an existing listener: PLAINTEXT"},
		{"a listener's logins", Sources{Environ: []string{"CHRONIK_LISTENER_NAME_OUT_SASL_ENABLED_MECHANISMS=PLAIN"}}, "CHRONIK_LISTENER_NAME_OUT_SASL_ENABLED_MECHANISMS: unknown property; the listeners are PLAINTEXT"},
		{"two errors", Sources{Flags: set("num.partitions=0", "log.level=loud")}, "-o log.level=loud: must be one of: debug, info, warn, error (and 1 more; run 'chronik-server config validate' to list them)"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			_, err := Load(tt.src)
			if tt.want == "" {
				if err != nil {
					t.Errorf("refused: %v", err)
				}
				return
			}
			if err == nil {
				t.Fatal("accepted")
			}
			if got := strings.ReplaceAll(err.Error(), "The system cannot find the file specified.", "no such file or directory"); got != tt.want {
				t.Errorf("got  %s\nwant %s", got, tt.want)
			}
			var e *Error
			if !errors.As(err, &e) {
				t.Errorf("%T holds no *Error", err)
			}
		})
	}
}

func TestFileErrors(t *testing.T) {
	for _, tt := range []struct{ name, text, want string }{
		{"empty", "", ""},
		{"comment", "# nothing\n", ""},
		{"document mark", "---\nnum.partitions: 3\n", ""},
		{"unknown", "\nnum.partitons: 3\n", "FILE:2: num.partitons: unknown property; did you mean num.partitions?"},
		{"bad value", "kafka.port: 9092\nnum.partitions: 0\n", "FILE:2: num.partitions=0: must be between 1 and 10000"},
		{"twice", "num.partitions: 1\nnum.partitions: 1\n", "FILE:2: num.partitions: is already set in line 1; remove one"},
		{"nested", "num:\n  partitions: 1\n", "FILE:1: num: is a nested mapping, but property names are flat; write num.partitions: 3, not num: {partitions: 3}"},
		{"list", "peers: [[1]]\n", "FILE:1: peers: list items must be scalar values"},
		{"not a mapping", "- a\n", "FILE:1: must contain lines of the form name: value"},
		{"a password with !", "ssl.keystore.password: !secret\n", "FILE:1: ssl.keystore.password: starts with !, which is a special character in YAML; put the value in single quotes"},
		{"a password with &", "ssl.keystore.password: &secret\n", "FILE:1: ssl.keystore.password: starts with &, which is a special character in YAML; put the value in single quotes"},
		{"a password with *", "\nssl.keystore.password: *secret\n", "FILE:2: has a value that starts with *, which is a special character in YAML; put the value in single quotes"},
		{"a password with @", "\nssl.keystore.password: @secret\n", "FILE:2: is not valid YAML: found character that cannot start any token; put a value that starts with a special character in single quotes"},
		{"a tag and an anchor of YAML", "broker.rack: !!str 1\nnum.partitions: &n 3\n", ""},
		{"a # in a password", "initial.users: SCRAM-SHA-256=[name=a,password=b #1]\n", "FILE:1: initial.users: is truncated at #, which starts a comment in YAML; put the whole value in single quotes"},
		{"a # in a login", "plain.sasl.jaas.config: " + jaas.Plain + " required user_a=\"b #1\";\n", "FILE:1: plain.sasl.jaas.config: is truncated at #, which starts a comment in YAML; put the whole value in single quotes"},
		{"a # in quotes, and comments", "initial.users: 'SCRAM-SHA-256=[name=a,password=b #1]' # ours\nplain.sasl.jaas.config: " + jaas.Plain + " required user_a=\"b#1\"; # ours\n", ""},
		{"Kafka's properties", "# ours\nnode.id=1\nnum.partitions = 3\n", "FILE:2: must contain lines of the form name: value; if this is a Java properties file, give it a name that ends in .properties"},
		{"Kafka's properties with a colon and a space", "node.id=1\nssl.cipher.suites=a: b: c\n", "FILE:2: is not valid YAML: mapping values are not allowed in this context; if this is a Java properties file, give it a name that ends in .properties"},
		{"not YAML", "a: [\n", "FILE:1: is not valid YAML: did not find expected node content"},
		{"tab", "# ours\npeers:\n\t- 2@b:1\n", "FILE:3: is indented with a tab, but YAML requires spaces"},
		{"UTF-16 without a mark", "k\x00:\x00 \x001\x00", "FILE:1: is not valid UTF-8; save the file as UTF-8"},
		{"whole list", "log.cleanup.policy: [delete]\n", ""},
		{"no value", "kafka.port: 1\ndata.dir:\n", "FILE:2: data.dir: is empty; set a value, or remove it to use the default"},
		{"empty text", "log.retention.ms: ''\n", "FILE:1: log.retention.ms: is empty; set a value, or remove it to use the default"},
		{"none", "peers: []\nbroker.rack:\nauthorizer.class.name:\n", ""},
		{"a value of two lines", "peers: |\n  2@b\n  3@c:1\n", "FILE:1: peers=2@b\\n3@c:1: invalid peer \"2@b\": \"b\" is not host:port"},
		{"second document", "num.partitions: 3\n---\n\nkafka.port: 1\n", "FILE:4: is in a second YAML document, which starts after a --- line; remove that line; all properties must be in one document"},
		{"marks around one document", "# ours\n---\n---\nnum.partitions: 3\n---\n# nothing\n...\n", ""},
		{"lines of Windows, with a mark", "\xef\xbb\xbfnum.partitions: 3\r\nkafka.port: 0\r\n", ""},
		{"another encoding", "# ours\nbroker.rack: \xc4\n", "FILE:2: is not valid UTF-8; save the file as UTF-8"},
		{"UTF-16", "\xff\xfek\x00a\x00f\x00:\x00 \x001\x00", "FILE:1: kaf: unknown property"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			path := file(t, tt.text)
			_, err := Load(Sources{File: path})
			got := ""
			if err != nil {
				got = strings.ReplaceAll(err.Error(), path, "FILE")
			}
			if got != tt.want {
				t.Errorf("got  %s\nwant %s", got, tt.want)
			}
		})
	}
}

// Quotes of docker --env-file or a manifest, and another letter case, do not change a value.
func TestValuesAsPeopleWriteThem(t *testing.T) {
	c := load(t, Sources{
		File:    file(t, "log.cleanup.policy: [Compact, DELETE]\nlistener.security.protocol.map: 'PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SSL:SSL'\nssl.client.auth: None\n"),
		Environ: []string{`CHRONIK_DATA_DIR="/var/lib/chronik"`, "CHRONIK_ADVERTISED_ADDR='broker.example'\r", `CHRONIK_BROKER_RACK=""`, "CHRONIK_LOG_LEVEL=INFO", "CHRONIK_AUTHORIZER_CLASS_NAME="},
		Flags:   set("log.format=JSON", `bind.addr="127.0.0.1"`),
	})
	got := []string{c.DataDir, c.AdvertisedAddr, c.Rack, c.LogLevel, c.LogFormat, c.BindAddr, strings.Join(c.topic.CleanupPolicy, ",")}
	if diff := cmp.Diff([]string{"/var/lib/chronik", "broker.example", "", "info", "json", "127.0.0.1", "compact,delete"}, got); diff != "" {
		t.Error(diff)
	}
}

// YAML that Python has written has True and False.
func TestTruthInAnyLetterCase(t *testing.T) {
	load(t, Sources{File: file(t, "listeners: SASL_SSL://:9092\nsasl.enabled.mechanisms: OAUTHBEARER\nsasl.oauthbearer.jwks.endpoint.url: https://idp.example/keys\n"+
		"sasl.oauthbearer.expected.issuer: idp\nsasl.oauthbearer.allow.unverified.audience: True\n")})
}

// A list may have one item a line, as in --peers "$(cat peers.txt)" with a file that Windows saved.
func TestListOfLines(t *testing.T) {
	for _, text := range []string{"2@b:5001,3@c:5001", "2@b:5001\r\n3@c:5001\r\n", "\ufeff2@b:5001,\r\n3@c:5001\r"} {
		c := load(t, Sources{Mode: RaftCluster, Flags: []Setting{{Name: "node.id", Value: "1", Flag: "--node-id"}, {Name: "peers", Value: text, Flag: "--peers"}}})
		if diff := cmp.Diff([]Peer{{2, "b", 5001}, {3, "c", 5001}}, c.Peers); diff != "" {
			t.Errorf("%q: %s", text, diff)
		}
	}
}

func TestClientAddr(t *testing.T) {
	path := file(t, "kafka.port: 9192\nadvertised.addr: broker.example\nnum.partitons: 3\n")
	for _, tt := range []struct {
		src  Sources
		near bool
		want string
	}{
		{Sources{}, false, "localhost:9092"},
		{Sources{Flags: set("kafka.port=9093")}, false, "localhost:9093"},
		{Sources{Flags: set("bind.addr=::1")}, false, "[::1]:9092"},
		{Sources{Flags: set("bind.addr=*", "kafka.port=1")}, false, "localhost:1"},
		{Sources{Flags: set("bind.addr=10.0.0.1", "advertised.addr=a:2", "kafka.port=1")}, false, "a:2"},
		{Sources{File: path}, false, "broker.example:9192"},
		{Sources{File: path, Environ: []string{"CHRONIK_KAFKA_PORT=9292"}}, false, "broker.example:9292"},
		{Sources{File: path}, true, "localhost:9192"},
		{Sources{File: file(t, "advertised.addr: ${env:POD_IP}\n"), Environ: []string{"POD_IP=10.1.2.3"}}, false, "10.1.2.3:9092"},
		{Sources{Environ: []string{"CHRONIK_KAFKA_PORT=9292", "CHRONIK_ADVERTISED_ADDR=else.where", "CHRONIK_NONSENSE=1"}}, true, "localhost:9292"},
		{Sources{Environ: []string{"CHRONIK_KAFKA_PORT=9292", "CHRONIK_SSL_KEYSTORE_PASSWORD_FILE=/none"}}, true, "localhost:9292"},
		{Sources{Flags: set("listeners=A://:1,PLAINTEXT://10.0.0.1:2", "listener.security.protocol.map=A:PLAINTEXT")}, false, "localhost:1"},
		{Sources{Flags: set("listeners=PLAINTEXT://:1", "advertised.listeners=PLAINTEXT://a:2")}, false, "a:2"},
		{Sources{Environ: []string{"CHRONIK_LISTENERS=PLAINTEXT://:9292", "CHRONIK_ADVERTISED_LISTENERS=PLAINTEXT://else.where:1"}}, true, "localhost:9292"},
		{Sources{Environ: []string{"CHRONIK_LISTENERS=PLAINTEXT://:9292"}, Flags: set("kafka.port=9093")}, true, "localhost:9093"},
		{Sources{Flags: set("kafka.port=0")}, false, "kafka.port: with 0 the node picks a free port at startup; use the port from the node's log"},
		{Sources{Flags: set("kafka.port=x")}, false, "-o kafka.port=x: is not an integer"},
		{Sources{Flags: set("kafka.prot=1")}, false, "-o kafka.prot: unknown property; did you mean kafka.port?"},
	} {
		got, err := ClientAddr(tt.src, tt.near)
		if err != nil {
			got = err.Error()
		}
		if got != tt.want {
			t.Errorf("%+v: %s, want %s", tt.src, got, tt.want)
		}
	}
}

func TestCheckTopicConfig(t *testing.T) {
	for _, tt := range []struct{ name, value, want string }{
		{"retention.ms", "1000", ""},
		{"retention.ms", "-1", ""},
		{"retention.ms", "-2", "retention.ms=-2: must be at least -1"},
		{"retention.ms", "", "retention.ms: is not an integer"},
		{"retention.m", "1", "retention.m: unknown topic config; did you mean retention.ms?"},
		{"cleanup.policy", "delete", ""},
		{"cleanup.policy", "compact", ""},
		{"cleanup.policy", "compact,delete", ""},
		{"cleanup.policy", "shred", `cleanup.policy=shred: must be delete, compact, both, or empty to keep everything, not "shred"`},
		{"cleanup.policy", "", ""},
		{"remote.storage.enable", "true", ""},
		{"remote.storage.enable", "false", ""},
		{"segment.bytes", "1024", "segment.bytes=1024: must be at least 1048576"},
		{"compression.type", "zstd", ""},
		{"compression.type", "brotli", "compression.type=brotli: must be one of: uncompressed, zstd, lz4, snappy, gzip, producer"},
		{"compression.gzip.level", "0", "compression.gzip.level=0: must be -1 or between 1 and 9"},
		{"compression.gzip.level", "-1", ""},
		{"min.cleanable.dirty.ratio", "1.5", "min.cleanable.dirty.ratio=1.5: must be between 0 and 1"},
		{"min.cleanable.dirty.ratio", "NaN", "min.cleanable.dirty.ratio=NaN: is not a number"},
		{"leader.replication.throttled.replicas", "*", ""},
		{"leader.replication.throttled.replicas", "0:1,1:2", ""},
		{"leader.replication.throttled.replicas", "0-1", `leader.replication.throttled.replicas=0-1: must be * or a list of partition:broker, not "0-1"`},
		{"message.format.version", "3.0", "message.format.version: unknown topic config; Kafka dropped it in 4.0, and every batch uses format 2; remove it"},
		{"write.caching", "true", ""},
		{"min.insync.replicas", "0", "min.insync.replicas=0: must be at least 1"},
	} {
		err := CheckTopicConfig(tt.name, tt.value)
		got := ""
		if err != nil {
			got = err.Error()
		}
		if got != tt.want {
			t.Errorf("%s=%s:\ngot  %s\nwant %s", tt.name, tt.value, got, tt.want)
		}
	}
	if err := CheckTopicConfigs(map[string]string{"min.compaction.lag.ms": "5", "max.compaction.lag.ms": "4"}); err == nil {
		t.Error("a minimum lag above the maximum was accepted")
	}
	if err := CheckTopicConfigs(map[string]string{"min.compaction.lag.ms": "5", "max.compaction.lag.ms": "9 "}); err != nil {
		t.Errorf("a space behind a number changes it: %v", err)
	}
}

func TestTopicTakesTheBrokersDefaults(t *testing.T) {
	c := load(t, Sources{Flags: set("log.retention.hours=1", "write.caching=true", "log.segment.bytes=2097152", "min.insync.replicas=2")})
	got := c.Topic(map[string]string{"segment.bytes": "1048576", "retention.bytes": "5", "unknown": "x", "flush.ms": "not a number"})
	want := load(t, Sources{}).Topic(nil)
	want.RetentionMillis, want.WriteCaching, want.SegmentBytes, want.MinInsyncReplicas, want.RetentionBytes = 3_600_000, true, 1048576, 2, 5
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

func TestMinISR(t *testing.T) {
	for _, tt := range []struct {
		set  int32
		rf   int
		want int32
	}{{0, 1, 1}, {0, 2, 1}, {0, 3, 2}, {0, 5, 2}, {1, 3, 1}, {3, 3, 3}, {2, 1, 1}, {5, 3, 3}} {
		topic := Topic{MinInsyncReplicas: tt.set}
		if got := topic.MinISR(tt.rf); got != tt.want {
			t.Errorf("min.insync.replicas %d with %d replicas is %d, want %d", tt.set, tt.rf, got, tt.want)
		}
	}
	set := load(t, Sources{}).DescribeTopic(map[string]string{"min.insync.replicas": "2"}, 1)
	if got := described(t, set, "min.insync.replicas"); !strings.HasPrefix(got, `"2"`) {
		t.Errorf("a topic of one replica with min.insync.replicas=2 is described with %s", got)
	}
}

func TestAdvertised(t *testing.T) {
	machine := func(host string, resolves bool, addrs ...string) Machine {
		return Machine{
			Hostname: func() (string, error) { return host, nil },
			Resolves: func(context.Context, string) bool { return resolves },
			Interfaces: func() ([]net.Addr, error) {
				var list []net.Addr
				for _, a := range addrs {
					list = append(list, &net.IPNet{IP: net.ParseIP(a)})
				}
				return list, nil
			},
		}
	}
	cluster := []string{"node.id=1", "peers=2@b:5001"}
	for _, tt := range []struct {
		name    string
		mode    Mode
		flags   []string
		machine Machine
		want    string
	}{
		{"loopback", Standalone, nil, machine("h", true), "localhost:9092"},
		{"another loopback", Standalone, []string{"bind.addr=127.0.0.2"}, machine("h", true), "127.0.0.2:9092"},
		{"given", RaftCluster, append(cluster, "advertised.addr=a.example"), machine("h", true), "a.example:9092"},
		{"given with port", RaftCluster, append(cluster, "advertised.addr=a.example:19092"), machine("h", true), "a.example:19092"},
		{"given IPv6", RaftCluster, append(cluster, "advertised.addr=2001:db8::1"), machine("h", true), "[2001:db8::1]:9092"},
		{"given IPv6 with port", RaftCluster, append(cluster, "advertised.addr=[2001:db8::1]:5"), machine("h", true), "[2001:db8::1]:5"},
		{"one address", RaftCluster, append(cluster, "bind.addr=10.0.0.7"), machine("h", true), "10.0.0.7:9092"},
		{"host name", RaftCluster, cluster, machine("h", true, "127.0.0.1", "10.0.0.7"), "h:9092"},
		{"IPv4 wildcard", RaftCluster, append(cluster, "bind.addr=0.0.0.0"), machine("h", true), "h:9092"},
		{"no such host", RaftCluster, cluster, machine("h", false, "127.0.0.1", "::1", "10.0.0.7"), "10.0.0.7:9092"},
		{"alone", RaftCluster, cluster, machine("", false, "127.0.0.1"), "localhost:9092"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			c := load(t, Sources{Mode: tt.mode, Flags: set(tt.flags...)})
			if got, ok := c.listeners[0].Advertised(t.Context(), tt.machine, c.KafkaPort); !ok || got.Addr() != tt.want || got.Why == "" {
				t.Errorf("advertises %s (%s), want %s", got.Addr(), got.Why, tt.want)
			}
		})
	}
}

// A name server that is down does not change the advertised address.
func TestAdvertisedWithSlowNames(t *testing.T) {
	for takes, want := range map[time.Duration]string{5 * time.Second: "h:9092", time.Hour: "10.0.0.7:9092"} {
		synctest.Test(t, func(t *testing.T) {
			c := load(t, Sources{Mode: RaftCluster, Flags: set("node.id=1", "peers=2@b:5001")})
			got, _ := c.listeners[0].Advertised(t.Context(), Machine{
				Hostname: func() (string, error) { return "h", nil },
				Resolves: func(ctx context.Context, _ string) bool {
					select {
					case <-time.After(takes):
						return true
					case <-ctx.Done():
						return false
					}
				},
				Interfaces: func() ([]net.Addr, error) { return []net.Addr{&net.IPNet{IP: net.ParseIP("10.0.0.7")}}, nil },
			}, c.KafkaPort)
			if got.Addr() != want || takes > time.Minute && !strings.Contains(got.Why, "advertised.addr") {
				t.Errorf("with a name that takes %v: advertises %s (%s), want %s", takes, got.Addr(), got.Why, want)
			}
		})
	}
}

func TestDurations(t *testing.T) {
	c := load(t, Sources{Flags: set("connections.max.idle.ms=9223372036854775807")})
	if c.ConnectionsMaxIdle != time.Duration(NoLimit) || c.OffsetsRetention != 7*24*time.Hour || c.RaftHeartbeatTimeout != 200*time.Millisecond {
		t.Errorf("durations: %v %v %v", c.ConnectionsMaxIdle, c.OffsetsRetention, c.RaftHeartbeatTimeout)
	}
}

func TestNearest(t *testing.T) {
	known := []string{"retention.ms", "retention.bytes", "segment.ms"}
	for name, want := range map[string]string{"retention.sm": "retention.ms", "Retention.ms": "retention.ms", "xyz": "", "segmnt.ms": "segment.ms"} {
		if got := Nearest(name, known); got != want {
			t.Errorf("nearest to %s is %q, want %q", name, got, want)
		}
	}
	if got := Nearest("segment.mm", []string{"segment.mz", "segment.ma"}); got != "segment.ma" {
		t.Errorf("of two that are as near the nearest is %q", got)
	}
	// A client's request names properties, of up to a megabyte: those are compared with nothing.
	long := strings.Repeat("retention.ms", 90_000)
	if n := testing.AllocsPerRun(10, func() { Nearest(long, known) }); n > 0 {
		t.Errorf("%v allocations for a name that is near none", n)
	}
}

func FuzzParsePeers(f *testing.F) {
	f.Add("2@localhost:5002,3@[::1]:5003")
	f.Add("1@:0,@,@@::")
	f.Fuzz(func(t *testing.T, text string) {
		peers, err := ParsePeers(splitList(text))
		if err != nil {
			return
		}
		var again []string
		for _, p := range peers {
			again = append(again, p.String())
		}
		back, err := ParsePeers(again)
		if err != nil || !slices.Equal(back, peers) {
			t.Errorf("%q is read as %v and then as %v, %v", text, peers, back, err)
		}
	})
}

// TestMemoryLimit: unless it is set, memory.limit follows from the memory that the process may use. It is shown in any case.
func TestMemoryLimit(t *testing.T) {
	for _, x := range []struct {
		granted int64
		set     []Setting
		want    string
	}{
		{0, nil, "-1 from default"},
		{1000, nil, "900 from default"},
		{1000, set("memory.limit=-1"), "900 from -o"},
		{1000, set("memory.limit=0"), "0 from -o"},
		{1000, set("memory.limit=5000"), "5000 from -o"},
	} {
		c := load(t, Sources{MemoryGranted: x.granted, Flags: x.set})
		changed, err := c.With(Dynamic{Broker: map[string]string{"max.connections": "7"}})
		if err != nil {
			t.Fatal(err)
		}
		for _, c := range []*Config{c, changed} {
			v, _ := c.Lookup("memory.limit")
			if got := v.Text + " from " + v.Origin.String(); got != x.want || v.Text != fmt.Sprint(c.MemoryLimit) {
				t.Errorf("granted %d: %s (%d), want %s", x.granted, got, c.MemoryLimit, x.want)
			}
		}
	}
}

// tokens are the flags of a listener with OAUTHBEARER, and more.
func tokens(more ...string) []Setting {
	return set(append([]string{"listeners=SASL_PLAINTEXT://:9092", "sasl.enabled.mechanisms=OAUTHBEARER"}, more...)...)
}
