package broker

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

type shareBeat = kmsg.ShareGroupHeartbeatRequest

// shareGroupClient is a member and an admin client of one share group with one topic.
type shareGroupClient struct {
	*rawConn
	req  shareBeat
	last *kmsg.ShareGroupHeartbeatResponse
}

func newShareGroupClient(c *rawConn, groupID, topic string) *shareGroupClient {
	findCoordinator(c, coordinatorOfGroups, groupID)
	m := &shareGroupClient{rawConn: c, req: shareBeat{GroupID: groupID, MemberID: "a", SubscribedTopicNames: []string{topic}}}
	m.beatAt(1000) // waits for the coordinator
	return m
}

func (m *shareGroupClient) topic() string { return m.req.SubscribedTopicNames[0] }

func (m *shareGroupClient) try(change func(*shareBeat)) int16 {
	req := m.req
	change(&req)
	return untilSettled(func() int16 {
		m.last = do[*kmsg.ShareGroupHeartbeatResponse](m.rawConn, &req, 1)
		return m.last.ErrorCode
	})
}

func (m *shareGroupClient) beatAt(epoch int32) int16 {
	return m.try(func(r *shareBeat) { r.MemberEpoch = epoch })
}

// await sends heartbeats until the member has n partitions.
func (m *shareGroupClient) await(n int) *shareGroupClient {
	m.t.Helper()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(50 * time.Millisecond) {
		if code := m.beatAt(m.req.MemberEpoch); code != codeNone || time.Now().After(deadline) {
			m.t.Fatalf("member %s wants %d partitions, and got %+v", m.req.MemberID, n, m.last)
		}
		m.req.MemberEpoch = m.last.MemberEpoch
		if topics := m.last.Assignment.TopicPartitions; len(topics) == 1 && len(topics[0].Partitions) == n {
			return m
		}
	}
}

func (m *shareGroupClient) peer(id string) *shareGroupClient {
	other := *m
	other.req.MemberID, other.req.MemberEpoch = id, 0
	return &other
}

// asConsumer returns a member of the consumer protocol with the same names.
func (m *shareGroupClient) asConsumer() *groupMember {
	return newGroupMember(m.rawConn, m.req.GroupID, m.req.MemberID, m.topic())
}

func (m *shareGroupClient) describe() string {
	g := one(m.t, do[*kmsg.ShareGroupDescribeResponse](m.rawConn, &kmsg.ShareGroupDescribeRequest{GroupIDs: []string{m.req.GroupID}}, 1).Groups)
	if g.ErrorCode != codeNone {
		return fmt.Sprint(g.ErrorCode)
	}
	var members []string
	for _, mb := range g.Members {
		members = append(members, fmt.Sprintf("%s:%s:%d", mb.MemberID, mb.ClientID, len(one(m.t, mb.Assignment.TopicPartitions).Partitions)))
	}
	slices.Sort(members)
	return fmt.Sprintf("%s/%s%v", g.GroupState, g.Assignor, members)
}

// offsets returns "partition:start+lag" for some partitions of the topic, or for all partitions with state.
func (m *shareGroupClient) offsets(partitions ...int32) (list []string) {
	rg := kmsg.DescribeShareGroupOffsetsRequestGroup{GroupID: m.req.GroupID}
	if partitions != nil {
		rg.Topics = []kmsg.DescribeShareGroupOffsetsRequestGroupTopic{{Topic: m.topic(), Partitions: partitions}}
	}
	req := &kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{rg}}
	g := one(m.t, do[*kmsg.DescribeShareGroupOffsetsResponse](m.rawConn, req, 1).Groups)
	wantEqual(m.t, "the group's code", g.ErrorCode, codeNone)
	for _, t := range g.Topics {
		for _, p := range t.Partitions {
			wantEqual(m.t, "the partition's code", p.ErrorCode, codeNone)
			list = append(list, fmt.Sprintf("%d:%d%+d", p.Partition, p.StartOffset, p.Lag))
		}
	}
	slices.Sort(list)
	return list
}

// reset returns the code of the request, or else of the partition.
func (m *shareGroupClient) reset(partition int32, offset int64) string {
	resp := do[*kmsg.AlterShareGroupOffsetsResponse](m.rawConn, &kmsg.AlterShareGroupOffsetsRequest{
		GroupID: m.req.GroupID, Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{{
			Topic: m.topic(), Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{Partition: partition, StartOffset: offset}},
		}},
	}, 0)
	if resp.ErrorCode != codeNone {
		return fmt.Sprint(resp.ErrorCode)
	}
	return fmt.Sprint("p", one(m.t, one(m.t, resp.Topics).Partitions).ErrorCode)
}

// deleteOffsets returns the code of the request, or else of the topic.
func (m *shareGroupClient) deleteOffsets() string {
	req := &kmsg.DeleteShareGroupOffsetsRequest{GroupID: m.req.GroupID, Topics: []kmsg.DeleteShareGroupOffsetsRequestTopic{{Topic: m.topic()}}}
	resp := do[*kmsg.DeleteShareGroupOffsetsResponse](m.rawConn, req, 0)
	if resp.ErrorCode != codeNone {
		return fmt.Sprint(resp.ErrorCode)
	}
	return fmt.Sprint("t", one(m.t, resp.Topics).ErrorCode)
}

// firstShareClient returns a client of a new group. Its topic has two partitions, the first with ten records.
func firstShareClient(a *asker) *shareGroupClient {
	topic := a.topic(2)
	produceTo(a.rawConn, 11, produceOf(topic, acksAll, batchOf(a.t, nil, make([]string, 10)...)))
	return newShareGroupClient(a.rawConn, a.name(), topic.name)
}

func TestAnswersOfShareGroups(t *testing.T) {
	checkAnswers(t, []answer{
		{"members share partitions", func(a *asker) any {
			m := firstShareClient(a).await(2)
			results := []any{m.describe(), m.last.HeartbeatIntervalMillis, m.offsets()}
			b, c, d := m.peer("b").await(1), m.peer("c"), m.peer("d")
			return append(results, c.beatAt(0), d.await(1).beatAt(0), c.await(1).beatAt(0), b.await(1).beatAt(0), m.await(1).describe())
		}, "[Stable/simple[a:raw:2] 5000 [0:-1-1 1:-1-1] 0 0 0 0 Stable/simple[a:raw:1 b:raw:1 c:raw:1 d:raw:1]]"},
		{"invalid joins", func(a *asker) any {
			m := firstShareClient(a)
			return []any{
				m.try(func(r *shareBeat) { r.MemberID = "" }), m.try(func(r *shareBeat) { r.GroupID = " " }),
				m.try(func(r *shareBeat) { r.RackID = new("") }), m.try(func(r *shareBeat) { r.SubscribedTopicNames = nil }),
				m.try(func(r *shareBeat) { r.SubscribedTopicNames = []string{} }),
				m.beatAt(-2), m.beatAt(-1), m.beatAt(1), m.asConsumer().listed(),
			}
		}, "[42 42 42 42 42 42 69 69 unlisted]"},
		{"long member ids", func(a *asker) any {
			m := firstShareClient(a)
			return []any{m.peer(fmt.Sprintf("%36d", 1)).beatAt(0), m.peer(fmt.Sprintf("%37d", 1)).beatAt(0)}
		}, "[0 42]"},
		{"epochs", func(a *asker) any {
			m := firstShareClient(a).await(2)
			m.peer("b").await(1)
			previous := m.req.MemberEpoch
			current := m.await(1).req.MemberEpoch
			return []any{
				m.beatAt(current + 1), m.beatAt(previous - 1), m.peer("c").beatAt(current), m.peer("c").beatAt(-1), m.beatAt(previous),
				m.try(func(r *shareBeat) { r.SubscribedTopicNames = nil }), fmt.Sprint(m.last.Assignment == nil),
				m.beatAt(-1), fmt.Sprint(m.last.MemberEpoch), m.beatAt(current),
			}
		}, "[110 110 25 25 0 0 true 0 -1 25]"},
		{"share requests for other types", func(a *asker) any {
			m := firstShareClient(a)
			ask := func() any { return []any{m.beatAt(0), m.describe(), m.reset(0, 1), m.deleteOffsets(), m.offsets()} }
			other := m.asConsumer()
			return []any{other.peer("").commit(9, -1, 0), ask(), other.await(2).beatAt(-1), ask(), other.fetch(nil, -1)}
		}, "[0 [69 69 69 69 []] 0 [69 69 69 69 []] 0/1]"},
		{"other requests for a share group", func(a *asker) any {
			m := firstShareClient(a).await(2)
			other, thread := m.asConsumer(), streamsJoin(a.name(), "s", subtopologyOfRequest{SubtopologyID: "0", SourceTopics: []string{m.topic()}})
			ask := func() any {
				deleted, _ := deleteOffsets(a.rawConn, a.name(), m.topic())
				return []any{
					other.beat(), other.describe(), do[*kmsg.StreamsGroupHeartbeatResponse](a.rawConn, &thread, 0).ErrorCode,
					do[*kmsg.JoinGroupResponse](a.rawConn, consumerJoin(a.name(), ""), 9).ErrorCode,
					do[*kmsg.HeartbeatResponse](a.rawConn, &kmsg.HeartbeatRequest{Group: a.name(), MemberID: "a"}, 4).ErrorCode,
					do[*kmsg.LeaveGroupResponse](a.rawConn, &kmsg.LeaveGroupRequest{Group: a.name(), MemberID: "a"}, 2).ErrorCode,
					do[*kmsg.DescribeGroupsResponse](a.rawConn, &kmsg.DescribeGroupsRequest{Groups: []string{a.name()}}, 6).Groups[0].ErrorCode,
					other.commit(9, m.req.MemberEpoch, 0), other.peer("").commit(9, -1, 0), other.fetch(nil, -1), deleted,
				}
			}
			return []any{ask(), m.beatAt(-1), ask(), m.describe()}
		}, "[[69 69 69 23 25 25 69 69 69 0/0 69] 0 [69 69 69 23 25 25 69 69 69 0/0 69] Empty/simple[]]"},
	})
}

func TestAnswersOfShareGroupAdministration(t *testing.T) {
	checkAnswers(t, []answer{
		{"a group with members", func(a *asker) any {
			m := firstShareClient(a).await(2)
			return []any{m.reset(0, 3), m.deleteOffsets(), deleteGroups(a.rawConn, 2, a.name()), m.asConsumer().listed("Share"), m.asConsumer().listed("consumer")}
		}, "[68 68 [68] share/share/Stable unlisted]"},
		{"resets", func(a *asker) any {
			m := firstShareClient(a).await(2)
			return []any{m.beatAt(-1), m.reset(0, 7), m.offsets(), m.reset(0, 3), m.reset(2, 0), m.offsets(0, 2), m.reset(0, -1), m.offsets(0)}
		}, "[0 p0 [0:7+3 1:-1-1] p0 p3 [0:3+7 2:-1-1] p0 [0:-1-1]]"},
		{"a reset creates the group", func(a *asker) any {
			m := firstShareClient(a)
			return []any{m.offsets(), m.offsets(0), m.deleteOffsets(), m.reset(0, 4), m.describe(), m.await(2).offsets()}
		}, "[[] [0:-1-1] 69 p0 Empty/simple[] [0:4+6 1:0+0]]"},
		{"deleted offsets", func(a *asker) any {
			m := firstShareClient(a).await(2)
			return []any{m.beatAt(-1), m.reset(0, 7), m.deleteOffsets(), m.offsets(), m.offsets(0), m.deleteOffsets(), m.peer("b").await(2).offsets()}
		}, "[0 p0 t0 [] [0:-1-1] t3 [0:-1-1 1:-1-1]]"},
		{"a deleted group", func(a *asker) any {
			m := firstShareClient(a).await(2)
			return []any{m.beatAt(-1), m.reset(0, 7), deleteGroups(a.rawConn, 2, a.name()), m.describe(), m.offsets(0), m.peer("b").await(2).offsets()}
		}, "[0 p0 [0] 69 [0:-1-1] [0:-1-1 1:-1-1]]"},
		{"unknown names", func(a *asker) any {
			m := firstShareClient(a).await(2)
			unnamed, other := newShareGroupClient(a.rawConn, "", m.topic()), newShareGroupClient(a.rawConn, a.name(), "no-such-topic")
			return []any{m.beatAt(-1), other.reset(0, 1), other.deleteOffsets(), other.offsets(0), unnamed.describe(), unnamed.reset(0, 1), unnamed.deleteOffsets()}
		}, "[0 p3 t3 [0:-1-1] 24 24 24]"},
	})
}

// Kafka omits such a partition until a member joins.
func TestLagOfAnEmptyShareGroupIncludesNewPartitions(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		m := firstShareClient(&asker{b.dial(), b.dial})
		wantEqual(t, "the reset of one partition", fmt.Sprint(m.reset(1, 0), m.offsets()), "p0[0:0+10 1:0+0]")
		grow := &kmsg.CreatePartitionsRequest{Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: m.topic(), Count: 3}}}
		wantEqual(t, "the code", one(t, do[*kmsg.CreatePartitionsResponse](m.rawConn, grow, 3).Topics).ErrorCode, codeNone)
		for deadline := time.Now().Add(time.Minute); !slices.Contains(m.offsets(), "2:0+0"); time.Sleep(50 * time.Millisecond) {
			if time.Now().After(deadline) {
				t.Fatalf("the offsets %v omit the new partition", m.offsets())
			}
		}
	})
}
