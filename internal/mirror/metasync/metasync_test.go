package metasync

import (
	"fmt"
	"maps"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/security/acl"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	mirrorv1 "github.com/chronik-stream/chronik/proto/mirror/v1"
)

const promote = clusterv1.ChangeMirror_ACTION_PROMOTE

func TestOffsetsAreCappedAndFollowTheSource(t *testing.T) {
	for name, versions := range map[string]*kversion.Versions{"current": kversion.Stable(), "2.8": kversion.V2_8_0()} {
		t.Run(name, func(t *testing.T) {
			onRig(t, &clusterv1.Mirror{}, func(r *rig) {
				r.produce("a", 5)
				r.commit("g", "a", 4)
				r.commit("h", "a", 1)
				r.behind = 3
				r.pass()
				r.want(r.copied(), `g a-0=2 epoch 3 "note"; h a-0=1 epoch 7 "note"`)
				r.behind = 0
				r.commit("h", "a", 0)
				r.pass()
				r.want(r.copied(), `g a-0=4 epoch 7 "note"; h a-0=0 epoch 7 "note"`)

				r.status = func(s *mirrorv1.PartitionStatus) { s.FetchedMs = 0 } // the source may have truncated
				r.pass()
				r.want(r.copied(), "")

				r.status = nil
				r.change(promote)
				r.passes()
				r.want(r.state("a"), "MIRROR_STATE_PROMOTED")
			}, kfake.SeedTopics(1, "a"), kfake.MaxVersions(versions))
		})
	}
}

func TestNothingIsCopiedFromARecreatedTopic(t *testing.T) {
	onRig(t, &clusterv1.Mirror{}, func(r *rig) {
		r.pass()
		before := r.image().TopicByName("a")
		r.must(r.source.DeleteTopic("a"))
		r.must(r.source.CreateTopic("a", 2, map[string]string{"retention.ms": "1"}))
		r.kafka.PurgeTopicsFromClient("a")
		r.commit("g", "a", 0)
		r.change(promote)
		r.wantNote(r.passes(), "PROMOTION_BLOCKED a: the source has recreated the topic")
		if after := r.image().TopicByName("a"); !maps.Equal(before.Configs, after.Configs) || len(after.Partitions) != 1 {
			t.Errorf("the copy has %d partitions and %v", len(after.Partitions), after.Configs)
		}
		r.want(r.copied(), "")
	}, kfake.SeedTopics(1, "a"))
}

func TestWithoutTopicIDsIrreversibleChangesWaitForAFetch(t *testing.T) {
	onRig(t, &clusterv1.Mirror{}, func(r *rig) {
		state := func() string {
			a, b := r.image().TopicByName("a"), r.image().TopicByName("b")
			return fmt.Sprint(a.Configs["cleanup.policy"], " ", len(b.Partitions))
		}
		r.pass()
		r.must(r.source.DeleteTopic("a"))
		r.must(r.source.DeleteTopic("b"))
		r.must(r.source.CreateTopic("a", 1, map[string]string{"cleanup.policy": "compact"}))
		r.must(r.source.CreateTopic("b", 2, nil))
		r.wantNote(r.passes(), "may have been recreated")
		r.want(state(), "delete 1")
		r.status = func(s *mirrorv1.PartitionStatus) { s.FetchedMs = time.Now().UnixMilli() }
		r.wantNoNote(r.pass(), "may have been recreated")
		r.want(state(), "compact 2")
	}, kfake.SeedTopics(1, "a", "b"), kfake.MaxVersions(kversion.V2_7_0()))
}

func TestATopicStaysTheSameAfterTheSourceHidesItsID(t *testing.T) {
	onRig(t, &clusterv1.Mirror{}, func(r *rig) {
		r.command(&clusterv1.Command{Kind: &clusterv1.Command_SyncMirrorTopic{SyncMirrorTopic: &clusterv1.SyncMirrorTopic{
			Mirror: r.w.name, Topic: (&sourceTopic{id: metadata.ID{7}, epochs: []int32{0}}).message("a", nil),
		}}})
		r.wantNote(r.pass(), "may have been recreated")
		r.want(len(r.image().TopicByName("a").Partitions), "1")
		r.status = func(s *mirrorv1.PartitionStatus) { s.FetchedMs = time.Now().UnixMilli() }
		r.wantNoNote(r.passes(), "may have been recreated")
		r.want(len(r.image().TopicByName("a").Partitions), "2")

		r.change(clusterv1.ChangeMirror_ACTION_FAILOVER, "a")
		r.deleteTopic("a")
		r.wantNote(r.pass(), "it was deleted here after its cutover")
		r.want(r.image().TopicByName("a") == nil, "true")
	}, kfake.SeedTopics(2, "a"), kfake.MaxVersions(kversion.V2_7_0()))
}

func TestNothingIsCopiedFromAnotherCluster(t *testing.T) {
	onRig(t, &clusterv1.Mirror{}, func(r *rig) {
		r.wantNote(r.pass(), `ERROR : the source's addresses lead to cluster "other" instead of source`)
		r.want(r.image().TopicByName("a") == nil, "true")
		r.want(r.w.status().GetSyncedMs(), "0")
	}, kfake.SeedTopics(1, "a"), kfake.ClusterID("other"))
}

func TestATopicIsNotCreatedWithoutItsConfiguration(t *testing.T) {
	onRig(t, &clusterv1.Mirror{}, func(r *rig) {
		on(r, func(req *kmsg.DescribeConfigsRequest) kmsg.Response {
			return &kmsg.DescribeConfigsResponse{Version: req.Version, Resources: []kmsg.DescribeConfigsResponseResource{
				{ResourceName: "a", ErrorCode: kerr.TopicAuthorizationFailed.Code}, {ResourceName: "b"},
			}}
		})
		r.wantNote(r.pass(), "ERROR a: cannot read the topic's configuration: the source denies it; grant DESCRIBE_CONFIGS")
		r.want(r.image().TopicByName("a") == nil, "true")
		r.want(r.image().TopicByName("b").Configs, "map[retention.ms:-1]")
	}, kfake.SeedTopics(1, "a", "b"))
}

func TestAFailedConfigurationIsReportedBetweenItsTurns(t *testing.T) {
	topics := make([]string, batchSize+1)
	for i := range topics {
		topics[i] = fmt.Sprintf("t%03d", i)
	}
	denied := topics[batchSize-1] // the second turn omits it
	onRig(t, &clusterv1.Mirror{}, func(r *rig) {
		var code atomic.Int32
		on(r, func(req *kmsg.DescribeConfigsRequest) kmsg.Response {
			resp := &kmsg.DescribeConfigsResponse{Version: req.Version}
			for _, requested := range req.Resources {
				described := kmsg.DescribeConfigsResponseResource{ResourceName: requested.ResourceName}
				if requested.ResourceName == denied {
					described.ErrorCode = int16(code.Load())
				}
				resp.Resources = append(resp.Resources, described)
			}
			return resp
		})
		r.pass()
		code.Store(int32(kerr.TopicAuthorizationFailed.Code))
		for range 2 {
			r.wantNote(r.pass(), "ERROR "+denied+": cannot read the topic's configuration")
		}
	}, kfake.SeedTopics(1, topics...))
}

func TestInternalTopicsAreNotMirrored(t *testing.T) {
	onRig(t, &clusterv1.Mirror{}, func(r *rig) {
		r.want(strings.Contains(r.pass(), metadata.SchemaRegistryTopic), "false")
		r.want(names(r.w.topics(stateMirroring)), "[_schemas]")
	}, kfake.SeedTopics(1, "_schemas", metadata.SchemaRegistryTopic, metadata.TransactionStateTopic))
}

func TestPromotionWaits(t *testing.T) {
	stable := func(r *rig, f func(*kmsg.OffsetFetchRequest) kmsg.Response) {
		on(r, func(req *kmsg.OffsetFetchRequest) kmsg.Response {
			if !req.RequireStable {
				return nil
			}
			return f(req)
		})
	}
	for want, obstruct := range map[string]func(*rig){
		"the source has received records":                                     func(r *rig) { r.produce("a", 1) },
		`group "g" has committed offsets`:                                     func(r *rig) { r.commit("g", "a", r.w.o.Clock.NowMillis()/1000%2) },
		"partition 0 is 1 offsets behind the source, and receives no records": func(r *rig) { r.behind = 1 },
		"partition 0 ends at offset 3, but at 2":                              func(r *rig) { r.behind = -1 },
		"partition 0 has an open transaction":                                 func(r *rig) { r.status = func(s *mirrorv1.PartitionStatus) { s.LastStable = 0 } },
		"partition 0 has no available leader":                                 func(r *rig) { r.status = func(s *mirrorv1.PartitionStatus) { s.TopicId = nil } },
		"its offsets are not copied": func(r *rig) {
			r.failure = &mirrorv1.CopyResponse_Failure{Message: []byte("timed out")}
		},
		"cannot list the groups": func(r *rig) {
			on(r, func(req *kmsg.ListGroupsRequest) kmsg.Response {
				return &kmsg.ListGroupsResponse{Version: req.Version, ErrorCode: kerr.UnknownServerError.Code}
			})
		},
		`group "g" has offsets in an open transaction`: func(r *rig) {
			id := r.source.TopicInfo("a").TopicID
			stable(r, func(req *kmsg.OffsetFetchRequest) kmsg.Response {
				return &kmsg.OffsetFetchResponse{Version: req.Version, Groups: []kmsg.OffsetFetchResponseGroup{{
					Group: "g", Topics: []kmsg.OffsetFetchResponseGroupTopic{{
						Topic: "a", TopicID: id, Partitions: []kmsg.OffsetFetchResponseGroupTopicPartition{{ErrorCode: kerr.UnstableOffsetCommit.Code}},
					}},
				}}}
			})
		},
	} {
		t.Run(want, func(t *testing.T) {
			onRig(t, &clusterv1.Mirror{}, func(r *rig) {
				r.produce("a", 2)
				r.commit("g", "a", 2)
				r.pass()
				r.change(promote)
				notes, subject := r.passes(func() { obstruct(r) }), "a"
				if r.failure != nil {
					subject += "g"
				}
				r.wantNote(notes, "PROMOTION_BLOCKED "+subject+": "+want)
				r.want(r.state("a"), "MIRROR_STATE_PROMOTING")
				r.behind, r.status, r.failure = 0, nil, nil
				on[kmsg.Request](r, nil)
				r.passes()
				r.want(r.state("a"), "MIRROR_STATE_PROMOTED")
			}, kfake.SeedTopics(1, "a"))
		})
	}
}

func TestPromotionChecksTheSourceAfterTheFinalCopy(t *testing.T) {
	for want, interfere := range map[string]func(*rig){
		"the source has received records": func(r *rig) { r.produce("a", 1) },
		"the topic has 2 partitions on the source, but 1 here": func(r *rig) {
			_, err := r.admin.UpdatePartitions(r.t.Context(), 2, "a")
			r.must(err)
		},
	} {
		t.Run(want, func(t *testing.T) {
			onRig(t, &clusterv1.Mirror{}, func(r *rig) {
				r.commit("g", "a", 0)
				r.pass()
				r.change(promote)
				r.pass()
				r.w.o.Nodes = &interfering{rig: r, after: 1, do: func() { interfere(r) }}
				sleepQuietPeriod()
				r.wantNote(r.pass(), "PROMOTION_BLOCKED a: "+want)
				r.want(r.state("a"), "MIRROR_STATE_PROMOTING")
			}, kfake.SeedTopics(1, "a"))
		})
	}
}

func TestAFailedListingRemovesNothing(t *testing.T) {
	onRig(t, &clusterv1.Mirror{Acls: true, Quotas: true}, func(r *rig) {
		list := func(code int16, users ...string) {
			on(r, func(req *kmsg.DescribeACLsRequest) kmsg.Response {
				resource := kmsg.DescribeACLsResponseResource{ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: "a", ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral}
				for _, u := range users {
					resource.ACLs = append(resource.ACLs, kmsg.DescribeACLsResponseResourceACL{
						Principal: u, Host: "*", Operation: kmsg.ACLOperationRead, PermissionType: kmsg.ACLPermissionTypeAllow,
					})
				}
				return &kmsg.DescribeACLsResponse{Version: req.Version, ErrorCode: code, Resources: []kmsg.DescribeACLsResponseResource{resource}}
			})
		}
		users := func() (list []string) {
			for b := range r.image().ACLs().All() {
				list = append(list, b.Principal)
			}
			return list
		}
		r.apply(metadata.ACLRecord(acl.Binding{
			Resource: acl.Topic, Pattern: acl.Literal, Name: "a", Principal: "User:both", Host: "*", Operation: acl.Read, Permission: acl.Allow,
		}))
		_, err := r.admin.AlterClientQuotas(r.t.Context(), []kadm.AlterClientQuotaEntry{{
			Entity: kadm.ClientQuotaEntity{{Type: "user"}}, Ops: []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 1000}},
		}})
		r.must(err)
		list(0, "User:both", "User:source", "untyped")
		r.wantNote(r.pass(), `is not copied: principal "untyped" has no type`)
		r.want(users(), "[User:both User:source]")
		r.want(r.image().ClientQuotas()[0].Values, "map[producer_byte_rate:1000]")

		list(kerr.SecurityDisabled.Code)
		r.wantNote(r.pass(), "NOT_COPIED : ACLs are not copied, because the source has no authorizer")
		list(kerr.ClusterAuthorizationFailed.Code)
		r.wantNote(r.pass(), "ERROR : cannot copy the source's ACLs: the source denies the listing; grant DESCRIBE on the cluster")
		r.want(users(), "[User:both User:source]")

		list(0)
		r.pass()
		r.want(users(), "[User:both]")

		on(r, func(req *kmsg.DescribeClientQuotasRequest) kmsg.Response {
			return &kmsg.DescribeClientQuotasResponse{Version: req.Version, ErrorCode: kerr.ClusterAuthorizationFailed.Code}
		})
		r.wantNote(r.pass(), "grant DESCRIBE_CONFIGS on the cluster")
		r.want(len(r.image().ClientQuotas()), "1")
	})
}

func TestKafkaCanDenyTheListingOfUsers(t *testing.T) {
	onRig(t, &clusterv1.Mirror{Acls: true}, func(r *rig) {
		on(r, func(req *kmsg.DescribeUserSCRAMCredentialsRequest) kmsg.Response {
			if req.Users == nil {
				t.Error("the list is null, so Kafka would not respond")
			}
			return &kmsg.DescribeUserSCRAMCredentialsResponse{Version: req.Version, ErrorCode: kerr.ClusterAuthorizationFailed.Code}
		})
		r.wantNote(r.pass(), "cannot list the source's SCRAM users: the source denies the listing")
	})
}

func TestRequestsAreBatched(t *testing.T) {
	if testing.Short() {
		t.Skip("creates thousands of topics")
	}
	const size = 2000
	onRig(t, &clusterv1.Mirror{}, func(r *rig) {
		var groups []kmsg.ListGroupsResponseGroup
		for i := range size {
			r.must(r.source.CreateTopic(fmt.Sprint("t", i), 1, nil))
			groups = append(groups, kmsg.ListGroupsResponseGroup{Group: fmt.Sprint(i), GroupState: "Empty"})
		}
		id := r.source.TopicInfo("t0").TopicID
		on(r, func(req kmsg.Request) kmsg.Response {
			switch req := req.(type) {
			case *kmsg.ListGroupsRequest:
				return &kmsg.ListGroupsResponse{Version: req.Version, Groups: groups}
			case *kmsg.OffsetFetchRequest:
				resp := &kmsg.OffsetFetchResponse{Version: req.Version}
				for _, g := range req.Groups {
					resp.Groups = append(resp.Groups, kmsg.OffsetFetchResponseGroup{Group: g.Group, Topics: []kmsg.OffsetFetchResponseGroupTopic{
						{Topic: "t0", TopicID: id, Partitions: make([]kmsg.OffsetFetchResponseGroupTopicPartition, 1)},
					}})
				}
				return resp
			}
			return nil
		})
		r.pass()
		r.want(len(r.w.topics(stateMirroring)), fmt.Sprint(size))
		r.want(len(r.copies), fmt.Sprint(size/batchSize))
		r.change(promote)
		r.pass()
		sleepQuietPeriod()
		r.pass()
		r.want(len(r.w.topics(statePromoted)), fmt.Sprint(size))
		for key, n := range r.requests {
			if n > 30 {
				t.Errorf("%d %s requests", n, key.Name())
			}
		}
	})
}

func TestAllConfigurationsGetTheirTurn(t *testing.T) {
	topics := make([]*metadata.Topic, 2*batchSize+1)
	for i := range topics {
		topics[i] = &metadata.Topic{Name: fmt.Sprintf("%04d", i)}
	}
	p, read := &pass{worker: &worker{}}, map[string]bool{}
	for range 3 {
		for _, t := range p.dueConfigs(topics) {
			read[t.Name] = true
		}
	}
	if len(read) != len(topics) {
		t.Errorf("%d of %d configurations were read", len(read), len(topics))
	}
}

func TestThePolicyIsKeptUntilAllReplicasHaveTruncated(t *testing.T) {
	onRig(t, &clusterv1.Mirror{}, func(r *rig) {
		policy := "compact"
		_, err := r.admin.CreateTopic(r.t.Context(), 1, 1, map[string]*string{"cleanup.policy": &policy}, "a")
		r.must(err)
		r.pass()
		policy = "delete"
		_, err = r.admin.AlterTopicConfigs(r.t.Context(), []kadm.AlterConfig{{Name: "cleanup.policy", Value: &policy}}, "a")
		r.must(err)
		passIn := func(phase clusterv1.MirrorPhase) string {
			r.apply(metadata.MirrorPartitionRecord(r.image().TopicByName("a").ID, 0, &clusterv1.MirrorPartition{Phase: phase}))
			r.pass()
			return r.image().TopicByName("a").Configs["cleanup.policy"]
		}
		r.want(passIn(clusterv1.MirrorPhase_MIRROR_PHASE_TRUNCATING), "compact")
		r.want(passIn(clusterv1.MirrorPhase_MIRROR_PHASE_COPYING), "delete")
	})
}
