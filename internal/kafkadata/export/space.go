package export

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/inode"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
)

const (
	nodeFiles = 10 + concurrentLogs // the checkpoints, the snapshots and the temporary files
	// maxInodeBytes identifies the file systems that derive their free inodes from the free space, such as XFS and ZFS.
	// The removal of the reserve gives them more.
	maxInodeBytes = 4096

	// XFS takes its inodes from the free space. It also reserves room for the worst case of each running operation.
	xfsInodeBytes, xfsHeadroom = 512, 4 << 20

	spaceRemedy = "enlarge the volume, remove the files of other programs from it, or start Chronik and delete topics or records; " +
		"if the file system compresses or packs small files, --skip-space-check overrides this estimate"
)

// growth is the net effect of a conversion on a file system. Its fields may be negative.
type growth struct {
	bytes, files int64
	directories  int64 // a block for each log whose entries fit into its inode, which only XFS needs
	rewritten    int64 // the largest segment that exists twice for a moment
	initial      int64 // the bytes of begin, which can only use the reserves and the space of the originals
}

// checkSpace requires room for the conversion, because after a partial one no broker could start to delete records.
// A repeated export has nothing left to protect.
func (n *Node) checkSpace(r *report, s *Snapshot) error {
	if n.Metadata == nil || n.SkipSpaceCheck {
		return nil
	}
	disks, err := n.dirsByDisk()
	for _, dirs := range disks {
		var g, early growth
		for _, dir := range dirs {
			err = cmp.Or(err, n.addLogs(&g, dir), n.subtractRemoved(&g, dir, isObsolete), n.subtractRemoved(&early, dir, func(name string) bool {
				return name == "reserve" || name == datadir.OriginalName && dir == n.dirs.Data
			}))
		}
		if slices.Contains(dirs, n.dirs.Data) {
			err = cmp.Or(err, n.addMetadata(&g, s))
		}
		xfs, xfsErr := n.onXFS(dirs[0])
		err = cmp.Or(err, xfsErr)
		if err == nil {
			err = n.requireRoom(r, dirs[0], max(g.peak(xfs), early.bytes+g.initial), g.files, spaceRemedy)
		}
	}
	if err != nil || !n.dirs.Separate() {
		return err
	}
	return n.checkMetadataSpace(r, s)
}

// peak returns the most bytes that the conversion needs at any time.
func (g growth) peak(xfs bool) int64 {
	if xfs {
		g.bytes += g.directories + g.files*xfsInodeBytes + xfsHeadroom
	}
	return g.bytes + g.rewritten
}

func (n *Node) onXFS(dir string) (bool, error) {
	if _, ok := n.fs.(vfs.OS); !ok {
		return false, nil
	}
	return inode.OnXFS(dir)
}

// checkMetadataSpace covers a separate metadata directory on a disk that has no data directory, and thus no reserve.
func (n *Node) checkMetadataSpace(r *report, s *Snapshot) error {
	const files, blockBytes = 4, 4096 // two directories, the snapshot and the identity
	dir, missing := n.metadataAncestors()
	disks, err := n.dirsByDisk(dir)
	if err != nil || !slices.Equal(disks[len(disks)-1], []string{dir}) {
		return err
	}
	image, err := s.Image.EncodeSnapshot(0, s.Millis)
	g := growth{bytes: int64(len(image)) + files*blockBytes, files: files}
	if missing == "" {
		err = cmp.Or(err, n.subtractRemoved(&g, dir, isReplacedMetadata))
	}
	if err != nil {
		return err
	}
	return n.requireRoom(r, dir, g.bytes, g.files, "enlarge its volume, or choose another metadata.log.dir")
}

// dirsByDisk groups the data directories, and any more, by the free space that they share.
func (n *Node) dirsByDisk(more ...string) (disks [][]string, _ error) {
	var devices []uint64
	for _, dir := range append(n.dirs.Chronik(), more...) {
		info, err := n.fs.Stat(dir)
		if err != nil {
			return nil, err
		}
		if i := slices.Index(devices, info.ID.Device); i >= 0 && info.ID != (vfs.FileID{}) {
			disks[i] = append(disks[i], dir)
		} else {
			devices, disks = append(devices, info.ID.Device), append(disks, []string{dir})
		}
	}
	return disks, nil
}

func (n *Node) addLogs(g *growth, dir string) error {
	small, err := n.fs.Stat(filepath.Join(dir, metaName)) // shows what any small file occupies
	if err != nil {
		return err
	}
	logDirs, err := n.fs.ReadDir(dir)
	if err != nil {
		return err
	}
	hasNoBlock := map[string]bool{}
	for _, e := range logDirs {
		hasNoBlock[e.Name] = e.Allocated == 0
	}
	g.bytes, g.files = g.bytes+nodeFiles*small.Allocated, g.files+nodeFiles
	for _, l := range n.logsIn(dir) {
		if l.Err != nil { // checkLogs reports it
			continue
		}
		entries, err := n.fs.ReadDir(n.logPath(l.ID))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		created, filled := l.AddedFiles(entries)
		if n.isStale(l.ID) { // it only gets the subdirectory and the empty segment of hideStrays
			created, filled, entries = 1+int64(len(emptySegment)), 1, nil
		}
		if hasNoBlock[l.ID.String()] && created > 0 {
			g.directories += small.Allocated
		}
		g.files += created
		g.bytes += filled*small.Allocated + 3*int64(len(fmt.Sprintln(l.ID, l.End))) // with its lines in the checkpoints
		for _, e := range entries {
			if l.ID.Topic == metadata.ShareGroupStateTopic && filepath.Ext(e.Name) == ".log" {
				g.rewritten = max(g.rewritten, e.Size)
			}
		}
	}
	return nil
}

// addMetadata adds the files whose size depends on the whole node or cluster.
func (n *Node) addMetadata(g *growth, s *Snapshot) error {
	manifest, manifestErr := json.Marshal(n)
	fields, fieldsErr := json.Marshal(s)
	image, imageErr := s.Image.EncodeSnapshot(0, s.Millis)
	g.initial = int64(len(manifest) + len(fields) + len(image))
	g.bytes += g.initial + n.schemaBytes
	if !n.dirs.Separate() {
		g.bytes += int64(len(image))
	}
	return errors.Join(manifestErr, fieldsErr, imageErr)
}

// subtractRemoved subtracts what the removal of some entries of a directory releases.
func (n *Node) subtractRemoved(g *growth, dir string, removes func(name string) bool) error {
	entries, err := n.fs.ReadDir(dir)
	for _, e := range entries {
		if !removes(e.Name) || e.Symlink || e.Shared {
			continue
		}
		g.bytes, g.files = g.bytes-e.Allocated, g.files-1
		if e.IsDir {
			err = cmp.Or(err, n.subtractRemoved(g, filepath.Join(dir, e.Name), func(string) bool { return true }))
		}
	}
	return err
}

func (n *Node) requireRoom(r *report, dir string, bytes, files int64, remedy string) error {
	total, free, err := n.fs.Usage(dir)
	if err != nil || total == 0 {
		return err
	}
	if bytes > int64(free) {
		err = n.tryAllocate(dir, bytes)
		if vfs.OutOfSpace(err) {
			r.block(dir, fmt.Sprintf("the conversion needs about %d MiB more than the disk and its reserve have", (bytes-int64(free))>>20+1), remedy)
			return nil
		}
	}
	// No free inodes may mean no limit. Otherwise the first write fails, which is harmless.
	_, inodes, inodesErr := n.fs.Inodes(dir)
	if inodes > 0 && inodes < free/maxInodeBytes && files > int64(inodes) {
		r.block(dir, fmt.Sprintf("the conversion needs about %d inodes, but %d are free", files, inodes), remedy)
	}
	return cmp.Or(err, inodesErr)
}

// tryAllocate finds the space that does not count as free, such as the blocks that ext4 reserves for root.
func (n *Node) tryAllocate(dir string, bytes int64) error {
	name := filepath.Join(dir, "reserve.tmp")
	f, err := n.fs.Create(name)
	if err != nil {
		return err
	}
	return errors.Join(vfs.Allocate(f, bytes), f.Datasync(), f.Close(), n.fs.Remove(name))
}
