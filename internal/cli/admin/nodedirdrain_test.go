package admin

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

func TestDirWork(t *testing.T) {
	with := func(size int64, future bool) kadm.DescribedLogDir {
		return kadm.DescribedLogDir{Topics: kadm.DescribedLogDirTopics{"t": {0: {Topic: "t", Size: size, IsFuture: future}}}}
	}
	empty, offline := kadm.DescribedLogDir{}, kadm.DescribedLogDir{Err: kerr.KafkaStorageError}
	for _, c := range []struct {
		name           string
		drained, other kadm.DescribedLogDir
		isr            []int32
		partitions     int32
		bytes          int64
		reasons        int
	}{
		{"moving", with(100, false), with(30, true), []int32{1, 2}, 1, 70, 0},
		{"moved", empty, with(100, false), []int32{2}, 0, 0, 0},
		{"the log is not open yet", empty, empty, []int32{2}, 1, 0, 0},
		{"the replica is in another, offline directory", empty, offline, []int32{2}, 0, 0, 0},
		{"offline", offline, empty, []int32{2}, 1, 0, 0},
		{"offline and copying", offline, with(30, false), []int32{2}, 1, 0, 0},
		{"offline and copied", offline, with(100, false), []int32{1, 2}, 0, 0, 0},
		{"both are offline", offline, offline, []int32{2}, 1, 0, 1},
	} {
		c.drained.Dir, c.other.Dir = "/a", "/b"
		replicas := []*adminv1.ListNeededLogsResponse_Replica{{Topic: "t", InSync: slices.Contains(c.isr, 1)}}
		work := dirWork(nodeDir{1, "/a"}, kadm.DescribedLogDirs{"/a": c.drained, "/b": c.other}, replicas, false)
		if work.GetPartitions() != c.partitions || work.GetBytes() != c.bytes || len(work.GetWaiting()) != c.reasons {
			t.Errorf("%s: got %v", c.name, work)
		}
	}
}

func TestTheDrainOfAForgottenDirectoryWaitsForTheCopies(t *testing.T) {
	dirs := kadm.DescribedLogDirs{"/b": {Dir: "/b", Topics: kadm.DescribedLogDirTopics{"t": {0: {Topic: "t"}}}}}
	for inSync, want := range map[bool]int32{false: 1, true: 0} {
		replicas := []*adminv1.ListNeededLogsResponse_Replica{{Topic: "t", InSync: inSync}}
		if got := dirWork(nodeDir{1, "/a"}, dirs, replicas, true).GetPartitions(); got != want {
			t.Errorf("in sync: %t; %d partitions remain, want %d", inSync, got, want)
		}
	}
}
