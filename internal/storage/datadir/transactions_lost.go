package datadir

import (
	"fmt"
	"path/filepath"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// transactionsLostFile records that a log of __transaction_state has lost records, which may include producer epochs.
// Nothing in the remaining log shows that, so the file stays until the node has reported the loss to the controller.
const transactionsLostFile = "transactions-lost"

// MarkTransactionsLost durably creates the marker. It must precede the removal of the records.
func MarkTransactionsLost(fsys vfs.FS, dir string) error {
	if err := vfs.ReplaceFileDurable(fsys, filepath.Join(dir, transactionsLostFile), nil); err != nil {
		return fmt.Errorf("cannot record the loss of transaction state: %w", err)
	}
	return nil
}

// TransactionsLost reports whether a directory has the marker. An unreadable directory has no usable log either.
func TransactionsLost(fsys vfs.FS, dir string) bool {
	exists, _ := vfs.Exists(fsys, filepath.Join(dir, transactionsLostFile))
	return exists
}

// ClearTransactionsLost removes the marker. It does not sync, because a repeated report is harmless.
func ClearTransactionsLost(fsys vfs.FS, dir string) error {
	return fsys.Remove(filepath.Join(dir, transactionsLostFile))
}
