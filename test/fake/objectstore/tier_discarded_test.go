package objectstore

import (
	"slices"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/client/health"
	raftcluster "github.com/chronik-stream/chronik/internal/cluster"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/objectstore/storetest"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
)

// discardTieredHistory uploads records, reverts the cluster to a time when the topic was not tiered, and adopts the store.
// A second import from Kafka has the same effect. The objects remain until release, as if a restore point needed them.
func (s *site) discardTieredHistory() (release func()) {
	s.configure("remote.storage.enable", "false", "remote.log.delete.on.disable", "true")
	s.stop()
	revert := s.backup()
	s.start()
	s.configure("remote.storage.enable", "true")
	for range 4 {
		s.offload(1)
	}
	s.stop()
	revert()
	release = s.store.Inject(storetest.Rule{Ops: storetest.Delete, Key: "/0/", Mode: storetest.Fail})
	s.start()
	_, err := health.AdoptStore(s.Ctx, s.Kafka, health.Adoption{DeleteUnknown: true})
	s.Must(err)
	return release
}

func TestADiscardedHistoryIsSweptWithoutTiering(t *testing.T) {
	withSite(t, 1, func(s *site) {
		release := s.discardTieredHistory()
		release()
		s.awaitObjects(0, 0)
	})
}

func TestADiscardedHistoryFillsNoGap(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.discardTieredHistory()
		discarded := s.keys(".data")
		s.configure("remote.storage.enable", "true")
		s.offload(4)
		for _, key := range s.keys(".data") {
			if key == manifest.TrimSuffix(key) && !slices.Contains(discarded, key) {
				s.Must(s.raw.Delete(s.Ctx, key))
			}
		}
		time.Sleep(threeSweeps)
		s.awaitStatus("at offsets 0 to 3", true)
	})
}

func TestALaterAdoptionIgnoresADiscardedHistory(t *testing.T) {
	for name, test := range map[string]struct{ before, after int }{
		"no upload": {}, "an upload before the backup": {before: 1}, "an upload after the backup": {after: 1},
	} {
		t.Run(name, func(t *testing.T) {
			withSite(t, 1, func(s *site) {
				resumed := func() bool { return s.pointer().Adoption == s.Image().StoreOwner().Adoption }
				s.discardTieredHistory()
				s.configure("remote.storage.enable", "true")
				s.Await("the first adoption", resumed)
				s.offload(test.before)
				s.stop()
				revert := s.backup()
				s.start()
				s.offload(test.after)
				time.Sleep(threeSweeps) // renews the owner
				s.stop()
				stored := s.want
				revert()
				s.start()
				s.adopt("")
				s.Await("the second adoption", resumed)
				s.want = stored
				s.offload(1)
				s.verify(0)
			})
		})
	}
}

// The objects of both histories have the same offsets, sizes and leader epochs.
func TestAForkOfADiscardedHistoryTakesNoLaterRecords(t *testing.T) {
	for name, records := range map[string]int{"the same end": 2, "a later end": 3} {
		t.Run(name, func(t *testing.T) {
			withSite(t, 1, func(s *site) {
				s.stop()
				revert := s.backup()
				s.start()
				s.offload(2)
				s.stop()
				returnToDiscarded := s.backup()
				revert()
				s.start()
				s.adopt("local")
				s.offload(records)
				s.awaitObjects(records, 1)
				s.stop()
				returnToDiscarded()
				s.Nodes[0].Fork(raftcluster.NewClusterID())
				s.start()
				s.awaitStatus("belongs to another history", true)
				s.truncate(2)
				s.offload(1)
				s.verify(2)
			})
		})
	}
}

func TestALeaderBelowTheTieredEndTakesAnotherHistoryOnlyOnRequest(t *testing.T) {
	for name, fork := range map[string]bool{"reverted": false, "forked": true} {
		t.Run(name, func(t *testing.T) {
			withSite(t, 1, func(s *site) {
				s.stop()
				revert := s.backup()
				s.start()
				s.offload(1)
				logs := s.Nodes[0].Snapshot() // a backup that copies the logs before the metadata
				s.offload(1)
				s.stop()
				returnToDiscarded := s.backup()
				revert()
				s.start()
				s.adopt("local")
				s.offload(3)
				s.awaitObjects(3, 1)
				s.stop()
				stored := s.want
				returnToDiscarded()
				s.Nodes[0].Restore(logs)
				if fork {
					s.Nodes[0].Fork(raftcluster.NewClusterID())
					s.start()
					s.awaitStatus("belongs to another history", true)
					return
				}
				s.start()
				s.awaitStatus(".manifest", true)
				s.adopt("")
				s.awaitStatus("only --prefer store", true)
				s.adopt("store")
				s.awaitStatus("object store", false)
				s.want = stored
				s.offload(1)
				s.verify(0)
			})
		})
	}
}

// The source has discarded the point's history, and has uploaded its offsets again.
func TestARestoredPartitionTakesNoObjectFromAfterItsPoint(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		backups, own := newStore("backups"), newStore("own")
		source := start(t, setup{store: backups})
		source.createTiered("t", 1)
		s := source.stop(backups)
		tiered := s.tiered("t")
		id, later, kind, _ := manifest.ParseKey(s.cluster, tiered.Ranges[0].Key)
		later.Version = s.log("t", 0).Tier.Version + 1
		heal := own.Inject(storetest.Rule{Ops: storetest.Put, Key: metadata.FormatID(id.Topic), Mode: storetest.Fail})
		c := start(t, setup{store: own, from: backups})
		c.awaitRestored()
		content, err := objectstore.ReadAll(c.Ctx, backups, tiered.Ranges[0].Key, manifest.MaxSize)
		c.Must(err)
		c.Must(objectstore.PutBytes(c.Ctx, backups, id.Key(later, kind), content))
		s.remove(tiered.Keys[0], tiered.Ranges[0].Key)
		heal()
		c.skipLost("t: 0 to 0")
	})
}
