package command

import (
	"errors"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// dataDirIsUnitDefault reports whether CHRONIK_DATA_DIR only names the state directory of the systemd unit, and no node
// has stored data there. A node that has must keep finding its data, whatever the configuration file says.
func (g *Globals) dataDirIsUnitDefault() bool {
	dir := g.Getenv("CHRONIK_DATA_DIR")
	if !slices.Contains(filepath.SplitList(g.Getenv("STATE_DIRECTORY")), dir) {
		return false
	}
	files, err := vfs.OS{}.ReadDir(dir)
	for _, f := range files {
		if f.Name == "meta.properties" || f.Name == "__raft_metadata-0" {
			return false
		}
	}
	return err == nil || errors.Is(err, fs.ErrNotExist)
}
