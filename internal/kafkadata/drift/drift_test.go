package drift

import (
	"slices"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/kafkadata"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/security/acl"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"
)

var static = kafkadata.Defaults{MinISR: 1, UncleanElection: true}

func TestSince(t *testing.T) {
	topic := func(id byte, name string) *metadata.Record { return metadata.TopicRecord(metadata.ID{id}, name) }
	listeners := []metadata.Listener{{Host: "h", Port: 1}}
	arrived := func(id int32) *metadata.Record {
		return metadata.BrokerRecord(&metadata.Broker{
			ID: id, Incarnation: metadata.ID{1}, Directories: []metadata.ID{{1, byte(id)}}, Listeners: listeners,
		})
	}
	imported, _ := metadata.Empty().Apply(1, []*metadata.Record{
		metadata.FeatureRecord(metadata.MetadataVersion, metadata.LevelUsers), metadata.KafkaOriginRecord(&metadatav1.KafkaOrigin{}),
		topic(1, "same"), topic(2, "altered"), metadata.BrokerRecord(&metadata.Broker{ID: 3, Fenced: true, Listeners: listeners}),
	})
	started, _ := imported.Apply(2, []*metadata.Record{arrived(1), topic(3, metadata.OffsetsTopic)})
	if loss := Since(imported, started, 1, static); loss.Changes != nil || loss.OtherBrokers != nil {
		t.Errorf("the only broker that has run loses %+v", loss)
	}
	if loss := Since(imported, started, 9, static); !slices.Equal(loss.OtherBrokers, []int32{1}) {
		t.Errorf("a controller loses %+v", loss)
	}

	group := metadata.Resource{Type: metadata.ResourceType(config.KindGroup), Name: "g", Configs: map[string]string{"a": "b"}}
	current, _ := started.Apply(3, []*metadata.Record{
		topic(4, "fresh"), metadata.ConfigRecord("altered", map[string]string{"retention.ms": "1"}), group.Record(),
		metadata.ACLRecord(acl.Binding{
			Resource: acl.Topic, Pattern: acl.Literal, Name: "fresh", Principal: "User:ann", Host: "*", Operation: acl.Read, Permission: acl.Allow,
		}),
		metadata.ClientQuotaRecord(metadata.QuotaEntity{User: metadata.QuotaName{Set: true}}, map[string]*float64{"producer_byte_rate": new(1.0)}),
	})
	want := []string{
		"changed topic altered", "created ACL of User:ann on fresh", "created quota of user=<default>", "created setting a of group g", "created topic fresh",
	}
	if got := Since(imported, current, 1, static).Changes; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if got := Since(current, started, 1, static).Changes; !slices.Contains(got, "deleted topic fresh") {
		t.Errorf("got %q without the deleted topic", got)
	}
}

func TestARecreatedTopicIsListedAsDeletedAndCreated(t *testing.T) {
	with := func(id byte) *metadata.Image {
		img, _ := metadata.Empty().Apply(1, []*metadata.Record{
			metadata.FeatureRecord(metadata.MetadataVersion, metadata.LevelUsers), metadata.KafkaOriginRecord(&metadatav1.KafkaOrigin{}),
			metadata.TopicRecord(metadata.ID{id}, "t"),
		})
		return img
	}
	if got := Since(with(1), with(2), 1, static).DeletedTopics; !slices.Equal(got, [][16]byte{{1}}) {
		t.Errorf("the deleted topics are %v", got)
	}
	if got := Since(with(1), with(1), 1, static).DeletedTopics; got != nil {
		t.Errorf("without a change, the deleted topics are %v", got)
	}
	want := []string{"deleted topic t", "created topic t"}
	if got := Since(with(1), with(2), 1, static).Changes; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestAPartitionWithoutAnImportedReplicaIsListed(t *testing.T) {
	on := func(replicas ...int32) *metadata.Image {
		id := metadata.ID{1}
		records := []*metadata.Record{
			metadata.FeatureRecord(metadata.MetadataVersion, metadata.LevelUsers), metadata.KafkaOriginRecord(&metadatav1.KafkaOrigin{}),
		}
		for broker := range int32(4) {
			records = append(records, metadata.BrokerRecord(&metadata.Broker{ID: broker + 1, Epoch: 1}))
		}
		img, _ := metadata.Empty().Apply(1, append(records, metadata.TopicRecord(id, "t"), metadata.PartitionRecord(id, &metadata.Partition{
			Leader: replicas[0], Replicas: replicas, ISR: replicas, Directories: []metadata.ID{{1, 1}, {1, 2}},
		})))
		return img
	}
	if got := Since(on(1, 2), on(3, 2), 1, static).Changes; got != nil {
		t.Errorf("with an imported replica, the changes are %q", got)
	}
	const want = "reassigned all replicas of topic t in 1 of 1 partitions;"
	if got := Since(on(1, 2), on(3, 4), 1, static).Changes; len(got) != 1 || !strings.HasPrefix(got[0], want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestChangesToWhatTheClusterCreatesAreListed(t *testing.T) {
	state := func(value string) []*metadata.Record {
		settings := map[string]string{"min.insync.replicas": value, "unclean.leader.election.enable": "true"}
		defaults := metadata.Resource{Type: metadata.ResourceBroker, Configs: settings}
		return []*metadata.Record{defaults.Record(), metadata.ConfigRecord(metadata.OffsetsTopic, settings)}
	}
	without, _ := metadata.Empty().Apply(1, []*metadata.Record{
		metadata.FeatureRecord(metadata.MetadataVersion, metadata.LevelUsers), metadata.KafkaOriginRecord(&metadatav1.KafkaOrigin{}),
	})
	created, _ := without.Apply(2, append([]*metadata.Record{metadata.TopicRecord(metadata.ID{1}, metadata.OffsetsTopic)}, state("1")...))
	changed, _ := created.Apply(3, state("2"))
	if got := Since(without, created, 1, static).Changes; got != nil {
		t.Errorf("the creation is listed: %q", got)
	}
	want := []string{"changed setting min.insync.replicas of broker defaults", "changed topic " + metadata.OffsetsTopic}
	if got := Since(created, changed, 1, static).Changes; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	want = []string{"created setting min.insync.replicas of broker defaults"}
	if got := Since(without, changed, 1, static).Changes; !slices.Equal(got, want) {
		t.Errorf("a value that differs from the static one gives %q, want %q", got, want)
	}
}

func TestANewReplicationFactorIsListed(t *testing.T) {
	with := func(p metadata.Partition) *metadata.Image {
		p.Leader, p.ISR, p.Directories = metadata.NoLeader, []int32{1}, make([]metadata.ID, len(p.Replicas))
		img, _ := metadata.Empty().Apply(1, []*metadata.Record{
			metadata.FeatureRecord(metadata.MetadataVersion, metadata.LevelUsers), metadata.KafkaOriginRecord(&metadatav1.KafkaOrigin{}),
			metadata.TopicRecord(metadata.ID{1}, "t"), metadata.PartitionRecord(metadata.ID{1}, &p),
		})
		return img
	}
	moving := with(metadata.Partition{Replicas: []int32{1, 3, 2}, Adding: []int32{3}, Removing: []int32{2}})
	if got := Since(moving, with(metadata.Partition{Replicas: []int32{1, 3}}), 1, static).Changes; got != nil {
		t.Errorf("the end of Kafka's reassignment is listed: %q", got)
	}
	if got := Since(moving, with(metadata.Partition{Replicas: []int32{1, 2, 3}}), 1, static).Changes; !slices.Equal(got, []string{"changed topic t"}) {
		t.Errorf("got %q", got)
	}
}

func TestOutdatedCopyOfKafkasMetadataIsReported(t *testing.T) {
	endingAt := func(offset int64) *metadata.Image {
		origin := &metadatav1.KafkaOrigin{MetadataEnd: &clusterv1.KafkaPosition{Epoch: 1, Offset: offset}}
		img, _ := metadata.Empty().Apply(1, []*metadata.Record{metadata.KafkaOriginRecord(origin)})
		return img
	}
	for own, want := range map[int64]bool{8: true, 9: false} {
		if got := Since(endingAt(own), endingAt(9), 1, static).Approximate; got != want {
			t.Errorf("a copy that ends at offset %d: got %v, want %v", own, got, want)
		}
	}
}

func TestARemovedBrokerWithReplicasIsListed(t *testing.T) {
	with := func(replica int32, brokers ...int32) *metadata.Image {
		records := []*metadata.Record{
			metadata.FeatureRecord(metadata.MetadataVersion, metadata.LevelUsers), metadata.KafkaOriginRecord(&metadatav1.KafkaOrigin{}),
		}
		for _, id := range brokers {
			records = append(records, metadata.BrokerRecord(&metadata.Broker{ID: id, Fenced: true}))
		}
		p := metadata.Partition{Leader: metadata.NoLeader, Replicas: []int32{replica}, ISR: []int32{replica}, Directories: make([]metadata.ID, 1)}
		img, _ := metadata.Empty().Apply(1, append(records, metadata.TopicRecord(metadata.ID{1}, "t"), metadata.PartitionRecord(metadata.ID{1}, &p)))
		return img
	}
	imported := with(2, 1, 2, 3)
	if got := Since(imported, with(1, 1, 2, 3), 1, static).RemovedBrokers; got != nil {
		t.Errorf("after a move, got %v", got)
	}
	if got := Since(imported, with(1, 1), 1, static).RemovedBrokers; !slices.Equal(got, []int32{2}) {
		t.Errorf("got %v, want only the broker that had a replica", got)
	}
}

func TestTheUsedSchemaIDsAreRecorded(t *testing.T) {
	imported, _ := metadata.Empty().Apply(1, []*metadata.Record{
		metadata.FeatureRecord(metadata.MirrorVersion, metadata.LevelStandby), metadata.KafkaOriginRecord(&metadatav1.KafkaOrigin{}),
	})
	p := &metadata.Partition{Leader: metadata.NoLeader, LeaderEpoch: 100_002, Replicas: []int32{1}, ISR: []int32{1}, Directories: make([]metadata.ID, 1)}
	used, _ := imported.Apply(2, []*metadata.Record{
		metadata.TopicRecord(metadata.ID{1}, metadata.SchemaRegistryTopic), metadata.PartitionRecord(metadata.ID{1}, p),
	})
	deleted, _ := imported.Apply(2, []*metadata.Record{imported.RetireRegistry()})
	reserved, _ := used.Apply(3, []*metadata.Record{used.ReserveSchemaIDs(5_000_001)})
	for want, current := range map[int32]*metadata.Image{0: imported, 100_000: deleted, 200_000: used, 600_000: reserved} {
		if got := Since(imported, current, 1, static).RegistryEpoch; got != want {
			t.Errorf("got epoch %d, want %d", got, want)
		}
	}
}

func TestADefaultMayComeFromAnotherNode(t *testing.T) {
	imported, _ := metadata.Empty().Apply(1, []*metadata.Record{
		metadata.FeatureRecord(metadata.MetadataVersion, metadata.LevelUsers), metadata.KafkaOriginRecord(&metadatav1.KafkaOrigin{}),
	})
	defaults := metadata.Resource{Type: metadata.ResourceBroker, Configs: map[string]string{"min.insync.replicas": "2", "log.retention.ms": "1"}}
	current, _ := imported.Apply(2, []*metadata.Record{defaults.Record(), metadata.BrokerRecord(&metadata.Broker{ID: 3, Fenced: true})})
	want := []string{
		"created setting log.retention.ms of broker defaults",
		"created setting min.insync.replicas of broker defaults, unless the import has copied it from another node's configuration",
	}
	if got := Since(imported, current, 1, static).Changes; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestAStaleFollowerIsNotElectable(t *testing.T) {
	p := metadata.Partition{Leader: metadata.NoLeader, Replicas: []int32{1, 2}, ISR: []int32{2}, Directories: make([]metadata.ID, 2)}
	imported, _ := metadata.Empty().Apply(1, []*metadata.Record{
		metadata.FeatureRecord(metadata.MetadataVersion, metadata.LevelUsers), metadata.KafkaOriginRecord(&metadatav1.KafkaOrigin{}),
		metadata.BrokerRecord(&metadata.Broker{ID: 1, Fenced: true}), metadata.BrokerRecord(&metadata.Broker{ID: 2, Fenced: true}),
		metadata.TopicRecord(metadata.ID{1}, "t"), metadata.PartitionRecord(metadata.ID{1}, &p),
	})
	if got := Electable(imported, []int32{1, 2, 3}); !slices.Equal(got, []int32{2}) {
		t.Errorf("got %v, want only the ISR", got)
	}
}

func TestLostQuorum(t *testing.T) {
	for name, c := range map[string]struct {
		members, replaced, lost []int32
		quorumReplaced          bool
	}{
		"intact":               {[]int32{1, 7, 8, 9}, nil, nil, false},
		"minority":             {[]int32{1, 7, 8, 9}, []int32{1, 7}, nil, false},
		"replaced":             {[]int32{1, 7, 8, 9}, []int32{7, 8}, []int32{7, 8}, true},
		"removed":              {[]int32{1, 9, 10, 11}, nil, []int32{7, 8}, false},
		"removed and replaced": {[]int32{1, 8, 9}, []int32{8}, []int32{7, 8}, false},
	} {
		lost, quorumReplaced := LostQuorum([]int32{7, 8, 9}, c.members, c.replaced)
		if !slices.Equal(lost, c.lost) || quorumReplaced != c.quorumReplaced {
			t.Errorf("%s: got %v and %t, want %v and %t", name, lost, quorumReplaced, c.lost, c.quorumReplaced)
		}
	}
}
