package state

import (
	"fmt"
	"math"
	"testing"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/metadata"
)

func TestLostIDsAreSkipped(t *testing.T) {
	for _, c := range []struct{ lastID, losses, want int32 }{
		{5, 0, 6},
		{5, 1, 1_000_001},
		{999_999, 1, 2_000_001},
		{5_000_005, 1, 6_000_001},
		{5_000_005, 6, 6_000_001}, // the metadata has reserved the range
		{5_000_005, 7, 7_000_001}, // the second loss may include the first skip
		{math.MaxInt32 - 10, 1, math.MaxInt32 - 9},
	} {
		log := []coordinator.Record{Key{Kind: KindCounter}.record(counterValue{LastID: c.lastID})}
		// register loads the log, as a new leader does, and returns the ID of a new schema.
		register := func(losses int32) int32 {
			s, err := Replay(log, losses*metadata.SchemaIDRange, "")
			if err != nil {
				t.Fatal(err)
			}
			name := fmt.Sprint("F", len(log))
			records := registration(t, s, name, `{"type":"fixed","size":1,"name":"`+name+`"}`)
			next, err := s.Apply(records...)
			if err != nil {
				t.Fatal(err)
			}
			if s.MaxID() != next.lastID-1 {
				t.Errorf("%+v: a copy reserves the IDs up to %d, but the next is %d", c, s.MaxID(), next.lastID)
			}
			log = append(log, records...)
			return next.lastID
		}
		if first, second := register(c.losses), register(c.losses); first != c.want || second != first+1 {
			t.Errorf("%+v: the new IDs are %d and %d", c, first, second)
		}
		want := min(int64(c.want)+metadata.SchemaIDRange/2, metadata.MaxSchemaIDFloor)
		if got := register(c.losses + 1); int64(got) <= want {
			t.Errorf("%+v: after a further loss, the new ID is %d, want one above %d", c, got, want)
		}
	}
}

func TestLostIDsBesideAnotherRegistryAreSkipped(t *testing.T) {
	s := &State{idFloor: metadata.SchemaIDRange}
	if got := s.Floor(5_100_000); got != 6_000_000 {
		t.Errorf("the floor is %d, want 6000000", got)
	}
}

func TestRestoresOfOneBackupStartAtDifferentIDs(t *testing.T) {
	s := &State{idFloor: metadata.SchemaIDRange}
	pair := Pair{Cluster: "b", Source: "a"}
	for name, beside := range map[string]func(int32) int32{
		"alone":         func(floor int32) int32 { return floor },
		"with a source": func(floor int32) int32 { return s.FloorBeside(pair, floor) },
	} {
		starts := map[int32]bool{}
		for i := range 50 {
			cluster := fmt.Sprint("cluster", i)
			floor := FloorAfterRestore(cluster, s.Floor(0), beside)
			if starts[floor] || floor < s.Floor(0) || floor+lossRoom >= 2*metadata.SchemaIDRange || beside(floor) != floor {
				t.Errorf("%s, %s starts at %d", name, cluster, floor)
			}
			if next := FloorAfterRestore(cluster, floor+1, beside); next != floor+1 {
				t.Errorf("%s, %s skips from %d to %d", name, cluster, floor+1, next)
			}
			starts[floor] = true
		}
	}
}

func TestALostGUIDReturnsOnlyWithTheSameReferencedSchemas(t *testing.T) {
	// guid registers a fixed type of some size, and an array of it, in an empty registry whose IDs start above a floor.
	guid := func(floor int32, size int) string {
		s := &State{lastID: floor}
		s, err := s.Apply(registration(t, s, "f", fmt.Sprintf(`{"type":"fixed","name":"F","size":%d}`, size))...)
		if err != nil {
			t.Fatal(err)
		}
		array := Content{Text: `{"type":"array","items":"F"}`, References: []Reference{{Name: "F", Subject: "f", Version: 1}}}
		r, err := s.Prepare(t.Context(), &Submission{Subject: "array", Content: array})
		if err != nil {
			t.Fatal(err)
		}
		_, stored, _, err := r.Commit(s, 5)
		if err != nil {
			t.Fatal(err)
		}
		return stored.GUID
	}
	const afterALoss = metadata.SchemaIDRange
	for _, floor := range []int32{2 * afterALoss, lowerRangeStart, upperRangeStart, idCycle + lowerRangeStart} {
		if guid(floor, 2) == guid(0, 1) || guid(floor, 2) == guid(afterALoss, 1) {
			t.Errorf("above ID %d, a lost GUID has another meaning", floor)
		}
		if guid(floor, 1) != guid(afterALoss, 1) {
			t.Errorf("above ID %d, one meaning has two GUIDs", floor)
		}
	}
	if guid(idCycle, 1) != guid(0, 1) {
		t.Error("after a copy, the GUID is not Confluent's")
	}
}
