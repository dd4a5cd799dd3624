package rig

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"github.com/chronik-stream/chronik/test/harness/proctest"
)

// ClusterWithProcs starts nodes with a fixed GOMAXPROCS.
func (r *Rig) ClusterWithProcs(ctx context.Context, nodes, procs int) (*Broker, error) {
	return r.cluster(ctx, proctest.Config{Nodes: nodes, Env: []string{fmt.Sprint("GOMAXPROCS=", procs)}}, nil)
}

// ClusterWithQuota starts each node in a new control group with a CPU quota in cores. It needs root.
func (r *Rig) ClusterWithQuota(ctx context.Context, nodes int, cores float64) (b *Broker, err error) {
	var groups []string
	remove := func() {
		for _, group := range groups {
			_ = os.Remove(group) // a leftover group is empty and harmless
		}
	}
	config := proctest.Config{Nodes: nodes}
	for range nodes {
		group, err := newCPUGroup(cores)
		groups = append(groups, group)
		if err != nil {
			remove()
			return nil, fmt.Errorf("create a control group: %w", err)
		}
		enter := []string{"sh", "-c", `echo $$ >"$0" && exec "$@"`, filepath.Join(group, "cgroup.procs")}
		config.Places = append(config.Places, proctest.Place{Wrap: enter})
	}
	if b, err = r.cluster(ctx, config, nil); err != nil {
		remove()
		return nil, err
	}
	kill := b.stop
	b.stop = func() {
		kill()
		remove()
	}
	return b, nil
}

// newCPUGroup creates a control group of version 1 or 2, with the default period of 100 ms.
func newCPUGroup(cores float64) (string, error) {
	root, file := "/sys/fs/cgroup/cpu", "cpu.cfs_quota_us"
	if _, err := os.Stat(root); errors.Is(err, os.ErrNotExist) {
		root, file = "/sys/fs/cgroup", "cpu.max"
	}
	group, err := os.MkdirTemp(root, "chronik-bench-")
	if err != nil {
		return "", err
	}
	return group, os.WriteFile(filepath.Join(group, file), []byte(strconv.Itoa(int(cores*100_000))), 0)
}
