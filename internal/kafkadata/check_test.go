package kafkadata

import (
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/storage"
)

func TestOldFormatInsideAFlushedSegment(t *testing.T) {
	f := newFixture(t)
	f.segment(0, batches(0, 10)...)
	log := []byte(f.read(ordersFile(0, logSuffix)))
	copy(log[len(batch(0)):], oldMessage(2, 1))
	f.write(ordersFile(0, logSuffix), string(log))
	f.wantError(f.check(Full).Findings.Err(), "message formats")

	f.mustImport()
	_, l, _ := f.open(storage.DirectoryOptions{Clean: true})
	if got, err := describe(l); err == nil {
		t.Errorf("a read skipped the message: %s", got)
	}
}

// A mirror stops at these formats too, so it is no remedy.
func TestOldFormatIsLeftToMirrorMaker(t *testing.T) {
	f := newFixture(t)
	f.threeSegments()
	f.write(ordersFile(0, logSuffix), oldMessage(0, 0)+string(batch(4)))
	_, err := f.tryImport()
	f.wantError(err, "copy the topic with MirrorMaker")
}

// racingFS calls a function before the first opening of a file.
type racingFS struct {
	vfs.FS
	before map[string]func()
}

func (r racingFS) Open(name string) (vfs.File, error) {
	if change := r.before[name]; change != nil {
		delete(r.before, name)
		change()
	}
	return r.FS.Open(name)
}

func TestCheckDuringACompaction(t *testing.T) {
	for _, bases := range [][2]int64{{10, 12}, {4, 12}} { // the first segment shrinks or grows
		f := newFixture(t)
		f.threeSegments()
		f.killed(12)
		running := racingFS{f.fs, map[string]func(){f.path(ordersFile(0, logSuffix)): func() {
			f.remove(ordersFile(6, logSuffix))
			f.segment(0, batches(bases[0], bases[1])...)
		}}}
		f.ok(must(Check(f.Context(), running, Options{Dirs: f.dirs, NodeID: 1})).Findings.Err())
	}
}

func TestCorruptMarkerIsNotBlamedOnTheIndex(t *testing.T) {
	const producerAt, recordLengthAt, typeAt = 50, 61, 69
	for _, pos := range []int64{producerAt, recordLengthAt, typeAt} {
		f := newFixture(t)
		first := batch(0, inTransaction(10))
		f.segment(0, first, abortMarker(2, 10), batch(3), batch(5))
		f.segment(7, batch(7))
		f.corrupt(ordersFile(0, logSuffix), int64(len(first))+pos)
		f.wantBlocking(f.check(Quick), "CRC")
	}
}

func TestAnotherTopicIDInTheLastCompleteReplicaIsReported(t *testing.T) {
	for holder, want := range map[int32]bool{1: true, 2: false} {
		f := newFixture(t)
		f.threeSegments()
		f.metadataSegment(2, kraft.Partition{TopicID: ordersID, Replicas: []int32{1, 2}, ISR: []int32{holder}, LeaderEpoch: 4})
		f.write("orders-0/partition.metadata", "version: 0\ntopic_id: "+kraft.UUID{9}.String())
		if found := fmt.Sprint(f.check(Quick).Findings); strings.Contains(found, "will be offline") != want {
			t.Errorf("with node %d in the ISR: %s", holder, found)
		}
	}
}

func TestLogStartAboveTheEndIsReported(t *testing.T) {
	f := newFixture(t)
	f.threeSegments()
	f.checkpoint(recoveryPointsName, 18)
	f.checkpoint(logStartsName, 18)
	f.wantBlocking(f.check(Quick))
	f.checkpoint(logStartsName, 58)
	f.wantBlocking(f.check(Quick), "start offset 58")

	f.killed(18)
	p := f.check(Quick)
	f.wantBlocking(p)
	if !strings.Contains(fmt.Sprint(p.Findings), "start offset 58") {
		t.Errorf("after a crash: %v", p.Findings)
	}
}

// wantBlocking requires exactly one blocking finding with each text, in order.
func (f *fixture) wantBlocking(p *Plan, texts ...string) {
	f.Helper()
	blocking := slices.DeleteFunc(slices.Clone(p.Findings), func(x Finding) bool { return x.Outcome != Blocking })
	if !slices.EqualFunc(blocking, texts, func(x Finding, text string) bool { return strings.Contains(x.Detail, text) }) {
		f.Errorf("blocking findings %q, want %q", blocking, texts)
	}
}

func TestCheckContinuesAfterBlockingFindings(t *testing.T) {
	f := newFixture(t)
	f.write(ordersFile(0, logSuffix), oldMessage(0, 0))
	f.write(logStartsName, "0\n2\norders 0")
	f.write("kafka.original/"+metadataLogName+"/"+offsetName(9, logSuffix), "")
	f.write("kafka.original/earlier-0/"+offsetName(0, logSuffix), oldMessage(0, 0))
	f.write(metaName, strings.Replace(kafkaMeta, "id=1", "id=2", 1))
	f.faults().SetUsage(1<<30, 1<<20)
	f.wantBlocking(f.check(Quick), "earlier import", "belongs to node 2", "corrupt", "message formats", "MiB are free")

	f.remove(metaName)
	f.remove(metadataLogName)
	f.remove("orders-0/partition.metadata")
	f.wantBlocking(f.check(Quick), "meta.properties is missing", "earlier import", "metadata log is missing", "corrupt", "message formats", "MiB are free")
}

func TestCheckContinuesAfterDeniedFiles(t *testing.T) {
	f := newFixture(t)
	f.write(ordersFile(0, logSuffix), oldMessage(0, 0))
	f.write("denied-0/partition.metadata", "")
	faults := f.faults()
	for _, name := range []string{"denied-0/partition.metadata", cleanPointsName} {
		faults.Inject(vfstest.Rule{Ops: vfstest.OpOpen, Path: name, Err: fs.ErrPermission})
	}
	f.wantBlocking(f.check(Quick), "permission denied", "message formats")
}

func TestProbeLocks(t *testing.T) {
	dirs := Dirs{Data: "/data", Metadata: "/metadata"}
	for _, dir := range dirs.All() {
		f := newFixtureOn(t, vfstest.NewMem(), dirs)
		faults, lock := f.faults(), dir+"/"+lockName
		probe := func() *Plan {
			p := f.check(Thorough)
			p.ProbePermissions()
			return p
		}
		before := f.tree()
		f.wantBlocking(probe())
		f.wantTree(before)

		f.write(lock, "")
		held := must(f.fs.Lock(lock)) // by a running Kafka
		f.wantBlocking(probe())
		f.ok(held.Close())

		faults.Inject(vfstest.Rule{Ops: vfstest.OpOpen, Path: strings.TrimPrefix(lock, "/"), Err: fs.ErrPermission})
		f.wantError(probe().Findings.Err(), "chown -R")
	}
}

// unwritableDir is a file system in which ProbeDir fails for one directory.
type unwritableDir struct {
	vfs.FS
	path string
	err  error
}

func (u unwritableDir) ProbeDir(name string) error {
	if name == u.path {
		return &fs.PathError{Op: "write to", Path: name, Err: u.err}
	}
	return nil
}

func TestUnwritableDirectoriesBlock(t *testing.T) {
	f := newFixture(t)
	f.write("/data/lost+found/file", "")
	probe := func(path string, err error) *Plan {
		p := f.check(Quick)
		p.fs = unwritableDir{p.fs, path, err}
		p.ProbePermissions()
		return p
	}
	for _, path := range []string{"/data", "/data/orders-0", "/data/" + metadataLogName} {
		f.wantError(probe(path, fs.ErrPermission).Findings.Err(), "write to "+path+": permission denied")
	}
	f.wantBlocking(probe("/data/lost+found", fs.ErrPermission))
	f.wantBlocking(probe("/data", syscall.EROFS))
}

func TestReadOnlyDirectoryNamesTheRemedy(t *testing.T) {
	f := newFixture(t)
	f.faults().Inject(vfstest.Rule{Ops: vfstest.OpLock, Err: syscall.EROFS})
	_, err := Lock(f.fs, f.dirs)
	f.wantError(err, "add /data to ReadWritePaths=")
}

func TestAFailedLookupOfEarlierOriginalsFailsTheCheck(t *testing.T) {
	f := newFixture(t)
	disk := vfstest.NewFaults(f.fs)
	disk.Inject(vfstest.Rule{Ops: vfstest.OpStat, Path: "kafka.original", Err: syscall.EIO})
	_, err := Check(t.Context(), disk, Options{Dirs: f.dirs, NodeID: 1})
	f.wantError(err, "kafka.original")
}

func TestFailedLookupsAreNotTakenForMissingFiles(t *testing.T) {
	f := newFixtureOn(t, vfstest.NewMem(), Dirs{Data: "/data", Metadata: "/metadata"})
	f.mustImport()
	disk := vfstest.NewFaults(f.fs)
	disk.Inject(vfstest.Rule{Ops: vfstest.OpStat, Path: "kafka.original/" + metadataLogName, Err: syscall.EIO})
	f.wantError(CheckDataMounted(disk, Dirs{Data: "/unmounted", Metadata: "/metadata"}), syscall.EIO.Error())
	_, err := MetadataFile(disk, f.dirs, "quorum-state")
	f.wantError(err, syscall.EIO.Error())

	disk.Inject(vfstest.Rule{Ops: vfstest.OpStat, Path: lockName, Err: syscall.EIO})
	_, err = Lock(disk, f.dirs)
	f.wantError(err, syscall.EIO.Error())
}

func TestTheRemedyForACorruptMetadataLogSparesTheOnlyCopy(t *testing.T) {
	f := newFixture(t)
	f.metadataSegment(2, kraft.Topic{Name: "later", TopicID: kraft.UUID{8}})
	f.corrupt(metadataLogName+"/"+offsetName(0, logSuffix), 70)
	err := f.check(Quick).Findings.Err()
	f.wantError(err, "if a majority of the controllers")
	f.wantError(err, "move this node's __cluster_metadata-0")
	f.wantError(err, "otherwise do not start or restart Kafka")
}

func TestCheckNamesTheLogsThatTheMetadataLacks(t *testing.T) {
	f := newFixture(t)
	f.segment(0, batch(0))
	reported := func() bool {
		findings := f.check(Quick).Findings
		f.ok(findings.Err())
		return slices.ContainsFunc(findings, func(x Finding) bool { return strings.Contains(x.Detail, "does not assign orders-0") })
	}
	if reported() {
		t.Error("a known partition is reported")
	}
	f.metadataSegment(0, kraft.Topic{Name: "earlier", TopicID: kraft.UUID{8}})
	if !reported() {
		t.Error("the log counts as kept")
	}
	f.metadataSegment(0, kraft.Topic{Name: "orders", TopicID: ordersID}, kraft.Partition{TopicID: ordersID, Replicas: []int32{2}, LeaderEpoch: 4})
	if !reported() {
		t.Error("the log of a partition that is assigned to another broker counts as kept")
	}
}

func TestCheckReportsTheEndOfTheMetadataLog(t *testing.T) {
	found := fmt.Sprint(newFixture(t).check(Quick).Findings)
	if !strings.Contains(found, "ends at epoch 1, offset 2") {
		t.Error(found)
	}
}

func TestCheckReportsATransactionThatWasOpenAtAnElection(t *testing.T) {
	for epochs, want := range map[string]bool{
		"0\n1\n1 0\n": false, "0\n2\n1 0\n2 2\n": true,
		"0\n1\n1 1\n": false, "0\n2\n1 1\n2 2\n": true, // DeleteRecords has moved the start of the first epoch
	} {
		f := newFixture(t)
		f.segment(0, batch(0, inTransaction(7)))
		if strings.Contains(epochs, "\n1 1\n") {
			f.checkpoint(logStartsName, 1)
		}
		f.write("orders-0/"+leaderEpochsName, epochs)
		found := f.check(Quick).Findings
		if strings.Contains(fmt.Sprint(found), "find-hanging") != want || found.Err() != nil {
			t.Errorf("epochs %q: %v", epochs, found)
		}
	}
}
