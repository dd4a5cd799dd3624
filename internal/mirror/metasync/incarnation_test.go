package metasync

import (
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/protobuf/proto"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/mirror"
	"github.com/chronik-stream/chronik/internal/wire"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	mirrorv1 "github.com/chronik-stream/chronik/proto/mirror/v1"
)

const (
	rateQuota   = "producer_byte_rate"
	emptiedNote = "the source lacks its earlier topics"
)

// setSourceQuota sets or removes the quota of a user in the source.
func (r *rig) setSourceQuota(user string, exists bool) {
	r.t.Helper()
	_, err := r.admin.AlterClientQuotas(r.t.Context(), []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "user", Name: &user}}, Ops: []kadm.AlterClientQuotaOp{{Key: rateQuota, Value: 1000, Remove: !exists}},
	}})
	r.must(err)
}

// emptySource deletes the source's topic a and the quota of alice, and creates new topics.
func (r *rig) emptySource(topics ...string) {
	r.t.Helper()
	r.must(r.source.DeleteTopic("a"))
	r.setSourceQuota("alice", false)
	for _, name := range topics {
		r.must(r.source.CreateTopic(name, 1, nil))
	}
}

func (r *rig) wantQuotas(n int) {
	r.t.Helper()
	if got := r.image().ClientQuotas(); len(got) != n {
		r.t.Errorf("the quotas are %v, want %d", got, n)
	}
}

func TestAnEmptiedSourceDeletesNoEntries(t *testing.T) {
	remedies := map[string]func(*rig){
		"deleted here": func(r *rig) {
			alice := metadata.QuotaEntity{User: metadata.QuotaName{Set: true, Name: "alice"}}
			r.apply(metadata.ClientQuotaRecord(alice, map[string]*float64{rateQuota: nil}))
		},
		"created in the source": func(r *rig) { r.setSourceQuota("alice", true) },
	}
	for name, remedy := range remedies {
		t.Run(name, func(t *testing.T) {
			onRig(t, &clusterv1.Mirror{Quotas: true}, func(r *rig) {
				r.setSourceQuota("alice", true)
				r.pass()
				r.emptySource("a", "b", "c")
				r.electController()
				r.wantNote(r.passes(), emptiedNote)
				r.deleteTopic("a") // all copies are then of the new topics
				r.change(clusterv1.ChangeMirror_ACTION_PROMOTE, "b")
				r.electController()
				r.wantNote(r.passes(), "the source does not have the quota producer_byte_rate of user")
				r.wantQuotas(1)
				r.want(r.state("b"), statePromoting.String())

				remedy(r)
				r.wantNoNote(r.passes(), emptiedNote)
				r.want(r.state("b"), statePromoted.String())
				r.setSourceQuota("alice", true)
				r.pass()
				r.setSourceQuota("alice", false)
				r.pass()
				r.wantQuotas(0)
			}, kfake.SeedTopics(1, "a"))
		})
	}
}

func TestASourceThatHasReplacedItsTopicsGraduallyDeletesEntries(t *testing.T) {
	onRig(t, &clusterv1.Mirror{Quotas: true}, func(r *rig) {
		r.setSourceQuota("alice", true)
		for i := range incarnationSize + 1 {
			r.must(r.source.CreateTopic(fmt.Sprint("t", i+1), 1, nil))
			r.pass()
			r.must(r.source.DeleteTopic(fmt.Sprint("t", i)))
		}
		r.setSourceQuota("alice", false)
		r.wantNoNote(r.pass(), emptiedNote)
		r.wantQuotas(0)
	}, kfake.SeedTopics(1, "t0"))
}

func TestAMirrorWithoutRememberedIDsComparesItsTopics(t *testing.T) {
	onRig(t, &clusterv1.Mirror{Quotas: true}, func(r *rig) {
		r.setSourceQuota("alice", true)
		r.pass()
		r.apply(metadata.MirrorFindingsRecord(&clusterv1.MirrorFindings{Mirror: "m"}))
		r.electController()
		r.emptySource()
		r.wantNote(r.passes(), emptiedNote)
		r.wantQuotas(1)
	}, kfake.SeedTopics(1, "a"))
}

func TestAnEmptiedSourceIsRecognizedAfterItRegainsATopicID(t *testing.T) {
	onRig(t, &clusterv1.Mirror{Quotas: true}, func(r *rig) {
		listing := func(offsets byte) map[string]*sourceTopic {
			return map[string]*sourceTopic{"a": {id: metadata.ID{1}}, metadata.OffsetsTopic: {id: metadata.ID{2, offsets}}}
		}
		p := &pass{worker: r.w}
		p.incarnations.remember(checkACLs, listing(1))
		r.want(p.mayBeEmptied(checkACLs, listing(1)), "false")
		r.want(p.mayBeEmptied(checkACLs, listing(2)), "true")

		r.setSourceQuota("alice", true)
		r.pass()
		r.setSourceQuota("alice", false)
		on(r, func(req *kmsg.MetadataRequest) kmsg.Response {
			if req.Topics != nil {
				return nil
			}
			return &kmsg.MetadataResponse{
				Version: req.Version, ClusterID: new("source"), Brokers: []kmsg.MetadataResponseBroker{{Host: "localhost", Port: 9092}},
			}
		})
		r.wantNote(r.pass(), emptiedNote)
		on[kmsg.Request](r, nil)
		r.electController()
		r.wantNote(r.passes(), emptiedNote)
		r.wantQuotas(1)
	}, kfake.SeedTopics(1, "a"))
}

func TestDeletionsResumeWhenASourceShowsItsOffsetsTopicAgain(t *testing.T) {
	for name, stops := range map[string]bool{"intact": false, "with a stopped topic": true} {
		t.Run(name, func(t *testing.T) {
			onRig(t, &clusterv1.Mirror{Quotas: true}, func(r *rig) {
				r.setSourceQuota("alice", true)
				r.pass()
				r.setSourceQuota("alice", false)
				on(r, func(req *kmsg.MetadataRequest) kmsg.Response {
					if req.Topics != nil {
						return nil
					}
					return &kmsg.MetadataResponse{
						Version: req.Version, ClusterID: new("source"), Brokers: []kmsg.MetadataResponseBroker{{Host: "localhost", Port: 9092}},
					}
				})
				r.wantNote(r.passes(), emptiedNote)
				on[kmsg.Request](r, nil)
				if stops {
					topic := r.image().TopicByName("a")
					origin := proto.CloneOf(topic.Mirror)
					origin.State = stateStopped
					r.apply(metadata.MirrorTopicRecord(topic.ID, origin))
					r.wantNote(r.passes(), emptiedNote)
					r.wantQuotas(1)
					return
				}
				r.electController()
				r.wantNoNote(r.passes(), emptiedNote)
				r.wantQuotas(0)
			}, kfake.SeedTopics(1, "a", metadata.OffsetsTopic))
		})
	}
}

func TestKeptEntriesAreAnErrorOnceAPromotionWouldOnlyCloseTheMirror(t *testing.T) {
	onRig(t, &clusterv1.Mirror{Quotas: true}, func(r *rig) {
		const failure = "ERROR : deletions of ACLs"
		r.setSourceQuota("alice", true)
		r.pass()
		r.emptySource()
		r.wantNoNote(r.pass(), failure)
		r.change(clusterv1.ChangeMirror_ACTION_FAILOVER, "a")
		r.wantNote(r.pass(), failure)
		r.change(clusterv1.ChangeMirror_ACTION_FAILOVER)
		r.wantNoNote(r.pass(), failure)
		r.wantQuotas(1)
	}, kfake.SeedTopics(1, "a"))
}

func TestACutoverOfOneTopicDoesNotEndTheProtectionOfItsACLs(t *testing.T) {
	onRig(t, &clusterv1.Mirror{Acls: true}, func(r *rig) {
		read := kadm.NewACLs().Topics("a").Allow("User:alice").AllowHosts("*").Operations(kadm.OpRead).ResourcePatternType(kadm.ACLPatternLiteral)
		_, err := r.admin.CreateACLs(r.t.Context(), read)
		r.must(err)
		r.pass()
		r.emptySource("a")
		_, err = r.admin.DeleteACLs(r.t.Context(), read)
		r.must(err)
		r.wantNote(r.passes(), emptiedNote)
		r.change(clusterv1.ChangeMirror_ACTION_FAILOVER, "a")
		r.wantNote(r.passes(), "the source does not have the ACL ALLOW READ")
		r.deleteTopic("a")
		r.wantNote(r.passes(), emptiedNote)
		r.want(r.state("a"), stateMirroring.String())
		r.want(len(slices.Collect(r.image().ACLs().All())), "1")
	}, kfake.SeedTopics(1, "a"))
}

func TestARebuiltSourceDeletesOnlyTheEntriesWhoseDeletionItHasRecorded(t *testing.T) {
	onRig(t, &clusterv1.Mirror{Quotas: true}, func(r *rig) {
		r.setSourceQuota("alice", true)
		r.setSourceQuota("bob", true)
		r.pass()
		r.emptySource("b")
		r.setSourceQuota("bob", false)
		alice := metadata.MirrorEntry{Entity: metadata.QuotaEntity{User: metadata.QuotaName{Set: true, Name: "alice"}}, Quota: rateQuota}
		on(r, func(req *kmsg.DescribeClusterRequest) kmsg.Response {
			resp := &kmsg.DescribeClusterResponse{Version: req.Version}
			cutovers := &adminv1.DescribeCutoversResponse{DeletedEntries: []*clusterv1.MirrorEntry{alice.Message()}}
			r.must(wire.SetMessage(&resp.UnknownTags, wire.TagEnvelope, &adminv1.Response{Result: &adminv1.Response_DescribeCutovers{DescribeCutovers: cutovers}}))
			return resp
		})
		r.wantNote(r.passes(), `the source does not have the quota producer_byte_rate of user "bob"`)
		r.wantQuotas(1)
	}, kfake.SeedTopics(1, "a"))
}

func TestASourceFromASnapshotDeletesNoEntries(t *testing.T) {
	signs := map[string]func(*mirrorv1.PartitionStatus){
		"shorter log":  func(s *mirrorv1.PartitionStatus) { s.HighWatermark++ },
		"replaced log": func(s *mirrorv1.PartitionStatus) { s.Error = mirror.OutOfRange(5, 0).Error() },
		"older epoch":  func(s *mirrorv1.PartitionStatus) { s.Error = mirror.OlderEpoch(1, 3) },
	}
	for name, sign := range signs {
		t.Run(name, func(t *testing.T) {
			onRig(t, &clusterv1.Mirror{Quotas: true}, func(r *rig) {
				r.setSourceQuota("alice", true)
				r.pass()
				r.setSourceQuota("alice", false)
				r.status = sign
				r.wantNote(r.passes(), emptiedNote)
				r.wantQuotas(1)

				r.status = nil // only a broker of the source was outdated
				r.wantNoNote(r.pass(), emptiedNote)
				r.wantQuotas(0)
			}, kfake.SeedTopics(1, "a"))
		})
	}
}

func TestOnlyALostTailAmongTheStopReasonsKeepsEntries(t *testing.T) {
	for reason, kept := range map[mirror.Loss]int{mirror.OutOfRange(5, 0): 1, mirror.OutOfRange(5, 9): 0} {
		onRig(t, &clusterv1.Mirror{Quotas: true}, func(r *rig) {
			r.setSourceQuota("alice", true)
			r.pass()
			a := r.image().TopicByName("a")
			r.command(&clusterv1.Command{Kind: &clusterv1.Command_ReportMirror{ReportMirror: &clusterv1.ReportMirror{
				BrokerId: 1, Partitions: []*clusterv1.ReportMirror_Partition{{
					TopicId: a.ID[:], LeaderEpoch: a.Partitions[0].LeaderEpoch, Request: &clusterv1.ReportMirror_Partition_Stop{Stop: string(reason)},
				}},
			}}})
			r.want(r.state("a"), stateStopped.String())
			r.setSourceQuota("alice", false)
			r.pass()
			r.deleteTopic("a") // the next copy has no sign of the loss
			r.electController()
			r.passes()
			r.wantQuotas(kept)
		}, kfake.SeedTopics(1, "a"))
	}
}

func TestDeletionsWaitForASourceThatIsStarting(t *testing.T) {
	onRig(t, &clusterv1.Mirror{Quotas: true}, func(r *rig) {
		r.setSourceQuota("alice", true)
		r.pass()
		r.setSourceQuota("alice", false)
		on(r, func(req *kmsg.ListOffsetsRequest) kmsg.Response { return req.ResponseKind() })
		r.wantNote(r.pass(), "most of the source's topics are unavailable")
		r.wantQuotas(1)
		on[kmsg.Request](r, nil)
		r.pass()
		r.wantQuotas(0)
	}, kfake.SeedTopics(1, "a"))
}
