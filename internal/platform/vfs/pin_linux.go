package vfs

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// The system drops the pages of a mapped file like any other of the page cache, and reads one again when it is touched. Go's scheduler does
// not know of that wait: the goroutine keeps its processor, and at the next garbage collection all others wait for it. With a busy disk the
// whole process then stands still for seconds, its heartbeats too. So what a node has mapped is locked in memory, if RLIMIT_MEMLOCK allows it.

// PinProgram locks every page of the program's file from its first use on. Most pages are never used, and take no memory; the limit of
// the system counts them nevertheless.
func PinProgram() error {
	mappings, err := programMappings()
	if err != nil {
		return err
	}
	for _, m := range mappings {
		if _, _, errno := unix.Syscall(unix.SYS_MLOCK2, m.start, m.end-m.start, unix.MLOCK_ONFAULT); errno != 0 {
			return os.NewSyscallError("mlock2", errno)
		}
	}
	return nil
}

type addressRange struct{ start, end uintptr }

// programMappings returns the addresses at which the program's file is mapped.
func programMappings() ([]addressRange, error) {
	program, err := os.Readlink("/proc/self/exe") // unlike os.Executable it names a deleted file as the list of mappings does
	if err != nil {
		return nil, err
	}
	list, err := os.ReadFile("/proc/self/maps")
	if err != nil {
		return nil, err
	}
	var mappings []addressRange
	for line := range strings.Lines(string(list)) {
		if !strings.HasSuffix(line, " "+program+"\n") {
			continue
		}
		var m addressRange
		if _, err := fmt.Sscanf(line, "%x-%x", &m.start, &m.end); err != nil {
			return nil, fmt.Errorf("unexpected line %q in /proc/self/maps: %w", line, err)
		}
		mappings = append(mappings, m)
	}
	if len(mappings) == 0 {
		return nil, fmt.Errorf("/proc/self/maps does not list %s", program)
	}
	return mappings, nil
}

// PinnedFile locks the beginning of a file that grows, as far as the system allows. It has a mapping of its own, so the pages stay in the page
// cache however often others map the file anew. It is for one goroutine at a time; the methods of a nil PinnedFile do nothing.
type PinnedFile struct {
	file   *os.File
	pages  []byte // may reach beyond the end of the file; never read
	locked int    // how many bytes the system was asked for
}

// PinFile locks the first limit bytes of a file. It returns nil if the file cannot be mapped.
func PinFile(path string, limit int) *PinnedFile {
	file, err := os.Open(path)
	if err != nil {
		return nil
	}
	pages, err := unix.Mmap(int(file.Fd()), 0, limit, unix.PROT_READ, unix.MAP_SHARED)
	if err != nil {
		_ = file.Close()
		return nil
	}
	f := &PinnedFile{file: file, pages: pages}
	f.Extend()
	return f
}

// Extend locks what the file has grown by.
func (f *PinnedFile) Extend() {
	if f == nil || f.locked == len(f.pages) {
		return
	}
	info, err := f.file.Stat()
	if err != nil {
		return
	}
	if size := int(min(info.Size(), int64(len(f.pages)))); size > f.locked {
		_ = unix.Mlock(f.pages[f.locked:size]) // the file is as usable without
		f.locked = size
	}
}

// Close unlocks the file.
func (f *PinnedFile) Close() error {
	if f == nil {
		return nil
	}
	return errors.Join(unix.Munmap(f.pages), f.file.Close())
}
