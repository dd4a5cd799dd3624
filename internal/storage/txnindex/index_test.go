package txnindex

import (
	"bytes"
	"encoding/hex"
	"errors"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/record"
)

const path = "0.txnindex"

func newIndex(fsys vfs.FS) *Index { return New(fsys, func() string { return path }) }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// history returns n overlapping transactions with markers at the offsets 10, 20 and so on.
func history(rng *rand.Rand, n int) []Entry {
	entries := make([]Entry, n)
	stable := int64(10*n + 1)
	for i := n - 1; i >= 0; i-- {
		last := int64(10 * (i + 1))
		e := Entry{ProducerID: int64(i), First: max(0, last-1-rng.Int64N(1<<rng.IntN(12))), Last: last, Stable: min(stable, last+1)}
		entries[i], stable = e, min(e.Stable, e.First)
	}
	return entries
}

func expectEntries(t *testing.T, rng *rand.Rand, x *Index, entries []Entry) {
	t.Helper()
	for range 50 {
		from := rng.Int64N(int64(10*len(entries) + 20))
		to := from + 1 + rng.Int64N(1<<rng.IntN(12))
		var want []record.AbortedTxn
		for _, e := range entries {
			if e.Last >= from && e.First < to {
				want = append(want, record.AbortedTxn{ProducerID: e.ProducerID, First: e.First})
			}
		}
		if got, _, err := x.Collect(nil, from, to); err != nil || !slices.Equal(got, want) {
			t.Fatalf("offsets %d to %d: %v, %v; want %v", from, to, got, err, want)
		}
		e, found, err := x.Find(from)
		if i := slices.IndexFunc(entries, func(e Entry) bool { return e.Last == from }); err != nil || found != (i >= 0) || found && e != entries[i] {
			t.Fatalf("marker %d: %+v, %v, %v", from, e, found, err)
		}
	}
}

func TestIndexMatchesItsEntries(t *testing.T) {
	for seed := range uint64(20) {
		rng, fsys := rand.New(rand.NewPCG(seed, 1)), vfstest.NewMem()
		entries := history(rng, 1+rng.IntN(8*blockEntries))
		x := newIndex(fsys)
		for _, e := range entries {
			if x.Add(e); rng.IntN(100) == 0 {
				must(t, x.Write(e.Last-rng.Int64N(100)))
			}
		}
		expectEntries(t, rng, x, entries)

		entries = entries[:1+rng.IntN(len(entries))]
		end := entries[len(entries)-1].Last + 1
		x.Truncate(end)
		expectEntries(t, rng, x, entries)

		must(t, x.Write(end))
		digest, err := x.Sync()
		must(t, err)
		if p, err := vfs.ReadFile(fsys, path); err != nil || !bytes.Equal(p, Encode(nil, entries)) {
			t.Fatalf("seed %d: the file has %d bytes for %d entries: %v", seed, len(p), len(entries), err)
		}
		x = newIndex(fsys)
		must(t, x.Load(digest))
		expectEntries(t, rng, x, entries)
	}
}

func TestEveryCorruptByteIsDetected(t *testing.T) {
	entries := history(rand.New(rand.NewPCG(1, 1)), 3)
	for at := range int64(len(entries) * EntrySize) {
		fsys := vfstest.NewMem()
		x := newIndex(fsys)
		x.Replace(slices.Clone(entries), 100)
		must(t, x.Write(100))
		digest, err := x.Sync()
		must(t, err)
		f, err := fsys.OpenReadWrite(path)
		must(t, err)
		_, err = f.WriteAt([]byte{Encode(nil, entries)[at] ^ 1}, at)
		must(t, errors.Join(err, f.Close()))
		if _, _, err := x.Collect(nil, 0, 100); !errors.Is(err, ErrInvalid) || !x.Invalid() {
			t.Errorf("byte %d: Collect returned %v", at, err)
		}
		if err := newIndex(fsys).Load(digest); !errors.Is(err, ErrInvalid) {
			t.Errorf("byte %d: Load returned %v", at, err)
		}
	}
}

func TestEntryLayout(t *testing.T) {
	const want = "0000" + "0000000000000001" + "0000000000000002" + "0000000000000003" + "0000000000000004"
	if got := hex.EncodeToString(Encode(nil, []Entry{{ProducerID: 1, First: 2, Last: 3, Stable: 4}})); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func FuzzDecode(f *testing.F) {
	f.Add(Encode(nil, history(rand.New(rand.NewPCG(1, 1)), 3)))
	f.Fuzz(func(t *testing.T, p []byte) {
		entries, err := Decode(p)
		if again := Encode(nil, entries); !bytes.HasPrefix(p, again) || (err == nil) != (len(again) == len(p)) {
			t.Fatalf("%d entries in %d bytes: %v", len(entries), len(p), err)
		}
	})
}

func FuzzDecodeCheckpoint(f *testing.F) {
	c := Checkpoint{Offset: 900, Digests: map[int64]Digest{0: {2, 0xabc}, 512: {1, 7}}}
	if got, err := DecodeCheckpoint(c.Encode()); err != nil || !reflect.DeepEqual(got, c) {
		f.Fatalf("round trip: %+v, %v", got, err)
	}
	f.Add(c.Encode())
	f.Fuzz(func(t *testing.T, p []byte) {
		if c, err := DecodeCheckpoint(p); err == nil && !bytes.Equal(c.Encode(), p) || err != nil && !errors.Is(err, ErrInvalid) {
			t.Fatalf("%q: %+v, %v", p, c, err)
		}
	})
}

// Kafka reads the whole file after an export.
func TestATruncationSurvivesPowerLoss(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	fsys, entries := vfstest.NewMem(), history(rng, 2)
	must(t, vfs.ReplaceFileDurable(fsys, path, nil))
	x := newIndex(fsys)
	x.Add(entries[0])
	x.Add(entries[1])
	must(t, x.Write(30))
	_, err := x.Sync()
	must(t, err)
	x.Truncate(entries[1].Last)
	for range 20 {
		p, err := vfs.ReadFile(fsys.CrashClone(rng), path)
		if err != nil || len(p) != EntrySize {
			t.Fatalf("the file has %d bytes, want one entry; error %v", len(p), err)
		}
	}
}
