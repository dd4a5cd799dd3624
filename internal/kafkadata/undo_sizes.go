package kafkadata

import (
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// A cleanup job or an operator with a full disk may delete files in kafka.original. The node does not notice, because its logs have
// their own links, but an undo would remove those too. Nor does it notice corruption in the files that it does not share.

// fileSizes has the sizes of the files in a directory, by name.
type fileSizes map[string]int64

// neededSuffixes are those of the files in a log that Kafka does not rebuild after a clean shutdown.
var neededSuffixes = []string{logSuffix, swapSuffix, timeIndexSuffix, txnIndexSuffix, snapshotSuffix, ".checkpoint", ".metadata"}

func isNeeded(name string, size int64) bool {
	if size == 0 { // after retention has emptied a log, only the name of its segment holds the end offset
		return filepath.Ext(name) == logSuffix && name != offsetName(0, logSuffix)
	}
	if name == "bootstrap.checkpoint" { // the metadata log has replaced it
		return false
	}
	return name == logStartsName || name == leaderEpochsName || slices.Contains(neededSuffixes, filepath.Ext(name))
}

// hasChecksum selects the needed files that Chronik does not share. After an undo, Kafka would trust their content, or fail on it.
func hasChecksum(logName, name string) bool {
	ext := filepath.Ext(name)
	if logName == metadataLogName && (ext == logSuffix || ext == ".checkpoint") {
		return true
	}
	return name == logStartsName || name == leaderEpochsName || ext == ".metadata" || ext == txnIndexSuffix
}

// isOptional selects the files that Kafka creates again if they are missing. It does not start if it cannot parse them.
func isOptional(name string) bool {
	return name == watermarksName || name == cleanPointsName || name == "quorum-state"
}

func fileChecksum(fsys vfs.FS, path string, size int64) (uint32, error) {
	f, err := fsys.Open(path)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	sum := crc32.New(castagnoli)
	_, err = io.Copy(sum, io.NewSectionReader(f, 0, size))
	return sum.Sum32(), err
}

// readSizes lists a directory, which may be missing.
func readSizes(fsys vfs.FS, dir string) (fileSizes, error) {
	files, err := fsys.ReadDir(dir)
	sizes := fileSizes{}
	for _, f := range files {
		sizes[f.Name] = f.Size
	}
	return sizes, ignoreMissing(err)
}

// lacks reports whether Kafka would miss a file that had the given size. Kafka rebuilds a time index only if the offset index
// is missing.
func (s fileSizes) lacks(name string, imported int64) bool {
	base, isTimeIndex := strings.CutSuffix(name, timeIndexSuffix)
	if _, indexed := s[base+indexSuffix]; isTimeIndex && !indexed {
		return false
	}
	size, exists := s[name]
	return !exists || size < imported
}

// recordSizes saves the sizes and checksums of the originals that Kafka needs after an undo.
func (j *journal) recordSizes() error {
	j.Sizes, j.Checksums = nil, nil // an interrupted import may have saved them
	names, homes := map[string][]string{}, j.dirs().Chronik()
	for name, l := range j.Logs {
		names[homes[l.Dir]] = append(names[homes[l.Dir]], cmp.Or(l.Future, name))
	}
	for _, dir := range j.dirs().All() {
		sizes, sums := map[string]fileSizes{}, map[string]uint32{}
		for _, sub := range append(names[dir], metadataLogName, ".") {
			files, err := readSizes(j.fs, filepath.Join(originals(dir), sub))
			if err != nil {
				return err
			}
			sizes[sub] = maps.Clone(files)
			maps.DeleteFunc(sizes[sub], func(name string, size int64) bool { return !isNeeded(name, size) })
			for _, name := range slices.Sorted(maps.Keys(files)) {
				if verified := isOptional(name) || isNeeded(name, files[name]) && hasChecksum(sub, name); !verified {
					continue
				}
				// The check has not read all of these files, so an unreadable one must not stop the import.
				if sum, err := fileChecksum(j.fs, filepath.Join(originals(dir), sub, name), files[name]); err == nil {
					sums[filepath.Join(sub, name)] = sum
				}
			}
		}
		j.Sizes, j.Checksums = append(j.Sizes, sizes), append(j.Checksums, sums)
	}
	return j.save()
}

// checkSizes returns the originals that were lost or corrupted since the import. They are an error unless they are accepted.
func (j *journal) checkSizes(accepted bool, deletedTopics [][16]byte) ([]string, error) {
	find := j.changedOriginals
	if len(j.Sizes) != len(j.dirs().All()) {
		find = j.inconsistentOriginals
	}
	incomplete, err := find()
	incomplete = append(incomplete, j.corruptSegments(deletedTopics)...)
	slices.Sort(incomplete)
	incomplete = slices.Compact(incomplete)
	if err != nil || len(incomplete) == 0 || accepted {
		return incomplete, err
	}
	if !slices.ContainsFunc(incomplete, func(path string) bool { return !isOptional(filepath.Base(path)) }) {
		return nil, fmt.Errorf("some of Kafka's original files were corrupted since the import (%s), so Kafka might not start; "+
			"delete them, because Kafka creates them again, and repeat the command", examples(incomplete))
	}
	return nil, fmt.Errorf("some of Kafka's original files were corrupted, deleted or truncated since the import (%s), so Kafka could lose "+
		"records on all replicas, or serve aborted or deleted ones; restore the files, or use 'chronik-server kafka export' on all nodes; "+
		"to undo the import without them, add --accept-incomplete", examples(incomplete))
}

func (j *journal) changedOriginals() (paths []string, _ error) {
	for i, dir := range j.dirs().All() {
		for sub, imported := range j.Sizes[i] {
			path := filepath.Join(originals(dir), sub)
			files, err := readSizes(j.fs, path)
			if err != nil {
				return nil, err
			}
			for name, size := range imported {
				if files.lacks(name, size) || j.isCorrupt(i, filepath.Join(sub, name), files[name]) {
					paths = append(paths, filepath.Join(path, name))
				}
			}
			for name, size := range files {
				if isOptional(name) && j.isCorrupt(i, filepath.Join(sub, name), size) {
					paths = append(paths, filepath.Join(path, name))
				}
			}
		}
	}
	return paths, nil
}

// isCorrupt reports whether an original is unreadable or differs from its checksum. dir is an index into Dirs.All.
func (j *journal) isCorrupt(dir int, name string, size int64) bool {
	if dir >= len(j.Checksums) {
		return false
	}
	want, recorded := j.Checksums[dir][name]
	if !recorded {
		return false
	}
	got, err := fileChecksum(j.fs, filepath.Join(originals(j.dirs().All()[dir]), name), size)
	return err != nil || got != want
}

// inconsistentOriginals is for a journal without sizes. Kafka keeps a segment even if a log is empty.
func (j *journal) inconsistentOriginals() (paths []string, _ error) {
	if _, err := ReadMetadata(j.fs, j.dirs()); errors.Is(err, kraft.ErrIncomplete) || errors.Is(err, kraft.ErrInconsistent) {
		paths = append(paths, filepath.Join(originals(cmp.Or(j.MetadataDir, j.dir)), metadataLogName))
	}
	homes := j.dirs().Chronik()
	for name, l := range j.Logs {
		if l.Offset == 0 {
			continue
		}
		path := filepath.Join(originals(homes[l.Dir]), cmp.Or(l.Future, name))
		files, err := readSizes(j.fs, path)
		if err != nil {
			return nil, err
		}
		if !slices.ContainsFunc(slices.Collect(maps.Keys(files)), func(file string) bool { return filepath.Ext(file) == logSuffix }) {
			paths = append(paths, path)
			continue
		}
		for file := range files.implied() {
			if files.lacks(file, 0) {
				paths = append(paths, filepath.Join(path, file))
			}
		}
	}
	return paths, nil
}

// implied returns the needed files that Kafka keeps together with the remaining files of a log.
func (s fileSizes) implied() map[string]bool {
	names := map[string]bool{}
	for name, size := range s {
		suffix := filepath.Ext(name)
		base := strings.TrimSuffix(name, suffix)
		_, swapping := s[base+logSuffix+swapSuffix]
		_, deleting := s[base+logSuffix+".deleted"]
		switch {
		case suffix == logSuffix && size > 0:
			names[base+timeIndexSuffix], names[leaderEpochsName] = true, true
		case (suffix == indexSuffix || suffix == timeIndexSuffix) && !swapping && !deleting:
			names[base+logSuffix] = true
		}
	}
	return names
}
