package translate

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/config/kafkaconf"
	"github.com/chronik-stream/chronik/internal/kafkadata"
	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/metadata"
)

func loadProperties(t *testing.T, content string, environ ...string) *config.Config {
	t.Helper()
	file := filepath.Join(t.TempDir(), "server.properties")
	if err := os.WriteFile(file, []byte("num.partitions=1\n"+content), 0o600); err != nil {
		t.Fatal(err)
	}
	cfg, err := config.Load(config.Sources{Mode: config.ByPeers, File: file, Environ: environ, Translator: kafkaconf.Translator(kafkaconf.Host{})})
	if err != nil {
		t.Fatal(err)
	}
	return cfg
}

func TestInheritedRetention(t *testing.T) {
	const hour = "log.retention.hours=1"
	for name, c := range map[string]struct {
		file    string
		environ []string
		records []any
		want    int64
	}{
		"default":         {want: 604_800_000},
		"Kafka's file":    {file: hour, want: 3_600_000},
		"chosen":          {file: hour, environ: []string{"CHRONIK_LOG_RETENTION_MS=5"}, want: -1},
		"cluster default": {records: []any{setting(config.KindBroker, "", "log.retention.ms=5")}, want: 5},
		"topic":           {records: []any{setting(config.KindTopic, "orders", "retention.ms=5")}, want: -1},
		"compacted":       {file: "log.cleanup.policy=compact", want: -1},
	} {
		image, _ := Metadata(replayed(t, c.records...), nil)
		if got := InheritedRetention(loadProperties(t, c.file, c.environ...), image)("orders").Millis; got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
}

func TestInheritedRetentionBytes(t *testing.T) {
	const limit = "log.retention.bytes=7"
	for name, c := range map[string]struct {
		file    string
		environ []string
		records []any
		want    int64
	}{
		"default":         {want: -1},
		"Kafka's file":    {file: limit, environ: []string{"CHRONIK_LOG_RETENTION_MS=5"}, want: 7},
		"chosen":          {file: limit, environ: []string{"CHRONIK_LOG_RETENTION_BYTES=7"}, want: -1},
		"cluster default": {records: []any{setting(config.KindBroker, "", limit)}, want: 7},
		"topic":           {file: limit, records: []any{setting(config.KindTopic, "orders", "retention.bytes=5")}, want: -1},
		"compacted":       {file: limit + "\nlog.cleanup.policy=compact", want: -1},
	} {
		image, _ := Metadata(replayed(t, c.records...), nil)
		if got := InheritedRetention(loadProperties(t, c.file, c.environ...), image)("orders").Bytes; got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
}

func TestWhatStartsOrStopsToApplyIsReported(t *testing.T) {
	level := func(n int16) any { return kraft.FeatureLevel{Name: metadata.MetadataVersion, FeatureLevel: n} }
	unclean, both := setting(config.KindTopic, "orders", "unclean.leader.election.enable=true"), setting(config.KindTopic, "orders", "cleanup.policy=compact,delete")
	network := kraft.AccessControlEntry{
		ResourceType: 2, ResourceName: "orders", PatternType: 3, Principal: "User:ann", Host: "10.0.0.0/8", Operation: 3, PermissionType: 3,
	}
	for _, c := range []struct {
		text, file string
		records    []any
		want       bool
	}{
		{"stale replica", "", []any{level(20), unclean}, true},
		{"stale replica", "", []any{level(21), unclean}, false},
		{"disabled cleaner", "log.cleaner.enable=false", []any{both}, true},
		{"disabled cleaner", "", []any{both}, false},
		{"rolls the active segments", "", []any{both}, true},
		{"rolls the active segments", "log.cleanup.policy=compact", nil, true},
		{"rolls the active segments", "log.cleaner.enable=false", []any{both}, false},
		{"rolls the active segments", "log.cleaner.min.compaction.lag.ms=60000", []any{both}, false},
		{"rolls the active segments", "", []any{both, setting(config.KindTopic, "orders", "min.compaction.lag.ms=60000")}, false},
		{"rolls the active segments", "", nil, false},
		{"with a network", "", []any{network}, true},
		{"with a network", "", []any{level(32), network}, false},
		{"none of the 1 ACLs", "", []any{network}, true},
		{"none of the 1 ACLs", "authorizer.class.name=" + config.StandardAuthorizer, []any{network}, false},
	} {
		log := replayed(t, c.records...)
		image, findings := Metadata(log, nil)
		findings = append(findings, Settings(loadProperties(t, c.file), log, image)...)
		if has(findings, kafkadata.Changed, c.text) != c.want {
			t.Errorf("%+v: findings %v", c, findings)
		}
	}
}

func TestPaddedValuesThatKafkaReadsAsFalseAreReported(t *testing.T) {
	const (
		unclean    = "unclean.leader.election.enable=true"
		authorizer = "authorizer.class.name=" + config.StandardAuthorizer + "\n"
		allow      = "allow.everyone.if.no.acl.found=true"
	)
	ofTopic := func(value string) []any { return []any{setting(config.KindTopic, "orders", value)} }
	for _, c := range []struct {
		level   int16
		file    string
		records []any
		want    bool
	}{
		{level39, "", ofTopic(unclean + " "), true},
		{level39, "", ofTopic(unclean), false},
		{level39, "", ofTopic("unclean.leader.election.enable=false "), false},
		{level39, "", []any{setting(config.KindBroker, "", unclean+"\t")}, true},
		{level39, unclean + " \n", nil, true},
		{level39, unclean + "\r\n", nil, false},
		{level39, unclean + " \n", ofTopic(unclean), false},
		{level36 - 1, authorizer + allow + " \n", nil, true},
		{level36 - 1, authorizer + allow + "\n", nil, false},
		{level36 - 1, allow + " \n", nil, false},
		{level36, authorizer + allow + " \n", nil, false},
	} {
		log := replayed(t, append(c.records, kraft.FeatureLevel{Name: metadata.MetadataVersion, FeatureLevel: c.level})...)
		image, _ := Metadata(log, nil)
		if findings := Settings(loadProperties(t, c.file), log, image); has(findings, kafkadata.Changed, "white space") != c.want {
			t.Errorf("%+v: findings %v", c, findings)
		}
	}
}
