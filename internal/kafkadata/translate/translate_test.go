package translate

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/kafkadata"
	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/metadata"
)

var orders = kraft.UUID{1}

// replayed returns the log of Kafka 3.9 with one partition, followed by records.
func replayed(t *testing.T, records ...any) *kraft.Log {
	t.Helper()
	log := &kraft.Log{Image: kraft.NewImage(), End: kraft.Position{Offset: 9, Epoch: 1}}
	for _, data := range append([]any{
		kraft.FeatureLevel{Name: metadata.MetadataVersion, FeatureLevel: 21},
		kraft.Topic{Name: "orders", TopicID: orders},
		kraft.Partition{TopicID: orders, Replicas: []int32{1, 2, 3}, ISR: []int32{3, 1}, Leader: 3, LeaderEpoch: 7},
	}, records...) {
		if err := log.Image.Apply(kraft.Record{Data: data}); err != nil {
			t.Fatal(err)
		}
	}
	return log
}

func setting(kind config.Kind, resource, assignment string) kraft.Config {
	name, value, _ := strings.Cut(assignment, "=")
	return kraft.Config{ResourceType: int8(kind), ResourceName: resource, Name: name, Value: &value}
}

func has(findings kafkadata.Findings, outcome kafkadata.Outcome, text string) bool {
	return slices.ContainsFunc(findings, func(f kafkadata.Finding) bool {
		return f.Outcome == outcome && strings.Contains(f.Subject+": "+f.Detail, text) && (outcome != kafkadata.Blocking || f.Remedy != "")
	})
}

func TestBlocking(t *testing.T) {
	for want, record := range map[string]any{
		"ZooKeeper migration":   kraft.ZkMigrationState{ZkMigrationState: 1},
		"newer than Kafka 4.4":  kraft.FeatureLevel{Name: metadata.MetadataVersion, FeatureLevel: 34},
		"delegation tokens":     kraft.DelegationToken{TokenID: "secret", ExpirationTimestamp: math.MaxInt64, MaxTimestamp: math.MaxInt64},
		"__raft_metadata":       kraft.Topic{Name: "__raft_metadata", TopicID: kraft.UUID{2}},
		"__share_group_state":   kraft.Topic{Name: "__share_group_state", TopicID: kraft.UUID{2}},
		"__schema_registry":     kraft.Topic{Name: "__schema_registry", TopicID: kraft.UUID{2}},
		"partition 1":           kraft.Partition{TopicID: orders, PartitionID: 2, Replicas: []int32{1}},
		"tiered storage":        setting(config.KindTopic, "orders", "remote.storage.enable=TRUE"),
		"retention.ms":          setting(config.KindTopic, "orders", "retention.ms=forever"),
		"ssl.keystore.password": setting(config.KindBroker, "1", "listener.name.tls.ssl.keystore.password=secret"),
		"sasl.jaas.config":      setting(config.KindBroker, "1", "listener.name.tls.plain.sasl.jaas.config=secret"),
		"custom classes":        setting(config.KindBroker, "1", "listener.name.tls.principal.builder.class=com.example.Builder"),
		"same on all brokers":   setting(config.KindBroker, "1", "min.insync.replicas=3"),
		"greater than 0":        kraft.ClientQuota{Entity: []kraft.QuotaEntity{{EntityType: "client-id"}}, Key: "producer_byte_rate"},
		"ACL":                   kraft.AccessControlEntry{ResourceType: 99},
		"user alice":            kraft.UserScramCredential{Name: "alice", Mechanism: 1, StoredKey: []byte("secret")},
	} {
		_, findings := Metadata(replayed(t, record), nil)
		if !has(findings, kafkadata.Blocking, want) || strings.Contains(fmt.Sprint(findings), "secret") {
			t.Errorf("%s: %v", want, findings)
		}
	}
}

func TestAPrincipalWithoutATypeGetsARemedyThatKafkaAccepts(t *testing.T) {
	entry := kraft.AccessControlEntry{
		ResourceType: 2, ResourceName: "orders", PatternType: 3, Principal: "alice", Host: "*", Operation: 3, PermissionType: 3,
	}
	_, findings := Metadata(replayed(t, entry), nil)
	if err := findings.Err(); !strings.Contains(fmt.Sprint(err), "all ACLs of the resource") {
		t.Errorf("kafka-acls cannot select this principal, but the remedy is: %v", err)
	}
}

func TestAMisnamedClusterACLGetsARemedyThatKafkaAccepts(t *testing.T) {
	for name, pattern := range map[string]int8{"*": 3, "kafka": 4} {
		entry := kraft.AccessControlEntry{
			ResourceType: 4, ResourceName: name, PatternType: pattern, Principal: "User:alice", Host: "*", Operation: 7, PermissionType: 3,
		}
		_, findings := Metadata(replayed(t, entry), nil)
		if err := findings.Err(); !strings.Contains(fmt.Sprint(err), "Admin API") {
			t.Errorf("kafka-acls cannot select the resource %q, but the remedy is: %v", name, err)
		}
	}
}

func TestTheRegistrySkipsTheIDsThatKafkaMayHaveLost(t *testing.T) {
	id := kraft.UUID{2}
	img, findings := Metadata(replayed(t, kraft.Topic{Name: metadata.SchemaRegistryTopic, TopicID: id},
		kraft.Partition{TopicID: id, Replicas: []int32{1}, ISR: []int32{1}, LeaderEpoch: metadata.RegistryEpochRange + 3},
		setting(config.KindTopic, metadata.SchemaRegistryTopic, "cleanup.policy=compact")), nil)
	if err := findings.Err(); err != nil {
		t.Fatal(err)
	}
	if floor := metadata.SchemaIDFloor(img.Partition(id, 0).LeaderEpoch); floor != 2*metadata.SchemaIDRange {
		t.Errorf("new IDs start above %d", floor)
	}
}

func TestATieredTopicWarnsOfTheSpaceForAMirror(t *testing.T) {
	_, findings := Metadata(replayed(t, setting(config.KindTopic, "orders", "remote.storage.enable=true")), nil)
	if err := findings.Err(); !strings.Contains(fmt.Sprint(err), "whole history on every replica") {
		t.Errorf("the remedy does not name the space that a mirror needs: %v", err)
	}
}

func TestDynamicListenerInUpperCaseIsDropped(t *testing.T) {
	for listener, want := range map[string]kafkadata.Outcome{"in": kafkadata.Kept, "IN": kafkadata.Dropped} {
		given := "listener.name." + listener + ".ssl.truststore.location=/t"
		_, findings := Metadata(replayed(t, setting(config.KindBroker, "1", given)), nil)
		isKept := has(findings, kafkadata.Kept, "ssl.truststore.location")
		if !has(findings, want, "ssl.truststore.location") || isKept != (want == kafkadata.Kept) {
			t.Errorf("%s: %v", given, findings)
		}
	}
}

func TestTopicSettingsOfKafka3(t *testing.T) {
	for _, c := range []struct {
		given, want string
		outcome     kafkadata.Outcome
	}{
		{"segment.bytes=14", "segment.bytes:1048576", kafkadata.Translated},
		{"retention.bytes=-5", "retention.bytes:-1", kafkadata.Translated},
		{"message.format.version=3.0 retention.ms=5", "retention.ms:5", kafkadata.Dropped},
		{
			"message.timestamp.difference.max.ms=5 message.timestamp.after.max.ms=7",
			"message.timestamp.after.max.ms:7 message.timestamp.before.max.ms:5", kafkadata.Translated,
		},
	} {
		var records []any
		for assignment := range strings.FieldsSeq(c.given) {
			records = append(records, setting(config.KindTopic, "orders", assignment))
		}
		image, findings := Metadata(replayed(t, records...), nil)
		name, _, _ := strings.Cut(c.given, "=")
		if got := fmt.Sprint(image.TopicByID(orders).Configs); got != "map["+c.want+"]" || !has(findings, c.outcome, name) || findings.Err() != nil {
			t.Errorf("%s: %s, findings %v", c.given, got, findings)
		}
	}
}

func TestPartitionState(t *testing.T) {
	withELR := kraft.FeatureLevel{Name: metadata.ELRVersion, FeatureLevel: 1}
	change := func(leader int32, isr, elr, last []int32) kraft.PartitionChange {
		return kraft.PartitionChange{TopicID: orders, Leader: leader, ISR: isr, EligibleLeaderReplicas: elr, LastKnownELR: last}
	}
	for name, c := range map[string]struct {
		records []any
		want    string // leader epoch, ISR, ELR, last known leader
	}{
		"led":            {nil, "8 [1 3] [] []"},
		"below min ISR":  {[]any{withELR, change(1, []int32{1}, []int32{3}, nil)}, "9 [1] [3] []"},
		"stale ELR":      {[]any{change(kraft.SameLeader, []int32{3}, []int32{1}, nil)}, "8 [3] [] []"},
		"clean shutdown": {[]any{withELR, change(-1, []int32{}, []int32{3, 1}, []int32{3})}, "9 [] [1 3] []"},
		"all crashed":    {[]any{withELR, change(-1, []int32{}, nil, []int32{3})}, "9 [] [] [3]"},
	} {
		image, _ := Metadata(replayed(t, c.records...), nil)
		p := image.Partition(orders, 0)
		if got := fmt.Sprint(p.LeaderEpoch, p.ISR, p.ELR, p.LastKnownELR); got != c.want || p.Leader != metadata.NoLeader || p.Durable {
			t.Errorf("%s: %+v, want %s", name, p, c.want)
		}
		if got := image.AwaitedBrokers(); len(got) != 3 {
			t.Errorf("%s: of three unregistered brokers, %v are awaited", name, got)
		}
	}
}

func TestOnlyAReplicatedPartitionIsStillRecovering(t *testing.T) {
	for want, replicas := range map[bool][]int32{false: {1}, true: {1, 3}} {
		elected := kraft.PartitionChange{TopicID: orders, Leader: 1, Replicas: replicas, ISR: []int32{1}, LeaderRecoveryState: 1}
		image, findings := Metadata(replayed(t, elected), nil)
		p := image.Partition(orders, 0)
		if p.Recovering != want || has(findings, kafkadata.Changed, "unclean elections") != want {
			t.Errorf("replicas %v: %+v, findings %v", replicas, p, findings)
		}
	}
}

func TestSettings(t *testing.T) {
	cfg, err := config.Load(config.Sources{Flags: []config.Setting{{Name: "replica.lag.time.max.ms", Value: "5000", Flag: "-o"}}})
	if err != nil {
		t.Fatal(err)
	}
	with := func(clusterDefault string) kafkadata.Findings {
		log := replayed(t, setting(config.KindBroker, "", clusterDefault))
		image, _ := Metadata(log, nil)
		return Settings(cfg, log, image)
	}
	findings := with("min.insync.replicas=1")
	for name, want := range map[string]bool{
		"broker.session.timeout.ms": true, "log.message.timestamp.after.max.ms": true, "replica.lag.time.max.ms": false, "min.insync.replicas": false,
	} {
		if has(findings, kafkadata.Changed, name) != want {
			t.Errorf("%s is reported as changed: %t", name, !want)
		}
	}
	if findings := with("log.retention.ms=0"); !has(findings, kafkadata.Blocking, "log.retention.ms") {
		t.Errorf("a value that the node would skip is accepted: %v", findings)
	}
}
