package copier

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestTheSmallestBacklogsGetHalfOfTheBytes(t *testing.T) {
	unknown, large, small, complete := &partition{name: "unknown"}, &partition{name: "large"}, &partition{name: "small"}, &partition{name: "complete"}
	unknown.backlog.update(0, 0, 1, true)
	large.backlog.update(900, 1, 4, false)
	small.backlog.update(100, 50, 100, false)
	all, sorted := []*partition{unknown, large, small, complete}, []*partition{complete, small, large, unknown}
	var turns turns
	for i, step := range []struct {
		served *partition
		bytes  int
		next   []*partition
	}{
		{large, 900, sorted},
		{small, 500, sorted},
		{small, 500, all},
		{large, 900, sorted},
		{complete, 1, all},
	} {
		turns.charge(all, &fetchResponse{bytes: step.bytes, partitions: map[sourcePartition]*kmsg.FetchResponseTopicPartition{
			step.served.atSource(): {RecordBatches: make([]byte, step.bytes)},
		}})
		if !slices.Equal(turns.order(all), step.next) {
			t.Errorf("the fetch after response %d has another order", i)
		}
	}
}

func TestALongWaitForTheRateLimitRepeatsNoDownload(t *testing.T) {
	mirroring(t, func(t *testing.T, b *broker) {
		b.limitRate(1000)
		b.source.produceLarge(0, 6, 100_000)
		pass(time.Second)
		b.source.takeFetches()
		pass(450 * time.Second)
		b.wantEnd(6 + 5)
		downloads := slices.DeleteFunc(b.source.takeFetches(), func(f *kmsg.FetchRequest) bool { return len(f.Topics) == 0 })
		if len(downloads) != 4 {
			t.Errorf("four batches have taken %d fetches", len(downloads))
		}
	})
}
