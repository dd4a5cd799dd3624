package objectstore

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/objectstore/storetest"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
)

func TestRetentionCountsEachByteOnce(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.configure("local.retention.ms", "-2")
		s.produce(10)
		s.Await("the upload", func() bool { return s.pointer().End == 10 })
		u := s.usage()
		if u.RemoteBytes == 0 || u.LocalBytes != u.RemoteBytes || u.LagBytes != 0 {
			s.T.Fatalf("usage %+v", u)
		}
		kept := u.RemoteBytes * 6 / 10
		s.configure("retention.bytes", fmt.Sprint(kept))
		s.awaitObjects(6, 1)
		if s.verify(4); s.pointer().Bytes != kept {
			s.T.Errorf("pointer %+v, want %d bytes", s.pointer(), kept)
		}
		s.configure("retention.ms", "1000")
		s.awaitObjects(0, 0)
		s.configure("retention.ms", "-1", "local.retention.ms", "1")
		s.offload(2)
		s.verify(10)
	})
}

func TestRetentionContinuesWhileTheStoreHangs(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.offload(6)
		size := s.pointer().Bytes / 6
		heal := s.store.Inject(storetest.Rule{Mode: storetest.Hang})
		s.truncate(1)
		s.configure("retention.bytes", fmt.Sprint(4*size))
		s.Await("retention of single objects", func() bool { return s.pointer().Start == 2 })
		s.stop() // forgets the manifest
		s.start()
		s.produce(3)
		if s.awaitStatus("did not respond", true); s.pointer().Start != 2 || s.usage().LagBytes != 3*size {
			s.T.Fatalf("pointer %+v, usage %+v", s.pointer(), s.usage())
		}
		s.produce(3)
		s.Await("retention of local segments", func() bool { return s.usage().LocalStart == 8 })
		heal()
		s.offload(0)
		s.awaitObjects(4, 1)
		s.verify(8)
	})
}

func TestPauseDisableEnableAndDelete(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.offload(3)
		s.configure("remote.log.copy.disable", "true", "local.retention.ms", "-2")
		s.produce(2)
		time.Sleep(threeSweeps)
		s.awaitObjects(3, 1)
		s.verify(0)
		s.configure("remote.storage.enable", "false", "remote.log.delete.on.disable", "true")
		s.awaitObjects(0, 0)
		s.verify(3)
		s.configure("remote.storage.enable", "true", "remote.log.copy.disable", "false", "local.retention.ms", "1")
		s.offload(1)
		s.verify(3)

		unrelated := manifest.ClusterPrefix(s.Image().ClusterID()) + "notes.txt"
		s.Must(objectstore.PutBytes(s.Ctx, s.raw, unrelated, []byte("x")))
		_, err := s.Admin.DeleteTopic(s.Ctx, topic)
		s.Must(err)
		if time.Sleep(sweepInterval); len(s.keys(".data")) != 3 {
			s.T.Error("a single sweep has deleted objects")
		}
		if s.awaitObjects(0, 0); len(s.keys(unrelated)) != 1 || len(s.keys("/owner/")) > 3 {
			s.T.Errorf("remaining keys: %q", s.keys(""))
		}
	})
}

func TestReplicasStartAtOneOffsetAfterTieringIsDisabled(t *testing.T) {
	withSite(t, 3, func(s *site) {
		s.addFollowerThatSkips(3)
		s.configure("remote.storage.enable", "false", "remote.log.delete.on.disable", "true")
		s.awaitLogStart(3)
	})
}

func TestARestartedLeaderMatchesAFollowerThatMissedTheDisabling(t *testing.T) {
	withSite(t, 3, func(s *site) {
		leader, follower := s.addFollowerThatSkips(3)
		s.Must(s.Node(follower).Stop())
		s.Await("the shrinking of the ISR", func() bool { return len(s.partition().ISR) == 1 })
		s.configure("remote.storage.enable", "false", "remote.log.delete.on.disable", "true")
		s.Must(s.Node(leader).Stop())
		s.Node(leader).Start()
		s.awaitLogStart(0)

		s.Node(follower).Start()
		s.awaitLogStart(3)
	})
}

// addFollowerThatSkips leaves the partition with two replicas, of which only the leader has the first records on its disk.
func (s *site) addFollowerThatSkips(records int) (leader, follower int32) {
	reassign := func(replicas ...int32) {
		var req kadm.AlterPartitionAssignmentsReq
		req.Assign(topic, 0, replicas)
		_, err := s.Admin.AlterPartitionAssignments(s.Ctx, req)
		s.Must(err)
		s.Await("the reassignment", func() bool {
			return len(s.partition().Replicas) == len(replicas) && len(s.partition().ISR) == len(replicas)
		})
	}
	_, err := s.Admin.AlterBrokerConfigs(s.Ctx, []kadm.AlterConfig{{Name: "follower.fetch.last.tiered.offset.enable", Value: new("true")}})
	s.Must(err)
	s.configure("local.retention.ms", "-2")
	leader = s.partition().Leader
	follower = leader%3 + 1
	reassign(leader)
	s.produce(records)
	s.Await("the upload", func() bool { return s.pointer().End == int64(records) })
	s.configure("remote.log.copy.disable", "true")
	s.produce(1)
	reassign(leader, follower)
	if start := s.usage().LocalStart; start != 0 {
		s.T.Fatalf("the leader's disk starts at offset %d", start)
	}
	return leader, follower
}

// awaitLogStart waits until the leader serves exactly the records from an offset on.
func (s *site) awaitLogStart(offset int) {
	s.Await("the log start offset", func() bool {
		starts, err := s.Admin.ListStartOffsets(s.Ctx, topic)
		start, found := starts.Lookup(topic, 0)
		return err == nil && found && start.Err == nil && start.Offset == int64(offset)
	})
	s.verify(offset)
}

func TestTieredRecordsAreReadableOnAFullDisk(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.offload(3)
		s.Node(1).Files().(*vfstest.Mem).SetCapacity(1, 0)
		s.verify(0)
	})
}

func TestUploadsWaitForTransactionsAndKeepTheirOutcome(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.offload(1)
		txn := s.NewClient(kgo.TransactionalID("till"))
		s.Must(txn.BeginTransaction())
		s.Must(txn.ProduceSync(s.Ctx, kgo.StringRecord("aborted")).FirstErr())
		if time.Sleep(2 * time.Second); s.pointer().End != 1 {
			s.T.Fatalf("uploaded an open transaction: %+v", s.pointer())
		}
		s.Must(txn.EndTransaction(s.Ctx, kgo.TryAbort))
		s.want = append(s.want, "aborted", "marker")
		s.offload(0)
		s.offload(1)
		s.truncate(1)
		fetches := s.NewClient(kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted())).PollFetches(s.Ctx)
		if s.Must(fetches.Err()); fetches.Records()[0].Offset != 3 {
			s.T.Errorf("read %q", fetches.Records()[0].Value)
		}
	})
}

func TestCorruptRecordsAreNotUploaded(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.configure("remote.log.copy.disable", "true", "local.retention.ms", "-2")
		s.produce(3)
		s.stop()
		s.corruptSegment(0)
		s.start()
		s.configure("remote.log.copy.disable", "false", "local.retention.ms", "1")
		s.awaitStatus("failing uploads", true)
		s.awaitObjects(0, 0)
		s.truncate(1)
		s.offload(0)
		s.verify(1)
	})
}

func TestSweepsKeepWhatCanStillBeCommitted(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.offload(1)
		heal := s.store.Inject(storetest.Rule{Ops: storetest.Put, Key: ".manifest", Mode: storetest.LoseResponse})
		s.produce(2)
		if time.Sleep(threeSweeps); len(s.keys(".data")) != 3 || s.usage().LocalStart != 1 {
			s.T.Fatalf("usage %+v, keys %q", s.usage(), s.keys(".data"))
		}
		heal()
		s.offload(0)
		s.awaitObjects(3, 1)
		s.verify(0)
	})
}

func TestAnUnreadableManifestProtectsItsPartition(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.offload(3)
		heal := s.store.Inject(storetest.Rule{Ops: storetest.Get, Key: ".manifest", Mode: storetest.Fail, Err: objectstore.ErrNotFound})
		s.truncate(1)
		time.Sleep(threeSweeps)
		if s.awaitStatus("left unreferenced objects", true); len(s.keys(".data")) != 3 {
			s.T.Fatalf("keys %q", s.keys(""))
		}
		heal()
		s.awaitObjects(2, 1)
		s.verify(1)
	})
}

func TestALargeSegmentBecomesSeveralObjects(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.configure("segment.ms", "3600000", "local.retention.ms", "-2")
		for value := strings.Repeat("x", 900<<10); len(s.want) < 76; s.want = append(s.want, value) {
			s.Must(s.Kafka.ProduceSync(s.Ctx, kgo.StringRecord(value)).FirstErr())
		}
		puts := 0
		s.store.Inject(storetest.Rule{Ops: storetest.Put, Key: ".data", Mode: storetest.Fail, When: func() bool { puts++; return puts == 2 }})
		s.configure("local.retention.ms", "1")
		if s.offload(0); len(s.keys(".data")) != 2 {
			s.T.Errorf("keys %q; the retry must continue after the first object", s.keys(".data"))
		}
		s.truncate(71)
		s.verify(71)
	})
}

func TestANewLeaderContinuesInsideItsSegment(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		s := startSite(t, 3)
		s.configure("local.retention.ms", "-2")
		_, err := s.Admin.AlterTopicConfigs(s.Ctx, []kadm.AlterConfig{{Op: kadm.DeleteConfig, Name: "segment.ms"}}, topic)
		s.Must(err)
		first := s.partition().Leader
		_, err = s.Admin.AlterBrokerConfigs(s.Ctx, []kadm.AlterConfig{{Name: "log.roll.ms", Value: new("100")}}, first)
		s.Must(err)
		s.produce(3)
		s.Await("the upload", func() bool { return s.pointer().End == 3 })
		size := s.pointer().Bytes / 3
		s.Must(s.Node(first).Stop())
		s.produce(2)
		s.configure("local.retention.ms", "1")
		if s.offload(0); s.pointer().Bytes != 5*size || len(s.keys(".data")) != 4 {
			s.T.Errorf("pointer %+v, keys %q", s.pointer(), s.keys(".data"))
		}
		s.verify(0)
	})
}
