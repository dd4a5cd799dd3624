package datadir

import (
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"reflect"
	"runtime"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
)

const dataDir = "data"

// emptyDir is a data directory without anything in it.
func emptyDir(t *testing.T) *vfstest.Mem {
	t.Helper()
	fsys := vfstest.NewMem()
	if err := fsys.MkdirAll(dataDir); err != nil {
		t.Fatal(err)
	}
	return fsys
}

func TestMetaRoundTrip(t *testing.T) {
	fsys := emptyDir(t)
	if _, err := LoadMeta(fsys, dataDir); !errors.Is(err, ErrNoMeta) {
		t.Errorf("a fresh directory: %v", err)
	}
	if _, err := LoadMeta(fsys, "nowhere"); !errors.Is(err, ErrNoMeta) {
		t.Errorf("no directory: %v", err)
	}
	for _, m := range []*Meta{
		{NodeID: 7, DirectoryID: [16]byte{1, 2, 3}},
		{NodeID: 7, ClusterID: "abc", DirectoryID: [16]byte{255}, InitialVoters: []InitialVoter{{1, [16]byte{4}}, {7, [16]byte{255}}}},
		{NodeID: 7, ClusterID: "abc", Joined: true, Generation: 2},
	} {
		if err := SaveMeta(fsys, dataDir, m); err != nil {
			t.Fatal(err)
		}
		back, err := LoadMeta(fsys, dataDir)
		if err != nil || !reflect.DeepEqual(back, m) {
			t.Errorf("%+v came back as %+v, %v", m, back, err)
		}
	}
	p, err := vfs.ReadFile(fsys, "data/meta.properties")
	if err != nil {
		t.Fatal(err)
	}
	for i := range p {
		bad := append([]byte(nil), p...)
		bad[i] ^= 1
		if err := vfs.ReplaceFile(fsys, "data/meta.properties", bad); err != nil {
			t.Fatal(err)
		}
		if _, err := LoadMeta(fsys, dataDir); !errors.Is(err, ErrIdentity) {
			t.Errorf("byte %d flipped: %v", i, err)
		}
	}
}

// TestFirstGenerationIsNotWritten: only a cluster that was recovered has a line that earlier versions do not know.
func TestFirstGenerationIsNotWritten(t *testing.T) {
	for generation, line := range map[uint64]string{0: "", 1: "", 2: "generation=2\n"} {
		text := string((&Meta{Generation: generation}).encode())
		if strings.Contains(text, "generation") != (line != "") || !strings.Contains(text, line) {
			t.Errorf("generation %d is written as %s", generation, text)
		}
	}
}

func TestMetaOfANewerRelease(t *testing.T) {
	fsys, body := emptyDir(t), []byte("version=4\n")
	err := vfs.ReplaceFileDurable(fsys, MetaPath(dataDir), fmt.Appendf(body, "crc32c=%08x\n", crc32.Checksum(body, castagnoli)))
	if err != nil {
		t.Fatal(err)
	}
	_, err = LoadMeta(fsys, dataDir)
	if !errors.Is(err, ErrIdentity) || !strings.HasSuffix(err.Error(), `unsupported version "4"; run the newer release that wrote it`) {
		t.Errorf("got %v, want advice that keeps the data", err)
	}
}

// TestDataWithoutMeta: a node does not take data whose owner is not known, and says so in one line.
func TestDataWithoutMeta(t *testing.T) {
	fsys := emptyDir(t)
	if err := fsys.Mkdir("data/orders-0"); err != nil {
		t.Fatal(err)
	}
	_, err := LoadMeta(fsys, dataDir)
	if !errors.Is(err, ErrIdentity) || strings.Contains(err.Error(), "\n") {
		t.Fatal(err)
	}
	for _, word := range []string{"data", "orders-0", "meta.properties", "log.dirs", "--data-dir"} {
		if !strings.Contains(err.Error(), word) {
			t.Errorf("%q does not say %q", err, word)
		}
	}
}

// FuzzMeta gives arbitrary bytes, with a right checksum too, for a meta.properties: it is refused, or can be written and read again.
func FuzzMeta(f *testing.F) {
	f.Add((&Meta{}).encode())
	f.Add([]byte("version=1\nnode.id=1\ncluster.id=a\n"))
	f.Fuzz(func(t *testing.T, p []byte) {
		for _, body := range []string{string(p), fmt.Sprintf("%scrc32c=%08x\n", p, crc32.Checksum(p, castagnoli))} {
			if m, err := decodeMeta([]byte(body)); err == nil {
				if _, err := decodeMeta(m.encode()); err != nil {
					t.Errorf("%q: %v", m.encode(), err)
				}
			}
		}
	})
}

func TestLock(t *testing.T) {
	for name, fsys := range map[string]vfs.FS{"memory": emptyDir(t), "os": vfs.OS{}} {
		t.Run(name, func(t *testing.T) {
			dir := dataDir
			if name == "os" {
				dir = t.TempDir()
			}
			lock, err := Lock(fsys, dir)
			if err != nil {
				t.Fatal(err)
			}
			_, err = Lock(fsys, dir)
			if !errors.Is(err, vfs.ErrLocked) || !strings.Contains(err.Error(), fmt.Sprintf("process %d", os.Getpid())) {
				t.Errorf("the second: %v", err)
			}
			if err := lock.Close(); err != nil {
				t.Fatal(err)
			}
			lock, err = Lock(fsys, dir)
			if err != nil {
				t.Fatalf("after it was given back: %v", err)
			}
			_ = lock.Close()
		})
	}
}

func TestCleanShutdownMarker(t *testing.T) {
	fsys := emptyDir(t)
	load := func() string {
		epoch, clean, err := LoadCleanShutdown(fsys, dataDir)
		return fmt.Sprint(epoch, clean, err)
	}
	if s := load(); s != "-1 false <nil>" {
		t.Error(s)
	}
	if err := RemoveCleanShutdown(fsys, dataDir); err != nil {
		t.Error(err)
	}
	if err := WriteCleanShutdown(fsys, dataDir, 17); err != nil {
		t.Fatal(err)
	}
	if s := load(); s != "17 true <nil>" {
		t.Error(s)
	}
	p, err := vfs.ReadFile(fsys, "data/clean-shutdown")
	if err != nil {
		t.Fatal(err)
	}
	p[25] ^= 1
	if err := vfs.ReplaceFile(fsys, "data/clean-shutdown", p); err != nil {
		t.Fatal(err)
	}
	if s := load(); s != "-1 false <nil>" {
		t.Errorf("a damaged marker: %s", s)
	}
	if err := RemoveCleanShutdown(fsys, dataDir); err != nil {
		t.Error(err)
	}
	if s := load(); s != "-1 false <nil>" {
		t.Error(s)
	}
}

func TestBootID(t *testing.T) {
	id := BootID(vfs.OS{})
	if (id != "") != (runtime.GOOS == "linux") || len(id) > 0 && len(id) != 36 {
		t.Errorf("%q", id)
	}
	if id := BootID(vfstest.NewMem()); id != "" {
		t.Errorf("in memory: %q", id)
	}
}

func TestParseLogName(t *testing.T) {
	for name, want := range map[string]string{
		"orders-0": "orders 0", "a.b_c-d-12": "a.b_c-d 12", "orders": "", "orders-": "", "-1": "", "orders-01": "", "orders-x": "",
		"orders-0.0123456789abcdef0123456789abcdef-delete": "",
	} {
		have := ""
		if topic, n, ok := ParseLogName(name); ok {
			have = fmt.Sprint(topic, " ", n)
		}
		if have != want {
			t.Errorf("%s is %q, want %q", name, have, want)
		}
	}
}
