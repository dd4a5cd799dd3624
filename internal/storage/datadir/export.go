package datadir

import (
	"errors"
	"path/filepath"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// ErrExporting is the error of LoadMeta for a directory that is partly converted for Apache Kafka.
var ErrExporting = errors.New("the export to Kafka was interrupted; run 'chronik-server kafka export' again")

// exportingMeta is a meta.properties that Kafka and every Chronik release reject.
const exportingMeta = "# whose data this is; do not edit\nversion=2\nexporting=true\n"

// MarkExporting durably removes a directory's identity, so that no broker starts on it.
func MarkExporting(fsys vfs.FS, dir string) error {
	return vfs.ReplaceFileDurable(fsys, filepath.Join(dir, metaName), []byte(exportingMeta))
}
