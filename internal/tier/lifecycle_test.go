package tier_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/objectstore/storetest"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
)

func TestRetentionCountsEachByteOnce(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.configure("local.retention.ms", "-2")
		s.produce(10)
		s.await("the upload", func() bool { return s.pointer().End == 10 })
		u := s.usage()
		if u.RemoteBytes == 0 || u.LocalBytes != u.RemoteBytes || u.LagBytes != 0 {
			s.t.Fatalf("usage %+v", u)
		}
		kept := u.RemoteBytes * 6 / 10
		s.configure("retention.bytes", fmt.Sprint(kept))
		s.awaitObjects(6, 1)
		if s.verify(4); s.pointer().Bytes != kept {
			s.t.Errorf("pointer %+v, want %d bytes", s.pointer(), kept)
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
		s.await("retention of single objects", func() bool { return s.pointer().Start == 2 })
		s.stop() // forgets the manifest
		s.start()
		s.produce(3)
		if s.awaitStatus("did not respond", true); s.pointer().Start != 2 || s.usage().LagBytes != 3*size {
			s.t.Fatalf("pointer %+v, usage %+v", s.pointer(), s.usage())
		}
		s.produce(3)
		s.await("retention of local segments", func() bool { return s.usage().LocalStart == 8 })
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

		unrelated := manifest.ClusterPrefix(s.image().ClusterID()) + "notes.txt"
		s.must(objectstore.PutBytes(s.ctx, s.raw, unrelated, []byte("x")))
		_, err := s.admin().DeleteTopic(s.ctx, topic)
		s.must(err)
		if time.Sleep(sweepInterval); len(s.keys(".data")) != 3 {
			s.t.Error("a single sweep has deleted objects")
		}
		if s.awaitObjects(0, 0); len(s.keys(unrelated)) != 1 || len(s.keys("/owner/")) > 3 {
			s.t.Errorf("remaining keys: %q", s.keys(""))
		}
	})
}

func TestUploadsWaitForTransactionsAndKeepTheirOutcome(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.offload(1)
		txn := s.client(kgo.TransactionalID("till"))
		s.must(txn.BeginTransaction())
		s.must(txn.ProduceSync(s.ctx, kgo.StringRecord("aborted")).FirstErr())
		if time.Sleep(2 * time.Second); s.pointer().End != 1 {
			s.t.Fatalf("uploaded an open transaction: %+v", s.pointer())
		}
		s.must(txn.EndTransaction(s.ctx, kgo.TryAbort))
		s.want = append(s.want, "aborted", "marker")
		s.offload(0)
		s.offload(1)
		s.truncate(1)
		fetches := s.client(kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted())).PollFetches(s.ctx)
		if s.must(fetches.Err()); fetches.Records()[0].Offset != 3 {
			s.t.Errorf("read %q", fetches.Records()[0].Value)
		}
	})
}

func TestCorruptRecordsAreNotUploaded(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.configure("remote.log.copy.disable", "true", "local.retention.ms", "-2")
		s.produce(3)
		s.stop()
		const name = "/data/orders-0/00000000000000000000.log"
		content, err := vfs.ReadFile(s.nodes[0].Files(), name)
		s.must(err)
		content[record.HeaderSize+20] ^= 1
		s.nodes[0].WriteFile(name, content)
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
			s.t.Fatalf("usage %+v, keys %q", s.usage(), s.keys(".data"))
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
			s.t.Fatalf("keys %q", s.keys(""))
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
			s.must(s.k.ProduceSync(s.ctx, kgo.StringRecord(value)).FirstErr())
		}
		puts := 0
		s.store.Inject(storetest.Rule{Ops: storetest.Put, Key: ".data", Mode: storetest.Fail, When: func() bool { puts++; return puts == 2 }})
		s.configure("local.retention.ms", "1")
		if s.offload(0); len(s.keys(".data")) != 2 {
			s.t.Errorf("keys %q; the retry must continue after the first object", s.keys(".data"))
		}
		s.truncate(71)
		s.verify(71)
	})
}

func TestANewLeaderContinuesInsideItsSegment(t *testing.T) {
	withSite(t, 3, func(s *site) {
		s.configure("local.retention.ms", "-2")
		_, err := s.admin().AlterTopicConfigs(s.ctx, []kadm.AlterConfig{{Op: kadm.DeleteConfig, Name: "segment.ms"}}, topic)
		s.must(err)
		first := s.partition().Leader
		_, err = s.admin().AlterBrokerConfigs(s.ctx, []kadm.AlterConfig{{Name: "log.roll.ms", Value: new("100")}}, first)
		s.must(err)
		s.produce(3)
		s.await("the upload", func() bool { return s.pointer().End == 3 })
		size := s.pointer().Bytes / 3
		s.must(s.c.Node(first).Stop())
		s.produce(2)
		s.configure("local.retention.ms", "1")
		if s.offload(0); s.pointer().Bytes != 5*size || len(s.keys(".data")) != 4 {
			s.t.Errorf("pointer %+v, keys %q", s.pointer(), s.keys(".data"))
		}
		s.verify(0)
	})
}
