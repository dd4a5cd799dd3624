package broker

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/replica"
)

// Each of several requests that came together has the answer that it would have alone.
func TestProducesThatComeTogether(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		single, r := b.topicOf("single", 1), b.replicated("orders")
		c := b.dial()
		code := func(read func() kmsg.Response) int16 {
			return read().(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode
		}
		to := func(topic topicRef) kmsg.Request { return produceOf(topic, acksAll, batchOf(t, nil, "x")) }

		began := time.Now()
		read := c.writeFrames(9, to(single), to(r.topicRef))
		wantEqual(t, "has its only replica", code(read[0]), 0)
		if d := time.Since(began); d > time.Second {
			t.Errorf("it waited for %v, and not for its own partition", d)
		}
		wantEqual(t, "the follower does not fetch", code(read[1]), codeRequestTimedOut)

		read = c.writeFrames(9, to(r.topicRef), to(r.topicRef))
		b.settle()
		n := new(replica.Notifications)
		r.fetched(2, n) // the record of before, and the first one of these
		n.Send()
		wantEqual(t, "the follower has it", code(read[0]), 0)
		wantEqual(t, "the follower has no more", code(read[1]), codeRequestTimedOut)
	})
}

// A client produces and does not take its responses. Others get the records nevertheless.
func TestRecordsOfAClientThatDoesNotRead(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		cached := b.topicOf("cached", 1, "write.caching=true")
		slow, consumer := b.dial(), b.dial()
		big := make([]byte, 900_000)
		wantEqual(t, "a large batch", slow.send(produceOf(cached, acksLeader, batchOf(t, nil, string(big))), 9)().(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode, 0)
		poll := consumer.send(fetchOf(cached, 1, func(q *kmsg.FetchRequest) { q.MaxWaitMillis = 60_000 }), 11)
		b.settle()
		began := time.Now()
		slow.writeFrames(9, produceOf(cached, acksLeader, batchOf(t, nil, "x")), fetchOf(cached, 0))
		wantEqual(t, "the consumer has the record", len(fetchedParts(poll().(*kmsg.FetchResponse))[0].RecordBatches) > 0, true)
		if d := time.Since(began); d > time.Second {
			t.Errorf("it came after %v", d)
		}
	})
}
