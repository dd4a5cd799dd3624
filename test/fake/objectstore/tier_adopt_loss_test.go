package objectstore

import (
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/objectstore/storetest"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
)

// A sweep keeps saved records only where it knows of a loss, and a listing does not reveal corruption.
func TestAnAdoptionKeepsTheRecordsThatItHasSavedForACorruptObject(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.configure("local.retention.ms", "-2", "remote.log.copy.disable", "true")
		(&cluster{s.Fixture}).set("remote.storage.scrub.bytes.per.second", "0")
		s.produce(1)
		s.stop()
		revert := s.backup()
		s.start()
		s.configure("local.retention.ms", "1", "remote.log.copy.disable", "false")
		s.offload(0)
		corrupt := s.keys(".data")[0]
		s.offload(2)
		s.stop()
		revert()
		(&store{Faults: s.store}).corrupt(s.T, corrupt)
		s.start()
		s.produce(1)
		s.adopt("store")
		s.Await("the adoption", func() bool { return !s.pointer().Adopting })
		time.Sleep(threeSweeps)
		if saved := s.keys(manifest.UndecidedSuffix); len(saved) != 1 {
			s.T.Errorf("the saved objects are %q", saved)
		}
		s.awaitStatus("at offsets 0 to 0", true)
	})
}

// The oldest object is missing during the adoption, as in an unfinished copy of the bucket.
func TestAnAdoptionTakesNoLostObjectForAnExpiredOne(t *testing.T) {
	for name, later := range map[string]int{"the cluster has moved": 0, "the cluster was reverted": 1} {
		t.Run(name, func(t *testing.T) {
			withSite(t, 1, func(s *site) {
				s.offload(1)
				oldest := s.keys(".data")[0]
				s.offload(1)
				s.stop()
				clone := s.clone()
				if later > 0 {
					s.start()
					s.offload(later)
					s.stop()
					clone.want = s.want
				}
				raw := &store{Faults: s.store}
				content := raw.read(s.T, oldest)
				raw.remove(s.T, oldest)
				clone.start()
				clone.adopt("")
				clone.awaitStatus("at offsets 0 to 0", true)
				s.Must(objectstore.PutBytes(s.Ctx, s.raw, oldest, content))
				clone.awaitStatus("object store", false)
				clone.verify(0)
			})
		})
	}
}

func TestAnAdoptionDropsTheObjectsThatAManifestOrRetentionExplains(t *testing.T) {
	for _, cause := range []string{"a later manifest", "retention"} {
		t.Run(cause, func(t *testing.T) {
			withSite(t, 1, func(s *site) {
				s.configure("retention.ms", "60000")
				s.offload(1)
				time.Sleep(30 * time.Second)
				s.offload(1)
				s.stop()
				clone := s.clone()
				s.start()
				if cause == "retention" {
					time.Sleep(30 * time.Second)
					s.awaitObjects(1, 1)
				} else {
					s.store.Inject(storetest.Rule{Ops: storetest.Delete, Key: ".manifest", Mode: storetest.Fail})
					s.truncate(1)
					s.offload(1)
					s.awaitObjects(2, 3)
				}
				s.stop()
				clone.start()
				clone.adopt("local")
				clone.awaitStatus("object store", false)
				clone.verify(1)
			})
		})
	}
}

func TestAnAdoptionKeepsTheNewestManifestWithoutItsLastObject(t *testing.T) {
	withSite(t, 1, func(s *site) {
		heal := s.store.Inject(storetest.Rule{Ops: storetest.Delete, Key: ".manifest", Mode: storetest.Fail})
		s.offload(1)
		s.stop()
		clone := s.clone()
		s.start()
		s.offload(1)
		raw, last := &store{Faults: s.store}, s.keys(".data")[1]
		s.stop()
		heal()
		content := raw.read(s.T, last)
		raw.remove(s.T, last)
		clone.want = s.want
		clone.start()
		clone.adopt("")
		clone.awaitStatus("at offsets 1 to 1", true)
		s.Must(objectstore.PutBytes(s.Ctx, s.raw, last, content))
		clone.awaitStatus("object store", false)
		clone.verify(0)
	})
}

func TestAnAdoptionReportsALastUploadWithoutAManifest(t *testing.T) {
	for _, remedy := range []string{"the manifest returns", "store"} {
		t.Run(remedy, func(t *testing.T) {
			withSite(t, 1, func(s *site) {
				heal := s.store.Inject(storetest.Rule{Ops: storetest.Delete, Key: ".manifest", Mode: storetest.Fail})
				s.offload(1)
				s.stop()
				clone := s.clone()
				s.start()
				s.offload(1)
				s.offload(1)
				raw, newest := &store{Faults: s.store}, s.keys(".manifest")[2]
				s.stop()
				heal()
				content := raw.read(s.T, newest)
				raw.remove(s.T, newest)
				clone.want = s.want
				clone.start()
				clone.adopt("")
				clone.awaitStatus("records above offset 1", true)
				if remedy == "store" {
					clone.adopt(remedy)
					clone.want = s.want[:2]
				} else {
					s.Must(objectstore.PutBytes(s.Ctx, s.raw, newest, content))
				}
				clone.awaitStatus("object store", false)
				clone.offload(1)
				clone.verify(0)
			})
		})
	}
}
