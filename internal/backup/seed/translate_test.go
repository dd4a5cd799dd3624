package seed

import (
	"log/slog"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/backup/point"
	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"
)

var topicID = metadata.ID{1}

// seedOf restores a point with one untiered partition onto a broker without a store.
func seedOf(t *testing.T, p metadata.Partition, logs ...*point.Log) *metadata.Image {
	t.Helper()
	p.Leader, p.Replicas, p.ISR, p.Directories = metadata.NoLeader, []int32{1}, []int32{1}, make([]metadata.ID, 1)
	records := []*metadata.Record{metadata.TopicRecord(topicID, "t"), metadata.PartitionRecord(topicID, &p)}
	return seedWith(t, records, logs...)
}

func seedWith(t *testing.T, records []*metadata.Record, logs ...*point.Log) *metadata.Image {
	t.Helper()
	image, _ := metadata.Empty().Apply(1, records)
	from := &Point{
		name: metadata.BackupPoint{Cluster: "source", ID: 1}, index: &point.Index{Logs: logs}, image: image, log: slog.New(slog.DiscardHandler),
	}
	seed, err := from.Seed([]*clusterv1.RestoreOffer_Broker{{Id: 7}})
	if err != nil {
		t.Fatal(err)
	}
	return seed
}

func TestKafkasOffsetsDoNotApplyToARecreatedTopic(t *testing.T) {
	offsets, recreated := metadata.ID{2}, metadata.ID{3}
	p := &metadata.Partition{Leader: metadata.NoLeader, Replicas: []int32{1}, ISR: []int32{1}, Directories: make([]metadata.ID, 1)}
	seed := seedWith(t, []*metadata.Record{
		metadata.TopicRecord(topicID, "imported", 4), metadata.PartitionRecord(topicID, p),
		metadata.TopicRecord(offsets, metadata.OffsetsTopic, 4), metadata.PartitionRecord(offsets, p),
		metadata.TopicRecord(recreated, "recreated"), metadata.PartitionRecord(recreated, p),
	}, &point.Log{Topic: topicID}, &point.Log{Topic: offsets}, &point.Log{Topic: recreated})
	if got := seed.ImportedID("imported"); got != topicID {
		t.Errorf("the offsets of the imported topic belong to %v", got)
	}
	if got := seed.ImportedID("recreated"); got == recreated || got == (metadata.ID{}) {
		t.Errorf("the offsets of the deleted topic belong to %v", got)
	}
}

// Tiering was disabled while the partition was offline. Nothing would ever copy or clear its pointer.
func TestAnUntieredTopicGetsNoPointer(t *testing.T) {
	pointer := metadata.TierPointer{Version: 1, Manifest: metadata.ObjectName{Cluster: "source", Version: 1}, End: 5, UploadedEnd: 5}
	seed := seedOf(t, metadata.Partition{}, &point.Log{Topic: topicID, End: 5, Tier: pointer, Stale: true})
	if got := seed.Partition(topicID, 0).Tier(); !got.Empty() {
		t.Errorf("the partition has the pointer %+v", got)
	}
}

func TestATieredTopicNeedsAStoreOnAllBrokersOrNone(t *testing.T) {
	image, _ := metadata.Empty().Apply(1, []*metadata.Record{
		metadata.TopicRecord(topicID, "t"), metadata.ConfigRecord("t", map[string]string{"remote.storage.enable": "true"}),
		metadata.PartitionRecord(topicID, &metadata.Partition{Leader: metadata.NoLeader, Replicas: []int32{1}, ISR: []int32{1}}),
	})
	from := &Point{
		name: metadata.BackupPoint{Cluster: "source", ID: 1}, index: &point.Index{Logs: []*point.Log{{Topic: topicID}}},
		image: image, log: slog.New(slog.DiscardHandler),
	}
	if _, err := from.Seed([]*clusterv1.RestoreOffer_Broker{{Id: 1}, {Id: 2}}); err != nil {
		t.Errorf("without a store: %v", err)
	}
	_, err := from.Seed([]*clusterv1.RestoreOffer_Broker{{Id: 1, Store: "s3://own"}, {Id: 2}})
	if err == nil || !strings.Contains(err.Error(), "set remote.storage.url") {
		t.Errorf("with a store on one broker: %v", err)
	}
}

func TestTheBarrierOfAnEarlierTopicRestoreIsKept(t *testing.T) {
	barrier := metadata.ProducerBarrier{Offset: 3, LeaderEpoch: 4}
	seed := seedOf(t, metadata.Partition{LeaderEpoch: 4, Barrier: barrier}, &point.Log{Topic: topicID, End: 5})
	if got := seed.Partition(topicID, 0).Barrier; got != barrier {
		t.Errorf("the barrier is %+v, want %+v", got, barrier)
	}
}

func TestATopicWithoutLogsIsLeftOut(t *testing.T) {
	if topic := seedOf(t, metadata.Partition{Restoring: true}).TopicByID(topicID); topic != nil {
		t.Errorf("the seed has %+v", topic)
	}
}

func TestTheNewReplicasConfirmAPendingTruncation(t *testing.T) {
	got := seedWith(t, []*metadata.Record{
		metadata.TopicRecord(topicID, "t"),
		metadata.PartitionRecord(topicID, &metadata.Partition{Leader: metadata.NoLeader, Replicas: []int32{1}, ISR: []int32{1}}),
		metadata.MirrorPartitionRecord(topicID, 0, &clusterv1.MirrorPartition{
			Phase: clusterv1.MirrorPhase_MIRROR_PHASE_TRUNCATING, Point: &clusterv1.MirrorPoint{Offset: 3}, Unconfirmed: []int32{1},
		}),
	}, &point.Log{Topic: topicID, End: 5, Stale: true}).Partition(topicID, 0).Mirror()
	if got.GetPoint().GetOffset() != 3 || !slices.Equal(got.GetUnconfirmed(), []int32{7}) {
		t.Errorf("the partition has the state %v", got)
	}
}

func TestAnImportedSourceKeepsTrustingFutureTimestamps(t *testing.T) {
	const name = "log.retention.future.timestamps"
	imported := metadata.KafkaOriginRecord(&metadatav1.KafkaOrigin{})
	chosen := metadata.Resource{Type: metadata.ResourceBroker, Configs: map[string]string{name: "ignore"}}
	for want, records := range map[string][]*metadata.Record{"": nil, "trust": {imported}, "ignore": {imported, chosen.Record()}} {
		if got := seedWith(t, records).Config(metadata.ResourceBroker, "")[name]; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestARegistryThatThePointLacksSkipsItsIDs(t *testing.T) {
	level := metadata.FeatureRecord(metadata.MirrorVersion, metadata.LevelStandby)
	restored := metadata.RestoreOriginRecord(&metadatav1.RestoreOrigin{ClusterId: "first"})
	deleted := (&metadata.RetiredTopic{ID: topicID, Name: metadata.SchemaRegistryTopic, LeaderEpoch: metadata.RegistryEpochRange}).Record()
	unfinished := metadata.PartitionRecord(topicID, &metadata.Partition{
		Leader: metadata.NoLeader, LeaderEpoch: 3 * metadata.RegistryEpochRange, Replicas: []int32{1}, ISR: []int32{1}, Restoring: true,
	})
	for name, c := range map[string]struct {
		records []*metadata.Record
		million int32
	}{
		"a new source":                     {[]*metadata.Record{level}, 1},
		"a restored source":                {[]*metadata.Record{level, restored}, 2},
		"a restored source and a deletion": {[]*metadata.Record{level, restored, deleted}, 3},
		"an unfinished restore":            {[]*metadata.Record{level, metadata.TopicRecord(topicID, metadata.SchemaRegistryTopic), unfinished}, 4},
	} {
		if got, want := metadata.SchemaIDFloor(seedWith(t, c.records).FirstRegistryEpoch()), c.million*metadata.SchemaIDRange; got != want {
			t.Errorf("after %s, IDs start above %d, want %d", name, got, want)
		}
	}
}

func TestARestoredRegistrySkipsItsReservedIDs(t *testing.T) {
	seed := seedWith(t, []*metadata.Record{
		metadata.TopicRecord(topicID, metadata.SchemaRegistryTopic),
		metadata.PartitionRecord(topicID, &metadata.Partition{Leader: metadata.NoLeader, Replicas: []int32{1}, ISR: []int32{1}}),
		(&metadata.RetiredTopic{ID: metadata.ID{9}, Name: metadata.SchemaRegistryTopic, LeaderEpoch: 5 * metadata.RegistryEpochRange}).Record(),
	}, &point.Log{Topic: topicID})
	if got := metadata.SchemaIDFloor(seed.Partition(topicID, 0).LeaderEpoch); got != 6*metadata.SchemaIDRange {
		t.Errorf("IDs start above %d, want 6000000", got)
	}
}

func TestALaterRestoreStartsAtAHigherLeaderEpoch(t *testing.T) {
	image, _ := metadata.Empty().Apply(1, []*metadata.Record{
		metadata.TopicRecord(topicID, "t"),
		metadata.PartitionRecord(topicID, &metadata.Partition{Leader: metadata.NoLeader, Replicas: []int32{1}, ISR: []int32{1}}),
	})
	var previous int32
	for _, age := range []int64{0, 60, 86400, math.MaxInt64} {
		from := &Point{
			name: metadata.BackupPoint{Cluster: "source", ID: 1}, index: &point.Index{Logs: []*point.Log{{Topic: topicID}}},
			image: image, log: slog.New(slog.DiscardHandler), age: age,
		}
		seed, err := from.Seed([]*clusterv1.RestoreOffer_Broker{{Id: 1}})
		if err != nil {
			t.Fatal(err)
		}
		epoch := seed.Partition(topicID, 0).LeaderEpoch
		if epoch <= previous || epoch > math.MaxInt32/2 {
			t.Errorf("after %d seconds, the epoch is %d; the earlier restore had %d", age, epoch, previous)
		}
		previous = epoch
	}
}
