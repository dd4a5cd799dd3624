package objectstore

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/objectstore/storetest"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
)

func TestNothingExpiresRightAfterARestore(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		backups := newStore("backups")
		o := testcluster.Options{Properties: map[string]string{
			"restore.retention.pause.ms": "100000", "log.retention.ms": "30000", "log.retention.check.interval.ms": "1000",
			"offsets.retention.minutes": "1", "offsets.retention.check.interval.ms": "1000",
		}}
		source := start(t, setup{store: backups, Options: o})
		source.CreateTopic("local", 1, 1)
		source.Produce("local", 0, "a")
		history := source.createTiered("tiered", 1)
		source.commitOffset("g", "local", 1)
		source.backUp()
		from := source.Image().ClusterID()
		source.Kill()
		time.Sleep(70 * time.Second)

		for _, s := range []setup{{store: newStore("own"), from: backups, Options: o}, {store: backups, Options: o}} {
			c := start(t, s)
			if s.from == nil {
				c.restoreTopic(&restoreRequest{Topic: "local", Cluster: from})
				c.restoreTopic(&restoreRequest{Topic: "tiered", Cluster: from})
				c.commitOffset("g", "local", 1)
			}
			c.awaitRestored()
			testcluster.Must(t, c.Stop())
			c.StartAll()
			time.Sleep(65 * time.Second)
			c.wantKeys("local", 0, "a")
			c.wantKeys("tiered", 0, history...)
			c.wantCommitted("g", "local", 1)

			if s.from == nil {
				c.set("restore.retention.pause.ms", "0")
			}
			for _, topic := range []string{"local", "tiered"} {
				wait.For(t, "retention", func() error {
					if start, end := c.offsets(topic, 0); start < end {
						return fmt.Errorf("topic %s has offsets %d to %d", topic, start, end)
					}
					return nil
				})
			}
			c.wantCommitted("g", "local", -1)
			if topics, err := c.describeRestores(c.Kafka); err != nil || len(topics) != 0 {
				t.Errorf("after the pause, the restores are %v, %v", topics, err)
			}
			c.Kill()
		}
	})
}

// The backup holds a value that the source has compacted away, and a tombstone that is due for removal. The restored
// groups may be behind that tombstone, so it stays until the pause ends.
func TestDeletedKeysStayDeleted(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		backups := newStore("backups")
		o := testcluster.Options{Properties: map[string]string{"log.cleaner.backoff.ms": "500"}}
		source := start(t, setup{store: backups, Options: o})
		source.CreateTopic("t", 1, 1, "cleanup.policy=compact", "delete.retention.ms=20000", "max.compaction.lag.ms=5000", "min.cleanable.dirty.ratio=0.01")
		source.Produce("t", 0, append(numbered(10), "deleted")...)
		source.backUp()
		testcluster.Must(t, source.Kafka.ProduceSync(source.Ctx, &kgo.Record{Topic: "t", Key: []byte("deleted")}).FirstErr())
		source.Produce("t", 0, "last")
		source.awaitRecords("t", 12)
		source.backUp()
		from := source.Image().ClusterID()
		source.Kill()
		time.Sleep(30 * time.Second)

		for _, s := range []setup{{from: backups, Options: o}, {store: backups, Options: o}} {
			c := start(t, s)
			if s.from == nil {
				c.restoreTopic(&restoreRequest{Topic: "t", Cluster: from})
			}
			c.awaitRestored()
			for range 3 { // the second pass could remove the tombstone
				c.Produce("t", 0, "new")
				c.awaitRecords("t", 13)
			}
			c.wantKeys("t", 0, append(numbered(10), "deleted", "last", "new")...)

			c.set("restore.retention.pause.ms", "0")
			c.Produce("t", 0, "new")
			c.awaitRecords("t", 12)
			c.wantKeys("t", 0, append(numbered(10), "last", "new")...)
			c.Kill()
		}
	})
}

// awaitRecords waits until compaction has left a number of records in partition 0.
func (c *cluster) awaitRecords(topic string, want int) {
	c.T.Helper()
	wait.For(c.T, "compaction", func() error {
		if got := len(c.read(topic, 0)); got != want {
			time.Sleep(5 * time.Second)
			return fmt.Errorf("%d records remain, want %d", got, want)
		}
		return nil
	})
}

func TestThePauseOfAClusterRestoreStartsWhenGroupsOpen(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		backups := newStore("backups")
		source := start(t, setup{store: backups})
		source.CreateTopic("slow", 1, 1)
		source.Produce("slow", 0, "x")
		source.backUp()
		keys := backups.keys(t, "")
		source.CreateTopic("small", 1, 1)
		source.Produce("small", 0, "a", "b")
		source.commitOffset("g", "small", 1)
		source.backUp()
		source.Kill()

		i := slices.IndexFunc(keys, func(key string) bool { return strings.HasSuffix(key, ".data") })
		download := backups.Inject(storetest.Rule{Ops: storetest.Get, Key: keys[i], Mode: storetest.Fail})
		c := start(t, setup{from: backups, Options: testcluster.Options{Properties: map[string]string{
			"restore.retention.pause.ms": "30000", "log.retention.ms": "1000", "log.retention.check.interval.ms": "1000",
			"offsets.retention.minutes": "1", "offsets.retention.check.interval.ms": "1000",
		}}})
		time.Sleep(70 * time.Second)
		if topics, err := c.describeRestores(c.Kafka); err != nil || len(topics) != 3 {
			t.Errorf("while the groups are closed, the restores are %v, %v", topics, err)
		}
		download()
		c.awaitRestored()
		time.Sleep(10 * time.Second)
		c.wantKeys("small", 0, "a", "b")
		c.wantCommitted("g", "small", 1)
		wait.For(t, "retention", func() error {
			if start, end := c.offsets("small", 0); start < end {
				return fmt.Errorf("the topic has offsets %d to %d", start, end)
			}
			return nil
		})
	})
}
