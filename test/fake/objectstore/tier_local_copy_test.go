package objectstore

import (
	"fmt"
	"slices"
	"testing"
	"time"

	raftcluster "github.com/chronik-stream/chronik/internal/cluster"
	"github.com/chronik-stream/chronik/internal/objectstore/storetest"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
)

// upload produces, and waits until the store has the records too.
func (s *site) upload(segments int) {
	s.T.Helper()
	s.produce(segments)
	s.Await("the upload", func() bool { return s.pointer().End == int64(len(s.want)) })
}

// corruptSegment flips a bit in the record of a stopped site.
func (s *site) corruptSegment(offset int64) {
	s.T.Helper()
	name := fmt.Sprintf("/data/%s-0/%020d.log", topic, offset)
	content, err := vfs.ReadFile(s.Nodes[0].Files(), name)
	s.Must(err)
	content[record.HeaderSize+20] ^= 1
	s.Nodes[0].WriteFile(name, content)
}

func TestAnAdoptionKeepsTheObjectsOfRecordsThatAreAlsoOnDisk(t *testing.T) {
	for name, corrupt := range map[string]int64{"uploaded before the backup": 1, "uploaded after it": 2} {
		t.Run(name, func(t *testing.T) {
			withSite(t, 1, func(s *site) {
				s.configure("local.retention.ms", "-2")
				s.upload(2)
				s.configure("remote.log.copy.disable", "true")
				s.produce(2)
				s.stop()
				s.corruptSegment(corrupt)
				revert := s.backup()
				s.corruptSegment(corrupt) // flips the bit back
				s.start()
				s.configure("remote.log.copy.disable", "false")
				s.upload(0)
				s.awaitObjects(4, 1)
				needed := s.keys(".data")[:corrupt+1]
				s.stop()

				revert()
				s.start()
				s.adopt("")
				time.Sleep(threeSweeps)
				if kept := s.keys(".data"); len(kept) < len(needed) || !slices.Equal(kept[:len(needed)], needed) {
					s.T.Fatalf("the store has %q, want at least %q", kept, needed)
				}
				s.awaitStatus("object store", false)
				s.verify(0)
			})
		})
	}
}

func TestAnAdoptionUploadsTheLocalRecordsThatTheOriginalHasDeleted(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.configure("local.retention.ms", "-2")
		s.upload(3)
		s.stop()
		revert := s.backup()
		s.start()
		s.truncate(2)
		s.awaitObjects(1, 1)
		s.stop()
		revert()
		s.start()
		s.adopt("")
		s.configure("local.retention.ms", "1")
		s.offload(0)
		s.awaitObjects(3, 1)
		s.verify(0)
	})
}

func TestAnAdoptionOfALongerHistoryUploadsLostRecordsFromTheLog(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.configure("local.retention.ms", "-2")
		s.upload(3)
		s.stop()
		revert := s.backup()
		s.start()
		s.upload(2)
		s.awaitObjects(5, 1)
		want, lost := s.want, s.keys(".data")[1]
		s.stop()
		revert()
		s.Must(s.raw.Delete(s.Ctx, lost))
		s.want = want
		s.start()
		s.adopt("")
		s.awaitObjects(5, 1)
		s.awaitStatus("object store", false)
		s.verify(0)
	})
}

func TestAnAdoptionKeepsTheUploadsThatOnlyTheMetadataLacks(t *testing.T) {
	for name, test := range map[string]struct{ known, local int }{"no known upload": {0, 1}, "no local record": {1, 0}} {
		t.Run(name, func(t *testing.T) {
			withSite(t, 1, func(s *site) {
				s.offload(test.known)
				s.stop()
				revert := s.backup()
				s.start()
				s.offload(2)
				s.configure("local.retention.ms", "-2")
				s.upload(test.local)
				s.stop()
				logs, want := s.Nodes[0].Snapshot(), s.want
				revert()
				s.Nodes[0].Restore(logs)
				s.want = want
				s.start()
				s.adopt("")
				s.awaitStatus("object store", false)
				s.offload(1)
				s.awaitObjects(len(s.want), 1)
				s.verify(0)
			})
		})
	}
}

// The fork's uploads are paused, so only its manifest keeps the log start for replicas that have evicted the records.
func TestAForkKeepsTheRecordsOfASweptManifestTiered(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.configure("local.retention.ms", "-2")
		s.upload(2)
		s.configure("remote.log.copy.disable", "true")
		s.stop()
		revert := s.backup()
		s.start()
		s.truncate(2)
		s.awaitObjects(0, 0)
		s.stop()
		revert()
		s.Nodes[0].Fork(raftcluster.NewClusterID())
		s.start()
		s.awaitObjects(2, 1)
		if p := s.pointer(); p.Start != 0 || p.End != 2 {
			s.T.Fatalf("the pointer has offsets %d to %d, want 0 to 1", p.Start, p.End-1)
		}
		s.configure("remote.log.copy.disable", "false", "local.retention.ms", "1")
		s.offload(0)
		s.verify(0)
	})
}

func TestAnAcceptedLossHidesNoUploadedRecords(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.configure("local.retention.ms", "-2")
		s.upload(4)
		s.stop()
		s.corruptSegment(1)
		heal := s.store.Inject(storetest.Rule{Mode: storetest.Fail})
		s.start()
		s.Nodes[0].Node().Replicas().Directories().Log(topic, 0).Suspect(1)
		s.awaitStatus("corrupt records that were uploaded", true)
		s.awaitStatus("repair-log", false)
		s.stop()

		files := s.Nodes[0].Files()
		s.Must(storage.ReplayWAL(files, "/data"))
		corrupt, err := storage.FindCorruptLogs(files, "/data", topic+"-0")
		s.Must(err)
		s.Must(corrupt[0].Repair(files, "/data"))
		heal()
		s.start()
		s.Await("the eviction", func() bool { return s.usage().LocalStart == 2 })
		s.verify(0)
	})
}

func TestTheFilesOfAFailedLogRepairLostObjects(t *testing.T) {
	for name, removed := range map[string]bool{"copied again": false, "removed": true} {
		t.Run(name, func(t *testing.T) {
			withLastCopy(t, func(c *lastCopy) {
				c.follower.Kill()
				c.store.remove(c.T, c.objectAt(c.store, 1))
				c.store.corrupt(c.T, c.objectAt(c.store, 2))
				files := c.follower.Files()
				c.Must(storage.ReplayWAL(files, "/data"))
				c.Must(files.Remove("/data/" + ledgerTopic + "-0/00000000000000000000.log"))
				if removed {
					c.assign(c.leader.ID)
				}
				heal := c.store.Inject(storetest.Rule{Ops: storetest.Put, Key: "." + string(manifest.KindData), Mode: storetest.Fail})
				c.follower.Start()
				c.awaitProblem(c.follower.ID, "the files of a failed log", true)
				replicas := c.follower.Node().Replicas()
				stray := replicas.Directories().Strays()[0]
				if !replicas.Needed(stray, true) || replicas.UnverifiedStrayBytes() == 0 {
					c.T.Fatal("a full disk or the removal of the node may delete the last copy")
				}
				heal()
				c.Await("the release of the files", func() bool { return !replicas.Needed(stray, false) })
				c.awaitProblem(c.follower.ID, "the files of a failed log", false)
				c.wantKeys(ledgerTopic, 0, c.keys...)
			})
		})
	}
}
