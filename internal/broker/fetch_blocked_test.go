package broker

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
)

func withTailCache(b *box) { b.tails = 1 << 20 }

func waitLong(q *kmsg.FetchRequest) { q.MaxWaitMillis = 300_000 }

func fetchedOffsets(t *testing.T, resp kmsg.Response) []int64 {
	t.Helper()
	return offsetsOf(t, one(t, fetchedParts(resp.(*kmsg.FetchResponse))).RecordBatches)
}

// othersProceed waits until a read of topic is blocked. It then checks that another client can write to the
// same partition, and that its waiting fetch of the new record completes.
func othersProceed(t *testing.T, b *box, blocked *vfstest.Injection, topic topicRef, end int64) {
	t.Helper()
	defer blocked.Heal()
	<-blocked.First()
	c := b.dial()
	b.must(c.conn.SetDeadline(time.Now().Add(30 * time.Second)))
	poll := c.send(fetchOf(topic, end, waitLong), 11)
	produced := c.send(produceOf(topic, acksAll, batchOf(t, nil, "x")), 9)
	wantEqual(t, "the other fetch", fetchedOffsets(t, poll()), []int64{end})
	wantEqual(t, "the write", produced().(*kmsg.ProduceResponse).Topics[0].Partitions[0].BaseOffset, end)
	wantEqual(t, "blocked reads", blocked.Waiting(), 1)
}

var blockOneRead = vfstest.Rule{Ops: vfstest.OpRead, Path: "t-0/*.log", Stall: true, Times: 1}

// These tests use TCP, because only real sockets are written by the goroutine that completes a response.
func TestBlockedReadDelaysNoOtherClient(t *testing.T) {
	for name, size := range map[string]int{"copied": copyBelow - 1000, "sent from the file": 100_000} {
		t.Run(name, func(t *testing.T) {
			b := overTCP(t, withTailCache)
			topic, c := b.topicOf("t", 1), b.dial()
			blocked := b.disk.Inject(blockOneRead)
			poll := c.send(fetchOf(topic, 0, waitLong), 11)
			c.send(produceOf(topic, acksAll, batchOf(t, nil, strings.Repeat("x", size))), 9)
			othersProceed(t, b, blocked, topic, 1)
			wantEqual(t, "the blocked fetch", fetchedOffsets(t, poll()), []int64{0})
		})
	}
}

// The committer writes a produce response, and finds a complete fetch response queued behind it.
func TestBlockedReadBehindAProduceResponse(t *testing.T) {
	b := overTCP(t, withTailCache)
	topic, signal, c := b.topicOf("t", 1), b.topicOf("signal", 1), b.dial()
	produceTo(c, 9, produceOf(topic, acksAll, batchOf(t, nil, strings.Repeat("x", 100_000))))
	blocked := b.disk.Inject(blockOneRead)
	flush := b.disk.Inject(vfstest.Rule{Ops: vfstest.OpSync, Path: "t-0/*.log", Stall: true})
	served := b.disk.Inject(vfstest.Rule{Ops: vfstest.OpWrite, Path: "signal-0/*.log"})

	produced := c.send(produceOf(topic, acksAll, batchOf(t, nil, "x")), 9)
	<-flush.First()
	fetched := c.send(fetchOf(topic, 0), 11)
	c.send(produceOf(signal, acksAll, batchOf(t, nil, "x")), 9)
	<-served.First()
	flush.Heal()
	othersProceed(t, b, blocked, topic, 2)
	produced()
	wantEqual(t, "the blocked fetch", fetchedOffsets(t, fetched()), []int64{0})
}

func TestPendingReadKeepsTheOtherPartitionsOfItsFetch(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		for _, sessionEpoch := range []int32{-1, 0} {
			topic := b.topicOf(fmt.Sprint("t", sessionEpoch), 3)
			small, large := batchOf(t, nil, "x"), batchOf(t, nil, strings.Repeat("x", 100_000))
			poll := b.dial().send(fetchOf(topic, 0, waitLong, func(q *kmsg.FetchRequest) {
				q.SessionEpoch, q.MinBytes = sessionEpoch, int32(2*len(small)+len(large))
				addPart(q, topic, 1, 0)
				addPart(q, topic, 2, 0)
			}), 11)
			synctest.Wait()
			produceTo(b.dial(), 9, produceOf(topic, acksAll, small, large, small))
			var sizes []int
			for _, p := range fetchedParts(poll().(*kmsg.FetchResponse)) {
				sizes = append(sizes, len(p.RecordBatches))
			}
			wantEqual(t, "bytes", sizes, []int{len(small), len(large), len(small)})
		}
	}, withTailCache)
}
