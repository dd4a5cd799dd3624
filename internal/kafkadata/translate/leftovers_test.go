package translate

import (
	"math"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/kafkadata"
	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/metadata"
)

func TestLeftoversOfZooKeeperAreDropped(t *testing.T) {
	quota := func(entityType, name, key string) kraft.ClientQuota {
		return kraft.ClientQuota{Entity: []kraft.QuotaEntity{{EntityType: entityType, EntityName: &name}}, Key: key, Value: 5e6}
	}
	for want, record := range map[string]any{
		`client-id "": producer_byte_rate=5000000`: quota("client-id", "", "producer_byte_rate"),
		"--entity-default":                         quota("user", "", "consumer_byte_rate"),
		"URL-encoded":                              quota("ip", "2001%3Adb8%3A%3A1", "connection_creation_rate"),
		"no such quota":                            quota("user", "alice", "connection_creation_rate"),
		"broker 7: it does not exist":              setting(config.KindBroker, "7", "listener.name.tls.ssl.keystore.password=secret"),
		"broker <default>":                         setting(config.KindBroker, "<default>", "log.retention.ms=1"),
		"topic gone":                               setting(config.KindTopic, "gone", "retention.ms=1"),
		"1 have expired":                           kraft.DelegationToken{TokenID: "old", ExpirationTimestamp: 1, MaxTimestamp: math.MaxInt64},
	} {
		image, findings := Metadata(replayed(t, kraft.ZkMigrationState{ZkMigrationState: 3}, record), nil)
		if !has(findings, kafkadata.Dropped, want) || findings.Err() != nil || has(findings, kafkadata.Kept, "quotas") || len(image.Resources()) > 0 {
			t.Errorf("%s: %v", want, findings)
		}
	}
}

func TestSettingsOfEveryKindOfNodeAreKept(t *testing.T) {
	for _, node := range []string{"1", "4", "5", "9"} {
		log := replayed(t, kraft.RegisterBroker{BrokerID: 4}, kraft.RegisterController{ControllerID: 5}, setting(config.KindBroker, node, "log.retention.ms=1"))
		image, findings := Metadata(log, []int32{9})
		if image.Config(metadata.ResourceBroker, node)["log.retention.ms"] != "1" {
			t.Errorf("node %s: %v", node, findings)
		}
	}
}

func TestATimestampLimitThatKafka4IgnoresIsDropped(t *testing.T) {
	kafka4 := kraft.FeatureLevel{Name: metadata.MetadataVersion, FeatureLevel: level40}
	image, findings := Metadata(replayed(t, kafka4, setting(config.KindTopic, "orders", "message.timestamp.difference.max.ms=5")), nil)
	if got := image.TopicByID(orders).Configs; len(got) > 0 || !has(findings, kafkadata.Dropped, "removed in Kafka 4") {
		t.Errorf("settings %v, findings %v", got, findings)
	}
}

func TestAStaticTimestampLimitThatKafka4IgnoresIsReported(t *testing.T) {
	const name = "log.message.timestamp.difference.max.ms"
	cfg, err := config.Load(config.Sources{Translator: func(config.Inputs, []config.Foreign) ([]config.Note, config.Errors) {
		return []config.Note{{Name: name, Outcome: config.Translated}}, nil
	}})
	if err != nil {
		t.Fatal(err)
	}
	for level, want := range map[int16]kafkadata.Outcome{level40 - 1: kafkadata.Translated, level40: kafkadata.Changed} {
		log := replayed(t, kraft.FeatureLevel{Name: metadata.MetadataVersion, FeatureLevel: level})
		image, _ := Metadata(log, nil)
		if findings := Settings(cfg, log, image); !has(findings, want, name) {
			t.Errorf("level %d: findings %v, want %s", level, findings, want)
		}
	}
}

func TestAnACLThatKafkaNeverMatchesIsReported(t *testing.T) {
	for host, want := range map[string]bool{
		"2001:db8::5": true, "2001:db8:0:0:0:0:0:5": false, "10.0.0.1": false, "2001:db8::/32": false, "fe80:0:0:0:0:0:0:1%2": true,
	} {
		entry := kraft.AccessControlEntry{
			ID: kraft.UUID{1}, ResourceType: 2, ResourceName: "t", PatternType: 3, Principal: "User:ann", Host: host, Operation: 3, PermissionType: 3,
		}
		image, findings := Metadata(replayed(t, kraft.FeatureLevel{Name: metadata.MetadataVersion, FeatureLevel: newestLevel}, entry), nil)
		if has(findings, kafkadata.Changed, "it takes effect") != want || image.ACLs().Len() != 1 {
			t.Errorf("%s: findings %v", host, findings)
		}
	}
}

func TestRemovedBrokersAreReported(t *testing.T) {
	log := replayed(t, kraft.RegisterBroker{BrokerID: 1}, kraft.RegisterBroker{BrokerID: 2, Fenced: true},
		kraft.RegisterBroker{BrokerID: 4}, kraft.RegisterBroker{BrokerID: 5, Fenced: true}, kraft.RegisterBroker{BrokerID: 6, Fenced: true})
	_, findings := Metadata(log, []int32{6})
	for text, want := range map[string]bool{
		"broker 1": false, "broker 2": false, "broker 3: it is not registered": true, "broker 4": false, "unregister --id 5": true, "broker 6": false,
	} {
		if has(findings, kafkadata.Changed, text) != want {
			t.Errorf("%s: findings %v", text, findings)
		}
	}
}

func TestTheRemedyForAnUnfinishedMigrationConvertsTheBrokersFirst(t *testing.T) {
	for _, state := range []kraft.ZkMigrationState{{ZkMigrationState: 1}, {ZkMigrationState: 2}} {
		_, findings := Metadata(replayed(t, state), nil)
		if err := findings.Err(); err == nil || !strings.Contains(err.Error(), "first restart every broker in KRaft mode") {
			t.Errorf("%+v: got %v", state, err)
		}
	}
}

func TestOldClientsAreReportedOnlyForKafka3(t *testing.T) {
	cfg, err := config.Load(config.Sources{})
	if err != nil {
		t.Fatal(err)
	}
	for level, want := range map[int16]bool{level39: true, level40: false} {
		log := replayed(t, kraft.FeatureLevel{Name: metadata.MetadataVersion, FeatureLevel: level})
		image, _ := Metadata(log, nil)
		if findings := Settings(cfg, log, image); has(findings, kafkadata.Changed, "old clients") != want {
			t.Errorf("level %d: findings %v", level, findings)
		}
	}
}

func TestADynamicSettingInUseIsDeletedOnlyAfterARestart(t *testing.T) {
	_, findings := Metadata(replayed(t, setting(config.KindBroker, "1", "listener.name.tls.ssl.keystore.password=secret")), nil)
	const want = "such as a store's location; restart Kafka there, and only then delete it"
	if err := findings.Err(); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v", err)
	}
}
