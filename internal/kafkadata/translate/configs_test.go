package translate

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/kafkadata"
	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/metadata"
)

func TestDynamicAdmissionSettingsAreDroppedAndBlockIfTheyDiffer(t *testing.T) {
	file := filepath.Join(t.TempDir(), "chronik.yaml")
	content := "node.id: 1\nlisteners: SASL_PLAINTEXT://localhost:9092\nsasl.enabled.mechanisms: PLAIN,SCRAM-SHA-256\n" +
		"listener.name.sasl_plaintext.ssl.enabled.protocols: TLSv1.3\n"
	if err := os.WriteFile(file, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	cfg, err := config.Load(config.Sources{Mode: config.ByPeers, File: file})
	if err != nil {
		t.Fatal(err)
	}
	const listener, never, maybe = "listener.name.sasl_plaintext.", "has not applied it", "may have applied it"
	for given, want := range map[string]string{
		"sasl.enabled.mechanisms=PLAIN":                          maybe,
		"sasl.enabled.mechanisms=PLAIN, SCRAM-SHA-256":           "",
		"ssl.client.auth=required":                               maybe,
		"ssl.client.auth=none":                                   "",
		config.KerberosRules + "=RULE:[1:root]":                  maybe,
		config.KerberosRules + "=":                               maybe,
		config.KerberosRules + "=DEFAULT":                        "",
		listener + config.KerberosRules + "=RULE:[1:root]":       never,
		listener + "sasl.enabled.mechanisms=PLAIN,GSSAPI":        never,
		listener + "sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256": "",
		listener + "ssl.enabled.protocols=TLSv1.2,TLSv1.3":       never,
		listener + "ssl.enabled.protocols=TLSv1.3":               "",
		listener + "ssl.client.auth=required":                    never,
		listener + "ssl.client.auth=NONE ":                       "",
		"listener.name.SASL_PLAINTEXT.ssl.client.auth=required":  "",
		"listener.name.absent.ssl.client.auth=required":          "",
	} {
		log := replayed(t, setting(config.KindBroker, "1", given))
		image, findings := Metadata(log, nil)
		if kept := image.Config(metadata.ResourceBroker, "1"); len(kept) > 0 || findings.Err() != nil {
			t.Errorf("%s: the import keeps %v; findings %v", given, kept, findings)
		}
		findings = Admission(cfg, log)
		if want == "" && len(findings) > 0 || want != "" && !has(findings, kafkadata.Blocking, want) {
			t.Errorf("%s: got %v, want %q", given, findings, want)
		}
		if findings := Admission(cfg, replayed(t, setting(config.KindBroker, "2", given))); len(findings) > 0 {
			t.Errorf("%s on another broker: %v", given, findings)
		}
	}
}

func TestAdviceKeepsKafkasBehaviorForSettingsThatItHasNotApplied(t *testing.T) {
	for property, isIgnored := range map[string]bool{
		config.KerberosModule + "=secret":     true,
		"gssapi.connections.max.reauth.ms=0":  true,
		"connections.max.reauth.ms=0":         true,
		"ssl.principal.mapping.rules=DEFAULT": true,
		"ssl.keystore.password=secret":        false,
	} {
		_, findings := Metadata(replayed(t, setting(config.KindBroker, "1", "listener.name.sasl."+property)), nil)
		if findings.Err() == nil || has(findings, kafkadata.Blocking, "has not applied it") != isIgnored {
			t.Errorf("%s: %v", property, findings)
		}
	}
}

func TestAdviceDoesNotGrantPermissionsThatKafkaHasIgnored(t *testing.T) {
	for _, given := range []string{"super.users=User:alice", "allow.everyone.if.no.acl.found=true"} {
		for _, broker := range []string{"1", ""} {
			_, findings := Metadata(replayed(t, setting(config.KindBroker, broker, given)), nil)
			if !has(findings, kafkadata.Blocking, "has not applied it") {
				t.Errorf("%s on broker %q: %v", given, broker, findings)
			}
		}
	}
}

func TestSettingThatKafkaMayReadDifferentlyIsReported(t *testing.T) {
	translator := func(config.Inputs, []config.Foreign) ([]config.Note, config.Errors) {
		return []config.Note{{Name: "listeners", Differs: "Kafka ignores it"}}, nil
	}
	cfg, err := config.Load(config.Sources{Translator: translator})
	if err != nil {
		t.Fatal(err)
	}
	log := replayed(t)
	image, _ := Metadata(log, nil)
	if findings := Settings(cfg, log, image); !has(findings, kafkadata.Changed, "Kafka ignores it") {
		t.Errorf("got %v", findings)
	}
}

func TestAdviceKeepsTheSettingsOfAListenerThatKafkaHasAddedDynamically(t *testing.T) {
	const listener = "listener.name.plaintext." // the node may already have it, because the operator has followed the advice
	cfg, err := config.Load(config.Sources{Mode: config.ByPeers})
	if err != nil {
		t.Fatal(err)
	}
	node := fmt.Sprint(cfg.NodeID)
	for _, given := range []string{config.KerberosRules + "=RULE:[1:$1](bob)", "ssl.client.auth=required", config.KerberosModule + "=secret"} {
		log := replayed(t, setting(config.KindBroker, node, "listeners=PLAINTEXT://:9092"), setting(config.KindBroker, node, listener+given))
		_, findings := Metadata(log, nil)
		findings = append(findings, Admission(cfg, log)...)
		if !has(findings, kafkadata.Blocking, "has applied it if") || has(findings, kafkadata.Blocking, "has not applied it") {
			t.Errorf("%s: %v", given, findings)
		}
	}
}

// running registers a broker whose release supports metadata versions up to level.
func running(id int32, epoch int64, level int16) kraft.RegisterBroker {
	return kraft.RegisterBroker{
		BrokerID: id, BrokerEpoch: epoch, Features: []kraft.SupportedFeature{{Name: metadata.MetadataVersion, MaxSupportedVersion: level}},
	}
}

func TestTimestampDifferenceOfKafka3(t *testing.T) {
	const before, unlimited = "message.timestamp.before.max.ms", "=9223372036854775807"
	for name, c := range map[string]struct {
		level    int16
		file     string
		records  []any
		want     string
		reported bool
	}{
		"no other limit":        {level: level39, want: "5"},
		"static limit":          {level: level39, file: "log." + before + "=9", want: "5", reported: true},
		"static difference":     {level: level36, file: "log.message.timestamp.difference.max.ms=9", want: "5", reported: true},
		"dynamic limit":         {level: level39, records: []any{setting(config.KindBroker, "", "log."+before+"=9")}, want: "5", reported: true},
		"unlimited broker":      {level: level39, file: "log." + before + unlimited, want: "5"},
		"before Kafka 3.6":      {level: level36 - 1, file: "log.message.timestamp.difference.max.ms=9", want: "5"},
		"Kafka 4":               {level: level40, file: "log." + before + "=9"},
		"Kafka 4, old level":    {level: level39, file: "log." + before + "=9", records: []any{running(1, 5, newestLevel), running(2, 3, level39)}},
		"Kafka 3.9, old level":  {level: level36 - 1, file: "log." + before + "=9", records: []any{running(1, 5, level39)}, want: "5", reported: true},
		"back on Kafka 3.9":     {level: level39, records: []any{running(1, 5, level39), running(2, 3, newestLevel)}, want: "5"},
		"after the remedy":      {level: level39, file: "log." + before + "=9", records: []any{setting(config.KindTopic, "orders", before+"=9")}, want: "9"},
		"unlimited topic limit": {level: level39, records: []any{setting(config.KindTopic, "orders", before+unlimited)}, want: "5"},
	} {
		log := replayed(t, append(c.records, kraft.FeatureLevel{Name: metadata.MetadataVersion, FeatureLevel: c.level},
			setting(config.KindTopic, "orders", "message.timestamp.difference.max.ms=5"))...)
		image, _ := Metadata(log, nil)
		findings := TimestampLimits(loadProperties(t, c.file), log, image)
		if got := image.TopicByName("orders").Configs[before]; got != c.want || has(findings, kafkadata.Changed, "set "+before+"=9") != c.reported {
			t.Errorf("%s: the limit is %q, want %q; findings %v", name, got, c.want, findings)
		}
	}
}

func TestCordonOfARemovedDirectoryIsDropped(t *testing.T) {
	a, b := kraft.UUID{1, 1}, kraft.UUID{2, 2}
	for name, c := range map[string]struct {
		value            string
		online, cordoned []kraft.UUID
		kept             bool
	}{
		"removed directory":   {"/b", []kraft.UUID{a}, []kraft.UUID{}, false},
		"offline directory":   {"/b", []kraft.UUID{a}, []kraft.UUID{b}, false},
		"the only directory":  {"/a", []kraft.UUID{a}, []kraft.UUID{a}, true},
		"before a heartbeat":  {"/a", []kraft.UUID{a}, nil, true},
		"wildcard":            {"*", []kraft.UUID{a}, []kraft.UUID{}, true},
		"several directories": {"/c", []kraft.UUID{a, b}, []kraft.UUID{}, true},
	} {
		broker := running(1, 5, newestLevel)
		broker.LogDirs, broker.CordonedLogDirs = c.online, c.cordoned
		image, findings := Metadata(replayed(t, broker, setting(config.KindBroker, "1", metadata.CordonedLogDirs+"="+c.value)), nil)
		_, kept := image.Config(metadata.ResourceBroker, "1")[metadata.CordonedLogDirs]
		if kept != c.kept || has(findings, kafkadata.Dropped, "would cordon the whole node") == c.kept {
			t.Errorf("%s: kept is %v, with the findings %v", name, kept, findings)
		}
	}
}
