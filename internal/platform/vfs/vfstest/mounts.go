package vfstest

import (
	"cmp"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// Mounts is a file system with other file systems mounted on its directories. Files that are open keep working
// after Unmount, as after "umount -l".
type Mounts struct {
	root vfs.FS

	mu      sync.Mutex
	points  map[string]mount
	devices uint64
}

type mount struct {
	fs     vfs.FS
	device uint64
}

var _ vfs.FS = (*Mounts)(nil)

// NewMounts returns root without any mounts.
func NewMounts(root vfs.FS) *Mounts { return &Mounts{root: root, points: map[string]mount{}} }

// Mount makes the root directory of fs appear at an absolute path.
func (m *Mounts) Mount(path string, fs vfs.FS) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.devices++
	m.points[filepath.Clean(path)] = mount{fs, m.devices}
}

// Unmount makes a path refer to the root file system again.
func (m *Mounts) Unmount(path string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.points, filepath.Clean(path))
}

// resolve returns the file system of a name, the name in it, and its device number, which is 0 for the root.
func (m *Mounts) resolve(name string) (fs vfs.FS, inner string, device uint64) {
	const separator = string(filepath.Separator)
	m.mu.Lock()
	defer m.mu.Unlock()
	fs, inner = m.root, name
	clean, longest := filepath.Clean(name), 0
	for path, at := range m.points {
		rest, ok := strings.CutPrefix(clean, path)
		if ok && len(path) > longest && (rest == "" || strings.HasPrefix(rest, separator)) {
			fs, inner, device, longest = at.fs, cmp.Or(rest, separator), at.device, len(path)
		}
	}
	return fs, inner, device
}

// Stat implements vfs.FS.
func (m *Mounts) Stat(name string) (vfs.FileInfo, error) {
	fs, inner, device := m.resolve(name)
	info, err := fs.Stat(inner)
	info.ID.Device += device
	return info, err
}

// Rename implements vfs.FS.
func (m *Mounts) Rename(oldname, newname string) error {
	return m.within("rename", oldname, newname, vfs.FS.Rename)
}

// Link implements vfs.FS.
func (m *Mounts) Link(oldname, newname string) error {
	return m.within("link", oldname, newname, vfs.FS.Link)
}

// within runs a call whose two names must be on one file system.
func (m *Mounts) within(op, oldname, newname string, call func(vfs.FS, string, string) error) error {
	fs, from, device := m.resolve(oldname)
	_, to, other := m.resolve(newname)
	if device != other {
		return &os.LinkError{Op: op, Old: oldname, New: newname, Err: syscall.EXDEV}
	}
	return call(fs, from, to)
}

// Create implements vfs.FS.
func (m *Mounts) Create(name string) (vfs.File, error) {
	fs, inner, _ := m.resolve(name)
	return fs.Create(inner)
}

// OpenReadWrite implements vfs.FS.
func (m *Mounts) OpenReadWrite(name string) (vfs.File, error) {
	fs, inner, _ := m.resolve(name)
	return fs.OpenReadWrite(inner)
}

// Open implements vfs.FS.
func (m *Mounts) Open(name string) (vfs.File, error) {
	fs, inner, _ := m.resolve(name)
	return fs.Open(inner)
}

// Mkdir implements vfs.FS.
func (m *Mounts) Mkdir(name string) error {
	fs, inner, _ := m.resolve(name)
	return fs.Mkdir(inner)
}

// MkdirAll implements vfs.FS.
func (m *Mounts) MkdirAll(name string) error {
	fs, inner, _ := m.resolve(name)
	return fs.MkdirAll(inner)
}

// Remove implements vfs.FS.
func (m *Mounts) Remove(name string) error {
	fs, inner, _ := m.resolve(name)
	return fs.Remove(inner)
}

// RemoveAll implements vfs.FS.
func (m *Mounts) RemoveAll(name string) error {
	fs, inner, _ := m.resolve(name)
	return fs.RemoveAll(inner)
}

// Protect implements vfs.FS.
func (m *Mounts) Protect(name string) error {
	fs, inner, _ := m.resolve(name)
	return fs.Protect(inner)
}

// SetModTime implements vfs.FS.
func (m *Mounts) SetModTime(name string, t time.Time) error {
	fs, inner, _ := m.resolve(name)
	return fs.SetModTime(inner, t)
}

// ReadDir implements vfs.FS.
func (m *Mounts) ReadDir(name string) ([]vfs.FileInfo, error) {
	fs, inner, _ := m.resolve(name)
	return fs.ReadDir(inner)
}

// SyncDir implements vfs.FS.
func (m *Mounts) SyncDir(name string) error {
	fs, inner, _ := m.resolve(name)
	return fs.SyncDir(inner)
}

// Volume implements vfs.FS.
func (m *Mounts) Volume(name string) (vfs.Volume, error) {
	fs, inner, _ := m.resolve(name)
	return fs.Volume(inner)
}

// Lock implements vfs.FS.
func (m *Mounts) Lock(name string) (io.Closer, error) {
	fs, inner, _ := m.resolve(name)
	return fs.Lock(inner)
}

// Usage implements vfs.FS.
func (m *Mounts) Usage(name string) (total, free uint64, err error) {
	fs, inner, _ := m.resolve(name)
	return fs.Usage(inner)
}

// Inodes implements vfs.FS.
func (m *Mounts) Inodes(name string) (total, free uint64, err error) {
	fs, inner, _ := m.resolve(name)
	return fs.Inodes(inner)
}
