package storage

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
)

// sharing is a file system that treats open files as Windows does, if who opens them lets others rename and remove them: one may be
// neither replaced nor, with the directory that holds it, renamed.
type sharing struct {
	vfs.FS

	mu   sync.Mutex
	open map[*sharedFile]struct{}
}

type sharedFile struct {
	vfs.File
	s    *sharing
	name string // it has now, "" when it has been removed; guarded by s.mu
}

func newSharing() *sharing {
	return &sharing{FS: vfstest.NewMem(), open: map[*sharedFile]struct{}{}}
}

func (f *sharedFile) Close() error {
	f.s.mu.Lock()
	defer f.s.mu.Unlock()
	delete(f.s.open, f)
	return f.File.Close()
}

func (s *sharing) opened(name string, open func(string) (vfs.File, error)) (vfs.File, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f, err := open(name)
	if err != nil {
		return nil, err
	}
	shared := &sharedFile{File: f, s: s, name: name}
	s.open[shared] = struct{}{}
	return shared, nil
}

func (s *sharing) Create(name string) (vfs.File, error) { return s.opened(name, s.FS.Create) }
func (s *sharing) OpenReadWrite(name string) (vfs.File, error) {
	return s.opened(name, s.FS.OpenReadWrite)
}
func (s *sharing) Open(name string) (vfs.File, error) { return s.opened(name, s.FS.Open) }

func (s *sharing) Rename(from, to string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for f := range s.open {
		if f.name == to || strings.HasPrefix(f.name, from+string(filepath.Separator)) {
			return fmt.Errorf("rename %s: %s is being used by another process: %w", from, f.name, syscall.EBUSY)
		}
	}
	if err := s.FS.Rename(from, to); err != nil {
		return err
	}
	for f := range s.open {
		if f.name == from {
			f.name = to
		}
	}
	return nil
}

func (s *sharing) Remove(name string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for f := range s.open {
		if f.name == name {
			f.name = ""
		}
	}
	return s.FS.Remove(name)
}

// TestOpenFilesThatCannotBeReplaced: compaction, retention and the deletion of a log go on beside consumers that are slow to take what
// they have asked for, also where an open file is in the way of more than on Linux.
func TestOpenFilesThatCannotBeReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newCleanableOn(t, newSharing(), LogOptions{}, CleanerOptions{})
		for i := range 20 {
			l.put(fmt.Sprintf("k=%d", i), fmt.Sprintf("m=%d", i))
		}
		ctx, stop := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { l.dir.remover.run(ctx) })
		defer running.Wait()
		defer stop()

		read := func(offset int64) (slice Slice, want string) {
			t.Helper()
			slice, err := l.Read(offset, l.End(), 100, true)
			if err != nil {
				t.Fatal(err)
			}
			p, err := slice.ReadBytes(nil)
			if err != nil {
				t.Fatal(err)
			}
			return slice, string(p)
		}
		intact := func(what string, slice Slice, want string) {
			t.Helper()
			if p, err := slice.ReadBytes(nil); err != nil || string(p) != want {
				t.Errorf("%s: the consumer reads %d bytes of %d: %v", what, len(p), len(want), err)
			}
		}
		before, size := l.Size(), int64(0)
		first, firstWant := read(0)
		l.clean()
		if size = l.Size(); size >= before/2 || l.Uncleanable() {
			t.Fatalf("compaction beside a consumer: %d bytes before, %d after", before, size)
		}
		time.Sleep(time.Hour)
		intact("compaction", first, firstWant)

		second, secondWant := read(l.Start())
		if err := l.dir.Delete(l.Log); err != nil {
			t.Fatalf("deletion beside a consumer: %v", err)
		}
		createLog(t, l.dir, "a", LogOptions{}) // a topic of the name is made again at once
		time.Sleep(time.Hour)
		intact("deletion", second, secondWant)
		first.Release()
		second.Release()
		time.Sleep(time.Hour)
		infos, err := l.dir.fs.ReadDir(dataDir)
		if err != nil {
			t.Fatal(err)
		}
		for _, info := range infos {
			if removedSuffix(info.Name) != "" {
				t.Errorf("%s is left though nobody reads it", info.Name)
			}
		}
	})
}
