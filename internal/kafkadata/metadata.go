package kafkadata

import (
	"cmp"
	"path/filepath"

	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
)

// metadataLogDir returns the current location of Kafka's metadata log.
func metadataLogDir(fsys vfs.FS, d Dirs) (string, error) {
	dir := cmp.Or(d.Metadata, d.Data)
	if datadir.IsKafka(fsys, dir) {
		return filepath.Join(dir, metadataLogName), nil
	}
	moved, err := vfs.Exists(fsys, filepath.Join(originals(dir), metadataLogName))
	if moved {
		dir = originals(dir)
	}
	return filepath.Join(dir, metadataLogName), err
}

// statMetadataLog returns an error if Kafka's metadata log is missing or unreadable.
func statMetadataLog(fsys vfs.FS, d Dirs) error {
	dir, err := metadataLogDir(fsys, d)
	if err != nil {
		return err
	}
	_, err = fsys.Stat(dir)
	return err
}

// MetadataFile reads a file in the directory of Kafka's metadata log, before or after an import.
func MetadataFile(fsys vfs.FS, d Dirs, name string) ([]byte, error) {
	dir, err := metadataLogDir(fsys, d)
	if err != nil {
		return nil, err
	}
	return vfs.ReadFile(fsys, filepath.Join(dir, name))
}

// ReadMetadata replays Kafka's metadata log, before or after an import.
func ReadMetadata(fsys vfs.FS, d Dirs) (*kraft.Log, error) {
	dir, err := metadataLogDir(fsys, d)
	if err != nil {
		return nil, err
	}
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
