package kafkadata

import (
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
)

func (f *fixture) copyDir(from, to string) {
	f.ok(vfs.MkdirAllDurable(f.fs, to))
	for _, e := range must(f.fs.ReadDir(from)) {
		source, target := filepath.Join(from, e.Name), filepath.Join(to, e.Name)
		if e.IsDir {
			f.copyDir(source, target)
		} else {
			f.ok(vfs.ReplaceFileDurable(f.fs, target, must(vfs.ReadFile(f.fs, source))))
		}
	}
}

func TestUndoOfACopySparesTheOriginal(t *testing.T) {
	f := movingFixture(t)
	f.mustImport()
	f.addDirectory("/added")
	f.copyDir(firstDir, "/copy1")
	f.copyDir(secondDir, "/copy2")
	imported, added := f.tree(), f.in("/added").tree()

	_, err := Undo(f.fs, Dirs{Data: "/copy1"}, accepted)
	f.wantError(err, "one is a copy")
	must(Undo(f.fs, Dirs{Data: "/copy1", Others: []string{"/copy2"}}, accepted))
	f.wantTree(imported)
	f.in("/added").wantTree(added)
}

func TestUndoOrFinishOfACopySparesKafkasMetadata(t *testing.T) {
	for _, metadataDir := range []string{"", "/copy2"} {
		f, _ := crashFixture(t)
		f.mustImport()
		f.copyDir(firstDir, "/copy1")
		f.copyDir("/metadata", "/copy2")
		imported := f.tree()

		_, err := Undo(f.fs, Dirs{Data: "/copy1"}, accepted)
		f.wantError(err, "one is a copy")
		f.ok(Finish(f.Context(), f.fs, Dirs{Data: "/copy1", Metadata: metadataDir}))
		f.wantTree(imported)
		if kept := must(vfs.Exists(f.fs, originals("/copy2"))); kept != (metadataDir == "") {
			t.Errorf("with metadata.log.dir=%s, the copy's originals remain: %t", metadataDir, kept)
		}
	}
}

func TestUndoFollowsADirectoryToItsNewPath(t *testing.T) {
	f := movingFixture(t)
	f.mustImport()
	f.copyDir(secondDir, "/new")
	members := must(datadir.LoadMembers(f.fs, firstDir))
	members[1].Path = "/new"
	f.ok(datadir.SaveMembers(f.fs, firstDir, members))
	former := f.in(secondDir).tree()

	disks := f.fs
	f.faults().Inject(vfstest.Rule{Ops: vfstest.OpRename, Path: "orders-1", Err: vfstest.ErrCrashed})
	_, err := Undo(f.fs, Dirs{Data: firstDir}, UndoOptions{})
	f.wantError(err, vfstest.ErrCrashed.Error())
	f.fs = disks
	must(Undo(f.fs, Dirs{Data: firstDir}, UndoOptions{}))
	f.in(secondDir).wantTree(former)
	if !datadir.IsKafka(f.fs, "/new") {
		t.Error("the current directory is not restored")
	}
}

func TestUndoOfAnOlderCopyNeedsAccept(t *testing.T) {
	for older, newer := range map[string]string{firstDir: secondDir, secondDir: firstDir} {
		f := movingFixture(t)
		f.mustImport()
		id := must(datadir.LoadMeta(f.fs, secondDir)).DirectoryID
		f.ok(datadir.SaveExtent(f.fs, older, id, datadir.Extent{Sequence: 2, Peer: 2}))
		f.ok(datadir.SaveExtent(f.fs, newer, id, datadir.Extent{Sequence: 3, Peer: 2})) // an interrupted save
		if lost := must(Undo(f.fs, f.dirs, UndoOptions{DryRun: true})); lost.NeedsAccept() {
			t.Errorf("the loss is %+v", lost)
		}
		f.ok(datadir.SaveExtent(f.fs, newer, id, datadir.Extent{Sequence: 3, Peer: 3}))
		_, err := Undo(f.fs, f.dirs, UndoOptions{})
		f.wantError(err, older+" seems to be an older copy")
		must(Undo(f.fs, f.dirs, accepted))
	}
}

func TestUndoListsTheRecordsOfAReplacedDisk(t *testing.T) {
	f := movingFixture(t)
	f.mustImport()
	ends := []datadir.LogEnd{{TopicID: ordersID, Offset: 4}, {TopicID: ordersID, Partition: 1, Offset: 9}}
	f.ok(datadir.SaveExtent(f.fs, firstDir, [16]byte{7}, datadir.Extent{Sequence: 1, Ends: ends}))
	lost, err := Undo(f.fs, f.dirs, UndoOptions{})
	if !errors.Is(err, ErrNotAccepted) || !slices.Equal(lost.Written, []Written{{"orders-1", 2, 8}}) {
		t.Fatal(lost, err)
	}
}

func TestUndoWithAMetadataDirectoryFromBeforeTheImport(t *testing.T) {
	f := movingFixture(t)
	f.copyDir(firstDir, "/copy")
	f.mustImport()
	_, err := Undo(f.fs, Dirs{Data: "/copy", Others: f.dirs.Others}, accepted)
	f.wantError(err, "/disk2 is still imported")
}

func TestUndoFindsAnAddedDirectoryDespiteACorruptIdentity(t *testing.T) {
	f := movingFixture(t)
	f.mustImport()
	f.addDirectory("/added")
	f.write(metaName, strings.Replace(f.read(metaName), "node.id=1", "node.id=3", 1))
	if lost := must(Undo(f.fs, Dirs{Data: firstDir}, accepted)); !slices.Equal(lost.Added, []string{"/added"}) {
		t.Errorf("the loss is %+v", lost)
	}
}

func TestUndoWithACorruptJournalAndAnAddedDirectoryAdvisesAnExport(t *testing.T) {
	f := movingFixture(t)
	f.mustImport()
	f.addDirectory("/added")
	f.corrupt(string(datadir.Imported), 20)
	_, err := Undo(f.fs, Dirs{Data: firstDir}, accepted)
	f.wantError(err, "kafka export")
}

func TestUndoDoesNotResumeOnACopyFromBeforeIt(t *testing.T) {
	f := movingFixture(t)
	disks, before := f.fs, f.tree()
	f.mustImport()
	f.copyDir(secondDir, "/copy")
	f.faults().Inject(vfstest.Rule{Ops: vfstest.OpRename, Path: "orders-1", Err: vfstest.ErrCrashed})
	_, err := Undo(f.fs, f.dirs, accepted)
	f.wantError(err, vfstest.ErrCrashed.Error())

	f.fs = disks
	_, err = Undo(f.fs, Dirs{Data: firstDir, Others: []string{"/copy"}}, accepted)
	f.wantError(err, "cannot resume the undo with /copy")
	must(Undo(f.fs, f.dirs, accepted))
	f.wantTree(before)
}

// interruptImport fails the import at the first such operation on orders-1, which is in the second directory.
func (f *fixture) interruptImport(op vfstest.Op) {
	disks := f.fs
	f.faults().Inject(vfstest.Rule{Ops: op, Path: "orders-1", Err: vfstest.ErrCrashed})
	_, err := f.tryImport()
	f.wantError(err, "start the node again")
	f.fs = disks
}

func TestAnInterruptedImportThatFinishedOnACopyIsNotResumedOrUndone(t *testing.T) {
	for _, op := range []vfstest.Op{vfstest.OpRename, vfstest.OpMkdir} {
		f := movingFixture(t)
		f.interruptImport(op)
		f.copyDir(firstDir, "/older")
		f.mustImport()
		id := must(datadir.LoadMeta(f.fs, secondDir)).DirectoryID
		f.ok(datadir.SaveExtent(f.fs, secondDir, id, datadir.Extent{Sequence: 2, Peer: 2})) // the node has run
		used := f.in(secondDir).tree()

		f.dirs = Dirs{Data: "/older", Others: f.dirs.Others}
		_, err := f.tryImport()
		f.wantError(err, "/older seems to be an older copy")
		_, err = Undo(f.fs, f.dirs, UndoOptions{})
		f.wantError(err, "/older seems to be an older copy")
		f.in(secondDir).wantTree(used)
	}
}

func TestResumedImportSparesACopyWithUnmovedLogs(t *testing.T) {
	f := movingFixture(t)
	f.interruptImport(vfstest.OpRename)
	f.copyDir(secondDir, "/older")
	older := f.in("/older").tree()
	f.interruptImport(vfstest.OpMkdir)

	f.dirs.Others = []string{"/older"}
	_, err := f.tryImport()
	f.wantError(err, "it lacks kafka.original/orders-1")
	f.in("/older").wantTree(older)
}

func TestImportedDirectoriesHaveASequenceNumber(t *testing.T) {
	f := movingFixture(t)
	f.mustImport()
	id := must(datadir.LoadMeta(f.fs, secondDir)).DirectoryID
	for _, dir := range f.dirs.Chronik() {
		if must(datadir.LoadExtent(f.fs, dir, id)).Sequence == 0 {
			t.Errorf("a node would not recognize a copy of %s as older", dir)
		}
	}
}

func TestUndoAfterTheLogsTookThePathOfKafkasMetadata(t *testing.T) {
	f, _ := crashFixture(t)
	f.mustImport()
	f.ok(errors.Join(f.fs.Rename("/metadata", "/swap"), f.fs.Rename(firstDir, "/metadata"), f.fs.Rename("/swap", firstDir)))
	_, err := Undo(f.fs, Dirs{Data: "/metadata"}, accepted)
	f.wantError(err, "now has the logs")
	must(Undo(f.fs, Dirs{Data: "/metadata", Metadata: firstDir}, UndoOptions{}))
	if !datadir.IsKafka(f.fs, firstDir) || !datadir.IsKafka(f.fs, "/metadata") {
		t.Error("a directory is not restored")
	}
}

// After a reboot, the metadata volume may be unmounted, or another node's may be in its place.
func TestAnInterruptedCommandNeedsItsMetadataDirectory(t *testing.T) {
	for _, interrupted := range []string{"import", "undo"} {
		t.Run(interrupted, func(t *testing.T) {
			f, _ := crashFixture(t)
			disks, dirs, before := f.fs, f.dirs, f.tree()
			f.ok(f.fs.MkdirAll("/unmounted"))
			f.copyDir("/metadata", "/foreign")
			f.write("/foreign/"+metaName, strings.Replace(kafkaMeta, "node.id=1", "node.id=2", 1))
			if interrupted == "undo" {
				f.mustImport()
			}
			f.faults().Inject(vfstest.Rule{Ops: vfstest.OpRename, Path: metadataLogName, Err: vfstest.ErrCrashed})
			var err error
			if interrupted == "undo" {
				_, err = Undo(f.fs, dirs, accepted)
			} else {
				_, err = f.tryImport()
			}
			f.wantError(err, vfstest.ErrCrashed.Error())

			f.fs = disks
			for _, wrong := range []string{"/foreign", "/unmounted"} {
				f.dirs.Metadata = wrong
				if interrupted == "import" {
					_, err = f.tryImport()
					f.wantError(err, "not the metadata.log.dir")
				}
				_, err = Undo(f.fs, f.dirs, accepted)
				f.wantError(err, "not the metadata.log.dir")
			}
			f.dirs = dirs
			must(Undo(f.fs, dirs, accepted))
			f.wantTree(before)
		})
	}
}

func TestResumedImportRejectsKafkasMetadataFromABackup(t *testing.T) {
	f, _ := crashFixture(t)
	f.copyDir("/metadata", "/backup")
	disks := f.fs
	f.faults().Inject(vfstest.Rule{Ops: vfstest.OpMkdir, Path: "orders-0", Err: vfstest.ErrCrashed})
	_, err := f.tryImport()
	f.wantError(err, "start the node again")

	f.fs, f.dirs.Metadata = disks, "/backup"
	_, err = f.tryImport()
	f.wantError(err, "copy from before the import")
}

func TestUndoWithALogDirectoryFromBeforeTheImport(t *testing.T) {
	f, _ := crashFixture(t)
	f.copyDir(firstDir, "/copy")
	f.mustImport()
	_, err := Undo(f.fs, Dirs{Data: "/copy", Metadata: "/metadata"}, accepted)
	f.wantError(err, "/metadata is still imported")
}

func TestImportWithOneDirectoryFromBeforeAnEarlierImport(t *testing.T) {
	separate, _ := crashFixture(t)
	for _, f := range []*fixture{separate, movingFixture(t)} {
		f.copyDir(firstDir, "/copy")
		f.mustImport()
		f.dirs.Data = "/copy"
		_, err := f.tryImport()
		f.wantError(err, "it is still imported")
		if strings.Contains(err.Error(), "empty it") || strings.Contains(err.Error(), "move it out") {
			t.Errorf("the advice discards the originals: %v", err)
		}
	}
}

func TestAnUnfinishedImportRevealsAnUnmountedDataVolume(t *testing.T) {
	f, _ := crashFixture(t)
	unmounted := Dirs{Data: "/unmounted", Metadata: f.dirs.Metadata}
	f.mustImport()
	f.ok(CheckDataMounted(f.fs, f.dirs))
	f.wantError(CheckDataMounted(f.fs, unmounted), "mount the data volume")
	f.wantError(CheckDataMounted(f.fs, unmounted), "If no other controller remains") // --replace-disk would wait forever
	f.ok(Finish(f.Context(), f.fs, f.dirs))
	f.ok(CheckDataMounted(f.fs, unmounted))
}

func TestUndoOfACopySparesALaterImport(t *testing.T) {
	f, _ := crashFixture(t)
	f.mustImport()
	f.copyDir(firstDir, "/copy")
	must(Undo(f.fs, f.dirs, accepted))
	f.mustImport()
	imported := f.tree()
	_, err := Undo(f.fs, Dirs{Data: "/copy"}, accepted)
	f.wantError(err, "different imports")
	f.wantTree(imported)
}

func TestAnInterruptedMoveDoesNotResumeOnABackup(t *testing.T) {
	f := movingFixture(t)
	f.copyDir(secondDir, "/backup")
	disks := f.fs
	f.faults().Inject(vfstest.Rule{Ops: vfstest.OpRename, Path: metadataLogName, Err: vfstest.ErrCrashed})
	_, err := f.tryImport()
	f.wantError(err, "start the node again")

	f.ok(disks.Remove(filepath.Join(secondDir, metaName))) // so that the undo cannot find the imported disk
	f.fs, f.dirs.Others = disks, []string{"/backup"}
	_, err = f.tryImport()
	f.wantError(err, "copy from before the import")
	_, err = Undo(f.fs, f.dirs, accepted)
	f.wantError(err, "copy from before the import")
}
