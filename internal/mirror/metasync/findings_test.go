package metasync

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	mirrorv1 "github.com/chronik-stream/chronik/proto/mirror/v1"
)

const historyNote = "NOT_COPIED a: the copy lacks 3 offsets at the start"

func (r *rig) startCopiesAt(offset int64) {
	r.status = func(s *mirrorv1.PartitionStatus) { s.LogStart = offset }
}

// onTrimmedCopy starts with a copy of "a" that lacks the first three of five records.
func onTrimmedCopy(t *testing.T, test func(*rig)) {
	t.Helper()
	onRig(t, &clusterv1.Mirror{}, func(r *rig) {
		r.produce("a", 5)
		r.startCopiesAt(3)
		r.wantNote(r.pass(), historyNote)
		test(r)
	}, kfake.SeedTopics(1, "a"))
}

// electControllerWithoutSource leaves the mirror paused.
func (r *rig) electControllerWithoutSource() {
	r.change(clusterv1.ChangeMirror_ACTION_PAUSE)
	r.electController()
}

func TestMissingHistoryStaysNoted(t *testing.T) {
	for name, event := range map[string]func(*rig){
		"paused topic":    func(r *rig) { r.change(clusterv1.ChangeMirror_ACTION_PAUSE, "a") },
		"new controller":  (*rig).electControllerWithoutSource,
		"no local leader": func(r *rig) { r.status = func(s *mirrorv1.PartitionStatus) { s.TopicId = nil } },
		"no leader at the source": func(r *rig) {
			on(r, func(req *kmsg.ListOffsetsRequest) kmsg.Response { return req.ResponseKind() })
		},
	} {
		t.Run(name, func(t *testing.T) {
			onTrimmedCopy(t, func(r *rig) {
				event(r)
				r.wantNote(r.passes(), historyNote)
			})
		})
	}
}

func TestMissingHistoryIsFoundInAPausedTopic(t *testing.T) {
	onTrimmedCopy(t, func(r *rig) {
		r.change(clusterv1.ChangeMirror_ACTION_PAUSE, "a")
		r.startCopiesAt(4)
		r.wantNote(r.pass(), "the copy lacks 4 offsets")
	})
}

func TestANewControllerRepeatsNoFindingThatHasEnded(t *testing.T) {
	onTrimmedCopy(t, func(r *rig) {
		r.electController()
		r.startCopiesAt(0)
		r.want(r.pass(), "")
		r.electControllerWithoutSource()
		r.want(r.pass(), "")
	})
}

func TestChangingNumbersAreStoredInIntervals(t *testing.T) {
	onTrimmedCopy(t, func(r *rig) {
		index := r.image().Index()
		r.startCopiesAt(4)
		r.passes()
		r.want(r.image().Index()-index, "0")
		time.Sleep(time.Hour)
		r.pass()
		r.electControllerWithoutSource()
		r.wantNote(r.pass(), "the copy lacks 4 offsets")
	})
}

func TestFindingsAreNotStoredBeforeTheUpgrade(t *testing.T) {
	onRig(t, &clusterv1.Mirror{}, func(r *rig) {
		r.apply(metadata.FeatureRecord(metadata.MirrorVersion, 1))
		r.startCopiesAt(3)
		r.wantNote(r.pass(), historyNote)
		r.electControllerWithoutSource()
		r.want(r.pass(), "")
	}, kfake.SeedTopics(1, "a"))
}

func TestANewControllerKnowsConflictsAndHeldOffsets(t *testing.T) {
	onPipeline(t, func(p *pipeline) {
		p.command(&clusterv1.Command{Kind: &clusterv1.Command_CreateTopics{CreateTopics: &clusterv1.CreateTopics{
			Topics: []*clusterv1.CreateTopics_Topic{{Name: "taken", NumPartitions: 1, ReplicationFactor: 1}},
		}}})
		_, err := p.admin.CreateTopic(p.t.Context(), 1, 1, nil, "taken")
		p.must(err)
		p.holdOffsets()
		p.passes()
		p.electController()
		p.wantNote(p.pass(), "OFFSETS_HELD out")
		p.electControllerWithoutSource()
		p.wantNote(p.pass(), "OFFSETS_HELD out")
		p.wantNote(p.pass(), "CONFLICT taken")
	})
}

func TestAFailedListingKeepsTheMissingUsers(t *testing.T) {
	onRig(t, &clusterv1.Mirror{}, func(r *rig) {
		on(r, func(req *kmsg.DescribeUserSCRAMCredentialsRequest) kmsg.Response {
			return &kmsg.DescribeUserSCRAMCredentialsResponse{Version: req.Version, Results: []kmsg.DescribeUserSCRAMCredentialsResponseResult{{
				User: "shop", CredentialInfos: []kmsg.DescribeUserSCRAMCredentialsResponseResultCredentialInfo{{Mechanism: 1}},
			}}}
		})
		r.pass()
		on(r, func(req *kmsg.DescribeUserSCRAMCredentialsRequest) kmsg.Response {
			return &kmsg.DescribeUserSCRAMCredentialsResponse{Version: req.Version, ErrorCode: kerr.UnknownServerError.Code}
		})
		r.wantNote(r.passes(), `user "shop" has no`)
	})
}

func TestAnUncopiedTopicPropertyIsNotedUntilTheCopySetsIt(t *testing.T) {
	onRig(t, &clusterv1.Mirror{}, func(r *rig) {
		serve := func(value string, source kmsg.ConfigSource) {
			r.serveSetting(kmsg.ConfigResourceTypeTopic, "a", "min.insync.replicas", func() (string, kmsg.ConfigSource) { return value, source })
		}
		serve("3", kmsg.ConfigSourceStaticBrokerConfig)
		r.wantNoNote(r.passes(), "min.insync.replicas")
		serve("1", kmsg.ConfigSourceDynamicTopicConfig)
		r.wantNoNote(r.passes(), "min.insync.replicas")
		serve("3", kmsg.ConfigSourceDynamicTopicConfig)
		r.wantNote(r.passes(), "NOT_COPIED a: min.insync.replicas=3 is not copied, so this cluster's default of 1 applies")
		r.apply(metadata.ConfigRecord("a", map[string]string{"min.insync.replicas": "1"}))
		r.wantNoNote(r.passes(), "min.insync.replicas")
	}, kfake.SeedTopics(1, "a"))
}

func TestANewControllerKnowsTheGroupSettingsBeyondTheLimits(t *testing.T) {
	onRig(t, &clusterv1.Mirror{}, func(r *rig) {
		r.configureGroupOfType(typeShare, "read_committed", 0)
		r.w.o.CheckGroup = func(map[string]string) error { return kerr.InvalidConfig }
		r.pass()
		r.electControllerWithoutSource()
		r.wantNote(r.pass(), "NOT_COPIED workers: the group's configuration does not fully apply")
	}, kfake.SeedTopics(1, "a"))
}

func TestSchemaConflictsStayNotedUntilTheSchemasAreComparedAgain(t *testing.T) {
	onPipeline(t, func(p *pipeline) {
		p.schemas = &mirrorv1.SchemaStatus{State: mirrorv1.SchemaStatus_STATE_COPYING, Conflicts: [][]byte{[]byte("ID 1")}}
		p.pass()
		p.electController()
		p.schemas = &mirrorv1.SchemaStatus{State: mirrorv1.SchemaStatus_STATE_COPYING, LagMs: -1}
		p.wantNote(p.pass(), "NOT_COPIED : some schemas are not copied because of conflicts")
		p.schemas.LagMs = 0
		p.want(p.pass(), "")
	})
}

func TestANewControllerHasTheNotesBeforeItsFirstPass(t *testing.T) {
	onTrimmedCopy(t, func(r *rig) {
		r.electController()
		r.wantNote(r.w.status().String(), "the copy lacks 3 offsets")
	})
}

func TestHistoryThatIsDeletedWithoutTheSourceIsNoted(t *testing.T) {
	onRig(t, &clusterv1.Mirror{}, func(r *rig) {
		r.produce("a", 5)
		r.pass()
		a, expired := r.image().TopicByName("a").ID, r.image().TopicByName("expired").ID
		uploaded := metadata.TierPointer{Version: 1, End: 3, UploadedEnd: 3, Manifest: metadata.ObjectName{Cluster: "c", Version: 1}}
		r.apply(metadata.TierRecord(a, 0, uploaded), metadata.TierRecord(expired, 0, uploaded))
		r.change(clusterv1.ChangeMirror_ACTION_PAUSE)
		r.want(r.pass(), "")

		r.apply(metadata.TierRemovedRecord(a), metadata.TierRecord(expired, 0, uploaded.Cleared(3)))
		r.startCopiesAt(3)
		r.pass()
		r.electController()
		r.wantNote(r.pass(), "NOT_COPIED a: its tiered records were deleted here")
		r.wantNoNote(r.pass(), "expired")
		r.wantNoNote(r.pass(), "last contact")

		r.change(clusterv1.ChangeMirror_ACTION_RESUME)
		r.wantNote(r.pass(), historyNote)
		r.wantNoNote(r.pass(), "tiered records")
	}, kfake.SeedTopics(1, "a", "expired"))
}

func TestDeletionsHereAreNotedBeforeTheNextPass(t *testing.T) {
	onRig(t, &clusterv1.Mirror{}, func(r *rig) {
		r.pass()
		tiered := r.image().TopicByName("tiered").ID
		r.apply(metadata.TierRecord(tiered, 0, metadata.TierPointer{Version: 1, End: 3, UploadedEnd: 3, Manifest: metadata.ObjectName{Cluster: "c", Version: 1}}))
		r.want(r.pass(), "")
		r.change(clusterv1.ChangeMirror_ACTION_PAUSE)
		r.change(clusterv1.ChangeMirror_ACTION_FAILOVER, "writable")

		r.deleteTopic("a")
		r.deleteTopic("writable")
		r.apply(metadata.TierRemovedRecord(tiered))
		r.want(r.notes(), "NOT_COPIED tiered: "+uploadsDeleted+"\nNOT_COPIED a: "+copyDeleted+"\n")
		r.want(strings.Count(r.pass(), "NOT_COPIED"), "2")
	}, kfake.SeedTopics(1, "a", "tiered", "writable"))
}

func TestAConflictOutlastsADrill(t *testing.T) {
	onRig(t, &clusterv1.Mirror{}, func(r *rig) {
		r.command(&clusterv1.Command{Kind: &clusterv1.Command_CreateTopics{CreateTopics: &clusterv1.CreateTopics{
			Topics: []*clusterv1.CreateTopics_Topic{{Name: "taken", NumPartitions: 1, ReplicationFactor: 1}},
		}}})
		r.pass()
		r.change(clusterv1.ChangeMirror_ACTION_PAUSE)
		r.change(clusterv1.ChangeMirror_ACTION_FAILOVER)
		a := r.image().TopicByName("a").ID
		r.apply(metadata.MirrorPartitionRecord(a, 0, &clusterv1.MirrorPartition{Phase: clusterv1.MirrorPhase_MIRROR_PHASE_OPEN}))
		r.wantNoNote(r.pass(), "taken")
		r.command(&clusterv1.Command{Kind: &clusterv1.Command_ReverseMirrorTopic{ReverseMirrorTopic: &clusterv1.ReverseMirrorTopic{Mirror: "m", TopicId: a[:]}}})
		r.wantNote(r.pass(), "CONFLICT taken")
	}, kfake.SeedTopics(1, "a", "taken"))
}

func TestTheRemedyForAMovedGroupNamesItsCondition(t *testing.T) {
	onPipeline(t, func(p *pipeline) {
		p.change(clusterv1.ChangeMirror_ACTION_PAUSE)
		p.groups = []*mirrorv1.ListResponse_Group{{Id: []byte("g"), Moved: true}}
		p.wantNote(p.pass(), "delete the group here, but only while the mirror copies offsets")
	})
}

func TestExpiredGroupsDoNotHideADeletedTopic(t *testing.T) {
	onRig(t, &clusterv1.Mirror{}, func(r *rig) {
		r.apply(metadata.MirrorClaimRecord("m", metadata.TopicEntry("b", nil), metadata.ClaimShared))
		for i := range maxNotes + 5 {
			r.groups = append(r.groups, &mirrorv1.ListResponse_Group{Id: []byte(strconv.Itoa(i)), Topics: []string{"a"}})
		}
		notes := r.pass()
		r.wantNote(notes, "DELETED b: it was deleted here")
		r.wantNote(notes, "DELETED : 5 more are not shown")
	}, kfake.SeedTopics(1, "a", "b"))
}

func TestANoteAboutAllTopicsDoesNotHideOthers(t *testing.T) {
	var all []note
	for _, message := range []string{"common", "other"} {
		for i := range 2 * maxNotes {
			all = append(all, note{topic: strconv.Itoa(i), message: message})
		}
	}
	counts := map[string]int{}
	for _, n := range limited(all) {
		counts[n.message]++
	}
	if counts["common"] != maxNotes || counts["other"] != maxOtherNotes {
		t.Errorf("got the notes %v, want %d common and %d other ones", counts, maxNotes, maxOtherNotes)
	}
}

func TestOffsetsThatAreDeletedWithoutTheSourceAreNoted(t *testing.T) {
	for _, paused := range [][]string{nil, {"a"}} {
		onRig(t, &clusterv1.Mirror{}, func(r *rig) {
			for _, id := range []string{"kept", "moved", "deleted"} {
				r.groups = append(r.groups, &mirrorv1.ListResponse_Group{Id: []byte(id), Topics: []string{"a"}})
			}
			r.pass()
			r.change(clusterv1.ChangeMirror_ACTION_PAUSE, paused...)
			r.groups = []*mirrorv1.ListResponse_Group{r.groups[0], {Id: []byte("moved"), Moved: true}}
			notes := r.passes()
			r.wantNote(notes, "NOT_COPIED deleted: its copied offsets in 1 topic were deleted here")
			r.wantNoNote(notes, "NOT_COPIED kept")
			r.wantNoNote(notes, "NOT_COPIED moved")
			r.change(clusterv1.ChangeMirror_ACTION_RESUME)
			r.wantNoNote(r.pass(), "NOT_COPIED")
		}, kfake.SeedTopics(1, "a", "b"))
	}
}

func TestOffsetsThatCannotBeStoredStayNotedForAFailover(t *testing.T) {
	onRig(t, &clusterv1.Mirror{}, func(r *rig) {
		const unstored = "NOT_COPIED g: the last attempt to store its offsets here failed"
		r.produce("a", 1)
		r.commit("g", "a", 1)
		r.failure = &mirrorv1.CopyResponse_Failure{Message: []byte("no memory")}
		r.wantNote(r.passes(), unstored)
		r.change(clusterv1.ChangeMirror_ACTION_PAUSE)
		r.electController()
		r.wantNote(r.pass(), unstored)
		r.failure = nil
		r.change(clusterv1.ChangeMirror_ACTION_RESUME)
		r.wantNoNote(r.pass(), unstored)
	}, kfake.SeedTopics(1, "a"))
}

func TestGroupsStayNotedWhileTheOffsetsInTheirTopicAreNotCompared(t *testing.T) {
	for name, interrupt := range map[string]func(*rig){
		"paused":  func(r *rig) { r.change(clusterv1.ChangeMirror_ACTION_PAUSE, "a") },
		"failing": func(r *rig) { r.status = func(s *mirrorv1.PartitionStatus) { s.Error = "denied" } },
	} {
		t.Run(name, func(t *testing.T) {
			onRig(t, &clusterv1.Mirror{}, func(r *rig) {
				r.produce("a", 1)
				r.commit("early", "a", 1)
				r.failure = &mirrorv1.CopyResponse_Failure{Message: []byte("in use"), Skipped: true}
				r.wantNote(r.passes(), "GROUP_SKIPPED early")

				interrupt(r)
				r.failure, r.groups = nil, []*mirrorv1.ListResponse_Group{{Id: []byte("late"), Moved: true}}
				notes := r.passes()
				r.wantNote(notes, "GROUP_SKIPPED early")
				r.wantNote(notes, "GROUP_SKIPPED late")

				r.status = nil
				r.change(clusterv1.ChangeMirror_ACTION_RESUME)
				r.wantNoNote(r.passes(), "GROUP_SKIPPED")
			}, kfake.SeedTopics(1, "a", "b"))
		})
	}
}

func TestAPausedTopicProlongsOnlyTheNotesThatItCanHaveCaused(t *testing.T) {
	for kind, skipped := range map[string]bool{"GROUP_SKIPPED": true, "NOT_COPIED": false} {
		t.Run(kind, func(t *testing.T) {
			onRig(t, &clusterv1.Mirror{}, func(r *rig) {
				for _, topic := range []string{"a", "b"} {
					r.produce(topic, 1)
					r.commit("g", topic, 1)
				}
				r.passes()
				r.change(clusterv1.ChangeMirror_ACTION_PAUSE, "a")
				failure := &mirrorv1.CopyResponse_Failure{Message: []byte("rejected"), Skipped: skipped}
				r.failure = failure
				r.wantNote(r.passes(), kind+" g")
				r.failure = nil
				r.wantNoNote(r.passes(), kind+" g")

				r.failure = failure
				r.passes()
				r.change(clusterv1.ChangeMirror_ACTION_RESUME, "a")
				r.passes()
				r.change(clusterv1.ChangeMirror_ACTION_PAUSE, "a")
				r.passes()
				r.failure = nil
				r.wantNote(r.passes(), kind+" g")
			}, kfake.SeedTopics(1, "a", "b"))
		})
	}
}

// The lag time of such a copy stays at 0, so a failover could not show that its offsets are outdated.
func TestOffsetsAreCopiedInAnIdleTopicBelowItsMinISR(t *testing.T) {
	onRig(t, &clusterv1.Mirror{}, func(r *rig) {
		r.status = func(s *mirrorv1.PartitionStatus) {
			s.Error = "the partition has fewer in-sync replicas than min.insync.replicas" // as release 0.4.0 reports it
		}
		r.produce("a", 1)
		r.commit("g", "a", 1)
		r.passes()
		r.wantNote(r.copied(), "g a-0=1")
	}, kfake.SeedTopics(1, "a"))
}

func TestAReversalStaysNotedUntilTheOffsetsInAllItsTopicsAreReplaced(t *testing.T) {
	onRig(t, &clusterv1.Mirror{}, func(r *rig) {
		r.status = func(s *mirrorv1.PartitionStatus) { s.SyncedMs = 1 }
		r.commit("g", "in", 0)
		r.passes()
		r.change(clusterv1.ChangeMirror_ACTION_PAUSE, "in", "other")
		r.must(r.w.changeAhead(r.t.Context(), func(t *metadata.Topic, a *ahead) {
			if t.Name != "other" {
				a.exemption = exemptReversal
			}
		}))
		r.wantNote(r.passes(), "OFFSETS_AHEAD out")
		r.change(clusterv1.ChangeMirror_ACTION_RESUME, "in")
		r.wantNoNote(r.passes(), "OFFSETS_AHEAD")
	}, kfake.SeedTopics(1, "in", "out", "other"))
}

func TestAClosedMirrorDropsTheNotesOfTopicsThatTheSourceHasDeleted(t *testing.T) {
	for _, watched := range []bool{true, false} {
		onRig(t, &clusterv1.Mirror{}, func(r *rig) {
			r.pass()
			r.deleteTopic("uncopied")
			r.change(clusterv1.ChangeMirror_ACTION_FAILOVER)
			for _, name := range []string{"a", "deleted"} {
				r.apply(metadata.MirrorPartitionRecord(r.image().TopicByName(name).ID, 0, &clusterv1.MirrorPartition{Phase: clusterv1.MirrorPhase_MIRROR_PHASE_OPEN}))
			}
			r.deleteTopic("deleted")
			if !watched {
				r.deleteTopic("a")
			}
			on(r, func(req *kmsg.MetadataRequest) kmsg.Response {
				if len(req.Topics) == 0 {
					return nil
				}
				resp := &kmsg.MetadataResponse{Version: req.Version, ClusterID: new("source"), Brokers: []kmsg.MetadataResponseBroker{{Host: "127.0.0.1", Port: 9092}}}
				for _, rt := range req.Topics {
					resp.Topics = append(resp.Topics, kmsg.MetadataResponseTopic{Topic: rt.Topic, ErrorCode: kerr.TopicAuthorizationFailed.Code})
				}
				return resp
			})
			r.pass()
			r.wantNote(r.pass(), "DELETED deleted: it was deleted here")
			on[kmsg.Request](r, nil)
			r.wantNote(r.pass(), "NOT_COPIED uncopied: "+copyDeleted)

			_, err := r.admin.DeleteTopics(r.t.Context(), "uncopied", "deleted")
			r.must(err)
			r.wantNoNote(r.pass(), "uncopied")
			r.change(clusterv1.ChangeMirror_ACTION_PAUSE)
			r.wantNoNote(r.pass(), "DELETED deleted")
			r.electController()
			r.wantNoNote(r.pass(), "uncopied")
		}, kfake.SeedTopics(1, "a", "uncopied", "deleted"))
	}
}
