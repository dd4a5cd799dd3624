package sim

import (
	"fmt"
	"path"
	"strconv"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/tier/remote"
)

// flip inverts bits of one byte in a file of node 1.
func (q *jobQueue) flip(name string, position int64, bits byte) {
	q.t.Helper()
	f, err := q.c.Node(1).Files().OpenReadWrite(name)
	q.must(err)
	defer f.Close()
	value := make([]byte, 1)
	_, err = f.ReadAt(value, position)
	q.must(err)
	value[0] ^= bits
	_, err = f.WriteAt(value, position)
	q.must(err)
}

// The checksum of a batch does not cover its base offset.
func TestADeadLetterOfABatchWithACorruptBaseOffset(t *testing.T) {
	withJobQueue(t, 1, func(q *jobQueue) {
		q.setGroup(deadLetterCopy, "true")
		value := string(make([]byte, 1000))
		q.produce(value, value, value, value)
		q.acknowledge(4, kgo.AckReject)
		for range 100 { // the latest batches are read from memory
			q.produce("later")
		}
		q.flip(testcluster.DataDir+"/jobs-0/00000000000000000000.log", 7, 1)
		q.create(deadJobs, []int32{1}, deadLetterOptIn+"=true")
		for offset, r := range q.letters(deadJobs, 4) {
			if string(r.Key) != strconv.Itoa(offset) {
				q.t.Errorf("the dead letter of offset %d has key %q", offset, r.Key)
			}
		}
	})
}

func TestAQueueDownloadsACorruptCachedBlockAgain(t *testing.T) {
	testcluster.SkipShort(t)
	for name, c := range map[string]struct {
		position int64 // in the first batch
		bits     byte
	}{
		"base offset":   {7, 1},
		"control batch": {22, 32},
		"last offset":   {23, 1},
		"value":         {1000, 1},
	} {
		t.Run(name, func(t *testing.T) {
			withColdTopic(t, 1, func(q *coldTopic) {
				q.setGroup("share.auto.offset.reset", "earliest")
				q.wantBatch(1, 0, 0)
				dir := path.Join(testcluster.DataDir, remote.CacheDir)
				blocks, err := q.c.Node(1).Files().ReadDir(dir)
				q.must(err)
				for _, b := range blocks {
					if b.Size > c.position {
						q.flip(path.Join(dir, b.Name), c.position, c.bits)
					}
				}

				k := q.c.Client(clientHost, kgo.ShareGroup(jobs), kgo.ConsumeTopics(jobs))
				defer k.Close()
				var got []string
				for len(got) < len(q.times) && q.ctx.Err() == nil {
					k.PollFetches(q.ctx).EachRecord(func(r *kgo.Record) {
						got = append(got, fmt.Sprintf("%d:%sx%d", r.Offset, r.Key, r.DeliveryCount()))
					})
				}
				if want := "[0:0x1 1:1x1 2:2x1 3:3x1 4:4x1 5:5x1 6:6x1 7:7x1]"; fmt.Sprint(got) != want {
					q.t.Errorf("received %s, want %s", got, want)
				}
			})
		})
	}
}
