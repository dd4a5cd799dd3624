package copier

import (
	"syscall"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/chronik-stream/chronik/internal/metadata"
	mirrorv1 "github.com/chronik-stream/chronik/proto/mirror/v1"
)

// deferring runs a test with a copy of the offsets 0 to 5, which the source has deleted.
func deferring(t *testing.T, test func(b *broker)) {
	t.Helper()
	mirroring(t, func(_ *testing.T, b *broker) {
		m := proto.CloneOf(b.Image().Mirror(mirrorName))
		m.Groups = []string{".*"}
		b.publish(metadata.FeatureRecord(metadata.MirrorVersion, metadata.LevelStandby), metadata.MirrorRecord(m))
		pass(time.Second)
		b.source.change(func(s *sourceState) { s.expire(6) })
		b.wantStart(0, 6)
		test(b)
	})
}

func (b *broker) wantStart(start, deferred int64) {
	b.t.Helper()
	pass(longestRetry + time.Second)
	if s := b.status(0); s.GetLogStart() != start || s.GetDeferredStart() != deferred {
		b.t.Errorf("the status is %v, want log start %d and deferred start %d", s, start, deferred)
	}
}

func (b *broker) allowStart(offset int64, leaderEpoch int32) {
	b.manager.FollowStarts(&mirrorv1.FollowStartsRequest{Partitions: []*mirrorv1.FollowStartsRequest_Partition{
		{TopicId: topicID[:], LeaderEpoch: leaderEpoch, LogStart: offset},
	}})
}

func TestTheLogStartWaitsForTheController(t *testing.T) {
	deferring(t, func(b *broker) {
		epoch := b.state().LeaderEpoch
		b.allowStart(6, epoch-1)
		b.allowStart(3, epoch)
		b.wantStart(3, 6)
		b.source.produce(0, 3)
		b.allowStart(9, epoch)
		b.wantStart(6, 0)
	})
}

func TestAPromotionEndsTheWaitOfTheLogStart(t *testing.T) {
	deferring(t, func(b *broker) {
		b.change(promote)
		b.wantStart(6, 0)
	})
}

func TestAFullDiskEndsTheWaitOfTheLogStart(t *testing.T) {
	deferring(t, func(b *broker) {
		r, err := b.replicas.ByID(topicID, 0)
		b.must(err)
		r.LocalLog().Directory().LimitCopies(0, 1<<20, syscall.ENOSPC)
		b.wantStart(6, 0)
	})
}

func TestStalledFollowersEndTheWaitOfTheLogStart(t *testing.T) {
	deferring(t, func(b *broker) {
		b.publish(metadata.ConfigRecord(topicName, map[string]string{"min.insync.replicas": "2"}))
		b.elect(1, 1)
		b.wantStart(0, 6)
		b.source.produceLarge(0, 5, 4<<20)
		b.wantStart(6, 0)
	})
}
