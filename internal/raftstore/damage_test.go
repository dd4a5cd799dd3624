package raftstore

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"iter"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// damageable makes a store with a number of entries, a term, a vote and a snapshot, and returns its
// directory.
func damageable(t testing.TB, last uint64) string {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "m")
	s, err := OpenBolt(Options{FS: vfs.OS{}, Dir: dir, WriteDeadline: time.Minute, HardDeadline: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	c := raft.Configuration{Servers: []raft.Server{{Suffrage: raft.Voter, ID: "1", Address: "node:1/x"}}}
	first := &raft.Log{Index: 1, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(c)}
	all := append([]*raft.Log{first}, entries(2, last, 3)...)
	if err := s.Log.StoreLogs(all); err != nil {
		t.Fatal(err)
	}
	for _, err := range []error{
		s.Stable.SetUint64([]byte(keyCurrentTerm), 3),
		s.Stable.SetUint64([]byte(keyVoteTerm), 3),
		s.Stable.Set([]byte(keyVoteCand), []byte("node:1/x")),
	} {
		if err != nil {
			t.Fatal(err)
		}
	}
	take(t, s, last*2/3, 3, []byte("state"))
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	return dir
}

// Damage to a file either leads to an error that says what to do, or does not change the content. It
// never leads to a panic, nor to another log, term or vote.
func TestDamagedFileIsRefused(t *testing.T) {
	if raceEnabled {
		t.Skip("the race detector's shadow memory and faults in a mapping do not go together")
	}
	dir := damageable(t, 300)
	whole, err := os.ReadFile(filepath.Join(dir, boltFile))
	if err != nil {
		t.Fatal(err)
	}
	rounds := 200
	if testing.Short() {
		rounds = 40
	}
	refused := 0
	for seed := range uint64(rounds) {
		rng := rand.New(rand.NewPCG(seed, 1))
		bad := damage(rng, whole)
		at := filepath.Join(t.TempDir(), "m")
		if err := os.MkdirAll(at, 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(at, boltFile), bad, 0o600); err != nil {
			t.Fatal(err)
		}
		s, err := OpenBolt(Options{FS: vfs.OS{}, Dir: at, WriteDeadline: time.Minute, HardDeadline: time.Minute})
		if err != nil {
			refused++
			checkRefused(t, err)
			continue
		}
		if last := verifyDamageable(t, s); last != 300 {
			t.Errorf("seed %d: the last entry is %d", seed, last)
		}
		if err := s.Close(); err != nil {
			t.Errorf("seed %d: %v", seed, err)
		}
	}
	if refused < rounds/4 {
		t.Errorf("only %d of %d damaged files were refused: the damage does not hit", refused, rounds)
	}
}

// verifyDamageable checks that a store has what damageable has put there, and returns the index of its last entry.
func verifyDamageable(t *testing.T, s *Stores) (last uint64) {
	t.Helper()
	term, err := s.Stable.GetUint64([]byte(keyCurrentTerm))
	cand, err2 := s.Stable.Get([]byte(keyVoteCand))
	if err != nil || err2 != nil || term != 3 || string(cand) != "node:1/x" {
		t.Errorf("term %d, %v; vote %q, %v", term, err, cand, err2)
	}
	first, err := s.Log.FirstIndex()
	if err != nil {
		t.Fatal(err)
	}
	if last, err = s.Log.LastIndex(); err != nil {
		t.Fatal(err)
	}
	for i := max(first, 2); i <= last; i++ {
		var l raft.Log
		if err := s.Log.GetLog(i, &l); err != nil || l.Term != 3 || string(l.Data) != string(entry(i, 3).Data) {
			t.Fatalf("entry %d: %+v, %v", i, l, err)
		}
	}
	return last
}

// A flipped bit in the header of a page, or in its first or last element, never hides an entry, never causes a panic that cannot be
// recovered, and never lets bolt overwrite pages in use. The file is refused, or works as before.
func TestDamagedPageHeaders(t *testing.T) {
	dir := damageable(t, 90)
	whole, err := os.ReadFile(filepath.Join(dir, boltFile))
	if err != nil {
		t.Fatal(err)
	}
	o := Options{FS: vfs.OS{}, Dir: filepath.Join(t.TempDir(), "m"), WriteDeadline: time.Minute, HardDeadline: time.Minute}
	if err := os.CopyFS(o.Dir, os.DirFS(dir)); err != nil {
		t.Fatal(err)
	}
	refused := 0
	for at := 0; at < len(whole); at += 4096 {
		elements := int(binary.NativeEndian.Uint16(whole[at+10:]))
		places := slices.Collect(numbers(0, pageHeader+elementBytes))
		if elements > 1 {
			last := pageHeader + (elements-1)*elementBytes
			places = slices.AppendSeq(places, numbers(last, last+elementBytes))
		}
		for _, i := range places {
			if whole[at+8] == pageBranch && i >= pageHeader && (i-pageHeader)%elementBytes >= 8 {
				continue // the number of the page that it refers to, which no checksum covers
			}
			bad := slices.Clone(whole)
			bad[at+i] ^= 1 << (i % 8)
			overwrite(t, filepath.Join(o.Dir, boltFile), bad)
			s, err := OpenBolt(o)
			if err != nil {
				checkRefused(t, err)
				refused++
				continue
			}
			if last := verifyDamageable(t, s); last != 90 {
				t.Errorf("byte %d of page %d: the last entry is %d", i, at/4096, last)
			}
			if err := s.Close(); err != nil {
				t.Fatal(err)
			}
			if i == 0 {
				break // the page is free, so its number has no effect
			}
		}
	}
	if refused < 100 {
		t.Errorf("only %d damaged files were refused: the damage does not hit", refused)
	}
}

// A value whose key is damaged does not count as missing: a vote would be forgotten.
func TestDamagedKeyIsRefused(t *testing.T) {
	for _, key := range []string{keyVote, keyCurrentTerm} {
		dir := damageable(t, 9)
		path := filepath.Join(dir, boltFile)
		whole, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, bytes.ReplaceAll(whole, []byte(key), append([]byte(key[:1]+"\x00"), key[2:]...)), 0o600); err != nil {
			t.Fatal(err)
		}
		_, err = OpenBolt(Options{FS: vfs.OS{}, Dir: dir, WriteDeadline: time.Minute})
		checkRefused(t, err)
	}
}

func numbers(from, to int) iter.Seq[int] {
	return func(yield func(int) bool) {
		for i := from; i < to && yield(i); i++ {
		}
	}
}

// overwrite writes over a file of the same length. Some file systems flush one that is cut to nothing first.
func overwrite(t *testing.T, name string, p []byte) {
	t.Helper()
	f, err := os.OpenFile(name, os.O_WRONLY, 0)
	if err == nil {
		_, err = f.WriteAt(p, 0)
		err = errors.Join(err, f.Close())
	}
	if err != nil {
		t.Fatal(err)
	}
}

// A flipped bit anywhere in a snapshot's meta.json makes it unusable, or changes nothing.
func TestDamagedMeta(t *testing.T) {
	dir := damageable(t, 9)
	read := func() []*snapshotMeta {
		all, err := list(vfs.OS{}, filepath.Join(dir, snapshotsDir), func(string, error) {})
		if err != nil {
			t.Fatal(err)
		}
		return all
	}
	want := read()
	path := filepath.Join(dir, snapshotsDir, want[0].ID, metaFile)
	whole, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for i := range whole {
		for bit := range 8 {
			bad := slices.Clone(whole)
			bad[i] ^= 1 << bit
			overwrite(t, path, bad)
			if got := read(); len(got) > 0 && !reflect.DeepEqual(got, want) {
				t.Errorf("%s is read as %+v", bad, got[0])
			}
		}
	}
}

// damage returns a copy of a file with a flipped bit, a page of garbage or of
// another page, or a missing end.
func damage(rng *rand.Rand, whole []byte) []byte {
	p := append([]byte{}, whole...)
	page := func() []byte {
		k := rng.IntN(len(p)/4096) * 4096
		return p[k : k+4096]
	}
	switch rng.IntN(5) {
	case 0:
		p[rng.IntN(len(p))] ^= 1 << rng.IntN(8)
	case 1:
		b := page()
		for i := range b {
			b[i] = byte(rng.Uint32())
		}
	case 2:
		clear(page())
	case 3:
		copy(page(), page())
	case 4:
		p = p[:rng.IntN(len(p))]
	}
	return p
}

// An entry that is damaged while the store is open ends the store before raft sees the entry.
func TestDamagedEntryIsTheEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, s, e := watched(t)
		defer s.Close()
		if err := s.Log.StoreLogs(entries(1, 3, 1)); err != nil {
			t.Fatal(err)
		}
		m.Damage(2)
		if err := s.Log.GetLog(2, &raft.Log{}); !errors.Is(err, ErrDamaged) {
			t.Errorf("got %v", err)
		}
		if got := e.String(); got != "fail" || !errors.Is(e.cause(), ErrDamaged) {
			t.Errorf("told %q, %v", got, e.cause())
		}
	})
}

// A log that begins after the newest readable snapshot is refused: raft would panic.
func TestMissingSnapshotIsRefused(t *testing.T) {
	kinds(t, func(t *testing.T, d disk) {
		s := d.must(t)
		if err := s.Log.StoreLogs(entries(1, 300, 1)); err != nil {
			t.Fatal(err)
		}
		id := take(t, s, 200, 1, []byte("state"))
		if err := s.Log.DeleteRange(1, 150); err != nil {
			t.Fatal(err)
		}
		s = d.reopen(t, s)
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
		f, err := d.o.FS.OpenReadWrite(filepath.Join(d.o.Dir, snapshotsDir, id, stateFile))
		if err != nil {
			t.Fatal(err)
		}
		f.WriteAt([]byte("X"), 2)
		f.Close()
		if _, err := d.open(d.o); !errors.Is(err, ErrDamaged) {
			t.Errorf("opened with entries from 151 on and no readable snapshot: %v", err)
		}
	})
}

func TestReader(t *testing.T) {
	dir := damageable(t, 300)
	r, err := OpenReader(vfs.OS{}, dir)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	if r.Term != 3 || r.Vote != 3 || r.Candidate != "node:1/x" || r.First != 1 || r.Last != 300 {
		t.Errorf("got %+v", r)
	}
	next := uint64(1)
	for e, err := range r.Entries(0) {
		if err != nil || e.Index != next {
			t.Fatalf("entry %d: %+v, %v", next, e, err)
		}
		switch {
		case next == 1 && (e.Type != "configuration" || len(e.Servers) != 1 || e.Servers[0].Suffrage != "Voter"):
			t.Errorf("entry 1: %+v", e)
		case next > 1 && (e.Type != "command" || string(e.Data) != string(entry(next, 3).Data)):
			t.Errorf("entry %d: %+v", next, e)
		}
		next++
	}
	if next != 301 {
		t.Errorf("ended before %d", next)
	}
	for e := range r.Entries(299) {
		if e.Index != 299 {
			t.Errorf("from 299: %d", e.Index)
		}
		break
	}
	all, err := r.Snapshots()
	if err != nil || len(all) != 1 || all[0].Index != 200 || len(all[0].Servers) != 1 {
		t.Fatalf("snapshots: %+v, %v", all, err)
	}
	_, c, err := r.OpenSnapshot(all[0].ID)
	if err != nil {
		t.Fatal(err)
	}
	got, _ := io.ReadAll(c)
	c.Close()
	if string(got) != "state" {
		t.Errorf("snapshot: %q", got)
	}
	if _, err := OpenReader(vfs.OS{}, t.TempDir()); err == nil || !strings.Contains(err.Error(), "no raft.db in") {
		t.Errorf("no store: %v", err)
	}
}

// The reader shows no wrong content of a damaged file, and goes on after a damaged entry.
func TestReaderOnDamage(t *testing.T) {
	if raceEnabled {
		t.Skip("the race detector's shadow memory and faults in a mapping do not go together")
	}
	dir := damageable(t, 300)
	whole, err := os.ReadFile(filepath.Join(dir, boltFile))
	if err != nil {
		t.Fatal(err)
	}
	for seed := range uint64(100) {
		bad := damage(rand.New(rand.NewPCG(seed, 2)), whole)
		if err := os.WriteFile(filepath.Join(dir, boltFile), bad, 0o600); err != nil {
			t.Fatal(err)
		}
		r, err := OpenReader(vfs.OS{}, dir)
		if err != nil {
			continue
		}
		for e, err := range r.Entries(2) {
			if err == nil && (e.Term != 3 || string(e.Data) != string(entry(e.Index, 3).Data)) {
				t.Errorf("seed %d: %+v", seed, e)
			}
		}
		r.Close()
	}
}

// A file that bolt has written is never refused, whatever was stored and deleted.
func TestWholeFilesAreOpened(t *testing.T) {
	o := Options{FS: vfs.OS{}, Dir: filepath.Join(t.TempDir(), "m"), WriteDeadline: time.Minute, HardDeadline: time.Minute}
	rng := rand.New(rand.NewPCG(1, 3))
	first, last := uint64(1), uint64(0)
	rounds := 30
	if testing.Short() {
		rounds = 5
	}
	for round := range rounds {
		s, err := OpenBolt(o)
		if err != nil {
			t.Fatalf("round %d, entries %d to %d: %v", round, first, last, err)
		}
		for range rng.IntN(6) {
			switch rng.IntN(5) {
			case 0: // a conflict
				if last >= first {
					from := first + uint64(rng.Int64N(int64(last-first+1)))
					err = s.Log.DeleteRange(from, last)
					last = from - 1
				}
			case 1: // a snapshot
				if last >= first {
					to := first + uint64(rng.Int64N(int64(last-first+1)))
					take(t, s, to, 1, nil)
					err = s.Log.DeleteRange(first, to)
					first = to + 1
				}
			case 2:
				err = s.Stable.SetUint64([]byte(keyCurrentTerm), rng.Uint64())
			default:
				batch := make([]*raft.Log, 1+rng.IntN(200))
				for i := range batch {
					last++
					batch[i] = &raft.Log{Index: last, Term: 1, Data: make([]byte, rng.IntN(1<<(1+rng.IntN(15))))}
				}
				err = s.Log.StoreLogs(batch)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
	}
}
