package metadata

import (
	"testing"

	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"
)

func TestARegistryThatMayHaveExistedBeforeSkipsItsIDs(t *testing.T) {
	formed := func(generation uint64) *Record {
		return &Record{Kind: &metadatav1.Record_ClusterFormed{ClusterFormed: &metadatav1.ClusterFormed{ClusterId: "c", Generation: generation}}}
	}
	for name, c := range map[string]struct {
		records []*Record
		floor   int32
	}{
		"new":       {[]*Record{formed(1)}, 0},
		"recovered": {[]*Record{formed(1), formed(2)}, SchemaIDRange},
		"restored":  {[]*Record{formed(1), RestoreOriginRecord(&metadatav1.RestoreOrigin{ClusterId: "source"})}, SchemaIDRange},
	} {
		img, _ := Empty().Apply(1, c.records)
		if got := SchemaIDFloor(img.FirstRegistryEpoch()); got != c.floor {
			t.Errorf("a %s cluster assigns IDs above %d, want %d", name, got, c.floor)
		}
	}
}

func TestTheRegistrysDeletedTopicOutlastsOtherDeletedTopics(t *testing.T) {
	other := (&RetiredTopic{ID: ID{2}, Name: "t"}).Record()
	records := []*Record{other, (&RetiredTopic{ID: ID{1}, Name: SchemaRegistryTopic}).Record()}
	for range MaxRetired + 1 {
		records = append(records, other)
	}
	img, _ := Empty().Apply(1, records)
	if got := SchemaIDFloor(img.FirstRegistryEpoch()); got != SchemaIDRange || len(img.retired) != MaxRetired {
		t.Errorf("with %d deleted topics, IDs start above %d, want %d", len(img.retired), got, SchemaIDRange)
	}
	if direct, _ := Empty().Apply(1, records[1:MaxRetired+1]); img.Digest() != direct.Digest() {
		t.Error("a forgotten topic remains in the digest")
	}
}
