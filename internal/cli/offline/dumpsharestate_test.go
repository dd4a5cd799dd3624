package offline

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/chronik-stream/chronik/internal/coordinator/sharestate"
	"github.com/chronik-stream/chronik/internal/coordinator/sharestate/delivery"
	"github.com/chronik-stream/chronik/internal/record"
)

func TestDumpShareState(t *testing.T) {
	t.Chdir(t.TempDir())
	s := sharestate.State{
		Fence:    sharestate.Fence{StateEpoch: 2, LeaderEpoch: 3},
		Snapshot: delivery.Snapshot{StartOffset: 4, Batches: []delivery.Batch{{First: 4, Last: 6, State: delivery.Archiving, Deliveries: 5}}},
	}
	r := s.Record(sharestate.Key{Group: "jobs", Partition: 1})
	b := record.NewBuilder()
	b.Add(second, r.Key, r.Value)
	b.Add(second, r.Key, nil)
	segment := filepath.Join("__share_group_state-3", "00000000000000000000.log")
	write(t, segment, build(t, b))

	const key = " timestamp=2025-11-24T16:00:00.000Z group=jobs topicId=AAAAAAAAAAAAAAAAAAAAAA partition=1"
	want := "    share-snapshot offset=0" + key + " stateEpoch=2 leaderEpoch=3 startOffset=4 batches=[4-6:archiving:5]\n" +
		"    share-snapshot-deleted offset=1" + key + "\n"
	for _, args := range [][]string{{"dump-log", filepath.Dir(segment)}, {"dump-log", segment, "--share-state"}} {
		_, out, _ := run(args...)
		_, records, _ := strings.Cut(out, "timestampType=CreateTime\n")
		if diff := cmp.Diff(want, records); diff != "" {
			t.Errorf("%v: %s", args, diff)
		}
	}
	if code, _, _ := run("dump-log", segment, "--share-state", "--offsets"); code == 0 {
		t.Error("two decoders were accepted")
	}
}
