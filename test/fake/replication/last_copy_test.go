//go:build invariant

package replication

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
)

// A replica that has missed a tombstone must copy the log again, but it has the last intact copy of a record.
func TestAStaleReplicaKeepsTheLastIntactCopy(t *testing.T) {
	testcluster.SkipShort(t)
	o := testcluster.Options{Properties: map[string]string{
		"log.cleaner.backoff.ms": "300", "log.cleaner.delete.retention.ms": "1000", "log.cleaner.min.cleanable.ratio": "0.01",
		"log.roll.ms": "200", "log.cleanup.policy": "compact",
	}}
	onThreeNodes(t, o, func(t *testing.T, c *clientCluster) {
		put := func(key string, value []byte) {
			c.Must(c.Kafka.ProduceSync(c.Ctx, &kgo.Record{Topic: "t", Key: []byte(key), Value: value}).FirstErr())
		}
		c.CreateTopic("t", 1, 3)
		put("kept", []byte("1"))
		put("deleted", []byte("1"))
		replicas := c.partition("t").Replicas
		leader, follower, stale := c.Node(replicas[0]), c.Node(replicas[1]), c.Node(replicas[2])
		c.Must(stale.Stop())
		put("deleted", nil)
		for logOf(leader).PurgeOffset() == 0 {
			put("busy", []byte("1"))
			time.Sleep(500 * time.Millisecond)
		}
		time.Sleep(3 * time.Second) // compaction finishes
		for _, n := range []*testcluster.Node{leader, follower} {
			s, err := logOf(n).ReadVerified(0, 1, 1, true)
			c.Must(err)
			f, err := n.Files().OpenReadWrite(strings.TrimSuffix(s.File.Name(), ".cleaned"))
			c.Must(err)
			_, err = f.WriteAt([]byte{0xff}, s.Off+int64(s.Len)-1)
			c.Must(errors.Join(err, f.Close()))
			s.Release()
		}
		read := func(n *testcluster.Node) error {
			s, err := logOf(n).ReadVerified(0, 1, 1, true)
			s.Release()
			return err
		}
		if read(leader) == nil || read(follower) == nil {
			t.Fatal("the record is not corrupt")
		}
		time.Sleep(5 * time.Second) // the repair backs off, so that the stale replica fetches first
		stale.Start()
		wait.For(t, "the repair of all replicas", func() error {
			if len(leader.Node().Image().TopicByName("t").Partitions[0].ISR) < 3 {
				return errors.New("the stale replica is not in sync")
			}
			return errors.Join(read(leader), read(follower), read(stale))
		})
	})
}
