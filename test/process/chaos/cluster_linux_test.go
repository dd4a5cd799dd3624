//go:build chaos

package chaos

import (
	"log"
	"os"
	"path/filepath"
	"testing"

	"github.com/chronik-stream/chronik/test/harness/history"
	"github.com/chronik-stream/chronik/test/harness/proctest"
	"github.com/chronik-stream/chronik/test/harness/proctest/hosts"
)

func TestMain(m *testing.M) {
	if err := hosts.Isolate(); err != nil {
		log.Fatal(err)
	}
	os.Exit(m.Run())
}

const (
	nodes    = 3
	diskSize = 1 << 30
)

// machines are the nodes of a test's cluster.
type machines struct {
	*hosts.Machines
	off  *proctest.Node    // is not to run
	load *history.Workload // is told of nodes that lose power
}

// newMachines starts a cluster with these settings. Its logs go to TEST_LOGS, if that is set, and stay there.
func newMachines(t *testing.T, name string, settings map[string]string) *machines {
	t.Helper()
	return startMachines(t, name, nodes, settings)
}

// startMachines is newMachines for any number of nodes.
func startMachines(t *testing.T, name string, size int, settings map[string]string) *machines {
	t.Helper()
	return startOn(t, hosts.New, name, size, settings)
}

// startOn starts a cluster on the hosts that layOut selects.
func startOn(t *testing.T, layOut func(proctest.Config, int64) (*hosts.Machines, error), name string, size int, settings map[string]string) *machines {
	t.Helper()
	bin, err := proctest.Binary()
	if err != nil {
		t.Fatal(err)
	}
	logs := t.TempDir()
	if dir := os.Getenv("TEST_LOGS"); dir != "" {
		logs = filepath.Join(dir, name)
	}
	var args []string
	for name, value := range settings {
		args = append(args, "-o", name+"="+value)
	}
	m, err := layOut(proctest.Config{Bin: bin, Dir: logs, Nodes: size, Args: args}, diskSize)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := m.Close(); err != nil {
			t.Error(err)
		}
		if t.Failed() {
			for _, n := range m.Nodes {
				t.Logf("node %d: the end of its log:\n%s", n.ID, n.LogTail(40))
			}
		}
	})
	start(t, m.Cluster)
	return &machines{Machines: m}
}
