package vfs

import (
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"
)

func TestThePinnedProgramCannotBeDropped(t *testing.T) {
	page := reflect.ValueOf(PinProgram).Pointer() &^ uintptr(os.Getpagesize()-1)
	// Linux refuses this advice for locked pages.
	mayDrop := func() bool {
		_, _, errno := unix.Syscall(unix.SYS_MADVISE, page, 1, unix.MADV_COLD)
		return errno == 0
	}
	if err := unix.Munlockall(); err != nil || !mayDrop() {
		t.Skipf("this system does not tell whether a page is locked: %v", err)
	}
	switch err := PinProgram(); {
	case errors.Is(err, unix.ENOMEM), errors.Is(err, unix.EPERM):
		t.Skipf("this user may not lock so much: %v", err)
	case err != nil:
		t.Fatal(err)
	}
	if mayDrop() {
		t.Error("the code of the program may be dropped")
	}
}

func TestAPinnedFileStaysInThePageCache(t *testing.T) {
	page := os.Getpagesize()
	file, err := os.Create(filepath.Join(t.TempDir(), "file"))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	grow := func() {
		if _, err := file.Write(make([]byte, page)); err != nil {
			t.Fatal(err)
		}
	}
	grow()
	if pagesThatStay(t, file) != 0 {
		t.Skip("this file system keeps all pages in memory")
	}

	f := PinFile(file.Name(), 3*page)
	for pages := 1; pages <= 3; pages++ {
		if got := pagesThatStay(t, file); got < pages {
			t.Errorf("%d of %d pages stay", got, pages)
		}
		grow()
		f.Extend()
	}
	if f.locked != 3*page {
		t.Errorf("%d bytes are locked with a limit of %d", f.locked, 3*page)
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
}

func TestAPinnedFileThatIsNotThere(t *testing.T) {
	f := PinFile(filepath.Join(t.TempDir(), "file"), 1<<20)
	f.Extend()
	if err := f.Close(); err != nil {
		t.Error(err)
	}
}

// pagesThatStay asks the system to drop a file from the page cache, and returns how many of its pages are still there.
func pagesThatStay(t *testing.T, file *os.File) (n int) {
	t.Helper()
	info, err := file.Stat()
	if err = errors.Join(err, file.Sync(), unix.Fadvise(int(file.Fd()), 0, 0, unix.FADV_DONTNEED)); err != nil {
		t.Fatal(err)
	}
	pages, err := unix.Mmap(int(file.Fd()), 0, int(info.Size()), unix.PROT_READ, unix.MAP_SHARED)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Munmap(pages)
	present := make([]byte, len(pages)/os.Getpagesize())
	if _, _, errno := unix.Syscall(unix.SYS_MINCORE, uintptr(unsafe.Pointer(&pages[0])), uintptr(len(pages)), uintptr(unsafe.Pointer(&present[0]))); errno != 0 {
		t.Fatal(errno)
	}
	for _, p := range present {
		n += int(p & 1)
	}
	return n
}
