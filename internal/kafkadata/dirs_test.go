package kafkadata

import (
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
)

const (
	firstDir, secondDir = "/data", "/disk2"
	futureName          = "orders-0.0123456789abcdef0123456789abcdef-future"
)

var kafkaIDs = map[string]kraft.UUID{firstDir: {1, 1}, secondDir: {2, 2}, "/lost": {3, 3}}

// twoDisks has a second disk at secondDir, which crashes separately and shares no hard links with the first.
type twoDisks struct {
	*vfstest.Mounts
	first, second *vfstest.Mem
}

func mountDisks(first, second *vfstest.Mem) twoDisks {
	d := twoDisks{vfstest.NewMounts(first), first, second}
	d.Mount(secondDir, second)
	return d
}

// eachDisk returns a file system with the result of a function in the place of each disk.
func eachDisk(fsys vfs.FS, change func(*vfstest.Mem) *vfstest.Mem) vfs.FS {
	if d, ok := fsys.(twoDisks); ok {
		return mountDisks(change(d.first), change(d.second))
	}
	return change(fsys.(*vfstest.Mem))
}

// newTwoDisks returns a broker without logs. Kafka's metadata has orders-0 in the assigned directory, and orders-1 in
// the second.
func newTwoDisks(t *testing.T, assigned string) *fixture {
	f := newFixtureOn(t, mountDisks(vfstest.NewMem(), vfstest.NewMem()), Dirs{Data: firstDir, Others: []string{secondDir}})
	partition := func(index int32, dir string) kraft.Record {
		return kraft.Record{Version: 1, Data: kraft.Partition{
			TopicID: ordersID, PartitionID: index, Replicas: []int32{1, 2}, Directories: []kraft.UUID{kafkaIDs[dir], {9}},
		}}
	}
	f.metadataSegment(0, kraft.Topic{Name: "orders", TopicID: ordersID}, partition(0, assigned), partition(1, secondDir),
		kraft.Record{Version: 3, Data: kraft.RegisterBroker{BrokerID: 1, LogDirs: []kraft.UUID{kafkaIDs[firstDir], kafkaIDs[secondDir]}}})
	f.remove("orders-0")
	for _, dir := range f.dirs.All() {
		f.write(filepath.Join(dir, metaName), kafkaMeta+"directory.id="+kafkaIDs[dir].String()+"\n")
		f.write(filepath.Join(dir, cleanShutdownName), `{"version":0,"brokerEpoch":42}`)
		f.write(filepath.Join(dir, lockName), "")
	}
	return f
}

// putLog writes one of Kafka's logs with the offsets below end.
func (f *fixture) putLog(dir, name string, end int64) {
	scratch := newFixture(f.T)
	scratch.segment(0, batches(0, end)...)
	for _, info := range must(scratch.fs.ReadDir("/data/orders-0")) {
		f.write(filepath.Join(dir, name, info.Name), scratch.read("orders-0/"+info.Name))
	}
}

// in returns a fixture for the storage of one directory.
func (f *fixture) in(dir string) *fixture { return &fixture{T: f.T, fs: f.fs, dirs: Dirs{Data: dir}} }

// wantCopies compares all logs and moves that the directories have.
func (f *fixture) wantCopies(want string) {
	f.Helper()
	var got []string
	for _, dir := range f.dirs.Chronik() {
		d, _, stop := f.in(dir).open(storage.DirectoryOptions{Clean: true})
		for _, l := range d.Logs() {
			got = append(got, fmt.Sprintf("%s/%s %s", dir, l.ID(), must(describe(l))))
		}
		for _, m := range must(d.Moves()) {
			got = append(got, fmt.Sprintf("move of %d to %s", m.ID.Partition, dir))
		}
		stop()
	}
	if got := strings.Join(got, ", "); got != want {
		f.Fatalf("the directories have %q, want %q", got, want)
	}
}

func TestCopiesOfALog(t *testing.T) {
	const short, long = "orders-0 0 [0] 2", "orders-0 0 [0 2] 4"
	for name, c := range map[string]struct {
		assigned              string
		first, second, future int64 // the ends of the copies; the future log is in the second directory
		want                  string
		unclean               bool
	}{
		"move in progress":         {assigned: firstDir, first: 4, future: 2, want: "/data/" + long + ", move of 0 to /disk2"},
		"move not yet reported":    {assigned: firstDir, first: 4, future: 4, want: "/data/" + long + ", move of 0 to /disk2"},
		"reported move":            {assigned: secondDir, first: 4, future: 4, want: "/disk2/" + long},
		"writes after the report":  {assigned: secondDir, first: 4, future: 2, want: "/data/" + long + ", move of 0 to /disk2"},
		"reported, source lost":    {assigned: secondDir, future: 2, want: "/disk2/" + short, unclean: true},
		"in progress, source lost": {assigned: "/lost", future: 2},
		"duplicate":                {assigned: secondDir, first: 4, second: 2, want: "/disk2/" + short},
		"moved by an operator":     {assigned: firstDir, second: 2, want: "/disk2/" + short},
	} {
		t.Run(name, func(t *testing.T) {
			f := newTwoDisks(t, c.assigned)
			for path, end := range map[string]int64{"/data/orders-0": c.first, "/disk2/orders-0": c.second, "/disk2/" + futureName: c.future} {
				if end > 0 {
					f.putLog(filepath.Dir(path), filepath.Base(path), end)
				}
			}
			before := f.tree()
			if p := f.mustImport(); p.Clean == c.unclean {
				t.Errorf("Clean is %t", p.Clean)
			}
			f.wantCopies(c.want)
			must(Undo(f.fs, Dirs{Data: firstDir}, UndoOptions{}))
			f.wantTree(before)
		})
	}
}

func TestDirectoriesThatBlockAnImport(t *testing.T) {
	for want, change := range map[string]func(*fixture){
		"metadata names none of them":  func(f *fixture) { f.putLog(firstDir, "orders-0", 2); f.putLog(secondDir, "orders-0", 2) },
		"in which Kafka has orders-1":  func(f *fixture) { f.dirs.Others = nil },
		"marked the directory offline": func(f *fixture) { f.remove("/disk2/" + metaName) },
		"the same directory.id":        func(f *fixture) { f.write("/disk2/"+metaName, f.read(metaName)) },
		"not exported to Kafka": func(f *fixture) {
			if err := datadir.SaveMeta(f.fs, secondDir, &datadir.Meta{NodeID: 1, DirectoryID: [16]byte{9}, Owner: kafkaIDs[firstDir]}); err != nil {
				t.Fatal(err)
			}
		},
		"metadata log too": func(f *fixture) { f.putLog(secondDir, metadataLogName, 2) },
	} {
		f := newTwoDisks(t, "/lost")
		f.putLog(secondDir, "orders-1", 2)
		change(f)
		before := f.tree()
		_, err := f.tryImport()
		f.wantError(err, want)
		f.wantTree(before)
	}
}

// Kafka has run without the second disk, and has recreated the log.
func TestDuplicateOfAnUnreplicatedLog(t *testing.T) {
	f := newTwoDisks(t, firstDir)
	f.metadataSegment(4, kraft.Record{Version: 1, Data: kraft.PartitionChange{
		TopicID: ordersID, Leader: -2, LeaderRecoveryState: -1, Replicas: []int32{1}, Directories: []kraft.UUID{kafkaIDs[firstDir]},
	}})
	f.putLog(firstDir, "orders-0", 2)
	f.putLog(secondDir, "orders-0", 4)
	_, err := f.tryImport()
	f.wantError(err, "/data (end offset 2) and /disk2 (end offset 4), and has no other replica")

	f.putLog(firstDir, "orders-0", 4) // as at the end of a move
	f.mustImport()
	f.wantCopies("/data/orders-0 0 [0 2] 4")
}

func TestOmittedDirectoryWithUnplacedReplicas(t *testing.T) {
	f := newTwoDisks(t, "nowhere")
	f.putLog(secondDir, "orders-0", 2)
	f.putLog(firstDir, "orders-1", 2)
	f.dirs.Others = nil
	_, err := f.tryImport()
	f.wantError(err, "in which Kafka has orders-0")
}

func TestOmittedDirectoryBeforeDirectoryIDs(t *testing.T) {
	const offline = "offline partitions orders-1 have no other replica"
	for name, c := range map[string]struct {
		isr             []int32
		change          func(*fixture)
		blocks, offline bool
	}{
		"in the ISR":            {isr: []int32{1, 2}, blocks: true},
		"last in the ISR":       {isr: []int32{1}, blocks: true, offline: true},
		"possibly never copied": {isr: []int32{2}},
		"moved out":             {isr: []int32{1}, offline: true, change: func(f *fixture) { f.write(recoveryPointsName, "0\n2\norders 0 0\norders 1 0\n") }},
		"new topic":             {isr: []int32{1, 2}, change: func(f *fixture) { f.write(recoveryPointsName, "0\n1\nother 0 0\n") }},
		"replaced disk": {isr: []int32{1}, offline: true, change: func(f *fixture) {
			f.dirs.Others = []string{"/new"}
			f.write("/new/"+metaName, kafkaMeta)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.metadataSegment(2, kraft.Partition{TopicID: ordersID, PartitionID: 1, Replicas: []int32{1, 2}, ISR: c.isr})
			f.checkpoint(recoveryPointsName, 0)
			if c.change != nil {
				c.change(f)
			}
			findings := must(Check(t.Context(), f.fs, Options{Dirs: f.dirs, NodeID: 1})).Findings
			if err := findings.Err(); c.blocks {
				f.wantError(err, "none of these logs in the listed ones: orders-1")
			} else {
				f.ok(err)
			}
			if strings.Contains(fmt.Sprint(findings), offline) != c.offline {
				t.Errorf("findings %v", findings)
			}
		})
	}
}

func TestDiskThatIsLostAfterKafkasShutdown(t *testing.T) {
	f := newTwoDisks(t, firstDir)
	f.putLog(firstDir, "orders-0", 2)
	f.dirs.Others = []string{"/absent"}
	_, err := f.tryImport()
	f.wantError(err, "/absent: meta.properties is missing")
	f.wantError(err, "meta.properties with this directory.id. Do not start Kafka")

	f.dirs.Others = []string{"/new"}
	f.write("/new/"+metaName, strings.Replace(f.read(metaName), kafkaIDs[firstDir].String(), kafkaIDs[secondDir].String(), 1))
	if p := f.mustImport(); !strings.Contains(fmt.Sprint(p.Findings), "missing logs orders-1") {
		t.Errorf("findings %v", p.Findings)
	}
	f.wantCopies("/data/orders-0 0 [0] 2")
}

func TestDirectoryThatKafkaHadOffline(t *testing.T) {
	for _, readable := range []bool{true, false} {
		f := newTwoDisks(t, firstDir)
		f.metadataSegment(4, kraft.Record{Version: 2, Data: kraft.BrokerRegistrationChange{BrokerID: 1, LogDirs: []kraft.UUID{kafkaIDs[firstDir]}}})
		f.putLog(firstDir, "orders-0", 2)
		f.putLog(secondDir, "orders-1", 2)
		f.write("/disk2/orders-1/"+offsetName(0, logSuffix), string(batch(0))+"torn")
		f.remove("/disk2/" + cleanShutdownName)
		finding, want := "did not have the directory online", "/data/orders-0 0 [0] 2, /disk2/orders-1 0 [0] 2"
		if !readable {
			f.dirs.Others, finding, want = nil, "missing logs orders-1", "/data/orders-0 0 [0] 2"
		}
		if p := f.mustImport(); p.Clean == readable || !strings.Contains(fmt.Sprint(p.Findings), finding) {
			t.Errorf("Clean is %t, findings %v", p.Clean, p.Findings)
		}
		f.wantCopies(want)
	}
}

const twoLogs = "/data/orders-0 0 [0 2] 4, /disk2/orders-1 0 [0] 2, move of 0 to /disk2"

// movingFixture has a log on each disk, and an incomplete copy of the first on the second disk.
func movingFixture(t *testing.T) *fixture {
	f := newTwoDisks(t, firstDir)
	f.putLog(firstDir, "orders-0", 4)
	f.putLog(secondDir, "orders-1", 2)
	f.putLog(secondDir, futureName, 2)
	return f
}

// wantOneOwner fails if a broker could start on incomplete directories, or if their order would matter.
func (f *fixture) wantOneOwner(original map[string]string) {
	f.Helper()
	if datadir.IsKafka(f.fs, firstDir) { // Kafka needs only its metadata directory
		tree := f.tree()
		for name, content := range original {
			if tree[name] != content {
				f.Fatalf("Kafka can start without %s", name)
			}
		}
	}
	if state := must(Detect(f.fs, f.dirs)); (datadir.CheckNotKafka(f.fs, firstDir) == nil) != (state == Imported) {
		f.Fatalf("a node misjudges state %d", state)
	}
	if layout := must(datadir.Survey(f.fs, secondDir, []string{secondDir, firstDir}, time.Hour)); layout.Metadata != firstDir {
		f.Fatalf("with reordered paths, the metadata directory is %s", layout.Metadata)
	}
}

func TestPowerCutDuringImportOfTwoDisks(t *testing.T) {
	f := movingFixture(t)
	before := f.tree()
	start := func(f *fixture) { _, _ = f.tryImport() }
	undo := func(f *fixture) {
		must(Undo(f.fs, f.dirs, UndoOptions{}))
		f.wantTree(before)
	}
	f.atEveryStep(start, func(f *fixture) {
		if f.wantOneOwner(before); must(Detect(f.fs, f.dirs)) != Imported {
			f.mustImport()
		}
		f.wantCopies(twoLogs)
		undo(f)
	})
	f.atEveryStep(start, undo)
}

// addDirectory gives an imported node a directory, and moves orders-1 there with a new batch.
func (f *fixture) addDirectory(dir string) {
	f.ok(vfs.MkdirAllDurable(f.fs, dir))
	meta := &datadir.Meta{NodeID: 1, DirectoryID: [16]byte{7}, Owner: must(datadir.LoadMeta(f.fs, firstDir)).DirectoryID}
	f.ok(datadir.SaveMeta(f.fs, dir, meta))
	f.ok(datadir.SaveMembers(f.fs, firstDir, append(must(datadir.LoadMembers(f.fs, firstDir)), datadir.Member{ID: meta.DirectoryID, Path: dir})))
	from, _, stopFrom := f.in(secondDir).open(storage.DirectoryOptions{Clean: true})
	to, _, stopTo := f.in(dir).open(storage.DirectoryOptions{})
	old := from.Log("orders", 1)
	f.append(to, must(must(to.BeginMove(old.ID())).Finish(f.Context(), old)))
	stopFrom()
	stopTo()
}

func TestPowerCutDuringUndoOfSeveralDisks(t *testing.T) {
	f := movingFixture(t)
	before := f.tree()
	f.mustImport()
	f.addDirectory("/added")
	lost, err := Undo(f.fs, f.dirs, UndoOptions{})
	if !errors.Is(err, ErrNotAccepted) || !slices.Equal(lost.Written, []Written{{"orders-1", 2, 3}}) || !slices.Equal(lost.Added, []string{"/added"}) {
		t.Fatal(lost, err)
	}
	f.atEveryStep(func(f *fixture) { _, _ = Undo(f.fs, f.dirs, accepted) }, func(f *fixture) {
		f.wantOneOwner(before)
		must(Undo(f.fs, f.dirs, accepted))
		f.wantTree(before)
		left := f.in("/added").tree()
		if delete(left, "/added/"+lockName); len(left) > 0 {
			f.Fatalf("%v remain", slices.Sorted(maps.Keys(left)))
		}
	})
}

func TestUndoWithMissingDirectories(t *testing.T) {
	f := movingFixture(t)
	before := f.tree()
	f.mustImport()
	f.addDirectory("/added")
	disks := f.fs.(twoDisks)

	_, err := Undo(f.fs, Dirs{Data: secondDir}, accepted)
	f.wantError(err, "not the node's metadata directory")

	disks.Mount(secondDir, vfstest.NewMem())
	imported := f.tree()
	_, err = Undo(f.fs, f.dirs, accepted)
	f.wantError(err, "imported at /disk2 is missing")
	f.wantTree(imported)

	disks.Mount("/elsewhere", disks.second)
	disks.Mount("/added", vfstest.NewMem())
	moved := Dirs{Data: firstDir, Others: []string{"/added", "/elsewhere"}}
	_, err = Undo(f.fs, moved, UndoOptions{})
	f.wantError(err, "/added, which was added after the import, is missing")
	must(Undo(f.fs, moved, accepted))
	disks.Mount(secondDir, disks.second)
	f.wantTree(before)
}

func TestResumedImportNeedsAllDirectories(t *testing.T) {
	f := movingFixture(t)
	disks := f.fs.(twoDisks)
	f.faults().Inject(vfstest.Rule{Ops: vfstest.OpMkdir, Path: "orders-1", Err: vfstest.ErrCrashed})
	_, err := f.tryImport()
	f.wantError(err, "start the node again")

	f.fs, f.dirs.Others = disks, nil
	_, err = f.tryImport()
	f.wantError(err, "have changed since the import was interrupted")

	disks.Unmount(secondDir)
	disks.Mount("/elsewhere", disks.second)
	f.dirs.Others = []string{"/elsewhere"}
	f.mustImport()
	f.wantCopies(strings.ReplaceAll(twoLogs, secondDir, "/elsewhere"))
}

func TestResumedImportSparesADiskThatWasRestoredFromABackup(t *testing.T) {
	f := movingFixture(t)
	f.copyDir(secondDir, "/backup")
	disks, backup := f.fs, f.in("/backup").tree()
	f.faults().Inject(vfstest.Rule{Ops: vfstest.OpMkdir, Path: "orders-1", Err: vfstest.ErrCrashed})
	_, err := f.tryImport()
	f.wantError(err, "start the node again")

	f.fs, f.dirs.Others = disks, []string{"/backup"}
	_, err = f.tryImport()
	f.in("/backup").wantTree(backup)
	f.wantError(err, "copy from before the import")
}

func TestCorruptJournalOfTwoDisks(t *testing.T) {
	f := movingFixture(t)
	before := f.tree()
	f.mustImport()
	f.corrupt(string(datadir.Imported), 20)
	must(Undo(f.fs, Dirs{Data: firstDir}, accepted))
	f.wantTree(before)
}

func TestUndoWithACorruptIdentityOfTheSecondDisk(t *testing.T) {
	f := movingFixture(t)
	before := f.tree()
	f.mustImport()
	f.write("/disk2/"+metaName, strings.Replace(f.read("/disk2/"+metaName), "node.id=1", "node.id=3", 1))
	must(Undo(f.fs, f.dirs, UndoOptions{}))
	f.wantTree(before)
}

// Kafka's separate metadata directory has a copy of the node's directory ID.
func TestSeparateMetadataDirectoryRemainsKafkas(t *testing.T) {
	f, _ := crashFixture(t)
	for _, step := range []func(){func() {}, func() { f.mustImport() }, func() { f.ok(Finish(f.Context(), f.fs, f.dirs)) }} {
		step()
		if layout := must(datadir.Survey(f.fs, "/metadata", []string{firstDir}, time.Hour)); layout.Metadata != firstDir {
			t.Fatalf("the metadata directory is %s", layout.Metadata)
		}
	}
}

func TestEveryOfflinePartitionIsNamed(t *testing.T) {
	f := newFixture(t)
	var partitions []any
	for index := range int32(7) {
		partitions = append(partitions, kraft.Partition{TopicID: ordersID, PartitionID: index + 1, Replicas: []int32{1}, ISR: []int32{1}})
	}
	f.metadataSegment(2, partitions...)
	findings := must(Check(t.Context(), f.fs, Options{Dirs: f.dirs, NodeID: 1})).Findings
	if !strings.Contains(fmt.Sprint(findings), "orders-6, orders-7 have no other replica") {
		t.Errorf("findings %v", findings)
	}
}
