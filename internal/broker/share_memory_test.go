package broker

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/coordinator/sharestate/delivery"
)

// roomForOneSharePartition gives share partitions a budget of 16 KiB.
func roomForOneSharePartition(b *box) {
	b.flags = []config.Setting{{Name: "memory.limit", Value: fmt.Sprint(64 << 10)}}
}

func TestSharePartitionsStayWithinTheMemoryLimit(t *testing.T) {
	inQueue(t, func(q queueBox, a, b *shareConsumer) {
		second := func(r *kmsg.ShareFetchRequest) { r.Topics[0].Partitions[0].Partition = 1 }
		q.produce(5)
		q.want(a.fetch(second), "none")
		q.want(b.fetch(), "fetch 9")
		q.want(len(q.broker.opts.Shares.Problems()), "1")

		var many []shareOption
		for index := range int32(20) {
			many = append(many, withPartition(index))
		}
		q.want(q.consumer("c").fetch(many...), "request 133")

		a.conn.Close()
		time.Sleep(time.Minute)
		q.want(b.fetch(), "0-4#1")
		q.want(q.broker.opts.Shares.Problems(), "[]")
	}, roomForOneSharePartition)
}

func TestRecordsInFlightCountTowardTheMemoryLimit(t *testing.T) {
	inQueue(t, func(q queueBox, a, _ *shareConsumer) {
		q.produce(200, 200)
		q.want(a.fetch(exactRecords(200)), "0-199#1")
		var everyOther [2][]ackBatch
		for offset := range int64(200) {
			everyOther[offset%2] = append(everyOther[offset%2], ackOf(offset, offset, delivery.Accept))
		}
		q.want(a.beginAck(a.epoch, everyOther[1]...)(), "ok")
		q.want(a.fetch(), "none")
		q.want(a.beginAck(a.epoch, everyOther[0]...)(), "ok")
		q.want(a.fetch(exactRecords(200)), "200-399#1")
	}, roomForOneSharePartition)
}
