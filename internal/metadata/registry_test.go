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
