package broker

import (
	"bytes"
	"errors"
	"regexp"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/security/acl"
)

func TestStreamsGroupPermissions(t *testing.T) {
	var audit bytes.Buffer
	inBox(t, func(t *testing.T, b *box) {
		w, changelog := newRightsWorld(t, func(bool) *rawConn { return b.dial() }), seen+"-log"
		readGroup := topicRight("user0", acl.Read, "app")
		readGroup.Resource = acl.Group
		grant := func(onChangelog ...acl.Operation) {
			acls := []acl.Binding{readGroup, topicRight("user0", acl.Describe, seen)}
			for _, op := range onChangelog {
				acls = append(acls, topicRight("user0", op, changelog))
			}
			w.grant([]holder{{acls: acls}})
		}
		grant()
		m := newStreamThread(w.as("user0"), "app", "a", seen)
		m.req.Topology.Epoch = 1
		wantEqual(t, "join without DESCRIBE", m.beat(), codeTopicAuthorizationFailed)

		grant(acl.Describe)
		m.awaitStatus("User:user0 needs CREATE permission")
		wantEqual(t, "created without CREATE", b.ctl.Image().TopicByName(changelog) != nil, false)

		grant(acl.Describe, acl.Create)
		m.until(func() bool { return len(m.req.ActiveTasks) > 0 })
		wantEqual(t, "description", m.described().State, "Stable")
		synctest.Wait()
		if !regexp.MustCompile(`"create topic" on=` + changelog + " user=user0").Match(audit.Bytes()) {
			t.Errorf("the audit log lacks the creation:\n%s", &audit)
		}

		grant()
		wantEqual(t, "description without DESCRIBE", m.described().ErrorCode, codeTopicAuthorizationFailed)
		wantEqual(t, "heartbeat without DESCRIBE", m.beat(), codeTopicAuthorizationFailed)
		wantEqual(t, "join with a stale topology that omits the topic",
			m.tryTopology(func(s *subtopologyOfRequest) { s.StateChangelogTopics = nil }), codeTopicAuthorizationFailed)
		wantEqual(t, "leave", m.beatAt(-1), codeNone)
	}, withRights, withAudit(&audit))
}

func TestStreamsHeartbeatsContinueWithoutController(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		m := firstThread(&asker{rawConn: b.dial()})
		b.ctl.setLost(errors.New("no quorum"))
		m.awaitStatus("no quorum")
		b.ctl.setLost(nil)
		m.await(2, 0)
	})
}

func TestTopologyDescription(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		m := firstThread(&asker{rawConn: b.dial()})
		update := func(member string, epoch int32, nodes int) int16 {
			req := &kmsg.StreamsGroupTopologyDescriptionUpdateRequest{Group: m.req.Group, MemberID: member, TopologyEpoch: epoch}
			req.TopologyDescription.Subtopologies = []kmsg.TopologyDescriptionSubtopology{{Nodes: make([]kmsg.TopologyDescriptionNode, nodes)}}
			return do[*kmsg.StreamsGroupTopologyDescriptionUpdateResponse](m.rawConn, req, 0).ErrorCode
		}
		m.until(func() bool { return m.last.TopologyDescriptionRequired })
		wantEqual(t, "rejected updates", []int16{update("b", 0, 1), update("a", 1, 1), update("a", 0, 40_000)},
			[]int16{codeUnknownMemberID, codeInvalidRequest, codeDescriptionUpdateFailed})
		wantEqual(t, "status", m.described().TopologyDescriptionStatus, descriptionNotStored)

		wantEqual(t, "update", update("a", 0, 2), codeNone)
		g := m.described()
		wantEqual(t, "status", g.TopologyDescriptionStatus, descriptionAvailable)
		wantEqual(t, "nodes", len(g.TopologyDescription.Subtopologies[0].Nodes), 2)
	})
}

func TestStreamsGroupsNeedTheirFeature(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		m := newStreamThread(b.dial(), "g", "a", "t")
		wantEqual(t, "a new cluster", advertisedKeys(m.rawConn, "StreamsGroup"), "[88 89 93]")
		b.ctl.apply(metadata.FeatureRecord(metadata.StreamsVersion, 0))
		wantEqual(t, "level 0", []any{advertisedKeys(m.rawConn, "StreamsGroup"), m.beat(), m.described().ErrorCode, m.others.listed()},
			"[[] 35 35 unlisted]")
	})
}
