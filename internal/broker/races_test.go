package broker

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/coordinator/group"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/storage"
)

// The state of a shard is that of its partition, so only the shard may write there.
func TestClientsDoNotProduceToInternalTopics(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		b.topic("x", 1)
		b.groupTopic()
		topic := topicRef{group.Topic, b.ctl.Image().TopicByName(group.Topic).ID}
		c := b.dial()
		for v := int16(3); v <= 13; v++ {
			for _, r := range produceTo(c, v, produceOf(topic, acksAll, batchOf(t, nil, "a"), batchOf(t, nil, "b"))) {
				wantEqual(t, "code", r.ErrorCode, codeInvalidTopic)
			}
		}
		for i := range int32(5) {
			p, err := b.broker.opts.Replicas.ByName([]byte(group.Topic), i)
			b.must(err)
			log := p.LocalLog()
			wantEqual(t, "end of the log", log.End(), 0)
		}
	})
}

// blocker is a waiter that holds up the round that has reached it.
type blocker chan struct{}

func (b blocker) Reached(*replica.Partition, int64, error) replica.Flusher {
	<-b
	return nil
}

// A partition may be reached while the timeout of the produce is answering; see it with -race.
func TestAPartitionIsReachedAfterTheTimeout(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		slow, first, second := b.topicOf("slow", 1), b.topicOf("first", 1), b.topicOf("second", 1)
		c := b.dial()
		stall := b.disk.Inject(vfstest.Rule{Ops: vfstest.OpSync, Path: "slow-0/*.log", Stall: true})
		c.send(produceOf(slow, acksNone, batchOf(t, nil, "x")), 9)
		<-stall.First()

		p, err := b.broker.opts.Replicas.ByName([]byte(first.name), 0)
		b.must(err)
		var notify replica.Notifications
		b.must(p.AppendLeader([]storage.Append{{Batch: record.Batch(batchOf(t, nil, "x"))}}, &notify))
		held := make(blocker)
		if p.Tenure().Await(1, true, held) {
			t.Fatal("acknowledged before it is flushed")
		}
		req := produceOf(second, acksAll, batchOf(t, nil, "x"))
		req.TimeoutMillis = 100
		read := c.send(req, 9)
		synctest.Wait()
		stall.Heal()
		time.Sleep(2 * leastWait)
		close(held)
		synctest.Wait()
		wantEqual(t, "code", read().(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode, codeRequestTimedOut)
	})
}

// A session may leave the cache between the moment it is found for a request and the one it is made busy for it.
func TestASessionThatHasEndedIsNotResumed(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		topic := b.topicOf("t", 2)
		c := b.dial()
		open := fetchOf(topic, 0)
		open.SessionEpoch = 0
		id := do[*kmsg.FetchResponse](c, open, 16).SessionID
		set := b.broker.sessions.byID[id]
		if id == 0 || set == nil {
			t.Fatal("no session")
		}
		set.end()
		next := fetchOf(topic, 0)
		addPart(next, topic, 1, 0)
		next.SessionID, next.SessionEpoch = id, 1
		wantEqual(t, "code", do[*kmsg.FetchResponse](c, next, 16).ErrorCode, codeInvalidFetchSessionEpoch)
	})
}

// The time of a fetch is up at the moment at which its records come. Its timer must not answer the next fetch of the connection.
func TestATimerMeetsTheNextFetch(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		topic := b.topicOf("t", 1)
		c := b.dial()
		p, err := b.broker.opts.Replicas.ByName([]byte(topic.name), 0)
		b.must(err)
		batch := batchOf(t, nil, "x")
		add := func() {
			var notify replica.Notifications
			b.must(p.AppendLeader([]storage.Append{{Batch: record.Batch(slices.Clone(batch))}}, &notify))
			notify.Send()
		}
		waits := func(d time.Duration) func(*kmsg.FetchRequest) {
			return func(r *kmsg.FetchRequest) { r.MaxWaitMillis, r.MinBytes = int32(d.Milliseconds()), 1 }
		}
		for range 5000 {
			end := p.HighWatermark()
			read := c.send(fetchOf(topic, end, waits(10*time.Millisecond)), 11)
			synctest.Wait()
			go func() {
				time.Sleep(10 * time.Millisecond)
				add()
			}()
			if len(fetchedParts(read().(*kmsg.FetchResponse))[0].RecordBatches) == 0 {
				synctest.Wait() // the timer was first
			}
			began := time.Now()
			read = c.send(fetchOf(topic, end+1, waits(20*time.Millisecond)), 11)
			read()
			if took := time.Since(began); took < 20*time.Millisecond {
				t.Fatalf("a fetch was answered after %v", took)
			}
		}
	})
}
