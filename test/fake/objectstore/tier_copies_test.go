package objectstore

import (
	"slices"
	"testing"
	"time"

	raftcluster "github.com/chronik-stream/chronik/internal/cluster"
	"github.com/chronik-stream/chronik/internal/objectstore/storetest"
	"github.com/chronik-stream/chronik/internal/testutil/vnet"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
)

func TestAStaleLeaderCannotChangeHistory(t *testing.T) {
	withSite(t, 3, func(s *site) {
		s.offload(2)
		release := s.store.Inject(storetest.Rule{Ops: storetest.Put, Key: ".data", Times: 1, Mode: storetest.Slow, Delay: time.Minute})
		s.produce(1)
		s.Await("an upload in progress", func() bool { return s.store.Waiting() == 1 })
		stale := s.Node(s.partition().Leader)
		for _, n := range s.Nodes {
			if n != stale {
				s.Net.Between(stale.Name, n.Name, vnet.Cut)
			}
		}
		s.Await("a new leader", func() bool { return s.partition().Leader != stale.ID })
		s.offload(2)
		before := s.pointer()
		release()
		s.Await("the stale upload", func() bool { return len(s.keys(".data")) == 6 })
		s.Heal()
		if s.awaitObjects(5, 1); s.pointer() != before {
			s.T.Errorf("the pointer changed from %+v to %+v", before, s.pointer())
		}
		s.verify(0)

		s.Node(s.Image().StoreOwner().Sweeper).Kill()
		s.offload(1)
		s.truncate(4)
		s.awaitObjects(2, 1)
	})
}

func TestAForkOnlyReadsTheOriginalAndOutlivesIt(t *testing.T) {
	for _, test := range []struct {
		name                   string
		objects, later, expiry int
	}{
		{"fresh", 4, 0, 0},
		{"the original has expired objects", 4, 0, 2},
		{"the original has replaced the root", 4, 2, 1},
		{"with pages", manifest.PageObjects + 4, 2, 100},
	} {
		t.Run(test.name, func(t *testing.T) {
			withSite(t, 1, func(s *site) {
				s.offload(test.objects)
				fork := s.clone()
				s.offload(test.later)
				s.truncate(int64(test.expiry))
				s.awaitObjects(len(s.want)-test.expiry, 1)
				before := s.keys(".")

				fork.Nodes[0].Fork(raftcluster.NewClusterID())
				fork.start()
				fork.offload(1)
				fork.awaitObjects(len(fork.want)-test.expiry, 1)
				if fork.awaitStatus("original", false); !slices.Equal(s.keys("."), before) {
					s.T.Errorf("the original's keys changed from %q to %q", before, s.keys("."))
				}
				s.verify(test.expiry)
				s.truncate(-1)
				s.awaitObjects(0, 0)
				fork.verify(test.expiry)
			})
		})
	}
}

func TestAnUnforkedCopyNeitherUploadsNorDeletes(t *testing.T) {
	withSite(t, 3, func(s *site) {
		s.offload(3)
		s.stop() // so the copy has the current token, and differs only in its addresses
		changes := s.store.Count(storetest.Put | storetest.Delete)
		clone := s.clone()
		clone.start()
		clone.produce(1)
		clone.truncate(2)
		time.Sleep(threeSweeps)
		clone.awaitStatus("lists the addresses", true)
		if n := s.store.Count(storetest.Put|storetest.Delete) - changes; n != 0 {
			s.T.Errorf("the copy has sent %d writes and deletions", n)
		}
		s.start()
		s.offload(1)
		s.verify(0)

		clone.adopt("local")
		clone.offload(1)
		clone.verify(2)
		s.awaitStatus("unknown token", true)
	})
}

// The original and its copy take turns on the same hosts.
func TestACopyWithTheSameAddressesCannotDamageTheOriginal(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.offload(3)
		s.stop()
		toOriginal := s.backup()
		s.start() // as the copy, which renews the token first
		s.offload(2)
		s.truncate(4)
		s.offload(1)
		before := s.keys(".")
		s.stop()
		toCopy := s.backup()

		toOriginal()
		s.start()
		s.awaitStatus("unknown token", true)
		s.stop()
		toOriginal = s.backup()

		toCopy()
		s.start()
		s.keepsObjects(before)
		s.awaitStatus("disputed", true)
		s.stop()

		toOriginal()
		s.start()
		s.adopt("")
		s.awaitStatus("has dropped offsets 0 to 2", true)
		s.keepsObjects(before)
		s.adopt("local")
		s.awaitStatus("object store", false)
		s.offload(1)
		s.awaitObjects(4, 1)
		s.verify(0)
	})
}

func TestADisputeLastsWhileTheCopyRuns(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.offload(2)
		clone := s.clone()
		s.awaitObjects(2, 1) // renews the token
		clone.start()
		s.awaitStatus("disputed", true)
		s.offload(1)
		s.truncate(1)
		s.adopt("")
		s.keepsObjects(s.keys("."))
		clone.stop()
		s.adopt("")
		s.awaitObjects(2, 1)
		s.verify(1)
	})
}

func TestAForkReportsWhatTheOriginalDeletesDuringTheCopy(t *testing.T) {
	withSite(t, 1, func(s *site) {
		for range 4 { // separate commits make the keys sort by offset
			s.offload(1)
		}
		fork, second := s.clone(), s.keys(".data")[1]
		release := s.store.Inject(storetest.Rule{Ops: storetest.Get, Key: second, Times: 1, Mode: storetest.Slow, Delay: time.Minute})
		fork.Nodes[0].Fork(raftcluster.NewClusterID())
		fork.start()
		s.Await("a copy in progress", func() bool { return s.store.Waiting() == 1 })
		s.Must(s.raw.Delete(s.Ctx, second))
		release()
		fork.offload(1)
		fork.awaitStatus("give up the records below offset 2 ", true)
		fork.truncate(2)
		fork.awaitStatus("object", false)
		s.truncate(-1)
		s.awaitObjects(0, 0)
		fork.awaitObjects(3, 1)
		fork.verify(2)
	})
}
