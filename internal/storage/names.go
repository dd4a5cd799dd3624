package storage

import (
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// Names of files; docs/development/formats describes them.
const (
	logSuffix       = ".log"
	indexSuffix     = ".index"
	timeIndexSuffix = ".timeindex"
	txnIndexSuffix  = ".txnindex"
	snapshotSuffix  = ".snapshot"
	stampSuffix     = ".stamp"
	deletedSuffix   = ".deleted" // a file of a segment that was deleted, to be unlinked
	cleanedSuffix   = ".cleaned" // a replacement segment that compaction or a repair is writing
	swapSuffix      = ".swap"    // a complete replacement segment that is about to be renamed into place
	tmpSuffix       = ".tmp"     // a file that is not finished

	epochsName        = "leader-epoch-checkpoint"
	partitionName     = "partition.metadata"
	txnCheckpointName = "txnindex-checkpoint"

	deleteDirSuffix = "-delete"
	strayDirSuffix  = "-stray"
)

// segmentSuffixes are the suffixes of a segment's files.
var segmentSuffixes = []string{logSuffix, indexSuffix, timeIndexSuffix, txnIndexSuffix}

// maxName is the longest file name that file systems accept.
const maxName = 255

// offsetName returns the name of a file that is named by an offset.
func offsetName(offset int64, suffix string) string { return fmt.Sprintf("%020d%s", offset, suffix) }

// parseOffsetName returns the offset in the name of a file with the given suffix.
func parseOffsetName(name, suffix string) (int64, bool) {
	digits, ok := strings.CutSuffix(name, suffix)
	if !ok || len(digits) != 20 {
		return 0, false
	}
	offset, err := strconv.ParseUint(digits, 10, 63)
	return int64(offset), err == nil
}

// removedName returns a unique name for the directory of a log that is deleted or set aside. The suffix
// distinguishes the two cases. A long topic name is shortened, as in Kafka.
func removedName(id LogID, suffix string) string {
	var unique [16]byte
	_, _ = rand.Read(unique[:]) // crypto/rand.Read never fails
	return removedPrefix(id, suffix) + "." + hex.EncodeToString(unique[:]) + suffix
}

// StrayName returns a unique name for the directory of a log that is set aside.
func (id LogID) StrayName() string { return removedName(id, strayDirSuffix) }

// removedPrefix returns a removedName up to the last dot.
func removedPrefix(id LogID, suffix string) string {
	partition := fmt.Sprintf("-%d", id.Partition)
	most := maxName - len(partition) - len(".") - 32 - len(suffix)
	return id.Topic[:min(len(id.Topic), most)] + partition
}

// removedSuffix returns the suffix of a removedName, or "" for any other name.
func removedSuffix(name string) string {
	for _, suffix := range []string{deleteDirSuffix, strayDirSuffix} {
		head, ok := strings.CutSuffix(name, suffix)
		if !ok {
			continue
		}
		if i := strings.LastIndexByte(head, '.'); i > 0 && len(head)-i-1 == 32 {
			if _, err := hex.DecodeString(head[i+1:]); err == nil {
				return suffix
			}
		}
	}
	return ""
}

// ownName reports whether name belongs to one of a log's own files, including temporary ones. A log's directory
// may have other files too: the bytes that a repair has removed, and files from operators or the file system.
func ownName(name string) bool {
	for _, suffix := range []string{vfs.CopySuffix, tmpSuffix, deletedSuffix, cleanedSuffix, swapSuffix} {
		if whole, ok := strings.CutSuffix(name, suffix); ok {
			name = whole
			break
		}
	}
	for _, suffix := range []string{logSuffix, indexSuffix, timeIndexSuffix, txnIndexSuffix, snapshotSuffix, stampSuffix} {
		if _, ok := parseOffsetName(name, suffix); ok {
			return true
		}
	}
	return name == epochsName || name == partitionName || name == txnCheckpointName || name == incompleteName
}

// file returns the path of one of the log's files.
func (l *Log) file(name string) string { return filepath.Join(l.dirPath(), name) }

// path returns the path of one of the segment's files.
func (s *logSegment) path(suffix string) string { return s.log.file(offsetName(s.base, suffix)) }
