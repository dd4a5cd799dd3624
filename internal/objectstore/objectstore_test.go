package objectstore

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
)

// The behavior that all stores share is tested in test/process/stores.

func TestAnUploadSurvivesAPowerLoss(t *testing.T) {
	disk := vfstest.NewMem()
	s, err := Open(Options{URL: "file:///mnt/tier", CreateDir: true}, disk)
	if err != nil {
		t.Fatal(err)
	}
	if err := PutBytes(t.Context(), s, "a/b/c", []byte("content")); err != nil {
		t.Fatal(err)
	}
	for seed := range uint64(50) {
		after := NewDir(disk.CrashClone(rand.New(rand.NewPCG(seed, 0))), "/mnt/tier")
		if got, err := ReadAll(t.Context(), after, "a/b/c", 100); err != nil || string(got) != "content" {
			t.Fatalf("seed %d: got %q, %v", seed, got, err)
		}
	}
}

func TestAHungMountBlocksNoCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfstest.NewFaults(vfstest.NewMem())
		s := NewDir(disk, "/")
		hang := disk.Inject(vfstest.Rule{Stall: true})
		source := []byte("first")
		for range maxFileCalls {
			for _, request := range []func(context.Context) error{
				func(ctx context.Context) error { return PutBytes(ctx, s, "a", source) },
				func(ctx context.Context) error { return ReadAt(ctx, s, "a", source, 0) },
				func(ctx context.Context) error { return s.Delete(ctx, "b") },
			} {
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				if err := request(ctx); !errors.Is(err, context.DeadlineExceeded) {
					t.Errorf("got %v", err)
				}
				cancel()
			}
		}
		if n := hang.Waiting(); n != maxFileCalls {
			t.Errorf("%d calls are blocked, want %d", n, maxFileCalls)
		}
		copy(source, "other")
		hang.Heal()
		synctest.Wait()
		if files, err := disk.ReadDir("/"); err != nil || len(files) > 0 {
			t.Errorf("abandoned uploads of a reused buffer left %v, %v", files, err)
		}
	})
}

func TestListRemovesOnlyAbandonedUploads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfstest.NewMem()
		if err := errors.Join(disk.MkdirAll("/a/b"), vfs.ReplaceFile(disk, "/a/b/"+uploadPrefix+"x", nil)); err != nil {
			t.Fatal(err)
		}
		for _, remains := range []bool{true, false} {
			time.Sleep(abandonedAfter - time.Minute)
			for info, err := range NewDir(disk, "/").List(t.Context(), "") {
				t.Errorf("listed %v, %v", info, err)
			}
			if exists, _ := vfs.Exists(disk, "/a"); exists != remains {
				t.Errorf("the directory exists: %t, want %t", exists, remains)
			}
		}
	})
}

func TestAnUnmountedDirectoryHasNoMissingObjects(t *testing.T) {
	const local = "/dev/sda1 / ext4 rw 0 0\n"
	disk := vfstest.NewMem()
	must(t, errors.Join(disk.MkdirAll("/proc/self"), disk.MkdirAll("/mnt/a share")))
	must(t, vfs.ReplaceFile(disk, "/proc/self/mounts", []byte(local+`nas:/kafka /mnt/a\040share nfs rw 0 0`)))
	s := NewDir(disk, "/mnt/a share")
	must(t, PutBytes(t.Context(), s, "a/b", nil))
	must(t, disk.RemoveAll("/mnt/a share/a"))
	if _, err := s.Get(t.Context(), "a/b", 0, ToEnd); !errors.Is(err, ErrNotFound) {
		t.Errorf("after a deletion: %v", err)
	}

	must(t, vfs.ReplaceFile(disk, "/proc/self/mounts", []byte(local)))
	_, getErr := s.Get(t.Context(), "a/b", 0, ToEnd)
	for i, err := range []error{getErr, listingError(t, s, "a/"), listingError(t, s, ""), PutBytes(t.Context(), s, "a/b", nil)} {
		if !errors.Is(err, ErrNoBucket) || !strings.Contains(err.Error(), "/mnt/a share is no longer mounted") {
			t.Errorf("request %d: %v", i, err)
		}
	}
}

func TestADirectoryThatWasReplacedHasNoMissingObjects(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("Windows has no inode numbers")
	}
	parent := t.TempDir()
	root, share := filepath.Join(parent, "root"), filepath.Join(parent, "share")
	must(t, os.Mkdir(root, 0o700))
	s := NewDir(vfs.OS{}, root)
	must(t, PutBytes(t.Context(), s, "a/b", nil))
	must(t, listingError(t, s, "a/"))

	must(t, errors.Join(os.Rename(root, share), os.MkdirAll(filepath.Join(root, "unrelated"), 0o700)))
	_, getErr := s.Get(t.Context(), "a/b", 0, ToEnd)
	for i, err := range []error{getErr, listingError(t, s, "a/"), PutBytes(t.Context(), s, "a/b", nil)} {
		if !errors.Is(err, ErrNoBucket) || !strings.Contains(err.Error(), "mount it again") {
			t.Errorf("request %d: %v", i, err)
		}
	}

	must(t, errors.Join(os.RemoveAll(root), os.Rename(share, root), os.RemoveAll(filepath.Join(root, "a"))))
	if _, err := s.Get(t.Context(), "a/b", 0, ToEnd); !errors.Is(err, ErrNotFound) {
		t.Errorf("in the emptied directory: %v", err)
	}
	must(t, PutBytes(t.Context(), s, "a/b", nil))
}

func TestWithoutInodeNumbersABareDirectoryHasNoMissingObjects(t *testing.T) {
	disk := vfstest.NewMem()
	must(t, disk.MkdirAll("/share"))
	s := NewDir(disk, "/share")
	must(t, PutBytes(t.Context(), s, "a/b", nil))
	must(t, listingError(t, s, "a/"))

	must(t, errors.Join(disk.Rename("/share", "/away"), disk.MkdirAll("/share")))
	_, getErr := s.Get(t.Context(), "a/b", 0, ToEnd)
	for i, err := range []error{getErr, listingError(t, s, "a/"), PutBytes(t.Context(), s, "a/b", nil)} {
		if !errors.Is(err, ErrNoBucket) || !strings.Contains(err.Error(), "mount it again") {
			t.Errorf("request %d: %v", i, err)
		}
	}

	must(t, errors.Join(disk.RemoveAll("/share"), disk.Rename("/away", "/share"), s.Delete(t.Context(), "a/b")))
	if _, err := s.Get(t.Context(), "a/b", 0, ToEnd); !errors.Is(err, ErrNotFound) {
		t.Errorf("after the node's own deletion of the last object: %v", err)
	}
}

func TestADeletionKeepsALinkToADirectory(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("symbolic links need a privilege")
	}
	root := t.TempDir()
	must(t, os.Symlink(t.TempDir(), filepath.Join(root, "linked")))
	s := NewDir(vfs.OS{}, root)
	must(t, PutBytes(t.Context(), s, "linked/kept/a", nil))
	must(t, PutBytes(t.Context(), s, "linked/deleted/a", nil))
	must(t, s.Delete(t.Context(), "linked/deleted/a"))
	if _, err := ReadAll(t.Context(), s, "linked/kept/a", 1); err != nil {
		t.Errorf("another object below the link: %v", err)
	}
	if _, err := os.Stat(filepath.Join(root, "linked", "deleted")); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the empty directory: %v", err)
	}
}

func listingError(t *testing.T, s Store, prefix string) (err error) {
	for _, err = range s.List(t.Context(), prefix) {
	}
	return err
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestErrorsAreShortLinesWithoutSecrets(t *testing.T) {
	c := &checked{location: "s3://b", secrets: []string{"top/secret", ""}}
	err := c.wrap("get", "k", fmt.Errorf("%w\ntop/secret top%%2Fsecret %s", ErrDenied, strings.Repeat("x", 1e5)))
	if text := err.Error(); !errors.Is(err, ErrDenied) || len(text) > 2*maxCause || !strings.HasPrefix(text, "get s3://b/k: the store denied access *** *** x") {
		t.Errorf("got %.200s", text)
	}
}

var urls = map[string]string{ // to the canonical form, or "" if invalid
	"s3://bucket": "s3://bucket", "S3://bucket/a/b/": "s3://bucket/a/b", "gs://b/": "gs://b", "azure://c/p": "azure://c/p",
	"file:///mnt//a b/": "file:///mnt/a%20b", "file:/mnt": "file:///mnt", "file:///C:/tier": "file:///C:/tier",
	"": "", "/mnt": "", "file://mnt/tier": "", "file:///": "", "s3://": "", "s3://host:9000/b": "", "s3://b/../a": "",
	"s3://id:key@b": "", "azure://c?sig=x": "", "https://b": "",
}

func TestParseURL(t *testing.T) {
	for text, want := range urls {
		if got := (Options{URL: text}).Location(); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}

func FuzzParseURL(f *testing.F) {
	for text := range urls {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if u, err := ParseURL(text); err == nil {
			if again, err := ParseURL(u.String()); again != u {
				t.Errorf("%#v became %#v, %v", u, again, err)
			}
		}
	})
}
