//go:build unix

package kafkadata

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

func (f *fixture) checkLinks(fsys vfs.FS) *Plan {
	p := f.check(Quick)
	f.ok(p.CheckLinks(fsys))
	return p
}

// linkedFixture has a file or directory on another volume, and a symbolic link in its place.
func linkedFixture(t *testing.T, name string, relative bool) (f *fixture, target string) {
	root := t.TempDir()
	f = newFixtureOn(t, vfs.OS{}, Dirs{Data: filepath.Join(root, "data")})
	f.threeSegments()
	target = filepath.Join(root, "cold")
	f.ok(os.Rename(f.path(name), target))
	link := target
	if relative {
		link = must(filepath.Rel(filepath.Dir(f.path(name)), target))
	}
	f.ok(os.Symlink(link, f.path(name)))
	return f, target
}

func TestLinksThatWouldBreakBlock(t *testing.T) {
	for _, c := range []struct {
		name               string
		relative, dangling bool
		want               []string
	}{
		{name: ordersFile(0, logSuffix)},
		{name: ordersFile(0, logSuffix), relative: true, want: []string{"are relative"}},
		{name: ordersFile(0, logSuffix), dangling: true, want: []string{"are missing"}},
		{name: filepath.Join(metadataLogName, offsetName(0, logSuffix)), relative: true, want: []string{"are relative"}},
		{name: "orders-0", want: []string{"is a symbolic link"}},
		{name: "orders-0", dangling: true, want: []string{"is a symbolic link"}},
	} {
		f, target := linkedFixture(t, c.name, c.relative)
		f.ok(os.Symlink("missing", f.path("backup-2024")))
		if c.dangling {
			f.ok(os.RemoveAll(target))
		}
		f.wantBlocking(f.checkLinks(f.fs), c.want...)
	}
}

// freeSpace is a file system with a fixed amount of free space.
type freeSpace struct {
	vfs.FS
	bytes uint64
}

func (s freeSpace) Usage(string) (total, free uint64, err error) { return 1 << 40, s.bytes, nil }

func TestALinkedSegmentNeedsSpaceForItsCopy(t *testing.T) {
	f, _ := linkedFixture(t, ordersFile(0, logSuffix), false)
	f.fs = freeSpace{f.fs, 1 << 30}
	p := f.check(Quick)
	for _, s := range p.logs[0].segments[1:] {
		s.size = 1 << 30
	}
	f.ok(p.checkSpace())
	f.wantBlocking(p)

	p.logs[0].segments[0].size = 1 << 30
	f.ok(p.checkSpace())
	f.wantBlocking(p, "MiB are free")
}

// mounted is a file system with one mount point.
type mounted struct {
	vfs.FS
	path string
}

func (m mounted) Redirects(dir string) ([]vfs.Redirect, error) {
	if dir != filepath.Dir(m.path) {
		return nil, nil
	}
	return []vfs.Redirect{{Name: filepath.Base(m.path)}}, nil
}

func TestMountPointsBlock(t *testing.T) {
	f := newFixture(t)
	f.threeSegments()
	for _, name := range []string{"orders-0", metadataLogName, metaName} {
		f.wantBlocking(f.checkLinks(mounted{f.fs, f.path(name)}), "mount point")
	}
	for _, name := range []string{"secrets", ordersFile(0, logSuffix)} {
		f.wantBlocking(f.checkLinks(mounted{f.fs, f.path(name)}))
	}
}
