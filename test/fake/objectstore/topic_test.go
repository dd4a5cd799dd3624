package objectstore

import (
	"cmp"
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
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/chronik-stream/chronik/internal/backup/point"
	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/objectstore/storetest"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

type restoreRequest = adminv1.RestoreTopicRequest

func (c *cluster) tryRestore(k *kgo.Client, req *restoreRequest) (*adminv1.RestoreTopicResponse, error) {
	resp, err := client.Call(c.Ctx, k, &adminv1.Request{Operation: &adminv1.Request_RestoreTopic{RestoreTopic: req}})
	return resp.GetRestoreTopic(), err
}

// startRestore returns when the first node knows the new topic.
func (c *cluster) startRestore(req *restoreRequest) *adminv1.RestoreTopicResponse {
	c.T.Helper()
	resp, err := c.tryRestore(c.Kafka, req)
	c.Must(err)
	c.AwaitImage("the new topic", func(img *metadata.Image) bool {
		return img.TopicByID(metadata.ID(resp.GetRestore().GetTopicId())) != nil
	})
	return resp
}

func (c *cluster) restoreTopic(req *restoreRequest) *adminv1.RestoreTopicResponse {
	c.T.Helper()
	resp := c.startRestore(req)
	c.awaitRestored()
	return resp
}

func (c *cluster) describeRestores(to kmsg.Requestor) ([]*adminv1.TopicRestore, error) {
	resp, err := client.Call(c.Ctx, to, &adminv1.Request{Operation: &adminv1.Request_DescribeRestores{
		DescribeRestores: &adminv1.DescribeRestoresRequest{},
	}})
	return resp.GetDescribeRestores().GetTopics(), err
}

// removeTopic deletes a topic. It replaces the cluster's clients, which remember the topic's id.
func (c *cluster) removeTopic(name string) {
	c.T.Helper()
	deleted, err := c.Admin.DeleteTopic(c.Ctx, name)
	c.Must(cmp.Or(err, deleted.Err))
	c.Reconnect()
}

func (c *cluster) commitOffset(group, topic string, offset int64) {
	c.T.Helper()
	offsets := kadm.Offsets{}
	offsets.AddOffset(topic, 0, offset, -1)
	c.Must(c.Admin.CommitAllOffsets(c.Ctx, group, offsets))
}

func wantOffsets(t *testing.T, resp *adminv1.RestoreTopicResponse, want ...string) {
	t.Helper()
	var got []string
	for _, o := range resp.GetOffsets() {
		got = append(got, fmt.Sprintf("%s=%d", o.GetGroup(), o.GetOffset()))
	}
	if !slices.Equal(got, want) {
		t.Errorf("the restored offsets are %q, want %q", got, want)
	}
}

func TestADeletedTopicIsRestored(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, setup{store: newStore("backups"), Options: testcluster.Options{Nodes: 3}})
		c.CreateTopic("t", 2, 3, "retention.ms=86400000", "leader.replication.throttled.replicas=0:1")
		c.CreateTopic("other", 1, 1)
		c.CreateTopic("scratch", 1, 3, "backup.exclude=true")
		c.Produce("scratch", 0, "a", "b")
		c.produceAs("t", -1, 0, "a", "b", "c")
		trim := kadm.Offsets{}
		trim.AddOffset("t", 0, 1, -1) // inside the batch
		trimmed, err := c.Admin.DeleteRecords(c.Ctx, trim)
		testcluster.Must(t, cmp.Or(err, trimmed.Error()))
		c.commitOffset("g", "t", 1)
		c.commitOffset("gone", "t", 1)
		c.commitOffset("unrelated", "other", 0)
		first := c.backUp()

		c.Node(c.Image().TopicByName("t").Partitions[0].Leader).Kill()
		c.Produce("t", 0, "d")
		c.StartAll()
		c.awaitRestored()
		c.commitOffset("g", "t", 3)
		_, err = c.Admin.DeleteGroup(c.Ctx, "gone")
		testcluster.Must(t, err)
		last, old, original := c.backUp(), c.Image().TopicByName("t"), c.read("t", 0)
		c.Produce("t", 0, "after the point")
		c.removeTopic("t")
		for range 4 {
			c.backUp()
		}

		resp := c.restoreTopic(&restoreRequest{Topic: "t", Offsets: true})
		wantOffsets(t, resp, "g=3")
		now := c.Image().TopicByName("t")
		if now.ID == old.ID || len(now.Partitions) != 2 || resp.GetReplicationFactor() != 3 || len(now.Configs) != 1 ||
			now.Configs["retention.ms"] != "86400000" || resp.GetRestore().GetPointId() != last.GetId() {
			t.Errorf("restored %+v with the response %v", now, resp)
		}
		if topics, err := c.describeRestores(c.Kafka); err != nil || len(topics) != 1 ||
			topics[0].GetRetentionResumesMs()-topics[0].GetFinishedMs() != (24*time.Hour).Milliseconds() {
			t.Errorf("the finished restore is %v, %v", topics, err)
		}
		c.Produce("t", 0, "new")
		c.wantKeys("t", 0, "b", "c", "d", "new")
		c.wantKeys("t", 1)
		records := c.read("t", 0)
		for i, want := range original {
			if got := records[i]; got.Offset != want.Offset || got.LeaderEpoch != want.LeaderEpoch || !got.Timestamp.Equal(want.Timestamp) {
				t.Errorf("restored %+v, want %+v", got, want)
			}
		}
		if added := records[len(original)]; added.Offset != 4 || added.LeaderEpoch < old.Partitions[0].LeaderEpoch+100 {
			t.Errorf("the first new record is %+v; the deleted topic had reached leader epoch %d", added, old.Partitions[0].LeaderEpoch)
		}

		resp = c.restoreTopic(&restoreRequest{Topic: "t", NewName: "earlier", Point: fmt.Sprint(first.GetId()), Offsets: true})
		wantOffsets(t, resp, "g=1", "gone=1")
		c.wantKeys("earlier", 0, "b", "c")

		resp = c.restoreTopic(&restoreRequest{Topic: "scratch", NewName: "empty"})
		if start, end := c.offsets("empty", 0); start != 2 || end != 2 || !resp.GetExcluded() {
			t.Errorf("the excluded topic has offsets %d to %d, and the response is %v", start, end, resp)
		}
	})
}

// The new topic must not depend on the objects of the deleted one, or of the cluster that it comes from.
func TestATieredTopicIsRestored(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		backups := newStore("backups")
		source := start(t, setup{store: backups})
		history := source.createTiered("history", 1)
		source.backUp()
		from := source.Image().ClusterID()
		source.Kill()

		c := start(t, setup{store: backups, Options: testcluster.Options{Nodes: 3}})
		c.restoreTopic(&restoreRequest{Topic: "history", Cluster: from})
		for _, key := range backups.keys(t, manifest.ClusterPrefix(from)) {
			testcluster.Must(t, backups.Delete(t.Context(), key))
		}
		c.wantKeys("history", 0, history...)

		history = c.createTiered("replicated", 3)
		c.backUp()
		c.removeTopic("replicated")
		c.restoreTopic(&restoreRequest{Topic: "replicated"})
		c.Node(c.Image().TopicByName("replicated").Partitions[0].Leader).PowerLoss()
		value := make([]byte, 600<<10)
		k := c.NewClient(kgo.ProducerBatchCompression(kgo.NoCompression()))
		testcluster.Must(t, k.ProduceSync(c.Ctx, &kgo.Record{Topic: "replicated", Key: []byte("new"), Value: value}).FirstErr())
		c.AwaitImage("the next upload", func(img *metadata.Image) bool { return img.TopicByName("replicated").Partitions[0].Tier().End == 3 })
		c.wantKeys("replicated", 0, append(history, "new")...)
	})
}

// Only the manifest knows that the transaction starts in the tier. Its abort marker is in the restored local log.
func TestATransactionSpansTheTieredEnd(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		c := start(t, setup{store: newStore("backups"), Options: testcluster.Options{Nodes: 3}})
		c.CreateTopic("t", 1, 3, "remote.storage.enable=true", "segment.bytes=1048576", "local.retention.bytes=1")
		producer := c.NewClient(kgo.TransactionalID("id"), kgo.ProducerBatchCompression(kgo.NoCompression()))
		testcluster.Must(t, producer.BeginTransaction())
		for range 2 {
			testcluster.Must(t, producer.ProduceSync(c.Ctx, &kgo.Record{Topic: "t", Value: make([]byte, 600<<10)}).FirstErr())
		}
		testcluster.Must(t, producer.EndTransaction(c.Ctx, kgo.TryAbort))
		c.Produce("t", 0, "plain")
		c.AwaitImage("a tiered segment", func(img *metadata.Image) bool { return img.TopicByName("t").Partitions[0].Tier().End == 1 })
		c.backUp()
		c.restoreTopic(&restoreRequest{Topic: "t", NewName: "copy"})
		c.wantKeys("copy", 0, "plain")
		c.Node(c.Image().TopicByName("copy").Partitions[0].Leader).Kill()
		c.wantKeys("copy", 0, "plain")
	})
}

func TestARestoreKeepsItsPointFromExpiring(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		backups := newStore("backups")
		c := start(t, setup{store: backups})
		history := c.createTiered("t", 1)
		c.backUp()
		root := point.RootKey(c.Image().Backup().Complete)
		c.removeTopic("t")
		download := backups.Inject(storetest.Rule{Ops: storetest.Get, Key: ".data", Mode: storetest.Fail})
		c.startRestore(&restoreRequest{Topic: "t"})
		c.set("backup.retention.ms", "1")
		c.set("backup.interval.ms", "1000")
		c.set("backup.enable", "true")
		time.Sleep(10 * time.Second) // several sweeps
		c.Kill()
		download()
		c.StartAll()
		c.awaitRestored()
		c.AwaitImage("the expiry of the point", func(*metadata.Image) bool { return !slices.Contains(backups.keys(t, ""), root) })
		c.wantKeys("t", 0, history...)
	})
}

// produceAs sends one batch to partition 0 with a producer's id and first sequence number. It returns the offset.
func (c *cluster) produceAs(topic string, producerID int64, sequence int32, keys ...string) (offset int64) {
	c.T.Helper()
	b := record.NewBuilder()
	if producerID >= 0 {
		b.ProducerID, b.ProducerEpoch, b.BaseSequence = producerID, 0, sequence
	}
	for _, key := range keys {
		b.Add(time.Now().UnixMilli(), []byte(key), []byte(key))
	}
	batch, err := b.Build()
	c.Must(err)
	wait.For(c.T, "a produce response", func() error {
		t := c.Image().TopicByName(topic)
		if t == nil {
			return kerr.UnknownTopicOrPartition
		}
		req := kmsg.NewPtrProduceRequest()
		req.Topics = []kmsg.ProduceRequestTopic{{Topic: topic, TopicID: t.ID, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}}}
		resp, err := req.RequestWith(c.Ctx, c.Kafka.Broker(int(t.Partitions[0].Leader)))
		if err != nil {
			return err
		}
		offset = resp.Topics[0].Partitions[0].BaseOffset
		return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
	})
	return offset
}

// Both clusters issue producer ids from 0. A batch with a restored producer's id and sequence number is not a retry.
func TestRestoredBatchesLeaveNoProducerState(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		backups := newStore("backups")
		source := start(t, setup{store: backups, Options: testcluster.Options{Nodes: 3}})
		source.CreateTopic("t", 1, 3)
		for range 5 {
			source.ProduceWith(source.NewClient(), "t", 0, "old")
		}
		source.backUp()
		from, restored := source.Image().ClusterID(), source.read("t", 0)
		source.Kill()

		c := start(t, setup{store: backups, Options: testcluster.Options{Nodes: 3, Flush: time.Millisecond}})
		c.restoreTopic(&restoreRequest{Topic: "t", Cluster: from})
		described, err := c.Admin.DescribeProducers(c.Ctx, kadm.TopicsSet{"t": {0: {}}})
		if err != nil || len(described.SortedProducers()) != 0 {
			t.Errorf("the restored topic has the producers %+v, %v", described, err)
		}
		want := slices.Repeat([]string{"old"}, len(restored))
		collide := func(when string) {
			t.Helper()
			id := restored[len(want)-len(restored)].ProducerID
			for _, attempt := range []string{"batch", "retry"} {
				if offset := c.produceAs("t", id, 0, when); offset != int64(len(want)) {
					t.Fatalf("after %s, the %s of producer %d has offset %d, want %d", when, attempt, id, offset, len(want))
				}
			}
			want = append(want, when)
		}
		collide("the restore")
		c.Node(c.Image().TopicByName("t").Partitions[0].Leader).Kill()
		collide("an election")
		c.PowerLoss()
		c.StartAll()
		collide("a power loss")
		c.awaitRestored()
		testcluster.Must(t, c.Stop())
		c.StartAll()
		collide("a restart")
		c.backUp()
		from = c.Image().ClusterID()
		c.Kill()

		c = start(t, setup{from: backups, Options: testcluster.Options{Properties: map[string]string{"restore.cluster.id": from}}})
		c.awaitRestored()
		collide("a cluster restore")
		if offset := c.produceAs("t", restored[0].ProducerID, 0, "the restore"); offset != int64(len(restored)) {
			t.Errorf("the cluster restore has lost the state of a producer: its retry has offset %d", offset)
		}
		c.wantKeys("t", 0, want...)
	})
}

// commitInTransaction adds an offset of partition 0 to a producer's open transaction.
func (c *cluster) commitInTransaction(k *kgo.Client, id, group, topic string, offset int64) {
	c.T.Helper()
	req := kmsg.NewPtrTxnOffsetCommitRequest()
	var err error
	req.ProducerID, req.ProducerEpoch, err = k.ProducerID(c.Ctx)
	c.Must(err)
	req.TransactionalID, req.Group = id, group
	req.Topics = []kmsg.TxnOffsetCommitRequestTopic{{
		Topic: topic, TopicID: c.Image().TopicByName(topic).ID, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: offset, LeaderEpoch: -1}},
	}}
	resp, err := req.RequestWith(c.Ctx, k)
	c.Must(err)
	c.Must(kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode))
}

// At the point, one transaction is ongoing. Another is committed, but its markers wait for a replica.
func TestOpenTransactionsGetTheirOutcome(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		c := start(t, setup{store: newStore("backups"), Options: testcluster.Options{Nodes: 3}})
		c.CreateTopic("t", 1, 3, "min.insync.replicas=3")
		c.commitOffset("prepared", "t", 0)
		c.commitOffset("ongoing", "t", 0)
		strict := "3"
		_, err := c.Admin.AlterTopicConfigs(c.Ctx, []kadm.AlterConfig{{Name: "min.insync.replicas", Value: &strict}}, metadata.OffsetsTopic)
		testcluster.Must(t, err)
		ongoing, prepared := c.begin("ongoing"), c.begin("prepared")
		c.ProduceWith(ongoing, "t", 0, "earlier")
		testcluster.Must(t, ongoing.EndTransaction(c.Ctx, kgo.TryCommit))
		testcluster.Must(t, ongoing.BeginTransaction())
		c.ProduceWith(ongoing, "t", 0, "ongoing")
		c.ProduceWith(prepared, "t", 0, "prepared")
		c.commitInTransaction(ongoing, "ongoing", "ongoing", "t", 1)
		c.commitInTransaction(prepared, "prepared", "prepared", "t", 1)
		time.Sleep(2 * time.Second) // for followers to learn the high watermark, which cannot rise after the kill
		img := c.Image()
		states := img.TopicByName(metadata.TransactionStateTopic).Partitions
		decider := states[coordinator.PartitionFor("prepared", int32(len(states)))].Leader
		spare := slices.IndexFunc(c.Nodes, func(n *testcluster.Node) bool {
			return n.ID != img.TopicByName("t").Partitions[0].Leader && n.ID != decider
		})
		c.Nodes[spare].Kill()
		c.AwaitImage("a smaller ISR", func(img *metadata.Image) bool { return len(img.TopicByName("t").Partitions[0].ISR) == 2 })
		testcluster.Must(t, prepared.EndTransaction(c.Ctx, kgo.TryCommit))
		at := c.backUp()
		wait.For(t, "a prepared transaction", func() error {
			if described, err := c.Admin.DescribeTransactions(c.Ctx, "prepared"); err != nil || described["prepared"].State != "PrepareCommit" {
				return fmt.Errorf("%+v, %v", described["prepared"], err)
			}
			return nil
		})
		c.StartAll()
		testcluster.Must(t, ongoing.EndTransaction(c.Ctx, kgo.TryCommit))

		resp := c.restoreTopic(&restoreRequest{Topic: "t", NewName: "copy", Point: fmt.Sprint(at.GetId()), Offsets: true})
		c.wantKeys("copy", 0, "earlier", "prepared")
		wantOffsets(t, resp, "ongoing=0", "prepared=1")
	})
}

func TestARejectedTopicRestoreChangesNothing(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		backups := newStore("backups")
		c := start(t, setup{store: backups})
		c.CreateTopic("t", 1, 1)
		rejects := func(req *restoreRequest, want string) {
			t.Helper()
			before := c.Image().TopicByName("t")
			if _, err := c.tryRestore(c.Kafka, req); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%v: got %v, want %q", req, err, want)
			}
			if img := c.Image(); img.TopicCount() != 1 || img.TopicByName("t").ID != before.ID || img.TopicByName("t").Restore != nil {
				t.Fatalf("%v has changed the topics", req)
			}
		}
		rejects(&restoreRequest{Topic: "t", NewName: "new"}, "has none in the store")
		c.Produce("t", 0, "a")
		c.backUp()
		c.backUp()
		rejects(&restoreRequest{Topic: "t"}, "already exists")
		rejects(&restoreRequest{Topic: "unknown"}, `topic "unknown" is not in restore points`)
		rejects(&restoreRequest{Topic: "t", NewName: "new", Point: "1000000"}, "no such restore point")
		rejects(&restoreRequest{Topic: "t", NewName: "new", Point: "1999-01-01T00:00:00Z"}, "no such restore point")
		rejects(&restoreRequest{Topic: "t", NewName: "new", Point: "yesterday"}, "neither a point ID nor a time")
		rejects(&restoreRequest{Topic: "t", NewName: "new", Cluster: "../unknown"}, "has none in the store")
		rejects(&restoreRequest{Topic: "t", NewName: "a/b"}, "a/b")
		rejects(&restoreRequest{Topic: "t", NewName: metadata.OffsetsTopic}, "reserved")

		newest := c.Image().Backup().Complete
		testcluster.Must(t, backups.Delete(t.Context(), point.IndexOf(newest).Key(newest.Cluster, point.KindIndex.Copy())))
		for _, key := range []string{point.RootKey(newest), point.IndexOf(newest).Key(newest.Cluster, point.KindIndex)} {
			intact, err := objectstore.ReadAll(t.Context(), backups, key, point.MaxSize)
			testcluster.Must(t, err)
			testcluster.Must(t, objectstore.PutBytes(t.Context(), backups, key, withNewerFormat(intact)))
			rejects(&restoreRequest{Topic: "t", NewName: "new"}, point.ErrNewer.Error())
			testcluster.Must(t, objectstore.PutBytes(t.Context(), backups, key, intact[:len(intact)-1]))
			if key == point.RootKey(newest) { // it stays corrupt, which does not keep the last restore from using the point
				continue
			}
			rejects(&restoreRequest{Topic: "t", NewName: "new"}, key)
			testcluster.Must(t, objectstore.PutBytes(t.Context(), backups, key, intact))
		}
		c.wantKeys("t", 0, "a")
		if got := c.restoreTopic(&restoreRequest{Topic: "t", NewName: "new"}).GetRestore().GetPointId(); got != newest.ID {
			t.Errorf("the restore has used point %d instead of %d", got, newest.ID)
		}
		c.wantKeys("new", 0, "a")

		c.commitOffset("g", "t", 1)
		if _, err := c.tryRestore(c.Kafka, &restoreRequest{Topic: metadata.OffsetsTopic}); !strings.Contains(fmt.Sprint(err), "reserved") {
			t.Errorf("the error for an existing internal topic must not advise its deletion: %v", err)
		}

		c = start(t, setup{})
		c.CreateTopic("t", 1, 1)
		rejects(&restoreRequest{Topic: "t", NewName: "new"}, "remote.storage.url")
	})
}

func TestPermissionsOfATopicRestore(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		s := secured(setup{store: newStore("backups")})
		s.Properties["allow.everyone.if.no.acl.found"] = "false"
		c := start(t, s)
		c.CreateTopic("t", 1, 1)
		c.commitOffset("readable", "t", 0)
		c.commitOffset("secret", "t", 0)
		c.backUp()
		users, err := c.Admin.AlterUserSCRAMs(c.Ctx, nil, []kadm.UpsertSCRAM{{User: "bob", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "secret"}})
		testcluster.Must(t, errors.Join(err, users.Error()))
		bob := c.Client("bob", kgo.SASL(scram.Auth{User: "bob", Pass: "secret"}.AsSha256Mechanism()))
		defer bob.Close()
		permission := func(b *kadm.ACLBuilder, op kadm.ACLOperation) *kadm.ACLBuilder {
			return b.ResourcePatternType(kadm.ACLPatternLiteral).Allow("User:bob").AllowHosts("*").Operations(op)
		}
		grant := func(b *kadm.ACLBuilder) {
			created, err := c.Admin.CreateACLs(c.Ctx, b)
			testcluster.Must(t, err)
			testcluster.Must(t, created[0].Err)
		}
		if _, err := c.describeRestores(bob); !errors.Is(err, kerr.ClusterAuthorizationFailed) {
			t.Errorf("describe without DESCRIBE on the cluster: %v", err)
		}

		needed := []struct {
			acl    *kadm.ACLBuilder
			denial error
		}{
			{permission(kadm.NewACLs().Clusters(), kadm.OpAlter), kerr.ClusterAuthorizationFailed},
			{permission(kadm.NewACLs().Topics("t"), kadm.OpRead), kerr.TopicAuthorizationFailed},
			{permission(kadm.NewACLs().Topics("new"), kadm.OpCreate), kerr.TopicAuthorizationFailed},
		}
		for _, n := range needed {
			grant(n.acl)
		}
		grant(permission(kadm.NewACLs().Groups("readable"), kadm.OpRead))
		req := &restoreRequest{Topic: "t", NewName: "new", Offsets: true}
		for i, n := range needed {
			_, err := c.Admin.DeleteACLs(c.Ctx, n.acl)
			testcluster.Must(t, err)
			if _, err := c.tryRestore(bob, req); !errors.Is(err, n.denial) || c.Image().TopicByName("new") != nil {
				t.Fatalf("without permission %d: %v", i, err)
			}
			grant(n.acl)
		}
		resp, err := c.tryRestore(bob, req)
		testcluster.Must(t, err)
		if wantOffsets(t, resp, "readable=0"); resp.GetDeniedGroups() != 1 {
			t.Errorf("%d groups are denied, want 1", resp.GetDeniedGroups())
		}

		if topics, err := c.describeRestores(bob); err != nil || len(topics) != 0 {
			t.Errorf("describe without DESCRIBE on the topic: %v, %v", topics, err)
		}
		countStates := func() int {
			list := &adminv1.Request_ListRestoredStates{ListRestoredStates: &adminv1.ListRestoredStatesRequest{}}
			resp, err := client.Call(c.Ctx, bob, &adminv1.Request{Operation: list})
			testcluster.Must(t, err)
			return len(resp.GetListRestoredStates().GetStates())
		}
		if n := countStates(); n != 0 {
			t.Errorf("%d states are listed without DESCRIBE on the topic", n)
		}
		grant(permission(kadm.NewACLs().Topics("new"), kadm.OpDescribe))
		if topics, err := c.describeRestores(bob); err != nil || len(topics) != 1 {
			t.Errorf("describe with DESCRIBE on the topic: %v, %v", topics, err)
		}
		_, err = c.Admin.DeleteACLs(c.Ctx, needed[0].acl)
		testcluster.Must(t, err)
		if n := countStates(); n != 1 {
			t.Errorf("%d states are listed with DESCRIBE only on the topic", n)
		}
	})
}
