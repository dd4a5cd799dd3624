package export_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/config/kafkaconf"
	"github.com/chronik-stream/chronik/internal/kafkadata/export"
	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/security/acl"
)

func translate(t *testing.T, records ...*metadata.Record) *export.Snapshot {
	t.Helper()
	image, _ := threeBrokers().Apply(2, records)
	s, err := export.Translate(&export.Metadata{Image: image, RestorePause: time.Hour}, "")
	check(t, err)
	return s
}

func TestValuesHaveKafkasForm(t *testing.T) {
	for _, c := range []struct {
		kind              config.Kind
		name, value, want string
	}{
		{config.KindBroker, "log.cleanup.policy", "compact,", "compact"},
		{config.KindBroker, "log.cleanup.policy", "compact, delete", "compact, delete"},
		{config.KindBroker, "log.cleanup.policy", " compact ", "compact"},
		{config.KindBroker, "group.consumer.assignment.interval.ms", " 1000", "1000"},
		{config.KindBroker, "leader.replication.throttled.rate", "1000\n", "1000"},
		{config.KindBroker, "max.decompressed.message.bytes", "0", "1"},
		{config.KindBroker, "max.decompressed.message.bytes", "2147483647", "2147483639"},
		{config.KindBroker, "log.index.size.max.bytes", "4", "36"},
		{config.KindBroker, "log.index.size.max.bytes", "100", "100"},
		{config.KindBroker, "metric.reporters", "com.example.Reporter", ""},
		{config.KindBroker, "log.cleaner.threads", "8", ""},
		{config.KindBroker, "log.cleaner.dedupe.buffer.size", "1048576", ""},
		{config.KindBroker, "cordoned.log.dirs", "/old/path", "*"},
		{config.KindBroker, "max.connections.per.ip.overrides", "[::1]:5,a/b:1,host:2", "::1:5,host:2"},
		{config.KindBroker, "log.retention.ms", "0", ""},
		{config.KindBroker, "log.local.retention.ms", "5", ""},
		{config.KindClientMetrics, "match", `client_id=(?P<a_b>x)=\=,client_software_name=`, `client_id=(x)\x3D\x3D,client_software_name=^$`},
	} {
		check(t, c.kind.Check(c.name, c.value))
		r := metadata.Resource{Type: metadata.ResourceType(c.kind), Name: "1", Configs: map[string]string{c.name: c.value}}
		s := translate(t, r.Record())
		got, reported := s.Image.Configs[kraft.Resource{Type: int8(c.kind), Name: "1"}][c.name], strings.Contains(fmt.Sprint(s.Findings), c.name)
		if got != c.want || reported != (c.want != c.value) {
			t.Errorf("%s=%s became %q, want %q; findings %v", c.name, c.value, got, c.want, s.Findings)
		}
	}
}

func TestTopicSettingsLoseTheWhiteSpaceThatKafkaDoesNotTrim(t *testing.T) {
	const minISR, throttled = "min.insync.replicas", "leader.replication.throttled.replicas"
	s := translate(t, metadata.TopicRecord(metadata.ID{1}, "t"), metadata.ConfigRecord("t", map[string]string{minISR: "2 ", throttled: "0:1, 1:2"}))
	got := s.Image.Configs[kraft.Resource{Type: int8(config.KindTopic), Name: "t"}]
	if got[minISR] != "2" || got[throttled] != "0:1,1:2" {
		t.Errorf("exported %q", got)
	}
}

func TestTheStateOfALargeBackoffFitsKafkasLimits(t *testing.T) {
	const topic = metadata.ShareGroupStateTopic
	for segment, want := range map[string]string{"1048576": "16777216", "104857600": "104857600"} {
		s := translate(t, metadata.TopicRecord(metadata.ID{1}, topic), metadata.ConfigRecord(topic, map[string]string{"segment.bytes": segment}))
		got := s.Image.Configs[kraft.Resource{Type: int8(config.KindTopic), Name: topic}]
		if got["segment.bytes"] != want || got["max.message.bytes"] != "16777216" {
			t.Errorf("with segments of %s bytes: %v", segment, got)
		}
	}
}

func TestRestoredTopics(t *testing.T) {
	id := metadata.ID{1}
	for finished, want := range map[int64]string{0: "blocking topic t it is being restored", 1: "changed topic t Kafka ends the pause of retention"} {
		s := translate(t, metadata.TopicRecord(id, "t"), metadata.RestoreRecord(id, metadata.Restore{Source: id, Finished: finished}))
		if !strings.Contains(fmt.Sprint(s.Findings), want) || (export.Blocked(s.Findings) != nil) != (finished == 0) {
			t.Errorf("findings %v, want %q", s.Findings, want)
		}
	}
}

// lines returns the lines for server.properties that an export recommends.
func lines(t *testing.T, s *export.Snapshot, environ ...string) (all []string) {
	t.Helper()
	cfg, err := config.Load(config.Sources{Environ: environ})
	check(t, err)
	for _, f := range export.StaticSettings(cfg, s) {
		if words := strings.Fields(f.Remedy); len(words) > 1 {
			all = append(all, words[1])
		}
	}
	return all
}

func TestDefaultsThatAffectDurabilityHaveALine(t *testing.T) {
	s := translate(t)
	three := lines(t, s)
	if want := []string{"default.replication.factor=3", "min.insync.replicas=2", "log.flush.interval.messages=1"}; !slices.Equal(three, want) {
		t.Errorf("three brokers get %q, want %q", three, want)
	}
	given := lines(t, s, "CHRONIK_LOG_RETENTION_MS=-1", "CHRONIK_MIN_INSYNC_REPLICAS=3", "CHRONIK_WRITE_CACHING=true")
	if want := []string{"log.retention.ms=-1", "min.insync.replicas=3", "default.replication.factor=3"}; !slices.Equal(given, want) {
		t.Errorf("given settings get %q, want %q", given, want)
	}

	delete(s.Image.Brokers, 2)
	delete(s.Image.Brokers, 3)
	reported := slices.Concat(three, lines(t, s))
	harmless := []string{
		"node.id", "listeners", "num.recovery.threads.per.data.dir", "leader.imbalance.check.interval.seconds", "replica.lag.time.max.ms",
		"metadata.log.max.record.bytes.between.snapshots", "broker.heartbeat.interval.ms", "broker.session.timeout.ms",
	}
	for _, p := range config.KindBroker.Properties() {
		hasLine := slices.ContainsFunc(reported, func(line string) bool { return strings.HasPrefix(line, p.Name+"=") })
		if p.Kafka != "" && !hasLine && !slices.Contains(harmless, p.Name) {
			t.Errorf("the default of %s differs from Kafka's; report it, or list it as harmless", p.Name)
		}
	}
}

func TestUncleanElectionsAreSuspendedForReplicatedTopics(t *testing.T) {
	const name = "unclean.leader.election.enable"
	topic, defaults := kraft.Resource{Type: int8(config.KindTopic), Name: "t"}, kraft.Resource{Type: int8(config.KindBroker)}
	for _, c := range []struct {
		replicas            []int32
		ofTopic, ofDefaults string
		want                string // both values in Kafka
	}{
		{[]int32{1, 2}, "TRUE", "", "false/"},
		{[]int32{1, 2}, "", "true", "/false"},
		{[]int32{1, 2}, "false", "true", "false/true"},
		{[]int32{1}, "true", "true", "true/true"},
	} {
		id := metadata.ID{1}
		p := &metadata.Partition{Leader: 1, Replicas: c.replicas, ISR: c.replicas, Directories: make([]metadata.ID, len(c.replicas))}
		records := []*metadata.Record{metadata.TopicRecord(id, "t"), metadata.PartitionRecord(id, p)}
		if c.ofTopic != "" {
			records = append(records, metadata.ConfigRecord("t", map[string]string{name: c.ofTopic}))
		}
		if c.ofDefaults != "" {
			r := metadata.Resource{Type: metadata.ResourceBroker, Configs: map[string]string{name: c.ofDefaults}}
			records = append(records, r.Record())
		}
		s := translate(t, records...)
		got, reported := s.Image.Configs[topic][name]+"/"+s.Image.Configs[defaults][name], strings.Contains(fmt.Sprint(s.Findings), "stale follower")
		if got != c.want || reported != (got != c.ofTopic+"/"+c.ofDefaults) {
			t.Errorf("%+v became %s; findings %v", c, got, s.Findings)
		}
	}
}

func TestNoLineStopsKafka(t *testing.T) {
	cfg, err := config.Load(config.Sources{Environ: []string{
		"CHRONIK_LISTENERS=CLIENT://:9092", "CHRONIK_LISTENER_SECURITY_PROTOCOL_MAP=CLIENT:PLAINTEXT",
		"CHRONIK_REMOTE_LOG_STORAGE_SYSTEM_ENABLE=true", "CHRONIK_REMOTE_STORAGE_URL=file:///store",
	}})
	check(t, err)
	report := fmt.Sprint(export.StaticSettings(cfg, translate(t)))
	if strings.Contains(report, "add listener") || strings.Contains(report, "add remote.") {
		t.Errorf("a line would stop Kafka: %s", report)
	}
	for _, want := range []string{"include CLIENT://:9092", "include CLIENT:PLAINTEXT", "storage plugin"} {
		if !strings.Contains(report, want) {
			t.Errorf("the report lacks %q: %s", want, report)
		}
	}
}

func TestAStoreNeedsNoChangeToKafkasSettings(t *testing.T) {
	cfg, err := config.Load(config.Sources{Environ: []string{"CHRONIK_REMOTE_STORAGE_URL=file:///store"}})
	check(t, err)
	if report := fmt.Sprint(export.StaticSettings(cfg, translate(t))); strings.Contains(report, config.TieringEnable) {
		t.Errorf("the report names a setting that the configuration lacks: %s", report)
	}
}

func TestAStaticUncleanElectionBlocksUnlessItIsOverridden(t *testing.T) {
	cfg, err := config.Load(config.Sources{Environ: []string{"CHRONIK_UNCLEAN_LEADER_ELECTION_ENABLE=true"}})
	check(t, err)
	id, settings := metadata.ID{1}, map[string]string{"unclean.leader.election.enable": "true"}
	p := &metadata.Partition{Leader: 1, Replicas: []int32{1, 2}, ISR: []int32{1, 2}, Directories: make([]metadata.ID, 2)}
	topic := []*metadata.Record{metadata.TopicRecord(id, "t"), metadata.PartitionRecord(id, p)}
	defaults := metadata.Resource{Type: metadata.ResourceBroker, Configs: settings}
	for name, records := range map[string][]*metadata.Record{
		"blocked":         topic,
		"no replicas":     nil,
		"topic setting":   append(slices.Clip(topic), metadata.ConfigRecord("t", settings)),
		"cluster default": append(slices.Clip(topic), defaults.Record()),
	} {
		if err := export.Blocked(export.StaticSettings(cfg, translate(t, records...))); (err != nil) != (name == "blocked") {
			t.Errorf("%s: got error %v", name, err)
		}
	}
}

func TestSettingsOfAPropertiesFileAreNamed(t *testing.T) {
	file := filepath.Join(t.TempDir(), "chronik.properties")
	check(t, os.WriteFile(file, []byte("log.retention.ms=-1\n"), 0o600))
	cfg, err := config.Load(config.Sources{File: file, Translator: kafkaconf.Translator(kafkaconf.Host{})})
	check(t, err)
	if report := fmt.Sprint(export.StaticSettings(cfg, translate(t))); !strings.Contains(report, "otherwise copy log.retention.ms") {
		t.Errorf("the report lacks the retention: %s", report)
	}
}

func TestAnUnsetMetadataDirectoryIsNotNamed(t *testing.T) {
	file := filepath.Join(t.TempDir(), "server.properties")
	check(t, os.WriteFile(file, []byte("log.dirs=/data\n"), 0o600))
	cfg, err := config.Load(config.Sources{File: file, Translator: kafkaconf.Translator(kafkaconf.Host{})})
	check(t, err)
	report := fmt.Sprint(export.StaticSettings(cfg, translate(t)))
	if !strings.Contains(report, "otherwise copy log.dirs") || strings.Contains(report, "metadata.log.dir") {
		t.Errorf("the report must name only log.dirs: %s", report)
	}
}

func TestSettingsOfTheControllerListenerAndOfProvidersAreNamed(t *testing.T) {
	lines := []string{
		"node.id=1", "process.roles=controller", "listeners=CTL://a:9093", "listener.security.protocol.map=CTL:SSL",
		"controller.listener.names=CTL", "controller.quorum.voters=1@a:9093",
		"listener.name.ctl.ssl.client.auth=required", "listener.name.ctl.ssl.keystore.location=/k", "listener.name.ctl.ssl.truststore.location=/t",
		"config.providers=e", "config.providers.e.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider",
	}
	file := filepath.Join(t.TempDir(), "server.properties")
	check(t, os.WriteFile(file, []byte(strings.Join(lines, "\n")), 0o600))
	cfg, err := config.Load(config.Sources{Mode: config.ByPeers, File: file, Translator: kafkaconf.Translator(kafkaconf.Host{})})
	check(t, err)
	var got, want []string
	for _, f := range export.StaticSettings(cfg, translate(t)) {
		if names, found := strings.CutPrefix(f.Remedy, "otherwise copy "); found {
			got = strings.Split(names, ", ")
		}
	}
	for _, line := range lines {
		want = append(want, strings.Split(line, "=")[0])
	}
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		t.Errorf("the report names %v, want %v", got, want)
	}
}

func TestHostsOfACLsHaveJavasForm(t *testing.T) {
	var records []*metadata.Record
	for _, host := range []string{"2001:DB8::5", "2001:db8:0:0:0:0:0:5", "::ffff:10.0.0.1", "::ffff:10.1.0.0/112", "2001:db8::/32", "*"} {
		records = append(records, metadata.ACLRecord(acl.Binding{
			Resource: acl.Topic, Pattern: acl.Literal, Name: "t", Principal: "User:ann", Host: host, Operation: acl.Read, Permission: acl.Deny,
		}))
	}
	s := translate(t, records...)
	var got []string
	for _, entry := range s.Image.ACLs {
		got = append(got, entry.Host)
	}
	slices.Sort(got)
	want := []string{"*", "10.0.0.1", "10.1.0.0/16", "2001:db8:0:0:0:0:0:5", "2001:db8::/32"}
	if !slices.Equal(got, want) || !strings.Contains(fmt.Sprint(s.Findings), "the host becomes 10.0.0.1") {
		t.Errorf("the hosts are %q, want %q; findings %v", got, want, s.Findings)
	}
}

func TestAnACLOnALinkLocalAddressIsReported(t *testing.T) {
	for host, want := range map[string]bool{"fe80::1": true, "169.254.0.1": false, "2001:db8::5": false} {
		s := translate(t, metadata.ACLRecord(acl.Binding{
			Resource: acl.Topic, Pattern: acl.Literal, Name: "t", Principal: "User:ann", Host: host, Operation: acl.Read, Permission: acl.Deny,
		}))
		if strings.Contains(fmt.Sprint(s.Findings), "compares the IPv6 zone") != want {
			t.Errorf("%s: findings %v", host, s.Findings)
		}
	}
}

func TestAQuotaThatKafkaMayNotResolveIsReported(t *testing.T) {
	for ip, want := range map[string]bool{"": false, "10.0.0.1": false, "::1": false, "fe80::1%eth7": true, "app.example.com": true} {
		entity := metadata.QuotaEntity{IP: metadata.QuotaName{Set: true, Name: ip}}
		s := translate(t, metadata.ClientQuotaRecord(entity, map[string]*float64{"connection_creation_rate": new(5.0)}))
		if strings.Contains(fmt.Sprint(s.Findings), "skips other quotas") != want || len(s.Image.Quotas) != 1 {
			t.Errorf("%q: quotas %v, findings %v", ip, s.Image.Quotas, s.Findings)
		}
	}
}

func TestSafeguardsThatKafkaWouldLackAreReported(t *testing.T) {
	const authorizer = "CHRONIK_AUTHORIZER_CLASS_NAME=" + config.StandardAuthorizer
	id := metadata.ID{1}
	defaults := func(name, value string) []*metadata.Record {
		r := metadata.Resource{Type: metadata.ResourceBroker, Configs: map[string]string{name: value}}
		return []*metadata.Record{r.Record()}
	}
	flushing := []*metadata.Record{metadata.TopicRecord(id, "t"), metadata.ConfigRecord("t", map[string]string{"flush.messages": "9"})}
	acls := []*metadata.Record{metadata.ACLRecord(acl.Binding{
		Resource: acl.Topic, Pattern: acl.Literal, Name: "t", Principal: "User:ann", Host: "*", Operation: acl.Read, Permission: acl.Allow,
	})}
	for _, c := range []struct {
		environ string
		records []*metadata.Record
		text    string
		want    bool
	}{
		{"CHRONIK_PROCESS_ROLES=controller CHRONIK_NODE_ID=1 CHRONIK_PEERS=2@b:5001", acls, "any client delete topics", true},
		{"", acls, "add authorizer.class.name=", true},
		{"", nil, "authorizer", false},
		{authorizer, acls, "give all controllers the same value", true},
		{"CHRONIK_DELETE_TOPIC_ENABLE=false", nil, "false on all controllers", true},
		{"", nil, "after 7 days", true},
		{"CHRONIK_LOG_RETENTION_HOURS=-1", nil, "after 7 days", false},
		{"", defaults("log.retention.ms", "-1"), "after 7 days", false},
		{"CHRONIK_MIN_INSYNC_REPLICAS=1", nil, "add min.insync.replicas=2", true},
		{"CHRONIK_MIN_INSYNC_REPLICAS=1", nil, "add min.insync.replicas=1", false},
		{"CHRONIK_MIN_INSYNC_REPLICAS=1", defaults("min.insync.replicas", "1"), "add min.insync.replicas=2", false},
		{"CHRONIK_LOG_LOCAL_RETENTION_MS=5", nil, "add log.local", false},
		{"", flushing, "set flush.messages=1 on the topic", true},
		{"", defaults("log.flush.interval.messages", "9"), "delete it there", true},
		{"CHRONIK_LOG_FLUSH_INTERVAL_MESSAGES=9", nil, "messages=9", false},
		{"CHRONIK_WRITE_CACHING=true", defaults("write.caching", "false"), "add log.flush.interval.messages=1", true},
	} {
		cfg, err := config.Load(config.Sources{Mode: config.ByPeers, Environ: strings.Fields(c.environ)})
		check(t, err)
		s := translate(t, c.records...)
		if report := fmt.Sprint(s.Findings, export.StaticSettings(cfg, s)); strings.Contains(report, c.text) != c.want {
			t.Errorf("with %q, the report has %q: %t; %s", c.environ, c.text, !c.want, report)
		}
	}
}

func TestDynamicKerberosRulesAreDropped(t *testing.T) {
	rules := map[string]string{config.KerberosRules: "RULE:[1:root]", "listener.name.in." + config.KerberosRules: "RULE:[1:root]"}
	r := metadata.Resource{Type: metadata.ResourceBroker, Name: "1", Configs: rules}
	s := translate(t, r.Record())
	if configs := fmt.Sprint(s.Image.Configs); strings.Contains(configs, "root") || !strings.Contains(fmt.Sprint(s.Findings), "Kafka would apply") {
		t.Errorf("Kafka gets %s; findings %v", configs, s.Findings)
	}
}

func TestDynamicListenerSettingsThatKafkaIgnoresAreReported(t *testing.T) {
	const name = "listener.name.in.ssl.client.auth"
	r := metadata.Resource{Type: metadata.ResourceBroker, Name: "1", Configs: map[string]string{name: "required"}}
	s := translate(t, r.Record())
	if configs := fmt.Sprint(s.Image.Configs); strings.Contains(configs, name) || !slices.Contains(lines(t, s), name+"=required") {
		t.Errorf("Kafka gets %s; findings %v", configs, s.Findings)
	}
}

func TestTheTopicOfAnEarlierRegistryIsReported(t *testing.T) {
	cfg, err := config.Load(config.Sources{})
	check(t, err)
	for topics, want := range map[string]bool{"_schemas": false, "__schema_registry": false, "_schemas __schema_registry": true} {
		s := translate(t)
		for i, name := range strings.Fields(topics) {
			check(t, s.Image.Apply(kraft.Record{Data: kraft.Topic{Name: name, TopicID: kraft.UUID{9, byte(i)}}}))
		}
		findings := fmt.Sprint(export.StaticSettings(cfg, s))
		if strings.Contains(findings, "schema copy --from-topic _schemas") != want {
			t.Errorf("topics %s: findings %s", topics, findings)
		}
	}
}

func TestTheReportHasTheBackupSettingsThatALaterImportNeeds(t *testing.T) {
	defaults := metadata.Resource{
		Type: metadata.ResourceType(config.KindBroker), Configs: map[string]string{"backup.enable": "true", "backup.retention.ms": "7776000000"},
	}
	s := translate(t, defaults.Record(), metadata.TopicRecord(metadata.ID{1}, "t"), metadata.ConfigRecord("t", map[string]string{"backup.exclude": "true"}))
	for _, want := range []string{"backup.enable=true", "backup.retention.ms=7776000000", "backup.exclude=true", "set it again"} {
		if !strings.Contains(fmt.Sprint(s.Findings), want) {
			t.Errorf("%q is missing from %v", want, s.Findings)
		}
	}
}

func TestSettingsOfAStoragePluginAreNamed(t *testing.T) {
	lines := []string{
		config.TieringEnable + "=true", config.StoragePlugin + "=" + config.LocalTieredStorage, "rsm.config.dir=/store",
		"rlmm.config.remote.log.metadata.topic.num.partitions=2",
	}
	file := filepath.Join(t.TempDir(), "server.properties")
	check(t, os.WriteFile(file, []byte(strings.Join(lines, "\n")), 0o600))
	cfg, err := config.Load(config.Sources{File: file, Translator: kafkaconf.Translator(kafkaconf.Host{})})
	check(t, err)
	_, list, _ := strings.Cut(fmt.Sprint(export.StaticSettings(cfg, translate(t))), "otherwise copy ")
	for _, line := range lines {
		if name, _, _ := strings.Cut(line, "="); !strings.Contains(list, name) {
			t.Errorf("the report lacks %s: %s", name, list)
		}
	}
}
