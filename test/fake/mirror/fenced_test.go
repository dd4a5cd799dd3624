package mirror_test

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
)

func TestAFencedMemberCannotCommitItsPositionOnTheSource(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{}, testcluster.Options{})
		src.CreateTopic("orders", 1, -1)
		src.Produce("orders", 0, "a", "b", "c", "d", "e", "f")
		src.commitOffset("billing", "orders", 1)
		dst.mirrorAll()
		awaitCopied(src, dst, "orders")
		dst.awaitOffset("billing", "orders", 1)
		dst.failOver("orders")
		java, topicID := dst.Client("java", kgo.SoftwareNameAndVersion("apache-kafka-java", "4.4.0")), dst.Image().TopicByName("orders").ID
		defer java.Close()
		send := func(cl *kgo.Client, req kmsg.Request) kmsg.Response {
			resp, err := cl.Broker(1).Request(dst.Ctx, req)
			dst.Must(err)
			return resp
		}
		wantCommit := func(cl *kgo.Client, member string, epoch int32, offset int64, want error) {
			t.Helper()
			resp := send(cl, &kmsg.OffsetCommitRequest{Group: "billing", MemberID: member, Generation: epoch, Topics: []kmsg.OffsetCommitRequestTopic{{
				Topic: "orders", TopicID: topicID, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: offset, LeaderEpoch: -1}},
			}}}).(*kmsg.OffsetCommitResponse)
			if err := kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode); !errors.Is(err, want) {
				t.Errorf("the commit of offset %d by %q: %v, want %v", offset, member, err, want)
			}
		}
		heartbeat := func(member string, epoch int32, owned ...kmsg.ConsumerGroupHeartbeatRequestTopic) int32 {
			return send(java, &kmsg.ConsumerGroupHeartbeatRequest{
				Group: "billing", MemberID: member, MemberEpoch: epoch, RebalanceTimeoutMillis: 5000,
				SubscribedTopicNames: []string{"orders"}, Topics: append([]kmsg.ConsumerGroupHeartbeatRequestTopic{}, owned...),
			}).(*kmsg.ConsumerGroupHeartbeatResponse).MemberEpoch
		}

		pid, err := (&kmsg.InitProducerIDRequest{
			TransactionalID: new("copier"), TransactionTimeoutMillis: 60_000, ProducerID: -1, ProducerEpoch: -1,
		}).RequestWith(dst.Ctx, java)
		dst.Must(err)

		wantCommit(java, "slow", -1, 6, kerr.UnknownMemberID) // it has left before the failover
		wantCommit(java, "idle", -1, 1, nil)
		wantCommit(java, "", -1, 2, nil)
		wantCommit(dst.Kafka, "self-assigned", -1, 3, nil)

		heartbeat("busy", 5)
		wantCommit(java, "busy", -1, 6, kerr.UnknownMemberID)
		epoch := heartbeat("busy", 0)
		wantCommit(java, "busy", epoch, 6, kerr.UnknownMemberID)
		inTransaction := send(java, &kmsg.TxnOffsetCommitRequest{
			TransactionalID: "copier", ProducerID: pid.ProducerID, ProducerEpoch: pid.ProducerEpoch, Group: "billing", MemberID: "busy", Generation: epoch,
			Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: "orders", TopicID: topicID, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: 6}}}},
		}).(*kmsg.TxnOffsetCommitResponse)
		if err := kerr.ErrorForCode(inTransaction.Topics[0].Partitions[0].ErrorCode); !errors.Is(err, kerr.UnknownMemberID) {
			t.Errorf("the commit in a transaction: %v", err)
		}
		heartbeat("busy", -1)
		wantCommit(java, "busy", -1, 6, kerr.UnknownMemberID)
		dst.awaitOffset("billing", "orders", 3)
		epoch = heartbeat("busy", heartbeat("busy", 0), kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: topicID, Partitions: []int32{0}})
		wantCommit(java, "busy", epoch, 6, kerr.UnknownMemberID) // the application's own map of offsets
		send(java, &kmsg.OffsetFetchRequest{Groups: []kmsg.OffsetFetchRequestGroup{{Group: "billing", MemberID: new("busy"), MemberEpoch: epoch}}})
		wantCommit(java, "busy", epoch, 4, nil)
		heartbeat("busy", -1)

		wantCommit(java, "new", heartbeat("new", 0), 5, nil)
		heartbeat("new", -1)
		wantCommit(java, "new", -1, 6, nil)
	})
}
