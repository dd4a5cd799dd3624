package logdirs

import (
	"path/filepath"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
)

// up leads to the real parent of a directory, unlike filepath.Dir after a symbolic link.
const up = string(filepath.Separator) + ".."

// mountPoint returns where the file system of the path, or of its closest existing parent, is mounted. If the path enters
// that file system through a symbolic link, the result is the link with one up for each level below the mount point.
func (d *disk) mountPoint() string {
	var top string
	var device uint64
	for path := datadir.Absolute(d.path); ; path = filepath.Dir(path) {
		if info, err := d.fs.Stat(path); err == nil {
			if top != "" && info.ID.Device != device {
				return d.climb(top)
			}
			top, device = path, info.ID.Device
		}
		if path == filepath.Dir(path) {
			return top
		}
	}
}

func isRoot(mountPoint string) bool { return mountPoint == filepath.Dir(mountPoint) }

// encloses reports whether one mount point is below another.
func encloses(outer, inner string) bool {
	const separator = string(filepath.Separator)
	outer, inner = trimUps(outer), trimUps(inner)
	return outer != "" && outer != inner && strings.HasPrefix(inner, strings.TrimSuffix(outer, separator)+separator)
}

// MountedBelow reports whether the disk of one path is mounted below the file system of another. The paths need not exist.
func MountedBelow(fsys vfs.FS, path, other string) bool {
	return encloses((&disk{fs: fsys, path: other}).mountPoint(), (&disk{fs: fsys, path: path}).mountPoint())
}

// hasMountPoints reports whether an empty path on a file system may be the mount point of a missing disk. Besides the root, that
// applies to one below which another disk of the node is mounted, such as /var with /var/mnt/disk1.
func (m *Manager) hasMountPoints(top string) bool {
	return isRoot(top) || slices.ContainsFunc(m.mounts, func(other string) bool { return encloses(top, other) })
}

// findMounts returns the known mount points of all directories. No slot may be opening its directory.
func (m *Manager) findMounts() []string {
	mounts := []string{m.primary.mountPoint()}
	for _, d := range m.members.all() {
		mounts = append(mounts, d.MountPoint)
	}
	for _, s := range m.slots {
		mounts = append(mounts, s.firstMount)
	}
	return mounts
}

// climb returns a path to the root of the file system into which a symbolic link leads. It returns other paths unchanged.
func (d *disk) climb(path string) string {
	info, err := d.fs.Stat(path)
	if err != nil || !info.Symlink {
		return path
	}
	for {
		parent, err := d.fs.Stat(path + up)
		if err != nil || parent.ID.Device != info.ID.Device || parent.ID == info.ID {
			return path
		}
		path, info = path+up, parent
	}
}

// unmounted reports whether the path of a missing directory now has a mount point above the one of its disk.
func unmounted(missing datadir.Member, now string) bool {
	entry, entryNow := trimUps(missing.MountPoint), trimUps(now)
	return strings.HasPrefix(missing.Path, entry) && (len(entryNow) < len(entry) || entryNow == entry && len(now) > len(missing.MountPoint))
}

// describeUnmounted explains a result of unmounted. A link to a subdirectory of a new disk also looks unmounted until that exists.
func describeUnmounted(mountPoint string) string {
	if link := trimUps(mountPoint); link != mountPoint {
		return "the target of the symbolic link " + link + " is not on a mounted disk, or has not been created there"
	}
	return "nothing is mounted at " + mountPoint
}

// covered reports whether the path of a missing directory now has a mount point below the one of its disk.
func covered(missing datadir.Member, now string) bool {
	entry := trimUps(missing.MountPoint)
	return entry != "" && strings.HasPrefix(missing.Path, entry) && len(trimUps(now)) > len(entry)
}

func trimUps(path string) string {
	for strings.HasSuffix(path, up) {
		path = strings.TrimSuffix(path, up)
	}
	return path
}
