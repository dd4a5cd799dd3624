package logdirs

import (
	"errors"
	"fmt"
	"slices"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/text"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
)

func listsPath(list []string, path string) bool {
	return slices.ContainsFunc(list, func(p string) bool { return datadir.SamePath(p, path) })
}

// Drained reports whether drained.log.dirs has a path.
func (m *Manager) Drained(path string) bool { return listsPath(m.o.Config().DrainedLogDirs, path) }

// ListedPaths returns the absolute form of each entry of cordoned.log.dirs and drained.log.dirs.
func (m *Manager) ListedPaths() map[string]string {
	c, paths := m.o.Config(), map[string]string{}
	for _, entry := range slices.Concat(c.CordonedLogDirs, c.DrainedLogDirs) {
		paths[entry] = datadir.Absolute(entry)
	}
	return paths
}

func (m *Manager) cordoned(path string) bool {
	list := m.o.Config().CordonedLogDirs
	replaced := !listsPath(m.logDirs(), path) && m.members.several() // a separate metadata directory
	return replaced || m.cordonedElsewhere(path) || slices.Contains(list, "*") || listsPath(list, path) || m.Drained(path)
}

// cordonedElsewhere is leftCordon for the directory at a path.
func (m *Manager) cordonedElsewhere(path string) bool {
	return slices.ContainsFunc(m.members.all(), func(d datadir.Member) bool { return m.leftCordon(d) && datadir.SamePath(d.Path, path) })
}

// Devices returns the device number of each directory that accepts replicas unless its path is cordoned or drained.
func (m *Manager) Devices() map[string]uint64 {
	devices := map[string]uint64{}
	for _, d := range m.logDisks() {
		if !m.cordonedElsewhere(d.path) {
			devices[datadir.Absolute(d.path)] = deviceOf(d.fs, d.path)
		}
	}
	return devices
}

// deviceOf returns the device number of a path, or 0 if it is unknown.
func deviceOf(fsys vfs.FS, path string) uint64 {
	info, err := fsys.Stat(path)
	if err != nil {
		return 0
	}
	return info.ID.Device
}

func (m *Manager) applyCordons() {
	for _, d := range m.disks() {
		d.logs.SetCordoned(m.cordoned(d.path))
	}
}

// Cordoned reports whether the configuration leaves the node no directory for new replicas.
func (m *Manager) Cordoned() bool {
	if !m.set.Several() {
		return len(m.o.Config().CordonedLogDirs) > 0
	}
	return !slices.ContainsFunc(m.logDisks(), func(d *disk) bool { return !m.cordoned(d.path) })
}

// CheckCordon rejects a new value of cordoned.log.dirs that would cordon more than it lists. Until the cluster supports
// several directories, the controller applies any value to the whole node.
func (m *Manager) CheckCordon(paths []string) error {
	unlisted := func(d *disk) bool { return !listsPath(paths, d.path) }
	switch {
	case !m.set.Several(), m.o.Image().HasDirectories():
	case len(paths) == 0, slices.Contains(paths, "*"), slices.Equal(paths, m.o.Config().CordonedLogDirs):
	case slices.ContainsFunc(m.logDisks(), unlisted):
		return fmt.Errorf("cordoned.log.dirs would cordon all of node %d, because the cluster does not support several directories yet; "+
			"upgrade all nodes, then run 'chronik-server cluster upgrade'", m.node)
	}
	return nil
}

// CheckCordonEntries rejects a dynamic value of cordoned.log.dirs that adds an unknown path, repeats a path, or combines one with
// the wildcard, as Kafka does. Existing entries remain valid, because their disks may have been removed since. On a node with one
// directory, any value cordons the node.
func (m *Manager) CheckCordonEntries(value string) error {
	paths, before := config.Items(value), m.pathList(metadata.CordonedLogDirs).paths
	if !m.set.Several() || slices.Equal(paths, before) {
		return nil
	}
	for i, path := range paths {
		switch {
		case path == "*" && len(paths) > 1:
			return errors.New("cordoned.log.dirs cannot combine * with other entries")
		case listsPath(paths[:i], path):
			return fmt.Errorf("cordoned.log.dirs lists %s twice", metadata.Clip(path))
		case path != "*" && !listsPath(before, path) && !m.hasPath(path):
			return fmt.Errorf("cordoned.log.dirs lists %s, which is not a data directory of node %d; see 'chronik-server cluster disk'",
				metadata.Clip(path), m.node)
		}
	}
	return nil
}

// hasPath reports whether the node has an online or offline directory at a path.
func (m *Manager) hasPath(path string) bool {
	return listsPath(m.logDirs(), path) || m.HasMetadata(path) || len(m.members.missingAt(path)) > 0
}

// leftCordon reports whether a directory is cordoned or drained under its former path, but not under its current one. It then
// stays cordoned. Otherwise swapped mount points would move replicas back to a disk that the operator is about to remove.
func (m *Manager) leftCordon(d datadir.Member) bool {
	left := func(list []string) bool { return listsPath(list, d.FormerPath) && !listsPath(list, d.Path) }
	return d.FormerPath != "" && (left(m.o.Config().CordonedLogDirs) || left(m.o.Config().DrainedLogDirs))
}

// forgetFormerPaths keeps a later cordon of a path from applying to a directory that was there earlier. The node must have
// its dynamic configuration.
func (m *Manager) forgetFormerPaths() {
	obsolete := func(d datadir.Member) bool { return d.FormerPath != "" && !m.leftCordon(d) }
	if !slices.ContainsFunc(m.members.all(), obsolete) {
		return
	}
	err := m.members.change(func(list []datadir.Member) []datadir.Member {
		list = slices.Clone(list)
		for i, d := range list {
			if obsolete(d) {
				list[i].FormerPath = ""
			}
		}
		return list
	})
	if err != nil {
		m.o.Logger.Debug("cannot forget former paths of data directories; retrying", "error", err)
	}
}

// cordonWarnings describes the entries of cordoned.log.dirs and drained.log.dirs that do not name the intended directory.
func (m *Manager) cordonWarnings() (warnings []string) {
	if !m.set.Several() {
		return nil
	}
	for _, d := range m.members.all() {
		if m.leftCordon(d) && m.set.Online(d.ID) != nil {
			warnings = append(warnings, fmt.Sprintf("the data directory %s of node %d was cordoned or drained at its former path %s, and stays "+
				"cordoned; run 'chronik-server node uncordon %[2]d --dir %[4]s', and repeat the cordon or drain with the new path",
				d.Path, m.node, d.FormerPath, text.ShellWord(d.FormerPath)))
		}
	}
	check := func(property, path string) {
		former := slices.ContainsFunc(m.members.all(), func(d datadir.Member) bool { return m.leftCordon(d) && datadir.SamePath(d.FormerPath, path) })
		if !former && !m.hasPath(path) {
			warnings = append(warnings, fmt.Sprintf("%s of node %d lists %s, which is not one of its data directories and has no effect; "+
				"correct or remove the entry", property, m.node, path))
		}
	}
	for _, path := range m.o.Config().CordonedLogDirs {
		if path != "*" {
			check("cordoned.log.dirs", path)
		}
	}
	for _, path := range m.o.Config().DrainedLogDirs {
		check("drained.log.dirs", path)
	}
	return warnings
}
