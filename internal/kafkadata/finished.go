package kafkadata

import (
	"path/filepath"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
)

// finishedName is an empty file that remains of a finished import.
const finishedName = "kafka-import.finished"

func markFinished(fsys vfs.FS, dataDir string) error {
	return vfs.ReplaceFileDurable(fsys, filepath.Join(dataDir, finishedName), nil)
}

// FromKafka reports whether a data directory holds Kafka's data, or is in or past any phase of an import. It leaves I/O
// errors to the code that opens the directory.
func FromKafka(fsys vfs.FS, dataDir string) bool {
	phase, _ := datadir.ImportPhase(fsys, dataDir)
	finished, _ := vfs.Exists(fsys, filepath.Join(dataDir, finishedName))
	return phase != datadir.NoImport || finished || datadir.IsKafka(fsys, dataDir)
}
