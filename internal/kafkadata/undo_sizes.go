package kafkadata

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// A cleanup job or an operator with a full disk may delete files in kafka.original. The node does not notice, because its logs have
// their own links, but an undo would remove those too.

// neededSuffixes are those of the files in a log that Kafka does not rebuild after a clean shutdown.
var neededSuffixes = []string{logSuffix, swapSuffix, txnIndexSuffix, snapshotSuffix, ".checkpoint", ".metadata"}

// originalSize returns the size of a file, or of the needed files of a log. A missing one has size 0.
func originalSize(fsys vfs.FS, path string) (size int64, _ error) {
	info, err := fsys.Stat(path)
	if err != nil || !info.IsDir {
		return info.Size, ignoreMissing(err)
	}
	files, err := fsys.ReadDir(path)
	for _, f := range files {
		if slices.Contains(neededSuffixes, filepath.Ext(f.Name)) {
			size += f.Size
		}
	}
	return size, err
}

// recordSizes saves the sizes of the originals that Kafka needs after an undo.
func (j *journal) recordSizes() error {
	names, homes := map[string][]string{}, j.dirs().Chronik()
	for name, l := range j.Logs {
		names[homes[l.Dir]] = append(names[homes[l.Dir]], cmp.Or(l.Future, name))
	}
	for _, dir := range j.dirs().All() {
		sizes := map[string]int64{}
		for _, name := range append(names[dir], metadataLogName, logStartsName) {
			size, err := originalSize(j.fs, filepath.Join(originals(dir), name))
			if err != nil {
				return err
			}
			sizes[name] = size
		}
		j.Sizes = append(j.Sizes, sizes)
	}
	return j.save()
}

// checkSizes returns the originals that have lost files since the import. They are an error unless they are accepted.
func (j *journal) checkSizes(accepted bool) ([]string, error) {
	find := j.shrunkOriginals
	if len(j.Sizes) != len(j.dirs().All()) {
		find = j.originalsWithoutSegments
	}
	incomplete, err := find()
	slices.Sort(incomplete)
	if err != nil || len(incomplete) == 0 || accepted {
		return incomplete, err
	}
	return nil, fmt.Errorf("some of Kafka's original files were deleted or truncated since the import (%s), so Kafka could lose records, "+
		"or serve aborted or deleted ones; restore the files, or use 'chronik-server kafka export' on all nodes; "+
		"to undo the import without them, add --accept-incomplete", examples(incomplete))
}

func (j *journal) shrunkOriginals() (paths []string, _ error) {
	for i, dir := range j.dirs().All() {
		for name, imported := range j.Sizes[i] {
			path := filepath.Join(originals(dir), name)
			size, err := originalSize(j.fs, path)
			if err != nil {
				return nil, err
			}
			if size < imported {
				paths = append(paths, path)
			}
		}
	}
	return paths, nil
}

// originalsWithoutSegments is for a journal without sizes. Kafka keeps a segment even if a log is empty.
func (j *journal) originalsWithoutSegments() (paths []string, _ error) {
	homes := j.dirs().Chronik()
	for name, l := range j.Logs {
		path := filepath.Join(originals(homes[l.Dir]), cmp.Or(l.Future, name))
		files, err := j.fs.ReadDir(path)
		if err != nil {
			return nil, err
		}
		hasSegment := slices.ContainsFunc(files, func(f vfs.FileInfo) bool { return filepath.Ext(f.Name) == logSuffix })
		if l.Offset > 0 && !hasSegment {
			paths = append(paths, path)
		}
	}
	return paths, nil
}
