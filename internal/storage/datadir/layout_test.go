package datadir

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
)

func TestSurvey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := vfstest.NewMem()
		for path, meta := range map[string]*Meta{
			"/main": {DirectoryID: [16]byte{1}}, "/second": {DirectoryID: [16]byte{2}, Owner: [16]byte{1}},
			"/copy": {DirectoryID: [16]byte{2}, Owner: [16]byte{1}}, "/other": {DirectoryID: [16]byte{3}},
			"/third": {DirectoryID: [16]byte{4}, Owner: [16]byte{1}}, "/guard": {DirectoryID: [16]byte{1}, Guarded: true},
			"/member": {DirectoryID: [16]byte{5}, ClusterID: "a"}, "/foreign": {DirectoryID: [16]byte{6}, ClusterID: "b"},
		} {
			if err := errors.Join(mem.Mkdir(path), SaveMeta(mem, path, meta)); err != nil {
				t.Fatal(err)
			}
		}
		if err := errors.Join(mem.Mkdir("/kafka"), vfs.ReplaceFile(mem, "/kafka/meta.properties", []byte("node.id=1\n"))); err != nil {
			t.Fatal(err)
		}
		faults := vfstest.NewFaults(mem)
		defer faults.Heal()
		faults.Inject(vfstest.Rule{Path: "stalled/*", Stall: true})
		for _, c := range []struct{ metadata, logs, want string }{
			{"/a", "/a,/b", "/a"},
			{"/meta", "/a,/b", "/meta"},
			{"/b", "/a,/b", "/b"},
			{"/second", "/second,/stalled,/main", "/main"},
			{"/meta", "/main", "/main"},
			{"/kafka", "/a", "/a"},
			{"/second", "/second,/a", "/a"},
			{"/a", "/a,/b/../a", "twice"},
			{"/a", "/a,/a/disk-1/logs", "disk-1 is the name of a partition's log"},
			{"/a/meta-0", "/a", "meta-0 is the name of a partition's log"},
			{"/a", "/a,/a/disk1,/a-1,/b/disk-1", "/a"},
			{"/a", "/a/disk-1,/a/disk-2", "/a"},
			{"/main", "/main,/second,/copy", "the same directory.id"},
			{"/guard", "/main", "/main"},
			{"/other", "/member", "/member"},
			{"/other", "/second", "/other"},
			{"/foreign", "/member", "has the identity of a node"},
			{"/main", "/guard", "swap their mount points"},
			{"/main", "/main,/other", "and /other (cluster: none, partitions: 0) has the identity of a node"},
			{"/second", "/second,/third", "none of"},
		} {
			y, err := Survey(faults, c.metadata, strings.Split(c.logs, ","), time.Second)
			if err == nil && y.Metadata != c.want || err != nil && (c.want[0] == '/' || !strings.Contains(err.Error(), c.want)) {
				t.Errorf("%s and %s: got %s, %v, want %s", c.metadata, c.logs, y.Metadata, err, c.want)
			}
		}
		y, err := Survey(faults, "/a", []string{"/a", "/stalled", "/kafka", "/second"}, time.Second)
		if err != nil || len(y.Unreadable) != 1 || !errors.Is(y.Unreadable["/stalled"], vfs.ErrHung) {
			t.Errorf("got the unreadable directories %v, and %v", y.Unreadable, err)
		}
	})
}

// An operator has copied and forked only the metadata directory, and has left the other path in log.dirs.
func TestAForkNeedsACopyOfEachDirectory(t *testing.T) {
	mem := vfstest.NewMem()
	owner, secondary := [16]byte{1}, &Meta{NodeID: 1, ClusterID: "original", DirectoryID: [16]byte{2}, Owner: [16]byte{1}}
	members := []Member{{ID: owner, Path: "/original"}, {ID: secondary.DirectoryID, Path: "/disk", ClusterID: "original"}}
	for _, cluster := range []string{"original", "fork"} {
		dir, meta := "/"+cluster, &Meta{NodeID: 1, ClusterID: cluster, DirectoryID: owner}
		if err := errors.Join(mem.MkdirAll(dir), SaveMeta(mem, dir, meta), SaveMembers(mem, dir, members)); err != nil {
			t.Fatal(err)
		}
	}
	if err := CheckForked(mem, "/fork", "/disk", secondary); err == nil || !strings.Contains(err.Error(), "the node in /original") {
		t.Errorf("the original's directory returned %v", err)
	}
	if err := CheckForked(mem, "/fork", "/copy", secondary); err != nil {
		t.Errorf("a copy returned %v", err)
	}
	if err := errors.Join(mem.RemoveAll("/original"), CheckForked(mem, "/fork", "/disk", secondary)); err != nil {
		t.Errorf("a copy on another machine returned %v", err)
	}
}

func TestMembers(t *testing.T) {
	mem := vfstest.NewMem()
	want := []Member{{ID: [16]byte{1}, Path: "/data", FormerPath: "/old"}, {ID: [16]byte{2}, Path: "/mnt/a \"b\"\ncrc32c=/c", MountPoint: "/mnt", ClusterID: "a b"}}
	if err := SaveMembers(mem, ".", want); err != nil {
		t.Fatal(err)
	}
	if got, err := LoadMembers(mem, "."); err != nil || !slices.Equal(got, want) {
		t.Errorf("got %+v, %v", got, err)
	}
	stored, _ := vfs.ReadFile(mem, MembersName)
	if err := vfs.ReplaceFile(mem, MembersName, []byte(strings.Replace(string(stored), "data", "date", 1))); err != nil {
		t.Fatal(err)
	}
	if _, err := LoadMembers(mem, "."); !errors.Is(err, ErrIdentity) {
		t.Errorf("a changed file returned %v", err)
	}
}
