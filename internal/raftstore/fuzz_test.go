package raftstore

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc64"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"

	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/testutil/alloctest"
)

// anyFSM is a state machine that accepts every entry and every snapshot.
type anyFSM struct{}

func (anyFSM) Apply(*raft.Log) any                 { return nil }
func (anyFSM) Snapshot() (raft.FSMSnapshot, error) { return nil, errors.New("no snapshot") }
func (anyFSM) Restore(r io.ReadCloser) error {
	_, err := io.Copy(io.Discard, r)
	return err
}

// startRaft starts and stops a raft on the stores. Raft panics if it cannot read them.
func startRaft(t *testing.T, s *Stores) {
	t.Helper()
	c := raft.DefaultConfig()
	c.LocalID, c.Logger = "1", hclog.NewNullLogger()
	c.HeartbeatTimeout, c.ElectionTimeout, c.LeaderLeaseTimeout = time.Hour, time.Hour, time.Hour // it is to do nothing
	_, transport := raft.NewInmemTransport("node:1/x")
	r, err := raft.NewRaft(c, anyFSM{}, s.Log, s.Stable, s.Snapshots, transport)
	if err != nil {
		t.Fatalf("raft does not start on a store that was opened: %v", err)
	}
	if err := r.Shutdown().Error(); err != nil {
		t.Fatal(err)
	}
}

// checkRefused checks the error of a store that is not opened.
func checkRefused(t *testing.T, err error) {
	t.Helper()
	if !errors.Is(err, ErrDamaged) || !strings.Contains(err.Error(), "Keep a copy of the directory") {
		t.Fatalf("an error that does not say what to do: %v", err)
	}
}

// storedEntry is an entry in a fuzzer's input: its type, term, length of data, and data.
func storedEntry(l *raft.Log) []byte {
	return append([]byte{byte(l.Type), byte(l.Term), byte(len(l.Data))}, l.Data...)
}

// FuzzValues puts arbitrary values into an intact bolt file: a term and a vote with or without a right checksum, entries of any type with a
// right checksum, and other keys and values. Either the store is refused with an error that says what to do, or it opens with exactly the term,
// the vote and the entries of the file, and raft starts on it. The memory that this takes is bounded by a multiple of the size of the values.
func FuzzValues(f *testing.F) {
	term, vote := binary.BigEndian.AppendUint64(nil, 7), append(binary.BigEndian.AppendUint64(nil, 7), "node:1/x"...)
	conf := raft.EncodeConfiguration(raft.Configuration{Servers: []raft.Server{{ID: "1", Address: "node:1/x"}}})
	logs := append(storedEntry(&raft.Log{Type: raft.LogConfiguration, Data: conf}), storedEntry(&raft.Log{Term: 1, Data: []byte("x")})...)
	f.Add(term, vote, true, logs, []byte{})
	f.Add(sealValue(keyCurrentTerm, term), sealValue(keyVote, vote), false, logs, []byte{})
	f.Add([]byte{}, []byte{}, false, append(logs, storedEntry(&raft.Log{Type: raft.LogConfiguration, Data: []byte("none")})...), []byte{})
	f.Add([]byte{}, []byte{}, false, storedEntry(&raft.Log{Type: raft.LogRemovePeerDeprecated}), []byte{})
	f.Add(term, vote, true, logs, append(binary.BigEndian.AppendUint64([]byte{8}, 3), 0, 9, 0x81, 0xa4, 'D', 'a', 't', 'a', 0xc6, 0x7f, 0xff, 0xff, 0xff))
	empty := filepath.Join(f.TempDir(), boltFile)
	if err := create(vfs.OS{}, empty); err != nil {
		f.Fatal(err)
	}
	template, err := os.ReadFile(empty)
	if err != nil {
		f.Fatal(err)
	}
	f.Fuzz(func(t *testing.T, term, vote []byte, framed bool, logs, raw []byte) {
		if len(logs)+len(raw) > 64<<10 {
			return
		}
		dir := t.TempDir()
		path := filepath.Join(dir, boltFile)
		if err := os.WriteFile(path, template, 0o600); err != nil {
			t.Fatal(err)
		}
		if framed {
			term, vote = sealValue(keyCurrentTerm, term), sealValue(keyVote, vote)
		}
		want := putValues(t, path, term, vote, logs)
		putRaw(t, path, raw)
		n := alloctest.Bytes(func() {
			s, err := OpenBolt(Options{FS: vfs.OS{}, Dir: dir, WriteDeadline: time.Minute, HardDeadline: time.Minute})
			if err != nil {
				checkRefused(t, err)
				return
			}
			defer s.Close()
			if len(raw) == 0 {
				checkStored(t, s, term, vote, want)
			}
			startRaft(t, s)
		})
		if most := uint64(4<<20 + 64*(len(term)+len(vote)+len(logs)+len(raw))); n > most {
			t.Errorf("%d bytes allocated, at most %d", n, most)
		}
	})
}

// putValues writes term and vote, unless they are empty, and the entries of logs, which it returns.
func putValues(t *testing.T, path string, term, vote, logs []byte) (all []*raft.Log) {
	t.Helper()
	for len(logs) >= 3 {
		size := min(int(logs[2]), len(logs)-3)
		all = append(all, sealEntry(&raft.Log{Index: uint64(len(all) + 1), Type: raft.LogType(logs[0]), Term: uint64(logs[1]), Data: logs[3 : 3+size]}))
		logs = logs[3+size:]
	}
	o := boltOptions(false)
	o.NoSync = true
	b, err := raftboltdb.New(raftboltdb.Options{Path: path, BoltOptions: o, NoSync: true})
	if err != nil {
		t.Fatal(err)
	}
	if len(term) > 0 {
		err = b.Set([]byte(keyCurrentTerm), term)
	}
	if len(vote) > 0 {
		err = errors.Join(err, b.Set([]byte(keyVote), vote))
	}
	if err = errors.Join(err, b.StoreLogs(all), b.Close()); err != nil {
		t.Fatal(err)
	}
	return all
}

// putRaw puts keys and values among the entries: each a length of the key, the key, two bytes of length of the value, and the value.
func putRaw(t *testing.T, path string, raw []byte) {
	t.Helper()
	if len(raw) == 0 {
		return
	}
	o := boltOptions(false)
	o.NoSync = true
	db, err := bbolt.Open(path, 0o600, o)
	if err != nil {
		t.Fatal(err)
	}
	err = db.Update(func(tx *bbolt.Tx) error {
		for len(raw) > 1 {
			key := raw[1:min(1+max(int(raw[0]%16), 1), len(raw))]
			if raw = raw[1+len(key):]; len(raw) < 2 {
				raw = []byte{0, 0}
			}
			value := raw[2:min(2+int(binary.BigEndian.Uint16(raw)), len(raw))]
			raw = raw[2+len(value):]
			if err := tx.Bucket(bucketLogs).Put(key, value); err != nil {
				return err
			}
		}
		return nil
	})
	if err = errors.Join(err, db.Close()); err != nil {
		t.Fatal(err)
	}
}

// checkStored checks that a store has the given term, vote and entries.
func checkStored(t *testing.T, s *Stores, term, vote []byte, want []*raft.Log) {
	t.Helper()
	if got, err := s.Stable.GetUint64([]byte(keyCurrentTerm)); len(term) > 0 && (err != nil || got != binary.BigEndian.Uint64(term)) {
		t.Fatalf("term %d of %x: %v", got, term, err)
	}
	if got, err := s.Stable.Get([]byte(keyVoteCand)); len(vote) > 0 && (err != nil || !bytes.Equal(got, vote[8:len(vote)-4])) {
		t.Fatalf("vote for %q of %x: %v", got, vote, err)
	}
	for _, w := range want {
		var l raft.Log
		if err := s.Log.GetLog(w.Index, &l); err != nil || l.Type != w.Type || l.Term != w.Term || !bytes.Equal(l.Data, w.Data) {
			t.Fatalf("entry %+v is read as %+v: %v", w, l, err)
		}
	}
}

// FuzzFile damages the bolt file of a store with a hundred entries: it changes bytes, moves pages, or cuts off the end. Either the store is
// refused with an error that says what to do, or it has the same term and vote and no wrong entries, also after more writes. A bolt file has no
// checksum over the references between its pages, so the last entries may be missing.
func FuzzFile(f *testing.F) {
	dir := damageable(f, 90)
	whole, err := os.ReadFile(filepath.Join(dir, boltFile))
	if err != nil {
		f.Fatal(err)
	}
	const page = 4096
	for _, p := range [][]byte{
		{}, {0, 2, 0, 12, 1}, {0, 3, 0, 8, 2}, {1, 4, 0, 5}, {1, 2, 0, 3}, {2, 9}, {3, 4},
	} {
		f.Add(p)
	}
	f.Fuzz(func(t *testing.T, patches []byte) {
		bad := slices.Clone(whole)
		for ; len(patches) > 0; patches = patches[min(5, len(patches)):] {
			patches = append(patches[:len(patches):len(patches)], make([]byte, max(0, 5-len(patches)))...)
			at, to := int(patches[1])*page%len(bad), int(binary.BigEndian.Uint16(patches[2:]))
			switch patches[0] % 4 {
			case 0: // a byte of the page
				bad[at+to%page] ^= patches[4]
			case 1: // a page that was written to another's place
				from := to * page % len(whole)
				copy(bad[at:at+page], whole[from:from+page])
			case 2:
				clear(bad[at : at+page])
			case 3: // the end is missing
				bad = bad[:max(at, page)]
			}
		}
		at := filepath.Join(t.TempDir(), "m")
		if err := os.CopyFS(at, os.DirFS(dir)); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(at, boltFile), bad, 0o600); err != nil {
			t.Fatal(err)
		}
		o := Options{FS: vfs.OS{}, Dir: at, WriteDeadline: time.Minute, HardDeadline: time.Minute}
		s, err := OpenBolt(o)
		if err != nil {
			checkRefused(t, err)
			return
		}
		last := verifyDamageable(t, s)
		if err := s.Log.StoreLogs(entries(last+1, last+5, 3)); err != nil {
			t.Fatal(err)
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
		if s, err = OpenBolt(o); err != nil {
			t.Fatalf("written to and not opened again: %v", err)
		}
		defer s.Close()
		if again := verifyDamageable(t, s); again != last+5 {
			t.Fatalf("the last entry is %d, want %d", again, last+5)
		}
	})
}

// FuzzSnapshots replaces the newest snapshot of a store by an arbitrary meta.json and state.bin, with or without the right checksums; an older
// snapshot is intact. The store opens, because the older snapshot is enough. Every listed snapshot has its own content, raft starts, and new
// snapshots replace only the oldest.
func FuzzSnapshots(f *testing.F) {
	const newest, older = "1-20-2", "1-10-1"
	meta, err := json.Marshal(&snapshotMeta{SnapshotMeta: raft.SnapshotMeta{
		Version: 1, ID: newest, Index: 20, Term: 1, ConfigurationIndex: 1,
		Configuration: raft.Configuration{Servers: []raft.Server{{ID: "1", Address: "node:1/x"}}},
	}})
	if err != nil {
		f.Fatal(err)
	}
	f.Add(meta, []byte("state"), true)
	f.Add(meta, []byte("state"), false)
	f.Add(bytes.Replace(meta, []byte(newest), []byte(older), 1), []byte("state"), true)
	f.Add(bytes.Replace(meta, []byte(newest), nil, 1), []byte("state"), true)
	f.Add(bytes.Replace(meta, []byte(`"Version":1`), []byte(`"Version":0`), 1), []byte("state"), true)
	f.Add([]byte(`{"Version":1,"Size":9223372036854775807}`), []byte{}, false)
	f.Fuzz(func(t *testing.T, meta, state []byte, signed bool) {
		fs := vfstest.NewMem()
		if err := fs.MkdirAll("data"); err != nil {
			t.Fatal(err)
		}
		clock := clock.NewManual(1)
		disk := disk{NewMemory().Open, Options{FS: fs, Dir: "data/m", Clock: clock, WriteDeadline: time.Minute}}
		s := disk.must(t)
		if err := s.Log.StoreLogs(entries(5, 30, 1)); err != nil {
			t.Fatal(err)
		}
		take(t, s, 10, 1, []byte("older"))
		if signed {
			meta = signedMeta(meta, state)
		}
		writeFile(t, fs, filepath.Join("data/m/snapshots", newest, metaFile), meta)
		writeFile(t, fs, filepath.Join("data/m/snapshots", newest, stateFile), state)
		s = disk.reopen(t, s)
		content := map[string]string{newest: string(state), older: "older"}
		checkSnapshots(t, s, content)
		startRaft(t, s)
		for i := range uint64(2) {
			clock.Add(time.Second)
			id := take(t, s, 25+i, 1, fmt.Append(nil, "new", i))
			content[id] = fmt.Sprint("new", i)
			checkSnapshots(t, s, content)
		}
		s = disk.reopen(t, s)
		checkSnapshots(t, s, content)
		startRaft(t, s)
	})
}

// signedMeta gives a meta.json that can be read the length and checksum of its state.
func signedMeta(meta, state []byte) []byte {
	var m snapshotMeta
	if json.Unmarshal(meta, &m) != nil {
		return meta
	}
	m.Size, m.CRC = int64(len(state)), binary.BigEndian.AppendUint64(nil, crc64.Checksum(state, ecma))
	if signed, err := json.Marshal(&m); err == nil {
		return signed
	}
	return meta
}

// checkSnapshots checks that at least one snapshot can be read, and that each readable one has its own content.
func checkSnapshots(t *testing.T, s *Stores, content map[string]string) {
	t.Helper()
	all, err := s.Snapshots.List()
	if err != nil {
		t.Fatal(err)
	}
	read := 0
	for _, m := range all {
		_, r, err := s.Snapshots.Open(m.ID)
		if err != nil {
			continue
		}
		read++
		got, err := io.ReadAll(r)
		if err = errors.Join(err, r.Close()); err != nil || string(got) != content[m.ID] || m.Size != int64(len(got)) {
			t.Fatalf("%+v has %q, want %q: %v", m, got, content[m.ID], err)
		}
	}
	if read == 0 {
		t.Fatalf("no snapshot of %d can be read", len(all))
	}
}

func writeFile(t *testing.T, fs vfs.FS, name string, p []byte) {
	t.Helper()
	err := fs.MkdirAll(filepath.Dir(name))
	if err == nil {
		var f vfs.File
		if f, err = fs.Create(name); err == nil {
			_, err = f.WriteAt(p, 0)
			err = errors.Join(err, f.Close())
		}
	}
	if err != nil {
		t.Fatal(err)
	}
}
