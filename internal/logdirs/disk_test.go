package logdirs

import (
	"testing"

	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
)

func TestADiskKnowsBeforeItsRecoveryWhetherItHasLogs(t *testing.T) {
	for name, want := range map[string]bool{"lost+found": false, "__raft_metadata-0": false, "orders-0": true} {
		d := &disk{fs: vfstest.NewMem(), path: "."}
		if err := d.fs.Mkdir(name); err != nil {
			t.Fatal(err)
		}
		if got := d.hasLogs(); got != want {
			t.Errorf("with %s, hasLogs is %t", name, got)
		}
	}
}
