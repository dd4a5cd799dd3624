package broker

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// A broker that was cut off still leads by its own image, with a log that lacks what the next leader has taken. What a client would take for final, and
// begin anew, is answered so that it asks the leader.
func TestAnswersOfALeaderThatMayBeSuperseded(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		alone := b.topicOf("alone", 1) // before the second broker registers
		r := b.replicated("orders")
		c := b.dial()
		ask := func(topic topicRef) (codes []int16) {
			produced := do[*kmsg.ProduceResponse](c, produceOf(topic, acksLeader, batchOf(t, producer(7, 0, 5), "x")), 9)
			fetched := func(offset int64, last int32) int16 {
				return one(t, fetchFrom(c, 12, fetchOf(topic, offset, func(q *kmsg.FetchRequest) { q.Topics[0].Partitions[0].LastFetchedEpoch = last }))).ErrorCode
			}
			deleted := kmsg.NewPtrDeleteRecordsRequest()
			deleted.TimeoutMillis = 1000
			deleted.Topics = []kmsg.DeleteRecordsRequestTopic{{Topic: topic.name, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: 9}}}}
			end := kmsg.NewPtrOffsetForLeaderEpochRequest()
			end.Topics = []kmsg.OffsetForLeaderEpochRequestTopic{{Topic: topic.name, Partitions: []kmsg.OffsetForLeaderEpochRequestTopicPartition{{CurrentLeaderEpoch: -1, LeaderEpoch: 9}}}}
			return []int16{
				produced.Topics[0].Partitions[0].ErrorCode,
				fetched(9, -1),
				do[*kmsg.DeleteRecordsResponse](c, deleted, 2).Topics[0].Partitions[0].ErrorCode,
				fetched(1, 9),
				do[*kmsg.OffsetForLeaderEpochResponse](c, end, 4).Topics[0].Partitions[0].ErrorCode,
			}
		}
		for _, topic := range []topicRef{r.topicRef, alone} {
			do[*kmsg.ProduceResponse](c, produceOf(topic, acksLeader, batchOf(t, producer(7, 0, 0), "first")), 9)
		}
		final := []int16{codeOutOfOrderSequence, codeOffsetOutOfRange, codeOffsetOutOfRange}
		wantEqual(t, "with a lease", ask(r.topicRef), append(final, codeOffsetOutOfRange, codeNone))
		b.superseded = true
		ofAnother := []int16{codeNotLeaderOrFollower, codeNotLeaderOrFollower, codeNotLeaderOrFollower}
		wantEqual(t, "without", ask(r.topicRef), append(ofAnother, codeUnknownLeaderEpoch, codeUnknownLeaderEpoch))
		wantEqual(t, "no other broker has the partition", ask(alone), append(final, codeOffsetOutOfRange, codeNone))
	})
}
