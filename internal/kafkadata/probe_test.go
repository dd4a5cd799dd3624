package kafkadata

import (
	"io/fs"
	"testing"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// foreignFile is a disk on which one file belongs to another user.
type foreignFile struct {
	vfs.FS
	name string
}

func (d foreignFile) OpenReadWrite(name string) (vfs.File, error) {
	if name == d.name {
		return nil, fs.ErrPermission
	}
	return d.FS.OpenReadWrite(name)
}

func TestTheDryRunOfAnUndoFindsAForeignTemporaryFile(t *testing.T) {
	f := newFixture(t)
	f.mustImport()
	_, err := Undo(foreignFile{f.fs, "/data/meta.properties.tmp"}, f.dirs, UndoOptions{DryRun: true})
	f.wantError(err, "run the command as root")
}
