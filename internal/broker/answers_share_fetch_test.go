package broker

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/coordinator/sharestate/delivery"
)

// assignedShareConsumer joins a new group, whose partition has the batches 0-4 and 5-9.
func assignedShareConsumer(a *asker, settings ...string) *shareConsumer {
	c := &shareConsumer{rawConn: a.dial(), group: a.name(), member: "a", version: 2}
	alterIn(a.rawConn, 1, ops(groupResource, c.group, append(settings, "share.auto.offset.reset=earliest")...))
	c.topic = a.topic(1)
	produceBatches(a.rawConn, c.topic, 5, 5)
	findCoordinator(a.rawConn, coordinatorOfGroups, c.group)
	beat := &kmsg.ShareGroupHeartbeatRequest{GroupID: c.group, MemberID: c.member, SubscribedTopicNames: []string{c.topic.name}}
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(50 * time.Millisecond) {
		resp := do[*kmsg.ShareGroupHeartbeatResponse](a.rawConn, beat, 1)
		if beat.MemberEpoch = resp.MemberEpoch; resp.Assignment != nil && len(resp.Assignment.TopicPartitions) > 0 {
			return c
		}
	}
	a.t.Fatal("the member has no assignment")
	return nil
}

func TestAnswersOfShareFetch(t *testing.T) {
	row := func(name, want string, steps func(c, other *shareConsumer) []string, settings ...string) answer {
		return answer{name, func(a *asker) any {
			c := assignedShareConsumer(a, settings...)
			return strings.Join(steps(c, c.peer(a.dial(), "b")), "; ")
		}, want}
	}
	const accept, release = delivery.Accept, delivery.Release
	checkAnswers(t, []answer{
		row("each type of acknowledgement in version 1", "0-9#1; 30000; ok; 1-1#2, 4-4#2; [0]; ack 42", func(c, _ *shareConsumer) []string {
			c.version = 1
			return []string{
				c.fetch(longPoll), fmt.Sprint(c.last.AcquisitionLockTimeoutMillis),
				c.ack(0, 4, accept, release, delivery.Reject, delivery.Gap, release), c.fetch(), c.batches(), c.ack(5, 9, delivery.Renew),
			}
		}),
		row("acquire modes", "0-4#1; [0]; 5-6#1; [5]; 7-9#1; [5]", func(c, other *shareConsumer) []string {
			return []string{c.fetch(longPoll, aboutRecords(2)), c.batches(), c.fetch(exactRecords(2)), c.batches(), other.fetch(), other.batches()}
		}),
		row("the batch size splits ranges", "0-4#1, 5-9#1", func(c, _ *shareConsumer) []string {
			return []string{c.fetch(longPoll, func(r *kmsg.ShareFetchRequest) { r.BatchSize = 3 })}
		}),
		row("the first batch exceeds the byte limit", "0-4#1; none", func(c, _ *shareConsumer) []string {
			return []string{c.fetch(longPoll, func(r *kmsg.ShareFetchRequest) { r.MaxBytes = 1 }), c.fetch(aboutRecords(0))}
		}),
		row("malformed acknowledgements", "0-9#1"+strings.Repeat("; ack 42", 8)+"; ok", func(c, _ *shareConsumer) []string {
			return []string{
				c.fetch(longPoll), c.beginAck(c.epoch, ackOf(0, 5, accept), ackOf(3, 9, accept))(), c.ack(5, 4, accept), c.ack(0, 9),
				c.ack(0, 9, accept, accept), c.ack(0, 9, 5), c.ack(0, 9, delivery.Renew), c.ack(0, 10, accept), c.fetch(acking(0, 9, -1)),
				c.ack(0, 9, accept),
			}
		}),
		row("foreign and repeated acknowledgements", "0-4#1; 5-9#1; ack 121; ack 121; ok; ack 121; ok", func(c, other *shareConsumer) []string {
			return []string{
				c.fetch(longPoll, aboutRecords(5)), other.fetch(), c.ack(5, 9, accept), c.ack(0, 9, accept),
				other.ack(5, 9, accept), other.ack(5, 9, accept), c.ack(0, 4, accept),
			}
		}),
		row("no session", "request 122; request 122; request 122; request 123", func(c, _ *shareConsumer) []string {
			return []string{c.fetch(atSessionEpoch(1)), c.fetch(atSessionEpoch(-1)), c.beginAck(1)(), c.beginAck(0)()}
		}),
		row("a malformed request leaves the session intact",
			"0-9#1"+strings.Repeat("; request 123", 3)+strings.Repeat("; request 42", 5)+"; ok", func(c, _ *shareConsumer) []string {
				return []string{
					c.fetch(longPoll), c.fetch(atSessionEpoch(7)), c.fetch(atSessionEpoch(-2)), c.beginAck(2, ackOf(0, 9, accept))(),
					c.fetch(atSessionEpoch(0), acking(0, 9, accept)), c.fetch(renewing, aboutRecords(1)),
					c.fetch(func(r *kmsg.ShareFetchRequest) { r.GroupID = nil }), c.peer(c.rawConn, "").fetch(),
					c.peer(c.rawConn, strings.Repeat("m", 37)).fetch(), c.ack(0, 9, accept),
				}
			}),
		row("a fetch acknowledges before it forgets", "0-9#1; none; 0-4#2; ok", func(c, other *shareConsumer) []string {
			return []string{c.fetch(longPoll), c.fetch(acking(0, 4, release), forgetting), other.fetch(), c.beginAck(2, ackOf(5, 9, accept))()}
		}),
		row("closing a session releases the rest", "0-9#1; ok; 5-9#2; none; 7-9#3", func(c, other *shareConsumer) []string {
			return []string{
				c.fetch(longPoll), c.beginAck(-1, ackOf(0, 4, accept))(), other.fetch(),
				other.fetch(atSessionEpoch(-1), acking(5, 6, accept)), c.fetch(),
			}
		}),
		row("reopening a session keeps the locks", "0-9#1; none; ok", func(c, _ *shareConsumer) []string {
			return []string{c.fetch(longPoll), c.fetch(atSessionEpoch(0)), c.ack(0, 9, accept)}
		}),
		row("a renewal acquires nothing", "0-4#1; none; ok", func(c, _ *shareConsumer) []string {
			return []string{c.fetch(longPoll, aboutRecords(5)), c.fetch(renewing, acking(0, 4, delivery.Renew)), c.ack(0, 4, accept)}
		}),
		row("renewal is disabled", "0-9#1; ack 121", func(c, _ *shareConsumer) []string {
			return []string{c.fetch(longPoll), c.fetch(renewing, acking(0, 9, delivery.Renew))}
		}, "share.renew.acknowledge.enable=false"),
		row("the last delivery has one record", "0-9#1; ok; 0-9#2; ok; 0-0#3; ok; 1-1#3", func(c, _ *shareConsumer) []string {
			return []string{c.fetch(longPoll), c.ack(0, 9, release), c.fetch(), c.ack(0, 9, release), c.fetch(), c.ack(0, 0, release), c.fetch()}
		}, "share.delivery.count.limit=3"),
		row("unknown partitions", "0-9#1; p7 fetch 3; fetch 100; ack 100", func(c, other *shareConsumer) []string {
			other.topic.id[0]++
			return []string{c.fetch(longPoll), c.fetch(withPartition(7)), other.fetch(), other.ack(0, 0, accept)}
		}),
		row("a group of another type", "fetch -1", func(c, _ *shareConsumer) []string {
			c.group += "-consumer"
			newGroupMember(c.rawConn, c.group, "a", c.topic.name).await(1)
			return []string{c.fetch(longPoll)}
		}),
	})
}
