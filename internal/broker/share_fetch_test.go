package broker

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/coordinator/sharestate"
	"github.com/chronik-stream/chronik/internal/coordinator/sharestate/delivery"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/quota"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/security/acl"
)

// queueBox is a box with a share group that starts at the earliest offsets of a topic with two partitions.
type queueBox struct {
	*box
	t      *testing.T
	source topicRef
}

func inQueue(t *testing.T, test func(q queueBox, a, b *shareConsumer), change ...func(*box)) {
	inBox(t, func(t *testing.T, b *box) {
		q := queueBox{b, t, b.topicOf("jobs", 2)}
		q.configure("share.auto.offset.reset=earliest")
		q.initialize(1, delivery.NoOffset)
		test(q, q.consumer("a"), q.consumer("b"))
	}, change...)
}

func (q queueBox) consumer(member string) *shareConsumer {
	return &shareConsumer{rawConn: q.dial(), group: "g", member: member, topic: q.source, version: 2}
}

func (q queueBox) key(partition int32) sharestate.Key {
	return sharestate.Key{Group: "g", Topic: q.source.id, Partition: partition}
}

func (q queueBox) initialize(stateEpoch int32, start int64) {
	for partition := range int32(2) {
		q.must(q.shareStore.Initialize(q.t.Context(), q.key(partition), stateEpoch, start, 0))
	}
}

func (q queueBox) configure(settings ...string) {
	q.t.Helper()
	q.want(alterIn(q.dial(), 1, ops(groupResource, "g", settings...)), "[0]")
}

func (q queueBox) produce(sizes ...int) { produceBatches(q.dial(), q.source, sizes...) }

func (q queueBox) restart() {
	q.stop()
	q.start()
}

func (q queueBox) want(got any, want string) {
	q.t.Helper()
	if fmt.Sprint(got) != want {
		q.t.Fatalf("got %v, want %s", got, want)
	}
}

// storedStart returns the committed start offset, once background writes have finished.
func (q queueBox) storedStart() int64 {
	time.Sleep(time.Second)
	s, err := q.shareStore.Summary(q.t.Context(), q.key(0))
	q.must(err)
	return s.StartOffset
}

// woken returns the result of a fetch that must wait until the event, and no longer.
func (q queueBox) woken(c *shareConsumer, event func(), options ...shareOption) string {
	q.t.Helper()
	result := c.beginFetch(append(options, longPoll)...)
	time.Sleep(time.Second)
	q.want(c.silent(), "true")
	event()
	began := time.Now()
	got := result()
	q.want(time.Since(began).Truncate(time.Second), "0s")
	return got
}

func TestShareAcknowledgementWaitsForItsCommit(t *testing.T) {
	inQueue(t, func(q queueBox, a, b *shareConsumer) {
		q.produce(5)
		q.want(a.fetch(), "0-4#1")
		q.shareStore.fault.Store(new(func() error { time.Sleep(time.Minute); return nil }))
		result := a.beginAck(a.epoch, ackOf(0, 3, delivery.Accept))
		time.Sleep(40 * time.Second) // longer than the lock
		q.want(a.silent(), "true")
		q.shareStore.heal()
		q.want(result(), "ok")
		q.want(b.fetch(), "4-4#2")
		q.restart()
		q.want(q.consumer("a").fetch(), "4-4#2")
	})
}

func TestShareRecordsSurviveAFailedWrite(t *testing.T) {
	inQueue(t, func(q queueBox, a, b *shareConsumer) {
		q.produce(5)
		q.want(a.fetch(), "0-4#1")
		q.shareStore.fail()
		q.want(a.ack(0, 4, delivery.Accept), "ack 15")
		q.shareStore.heal()
		q.want(a.ack(0, 1, delivery.Accept), "ok")
		q.shareStore.fail()
		q.want(a.beginAck(-1, ackOf(2, 4, delivery.Accept))(), "ack 15")
		q.shareStore.heal()
		q.want(b.fetch(), "2-4#2")
	})
}

func TestShareLocksExpireUnlessRenewed(t *testing.T) {
	inQueue(t, func(q queueBox, a, b *shareConsumer) {
		q.produce(5)
		q.want(a.fetch(), "0-4#1")
		expiry := time.Now().Add(30 * time.Second)
		time.Sleep(10 * time.Second)
		q.want(a.fetch(renewing, acking(3, 4, delivery.Renew)), "none")
		q.want(q.woken(b, func() { time.Sleep(time.Until(expiry)) }), "0-2#2")
		q.want(a.ack(0, 2, delivery.Accept), "ack 121")
		q.want(b.ack(0, 2, delivery.Accept), "ok")
		q.want(a.ack(0, 2, delivery.Reject), "ack 121") // below the start offset
		q.want(a.ack(3, 3, delivery.Accept), "ok")
		time.Sleep(10 * time.Second)
		q.want(a.fetch(acking(4, 4, delivery.Accept)), "ack 121, 4-4#2")
		q.want(q.counter("chronik_share_redeliveries_total"), "4")
		q.want(q.counter("chronik_share_expired_locks_total"), "4")
	})
}

func TestWaitingShareFetchWakes(t *testing.T) {
	inQueue(t, func(q queueBox, a, b *shareConsumer) {
		q.configure("share.partition.max.record.locks=100")
		q.want(q.woken(a, func() { q.produce(100, 5) }), "0-99#1")
		q.want(q.woken(b, func() { a.ack(90, 99, delivery.Release) }), "90-99#2")
		q.want(q.woken(b, func() { a.ack(0, 9, delivery.Accept) }), "100-104#1")
		q.want(a.fetch(forgetting), "none")
		q.want(q.woken(b, func() { a.conn.Close() }), "10-89#2")
		q.want(b.ack(10, 104, delivery.Accept), "ok")
		q.produce(1)
		q.want(q.woken(b, func() { q.produce(50) }, func(r *kmsg.ShareFetchRequest) { r.MinBytes = 200 }), "105-155#1")
		q.want(q.woken(b, func() { deleteTopic(q.dial(), q.source.name) }), "fetch 100")
	})
}

func TestShareSessionEndsWithItsConnection(t *testing.T) {
	inQueue(t, func(q queueBox, a, b *shareConsumer) {
		q.produce(5)
		q.want(a.fetch(), "0-4#1")
		q.want(b.fetch(), "request 133")
		reconnected := q.consumer("a")
		q.want(reconnected.fetch(), "0-4#2")
		a.conn.Close()
		synctest.Wait()
		q.want(reconnected.ack(0, 0, delivery.Accept), "ok")
		reconnected.beginFetch(longPoll)
		synctest.Wait()
		reconnected.conn.Close()
		synctest.Wait()
		q.want(b.fetch(), "1-4#3")
	}, func(b *box) { b.flags = []config.Setting{{Name: "group.share.max.share.sessions", Value: "1"}} })
}

func TestSharePartitionsTakeTurns(t *testing.T) {
	inQueue(t, func(q queueBox, a, _ *shareConsumer) {
		q.want(a.fetch(withPartition(1)), "none")
		batch := batchOf(q.t, nil, "a", "b", "c", strings.Repeat("sent from the file", 1000))
		produceTo(q.dial(), 11, produceOf(q.source, acksAll, batch, batch))
		for _, want := range []string{"0-0#1", "p1 0-0#1", "1-1#1", "p1 1-1#1"} {
			q.want(a.fetch(exactRecords(1)), want)
		}
		q.want(a.fetch(exactRecords(3)), "2-3#1, p1 2-2#1")
		q.want(a.batches(), "[0]")
	})
}

func TestShareFetchPassesTransactions(t *testing.T) {
	for level, want := range map[string][2]string{
		"read_committed": {"1-1#1, 4-4#1", "8"}, "read_uncommitted": {"0-1#1, 4-4#1, 6-6#1", "0"},
	} {
		inQueue(t, func(q queueBox, a, _ *shareConsumer) {
			q.configure("share.isolation.level=" + level)
			coordinator := q.scriptCoordinator()
			write := func(producer int64, sequence int32) {
				produceTo(q.dial(), 11, txnProduceOf(q.source, txnBatchOf(q.t, producer, 0, sequence)))
			}
			write(7, 0)
			write(8, 0)
			coordinator.end(q.source, replica.Marker{ProducerID: 7})
			coordinator.end(q.source, replica.Marker{ProducerID: 8, Commit: true})
			write(7, 1)
			coordinator.end(q.source, replica.Marker{ProducerID: 7, Commit: true})
			write(9, 0)
			q.want(a.fetch(), want[0])
			q.want(a.fetch(acking(1, 1, delivery.Accept), acking(4, 4, delivery.Accept)), "none")
			coordinator.end(q.source, replica.Marker{ProducerID: 9})
			q.want(a.fetch(), "none")
			q.want(q.storedStart(), want[1])
			if level == "read_committed" {
				write(9, 1)
				q.want(q.woken(a, func() { coordinator.end(q.source, replica.Marker{ProducerID: 9, Commit: true}) }), "8-8#1")
			}
		})
	}
}

func TestShareFetchPassesCompactedRecords(t *testing.T) {
	inQueue(t, func(q queueBox, a, _ *shareConsumer) {
		q.want(alterIn(q.dial(), 1, ops(topicResource, "jobs", "cleanup.policy=compact", "segment.bytes=1048576")), "[0]")
		producer := q.client(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))
		defer producer.Close()
		for _, key := range strings.Fields("a b a a a c") {
			q.must(producer.ProduceSync(q.t.Context(), &kgo.Record{Topic: "jobs", Key: []byte(key), Value: make([]byte, 600<<10)}).FirstErr())
		}
		q.want(a.fetch(), "0-0#1")
		time.Sleep(2 * time.Minute) // the lock expires, and the cleaner runs
		for _, offset := range []int64{1, 4, 5} {
			q.want(a.fetch(aboutRecords(1)), fmt.Sprintf("%d-%[1]d#1", offset))
			q.want(a.ack(offset, offset, delivery.Accept), "ok")
		}
		q.want(q.storedStart(), "6")
	})
}

func TestShareFetchPassesDeletedRecords(t *testing.T) {
	inQueue(t, func(q queueBox, a, b *shareConsumer) {
		q.configure("share.partition.max.record.locks=100")
		q.produce(100, 10)
		q.want(a.fetch(), "0-99#1")
		deleted(q.dial(), 2, deleteRecordsOf("jobs", 103))
		q.want(b.fetch(), "103-109#1")
		q.want(q.storedStart(), "103")
		q.want(a.ack(0, 99, delivery.Release), "ok")
		q.want(a.fetch(), "none")
	})
}

func TestDeletedRecordsGetDeadLetters(t *testing.T) {
	inQueue(t, func(q queueBox, a, b *shareConsumer) {
		q.topicOf("dlq.jobs", 1, "errors.deadletterqueue.group.enable=true")
		q.configure("errors.deadletterqueue.topic.name=dlq.jobs", "errors.deadletterqueue.copy.record.enable=true")
		q.produce(10)
		q.want(a.fetch(), "0-9#1")
		deleted(q.dial(), 2, deleteRecordsOf("jobs", 5))
		q.want(a.ack(1, 1, delivery.Release), "ok")
		q.want(a.ack(2, 9, delivery.Reject), "ok")
		time.Sleep(time.Minute)
		q.want(a.ack(0, 0, delivery.Reject), "ack 121") // the lock has expired
		q.want(b.fetch(), "none")
		q.want(q.storedStart(), "10")
		q.want(q.counter("chronik_share_dead_letters_total", "rejected"), "8")
	})
}

func TestShareFetchOfZeroBytesOnlyAcknowledges(t *testing.T) {
	inQueue(t, func(q queueBox, a, _ *shareConsumer) {
		q.produce(5, 5)
		q.want(a.fetch(aboutRecords(1)), "0-4#1")
		q.want(a.fetch(acking(0, 4, delivery.Accept), func(r *kmsg.ShareFetchRequest) { r.MaxBytes = 0 }), "none")
		q.want(q.storedStart(), "5")
		q.want(a.fetch(), "5-9#1")
	})
}

// Version 0.3.0 stores no epoch bound.
func TestShareStateWithoutAnEpochBound(t *testing.T) {
	for start, want := range map[int64]string{3: "3-9#1", 7: "7-9#1", 100: "5-9#1"} {
		inQueue(t, func(q queueBox, _, _ *shareConsumer) {
			q.produce(5)
			q.must(q.shareStore.Write(q.t.Context(), q.key(0), 0, 1, delivery.Write{Snapshot: delivery.Snapshot{StartOffset: start}}))
			q.restart()
			q.produce(5)
			q.want(q.consumer("a").fetch(), want)
		})
	}
}

func TestShareStartOffsetIsCommittedBeforeDelivery(t *testing.T) {
	inQueue(t, func(q queueBox, a, _ *shareConsumer) {
		q.configure("share.auto.offset.reset=latest")
		q.produce(5)
		q.shareStore.fail()
		q.want(a.fetch(), "none")
		q.produce(5)
		q.want(q.woken(a, q.shareStore.heal), "5-9#1")
		q.shareStore.fail() // as in a crash, nothing more is stored
		q.restart()
		q.want(q.consumer("a").fetch(), "5-9#1")
	})
}

func TestShareGroupStartsByDuration(t *testing.T) {
	for duration, want := range map[string]string{"PT1S": "none", "PT1M": "3-4#1", "P99999D": "0-4#1"} {
		inQueue(t, func(q queueBox, a, _ *shareConsumer) {
			q.configure("share.auto.offset.reset=by_duration:" + duration)
			q.produce(5)
			q.clock.Set(batchTime + 60_003)
			q.want(a.fetch(), want)
		})
	}
}

func TestShareResetInvalidatesTheLeadersState(t *testing.T) {
	inQueue(t, func(q queueBox, a, b *shareConsumer) {
		q.produce(10)
		q.want(a.fetch(exactRecords(5)), "0-4#1")
		q.initialize(2, 2)
		q.want(b.fetch(), "2-9#1") // a new session
		q.initialize(3, 3)
		q.want(b.fetch(acking(2, 9, delivery.Accept)), "ack 6, 3-9#1") // a fenced write
		q.want(b.fetch(acking(3, 9, delivery.Accept), forgetting), "none")
		q.initialize(4, 4)
		q.want(b.fetch(), "4-9#1") // a new assignment
		q.want(b.ack(4, 9, delivery.Accept), "ok")
		q.initialize(5, 5)
		time.Sleep(time.Minute)
		q.want(b.fetch(), "5-9#1") // an unchanged session
		q.initialize(6, 12)
		q.want(q.woken(a, func() { q.produce(5) }), "12-14#1")
		q.must(q.shareStore.Delete(q.t.Context(), q.key(0), 7))
		q.want(q.consumer("c").fetch(), "fetch -1")
	})
}

func TestDeadLettersHoldTheStartOffset(t *testing.T) {
	for _, createTopic := range []bool{true, false} {
		inQueue(t, func(q queueBox, a, _ *shareConsumer) {
			q.configure("errors.deadletterqueue.topic.name=dlq.jobs", "share.delivery.count.limit=2")
			q.produce(4)
			q.want(a.fetch(), "0-3#1")
			q.want(a.fetch(acking(0, 3, delivery.Accept, delivery.Reject, delivery.Reject, delivery.Release)), "3-3#2")
			q.want(a.fetch(longPoll), "none")
			q.want(q.storedStart(), "1")
			q.restart() // no consumer returns
			want := "0 0"
			if createTopic {
				q.topicOf("dlq.jobs", 1, "errors.deadletterqueue.group.enable=true")
				want = "2 1"
			} else {
				q.configure("errors.deadletterqueue.topic.name")
			}
			time.Sleep(time.Minute)
			q.want(q.storedStart(), "4")
			const metric = "chronik_share_dead_letters_total"
			q.want(fmt.Sprint(q.counter(metric, "rejected"), q.counter(metric, "exhausted")), want)
			if createTopic {
				q.want(do[*kmsg.ListOffsetsResponse](q.dial(), listOf("dlq.jobs"), 6).Topics[0].Partitions[0].Offset, "3")
			}
		})
	}
}

func TestResetDropsPendingDeadLetters(t *testing.T) {
	inQueue(t, func(q queueBox, a, _ *shareConsumer) {
		q.configure("errors.deadletterqueue.topic.name=dlq.jobs")
		q.produce(1)
		q.want(a.fetch(), "0-0#1")
		q.want(a.beginAck(-1, ackOf(0, 0, delivery.Reject))(), "ok")
		time.Sleep(time.Minute)
		q.initialize(2, 0)
		q.topicOf("dlq.jobs", 1, "errors.deadletterqueue.group.enable=true")
		time.Sleep(time.Minute)
		q.want(q.counter("chronik_share_dead_letters_total", "rejected"), "0")
	})
}

func TestTrap23_ShareLeaderHints(t *testing.T) {
	inQueue(t, func(q queueBox, a, _ *shareConsumer) {
		q.ctl.addBroker(2)
		a.topic = q.topicOf("spread", 2)
		remote := int32(slices.IndexFunc(q.ctl.Image().TopicByName("spread").Partitions, func(p *metadata.Partition) bool { return p.Leader == 2 }))
		a.fetch(func(r *kmsg.ShareFetchRequest) { r.Topics[0].Partitions[0].Partition = remote }, withPartition(7))
		acked := do[*kmsg.ShareAcknowledgeResponse](a.rawConn, &kmsg.ShareAcknowledgeRequest{
			GroupID: &a.group, MemberID: &a.member, ShareSessionEpoch: a.epoch,
			Topics: []kmsg.ShareAcknowledgeRequestTopic{{
				TopicID: a.topic.id, Partitions: []kmsg.ShareAcknowledgeRequestTopicPartition{{Partition: remote}, {Partition: 7}},
			}},
		}, 2)
		for i, want := range []string{"6 2 0", "3 -1 -1"} {
			f, k := a.last.Topics[0].Partitions[i], acked.Topics[0].Partitions[i]
			q.want(fmt.Sprint(f.ErrorCode, f.CurrentLeader.LeaderID, f.CurrentLeader.LeaderEpoch), want)
			q.want(fmt.Sprint(k.ErrorCode, k.CurrentLeader.LeaderID, k.CurrentLeader.LeaderEpoch), want)
		}
		q.want(one(q.t, a.last.NodeEndpoints).Host, "b2")
		q.want(one(q.t, acked.NodeEndpoints).Host, "b2")
	})
}

func TestThrottledShareFetchLocksNothing(t *testing.T) {
	inQueue(t, func(q queueBox, a, b *shareConsumer) {
		q.produce(2000, 5)
		q.setQuota("client-id", "raw", "consumer_byte_rate", 1000)
		q.want(a.fetch(), "0-1999#1")
		q.want(a.last.ThrottleMillis > 0, "true")
		q.overdraw(quota.Fetch)
		q.want(a.fetch(acking(0, 1999, delivery.Accept)), "none")
		q.want(a.last.ThrottleMillis > 0, "true")
		b.id = "unlimited"
		q.want(b.fetch(), "2000-2004#1")
	})
}

func TestLargeShareFetchUsesTheMemoryAccount(t *testing.T) {
	inQueue(t, func(q queueBox, a, _ *shareConsumer) {
		const partitions = 5000
		result := a.beginFetch(longPoll, func(r *kmsg.ShareFetchRequest) {
			r.Topics[0].Partitions = make([]kmsg.ShareFetchRequestTopicPartition, partitions)
		})
		synctest.Wait()
		q.want(q.broker.opts.Memory.Used() >= partitions*responseBytes, "true")
		q.want(result(), "none")
		synctest.Wait()
		q.want(q.broker.opts.Memory.Used(), "0")
	})
}

func TestWaitingShareFetchLosesItsPermission(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		w := newRightsWorld(t, func(bool) *rawConn { return b.dial() })
		q := queueBox{b, t, b.topicOf("jobs", 2)}
		q.initialize(1, 0)
		onGroup := topicRight("user0", acl.Read, "g")
		onGroup.Resource = acl.Group
		w.grant([]holder{{acls: []acl.Binding{onGroup, topicRight("user0", acl.Read, "jobs")}}})
		c := q.consumer("a")
		c.rawConn = w.as("user0")
		produceBatches(w.as(rightsSuper), q.source, 1)
		q.want(c.fetch(), "0-0#1")
		q.want(q.woken(c, func() {
			w.grant([]holder{{acls: []acl.Binding{onGroup}}})
			produceBatches(w.as(rightsSuper), q.source, 1)
		}), "fetch 29")
		q.want(c.fetch(acking(0, 0, delivery.Accept)), "ack 29, fetch 29")
	}, withRights)
}
