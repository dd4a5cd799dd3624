// Package loss records in a data directory that the schema registry's log has lost records.
//
// The lost records may include the counter of schema IDs, and nothing in the remaining log shows that. The marker therefore
// stays until the node has reported the loss to the controller, which makes the registry skip those IDs.
package loss

import (
	"fmt"
	"path/filepath"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

const markerName = "schemas-lost"

// Mark durably creates the marker. It must precede the removal of the records.
func Mark(fsys vfs.FS, dir string) error {
	if err := vfs.ReplaceFileDurable(fsys, filepath.Join(dir, markerName), nil); err != nil {
		return fmt.Errorf("cannot record the loss of schemas: %w", err)
	}
	return nil
}

// Exists reports whether a directory has the marker.
func Exists(fsys vfs.FS, dir string) (bool, error) {
	return vfs.Exists(fsys, filepath.Join(dir, markerName))
}

// Marked reports whether a directory may have the marker. If that is unknown, skipping IDs is safer than reusing them.
func Marked(fsys vfs.FS, dir string) bool {
	exists, err := Exists(fsys, dir)
	return exists || err != nil
}

// Clear removes the marker. It does not sync, because a marker that returns after a crash only skips further IDs.
func Clear(fsys vfs.FS, dir string) error { return fsys.Remove(filepath.Join(dir, markerName)) }
