package metasync

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/protobuf/proto"

	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	mirrorv1 "github.com/chronik-stream/chronik/proto/mirror/v1"
)

const keptNote = "DELETED in: the source has deleted records that groups have consumed, and the copy keeps them"

// deferInput makes the copy of "in" report a log start offset of the source. The stored offset of "g" is 1.
func (p *pipeline) deferInput(start int64) {
	in, status := p.image().TopicByName("in").ID, p.status
	p.status = func(s *mirrorv1.PartitionStatus) {
		status(s)
		if metadata.ID(s.GetTopicId()) == in {
			s.DeferredStart = start
		}
	}
	p.groups = []*mirrorv1.ListResponse_Group{{Id: []byte("g"), Topics: []string{"in"}, Expired: []*mirrorv1.Offset{{TopicId: in[:], Offset: 1}}}}
}

func TestDeletedInputStaysUntilItsResultsAreCopied(t *testing.T) {
	onPipeline(t, func(p *pipeline) {
		p.holdOffsets()
		p.deferInput(2)
		p.wantNote(p.passes(), keptNote)
		p.electController()
		p.wantNote(p.notes(), keptNote)
		p.passes()
		p.want(p.allowedStart, "1")
		retained := func() bool { return p.image().PausedUntil(p.image().TopicByName("in"), time.Hour) > 0 }
		p.want(retained(), "true")
		p.copyOutputUpTo(2)
		p.want(p.pass(), "")
		p.want(p.allowedStart, "2")
		p.want(retained(), "false")
	})
}

func TestWhichGroupsKeepDeletedInput(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*pipeline)
		want   string
	}{
		"an idle group": {func(*pipeline) {}, "5"},
		"a new group":   {func(p *pipeline) { p.commit("new", "in", 5) }, "0"},
		"a group that has moved": {func(p *pipeline) {
			p.commit("g", "in", 5)
			p.groups[0] = &mirrorv1.ListResponse_Group{Id: []byte("g"), Moved: true}
		}, "5"},
		"a group whose results wait for disk space": {func(p *pipeline) {
			p.process()
			p.output = func(s *mirrorv1.PartitionStatus) { s.HighWatermark, s.LastStable, s.NoRoom = 1, 1, true }
		}, "5"},
		"an unreadable group": {(*pipeline).loseCoordinator, "1"},
		"an unreadable group with an offset in another partition": {func(p *pipeline) {
			p.loseCoordinator()
			p.groups[0].Partial = []*mirrorv1.ListResponse_PartialTopic{{TopicId: p.groups[0].GetExpired()[0].GetTopicId()}}
			p.groups[0].Expired = nil
		}, "0"},
		"a group without a coordinator here": {func(p *pipeline) { p.groups = nil }, "0"},
	} {
		t.Run(name, func(t *testing.T) {
			onPipeline(t, func(p *pipeline) {
				p.copyOutputUpTo(1)
				p.produce("out", 1)
				p.deferInput(5)
				c.change(p)
				p.passes()
				p.want(p.allowedStart, c.want)
			})
		})
	}
}

func TestOnlyAFailureToStoreOffsetsKeepsDeletedInput(t *testing.T) {
	onPipeline(t, func(p *pipeline) {
		p.process()
		p.deferInput(2)
		p.failure = &mirrorv1.CopyResponse_Failure{Message: []byte("out of memory")}
		p.wantNote(p.passes(), keptNote)
		p.want(p.allowedStart, "1")
		p.failure = &mirrorv1.CopyResponse_Failure{Message: []byte("in use"), Skipped: true}
		p.wantNoNote(p.pass(), keptNote)
		p.want(p.allowedStart, "2")
	})
}

func TestAnOlderCheckpointDoesNotCoverALaterDeletion(t *testing.T) {
	onPipeline(t, func(p *pipeline) {
		p.holdOffsets()
		p.pass()
		p.process()
		p.deferInput(3)
		p.copyOutputUpTo(2)
		p.pass()
		p.want(p.copied(), `g in-0=2 epoch 7 "note"`)
		p.want(p.allowedStart, "1")
	})
}

func TestDeletedInputStaysWhileTheOffsetsInItsTopicAreUnreadable(t *testing.T) {
	onPipeline(t, func(p *pipeline) {
		p.deferInput(5)
		on(p.rig, func(req *kmsg.OffsetFetchRequest) kmsg.Response {
			failed := kmsg.OffsetFetchResponseGroupTopic{Topic: "in", TopicID: p.image().TopicByName("in").ID}
			failed.Partitions = []kmsg.OffsetFetchResponseGroupTopicPartition{{Offset: -1, ErrorCode: kerr.UnknownServerError.Code}}
			return &kmsg.OffsetFetchResponse{Version: req.Version, Groups: []kmsg.OffsetFetchResponseGroup{
				{Group: "g", Topics: []kmsg.OffsetFetchResponseGroupTopic{failed}},
			}}
		})
		notes := p.passes()
		p.wantNote(notes, "ERROR in: cannot read the offsets")
		p.wantNote(notes, keptNote)
		p.want(p.allowedStart, "1")
	})
}

func TestInputStaysKeptWhileANewLeaderCannotFetch(t *testing.T) {
	onPipeline(t, func(p *pipeline) {
		p.holdOffsets()
		p.deferInput(2)
		p.passes()
		status := p.status
		p.status = func(s *mirrorv1.PartitionStatus) {
			status(s)
			s.DeferredStart, s.FetchedMs = 0, 0
		}
		p.wantNote(p.passes(), keptNote)
	})
}

func TestAPauseOfRetentionCreatesNoTopic(t *testing.T) {
	onPipeline(t, func(p *pipeline) {
		from := &clusterv1.MirrorSourceTopic{Name: "deleted", LeaderEpochs: []int32{0}, RetainUntilMs: new(int64(1))}
		p.command(&clusterv1.Command{Kind: &clusterv1.Command_SyncMirrorTopic{SyncMirrorTopic: &clusterv1.SyncMirrorTopic{Mirror: "m", Topic: from}}})
		p.want(p.image().TopicByName("deleted") == nil, "true")
	})
}

func TestACopyThatLagsCountsAsHoldingTheOffsets(t *testing.T) {
	onPipeline(t, func(p *pipeline) {
		in, out := p.image().TopicByName("in"), p.image().TopicByName("out")
		state := proto.CloneOf(out.Partitions[0].Mirror())
		state.Progress = &clusterv1.MirrorProgress{SyncedMs: 100}
		p.apply(metadata.MirrorPartitionRecord(out.ID, 0, state))
		p.want(p.image().OffsetsHeld(in.ID, 100), "false")
		p.want(p.image().OffsetsHeld(in.ID, 101), "true")
	})
}
