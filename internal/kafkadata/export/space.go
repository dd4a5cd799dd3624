package export

import (
	"cmp"
	"fmt"
	"path/filepath"
	"strings"
)

const (
	blockBytes = 4096
	entryBytes = 512 // of a log in the manifest, the checkpoints and the metadata snapshot
)

// checkSpace requires room for the small files that each log gains. With thousands of logs they exceed the reserve, and after
// a partial conversion no broker could start to delete records. A repeated export has nothing left to protect.
func (n *Node) checkSpace(r *report, dir string) error {
	if n.Metadata == nil {
		return nil
	}
	total, free, err := n.fs.Usage(dir)
	if err != nil || total == 0 {
		return err
	}
	missing := -int64(free)
	for _, l := range n.logsIn(dir) {
		missing += int64(l.AddedFiles(n.fs, dir))*blockBytes + entryBytes
	}
	if missing <= 0 {
		return nil
	}
	freed, err := n.freedBytes(dir, isObsolete)
	if err == nil && missing > freed {
		r.block(dir, fmt.Sprintf("the conversion needs about %d MiB more than the disk and its reserve have", (missing-freed)>>20+1),
			"enlarge the volume, or start Chronik and delete topics or records")
	}
	return err
}

// freedBytes estimates the space that the removal of some entries of a directory releases.
func (n *Node) freedBytes(dir string, removes func(name string) bool) (freed int64, _ error) {
	entries, err := n.fs.ReadDir(dir)
	for _, e := range entries {
		switch {
		case !removes(e.Name), e.Symlink:
		case e.IsDir:
			below, belowErr := n.freedBytes(filepath.Join(dir, e.Name), func(string) bool { return true })
			freed, err = freed+below, cmp.Or(err, belowErr)
		case e.Shared, strings.HasSuffix(e.Name, "index"): // Kafka's preallocated indexes are long, but sparse
		default:
			freed += (e.Size + blockBytes - 1) / blockBytes * blockBytes
		}
	}
	return freed, err
}
