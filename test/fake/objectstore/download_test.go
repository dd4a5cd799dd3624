package objectstore

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/backup/point"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/objectstore/storetest"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

// awaitPending waits until the leader of a topic's partition 0 reports a state of its restore.
func (c *cluster) awaitPending(topic string, ok func(*adminv1.PartitionRestore) bool) (state *adminv1.PartitionRestore) {
	c.T.Helper()
	wait.For(c.T, "a state of the restore", func() error {
		topics, err := c.describeRestores(c.Kafka.Broker(int(c.Image().TopicByName(topic).Partitions[0].Leader)))
		for _, t := range topics {
			if t.GetTopic() == topic && len(t.GetPending()) > 0 && ok(t.GetPending()[0]) {
				state = t.GetPending()[0]
				return nil
			}
		}
		return fmt.Errorf("%v, %v", topics, err)
	})
	return state
}

func TestADownloadResumesAfterFailures(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		backups := newStore("backups")
		c := start(t, setup{store: backups, Options: testcluster.Options{Nodes: 3, Flush: time.Millisecond}})
		c.set("remote.storage.scrub.bytes.per.second", "0") // only the restore reads
		c.CreateTopic("t", 1, 3, "min.insync.replicas=2", "write.caching=true")
		producer, keys := c.NewClient(kgo.ProducerBatchCompression(kgo.NoCompression())), numbered(20)
		for _, key := range keys {
			testcluster.Must(t, producer.ProduceSync(c.Ctx, &kgo.Record{Topic: "t", Key: []byte(key), Value: make([]byte, 900<<10)}).FirstErr())
		}
		c.ProduceWith(c.begin("open"), "t", 0, "aborted")
		c.backUp()
		c.removeTopic("t")

		backups.Inject(storetest.Rule{Ops: storetest.Get, Key: ".data", Mode: storetest.Fail, Times: 2})
		backups.Inject(storetest.Rule{Ops: storetest.Get, Key: ".data", Delay: time.Second})
		c.startRestore(&restoreRequest{Topic: "t"})
		c.awaitPending("t", func(p *adminv1.PartitionRestore) bool { return p.GetPosition() > 0 })
		leader := c.Image().TopicByName("t").Partitions[0].Leader
		req := kmsg.NewPtrListOffsetsRequest()
		req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: "t", Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Timestamp: -1, CurrentLeaderEpoch: -1}}}}
		if resp, err := req.RequestWith(c.Ctx, c.Kafka.Broker(int(leader))); err != nil || resp.Topics[0].Partitions[0].ErrorCode != kerr.NotLeaderForPartition.Code {
			t.Errorf("during the restore, a client gets %+v, %v", resp, err)
		}
		early := make(chan error, 1)
		c.NewClient().Produce(c.Ctx, &kgo.Record{Topic: "t", Key: []byte("early")}, func(_ *kgo.Record, err error) { early <- err })

		c.Node(leader).PowerLoss()
		c.awaitPending("t", func(p *adminv1.PartitionRestore) bool { return p.GetLeader() != leader && p.GetPosition() >= 10 })
		c.StartAll()
		c.PowerLoss()
		before := backups.Bytes(storetest.Get)
		c.StartAll()
		c.AwaitImage("the end of the restore", func(img *metadata.Image) bool { return !img.TopicByName("t").Restore.Active() })
		if read := backups.Bytes(storetest.Get) - before; read < 1<<20 || read > 16<<20 {
			t.Errorf("the last leader has read %d bytes; it should continue at its log end", read)
		}
		testcluster.Must(t, <-early)
		c.awaitRestored()
		for range 2 { // each replica has all records
			c.wantKeys("t", 0, append(keys, "early")...)
			c.Node(c.Image().TopicByName("t").Partitions[0].Leader).Kill()
			c.wantKeys("t", 0, append(keys, "early")...)
			c.StartAll()
			c.awaitRestored()
		}
	})
}

// If the partition opened earlier, an election could take away records that the operator saw restored.
func TestAPartitionOpensAfterItsISRHasTheRecords(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		backups := newStore("backups")
		c := start(t, setup{store: backups, Options: testcluster.Options{Nodes: 3}})
		c.CreateTopic("t", 1, 3)
		c.Produce("t", 0, "a")
		c.backUp()
		download := backups.Inject(storetest.Rule{Ops: storetest.Get, Key: ".data", Mode: storetest.Hang})
		c.startRestore(&restoreRequest{Topic: "t", NewName: "copy"})
		c.awaitPending("copy", func(p *adminv1.PartitionRestore) bool { return p.GetState() == "downloading" })
		p := c.Image().TopicByName("copy").Partitions[0]
		follower := c.Node(p.Replicas[1])
		follower.Disk().Inject(vfstest.Rule{Ops: vfstest.OpSync, Delay: 500 * time.Millisecond})
		download()
		c.AwaitImage("the end of the restore", func(img *metadata.Image) bool { return !img.TopicByName("copy").Restore.Active() })
		replica, err := follower.Node().Replicas().ByID(c.Image().TopicByName("copy").ID, 0)
		testcluster.Must(t, err)
		if flushed := replica.LocalLog().Flushed(); flushed != 1 {
			t.Errorf("the partition is open, but a member of its ISR has flushed %d records", flushed)
		}
		follower.HealDisk()
	})
}

// Restore points omit a topic until its restore has finished, so no partition may accept records before that.
func TestThePartitionsOfATopicOpenTogether(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		backups := newStore("backups")
		c := start(t, setup{store: backups, Options: testcluster.Options{Nodes: 3}})
		c.CreateTopic("t", 2, 3)
		c.Produce("t", 1, "a")
		c.backUp()
		download := backups.Inject(storetest.Rule{Ops: storetest.Get, Key: ".data", Mode: storetest.Fail})
		c.startRestore(&restoreRequest{Topic: "t", NewName: "copy"})
		waiting := func(p *adminv1.PartitionRestore) bool {
			return p.GetPartition() == 0 && p.GetState() == "waiting for the other partitions"
		}
		c.Node(c.awaitPending("copy", waiting).GetLeader()).Kill()
		c.StartAll()
		c.awaitPending("copy", waiting)
		if added, err := c.Admin.CreatePartitions(c.Ctx, 1, "copy"); err != nil || !strings.Contains(added["copy"].ErrMessage, "being restored") {
			t.Errorf("adding a partition: %+v, %v", added, err)
		}
		download()
		c.Produce("copy", 0, "new")
		c.wantKeys("copy", 0, "new")
		c.wantKeys("copy", 1, "a")
	})
}

func TestARestoreNamesEachBadObject(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		backups := newStore("backups")
		source := start(t, setup{store: backups})
		history := source.createTiered("history", 1)
		for _, key := range []string{"a", "b"} {
			source.backUp()
			source.Produce("history", 0, key)
			history = append(history, key)
		}
		source.backUp()
		from, id := source.Image().ClusterID(), metadata.FormatID(source.Image().TopicByName("history").ID)
		source.Kill()
		var tiered, packed []string
		for _, key := range backups.keys(t, manifest.ClusterPrefix(from)) {
			if _, kind, ok := point.ParseKey(from, key); ok && kind == point.KindData {
				packed = append(packed, key)
			} else if strings.Contains(key, id) && strings.HasSuffix(key, ".data") {
				tiered = append(tiered, key)
			}
		}

		// check removes the first object and corrupts the second, starts a restore, and replaces both.
		check := func(bad []string, restore func() *cluster) {
			t.Helper()
			intact := map[string][]byte{}
			for _, key := range bad {
				var err error
				intact[key], err = objectstore.ReadAll(t.Context(), backups, key, point.MaxSize)
				testcluster.Must(t, err)
			}
			corrupt := bytes.Clone(intact[bad[1]])
			corrupt[40] ^= 1
			testcluster.Must(t, errors.Join(backups.Delete(t.Context(), bad[0]), objectstore.PutBytes(t.Context(), backups, bad[1], corrupt)))
			c := restore()
			state := c.awaitPending("history", func(p *adminv1.PartitionRestore) bool { return p.GetError() != "" })
			for _, text := range []string{state.GetError(), c.problems(1)} {
				if !strings.Contains(text, bad[0]+" is missing") || !strings.Contains(text, bad[1]) || strings.Count(text, ".data") != 2 {
					t.Errorf("%s\ndoes not name exactly %q", text, bad)
				}
			}
			for key, content := range intact {
				testcluster.Must(t, objectstore.PutBytes(t.Context(), backups, key, content))
			}
			c.wantKeys("history", 0, history...)
			if text := c.problems(1); strings.Contains(text, "restored") {
				t.Errorf("the problem remains: %s", text)
			}
			c.Kill()
		}
		for _, bad := range [][]string{tiered, packed[len(packed)-2:]} {
			check(bad, func() *cluster {
				c := start(t, setup{store: backups})
				c.startRestore(&restoreRequest{Topic: "history", Cluster: from})
				return c
			})
			check(bad, func() *cluster { return start(t, setup{store: newStore("own"), from: backups}) })
		}
	})
}

func TestCoordinatorsOpenLast(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		backups := newStore("backups")
		source := start(t, setup{store: backups})
		source.CreateTopic("t", 1, 1)
		source.Produce("t", 0, "a")
		source.backUp()
		records := backups.keys(t, "")
		source.commitOffset("g", "t", 1)
		source.backUp()
		source.Kill()

		i := slices.IndexFunc(records, func(key string) bool { return strings.HasSuffix(key, ".data") })
		download := backups.Inject(storetest.Rule{Ops: storetest.Get, Key: records[i], Mode: storetest.Fail})
		c := start(t, setup{from: backups})
		c.awaitPending("t", func(p *adminv1.PartitionRestore) bool { return p.GetError() != "" })
		c.awaitPending(metadata.OffsetsTopic, func(p *adminv1.PartitionRestore) bool { return p.GetState() == "waiting for the other topics" })
		if text := c.problems(1); !strings.Contains(text, "closed to clients") {
			t.Errorf("the problems during the restore are %s", text)
		}
		download()
		c.awaitRestored()
		c.wantCommitted("g", "t", 1)
	})
}

// wantCommitted waits until a group has an offset for partition 0, or none if want is -1.
func (c *cluster) wantCommitted(group, topic string, want int64) {
	c.T.Helper()
	wait.For(c.T, "a committed offset", func() error {
		k := c.NewClient() // an older client may keep a dead broker as the group's coordinator
		defer k.Close()
		offsets, err := kadm.NewClient(k).FetchOffsets(c.Ctx, group)
		got, found := offsets.Lookup(topic, 0)
		if errors.Is(err, kerr.GroupIDNotFound) || err == nil && !found {
			got.Offset, err = kadm.Offset{At: -1}, nil
		}
		if err == nil && got.At != want {
			err = fmt.Errorf("group %s has offset %d, want %d", group, got.At, want)
		}
		return err
	})
}

// The partition's state is older than the coordinator's, which has forgotten the transaction.
func TestAPartialPointLeavesNoOpenTransaction(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		backups := newStore("backups")
		source := start(t, setup{store: backups, Options: testcluster.Options{Nodes: 3}})
		source.CreateTopic("t", 1, 1)
		producer := source.begin("id")
		source.ProduceWith(producer, "t", 0, "aborted")
		source.backUp()
		testcluster.Must(t, producer.EndTransaction(source.Ctx, kgo.TryAbort))
		source.offsets("t", 0)
		source.Node(source.Image().TopicByName("t").Partitions[0].Leader).Kill()
		source.set("backup.interval.ms", "1000")
		source.set("backup.enable", "true")
		source.AwaitImage("a partial point", func(img *metadata.Image) bool {
			return img.Backup().Latest.Partial && slices.Contains(backups.keys(t, ""), point.RootKey(img.Backup().Latest))
		})
		req := &restoreRequest{Topic: "t", NewName: "copy", Point: fmt.Sprint(source.Image().Backup().Latest.ID)}
		if _, err := source.tryRestore(source.Kafka, req); err == nil || !strings.Contains(err.Error(), "--allow-partial") {
			t.Errorf("a partial point without permission: %v", err)
		}
		req.AllowPartial = true
		source.startRestore(req)
		source.wantKeys("copy", 0)
		source.Kill()

		c := start(t, setup{from: backups, Options: testcluster.Options{Properties: map[string]string{
			"restore.allow.partial": "true", "restore.point": req.GetPoint(),
		}}})
		c.Produce("t", 0, "new")
		c.wantKeys("t", 0, "new")
	})
}
