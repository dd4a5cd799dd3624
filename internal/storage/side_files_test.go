package storage

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
)

// FuzzSideFiles gives arbitrary bytes to all that reads the small files beside the segments, as they stand and, where a file has a
// checksum, behind a right one: nothing panics, and what is read is the same when it is written and read again.
func FuzzSideFiles(f *testing.F) {
	f.Add([]byte("0\n1\n0 0\n"))
	f.Add(encodePartitionMetadata([16]byte{1, 2, 3}))
	f.Add((&checkpoint{}).encode(nil))
	f.Fuzz(func(t *testing.T, p []byte) {
		if epochs, err := decodeEpochs(p); err == nil {
			if again, err := decodeEpochs(encodeEpochs(epochs)); err != nil || fmt.Sprint(again) != fmt.Sprint(epochs) {
				t.Errorf("epochs %v, then %v: %v", epochs, again, err)
			}
		}
		if id, err := decodePartitionMetadata(p); err == nil {
			if again, err := decodePartitionMetadata(encodePartitionMetadata(id)); err != nil || again != id {
				t.Errorf("topic id %x, then %x: %v", id, again, err)
			}
		}
		if points, err := decodeOffsets(p); err == nil {
			if again, err := decodeOffsets(encodeOffsets(points)); err != nil || !maps.Equal(again, points) {
				t.Errorf("clean points %v, then %v: %v", points, again, err)
			}
		}
		for _, body := range []string{string(p), fmt.Sprintf("%scrc32c %08x\n", p, crc32.Checksum(p, castagnoli))} {
			c, err := decodeCheckpoint([]byte(body))
			if err != nil {
				continue
			}
			if again, err := decodeCheckpoint(c.encode(slices.Sorted(maps.Keys(c.entries)))); err != nil || !reflect.DeepEqual(again, c) {
				t.Errorf("recovery points %+v, then %+v: %v", c, again, err)
			}
		}
	})
}

// FuzzRecoveryPoint opens a log of some segments with a recovery point that says anything about it, after a stop of either kind, and with producer
// snapshots of any content, all with right checksums. The log is there; what can be read of it are batches that were written, in their order;
// and what it takes then is there at the next start.
func FuzzRecoveryPoint(f *testing.F) {
	written := vfstest.NewMem()
	d := memDirectory(f, written)
	l := createLog(f, d, "orders", LogOptions{SegmentBytes: 400})
	for i := range 9 {
		mustAppend(f, l, int32(i/4), makeBatch(batchSpec{records: 2, valueSize: 60, timestamp: int64(i), pid: 1 + int64(i%2), seq: int32(i / 2 * 2), fill: uint64(i)}))
		mustFlush(f, d)
	}
	if err := d.Close(context.Background()); err != nil {
		f.Fatal(err)
	}
	all, err := readAll(memDirectory(f, written.CrashClone(rand.New(rand.NewPCG(1, 1)))).Log("orders", 0), 0)
	if err != nil || len(all) != 9 {
		f.Fatal(len(all), err)
	}
	whole, err := loadCheckpoint(written, dataDir)
	if err != nil {
		f.Fatal(err)
	}
	e := whole.entries["orders-0"]
	f.Add(e.start, e.point.offset, e.point.base, e.point.pos, int64(e.nOffset), int64(e.nTime), e.producers, e.max, e.maxAt, byte(1), []byte{})
	f.Add(e.start, e.point.offset, e.point.base, e.point.pos, int64(e.nOffset), int64(e.nTime), e.producers, e.max, e.maxAt, byte(3), []byte{0, 0, 0, 0})
	f.Add(int64(4), int64(4), int64(4), int64(0), int64(0), int64(0), int64(4), int64(-1), int64(-1), byte(2), []byte{0, 0, 0, 1})
	f.Fuzz(func(t *testing.T, start, offset, base, pos, nOffset, nTime, producers, maxTime, maxAt int64, how byte, snapshot []byte) {
		fsys := written.CrashClone(rand.New(rand.NewPCG(1, 1)))
		c := &checkpoint{boot: "one", entries: map[string]checkpointEntry{"orders-0": {
			id: e.id, start: start, point: point{offset: offset, base: base, pos: pos}, nOffset: int(nOffset), nTime: int(nTime),
			producers: producers, snapshot: how&2 != 0, max: maxTime, maxAt: maxAt, failed: how&4 != 0, corrupt: how&8 != 0,
		}}}
		if err := vfs.ReplaceFile(fsys, dataDir+"/"+checkpointName, c.encode([]string{"orders-0"})); err != nil {
			t.Fatal(err)
		}
		if len(snapshot) > 0 {
			p := binary.BigEndian.AppendUint32([]byte{0, 1}, crc32.Checksum(snapshot, castagnoli))
			for _, b := range all {
				if err := vfs.ReplaceFile(fsys, at(b.BaseOffset(), snapshotSuffix), append(p, snapshot...)); err != nil {
					t.Fatal(err)
				}
			}
		}
		how2 := func(o *DirectoryOptions) { o.Clean, o.BootID = how&1 != 0, []string{"one", "two"}[how>>4&1] }
		d := memDirectory(t, fsys, how2)
		l := d.Log("orders", 0)
		if l == nil {
			t.Fatal("the log is gone")
		}
		have, _ := readAll(l, l.Start())
		for i, b := range have {
			j := int(b.BaseOffset() / 2)
			if j >= len(all) || !bytes.Equal(b, all[j]) || i > 0 && have[i-1].LastOffset() >= b.BaseOffset() {
				t.Fatalf("batch %d at offset %d was not written", i, b.BaseOffset())
			}
		}
		if l.Err() != nil {
			return
		}
		next := makeBatch(batchSpec{records: 1, valueSize: 9})
		in := []Append{{Batch: next}}
		if err := l.Append(9, in); err != nil || in[0].Err != nil {
			return
		}
		mustFlush(t, d)
		if err := d.Close(context.Background()); err != nil {
			t.Fatal(err)
		}
		l = memDirectory(t, fsys, how2).Log("orders", 0)
		got, err := readAll(l, in[0].BaseOffset)
		if misplaced := 2*pos != (offset-base)*int64(len(all[0])); misplaced && errors.Is(err, ErrCorrupt) {
			return // recovery trusts a point with a valid checksum, so only a read notices that it contradicts the segment
		}
		if err != nil || len(got) != 1 || !bytes.Equal(got[0], next) {
			t.Fatalf("what was written at offset %d is %d batches: %v, %v", in[0].BaseOffset, len(got), err, l.Err())
		}
	})
}
