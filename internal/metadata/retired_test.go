package metadata_test

import (
	"bytes"
	"encoding/binary"
	"testing"

	"github.com/chronik-stream/chronik/internal/metadata"
	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"
)

func topicRemoved(id metadata.ID) *metadata.Record {
	return &metadata.Record{Kind: &metadatav1.Record_TopicRemoved{TopicRemoved: &metadatav1.TopicRemoved{Id: id[:]}}}
}

func TestADeletedTopicIsRememberedFromLevelStandbyOn(t *testing.T) {
	id := metadata.ID{7}
	partition := func(index, leaderEpoch, partitionEpoch int32) *metadata.Record {
		return metadata.PartitionRecord(id, &metadata.Partition{
			Index: index, Leader: metadata.NoLeader, LeaderEpoch: leaderEpoch, PartitionEpoch: partitionEpoch,
			Replicas: []int32{1}, Directories: make([]metadata.ID, 1),
		})
	}
	life := []*metadata.Record{
		metadata.TopicRecord(id, "orders"), partition(0, 3, 9), partition(1, 5, 6),
		metadata.TierRecord(id, 0, metadata.TierPointer{Version: 4}), topicRemoved(id),
	}
	img, _ := metadata.Empty().Apply(1, append([]*metadata.Record{metadata.FeatureRecord(metadata.MirrorVersion, 1)}, life...))
	if r := img.Retired(id); r != nil {
		t.Errorf("at level 1, the image has %+v, which release 0.4.0 cannot read", r)
	}

	img, _ = img.Apply(2, append([]*metadata.Record{metadata.FeatureRecord(metadata.MirrorVersion, metadata.LevelStandby)}, life...))
	var snapshot bytes.Buffer
	if err := metadata.WriteSnapshot(&snapshot, img); err != nil {
		t.Fatal(err)
	}
	read, err := metadata.ReadSnapshot(&snapshot)
	if err != nil {
		t.Fatal(err)
	}
	want := metadata.RetiredTopic{ID: id, Name: "orders", Partitions: 2, LeaderEpoch: 5, PartitionEpoch: 9, TierVersion: 4}
	if got := read.Retired(id); got == nil || *got != want {
		t.Errorf("the snapshot has %+v, want %+v", got, want)
	}
}

func TestTheOldestDeletedTopicsAreForgotten(t *testing.T) {
	idOf := func(n int) (id metadata.ID) {
		binary.BigEndian.PutUint32(id[:], uint32(n))
		return id
	}
	var records []*metadata.Record
	for n := range metadata.MaxRetired + 1 {
		records = append(records, (&metadata.RetiredTopic{ID: idOf(n), Name: "t"}).Record())
	}
	before, _ := metadata.Empty().Apply(1, records[:metadata.MaxRetired])
	after, _ := before.Apply(2, records[metadata.MaxRetired:])
	if before.Retired(idOf(0)) == nil || before.Retired(idOf(metadata.MaxRetired)) != nil {
		t.Error("a later entry has changed the earlier image")
	}
	if after.Retired(idOf(0)) != nil || after.Retired(idOf(1)) == nil || after.Retired(idOf(metadata.MaxRetired)) == nil {
		t.Error("the image does not have exactly the newest topics")
	}
	direct, _ := metadata.Empty().Apply(2, records[1:])
	if after.Digest() != direct.Digest() {
		t.Error("a forgotten topic remains in the digest")
	}
}
