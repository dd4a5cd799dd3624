package replica

import "testing"

// The balancer can request the disk usage of a node that is still recovering its logs.
func TestUploadedLogsBeforeTheDirectoryIsOpen(t *testing.T) {
	m := new(Manager)
	if logs := m.UploadedLogs(); len(logs) != 0 {
		t.Errorf("the manager has %d uploaded logs, want none", len(logs))
	}
}
