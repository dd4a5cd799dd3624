package metasync

import (
	"context"
	"io"
	"io/fs"
	"net"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/mirror/source"
	"github.com/chronik-stream/chronik/internal/wire"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// failOverAt fails over all topics, and opens the only partition of one.
func (r *rig) failOverAt(topic string, point *clusterv1.MirrorPoint) {
	r.change(clusterv1.ChangeMirror_ACTION_FAILOVER)
	r.sealAt(topic, point)
}

func (r *rig) sealAt(topic string, point *clusterv1.MirrorPoint) {
	t := r.image().TopicByName(topic)
	r.command(&clusterv1.Command{Kind: &clusterv1.Command_ReportMirror{ReportMirror: &clusterv1.ReportMirror{
		BrokerId: 1, Partitions: []*clusterv1.ReportMirror_Partition{{
			TopicId: t.ID[:], LeaderEpoch: t.Partitions[0].LeaderEpoch, Request: &clusterv1.ReportMirror_Partition_Sealed{Sealed: point},
		}},
	}}})
}

func (r *rig) selectTopics(topics, excluded string) {
	m := &clusterv1.Mirror{Name: "m", Topics: []string{topics}, ExcludeTopics: []string{excluded}}
	r.command(&clusterv1.Command{Kind: &clusterv1.Command_PutMirror{PutMirror: &clusterv1.PutMirror{Mirror: m}}})
}

func TestOnlyAnExclusionEndsTheLateWritesOfACopy(t *testing.T) {
	onRig(t, &clusterv1.Mirror{}, func(r *rig) {
		r.pass()
		r.selectTopics("other", "")
		r.failOverAt("a", &clusterv1.MirrorPoint{})
		r.produce("a", 2)
		r.wantNote(r.pass(), "LATE_WRITES a: the source has 2 offsets")
		r.selectTopics("other", "a")
		r.wantNoNote(r.pass(), "LATE_WRITES")
	}, kfake.SeedTopics(1, "a"))
}

// A topic has high leader epochs after a migration, a failback, or many elections.
func TestAnUncopiedTopicHasLateWritesUnlessItIsACopyOfThisCluster(t *testing.T) {
	onRig(t, &clusterv1.Mirror{}, func(r *rig) {
		r.pass()
		r.failOverAt("a", &clusterv1.MirrorPoint{})
		_, err := r.admin.CreateTopic(r.t.Context(), 1, 1, nil, "migrated")
		r.must(err)
		r.produce("migrated", 3)
		for range metadata.MirrorHeadroom {
			r.must(r.source.MoveTopicPartition("migrated", 0, 0))
		}
		r.wantNote(r.pass(), "LATE_WRITES migrated: the source has 3 offsets")

		on(r, func(req *kmsg.DescribeClusterRequest) kmsg.Response {
			resp := &kmsg.DescribeClusterResponse{Version: req.Version}
			copies := &adminv1.DescribeCutoversResponse{Topics: []*adminv1.MirroredTopic{{Name: "migrated"}}}
			result := &adminv1.Response{Result: &adminv1.Response_DescribeCutovers{DescribeCutovers: copies}}
			r.must(wire.SetMessage(&resp.UnknownTags, wire.TagEnvelope, result))
			return resp
		})
		r.wantNoNote(r.pass(), "LATE_WRITES")
	}, kfake.SeedTopics(1, "a"))
}

func TestATopicThatTheSourceHasTakenBackIsNoted(t *testing.T) {
	onRig(t, &clusterv1.Mirror{}, func(r *rig) {
		const takenBack = "UNWATCHED a: the source has taken the topic back"
		serve := func(copies ...*adminv1.MirroredTopic) {
			on(r, func(req *kmsg.DescribeClusterRequest) kmsg.Response {
				resp := &kmsg.DescribeClusterResponse{Version: req.Version}
				result := &adminv1.Response_DescribeCutovers{DescribeCutovers: &adminv1.DescribeCutoversResponse{Topics: copies}}
				r.must(wire.SetMessage(&resp.UnknownTags, wire.TagEnvelope, &adminv1.Response{Result: result}))
				return resp
			})
		}
		r.pass()
		r.failOverAt("a", &clusterv1.MirrorPoint{})
		serve()
		r.wantNoNote(r.pass(), takenBack)
		for range r.image().TopicByName("a").Partitions[0].Mirror().GetOwnEpoch() {
			r.must(r.source.MoveTopicPartition("a", 0, 0))
		}
		serve(&adminv1.MirroredTopic{Name: "a"})
		r.wantNoNote(r.pass(), takenBack)
		serve()
		r.wantNote(r.pass(), takenBack)
		on[*kmsg.DescribeClusterRequest](r, nil)
		r.wantNoNote(r.pass(), takenBack)
	}, kfake.SeedTopics(1, "a"))
}

func TestLateWritesBelowTheFailoverPointAreSavedFromTheBeginning(t *testing.T) {
	onRig(t, &clusterv1.Mirror{}, func(r *rig) {
		r.produce("a", 3)
		r.pass()
		r.failOverAt("a", &clusterv1.MirrorPoint{Offset: 3})
		r.produce("a", 1)
		r.wantNote(r.pass(), "does not support a failback; follow")

		r.must(r.source.MoveTopicPartition("a", 0, 0))
		on(r, func(req *kmsg.OffsetForLeaderEpochRequest) kmsg.Response {
			return logEndResponse(req, epochEnds{{LeaderEpoch: 0, EndOffset: 1}})
		})
		r.wantNote(r.pass(), "it has lost the end of its log and reused offsets, so start at the beginning")

		on[*kmsg.OffsetForLeaderEpochRequest](r, nil)
		_, err := r.admin.DeleteTopic(r.t.Context(), "a")
		r.must(err)
		_, err = r.admin.CreateTopic(r.t.Context(), 1, 1, nil, "a")
		r.must(err)
		r.kafka.PurgeTopicsFromClient("a")
		r.produce("a", 5)
		r.wantNote(r.pass(), "it has recreated the topic, so start at the beginning")
	}, kfake.SeedTopics(1, "a"))
}

func TestATopicIsLeftOutIfTheMirrorClosesDuringAPass(t *testing.T) {
	onRig(t, &clusterv1.Mirror{}, func(r *rig) {
		r.pass()
		_, err := r.admin.CreateTopic(r.t.Context(), 1, 1, nil, "new")
		r.must(err)
		failOver := sync.OnceFunc(func() { r.failOverAt("a", &clusterv1.MirrorPoint{}) })
		on(r, func(*kmsg.DescribeConfigsRequest) kmsg.Response {
			failOver()
			return nil
		})
		r.pass()
		r.wantNote(r.pass(), "NOT_COPIED new: "+leftOut)
	}, kfake.SeedTopics(1, "a"))
}

func TestASourceThatHidesLateWritesIsNoted(t *testing.T) {
	onRig(t, &clusterv1.Mirror{}, func(r *rig) {
		r.pass()
		r.failOverAt("a", &clusterv1.MirrorPoint{})
		_, err := r.admin.CreateTopic(r.t.Context(), 1, 1, nil, "uncopied")
		r.must(err)
		r.produce("a", 2)
		r.produce("uncopied", 3)
		r.wantNoNote(r.pass(), unwatched)
		r.wantNote(r.pass(), "does not support a failback") // the source is not Chronik

		cluster, err := kmsg.NewPtrMetadataRequest().RequestWith(r.t.Context(), r.kafka)
		r.must(err)
		unlisted := func(cause *kerr.Error) string {
			on(r, func(req *kmsg.MetadataRequest) kmsg.Response {
				resp := &kmsg.MetadataResponse{Version: req.Version, ClusterID: new("source"), Brokers: cluster.Brokers}
				for _, rt := range req.Topics {
					resp.Topics = append(resp.Topics, kmsg.MetadataResponseTopic{Topic: rt.Topic, ErrorCode: cause.Code})
				}
				return resp
			})
			return r.pass()
		}
		denied := unlisted(kerr.TopicAuthorizationFailed)
		r.wantNote(denied, "UNWATCHED a: "+unwatched)
		r.wantNote(denied, "LATE_WRITES a: the source has 2 offsets")
		r.wantNote(denied, "LATE_WRITES uncopied: the source has 3 offsets")
		deleted := unlisted(kerr.UnknownTopicOrPartition)
		r.wantNoNote(deleted, unwatched)
		r.wantNoNote(deleted, "LATE_WRITES")

		failing := func(err error) string {
			r.w.o.Client = func(string) (*source.Client, error) { return nil, err }
			return r.pass()
		}
		r.wantNote(failing(kerr.SaslAuthenticationFailed), "UNWATCHED : "+unwatched)
		r.wantNote(failing(kerr.IllegalSaslState), "UNWATCHED : "+unwatched)
		r.wantNoNote(failing(context.DeadlineExceeded), unwatched)
	}, kfake.SeedTopics(1, "a"))
}

func TestAPauseThatHidesLateWritesIsNoted(t *testing.T) {
	onRig(t, &clusterv1.Mirror{}, func(r *rig) {
		r.pass()
		r.change(clusterv1.ChangeMirror_ACTION_PAUSE)
		r.wantNoNote(r.pass(), unwatched)
		r.failOverAt("a", &clusterv1.MirrorPoint{})
		r.wantNote(r.pass(), "UNWATCHED : "+unwatched)
		r.change(clusterv1.ChangeMirror_ACTION_RESUME)
		r.wantNoNote(r.pass(), unwatched)
	}, kfake.SeedTopics(1, "a"))
}

// onLateWrites starts with late writes in the failed-over topic "a", and in the topic "uncopied".
func onLateWrites(t *testing.T, test func(*rig)) {
	t.Helper()
	onRig(t, &clusterv1.Mirror{}, func(r *rig) {
		r.pass()
		r.failOverAt("a", &clusterv1.MirrorPoint{})
		_, err := r.admin.CreateTopic(r.t.Context(), 1, 1, nil, "uncopied")
		r.must(err)
		r.produce("a", 2)
		r.produce("uncopied", 3)
		r.pass()
		test(r)
	}, kfake.SeedTopics(1, "a"))
}

func (r *rig) loseSource() {
	r.w.o.Client = func(string) (*source.Client, error) { return nil, &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED} }
}

func TestANewControllerKnowsTheLateWritesOfALostSource(t *testing.T) {
	onLateWrites(t, func(r *rig) {
		index := r.image().Index()
		r.produce("a", 1)
		r.pass()
		r.want(r.image().Index()-index, "0") // a drill changes the numbers in every pass

		r.loseSource()
		r.electController()
		notes := r.pass()
		r.wantNote(notes, "LATE_WRITES a: the source has 2 offsets that this cluster lacks since the failover, and does not support a failback")
		r.wantNote(notes, "LATE_WRITES uncopied: the source has 3 offsets")
		r.wantNoNote(notes, unwatched)
	})
}

func TestAnExclusionEndsTheLateWritesOfALostSource(t *testing.T) {
	onLateWrites(t, func(r *rig) {
		r.loseSource()
		r.selectTopics(".*", "uncopied")
		r.wantNoNote(r.pass(), "LATE_WRITES uncopied")
		r.wantNote(r.pass(), "LATE_WRITES a")
		r.selectTopics(".*", "a|uncopied")
		r.wantNoNote(r.pass(), "LATE_WRITES")
		r.want(len(r.image().MirrorFindings("m").GetLateWrites()), "0")
	})
}

func TestOnlyALostSourceHidesLateWritesWithoutANote(t *testing.T) {
	for name, event := range map[string]func(*rig){
		"no properties file": func(r *rig) {
			r.w.o.Client = func(string) (*source.Client, error) { return nil, fs.ErrNotExist }
		},
		"SASL is required": func(r *rig) {
			r.source.ControlKey(kmsg.Metadata.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
				r.source.KeepControl()
				return nil, io.EOF, true
			})
		},
		"another cluster": func(r *rig) { r.w.clusterID = "other" },
		"no end offsets": func(r *rig) {
			on(r, func(req *kmsg.ListOffsetsRequest) kmsg.Response { return req.ResponseKind() })
		},
	} {
		t.Run(name, func(t *testing.T) {
			onLateWrites(t, func(r *rig) {
				event(r)
				r.wantNote(r.passes(), unwatched)
			})
		})
	}
}

func TestLateWritesBelowThePointOfAPromotionAreReported(t *testing.T) {
	onRig(t, &clusterv1.Mirror{}, func(r *rig) {
		r.produce("a", 3)
		r.pass()
		r.change(promote)
		r.passes()
		r.sealAt("a", &clusterv1.MirrorPoint{Offset: 3})
		r.must(r.source.MoveTopicPartition("a", 0, 0))
		r.wantNoNote(r.pass(), "LATE_WRITES")

		on(r, func(req *kmsg.OffsetForLeaderEpochRequest) kmsg.Response {
			return logEndResponse(req, epochEnds{{LeaderEpoch: 0, EndOffset: 1}})
		})
		r.wantNote(r.pass(), "LATE_WRITES a: the source has lost the end of its log since the promotion, and has written 2 offsets")
	}, kfake.SeedTopics(1, "a"))
}

func TestRecordsThatAreLostHereCanBeSavedFromKafka(t *testing.T) {
	id, w := metadata.ID{1}, &worker{}
	w.restoreLateWrites([]*clusterv1.MirrorFindings_LateWrites{{
		Topic: &clusterv1.MirrorFindings_LateWrites_TopicId{TopicId: id[:]}, Offsets: 2, Irreversible: true,
		LocalEnds: []*clusterv1.MirrorFindings_LowestEnd{{Offset: 1}},
	}})
	for _, failedOver := range []bool{false, true} {
		if got := w.lateWrites[id].message(failedOver); !strings.HasSuffix(got, "keep the source, and start at the beginning when you "+saveFromKafka) {
			t.Errorf("got %q", got)
		}
	}
}
