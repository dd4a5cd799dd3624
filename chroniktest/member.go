package chroniktest

import (
	"context"
	"fmt"
	"sync/atomic"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/node"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// member is a node across its restarts.
type member struct {
	id                  int
	kafkaAddr, raftAddr string
	config              *config.Config
	run                 *run // nil while the node is stopped
}

// run lasts from the start of a node to its exit.
type run struct {
	cancel context.CancelFunc
	node   atomic.Pointer[node.Node] // nil until the node is ready
	result chan error
}

func (m *member) start(log *logTail) {
	ctx, cancel := context.WithCancel(context.Background()) // t.Context ends before the cleanups that close clients
	r := &run{cancel: cancel, result: make(chan error, 1)}
	env := node.Env{FS: unmeteredDisk{}, Network: network{}, Logger: log.logger(m.config), Version: "chroniktest", Ready: r.node.Store}
	go func() { r.result <- node.Run(ctx, m.config, env) }()
	m.run = r
}

func (m *member) stop() error {
	r := m.run
	if r == nil {
		return nil
	}
	m.run = nil
	r.cancel()
	if err := <-r.result; err != nil {
		return fmt.Errorf("node %d failed: %w", m.id, err)
	}
	return nil
}

// exited reports whether a started node has exited by itself.
func (m *member) exited() bool { return len(m.run.result) > 0 }

// unmeteredDisk hides the size of the disk. A node then reserves no space, and accepts writes on the nearly full disks
// that build machines often have.
type unmeteredDisk struct{ vfs.OS }

// Usage implements vfs.FS.
func (unmeteredDisk) Usage(string) (total, free uint64, err error) { return 0, 0, nil }
