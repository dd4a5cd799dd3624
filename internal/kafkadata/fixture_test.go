package kafkadata

import (
	"bytes"
	"context"
	"fmt"
	"hash/crc32"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
	"github.com/chronik-stream/chronik/internal/storage/producers"
	"github.com/chronik-stream/chronik/internal/storage/txnindex"
)

const (
	kafkaMeta = "#\n#Mon Jan 05 10:00:00 UTC 2026\ncluster.id=MkU3OEVBNTcwNTJENDM2Qg\nnode.id=1\nversion=1\n"
	firstTime = 900_000_000_000 // before the fake clock of package synctest
)

var ordersID = kraft.UUID{7, 7, 7}

// fixture is a Kafka directory with the replicated partition orders-0. It can hold states that are hard to obtain
// from Kafka; test/interop/migration imports directories that Kafka has written.
type fixture struct {
	*testing.T
	fs        vfs.FS
	dirs      Dirs
	producers *producers.State
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func (f *fixture) ok(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

func newFixture(t *testing.T) *fixture { return newFixtureOn(t, vfstest.NewMem(), Dirs{Data: "/data"}) }

func newFixtureOn(t *testing.T, fsys vfs.FS, dirs Dirs) *fixture {
	f := &fixture{T: t, fs: fsys, dirs: dirs, producers: producers.New()}
	f.metadataSegment(0, kraft.Topic{Name: "orders", TopicID: ordersID}, kraft.Partition{TopicID: ordersID, Replicas: []int32{1, 2}, LeaderEpoch: 4})
	for _, dir := range dirs.All() {
		f.write(filepath.Join(dir, metaName), kafkaMeta)
	}
	f.write(cleanShutdownName, `{"version":0,"brokerEpoch":42}`)
	f.write(cleanPointsName, "")
	f.write("orders-0/partition.metadata", "version: 0\ntopic_id: "+ordersID.String())
	f.write("orders-0/leader-epoch-checkpoint", "0\n1\n1 0\n")
	return f
}

func (f *fixture) metadataSegment(base int64, records ...any) {
	b := record.NewBuilder()
	b.BaseOffset, b.LeaderEpoch = base, 1
	for _, data := range records {
		r, versioned := data.(kraft.Record)
		if !versioned {
			r.Data = data
		}
		_, value, err := r.Encode()
		f.ok(err)
		b.Add(firstTime, nil, value)
	}
	f.write(filepath.Join(must(metadataLogDir(f.fs, f.dirs)), offsetName(base, logSuffix)), string(must(b.Build())))
}

func (f *fixture) path(name string) string {
	if filepath.IsAbs(name) {
		return name
	}
	return filepath.Join(f.dirs.Data, name)
}

func (f *fixture) write(name, content string) {
	f.Helper()
	f.ok(vfs.MkdirAllDurable(f.fs, filepath.Dir(f.path(name))))
	f.ok(vfs.ReplaceFileDurable(f.fs, f.path(name), []byte(content)))
}

func (f *fixture) read(name string) string { return string(must(vfs.ReadFile(f.fs, f.path(name)))) }

func (f *fixture) remove(name string) {
	f.ok(removeAll(f.fs, filepath.Dir(f.path(name)), filepath.Base(name)))
}

// removeAll removes the files of orders-0 that have one of the suffixes.
func (f *fixture) removeAll(suffixes ...string) {
	for _, info := range must(f.fs.ReadDir(f.path("orders-0"))) {
		if slices.Contains(suffixes, filepath.Ext(info.Name)) {
			f.remove("orders-0/" + info.Name)
		}
	}
}

// corrupt changes a byte in place, and so under all names of the file.
func (f *fixture) corrupt(name string, pos int64) {
	file := must(f.fs.OpenReadWrite(f.path(name)))
	must(file.WriteAt([]byte{f.read(name)[pos] ^ 1}, pos))
	f.ok(file.Sync())
	f.ok(file.Close())
}

func (f *fixture) checkpoint(name string, offset int64) {
	f.write(name, fmt.Sprintf("0\n1\norders 0 %d\n", offset))
}

func (f *fixture) killed(recoveryPoint int64) {
	f.remove(cleanShutdownName)
	f.checkpoint(recoveryPointsName, recoveryPoint)
}

func ordersFile(base int64, suffix string) string { return "orders-0/" + offsetName(base, suffix) }

// batch returns two records with the same key, in leader epoch 1.
func batch(base int64, changes ...func(*record.Builder)) record.Batch {
	b := record.NewBuilder()
	b.BaseOffset, b.LeaderEpoch = base, 1
	for _, change := range changes {
		change(b)
	}
	b.Add(firstTime+base, []byte("key"), make([]byte, 2500))
	b.Add(firstTime+base, []byte("key"), make([]byte, 2500))
	return must(b.Build())
}

func inEpoch(epoch int32) func(*record.Builder) {
	return func(b *record.Builder) { b.LeaderEpoch = epoch }
}

func inTransaction(producer int64) func(*record.Builder) {
	return func(b *record.Builder) {
		b.ProducerID, b.ProducerEpoch, b.BaseSequence, b.Transactional = producer, 0, 0, true
	}
}

func abortMarker(offset, producer int64) record.Batch {
	b := record.NewMarker(producer, 0, record.Marker{}, firstTime)
	b.SetFrame(offset, 1)
	return b
}

func batches(from, to int64) (all []record.Batch) {
	for ; from < to; from += 2 {
		all = append(all, batch(from))
	}
	return all
}

// segment writes a segment, its indexes, and a snapshot at its end.
func (f *fixture) segment(base int64, batches ...record.Batch) {
	var log, aborts []byte
	index, end := storage.NewIndexBuilder(base), base
	for _, b := range batches {
		index.Add(b, int64(len(log)))
		if log, end = append(log, b...), b.LastOffset()+1; !b.HasProducerID() {
			continue
		}
		if txn, aborted, _ := f.producers.Apply(b, 0); aborted {
			aborts = txnindex.Encode(aborts, []txnindex.Entry{txnindex.Entry(txn)})
			f.write(ordersFile(base, txnIndexSuffix), string(aborts))
		}
	}
	f.write(ordersFile(base, logSuffix), string(log))
	for name, p := range index.Files() {
		f.write("orders-0/"+name, string(p))
	}
	snapshot := f.producers.Encode()[:10+46*f.producers.Len()] // without Chronik's appendixes
	sum := crc32.New(castagnoli)
	sum.Write(snapshot[6:])
	sum.Sum(snapshot[:2])
	f.write(ordersFile(end, snapshotSuffix), string(snapshot))
}

// threeSegments writes the offsets 0 to 17.
func (f *fixture) threeSegments() {
	for base := int64(0); base < 18; base += 6 {
		f.segment(base, batches(base, base+6)...)
	}
}

func (f *fixture) check(depth Depth) *Plan {
	return must(Check(f.Context(), f.fs, Options{Dirs: f.dirs, NodeID: 1, Depth: depth}))
}

// tryImport does what a starting node does.
func (f *fixture) tryImport() (*Plan, error) {
	lock, err := Lock(f.fs, f.dirs)
	if err != nil {
		return nil, err
	}
	defer lock.Close()
	p, err := Check(f.Context(), f.fs, Options{Dirs: f.dirs, NodeID: 1, ClusterID: "MkU3OEVBNTcwNTJENDM2Qg"})
	if err != nil {
		return nil, err
	}
	return p, p.Import(f.Context())
}

func (f *fixture) mustImport() *Plan {
	f.Helper()
	p, err := f.tryImport()
	f.ok(err)
	return p
}

// tree returns the content of all files and the names of all directories.
func (f *fixture) tree() map[string]string {
	files := map[string]string{}
	for dirs := f.dirs.All(); len(dirs) > 0; dirs = dirs[1:] {
		for _, info := range must(f.fs.ReadDir(dirs[0])) {
			if name := filepath.Join(dirs[0], info.Name); info.IsDir {
				files[name], dirs = "directory", append(dirs, name)
			} else {
				files[name] = "file " + f.read(name)
			}
		}
	}
	return files
}

func (f *fixture) wantTree(want map[string]string) {
	f.Helper()
	got := f.tree()
	for _, name := range slices.AppendSeq(slices.Sorted(maps.Keys(got)), maps.Keys(want)) {
		if got[name] != want[name] {
			f.Fatalf("%s differs: %.30q, want %.30q", name, got[name], want[name])
		}
	}
}

// open runs the storage of an imported directory.
func (f *fixture) open(o storage.DirectoryOptions) (d *storage.Directory, l *storage.Log, stop func()) {
	f.Helper()
	f.ok(datadir.CheckNotKafka(f.fs, f.dirs.Data))
	o.FS, o.Path, o.BootID = f.fs, f.dirs.Data, "boot"
	d = must(storage.OpenDirectory(o))
	f.ok(d.Recover(f.Context()))
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { _ = d.Run(ctx) })
	stop = sync.OnceFunc(func() {
		cancel()
		running.Wait()
		_ = d.Close(context.Background()) // fails after a simulated crash
	})
	f.Cleanup(stop)
	return d, d.Log("orders", 0), stop
}

// describe returns the start, the base offsets of the batches with records, and the end.
func describe(l *storage.Log) (string, error) {
	var bases []int64
	for at := l.Start(); at < l.End(); {
		s, err := l.ReadVerified(at, l.End(), 1, true)
		if err != nil {
			return "", err
		}
		b := record.Batch(must(s.ReadBytes(nil)))
		s.Release()
		if at = s.Next; b.Count() > 0 {
			bases = append(bases, b.BaseOffset())
		}
	}
	return fmt.Sprint(l.Start(), bases, l.End()), l.Err()
}

func (f *fixture) wantLog(l *storage.Log, want string) {
	f.Helper()
	if got, err := describe(l); got != want || err != nil {
		f.Fatalf("log %s, %v; want %s", got, err, want)
	}
}

func (f *fixture) append(d *storage.Directory, l *storage.Log) {
	f.Helper()
	appends := []storage.Replicated{{Log: l, LeaderEpoch: 9, Batches: []record.Batch{batch(l.End(), inEpoch(9))}}}
	d.AppendReplicated(appends, func() {})
	f.ok(appends[0].Err)
	f.ok(d.Flush(f.Context()))
}

func truncate(d *storage.Directory, l *storage.Log, offset int64) error {
	cuts := []storage.Truncation{{Log: l, Offset: offset, LeaderEpoch: 9}}
	d.TruncateTo(cuts)
	return cuts[0].Err
}

func (f *fixture) wantError(err error, text string) {
	f.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		f.Fatalf("error %v, want %q", err, text)
	}
}

func zeros(n int) string { return string(bytes.Repeat([]byte{0}, n)) }
