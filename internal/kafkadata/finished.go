package kafkadata

import (
	"path/filepath"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
)

func markFinished(fsys vfs.FS, dataDir string) error {
	return vfs.ReplaceFileDurable(fsys, filepath.Join(dataDir, storage.ImportFinishedName), nil)
}

// FromKafka reports whether a data directory holds Kafka's data, or is in or past any phase of an import. An unreadable
// directory does not count, because a failed disk must not make a node ignore a misspelled security setting. The code that opens
// the directory reports the error.
func FromKafka(fsys vfs.FS, dataDir string) bool {
	phase, err := datadir.ImportPhase(fsys, dataDir)
	if err == nil && phase != datadir.NoImport {
		return true
	}
	finished, err := vfs.Exists(fsys, filepath.Join(dataDir, storage.ImportFinishedName))
	return err == nil && finished || datadir.IsKafka(fsys, dataDir)
}
