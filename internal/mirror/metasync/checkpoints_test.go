package metasync

import (
	"context"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/protobuf/proto"

	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	mirrorv1 "github.com/chronik-stream/chronik/proto/mirror/v1"
)

// pipeline is an application of group "g" that writes one record to "out" for each record of "in".
type pipeline struct {
	*rig
	processed int64
	// output changes the status of the copy of "out", which has otherwise caught up.
	output func(*mirrorv1.PartitionStatus)
}

func onPipeline(t *testing.T, test func(*pipeline)) {
	t.Helper()
	onRig(t, &clusterv1.Mirror{}, func(r *rig) {
		p := &pipeline{rig: r, output: func(*mirrorv1.PartitionStatus) {}}
		r.status = func(s *mirrorv1.PartitionStatus) {
			s.SyncedMs = 1
			if r.image().TopicByID(metadata.ID(s.GetTopicId())).Name == "out" {
				p.output(s)
			}
		}
		r.produce("in", 10)
		p.process()
		r.want(r.pass(), "")
		r.want(r.copied(), `g in-0=1 epoch 7 "note"`)
		test(p)
	}, kfake.SeedTopics(1, "in", "out"))
}

func (p *pipeline) process() {
	p.processed++
	p.produce("out", 1)
	p.commit("g", "in", p.processed)
}

func (p *pipeline) copyOutputUpTo(end int64) {
	p.output = func(s *mirrorv1.PartitionStatus) { s.HighWatermark, s.LastStable = end, end }
}

func TestOffsetsWaitForTheOutput(t *testing.T) {
	onPipeline(t, func(p *pipeline) {
		p.copyOutputUpTo(1)
		p.process()
		p.pass()
		p.want(p.copied(), "")
		p.process()
		p.wantNote(p.pass(), "OFFSETS_HELD out: the offsets of all groups wait for this topic, because partition 0 is copied only up to offset 1 of 2")
		p.want(p.copied(), "")

		// The copy never catches up, but the offsets follow it.
		p.copyOutputUpTo(2)
		p.process()
		p.want(p.pass(), "")
		p.want(p.copied(), `g in-0=2 epoch 7 "note"`)
		p.copyOutputUpTo(4)
		p.process()
		p.pass()
		p.want(p.copied(), `g in-0=4 epoch 7 "note"`)
	})
}

func TestAFailureToStoreOffsetsLastsUntilTheNextAttempt(t *testing.T) {
	onPipeline(t, func(p *pipeline) {
		const failure = "ERROR g: cannot store the group's offsets: no memory"
		p.failure = &mirrorv1.CopyResponse_Failure{Message: []byte("no memory")}
		p.wantNote(p.pass(), failure)
		p.copyOutputUpTo(1)
		p.process()
		p.wantNote(p.passes(), failure)
		p.failure = nil
		p.copyOutputUpTo(2)
		p.want(p.pass(), "")
	})
}

func TestOffsetsWaitForATopicThatMayBeCopiedFurther(t *testing.T) {
	for want, obstruct := range map[string]func(*pipeline){
		"partition 0 is copied only up to offset 1": func(p *pipeline) {
			p.copyOutputUpTo(1)
			p.change(clusterv1.ChangeMirror_ACTION_PAUSE, "out")
		},
		"its end offsets at the source are unknown: partition 0 ends at offset 2 there, but at 5 here": func(p *pipeline) {
			p.copyOutputUpTo(5)
			p.change(clusterv1.ChangeMirror_ACTION_PAUSE, "out")
		},
		"partition 0 has no available leader": func(p *pipeline) {
			state := &clusterv1.MirrorPartition{Phase: clusterv1.MirrorPhase_MIRROR_PHASE_COPYING, Progress: &clusterv1.MirrorProgress{SyncedMs: 1}}
			p.apply(metadata.MirrorPartitionRecord(p.image().TopicByName("out").ID, 0, state))
			p.output = func(s *mirrorv1.PartitionStatus) { s.TopicId = nil }
		},
		"its end offsets at the source are unknown": func(p *pipeline) {
			on(p.rig, func(req *kmsg.ListOffsetsRequest) kmsg.Response {
				return &kmsg.ListOffsetsResponse{Version: req.Version, Topics: []kmsg.ListOffsetsResponseTopic{
					{Topic: "in", Partitions: []kmsg.ListOffsetsResponseTopicPartition{{Offset: 10}}},
					{Topic: "out", Partitions: []kmsg.ListOffsetsResponseTopicPartition{{ErrorCode: kerr.TopicAuthorizationFailed.Code}}},
				}}
			})
		},
	} {
		t.Run(want, func(t *testing.T) {
			onPipeline(t, func(p *pipeline) {
				p.process()
				obstruct(p)
				p.wantNote(p.passes(), "OFFSETS_HELD out: the offsets of all groups wait for this topic, because "+want)
				p.want(p.copied(), "")
			})
		})
	}
}

func TestOffsetsDoNotWaitForExemptTopics(t *testing.T) {
	for want, exempt := range map[string]func(*pipeline){
		"its first copy had not finished": func(p *pipeline) {
			p.output = func(s *mirrorv1.PartitionStatus) { s.HighWatermark, s.LastStable, s.SyncedMs = 0, 0, 0 }
		},
		"it had stopped": func(p *pipeline) {
			p.copyOutputUpTo(1)
			out := p.image().TopicByName("out")
			origin := proto.CloneOf(out.Mirror)
			origin.State = stateStopped
			p.apply(metadata.MirrorTopicRecord(out.ID, origin))
		},
	} {
		t.Run(want, func(t *testing.T) {
			onPipeline(t, func(p *pipeline) {
				p.process()
				exempt(p)
				ahead := "OFFSETS_AHEAD out: the offsets of groups have not waited for this topic, because " + want
				p.wantNote(p.pass(), ahead)
				p.want(p.copied(), `g in-0=2 epoch 7 "note"`)

				p.change(clusterv1.ChangeMirror_ACTION_PAUSE)
				p.wantNote(p.pass(), ahead)
				p.electController()
				p.wantNote(p.pass(), ahead)

				// The exemption has ended, but the stored offsets are ahead until the topic has reached them.
				p.change(clusterv1.ChangeMirror_ACTION_RESUME)
				p.output = func(s *mirrorv1.PartitionStatus) { s.SyncedMs = 0 }
				p.pass()
				p.copyOutputUpTo(1)
				p.wantNote(p.passes(), "OFFSETS_AHEAD out")
				p.electController()
				p.wantNote(p.passes(), "OFFSETS_AHEAD out")
				p.copyOutputUpTo(2)
				p.want(p.pass(), "")
			})
		})
	}
}

func TestOffsetsWaitForAnOpenTransactionOfAnyAge(t *testing.T) {
	onPipeline(t, func(p *pipeline) {
		p.output = func(s *mirrorv1.PartitionStatus) { s.LastStable = 1 }
		p.process()
		const held = "because partition 0 has an open transaction at offset 1"
		p.wantNote(p.passes(), held)
		time.Sleep(time.Minute)
		p.wantNote(p.passes(), held)
		p.want(p.copied(), "")
		p.change(clusterv1.ChangeMirror_ACTION_PAUSE)
		p.wantNote(p.pass(), held)
		p.change(clusterv1.ChangeMirror_ACTION_RESUME)

		// The transaction has ended, and a later one is open.
		p.process()
		p.output = func(s *mirrorv1.PartitionStatus) { s.LastStable = 2 }
		p.want(p.pass(), "")
		p.want(p.copied(), `g in-0=2 epoch 7 "note"`)
	})
}

func TestOffsetsWaitForATopicThatIsCreatedDuringThePass(t *testing.T) {
	onPipeline(t, func(p *pipeline) {
		p.process()
		on(p.rig, func(*kmsg.ListGroupsRequest) kmsg.Response {
			p.source.SleepControl(func() {
				_, _ = p.admin.CreateTopic(p.t.Context(), 1, 1, nil, "new") // a later pass finds it created
			})
			return nil
		})
		p.pass()
		p.want(p.copied(), "")
		p.pass()
		p.want(p.copied(), `g in-0=2 epoch 7 "note"`)
	})
}

func TestHeldOffsetsDoNotReplaceTheFinalOnesOfAPromotion(t *testing.T) {
	onPipeline(t, func(p *pipeline) {
		p.copyOutputUpTo(1)
		p.process()
		p.pass()
		p.process()
		p.change(promote, "in")
		p.failure = &mirrorv1.CopyResponse_Failure{Message: []byte("timed out")} // the coordinator may have stored them
		p.passes()
		p.want(p.copied(), `g in-0=3 epoch 7 "note"`)
		p.copyOutputUpTo(2)
		p.pass()
		p.want(p.copied(), `g in-0=3 epoch 7 "note"`)
	})
}

func TestOffsetsFromBeforeAFailbackAreNeverStored(t *testing.T) {
	onPipeline(t, func(p *pipeline) {
		p.copyOutputUpTo(1)
		p.process()
		p.pass() // the checkpoint with offset 2 waits
		p.change(clusterv1.ChangeMirror_ACTION_FAILOVER, "out")
		out := p.image().TopicByName("out")
		p.command(&clusterv1.Command{Kind: &clusterv1.Command_ReportMirror{ReportMirror: &clusterv1.ReportMirror{
			BrokerId: 1, Partitions: []*clusterv1.ReportMirror_Partition{{
				TopicId: out.ID[:], LeaderEpoch: out.Partitions[0].LeaderEpoch,
				Request: &clusterv1.ReportMirror_Partition_Sealed{Sealed: &clusterv1.MirrorPoint{Offset: 1}},
			}},
		}}})
		p.command(&clusterv1.Command{Kind: &clusterv1.Command_ReverseMirrorTopic{ReverseMirrorTopic: &clusterv1.ReverseMirrorTopic{
			Mirror: "m", TopicId: out.ID[:], SourceTopicId: out.Mirror.GetSourceTopicId(),
		}}})

		// Other records now have the offsets of the discarded results, and the copy lags again.
		p.produce("out", 1)
		p.commit("g", "in", 1)
		p.copyOutputUpTo(2)
		p.pass()
		p.want(p.copied(), "")
	})
}

func TestTheOffsetsOfADrillAreNotedUntilTheyAreReplaced(t *testing.T) {
	onPipeline(t, func(p *pipeline) {
		p.change(clusterv1.ChangeMirror_ACTION_FAILOVER, "out")
		p.wantNoNote(p.pass(), "OFFSETS_AHEAD")
		p.change(clusterv1.ChangeMirror_ACTION_PAUSE)
		out := p.image().TopicByName("out")
		p.command(&clusterv1.Command{Kind: &clusterv1.Command_ReportMirror{ReportMirror: &clusterv1.ReportMirror{
			BrokerId: 1, Partitions: []*clusterv1.ReportMirror_Partition{{
				TopicId: out.ID[:], LeaderEpoch: out.Partitions[0].LeaderEpoch,
				Request: &clusterv1.ReportMirror_Partition_Sealed{Sealed: &clusterv1.MirrorPoint{Offset: 1}},
			}},
		}}})
		p.command(&clusterv1.Command{Kind: &clusterv1.Command_ReverseMirrorTopic{ReverseMirrorTopic: &clusterv1.ReverseMirrorTopic{
			Mirror: "m", TopicId: out.ID[:], SourceTopicId: out.Mirror.GetSourceTopicId(),
		}}})
		p.electController()
		p.wantNote(p.pass(), "OFFSETS_AHEAD out: the offsets of groups have not waited for this topic, because they were committed before")

		p.change(clusterv1.ChangeMirror_ACTION_RESUME)
		p.failure = &mirrorv1.CopyResponse_Failure{Message: []byte("timed out")}
		p.wantNote(p.pass(), "OFFSETS_AHEAD out")
		p.failure = nil
		p.want(p.pass(), "")
	})
}

func TestASkippedGroupIsNotedWithoutTheSource(t *testing.T) {
	onPipeline(t, func(p *pipeline) {
		p.failure = &mirrorv1.CopyResponse_Failure{Message: []byte("in use"), Skipped: true}
		p.want(p.pass(), "GROUP_SKIPPED g: in use\n")
		p.change(clusterv1.ChangeMirror_ACTION_PAUSE)
		p.want(p.pass(), "GROUP_SKIPPED g: in use\n")
		p.change(clusterv1.ChangeMirror_ACTION_RESUME)
		p.failure = nil
		p.want(p.pass(), "")
	})
}

func TestANewControllerNotesMovedGroupsWithoutTheSource(t *testing.T) {
	onPipeline(t, func(p *pipeline) {
		p.change(clusterv1.ChangeMirror_ACTION_PAUSE)
		p.groups = []*mirrorv1.ListResponse_Group{{Id: []byte("copied"), Topics: []string{"in"}}, {Id: []byte("g"), Moved: true}}
		p.want(p.pass(), "GROUP_SKIPPED g: "+errKept.Error()+"\n")
	})
}

func TestOffsetsWaitForTheNewPartitionsOfAPausedTopic(t *testing.T) {
	onPipeline(t, func(p *pipeline) {
		p.change(clusterv1.ChangeMirror_ACTION_PAUSE, "out")
		_, err := p.admin.UpdatePartitions(p.t.Context(), 2, "out")
		p.must(err)
		p.commit("g", "in", 2)
		p.want(p.pass(), "") // the new partition is empty
		p.want(p.copied(), `g in-0=2 epoch 7 "note"`)
		on(p.rig, func(req *kmsg.ListOffsetsRequest) kmsg.Response {
			return &kmsg.ListOffsetsResponse{Version: req.Version, Topics: []kmsg.ListOffsetsResponseTopic{
				{Topic: "in", Partitions: []kmsg.ListOffsetsResponseTopicPartition{{Offset: 10}}},
				{Topic: "out", Partitions: []kmsg.ListOffsetsResponseTopicPartition{{Offset: 1}, {Partition: 1, Offset: 1}}},
			}}
		})
		p.commit("g", "in", 3)
		p.wantNote(p.passes(), "OFFSETS_HELD out: the offsets of all groups wait for this topic, because partition 1 has records at the source")
		p.want(p.copied(), "")
	})
}

func TestASlowReadOfOffsetsDelaysNoOtherRequestToTheSource(t *testing.T) {
	onPipeline(t, func(p *pipeline) {
		p.process()
		shared, err := p.w.o.Client("m")
		p.must(err)
		err = errOmitted
		on(p.rig, func(*kmsg.OffsetFetchRequest) kmsg.Response {
			p.source.SleepControl(func() {
				ctx, cancel := context.WithTimeout(p.t.Context(), time.Second)
				defer cancel()
				_, err = kmsg.NewPtrMetadataRequest().RequestWith(ctx, shared)
			})
			return nil
		})
		p.pass()
		p.must(err)
	})
}

func TestAPassInFlightCopiesNothingThatWasExcludedMeanwhile(t *testing.T) {
	onPipeline(t, func(p *pipeline) {
		p.process()
		_, err := p.admin.CreateTopic(p.t.Context(), 1, 1, nil, "new")
		p.must(err)
		on(p.rig, func(*kmsg.DescribeConfigsRequest) kmsg.Response {
			m := proto.CloneOf(p.image().Mirror("m"))
			m.ExcludeTopics, m.ExcludeGroups = []string{"new"}, []string{"g"}
			p.apply(metadata.MirrorRecord(m))
			return nil
		})
		p.pass()
		p.want(p.copied(), "")
		if p.image().TopicByName("new") != nil {
			t.Error("the excluded topic is copied")
		}
	})
}
