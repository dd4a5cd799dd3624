package objectstore

import (
	"fmt"
	"path"
	"strings"
	"sync/atomic"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// mount detects that the file system of a directory has been unmounted. The mount point remains as an empty directory
// on the local disk, in which all objects would seem lost. Only Linux has the table that it reads.
type mount struct {
	fs      vfs.FS
	dir     string
	deepest atomic.Pointer[string] // of the mount points that have contained dir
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
	return nil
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
