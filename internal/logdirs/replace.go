package logdirs

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"path/filepath"
	"slices"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/chans"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/platform/text"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// listedInterval is the pause between two checks of awaitListed.
const listedInterval = 20 * time.Millisecond

// Replace gives up the offline directory that was last seen at a path, so that its replicas are copied from other
// nodes. If the path is one of log.dirs, it becomes a new directory. Replicas without another complete copy stay
// offline, and return if the old disk does, unless the request accepts their loss.
func (m *Manager) Replace(ctx context.Context, req *adminv1.ReplaceDiskRequest) (*adminv1.ReplaceDiskResponse, error) {
	path := req.GetPath()
	missing := m.members.missingAt(path)
	affected := m.replicasIn(missing)
	if req.GetAcceptLoss() {
		affected = append(affected, m.orphans()...)
	}
	if req.GetAcceptLoss() || len(missing) > 0 {
		affected = append(affected, m.unlocated()...)
	}
	if len(missing)+len(affected) == 0 {
		return nil, metadata.Errorf(metadata.CodeInvalidRequest,
			"node %d has no offline data directory at %s; see 'chronik-server cluster disk'", m.node, path)
	}
	result := &adminv1.ReplaceDiskResponse{Replicas: int32(len(affected))}
	discards := &clusterv1.AssignDirectories{BrokerId: m.node, BrokerEpoch: m.epoch.Load()}
	others := slices.DeleteFunc(m.members.missing(), func(d datadir.Member) bool { return indexOf(missing, d.ID) >= 0 })
	for _, r := range affected {
		directory, _ := r.state.Directory(m.node)
		mayReturn := directory == metadata.ImportedDirectory && len(others) > 0
		name, log := fmt.Sprintf("%s:%d", r.topic.Name, r.state.Index), m.set.Log(r.topic.Name, r.state.Index)
		sole := r.state.SoleReplica(m.o.Image(), m.node)
		found := sole && log != nil && log.ID().TopicID == r.topic.ID // probably moved there by hand
		if found {
			result.Found = append(result.Found, name)
		}
		switch {
		case req.GetAcceptLoss() && sole:
			if mayReturn {
				return nil, metadata.Errorf(metadata.CodeInvalidRequest, "cannot abandon %s: it may be in %s, which is offline too; "+
					"mount that disk, or first run 'chronik-server node replace-disk %d %s'", name, others[0].Path, m.node, text.ShellWord(others[0].Path))
			}
			if !found {
				result.Emptied = append(result.Emptied, name)
			}
			if !found && r.state.Access() == metadata.AccessReadOnly {
				result.Mirrored = append(result.Mirrored, name)
			}
			discards.Assignments = append(discards.Assignments,
				&clusterv1.AssignDirectories_Assignment{TopicId: r.topic.ID[:], Partition: r.state.Index, Discard: true})
		case r.state.LastAvailableCopy(m.o.Image(), m.node):
			result.LastCopies = append(result.LastCopies, name)
		case mayReturn:
			result.Replicas-- // it is not copied while another directory may have it
		}
	}
	slices.Sort(result.LastCopies)
	slices.Sort(result.Emptied)
	slices.Sort(result.Found)
	slices.Sort(result.Mirrored)
	if s := m.slotAt(path); s != nil && len(missing) > 0 {
		if err := s.requestReplacement(ctx, req.GetValidateOnly()); err != nil {
			return nil, m.unusableError(path, err, len(discards.Assignments) > 0)
		}
		result.NewDisk = m.measureDisk(path)
	}
	if req.GetValidateOnly() {
		return result, nil
	}
	if len(discards.Assignments) > 0 { // first, or the replicas would report their logs as missing
		if err := m.awaitListed(ctx, m.slotAt(path)); err != nil {
			return nil, err
		}
		if _, err := m.o.Submit(ctx, &clusterv1.Command{Kind: &clusterv1.Command_AssignDirectories{AssignDirectories: discards}}); err != nil {
			return nil, err
		}
	}
	if err := m.members.giveUp(path); err != nil {
		return nil, err
	}
	chans.Signal(m.changed)
	return result, nil
}

// unusableError adds advice to the reason why a path cannot become a new directory.
func (m *Manager) unusableError(path string, cause error, discardsReplicas bool) error {
	advice := fmt.Sprintf("mount an empty disk there, or run 'chronik-server node drain %d --dir %s' to copy its replicas to the "+
		"other directories", m.node, text.ShellWord(path))
	switch {
	case errors.Is(cause, fs.ErrPermission):
		advice = permissionAdvice
	case discardsReplicas: // a drain would wait for these partitions
		advice = "mount an empty disk there, or restart the node without that path in log.dirs, and repeat this command"
	}
	return metadata.Errorf(metadata.CodeInvalidRequest, "cannot use %s on node %d: %v; %s", path, m.node, cause, advice)
}

// measureDisk returns the size of the disk of a directory, which need not exist yet.
func (m *Manager) measureDisk(path string) *adminv1.ReplaceDiskResponse_Disk {
	total, free, err := m.o.FS.Usage(path)
	if errors.Is(err, fs.ErrNotExist) && filepath.Dir(path) != path {
		return m.measureDisk(filepath.Dir(path))
	}
	if err != nil {
		return &adminv1.ReplaceDiskResponse_Disk{}
	}
	return &adminv1.ReplaceDiskResponse_Disk{
		TotalBytes: int64(min(total, math.MaxInt64)), FreeBytes: int64(min(free, math.MaxInt64)), Device: deviceOf(m.o.FS, path),
	}
}

// awaitListed waits until the metadata lists the directory of a slot, if there is one. Until then, new logs go to the other
// directories.
func (m *Manager) awaitListed(ctx context.Context, s *slot) error {
	for s != nil {
		if d := s.disk.Load(); d == nil || m.listedInImage(d.id) {
			break
		}
		if err := clock.Sleep(ctx, listedInterval); err != nil {
			return err
		}
	}
	return nil
}

func (s *slot) requestReplacement(ctx context.Context, validateOnly bool) error {
	request := replacement{validateOnly: validateOnly, result: make(chan error, 1)}
	select {
	case s.requests <- request:
		return <-request.result
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// located is a partition with its topic.
type located struct {
	topic *metadata.Topic
	state *metadata.Partition
}

// replicasIn returns the partitions whose replicas on this node the metadata places in some directories.
func (m *Manager) replicasIn(dirs []datadir.Member) []located {
	return m.replicas(func(id metadata.ID) bool { return indexOf(dirs, id) >= 0 })
}

// orphans returns the partitions whose replicas on this node are in directories that were given up.
func (m *Manager) orphans() []located {
	return m.replicas(func(id metadata.ID) bool {
		return !metadata.ReservedID(id) && indexOf(m.members.all(), id) < 0 && m.set.Online(id) == nil
	})
}

// unlocated returns the partitions whose replicas on this node were imported from Kafka, and are in no online directory.
// The metadata has never named their directories.
func (m *Manager) unlocated() []located {
	imported := m.replicas(func(id metadata.ID) bool { return id == metadata.ImportedDirectory })
	return slices.DeleteFunc(imported, func(r located) bool { return len(m.set.Copies(r.topic.Name, r.state.Index)) > 0 })
}

func (m *Manager) replicas(in func(directory metadata.ID) bool) (list []located) {
	for t, p := range m.o.Image().BrokerPartitions(m.node, metadata.RoleReplica) {
		if id, _ := p.Directory(m.node); in(id) {
			list = append(list, located{t, p})
		}
	}
	return list
}
