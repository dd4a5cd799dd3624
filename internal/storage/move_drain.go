package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// drainMarkerName is an empty subdirectory in the staging directory of a move that only a drain needs.
const drainMarkerName = "drain"

// SetForDrain durably records whether the move must end when the drain of its source is canceled. It may be called
// concurrently with Copy and Finish.
func (m *Move) SetForDrain(forDrain bool) error {
	change := m.to.fs.Remove
	if forDrain {
		change = m.to.fs.Mkdir
	}
	err := change(filepath.Join(m.path, drainMarkerName))
	if err == nil || errors.Is(err, fs.ErrExist) || errors.Is(err, fs.ErrNotExist) {
		err = m.to.fs.SyncDir(m.path)
	}
	if err != nil {
		return fmt.Errorf("%w: record the purpose of a move to %s: %w", ErrStorage, m.to.path, err)
	}
	return nil
}

// ForDrain reads the last value of SetForDrain. It returns false after an error, so that the move continues.
func (m *Move) ForDrain() bool {
	marked, _ := vfs.Exists(m.to.fs, filepath.Join(m.path, drainMarkerName))
	return marked
}
