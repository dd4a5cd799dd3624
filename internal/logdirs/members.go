package logdirs

import (
	"cmp"
	"slices"
	"sync/atomic"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
)

// members is the durable list of the directories that the node has used and not given up. It is empty on a node that
// has always had one.
type members struct {
	m      *Manager
	saving chan struct{} // a mutex, locked by sending, because it is held across I/O
	list   atomic.Pointer[[]datadir.Member]
}

// loadMembers reads the list, and updates the paths of the directories that were found at startup.
func loadMembers(m *Manager) (*members, error) {
	list, err := datadir.LoadMembers(m.primary.fs, m.primary.path)
	if err != nil {
		return nil, err
	}
	if len(list) > 0 {
		list = mountedAt(list, m.primary.id, m.primary.path, m.primary.mountPoint())
	}
	for _, path := range m.o.Layout.Secondaries() {
		if id := m.o.Layout.Found[path].DirectoryID; indexOf(list, id) >= 0 {
			list = seenAt(list, id, path)
		}
	}
	k := &members{m: m, saving: make(chan struct{}, 1)}
	k.list.Store(&list)
	return k, nil
}

func indexOf(list []datadir.Member, id metadata.ID) int {
	return slices.IndexFunc(list, func(m datadir.Member) bool { return m.ID == id })
}

// seenAt returns the list with a directory at a path. A directory that was there before takes the path that this one
// has left, so that after swapped mount points, the missing directory belongs to the path that is empty.
func seenAt(list []datadir.Member, id metadata.ID, path string) []datadir.Member {
	list, path = slices.Clone(list), datadir.Absolute(path)
	at := indexOf(list, id)
	if at < 0 {
		return append(list, datadir.Member{ID: id, Path: path})
	}
	for i := range list {
		if list[i].Path == path {
			setPath(&list[i], list[at].Path)
			list[i].MountPoint = list[at].MountPoint
		}
	}
	setPath(&list[at], path)
	return list
}

// mountedAt is seenAt with the mount point of the path. The metadata directory needs one too, because a missing directory
// can inherit its path.
func mountedAt(list []datadir.Member, id metadata.ID, path, mountPoint string) []datadir.Member {
	list = seenAt(list, id, path)
	list[indexOf(list, id)].MountPoint = mountPoint
	return list
}

func setPath(d *datadir.Member, path string) {
	if d.Path != path {
		d.Path, d.FormerPath = path, cmp.Or(d.FormerPath, d.Path)
	}
}

func (k *members) all() []datadir.Member { return *k.list.Load() }

// several reports whether the node has used a secondary directory.
func (k *members) several() bool { return len(k.all()) > 1 }

// missing returns the directories that are not online.
func (k *members) missing() []datadir.Member {
	return slices.DeleteFunc(slices.Clone(k.all()), func(d datadir.Member) bool { return k.m.set.Online(d.ID) != nil })
}

// missingAt returns the directories that are not online, and were last seen at a path.
func (k *members) missingAt(path string) []datadir.Member {
	return slices.DeleteFunc(k.missing(), func(d datadir.Member) bool { return !datadir.SamePath(d.Path, path) })
}

// awaited returns the directories whose replicas wait for them when they are offline: all but the drained ones.
func (k *members) awaited() (ids [][16]byte) {
	for _, d := range k.all() {
		if !k.m.Drained(d.Path) {
			ids = append(ids, d.ID)
		}
	}
	return ids
}

// found durably records that a directory is at a path.
func (k *members) found(id metadata.ID, path, mountPoint string) error {
	return k.change(func(list []datadir.Member) []datadir.Member {
		if p := k.m.primary; indexOf(list, p.id) < 0 {
			list = mountedAt(list, p.id, p.path, p.mountPoint())
		}
		return mountedAt(list, id, path, mountPoint)
	})
}

// setCluster durably records the cluster ID in the meta.properties of a listed directory.
func (k *members) setCluster(id metadata.ID, clusterID string) error {
	return k.change(func(list []datadir.Member) []datadir.Member {
		list = slices.Clone(list)
		if at := indexOf(list, id); at >= 0 {
			list[at].ClusterID = clusterID
		}
		return list
	})
}

// giveUp durably forgets the missing directories of a path. Their replicas are then copied again.
func (k *members) giveUp(path string) error {
	return k.change(func(list []datadir.Member) []datadir.Member {
		gone := k.missingAt(path)
		return slices.DeleteFunc(slices.Clone(list), func(d datadir.Member) bool { return slices.Contains(gone, d) })
	})
}

func (k *members) change(f func([]datadir.Member) []datadir.Member) error {
	k.saving <- struct{}{}
	defer func() { <-k.saving }()
	p := k.m.primary
	list := f(k.all())
	if stored, err := datadir.LoadMembers(p.fs, p.path); err != nil || !slices.Equal(stored, list) {
		if err := p.reserve.Room(func() error { return datadir.SaveMembers(p.fs, p.path, list) }); err != nil {
			return err
		}
	}
	k.list.Store(&list)
	return nil
}
