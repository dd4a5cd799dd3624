package kafkadata

import (
	"testing"

	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/record"
)

func TestEpochsOfAnEarlierClusterBlock(t *testing.T) {
	const ahead = "records of leader epoch 40, but Kafka's metadata is at epoch 2"
	for name, c := range map[string]struct {
		replicas, epochs []int32
		saved            string // Kafka's checkpoint, after its version
		want             []string
	}{
		"the next epoch":          {[]int32{1, 2}, []int32{3, 3}, "1\n3 0\n", nil},
		"a follower":              {[]int32{1, 2}, []int32{40, 40}, "1\n40 0\n", []string{ahead}},
		"a leader":                {[]int32{1}, []int32{40, 40}, "1\n2 4\n", []string{ahead}},
		"later records":           {[]int32{1, 2}, []int32{40, 40, 2}, "1\n2 4\n", []string{"epoch 2 follows 40"}},
		"the last batch":          {[]int32{1, 2}, []int32{1, 40}, "1\n1 0\n", []string{ahead}},
		"a sole replica's batch":  {[]int32{1}, []int32{1, 40}, "1\n1 0\n", nil},
		"a log of another broker": {[]int32{2}, []int32{40, 40}, "1\n40 0\n", nil},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.metadataSegment(2, kraft.Partition{TopicID: ordersID, Replicas: c.replicas, LeaderEpoch: 2})
			var all []record.Batch
			for i, epoch := range c.epochs {
				all = append(all, batch(int64(2*i), inEpoch(epoch)))
			}
			f.segment(0, all...)
			f.write("orders-0/leader-epoch-checkpoint", "0\n"+c.saved)
			p := f.check(Quick)
			f.wantBlocking(p, c.want...)
			if c.want != nil {
				f.wantError(p.Findings.Err(), "copy the topic with MirrorMaker")
			}
		})
	}
}

func TestCheckDuringElections(t *testing.T) {
	f := newFixture(t)
	f.segment(0, batch(0, inEpoch(9)), batch(2, inEpoch(9)))
	running := racingFS{f.fs, map[string]func(){f.path(ordersFile(0, logSuffix)): func() {
		f.metadataSegment(2, kraft.Partition{TopicID: ordersID, Replicas: []int32{1, 2}, LeaderEpoch: 9})
	}}}
	f.ok(must(Check(f.Context(), running, Options{Dirs: f.dirs, NodeID: 1})).Findings.Err())
}

func TestOutdatedMetadataIsNamedAsACauseAfterACrash(t *testing.T) {
	f := newFixture(t)
	f.segment(0, batch(0, inEpoch(9)), batch(2, inEpoch(9)))
	f.killed(0)
	f.wantError(f.check(Quick).Findings.Err(), "run Kafka until this node has caught up")
}
