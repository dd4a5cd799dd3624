package logdirs

import (
	"context"
	"fmt"
	"slices"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/chans"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
)

// Replacement is the effect of giving up a directory.
type Replacement struct {
	Replicas int
	// LastCopies has the partitions, as topic:index, of which no other node is known to have all records.
	LastCopies []string
}

// Replace gives up the offline directory that was last seen at a path, so that its replicas are copied from other
// nodes. If the path is one of log.dirs, it becomes a new directory. Replicas without another complete copy stay
// offline, and return if the old disk does.
func (m *Manager) Replace(ctx context.Context, path string, validateOnly bool) (Replacement, error) {
	missing := m.members.missingAt(path)
	if len(missing) == 0 {
		return Replacement{}, metadata.Errorf(metadata.CodeInvalidRequest,
			"node %d has no offline data directory at %s; see 'chronik-server cluster disk'", m.node, path)
	}
	var result Replacement
	for _, r := range m.replicasIn(missing) {
		result.Replicas++
		if r.state.LastCopy(m.node) {
			result.LastCopies = append(result.LastCopies, fmt.Sprintf("%s:%d", r.topic, r.state.Index))
		}
	}
	slices.Sort(result.LastCopies)
	if s := m.slotAt(path); s != nil {
		request := replacement{validateOnly: validateOnly, result: make(chan error, 1)}
		select {
		case s.requests <- request:
		case <-ctx.Done():
			return result, context.Cause(ctx)
		}
		if err := <-request.result; err != nil {
			return result, metadata.Errorf(metadata.CodeInvalidRequest, "cannot use %s on node %d: %v; mount an empty disk there, or run "+
				"'chronik-server node drain %[2]d --dir %[1]s' to copy its replicas to the other directories", path, m.node, err)
		}
	}
	if validateOnly {
		return result, nil
	}
	defer chans.Signal(m.changed)
	return result, m.members.giveUp(path)
}

// located is a partition with its topic's name.
type located struct {
	topic string
	state *metadata.Partition
}

// replicasIn returns the partitions whose replicas on this node the metadata places in some directories.
func (m *Manager) replicasIn(dirs []datadir.Member) (list []located) {
	for t, p := range m.o.Image().BrokerPartitions(m.node, metadata.RoleReplica) {
		if id, _ := p.Directory(m.node); indexOf(dirs, id) >= 0 {
			list = append(list, located{t.Name, p})
		}
	}
	return list
}
