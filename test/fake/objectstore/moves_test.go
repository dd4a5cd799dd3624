package objectstore

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/objectstore/storetest"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
)

// onFirstDisk starts a node with two disks. The first one has all partitions of the topic t, each with one record.
func onFirstDisk(t *testing.T, s *store, partitions int32, size int) (*cluster, *storage.Directory) {
	first, second := testcluster.DrivePath(1), testcluster.DrivePath(2)
	c := start(t, setup{store: s, Options: testcluster.Options{Drives: 2, Capacity: 16 << 20, Flush: 10 * time.Millisecond, Properties: map[string]string{
		"metadata.log.dir": testcluster.DrivePath(0), "log.dirs": first + "," + second, "cordoned.log.dirs": second,
		"remote.storage.request.timeout.ms": "60000", "cluster.balance.auto": "false",
	}}})
	c.CreateTopic("t", partitions, 1)
	k := c.NewClient(kgo.ProducerBatchCompression(kgo.NoCompression()))
	for p := range partitions {
		c.Must(k.ProduceSync(c.Ctx, &kgo.Record{Topic: "t", Partition: p, Value: make([]byte, size)}).FirstErr())
	}
	c.set("cordoned.log.dirs", "", 1)
	return c, c.Node(1).Node().Replicas().Directories().Log("t", 0).Directory()
}

func TestPointsAreCompleteDuringTheDrainOfADirectory(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		const partitions = 30
		c, dir := onFirstDisk(t, newStore("backups"), partitions, 1)
		c.backUpDuringDrain(dir)
	})
}

func TestPointsAreCompleteDuringADrainOnANodeWithoutLeaders(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		c := start(t, setup{store: newStore("backups"), Options: testcluster.Options{Nodes: 2, Drives: 1, Flush: 10 * time.Millisecond}})
		topic := kmsg.CreateTopicsRequestTopic{Topic: "t", NumPartitions: -1, ReplicationFactor: -1}
		for p := range int32(60) {
			topic.ReplicaAssignment = append(topic.ReplicaAssignment, kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: p, Replicas: []int32{2, 1}})
		}
		_, err := c.Kafka.Request(c.Ctx, &kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{topic}, TimeoutMillis: 10_000})
		c.Must(err)
		c.Produce("t", 0, "a")
		c.Slow(c.Node(1).Name, c.Node(2).Name, 30*time.Millisecond)
		c.backUpDuringDrain(c.Node(1).Node().Replicas().Directories().Log("t", 0).Directory())
	})
}

// backUpDuringDrain drains a directory of node 1, and requests points while its moves finish.
func (c *cluster) backUpDuringDrain(dir *storage.Directory) {
	c.backUp()
	c.set("drained.log.dirs", dir.Path(), 1)
	for range 5 {
		left := len(dir.Logs())
		c.Await("a move has paused its replica", func() bool {
			logs := dir.Logs()
			return len(logs) < left-1 && slices.ContainsFunc(logs, func(l *storage.Log) bool { return l.Err() != nil })
		})
		c.backUp()
	}
	if failures := c.Counter("chronik_backup_failed_attempts_total"); failures > 0 {
		c.T.Errorf("%v attempts have failed", failures)
	}
	c.Await("the directory is empty", func() bool { return len(dir.Logs()) == 0 })
}

func TestAnUploadDoesNotMakeReliefEmptyADisk(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		s := newStore("backups")
		t.Cleanup(s.Heal)
		c, dir := onFirstDisk(t, s, 4, 900_000)
		s.Inject(storetest.Rule{Ops: storetest.Put, Key: ".data", Mode: storetest.Hang})
		c.set("backup.enable", "true")
		time.Sleep(10 * time.Second)
		// Unlike a real disk, the fake one would free the space of deleted files that are still open.
		c.Node(1).Drive(dir.Path()).Faults().SetUsage(16<<20, 2<<20)
		c.Await("a log has moved", func() bool { return len(dir.Logs()) < 4 })
		time.Sleep(10 * time.Second)
		if left, held := len(dir.Logs()), dir.HeldBytes(); left != 3 || held == 0 {
			t.Errorf("%d logs are left, and the upload keeps %d bytes; want 3 logs, and the bytes of the fourth", left, held)
		}
	})
}
