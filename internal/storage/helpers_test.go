package storage

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"strings"
	"testing"

	"go.uber.org/goleak"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage/segment"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const dataDir = "data"

// batchSpec describes a batch for makeBatch.
type batchSpec struct {
	records   int
	valueSize int
	timestamp int64
	pid       int64 // 0: no producer
	epoch     int16
	seq       int32
	fill      uint64
}

// makeBatch makes a batch whose values come from spec.fill, so that any byte out of place is seen.
func makeBatch(spec batchSpec) record.Batch {
	b := record.NewBuilder()
	if spec.pid > 0 {
		b.ProducerID, b.ProducerEpoch, b.BaseSequence = spec.pid, spec.epoch, spec.seq
	}
	rng := rand.New(rand.NewPCG(spec.fill, 1))
	value := make([]byte, spec.valueSize)
	for i := range max(1, spec.records) {
		for j := 0; j+8 <= len(value); j += 8 {
			binary.LittleEndian.PutUint64(value[j:], rng.Uint64())
		}
		b.Add(spec.timestamp+int64(i), nil, value)
	}
	batch, err := b.Build()
	if err != nil {
		panic(err)
	}
	return batch
}

// simpleBatch is a batch of n records of about size bytes.
func simpleBatch(n, size int) record.Batch {
	return makeBatch(batchSpec{records: n, valueSize: size, timestamp: 1_700_000_000_000, fill: uint64(n)<<32 + uint64(size)})
}

// memDirectory opens a data directory on fsys, without Run.
func memDirectory(t testing.TB, fsys vfs.FS, change ...func(*DirectoryOptions)) *Directory {
	t.Helper()
	if err := fsys.MkdirAll(dataDir); err != nil {
		t.Fatal(err)
	}
	if err := fsys.SyncDir("."); err != nil {
		t.Fatal(err)
	}
	o := DirectoryOptions{FS: fsys, Path: dataDir}
	for _, c := range change {
		c(&o)
	}
	d, err := OpenDirectory(o)
	if err != nil {
		t.Fatal(err)
	}
	if err := d.Recover(context.Background()); err != nil {
		t.Fatal(err)
	}
	return d
}

func createLog(t testing.TB, d *Directory, topic string, o LogOptions) *Log {
	t.Helper()
	l, err := d.Create(LogID{Topic: topic, TopicID: [16]byte{1, byte(len(topic))}}, o)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// mustAppend appends batches and returns the base offset of the first.
func mustAppend(t testing.TB, l *Log, epoch int32, batches ...record.Batch) int64 {
	t.Helper()
	in := make([]Append, len(batches))
	for i, b := range batches {
		in[i] = verified(l, b)
	}
	if err := l.Append(epoch, in); err != nil {
		t.Fatal(err)
	}
	for _, a := range in {
		if a.Err != nil {
			t.Fatal(a.Err)
		}
	}
	return in[0].BaseOffset
}

// verified returns the append of a batch, with a guard if it opens a transaction.
func verified(l *Log, b record.Batch) Append {
	a := Append{Batch: b}
	if b.IsTransactional() && !b.IsControl() {
		a.Rules.Guard, _ = l.Guard(b.ProducerID(), b.ProducerEpoch(), b.BaseSequence()) // the append has the same error
	}
	return a
}

func mustFlush(t testing.TB, d *Directory) {
	t.Helper()
	if err := d.Flush(context.Background()); err != nil {
		t.Fatal(err)
	}
}

// anyEpoch is a leader epoch that no log fences.
const anyEpoch = math.MaxInt32

// TruncateTo is Directory.TruncateTo for one log.
func (l *Log) TruncateTo(offset int64) error {
	cut := []Truncation{{Log: l, Offset: offset, LeaderEpoch: anyEpoch}}
	l.dir.TruncateTo(cut)
	return cut[0].Err
}

// TruncateFullyAndStartAt empties the log and lets it go on at offset.
func (l *Log) TruncateFullyAndStartAt(offset int64) error {
	cut := []Truncation{{Log: l, Offset: offset, Reset: true, LeaderEpoch: anyEpoch}}
	l.dir.TruncateTo(cut)
	return cut[0].Err
}

// AppendReplicated is Directory.AppendReplicated for one log.
func (l *Log) AppendReplicated(batches []record.Batch) error {
	defer l.dir.StartRound()
	a := []Replicated{{Log: l, Batches: batches, LeaderEpoch: anyEpoch}}
	l.dir.AppendReplicated(a, func() {})
	return a[0].Err
}

// readAll returns the batches of the log from an offset on, read by Read.
func readAll(l *Log, from int64) ([]record.Batch, error) {
	var all []record.Batch
	for from < l.End() {
		s, err := l.Read(from, l.End(), 1<<30, true)
		if err != nil {
			return all, err
		}
		p, err := s.ReadBytes(nil)
		s.Release()
		if err != nil {
			return all, err
		}
		if len(p) == 0 {
			return all, fmt.Errorf("nothing at offset %d of %s, which ends at %d", from, l, l.End())
		}
		for len(p) > 0 {
			b, rest, err := record.Next(p)
			if err != nil {
				return all, err
			}
			if err := b.Check(); err != nil {
				return all, err
			}
			all, p = append(all, b), rest
			from = b.LastOffset() + 1
		}
	}
	return all, nil
}

// indexesEqualScan tells why the indexes of the log are not those that a scan of its data gives.
func indexesEqualScan(l *Log) error {
	segments := *l.segments.Load()
	for i, s := range segments {
		size, _ := s.extent()
		if size == 0 {
			continue
		}
		if i == len(segments)-1 {
			l.mu.Lock()
			s.loadIndex()
			l.mu.Unlock()
		}
		h, err := s.acquire()
		if err != nil {
			return err
		}
		want, left := newIndex(), int64(1<<40)
		err = s.walkIndex(h, &want, 0, size, &left, false)
		h.release()
		if err != nil {
			return err
		}
		if i < len(segments)-1 {
			want.addTime()
		}
		s.mu.Lock()
		x := s.index
		s.mu.Unlock()
		if x.broken {
			return fmt.Errorf("%s: index is broken", s.path(logSuffix))
		}
		files, err := s.readIndexFiles(x.nOffset, x.nTime)
		if err != nil {
			return err
		}
		have := append(segment.EncodeOffsetEntries(files.offsets), segment.EncodeOffsetEntries(x.offsets)...)
		if !bytes.Equal(have, segment.EncodeOffsetEntries(want.offsets)) {
			return fmt.Errorf("%s: offset index has %v, a scan gives %v", s.path(logSuffix), segment.DecodeOffsetEntries(have), want.offsets)
		}
		have = append(segment.EncodeTimeEntries(files.times), segment.EncodeTimeEntries(x.times)...)
		if !bytes.Equal(have, segment.EncodeTimeEntries(want.times)) {
			return fmt.Errorf("%s: time index has %v (%d in the file), a scan gives %v; segment %d of %d, offsets %v of %v", s.path(logSuffix), segment.DecodeTimeEntries(have), x.nTime, want.times, i+1, len(segments), files.offsets, want.offsets)
		}
		if greatest, err := s.greatestTimestamp(); err != nil || greatest.Timestamp != want.maxTime.Timestamp || greatest.Timestamp >= 0 && greatest != want.maxTime {
			return fmt.Errorf("%s: greatest timestamp %v, a scan gives %v (%v)", s.path(logSuffix), greatest, want.maxTime, err)
		}
	}
	return nil
}

// fileContent returns the content of a file.
func fileContent(t testing.TB, fsys vfs.FS, name string) []byte {
	t.Helper()
	p, err := vfs.ReadFile(fsys, name)
	if err != nil && err != io.EOF {
		t.Fatal(err)
	}
	return p
}

// round does a round of the committer for the logs that have asked.
func (d *Directory) round() {
	d.committer.round.Lock()
	d.committer.doRound()
	d.committer.round.Unlock()
}

// sweepUp lets the remover remove the files that are due.
func (d *Directory) sweepUp() {
	due, _ := d.remover.take()
	d.remover.remove(context.Background(), due)
}

// deletedFiles counts the files of a log's deleted segments that are still to be unlinked.
func deletedFiles(t testing.TB, fsys vfs.FS, l *Log) (n int) {
	t.Helper()
	infos, err := fsys.ReadDir(l.dirPath())
	if err != nil {
		t.Fatal(err)
	}
	for _, info := range infos {
		if strings.HasSuffix(info.Name, deletedSuffix) {
			n++
		}
	}
	return n
}
