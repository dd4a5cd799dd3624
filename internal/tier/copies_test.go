package tier_test

import (
	"slices"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/cluster"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore/storetest"
	"github.com/chronik-stream/chronik/internal/testutil/vnet"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
)

func TestAStaleLeaderCannotChangeHistory(t *testing.T) {
	withSite(t, 3, func(s *site) {
		s.offload(2)
		release := s.store.Inject(storetest.Rule{Ops: storetest.Put, Key: ".data", Times: 1, Mode: storetest.Slow, Delay: time.Minute})
		s.produce(1)
		s.await("an upload in progress", func() bool { return s.store.Waiting() == 1 })
		stale := s.c.Node(s.partition().Leader)
		for _, n := range s.nodes {
			if n != stale {
				s.c.Net.Between(stale.Name, n.Name, vnet.Cut)
			}
		}
		s.await("a new leader", func() bool { return s.partition().Leader != stale.ID })
		s.offload(2)
		before := s.pointer()
		release()
		s.await("the stale upload", func() bool { return len(s.keys(".data")) == 6 })
		s.c.Heal()
		if s.awaitObjects(5, 1); s.pointer() != before {
			s.t.Errorf("the pointer changed from %+v to %+v", before, s.pointer())
		}
		s.verify(0)

		s.c.Node(s.image().StoreOwner().Sweeper).Kill()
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

				fork.nodes[0].Fork(cluster.NewClusterID())
				fork.start()
				fork.offload(1)
				fork.awaitObjects(len(fork.want)-test.expiry, 1)
				if fork.awaitStatus("original", false); !slices.Equal(s.keys("."), before) {
					s.t.Errorf("the original's keys changed from %q to %q", before, s.keys("."))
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
			s.t.Errorf("the copy has sent %d writes and deletions", n)
		}
		s.start()
		s.offload(1)
		s.verify(0)

		clone.adopt()
		clone.offload(1)
		clone.verify(2)
		s.awaitStatus("unknown token", true)
	})
}

func TestARevertedClusterResumesAfterAdoption(t *testing.T) {
	for name, written := range map[string]int{"the store is ahead": 0, "the store wins": 1, "the log is ahead": 5} {
		t.Run(name, func(t *testing.T) {
			withSite(t, 1, func(s *site) {
				s.offload(3)
				s.stop()
				revert := s.nodes[0].Backup()
				s.start()
				s.offload(3)
				s.truncate(1)
				s.awaitObjects(5, 1)
				s.stop()

				revert()
				stored, changes := s.want, s.store.Count(storetest.Put|storetest.Delete)
				s.want = slices.Clone(stored[:3])
				s.start()
				s.produce(written)
				time.Sleep(threeSweeps)
				s.awaitStatus("adopt-store", true)
				if n := s.store.Count(storetest.Put|storetest.Delete) - changes; n != 0 {
					s.t.Errorf("the reverted cluster has sent %d writes and deletions", n)
				}

				// Sweeps must wait for a leader that is slow to adopt.
				prefix := metadata.FormatID(s.image().TopicByName(topic).ID)
				s.store.Inject(storetest.Rule{Ops: storetest.List, Key: prefix, Times: 1, Mode: storetest.Slow, Delay: threeSweeps})
				if s.adopt(); len(s.want) < len(stored) {
					s.want = stored
				}
				s.k = s.client() // its producer id must differ from those in the store
				s.offload(2)
				s.awaitObjects(len(s.want)-1, 1)
				s.verify(1)
			})
		})
	}
}
