package replication

import (
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage"
	replicav1 "github.com/chronik-stream/chronik/proto/replica/v1"
)

func TestPlausible(t *testing.T) {
	type headers []struct {
		base  int64
		epoch int32
	}
	for name, c := range map[string]struct {
		headers headers
		sparse  bool
		want    int
	}{
		"contiguous":              {headers{{10, 1}, {11, 1}, {12, 2}}, false, 3},
		"raised last offset":      {headers{{10, 1}, {27, 1}}, false, 1},
		"compacted":               {headers{{10, 1}, {27, 1}}, true, 2},
		"confirmed gap":           {headers{{20, 1}, {21, 1}}, false, 2},
		"raised offset":           {headers{{10, 1}, {27, 1}, {12, 1}}, true, 1},
		"lowered offset":          {headers{{10, 1}, {3, 1}}, true, 1},
		"beyond the leader's end": {headers{{138, 1}}, true, 0},
		"raised epoch":            {headers{{10, 1}, {11, 3}, {12, 1}}, false, 1},
		"lowered epoch":           {headers{{10, 1}, {11, 1}, {12, 0}}, false, 2},
		"future epoch":            {headers{{10, 9}}, false, 0},
	} {
		var batches []record.Batch
		for _, h := range c.headers {
			build := record.NewBuilder()
			build.BaseOffset, build.LeaderEpoch = h.base, h.epoch
			build.Add(1, nil, nil)
			b, err := build.Build()
			if err != nil {
				t.Fatal(err)
			}
			batches = append(batches, b)
		}
		q := &replicav1.Records_Partition{Asked: 10, End: 100, LeaderEpoch: 5, Sparse: c.sparse}
		got, err := plausible(batches, q, false, false)
		if len(got) != c.want || (err == nil) != (c.want == len(batches)) {
			t.Errorf("%s: accepted %d batches, want %d: %v", name, len(got), c.want, err)
		}
	}
}

func TestRecopyKeepsTheMinimumISR(t *testing.T) {
	threeBrokers(t, func(t *testing.T, b *brokers) {
		id := b.topic("orders", map[string]string{"min.insync.replicas": "2"})
		b.acked(id, "orders", "a")
		recopies := func() float64 {
			b.partition(2, "orders").Recopy(storage.ErrCorrupt)
			time.Sleep(5 * time.Second)
			return b.metric(2, "chronik_replica_logs_renewed_total")
		}
		disk := b.kill(3)
		b.acked(id, "orders", "b")
		if recopies() > 0 {
			t.Error("one of the last two in-sync replicas discarded its log")
		}
		b.start(3, disk)
		b.untilInSync(id)
		if recopies() != 1 {
			t.Error("one of three in-sync replicas did not copy its log")
		}
		b.untilInSync(id)
		b.equal("orders", "a", "b")
	})
}
