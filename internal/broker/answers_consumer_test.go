package broker

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

type (
	consumerBeat = kmsg.ConsumerGroupHeartbeatRequest
	ownedTopics  = []kmsg.ConsumerGroupHeartbeatRequestTopic
)

// groupMember is a member of the consumer protocol that sends single requests with all their fields.
type groupMember struct {
	*rawConn
	req  consumerBeat
	last *kmsg.ConsumerGroupHeartbeatResponse
}

func newGroupMember(c *rawConn, groupID, id string, topics ...string) *groupMember {
	findCoordinator(c, coordinatorOfGroups, groupID)
	return &groupMember{rawConn: c, req: consumerBeat{
		Group: groupID, MemberID: id, RebalanceTimeoutMillis: 60_000, SubscribedTopicNames: topics, Topics: ownedTopics{},
	}}
}

// try sends a changed heartbeat, and does not act on the response.
func (m *groupMember) try(change func(*consumerBeat)) int16 {
	req := m.req
	change(&req)
	return untilSettled(func() int16 {
		m.last = do[*kmsg.ConsumerGroupHeartbeatResponse](m.rawConn, &req, 1)
		return m.last.ErrorCode
	})
}

// beat sends a heartbeat and accepts its epoch and assignment.
func (m *groupMember) beat() int16 {
	if code := m.try(func(*consumerBeat) {}); code != codeNone {
		return code
	}
	m.req.MemberEpoch, m.req.Topics = m.last.MemberEpoch, ownedTopics{}
	for _, t := range m.last.Assignment.Topics {
		m.req.Topics = append(m.req.Topics, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: t.TopicID, Partitions: t.Partitions})
	}
	return codeNone
}

func (m *groupMember) partitions() (all []int32) {
	for _, t := range m.req.Topics {
		all = append(all, t.Partitions...)
	}
	slices.Sort(all)
	return all
}

// await sends heartbeats until the member has n partitions.
func (m *groupMember) await(n int) *groupMember {
	m.t.Helper()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(50 * time.Millisecond) {
		if code := m.beat(); code != codeNone || time.Now().After(deadline) {
			m.t.Fatalf("member %s has partitions %v, want %d; code %d", m.req.MemberID, m.partitions(), n, code)
		}
		if len(m.partitions()) == n {
			return m
		}
	}
}

// beatAt sends a heartbeat with another epoch.
func (m *groupMember) beatAt(epoch int32) int16 {
	return m.try(func(r *consumerBeat) { r.MemberEpoch = epoch })
}

func (m *groupMember) commit(version int16, epoch, partition int32) int16 {
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group, req.MemberID, req.Generation = m.req.Group, m.req.MemberID, epoch
	req.Topics = []kmsg.OffsetCommitRequestTopic{{
		Topic: m.req.SubscribedTopicNames[0], Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Partition: partition, Offset: 7}},
	}}
	return do[*kmsg.OffsetCommitResponse](m.rawConn, req, version).Topics[0].Partitions[0].ErrorCode
}

func (m *groupMember) commitIn(p txnClient, version int16, topic topicRef, epoch, partition int32) int16 {
	req := &kmsg.TxnOffsetCommitRequest{
		TransactionalID: p.name, ProducerID: p.ID, ProducerEpoch: p.Epoch, Group: m.req.Group, MemberID: m.req.MemberID, Generation: epoch,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{{
			Topic: topic.name, TopicID: topic.id, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Partition: partition}},
		}},
	}
	return untilSettled(func() int16 {
		return do[*kmsg.TxnOffsetCommitResponse](m.rawConn, req, version).Topics[0].Partitions[0].ErrorCode
	})
}

// fetch returns the error code and the number of topics with offsets.
func (m *groupMember) fetch(id *string, epoch int32) string {
	req := &kmsg.OffsetFetchRequest{Groups: []kmsg.OffsetFetchRequestGroup{{Group: m.req.Group, MemberID: id, MemberEpoch: epoch}}}
	g := one(m.t, do[*kmsg.OffsetFetchResponse](m.rawConn, req, 9).Groups)
	return fmt.Sprint(g.ErrorCode, "/", len(g.Topics))
}

// describe returns the group's state and epochs, and each member's type, epoch, and number of held and target partitions.
func (m *groupMember) describe() string {
	g := one(m.t, do[*kmsg.ConsumerGroupDescribeResponse](m.rawConn, &kmsg.ConsumerGroupDescribeRequest{Groups: []string{m.req.Group}}, 1).Groups)
	if g.ErrorCode != codeNone {
		return fmt.Sprint(g.ErrorCode)
	}
	count := func(a kmsg.Assignment) (n int) {
		for _, t := range a.TopicPartitions {
			n += len(t.Partitions)
		}
		return n
	}
	var members []string
	for _, mb := range g.Members {
		members = append(members, fmt.Sprintf("%d@%d:%d>%d", mb.MemberType, mb.MemberEpoch, count(mb.Assignment), count(mb.TargetAssignment)))
	}
	slices.Sort(members)
	return fmt.Sprintf("%s/%s/%d/%d%v", g.State, g.AssignorName, g.Epoch, g.AssignmentEpoch, members)
}

func (m *groupMember) listed(types ...string) string {
	var resp *kmsg.ListGroupsResponse
	untilSettled(func() int16 {
		resp = do[*kmsg.ListGroupsResponse](m.rawConn, &kmsg.ListGroupsRequest{TypesFilter: types}, 5)
		return resp.ErrorCode
	})
	for _, g := range resp.Groups {
		if g.Group == m.req.Group {
			return g.GroupType + "/" + g.ProtocolType + "/" + g.GroupState
		}
	}
	return "unlisted"
}

// firstMember returns a member of a new group, before its join, and its topic of two partitions.
func firstMember(a *asker) (*groupMember, topicRef) {
	topic := a.topic(2)
	return newGroupMember(a.rawConn, a.name(), "a", topic.name), topic
}

func (m *groupMember) peer(id string) *groupMember {
	return newGroupMember(m.rawConn, m.req.Group, id, m.req.SubscribedTopicNames...)
}

// share lets a second member join, and moves one of two partitions to it.
func (m *groupMember) share() *groupMember {
	other := m.await(2).peer("b").await(0)
	m.await(1).beat()
	return other.await(1)
}

func TestAnswersOfConsumerGroups(t *testing.T) {
	checkAnswers(t, []answer{
		{"a partition moves", func(a *asker) any {
			m, _ := firstMember(a)
			first, other := m.await(2).describe(), m.peer("b").await(0)
			m.await(1)
			return []any{first, m.last.HeartbeatIntervalMillis, other.await(0).describe(), m.beat(), other.await(1).describe()}
		}, "[Stable/uniform/2/2[1@2:2>2] 5000 Reconciling/uniform/3/3[1@2:2>1 1@3:0>1] 0 Stable/uniform/3/3[1@3:1>1 1@3:1>1]]"},
		{"invalid joins", func(a *asker) any {
			m, topic := firstMember(a)
			return []any{
				m.try(func(r *consumerBeat) { r.MemberID = "" }), m.try(func(r *consumerBeat) { r.Group = " " }),
				m.try(func(r *consumerBeat) { r.InstanceID = new("") }), m.try(func(r *consumerBeat) { r.RackID = new("") }),
				m.try(func(r *consumerBeat) { r.RebalanceTimeoutMillis = -1 }), m.try(func(r *consumerBeat) { r.SubscribedTopicNames = nil }),
				m.try(func(r *consumerBeat) { r.Topics = nil }),
				m.try(func(r *consumerBeat) { r.Topics = ownedTopics{{TopicID: topic.id, Partitions: []int32{0}}} }),
				m.beatAt(-2), m.beatAt(-3), m.beatAt(-1), m.beatAt(1),
				m.try(func(r *consumerBeat) { r.ServerAssignor = new("sticky") }),
				m.try(func(r *consumerBeat) { r.SubscribedTopicRegex = new("[") }),
				m.try(func(r *consumerBeat) { r.SubscribedTopicRegex = new("(?!a).*") }), m.listed(),
			}
		}, "[42 42 42 42 42 42 42 42 42 42 69 69 112 128 128 unlisted]"},
		{"epochs", func(a *asker) any {
			m, _ := firstMember(a)
			other := m.share()
			return []any{
				m.beatAt(4), m.beatAt(1), m.try(func(r *consumerBeat) { r.MemberEpoch, r.Topics = 2, other.req.Topics }),
				m.try(func(r *consumerBeat) { r.MemberID = "c" }), m.beatAt(2), fmt.Sprint(m.last.MemberEpoch),
				m.try(func(r *consumerBeat) { r.MemberEpoch, r.Topics = 0, ownedTopics{} }), m.describe(),
			}
		}, "[110 110 110 25 0 3 0 Stable/uniform/3/3[1@3:1>1 1@3:1>1]]"},
		{"static members", func(a *asker) any {
			m, _ := firstMember(a)
			next := m.peer("b")
			m.req.InstanceID, next.req.InstanceID = new("i"), new("i")
			m.await(2)
			return []any{next.beat(), m.beatAt(-2), m.describe(), next.beat(), next.partitions(), m.beat(), m.describe()}
		}, "[111 0 Reconciling/uniform/2/2[1@-2:2>2] 0 [0 1] 82 Stable/uniform/2/2[1@2:2>2]]"},
		{"offsets", func(a *asker) any {
			m, _ := firstMember(a)
			other := m.share()
			kept, moved := m.partitions()[0], other.partitions()[0]
			return []any{
				m.commit(9, 3, kept), m.commit(9, 2, kept), m.commit(9, 1, kept), m.commit(9, 4, kept), m.commit(9, 2, moved),
				other.commit(9, 2, moved), m.commit(8, 3, kept), m.peer("").commit(9, -1, kept),
				m.fetch(new("a"), 3), m.fetch(new("a"), 2), m.fetch(new("c"), 3), m.fetch(nil, -1),
			}
		}, "[0 0 113 113 113 113 35 25 0/1 113/0 25/0 0/1]"},
		{"transactional offsets", func(a *asker) any {
			m, topic := firstMember(a)
			moved, p := m.share().partitions()[0], newTxnClient(a.rawConn, a.name())
			return []any{
				m.commitIn(p, 5, topic, 2, 1-moved), m.commitIn(p, 5, topic, 2, moved), m.commitIn(p, 6, topic, 2, moved),
				m.peer("").commitIn(p, 5, topic, -1, moved), p.end(5, false),
			}
		}, "[0 22 113 0 0]"},
		{"administration", func(a *asker) any {
			m, topic := firstMember(a)
			m.await(2).commit(9, 2, 0)
			_, offsets := deleteOffsets(a.rawConn, a.name(), topic.name)
			classic := one(a.t, do[*kmsg.DescribeGroupsResponse](a.rawConn, &kmsg.DescribeGroupsRequest{Groups: []string{a.name()}}, 6).Groups)
			remove := &kmsg.LeaveGroupRequest{Group: a.name(), Members: []kmsg.LeaveGroupRequestMember{{MemberID: "a"}}}
			return []any{
				m.listed("Consumer"), m.listed("classic"), slices.Max(offsets), classic.ErrorCode, deleteGroups(a.rawConn, 2, a.name()),
				do[*kmsg.LeaveGroupResponse](a.rawConn, remove, 5).Members[0].ErrorCode, m.beat(), m.listed(), m.peer("").commit(9, -1, 0),
				deleteGroups(a.rawConn, 2, a.name()), m.describe(), m.fetch(nil, -1),
			}
		}, "[consumer/consumer/Stable unlisted 86 69 [68] 0 25 consumer/consumer/Empty 0 [0] 69 0/0]"},
	})
}

func TestAnswersOfGroupMigration(t *testing.T) {
	// begin creates a stable classic group, and returns a member of the consumer protocol for it.
	begin := func(a *asker, protocolType string, userData []byte) (*groupMember, *kmsg.JoinGroupRequest) {
		m, topic := firstMember(a)
		join := &kmsg.JoinGroupRequest{
			Group: a.name(), ProtocolType: protocolType, SessionTimeoutMillis: 60_000, RebalanceTimeoutMillis: 60_000,
			Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: subscription(topic.name)}},
		}
		untilSettled(func() int16 {
			resp := do[*kmsg.JoinGroupResponse](a.rawConn, join, 3)
			join.MemberID = resp.MemberID
			return resp.ErrorCode
		})
		all := kmsg.ConsumerMemberAssignment{UserData: userData, Topics: []kmsg.ConsumerMemberAssignmentTopic{{Topic: topic.name, Partitions: []int32{0, 1}}}}
		syncAs(a.rawConn, 3, a.name(), join.MemberID, 1, map[string]string{join.MemberID: string(all.AppendTo(nil))})
		return m, join
	}
	checkAnswers(t, []answer{
		{"upgrade and downgrade", func(a *asker) any {
			m, join := begin(a, "consumer", nil)
			beat := func(generation int32) int16 {
				return do[*kmsg.HeartbeatResponse](a.rawConn, &kmsg.HeartbeatRequest{Group: a.name(), MemberID: join.MemberID, Generation: generation}, 4).ErrorCode
			}
			results := []any{m.describe(), m.peer(join.MemberID).commit(8, 1, 0), m.await(0).describe(), beat(1)}
			joined := do[*kmsg.JoinGroupResponse](a.rawConn, join, 9)
			synced := syncAs(a.rawConn, 3, a.name(), join.MemberID, joined.Generation, nil)
			return append(results, joined.Generation, joined.LeaderID == "", synced.ErrorCode, beat(1), beat(2), m.await(1).describe(),
				m.beatAt(-1), m.listed(), m.fetch(nil, -1))
		}, "[69 0 Reconciling/uniform/2/2[0@1:2>1 1@2:0>1] 27 2 true 0 22 0 Stable/uniform/2/2[0@2:1>1 1@2:1>1] 0 classic/consumer/PreparingRebalance 0/1]"},
		{"another protocol type", func(a *asker) any {
			m, _ := begin(a, "connect", nil)
			return []any{m.beat(), m.listed()}
		}, "[69 classic/connect/Stable]"},
		{"user data", func(a *asker) any {
			m, _ := begin(a, "consumer", []byte("tasks"))
			return []any{m.beat(), m.listed()}
		}, "[69 classic/consumer/Stable]"},
	})
}
