package admin

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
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
		topics := kadm.TopicDetails{"t": {Partitions: kadm.PartitionDetails{0: {Topic: "t", Leader: 2, Replicas: []int32{1, 2}, ISR: c.isr}}}}
		work := dirWork(nodeDir{1, "/a"}, kadm.DescribedLogDirs{"/a": c.drained, "/b": c.other}, topics)
		if work.GetPartitions() != c.partitions || work.GetBytes() != c.bytes || len(work.GetWaiting()) != c.reasons {
			t.Errorf("%s: got %v", c.name, work)
		}
	}
}
