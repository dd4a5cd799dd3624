package corruption

import (
	"path"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
)

// files lists the files below dir. All names are relative to the node's data directory.
func (t *trial) files(n *testcluster.Node, dir string) (names []string) {
	infos, _ := n.Files().ReadDir(path.Join(testcluster.DataDir, dir)) // a running node may have removed it
	for _, info := range infos {
		if name := path.Join(dir, info.Name); info.IsDir {
			names = append(names, t.files(n, name)...)
		} else {
			names = append(names, name)
		}
	}
	return names
}

func (t *trial) matches(pattern, name string) bool {
	ok, err := path.Match(pattern, name)
	testcluster.Must(t, err)
	return ok
}

// glob returns the absolute paths of the matching files, in order.
func (t *trial) glob(n *testcluster.Node, pattern string) (paths []string) {
	for _, name := range t.files(n, "") {
		if t.matches(pattern, name) {
			paths = append(paths, path.Join(testcluster.DataDir, name))
		}
	}
	return paths
}

// target returns the path of the victim's file that the row corrupts.
func (t *trial) target() string {
	k := t.row.kind
	paths := t.glob(t.victim, k.glob)
	if len(paths) <= max(k.index, 0) {
		t.Fatalf("too few files match %s: %v", k.glob, t.files(t.victim, ""))
	}
	return paths[(k.index+len(paths))%len(paths)]
}

func (t *trial) read(name string) []byte {
	content, err := vfs.ReadFile(t.victim.Files(), name)
	testcluster.Must(t, err)
	return content
}

func (t *trial) write(name string, content []byte) {
	testcluster.Must(t, vfs.ReplaceFileDurable(t.victim.Files(), name, content))
}
