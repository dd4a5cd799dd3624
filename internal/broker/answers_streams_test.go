package broker

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

type (
	streamsBeat          = kmsg.StreamsGroupHeartbeatRequest
	subtopologyOfRequest = kmsg.StreamsGroupHeartbeatRequestTopologySubtopology
	copartitions         = []kmsg.StreamsGroupHeartbeatRequestTopologySubtopologyCopartitionGroup
)

func streamsJoin(groupID, id string, subtopologies ...subtopologyOfRequest) streamsBeat {
	none := []kmsg.TaskIDs{}
	return streamsBeat{
		Group: groupID, MemberID: id, ProcessID: &id, RebalanceTimeoutMillis: 60_000, EndpointInformationEpoch: -1,
		Topology:    &kmsg.StreamsGroupHeartbeatRequestTopology{Subtopologies: slices.Clone(subtopologies)},
		ActiveTasks: none, StandbyTasks: none, WarmupTasks: none,
	}
}

// countingTopology reads a topic into a store whose changelog is named after the topic.
func countingTopology(topic string) subtopologyOfRequest {
	changelog := kmsg.TopicInfo{Topic: topic + "-log", Configs: []kmsg.TopicInfoConfig{{Key: "cleanup.policy", Value: "compact"}}}
	return subtopologyOfRequest{SubtopologyID: "0", SourceTopics: []string{topic}, StateChangelogTopics: []kmsg.TopicInfo{changelog}}
}

// streamThread is a member of a streams group that sends single requests.
type streamThread struct {
	*rawConn
	others *groupMember // sends its requests for offsets and lists
	req    streamsBeat
	last   *kmsg.StreamsGroupHeartbeatResponse
}

func newStreamThread(c *rawConn, groupID, id, topic string) *streamThread {
	return &streamThread{rawConn: c, others: newGroupMember(c, groupID, id, topic), req: streamsJoin(groupID, id, countingTopology(topic))}
}

// firstThread returns a member of a new group, before its join. Its topic has two partitions.
func firstThread(a *asker, settings ...string) *streamThread {
	alterIn(a.rawConn, 1, ops(groupResource, a.name(), append(settings, "streams.initial.rebalance.delay.ms=0")...))
	return newStreamThread(a.rawConn, a.name(), "a", a.topic(2).name)
}

func (m *streamThread) peer(id string) *streamThread {
	return newStreamThread(m.rawConn, m.req.Group, id, m.others.req.SubscribedTopicNames[0])
}

// try sends a changed heartbeat, and does not act on the response.
func (m *streamThread) try(change func(*streamsBeat)) int16 {
	req := m.req
	change(&req)
	return untilSettled(func() int16 {
		m.last = do[*kmsg.StreamsGroupHeartbeatResponse](m.rawConn, &req, 1)
		return m.last.ErrorCode
	})
}

func (m *streamThread) beatAt(epoch int32) int16 {
	return m.try(func(r *streamsBeat) { r.MemberEpoch, r.Topology = epoch, nil })
}

// tryTopology sends the join of a new member with a changed topology.
func (m *streamThread) tryTopology(change func(*subtopologyOfRequest)) int16 {
	return m.peer("new").try(func(r *streamsBeat) { change(&r.Topology.Subtopologies[0]) })
}

// beat sends a heartbeat and accepts its epoch and tasks.
func (m *streamThread) beat() int16 {
	if code := m.try(func(*streamsBeat) {}); code != codeNone {
		return code
	}
	if m.req.MemberEpoch, m.req.Topology = m.last.MemberEpoch, nil; m.last.ActiveTasks != nil {
		m.req.ActiveTasks, m.req.StandbyTasks = m.last.ActiveTasks, m.last.StandbyTasks
	}
	return codeNone
}

func taskCounts(lists ...[]kmsg.TaskIDs) string {
	counts := make([]int, len(lists))
	for i, list := range lists {
		for _, ids := range list {
			counts[i] += len(ids.Partitions)
		}
	}
	return fmt.Sprint(counts)
}

func (m *streamThread) until(done func() bool) *streamThread {
	m.t.Helper()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(50 * time.Millisecond) {
		if code := m.beat(); code != codeNone || time.Now().After(deadline) {
			m.t.Fatalf("member %s got %+v: %s", m.req.MemberID, m.last, orNullText(m.last.ErrorMessage))
		}
		if done() {
			return m
		}
	}
}

// await sends heartbeats until the member has the given numbers of tasks, and no status.
func (m *streamThread) await(active, standby int) *streamThread {
	m.t.Helper()
	return m.until(func() bool {
		return taskCounts(m.req.ActiveTasks, m.req.StandbyTasks) == fmt.Sprint([]int{active, standby}) && len(m.last.Status) == 0
	})
}

// awaitStatus sends heartbeats until the only status mentions text, and returns its code.
func (m *streamThread) awaitStatus(text string) int8 {
	m.t.Helper()
	m.until(func() bool { return len(m.last.Status) == 1 && strings.Contains(m.last.Status[0].StatusDetail, text) })
	return m.last.Status[0].StatusCode
}

func (m *streamThread) described() kmsg.StreamsGroupDescribeResponseGroup {
	req := &kmsg.StreamsGroupDescribeRequest{Groups: []string{m.req.Group}, IncludeTopologyDescription: true}
	return one(m.t, do[*kmsg.StreamsGroupDescribeResponse](m.rawConn, req, 1).Groups)
}

func TestAnswersOfStreamsTopologies(t *testing.T) {
	checkAnswers(t, []answer{
		{"internal topics", func(a *asker) any {
			m := firstThread(a)
			status := m.awaitStatus("-log")
			g := m.await(2, 0).described()
			return []any{
				status, g.State, *g.AssignorName, g.Topology.Subtopologies[0].StateChangelogTopics[0].NumPartitions,
				*one(a.t, describe(a.rawConn, 4, topicResource, a.name()+"-log", "cleanup.policy").Configs).Value,
				m.last.HeartbeatIntervalMillis, m.last.TaskOffsetIntervalMillis, m.last.AcceptableRecoveryLag,
			}
		}, "[3 Stable sticky 2 compact 5000 60000 10000]"},
		{"a failed creation", func(a *asker) any {
			m := firstThread(a)
			m.req.Topology.Subtopologies[0].StateChangelogTopics[0].Configs[0].Key = "no.such.setting"
			return []any{m.awaitStatus("no.such.setting"), m.others.listed("streams")}
		}, "[3 streams/streams/NotReady]"},
		{"a missing source", func(a *asker) any {
			m := newStreamThread(a.rawConn, a.name(), "a", a.name())
			results := []any{m.awaitStatus(a.name()), m.described().State}
			a.topic(1)
			return append(results, m.await(1, 0).described().State)
		}, "[1 NotReady Stable]"},
		{"copartitioning", func(a *asker) any {
			m := firstThread(a)
			s := &m.req.Topology.Subtopologies[0]
			s.RepartitionSourceTopics = []kmsg.TopicInfo{{Topic: a.name() + "-re", NumPartitions: 3}}
			s.CopartitionGroups = copartitions{{SourceTopics: []int16{0}, RepartitionSourceTopics: []int16{0}}}
			return m.awaitStatus("-re")
		}, "2"},
		{"invalid topologies", func(a *asker) any {
			m := firstThread(a)
			return []any{
				m.tryTopology(func(s *subtopologyOfRequest) { s.SourceTopics = nil }),
				m.tryTopology(func(s *subtopologyOfRequest) { s.SourceTopics[0] = "a b" }),
				m.tryTopology(func(s *subtopologyOfRequest) { s.StateChangelogTopics[0].Topic = "__consumer_offsets" }),
				m.tryTopology(func(s *subtopologyOfRequest) { s.StateChangelogTopics[0].NumPartitions = 2 }),
				m.tryTopology(func(s *subtopologyOfRequest) { s.RepartitionSourceTopics = []kmsg.TopicInfo{{Topic: "unwritten"}} }),
				m.tryTopology(func(s *subtopologyOfRequest) { s.SourceTopicRegex = []string{".*"} }), m.others.listed(),
			}
		}, "[130 130 130 130 130 42 unlisted]"},
		{"other topologies", func(a *asker) any {
			m := firstThread(a)
			m.req.Topology.Epoch = 1
			m.await(2, 0)
			return []any{
				m.peer("b").try(func(r *streamsBeat) { r.Topology.Epoch = 2 }),
				m.peer("b").try(func(r *streamsBeat) { r.Topology.Epoch, r.Topology.Subtopologies[0].SubtopologyID = 1, "1" }),
				len(m.described().Members), m.peer("b").awaitStatus("topology epoch"),
			}
		}, "[42 42 1 0]"},
	})
}

func TestAnswersOfStreamsGroups(t *testing.T) {
	checkAnswers(t, []answer{
		{"standbys, endpoints and offsets", func(a *asker) any {
			m := firstThread(a, "streams.num.standby.replicas=1")
			m.req.UserEndpoint = &kmsg.StreamsGroupHeartbeatRequestUserEndpoint{Host: "localhost", Port: 65000}
			first := m.await(2, 0).req.MemberEpoch
			other := m.peer("b").await(0, 1)
			m.await(1, 1).beat()
			e := one(a.t, other.await(1, 1).last.PartitionsByUserEndpoint)
			kept, moved := e.ActivePartitions[0].Partitions[0], e.StandbyPartitions[0].Partitions[0]
			other.try(func(r *streamsBeat) { r.EndpointInformationEpoch = other.last.EndpointInformationEpoch })
			return []any{
				e.UserEndpoint.Port, other.last.PartitionsByUserEndpoint == nil, m.described().State,
				m.others.commit(9, first, kept), m.others.commit(9, first, moved), m.others.commit(9, first-1, kept),
				m.others.commit(8, m.req.MemberEpoch, kept), m.others.fetch(new("a"), m.req.MemberEpoch), m.others.fetch(new("a"), first),
			}
		}, "[65000 true Stable 0 113 113 35 0/1 113/0]"},
		{"invalid requests", func(a *asker) any {
			m := firstThread(a)
			results := []any{
				m.try(func(r *streamsBeat) { r.MemberID = "" }), m.try(func(r *streamsBeat) { r.Topology = nil }),
				m.try(func(r *streamsBeat) { r.StandbyTasks = nil }), m.try(func(r *streamsBeat) { r.MemberEpoch = 1 }),
				m.beatAt(1), m.described().ErrorCode,
			}
			epoch := m.await(2, 0).req.MemberEpoch
			return append(results, m.beatAt(epoch+1), m.peer("b").beatAt(epoch),
				m.try(func(r *streamsBeat) { r.ActiveTasks = []kmsg.TaskIDs{{SubtopologyID: "0", Partitions: []int32{2}}} }),
				m.try(func(r *streamsBeat) { r.StandbyTasks = []kmsg.TaskIDs{{SubtopologyID: "x", Partitions: []int32{0}}} }),
				m.described().Epoch == epoch)
		}, "[42 42 42 42 69 69 110 25 42 42 true]"},
		{"static members", func(a *asker) any {
			m := firstThread(a)
			next := m.peer("b")
			m.req.InstanceID, next.req.InstanceID, next.req.ProcessID = new("i"), new("i"), m.req.ProcessID
			m.await(2, 0)
			return []any{next.beat(), m.beatAt(-2), next.beat(), taskCounts(next.req.ActiveTasks), next.req.MemberEpoch == m.req.MemberEpoch, m.beat()}
		}, "[111 0 0 [2] true 82]"},
		{"application shutdown", func(a *asker) any {
			m := firstThread(a).await(2, 0)
			m.peer("b").await(0, 0).try(func(r *streamsBeat) { r.MemberEpoch, r.ShutdownApplication = -1, true })
			return []any{m.awaitStatus("shutdown"), m.beatAt(-1), m.peer("c").await(2, 0).described().State}
		}, "[4 0 Stable]"},
		{"other types of group", func(a *asker) any {
			m := firstThread(a).await(2, 0)
			m.others.commit(9, m.req.MemberEpoch, 0)
			join := &kmsg.JoinGroupRequest{
				Group: a.name(), ProtocolType: "consumer", SessionTimeoutMillis: 60_000, RebalanceTimeoutMillis: 60_000,
				Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "stream", Metadata: subscription(a.name())}},
			}
			_, offsets := deleteOffsets(a.rawConn, a.name(), a.name())
			results := []any{
				do[*kmsg.JoinGroupResponse](a.rawConn, join, 3).ErrorCode, m.others.beat(), slices.Max(offsets),
				deleteGroups(a.rawConn, 2, a.name()), m.beatAt(-1),
			}
			leave := &kmsg.LeaveGroupRequest{Group: a.name(), MemberID: do[*kmsg.JoinGroupResponse](a.rawConn, join, 3).MemberID}
			next := m.peer("b")
			return append(results, next.beat(), do[*kmsg.LeaveGroupResponse](a.rawConn, leave, 2).ErrorCode, m.others.listed(),
				next.await(2, 0).others.listed(), m.others.fetch(nil, -1), next.beatAt(-1), deleteGroups(a.rawConn, 2, a.name()), m.others.listed())
		}, "[23 69 86 [68] 0 69 0 classic/consumer/Empty streams/streams/Stable 0/1 0 [0] unlisted]"},
	})
}
