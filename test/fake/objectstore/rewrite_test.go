package objectstore

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/backup/point"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
)

const secret = "card-number-of-a-customer"

func (w *writer) write(topic, key string, value []byte) {
	w.T.Helper()
	w.Must(w.Kafka.ProduceSync(w.Ctx, &kgo.Record{Topic: topic, Key: []byte(key), Value: value}).FirstErr())
}

// secretHolders returns the keys of the data objects that contain the secret.
func (w *writer) secretHolders() (keys []string) {
	for _, key := range w.storedKeys(".data") {
		content, err := objectstore.ReadAll(w.Ctx, w.store, key, 1<<30)
		if !errors.Is(err, objectstore.ErrNotFound) {
			w.Must(err)
		}
		if bytes.Contains(content, []byte(secret)) {
			keys = append(keys, key)
		}
	}
	return keys
}

// startEraser returns a cluster whose points expire immediately.
func startEraser(t *testing.T) *writer {
	return startWriter(t, 1, "backup.retention.ms=1", "backup.erasure.delay.ms=10000")
}

// awaitSecret waits until a point has the secret, and no shared object remains whose age would cause a rewrite.
func (w *writer) awaitSecret(topic string) {
	w.T.Helper()
	wait.For(w.T, "a separate object", func() error {
		if l := w.log(w.nextPoint(false), topic, 0); len(l.Chain.Extents) != 1 || l.Chain.Extents[0].PackedAt != 0 {
			return fmt.Errorf("the log is %+v", l)
		}
		return nil
	})
	if w.secretHolders() == nil {
		w.T.Fatal("the store lacks the secret")
	}
}

func (w *writer) awaitErasure() {
	w.T.Helper()
	wait.For(w.T, "the erasure", func() error {
		if keys := w.secretHolders(); keys != nil {
			return fmt.Errorf("%q have the secret", keys)
		}
		return nil
	})
}

func TestACompactedValueLeavesTheStoreDespiteRestarts(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		w := startEraser(t)
		w.CreateTopic("table", 1, 1, "cleanup.policy=compact", "max.compaction.lag.ms=1000")
		w.write("table", "erased", []byte(secret))
		w.write("table", "kept", []byte("value"))
		w.awaitSecret("table")
		// The rewrite of the tombstone's shared object keeps the first extent.
		w.write("table", "erased", nil)
		var since int64
		wait.For(t, "compaction", func() error {
			if since = w.log(w.nextPoint(false), "table", 0).Chain.CompactedAt; since == 0 {
				return errors.New("no point has recorded it")
			}
			return nil
		})
		w.Kill()
		w.StartAll()
		if after := w.log(w.nextPoint(false), "table", 0).Chain.CompactedAt; after > since {
			t.Errorf("the restart has moved the start of the delay from %d to %d", since, after)
		}
		w.awaitErasure()

		// The log does not change any more, so it is not uploaded again.
		before := w.log(w.nextPoint(false), "table", 0).Chain
		time.Sleep(30 * time.Second)
		if after := w.log(w.nextPoint(false), "table", 0).Chain; !slices.Equal(after.Extents, before.Extents) {
			t.Errorf("the chain has changed from %+v to %+v", before, after)
		}
	})
}

func TestTruncatedRecordsLeaveTheStoreWithoutAnUploadOfTheWholeLog(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		w := startEraser(t)
		w.CreateTopic("orders", 1, 1)
		w.write("orders", "erased", []byte(secret))
		w.write("orders", "kept", nil)
		w.awaitSecret("orders")
		w.write("orders", "later", nil)
		var later point.Extent
		wait.For(t, "a second separate object", func() error {
			if later = w.log(w.nextPoint(false), "orders", 0).Chain.Extents[1]; later.PackedAt != 0 {
				return errors.New("it is shared")
			}
			return nil
		})
		var offsets kadm.Offsets
		offsets.AddOffset("orders", 0, 1, -1)
		_, err := w.Admin.DeleteRecords(w.Ctx, offsets)
		w.Must(err)
		w.awaitErasure()

		p := w.nextPoint(false)
		w.wantOffsets(p, "orders", 0, 1, 2)
		if extents := w.log(p, "orders", 0).Chain.Extents; !slices.Contains(extents, later) {
			t.Errorf("the extents %+v lack %+v", extents, later)
		}
	})
}

// It follows the manual's procedure for an urgent request.
func TestTheErasureLagCoversARemovalUntilItIsErased(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		const metric = "chronik_backup_erasure_lag_seconds"
		w := startWriter(t, 1, "backup.erasure.delay.ms=0")
		w.CreateTopic("orders", 1, 1)
		w.write("orders", "erased", []byte(secret))
		w.write("orders", "kept", nil)
		w.awaitSecret("orders")
		var offsets kadm.Offsets
		offsets.AddOffset("orders", 0, 1, -1)
		_, err := w.Admin.DeleteRecords(w.Ctx, offsets)
		w.Must(err)
		removed := time.Now()
		w.Await("a lower lag", func() bool { return w.Counter(metric) < time.Since(removed).Seconds()-0.01 })

		newest := w.Image().Backup().Complete
		holders := w.secretHolders()
		for _, r := range w.archive.Ranges(w.log(newest, "orders", 0), 0) {
			if slices.Contains(holders, r.Key) {
				t.Fatalf("point %d refers to the secret in %s", newest.ID, r.Key)
			}
		}
		for _, p := range w.points() {
			if p.ID < newest.ID {
				w.Must(w.deletePoint(p.ID))
			}
		}
		w.awaitErasure()
	})
}

func TestADeletedTopicLeavesSharedObjects(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		w := startWriter(t, 1, "backup.retention.ms=1", "backup.enable=false")
		for topic, value := range map[string]string{"deleted": secret, "kept": "value"} {
			w.CreateTopic(topic, 1, 1)
			w.write(topic, "key", []byte(value))
		}
		w.set("backup.enable", "true")
		shared := w.archive.Ranges(w.log(w.nextPoint(false), "kept", 0), 0)[0].Key
		if holders := w.secretHolders(); !slices.Contains(holders, shared) {
			t.Fatalf("the secret is in %q instead of %s", holders, shared)
		}
		_, err := w.Admin.DeleteTopics(w.Ctx, "deleted")
		w.Must(err)
		w.awaitErasure()
		w.wantOffsets(w.nextPoint(false), "kept", 0, 0)
	})
}

func TestLeadersMergeSmallExtentsIntoSharedObjects(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		const partitions = 16
		w := startWriter(t, 1, "backup.interval.ms=1000")
		w.CreateTopic("orders", partitions, 1)
		var offsets []int64
		for offset := range int64(26) {
			for partition := range int32(partitions) {
				w.Produce("orders", partition, "x")
			}
			offsets = append(offsets, offset)
			w.nextPoint(false)
		}
		p := w.nextPoint(false)
		objects := map[point.Name]bool{}
		for partition := range int32(partitions) {
			w.wantOffsets(p, "orders", partition, offsets...)
			extents := w.log(p, "orders", partition).Chain.Extents
			if len(extents) > 10 {
				t.Errorf("partition %d has %d extents", partition, len(extents))
			}
			objects[extents[0].Object] = true
		}
		if len(objects) > partitions/2 {
			t.Errorf("the merged extents are in %d objects", len(objects))
		}
	})
}
