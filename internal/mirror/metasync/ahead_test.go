package metasync

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	mirrorv1 "github.com/chronik-stream/chronik/proto/mirror/v1"
)

const purgedNote = "OFFSETS_AHEAD in: records that groups have consumed"

// holdOffsets processes a second record, whose result is not copied. The stored offset remains 1.
func (p *pipeline) holdOffsets() {
	p.groups = []*mirrorv1.ListResponse_Group{{Id: []byte("g"), Topics: []string{"in"}}}
	p.copyOutputUpTo(1)
	p.process()
}

// purgeInput deletes the records of "in" below an offset.
func (p *pipeline) purgeInput(start int64) {
	_, err := p.admin.DeleteRecords(p.t.Context(), kadm.Offsets{"in": {0: {Topic: "in", At: start}}})
	p.must(err)
	in, status := p.image().TopicByName("in").ID, p.status
	p.status = func(s *mirrorv1.PartitionStatus) {
		status(s)
		if metadata.ID(s.GetTopicId()) == in {
			s.LogStart = start
		}
	}
	if start > 1 {
		p.groups[0].Expired = []*mirrorv1.Offset{{TopicId: in[:], Offset: 1}}
	}
}

func (p *pipeline) loseCoordinator() {
	on(p.rig, func(req *kmsg.ListGroupsRequest) kmsg.Response {
		return &kmsg.ListGroupsResponse{Version: req.Version, ErrorCode: kerr.UnknownServerError.Code}
	})
}

func TestInputThatIsDeletedWhileOffsetsWaitIsNoted(t *testing.T) {
	onPipeline(t, func(p *pipeline) {
		p.holdOffsets()
		p.purgeInput(1)
		p.wantNoNote(p.passes(), purgedNote)
		p.electController()
		p.purgeInput(2)
		p.wantNote(p.pass(), purgedNote)
		p.change(clusterv1.ChangeMirror_ACTION_PAUSE)
		p.electController()
		p.wantNote(p.pass(), purgedNote)
		p.change(clusterv1.ChangeMirror_ACTION_RESUME)
		p.copyOutputUpTo(2)
		p.want(p.pass(), "")
	})
}

func TestInputThatANewGroupDeletesIsNotedBeyondTheFailover(t *testing.T) {
	onPipeline(t, func(p *pipeline) {
		p.holdOffsets()
		p.purgeInput(1)
		p.commit("new", "in", 1)
		p.wantNote(p.pass(), purgedNote)
		p.change(clusterv1.ChangeMirror_ACTION_FAILOVER)
		p.electController()
		p.wantNote(p.pass(), purgedNote)
		p.selectTopics("other", "")
		p.wantNote(p.pass(), purgedNote)
		p.selectTopics(".*", "in")
		p.wantNoNote(p.pass(), purgedNote)
	})
}

func TestNotesOutlastTheSourcesCoordinator(t *testing.T) {
	onPipeline(t, func(p *pipeline) {
		p.failure = &mirrorv1.CopyResponse_Failure{Message: []byte("in use"), Skipped: true}
		p.pass()
		p.holdOffsets()
		p.purgeInput(2)
		p.pass()
		p.loseCoordinator()
		notes := p.passes()
		p.wantNote(notes, purgedNote)
		p.wantNote(notes, "OFFSETS_HELD out")
		p.copyOutputUpTo(2)
		p.wantNote(p.passes(), "GROUP_SKIPPED g: in use")
	})
}

func TestInputThatIsDeletedWhileItsGroupIsUnreadableIsNoted(t *testing.T) {
	onPipeline(t, func(p *pipeline) {
		p.holdOffsets()
		p.loseCoordinator()
		p.purgeInput(1)
		p.wantNoNote(p.passes(), purgedNote)
		p.purgeInput(2)
		p.wantNote(p.passes(), purgedNote)
	})
}

func TestAGroupThatMovesWhileOffsetsWaitIsNoted(t *testing.T) {
	onPipeline(t, func(p *pipeline) {
		p.holdOffsets()
		p.groups[0].Moved = true
		p.wantNote(p.passes(), "GROUP_SKIPPED g: "+errKept.Error())
	})
}

func TestAPromotionNotesTheTopicsThatItsOffsetsOvertake(t *testing.T) {
	onPipeline(t, func(p *pipeline) {
		const ahead = "OFFSETS_AHEAD out: the offsets of groups have not waited for this topic, because a promotion"
		p.holdOffsets()
		p.pass()
		p.process()
		p.change(promote, "in")
		p.wantNote(p.passes(), ahead)
		p.want(p.state("in"), statePromoted.String())
		p.copyOutputUpTo(2) // enough only for the checkpoint that was held
		p.wantNote(p.passes(), ahead)
		p.copyOutputUpTo(3)
		p.want(p.passes(), "")
	})
}

func TestATopicThatAClosedMirrorLacksIsNotedWithoutTheSource(t *testing.T) {
	onPipeline(t, func(p *pipeline) {
		p.change(promote)
		_, err := p.admin.CreateTopic(p.t.Context(), 1, 1, nil, "late")
		p.must(err)
		p.wantNote(p.pass(), "NOT_COPIED late")
		p.change(clusterv1.ChangeMirror_ACTION_PAUSE)
		p.wantNote(p.pass(), "NOT_COPIED late")
	})
}

func TestOffsetsAreNotCopiedUnlessTheExemptionIsStored(t *testing.T) {
	onPipeline(t, func(p *pipeline) {
		p.process()
		p.output = func(s *mirrorv1.PartitionStatus) { s.SyncedMs = 0 }
		p.apply(controllerRecord(2))
		p.wantNote(p.pass(), "the controller has changed")
		p.want(p.copied(), "")
	})
}

func TestNotesAreNotStoredBeforeTheUpgrade(t *testing.T) {
	onPipeline(t, func(p *pipeline) {
		p.apply(metadata.FeatureRecord(metadata.MirrorVersion, 1))
		p.holdOffsets()
		p.purgeInput(2)
		p.wantNote(p.pass(), purgedNote)
		p.want(p.image().TopicByName("in").Mirror.GetOffsetsAhead() == nil, "true")

		p.apply(metadata.FeatureRecord(metadata.MirrorVersion, metadata.LevelStandby))
		p.pass()
		p.want(p.image().TopicByName("in").Mirror.GetOffsetsAhead().GetPurged(), "true")
	})
}
