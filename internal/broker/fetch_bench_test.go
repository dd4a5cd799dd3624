package broker

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// BenchmarkWaitingFetch measures a fetch at the log end and the produce request that wakes it, over TCP. The
// sizes select a response from the tail cache, a copy from the file, and a file range.
func BenchmarkWaitingFetch(b *testing.B) {
	for _, size := range []int{100, 10_000, 50_000} {
		b.Run(fmt.Sprint("bytes=", size), func(b *testing.B) {
			box := overTCP(b, withTailCache)
			topic := box.topicOf("t", 1, "write.caching=true")
			p := newRawProducer(b, box, topic, 11, 1, batchOf(b, nil, string(make([]byte, size))))
			produce, fetch, formatter := p.frame, fetchOf(topic, 0, waitLong), kmsg.NewRequestFormatter()
			p.frame, fetch.Version = nil, 11
			b.ReportAllocs()
			for b.Loop() {
				p.frame = append(formatter.AppendRequest(p.frame[:0], fetch, 1), produce...)
				p.send(2)
				fetch.Topics[0].Partitions[0].FetchOffset++
			}
		})
	}
}
