package logdirs

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

const (
	reportTimeout = 5 * time.Second
	// trustAfter is how long a disk that was slow must keep up before its replicas may lead again.
	trustAfter = 30 * time.Second
)

var (
	errStillOnline = errors.New("the controller has not yet accepted the directory's failure")
	errOpenTwice   = errors.New("a directory with the same directory.id is open at another path")
)

// report is the state of the reports to the controller. Only synchronize changes it.
type report struct {
	accepted []metadata.DirectoryState
	cordoned bool
	awaited  [][16]byte
	// listed has the directories that the controller may regard as online.
	listed atomic.Pointer[[]metadata.ID]
}

// runReporter keeps the controller and the replicas informed until ctx ends.
func (m *Manager) runReporter(ctx context.Context) {
	ticker := time.NewTicker(CheckInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-m.changed:
		case <-ticker.C:
		}
		m.synchronize(ctx)
	}
}

// synchronize applies the settings of the directories, and reports their state if it has changed.
func (m *Manager) synchronize(ctx context.Context) {
	r := &m.report
	m.forgetFormerPaths()
	m.applyCordons()
	m.separateMetadata()
	m.giveUpObsolete()
	// A directory is given up after its successor was opened. The controller must know the successor before the
	// replicas are copied again, or they would go to the other directories.
	awaited := m.members.awaited()
	states, cordoned := m.states(), m.Cordoned()
	reports := m.o.Image().HasDirectories() && (!slices.Equal(states, r.accepted) || cordoned != r.cordoned)
	if reports && !m.submit(ctx, states, cordoned) {
		return
	}
	if reports || !slices.Equal(awaited, r.awaited) {
		r.awaited = awaited
		m.set.SetAwaited(awaited)
		m.o.Replicas.DirectoriesChanged()
	}
}

// separateMetadata stops placing logs in a metadata directory that has left log.dirs, as soon as the controller accepts replicas
// in another directory. A cordon is not enough, because placement falls back to cordoned directories.
func (m *Manager) separateMetadata() {
	p := m.primary
	succeeds := func(d *disk) bool { return d != p && m.listedInImage(d.id) }
	if p.logs.MetadataOnly() || listsPath(m.logDirs(), p.path) || !slices.ContainsFunc(m.logDisks(), succeeds) {
		return
	}
	p.logs.SetMetadataOnly()
	if err := m.checkAnyOnline(); err != nil { // the other directory may just have failed
		m.o.Fail(err)
	}
}

// submit reports the directories, and returns whether the controller has accepted them.
func (m *Manager) submit(ctx context.Context, states []metadata.DirectoryState, cordoned bool) bool {
	r := &m.report
	cmd := &clusterv1.SetDirectories{BrokerId: m.node, BrokerEpoch: m.epoch.Load(), Cordoned: cordoned}
	var ids []metadata.ID
	for _, s := range states {
		ids = append(ids, s.ID)
		cmd.Directories = append(cmd.Directories, &clusterv1.DirectoryState{Id: s.ID[:], Storage: s.Storage})
	}
	r.accepted = nil // the outcome may remain unknown
	r.listed.Store(new(slices.Concat(*r.listed.Load(), ids)))
	limited, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	if _, err := m.o.Submit(limited, &clusterv1.Command{Kind: &clusterv1.Command_SetDirectories{SetDirectories: cmd}}); err != nil {
		if ctx.Err() == nil {
			m.o.Logger.Warn("cannot report data directories to the controller; retrying", "error", err)
		}
		return false
	}
	r.accepted, r.cordoned = states, cordoned
	r.listed.Store(&ids)
	return true
}

// checkReturn returns an error unless a directory may be opened. After a failure, the controller must have ended the
// leaderships of its replicas first, because the logs may have lost records.
func (m *Manager) checkReturn(id metadata.ID) error {
	switch listed := m.report.listed.Load(); {
	case slices.ContainsFunc(m.disks(), func(d *disk) bool { return d.id == id }):
		return errOpenTwice
	case listed == nil: // the broker has not registered
	case slices.Contains(*listed, id) || m.listedInImage(id):
		return errStillOnline
	}
	return nil
}

func (m *Manager) listedInImage(id metadata.ID) bool {
	self := m.o.Image().Broker(m.node)
	return self != nil && self.Online(id)
}

// states returns the online directories, the metadata directory first.
func (m *Manager) states() (states []metadata.DirectoryState) {
	anyQuick := slices.ContainsFunc(m.logDisks(), func(d *disk) bool { return !d.slow() })
	for _, d := range m.disks() {
		if d.logs.Err() != nil || d.joining.Load() {
			continue
		}
		if d.slow() && anyQuick { // the controller compares a node whose disks are all slow with the other nodes
			d.slowAt.Store(new(time.Now()))
		}
		d.logs.SetSlow(d.suspect())
		state := d.space.storage()
		if state == clusterv1.Storage_STORAGE_OK {
			state = clusterv1.Storage_STORAGE_UNSPECIFIED
			if d.suspect() {
				state = clusterv1.Storage_STORAGE_SUSPECT
			}
		}
		states = append(states, metadata.DirectoryState{ID: d.id, Storage: state})
	}
	return states
}

// giveUpObsolete gives up the missing directories whose paths were removed from log.dirs or have another directory,
// if they have no replicas or replace.disk.auto applies.
func (m *Manager) giveUpObsolete() {
	for _, d := range m.members.missing() {
		s := m.slotAt(d.Path)
		if s != nil && !s.serves() {
			continue
		}
		if replaced := s != nil && m.o.Config().ReplaceDiskAuto; !replaced && m.mayHaveReplicas(d.Path) {
			continue
		}
		if partitions := m.unverifiedIn(d); len(partitions) > 0 {
			m.o.Logger.Warn("forgetting data directory whose former replicas were not verified in the object store; keep its disk",
				"data_dir", d.Path, "partitions", partitions)
		}
		if err := m.members.giveUp(d.Path); err != nil {
			m.o.Logger.Warn("cannot forget unused data directory", "data_dir", d.Path, "error", err)
		}
	}
}

// mayHaveReplicas reports whether the missing directories of a path have replicas, or may have imported ones.
func (m *Manager) mayHaveReplicas(path string) bool {
	return len(m.replicasIn(m.members.missingAt(path))) > 0 || !m.Drained(path) && len(m.unlocated()) > 0
}

func (m *Manager) slotAt(path string) *slot {
	for _, s := range m.slots {
		if datadir.SamePath(s.path, path) {
			return s
		}
	}
	return nil
}
