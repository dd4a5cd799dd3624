package metasync

import (
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	mirrorv1 "github.com/chronik-stream/chronik/proto/mirror/v1"
)

const isolation = "share.isolation.level"

func (r *rig) deleteTopic(name string) {
	r.t.Helper()
	r.command(&clusterv1.Command{Kind: &clusterv1.Command_DeleteTopics{DeleteTopics: &clusterv1.DeleteTopics{
		Topics: []*clusterv1.DeleteTopics_Topic{{Name: name}},
	}}})
}

func TestATopicThatIsDeletedAfterItsCutoverStaysDeleted(t *testing.T) {
	onRig(t, &clusterv1.Mirror{}, func(r *rig) {
		r.pass()
		r.change(clusterv1.ChangeMirror_ACTION_FAILOVER, "moved")
		r.deleteTopic("moved")
		r.deleteTopic("copy")
		r.wantNote(r.pass(), "DELETED moved: it was deleted here after its cutover")
		r.want(names(r.w.topics(stateMirroring)), "[copy]")

		r.apply(metadata.TopicRecord(metadata.ID{9}, "moved"))
		r.wantNoNote(r.pass(), "CONFLICT")
		r.deleteTopic("moved")

		r.must(r.source.DeleteTopic("moved"))
		r.wantNoNote(r.pass(), "DELETED")
		r.must(r.source.CreateTopic("moved", 1, nil))
		r.wantNoNote(r.pass(), "DELETED")
		r.want(names(r.w.topics(stateMirroring)), "[copy moved]")
	}, kfake.SeedTopics(1, "moved", "copy"))
}

func TestALeftoverStaysNotedDuringAnOutage(t *testing.T) {
	onRig(t, &clusterv1.Mirror{Quotas: true}, func(r *rig) {
		const key = "producer_byte_rate"
		alterSource := func(op kadm.AlterClientQuotaOp) {
			_, err := r.admin.AlterClientQuotas(r.t.Context(), []kadm.AlterClientQuotaEntry{{
				Entity: kadm.ClientQuotaEntity{{Type: "user"}}, Ops: []kadm.AlterClientQuotaOp{op},
			}})
			r.must(err)
			r.pass()
		}
		r.apply(metadata.ClientQuotaRecord(metadata.QuotaEntity{User: metadata.QuotaName{Set: true}}, map[string]*float64{key: new(5.0)}))
		alterSource(kadm.AlterClientQuotaOp{Key: key, Value: 1000})
		alterSource(kadm.AlterClientQuotaOp{Key: key, Remove: true})
		r.electControllerWithoutSource()
		r.wantNote(r.pass(), "DELETED : the source does not have the quota producer_byte_rate of the default user, but it stays here")
	}, kfake.SeedTopics(1, "a"))
}

func TestDeletionsThatAreNotCopiedAreNoted(t *testing.T) {
	onRig(t, &clusterv1.Mirror{Quotas: true}, func(r *rig) {
		const key = "producer_byte_rate"
		entity := metadata.QuotaEntity{User: metadata.QuotaName{Set: true}}
		alterSource := func(op kadm.AlterClientQuotaOp) {
			_, err := r.admin.AlterClientQuotas(r.t.Context(), []kadm.AlterClientQuotaEntry{{
				Entity: kadm.ClientQuotaEntity{{Type: "user"}}, Ops: []kadm.AlterClientQuotaOp{op},
			}})
			r.must(err)
		}
		alterSource(kadm.AlterClientQuotaOp{Key: key, Value: 1000})
		r.want(r.pass(), "")
		r.apply(metadata.ClientQuotaRecord(entity, map[string]*float64{key: nil}))
		r.wantNote(r.passes(), "DELETED : the quota producer_byte_rate of the default user was deleted here, and is copied again")

		r.apply(metadata.ClientQuotaRecord(entity, map[string]*float64{key: new(5.0)}))
		r.wantNote(r.pass(), "keeps its local value 5; the source has 1000")
		alterSource(kadm.AlterClientQuotaOp{Key: key, Remove: true})
		r.wantNote(r.pass(), "DELETED : the source does not have the quota producer_byte_rate of the default user, but it stays here")
		r.apply(metadata.ClientQuotaRecord(entity, map[string]*float64{key: nil}))
		r.want(r.pass(), "")
		r.want(r.image().EntryClaimant(metadata.MirrorEntry{Entity: entity, Quota: key}), "")

		r.commit("g", "a", 0)
		r.groups = []*mirrorv1.ListResponse_Group{{Id: []byte("g"), Topics: []string{"a"}}, {Id: []byte("gone"), Topics: []string{"a"}}}
		notes := r.pass()
		r.wantNote(notes, "DELETED gone: the source has no offsets of the group in 1 topic, but they stay here")
		r.wantNoNote(notes, "DELETED g:")
	}, kfake.SeedTopics(1, "a"))
}

// configureGroup gives the source one share group, "workers". An empty level is the default.
func (r *rig) configureGroup(level string, code int16) {
	r.configureGroupOfType(typeShare, level, code)
}

func (r *rig) configureGroupOfType(typ, level string, code int16) {
	on(r, func(req kmsg.Request) kmsg.Response {
		switch req := req.(type) {
		case *kmsg.ListGroupsRequest:
			return &kmsg.ListGroupsResponse{Version: req.Version, Groups: []kmsg.ListGroupsResponseGroup{{Group: "workers", GroupType: typ}}}
		case *kmsg.ListConfigResourcesRequest:
			if code == kerr.GroupAuthorizationFailed.Code {
				return &kmsg.ListConfigResourcesResponse{Version: req.Version, ErrorCode: kerr.ClusterAuthorizationFailed.Code}
			}
		case *kmsg.DescribeConfigsRequest:
			if req.Resources[0].ResourceType != groupResource {
				return nil
			}
			config := kmsg.DescribeConfigsResponseResourceConfig{Name: isolation, Value: &level, Source: kmsg.ConfigSourceGroupConfig}
			if level == "" {
				config.Value, config.Source = new("read_uncommitted"), kmsg.ConfigSourceDefaultConfig
			}
			return &kmsg.DescribeConfigsResponse{Version: req.Version, Resources: []kmsg.DescribeConfigsResponseResource{
				{ResourceName: "workers", ErrorCode: code, Configs: []kmsg.DescribeConfigsResponseResourceConfig{config}},
			}}
		}
		return nil
	})
}

func (r *rig) groupIsolation() string {
	return r.image().Config(metadata.ResourceGroup, "workers")[isolation]
}

func TestGroupConfigurationsFollowTheSource(t *testing.T) {
	onRig(t, &clusterv1.Mirror{}, func(r *rig) {
		r.configureGroup("unheard_of", 0)
		r.wantNote(r.pass(), `NOT_COPIED : the property share.isolation.level of group "workers" is not copied`)
		r.configureGroup("read_committed", 0)
		r.pass()
		r.want(r.groupIsolation(), "read_committed")

		r.configureGroup("", kerr.GroupAuthorizationFailed.Code)
		r.wantNote(r.passes(), "NOT_COPIED workers: the group's configuration is not copied: the source denies it; grant DESCRIBE_CONFIGS")
		r.want(r.groupIsolation(), "read_committed")
		r.configureGroup("", 0)
		time.Sleep(deniedRetry)
		r.pass()
		r.want(r.groupIsolation(), "")

		r.configureGroup("read_committed", 0)
		r.pass()
		r.change(clusterv1.ChangeMirror_ACTION_FAILOVER, "a")
		r.configureGroup("", 0)
		r.wantNote(r.pass(), "DELETED workers: the source does not have the property share.isolation.level")
		r.want(r.groupIsolation(), "read_committed")
	}, kfake.SeedTopics(1, "a", "b"))
}

func TestGroupConfigurationsNeedTheFeatureLevel(t *testing.T) {
	onRig(t, &clusterv1.Mirror{}, func(r *rig) {
		r.apply(metadata.FeatureRecord(metadata.MirrorVersion, 1))
		r.configureGroup("read_committed", 0)
		r.wantNote(r.pass(), "NOT_COPIED workers: the group's configuration is not copied: it needs level 2 of chronik.mirror.version")
		r.change(clusterv1.ChangeMirror_ACTION_FAILOVER)
		r.deleteTopic("a")
		for e := range r.image().MirrorEntries("m") {
			t.Errorf("level 1 has a claim on the %v", e)
		}
	}, kfake.SeedTopics(1, "a"))
}

func TestOldSourcesGetNoRequestsForGroupConfigurations(t *testing.T) {
	onRig(t, &clusterv1.Mirror{}, func(r *rig) {
		r.configureGroup("read_committed", 0)
		r.pass()
		r.want(r.groupIsolation(), "")
	}, kfake.SeedTopics(1, "a"), kfake.MaxVersions(kversion.V3_9_0()))
}

func TestATopicWithoutACopyIsNotedWithoutTheSource(t *testing.T) {
	onRig(t, &clusterv1.Mirror{}, func(r *rig) {
		r.apply(metadata.TopicRecord(metadata.ID{9}, "taken"))
		r.wantNote(r.pass(), "CONFLICT taken")
		r.change(clusterv1.ChangeMirror_ACTION_PAUSE)
		r.wantNote(r.pass(), "CONFLICT taken")
		r.change(clusterv1.ChangeMirror_ACTION_RESUME)
		r.deleteTopic("taken")
		r.want(r.pass(), "")
	}, kfake.SeedTopics(1, "taken"))
}

func TestAnACLDoesNotGrantAccessToAConflictingTopic(t *testing.T) {
	onRig(t, &clusterv1.Mirror{Acls: true}, func(r *rig) {
		on(r, func(req *kmsg.DescribeACLsRequest) kmsg.Response {
			return &kmsg.DescribeACLsResponse{Version: req.Version, Resources: []kmsg.DescribeACLsResponseResource{{
				ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: "taken", ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
				ACLs: []kmsg.DescribeACLsResponseResourceACL{
					{Principal: "User:allowed", Host: "*", Operation: kmsg.ACLOperationRead, PermissionType: kmsg.ACLPermissionTypeAllow},
					{Principal: "User:denied", Host: "*", Operation: kmsg.ACLOperationRead, PermissionType: kmsg.ACLPermissionTypeDeny},
				},
			}}}
		})
		principals := func() map[string]bool {
			found := map[string]bool{}
			for b := range r.image().ACLs().All() {
				found[b.Principal] = true
			}
			return found
		}
		r.apply(metadata.TopicRecord(metadata.ID{9}, "taken"))
		r.pass()
		r.want(principals(), "map[User:denied:true]")
		r.deleteTopic("taken")
		r.pass()
		r.want(principals(), "map[User:allowed:true User:denied:true]")
	}, kfake.SeedTopics(1, "taken"))
}

// The source's topic may be a copy of one that was deleted here.
func TestNoTopicIsCreatedWhileTheSourceCannotListItsCopies(t *testing.T) {
	onRig(t, &clusterv1.Mirror{}, func(r *rig) {
		for _, failure := range []*kerr.Error{kerr.RequestTimedOut, kerr.SaslAuthenticationFailed} {
			on(r, func(req *kmsg.DescribeClusterRequest) kmsg.Response {
				return &kmsg.DescribeClusterResponse{Version: req.Version, ErrorCode: failure.Code}
			})
			r.wantNote(r.pass(), "cannot determine what the source has copied")
			r.want(names(r.w.topics(stateMirroring)), "[]")
		}

		on[*kmsg.DescribeClusterRequest](r, nil)
		r.pass()
		r.want(names(r.w.topics(stateMirroring)), "[orders]")
	}, kfake.SeedTopics(1, "orders"))
}

func TestAClosedConnectionDoesNotProveThatASourceWithMirrorsHasNoCopies(t *testing.T) {
	for feature, want := range map[string]string{metadata.MirrorVersion: "[]", metadata.MetadataVersion: "[orders]"} {
		onRig(t, &clusterv1.Mirror{}, func(r *rig) {
			versions, err := (&kmsg.ApiVersionsRequest{ClientSoftwareName: "test", ClientSoftwareVersion: "1"}).RequestWith(r.t.Context(), r.kafka)
			r.must(err)
			versions.FinalizedFeatures = []kmsg.ApiVersionsResponseFinalizedFeature{{Name: feature, MaxVersionLevel: 1}}
			on(r, func(req *kmsg.ApiVersionsRequest) kmsg.Response {
				resp := *versions
				resp.Version = req.Version
				return &resp
			})
			r.source.ControlKey(kmsg.DescribeCluster.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
				r.source.KeepControl()
				return nil, net.ErrClosed, true
			})
			r.pass()
			r.want(names(r.w.topics(stateMirroring)), want)
		}, kfake.SeedTopics(1, "orders"))
	}
}

func TestAPromotionWaitsForEntriesThatCannotBeCopied(t *testing.T) {
	denied := kerr.ClusterAuthorizationFailed.Code
	for want, respond := range map[string]func(kmsg.Request) kmsg.Response{
		"the source's ACLs": func(req kmsg.Request) kmsg.Response {
			if req.Key() != int16(kmsg.DescribeACLs) {
				return nil
			}
			return &kmsg.DescribeACLsResponse{Version: req.GetVersion(), ErrorCode: denied}
		},
		"the source's quotas": func(req kmsg.Request) kmsg.Response {
			if req.Key() != int16(kmsg.DescribeClientQuotas) {
				return nil
			}
			return &kmsg.DescribeClientQuotasResponse{Version: req.GetVersion(), ErrorCode: denied}
		},
	} {
		onRig(t, &clusterv1.Mirror{Acls: true, Quotas: true}, func(r *rig) {
			r.pass()
			on(r, respond)
			r.change(clusterv1.ChangeMirror_ACTION_PROMOTE)
			r.wantNote(r.passes(), "PROMOTION_BLOCKED a: cannot copy "+want)
			r.wantNote(r.pass(), "run 'chronik-server mirror alter m --")
			r.want(r.state("a"), statePromoting.String())
			on[kmsg.Request](r, nil)
			r.pass()
			r.want(r.state("a"), statePromoted.String())
		}, kfake.SeedTopics(1, "a"))
	}
}

func TestGroupConfigurationsFollowAfterTheLastNamedCutover(t *testing.T) {
	onRig(t, &clusterv1.Mirror{}, func(r *rig) {
		r.pass()
		r.change(clusterv1.ChangeMirror_ACTION_FAILOVER, "a")
		r.configureGroup("read_committed", 0)
		r.pass()
		r.want(r.groupIsolation(), "read_committed")
	}, kfake.SeedTopics(1, "a"))
}

func TestAPromotionWaitsForAnUnreadGroupConfiguration(t *testing.T) {
	for _, cause := range []*kerr.Error{kerr.GroupAuthorizationFailed, kerr.RequestTimedOut} {
		onRig(t, &clusterv1.Mirror{}, func(r *rig) {
			r.configureGroup("", cause.Code)
			r.pass()
			r.change(clusterv1.ChangeMirror_ACTION_PROMOTE)
			r.wantNote(r.passes(), "PROMOTION_BLOCKED workers: the group's configuration is not copied")
			r.want(r.state("a"), statePromoting.String())

			r.configureGroup("read_committed", 0)
			time.Sleep(deniedRetry)
			r.passes()
			r.want(r.state("a"), statePromoted.String())
			r.want(r.groupIsolation(), "read_committed")
		}, kfake.SeedTopics(1, "a"))
	}
}

// The ACLs that release 0.4.0 documents lack DESCRIBE_CONFIGS on groups.
func TestAPromotionNeedsNoConfigurationOfAConsumerGroup(t *testing.T) {
	onRig(t, &clusterv1.Mirror{}, func(r *rig) {
		r.configureGroupOfType(typeConsumer, "", kerr.GroupAuthorizationFailed.Code)
		r.wantNote(r.passes(), "NOT_COPIED workers: the group's configuration is not copied")
		r.change(clusterv1.ChangeMirror_ACTION_PROMOTE)
		r.passes()
		r.want(r.state("a"), statePromoted.String())
	}, kfake.SeedTopics(1, "a"))
}

func TestACopyThatStartsAfterItsSourceIsNoted(t *testing.T) {
	onRig(t, &clusterv1.Mirror{}, func(r *rig) {
		r.produce("a", 5)
		r.status = func(s *mirrorv1.PartitionStatus) { s.LogStart = 3 }
		const lacking = "NOT_COPIED a: the copy lacks 3 offsets at the start"
		r.wantNote(r.pass(), lacking)
		r.change(clusterv1.ChangeMirror_ACTION_PAUSE)
		r.wantNote(r.pass(), lacking)

		r.change(clusterv1.ChangeMirror_ACTION_RESUME)
		_, err := r.admin.DeleteRecords(r.t.Context(), kadm.Offsets{"a": {0: {Topic: "a", At: 4}}})
		r.must(err)
		r.want(r.pass(), "")
	}, kfake.SeedTopics(1, "a"))
}
