package kafkadata

import (
	"cmp"
	"path/filepath"

	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
)

// metadataLogDir returns the current location of Kafka's metadata log.
func metadataLogDir(fsys vfs.FS, d Dirs) string {
	dir := cmp.Or(d.Metadata, d.Data)
	if moved, _ := vfs.Exists(fsys, filepath.Join(originals(dir), metadataLogName)); moved && !datadir.IsKafka(fsys, dir) {
		dir = originals(dir)
	}
	return filepath.Join(dir, metadataLogName)
}

// MetadataFile reads a file in the directory of Kafka's metadata log, before or after an import.
func MetadataFile(fsys vfs.FS, d Dirs, name string) ([]byte, error) {
	return vfs.ReadFile(fsys, filepath.Join(metadataLogDir(fsys, d), name))
}

// ReadMetadata replays Kafka's metadata log, before or after an import.
func ReadMetadata(fsys vfs.FS, d Dirs) (*kraft.Log, error) {
	dir := metadataLogDir(fsys, d)
	infos, err := fsys.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	var files []kraft.File
	for _, info := range infos {
		if ext := filepath.Ext(info.Name); ext != logSuffix && ext != ".checkpoint" {
			continue
		}
		f, err := fsys.Open(filepath.Join(dir, info.Name))
		if err != nil {
			return nil, err
		}
		defer f.Close()
		files = append(files, kraft.File{Name: info.Name, Data: f, Size: info.Size})
	}
	return kraft.Replay(files)
}
