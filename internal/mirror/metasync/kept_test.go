package metasync

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

func TestTheTailOfAnEarlierEpochCountsAsLateWrites(t *testing.T) {
	onRig(t, &clusterv1.Mirror{}, func(r *rig) {
		r.produce("a", 3)
		r.must(r.source.MoveTopicPartition("a", 0, 0))
		r.must(r.source.MoveTopicPartition("a", 0, 0))
		r.pass()
		r.failOverAt("a", &clusterv1.MirrorPoint{Offset: 3, LeaderEpoch: 1})
		on(r, func(req *kmsg.OffsetForLeaderEpochRequest) kmsg.Response {
			return logEndResponse(req, epochEnds{{LeaderEpoch: 0, EndOffset: 3}})
		})
		const noted = "LATE_WRITES a: the source has 2 offsets"
		r.epochEnds = map[int32]int64{0: 1}
		r.wantNote(r.pass(), noted)
		r.epochEnds = nil // the local leader is unreachable
		r.wantNote(r.pass(), noted)
	}, kfake.SeedTopics(1, "a"))
}
