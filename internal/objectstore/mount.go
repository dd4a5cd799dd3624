package objectstore

import (
	"fmt"
	"path"
	"path/filepath"
	"strings"
	"sync/atomic"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// mount detects that the file system of a directory has been unmounted. The mount point remains as an empty directory
// on the local disk, in which all objects would seem lost. Only Linux has the table of mounts, and that
// does not reveal symbolic links. So mount also notices if another directory, without the objects, has taken the path.
type mount struct {
	fs      vfs.FS
	dir     string
	deepest atomic.Pointer[string] // of the mount points that have contained dir
	seen    atomic.Pointer[sighting]
}

// sighting identifies the directory at the last listing that found an object.
type sighting struct {
	dir   vfs.FileID
	entry string // the first element of that object's key
}

// unescapeMount reverses the escapes of the mount table.
var unescapeMount = strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)

func newMount(fsys vfs.FS, dir string) *mount {
	m := &mount{fs: fsys, dir: dir}
	m.deepest.Store(new(m.current()))
	return m
}

// MountPoint returns the mount point that contains the directory of a file URL, or "" if there is none or it is unknown.
func MountPoint(fsys vfs.FS, location string) string {
	u, err := ParseURL(location)
	if err != nil || u.Scheme != SchemeFile {
		return ""
	}
	return (&mount{fs: fsys, dir: path.Join("/", u.Path)}).current()
}

// check returns an error if a file system that contained the directory is no longer mounted.
func (m *mount) check() error {
	known, current := m.deepest.Load(), m.current()
	if current != "" && len(current) < len(*known) {
		return fmt.Errorf("%w: %s is no longer mounted; mount it again", ErrNoBucket, *known)
	}
	if len(current) > len(*known) {
		m.deepest.CompareAndSwap(known, &current)
	}
	return m.checkIdentity()
}

// observe records the identity of the directory, which has an object with this key.
func (m *mount) observe(key string) {
	entry, _, _ := strings.Cut(key, "/")
	info, err := m.fs.Stat(m.dir)
	if err == nil && m.has(entry) { // the directory is still the listed one
		m.seen.Store(&sighting{info.ID, entry})
	}
}

// forget drops the last sighting if the node itself has removed its entry.
func (m *mount) forget(entry string) {
	if seen := m.seen.Load(); seen != nil && seen.entry == entry && seen.dir == (vfs.FileID{}) {
		m.seen.CompareAndSwap(seen, nil)
	}
}

// checkIdentity accepts a directory that was mounted again, and one that is known to have been emptied.
func (m *mount) checkIdentity() error {
	seen := m.seen.Load()
	if seen == nil || m.has(seen.entry) {
		return nil
	}
	if seen.dir == (vfs.FileID{}) { // without inode numbers, an emptied directory looks like a bare mount point
		if entries, err := m.fs.ReadDir(m.dir); err == nil && len(entries) == 0 {
			return fmt.Errorf("%w: %s has lost all its objects; mount it again, or restart the node to use the empty directory",
				ErrNoBucket, m.dir)
		}
		return nil
	}
	if info, err := m.fs.Stat(m.dir); err == nil && info.ID != seen.dir {
		return fmt.Errorf("%w: %s has been replaced by a directory without its objects; mount it again, or restart the node "+
			"to use the new directory", ErrNoBucket, m.dir)
	}
	return nil
}

func (m *mount) has(entry string) bool {
	exists, _ := vfs.Exists(m.fs, filepath.Join(m.dir, entry))
	return exists
}

// current returns the deepest mount point that contains the directory, or "" if that is unknown.
func (m *mount) current() (deepest string) {
	table, err := vfs.ReadFile(m.fs, "/proc/self/mounts")
	if err != nil {
		return ""
	}
	for line := range strings.Lines(string(table)) {
		_, rest, _ := strings.Cut(line, " ")
		escaped, _, _ := strings.Cut(rest, " ")
		point := unescapeMount.Replace(escaped)
		if len(point) > len(deepest) && strings.HasPrefix(m.dir+"/", strings.TrimSuffix(point, "/")+"/") {
			deepest = point
		}
	}
	return deepest
}
