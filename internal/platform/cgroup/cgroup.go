// Package cgroup reads the limits of the process's Linux control group: those of a container or a systemd unit.
package cgroup

import (
	"math"
	"path"
	"slices"
	"strconv"
	"strings"
)

// Paths of Linux's control groups.
const (
	ownGroups = "/proc/self/cgroup"
	mounts    = "/proc/self/mountinfo"
	groups    = "/sys/fs/cgroup" // unless mounts says otherwise
)

// A Reader reads a file.
type Reader func(name string) ([]byte, error)

// hierarchy is a tree of control groups.
type hierarchy struct {
	kind   string // of its file system
	option string // an option that its mount has
	dir    string // the usual mount point
}

// Memory returns the memory limit in bytes, or 0 if there is none. memory.high counts as a limit: a group beyond it
// is not killed, but its processes hardly run.
func Memory(read Reader) int64 {
	var limits []int64
	for _, dir := range directories(read, "memory") {
		for _, file := range []string{"memory.max", "memory.high", "memory.limit_in_bytes"} {
			if n := read.limit(dir, file, 0); n > 0 {
				limits = append(limits, n)
			}
		}
	}
	return least(limits)
}

// CPU returns the CPU quota in cores, or 0 if there is none.
func CPU(read Reader) float64 {
	var limits []float64
	for _, dir := range directories(read, "cpu") {
		quota, period := read.limit(dir, "cpu.max", 0), read.limit(dir, "cpu.max", 1)
		if period == 0 {
			quota, period = read.limit(dir, "cpu.cfs_quota_us", 0), read.limit(dir, "cpu.cfs_period_us", 0)
		}
		if quota > 0 && period > 0 {
			limits = append(limits, float64(quota)/float64(period))
		}
	}
	return least(limits)
}

func least[T int64 | float64](limits []T) T {
	if len(limits) == 0 {
		return 0
	}
	return slices.Min(limits)
}

// directories returns the directories of the process's groups that can have a controller, and those of their parents.
func directories(read Reader, controller string) (dirs []string) {
	own, err := read(ownGroups)
	if err != nil {
		return nil
	}
	mounted, _ := read(mounts) // if it cannot be read, the usual mount points are tried
	for line := range strings.Lines(string(own)) {
		_, rest, _ := strings.Cut(strings.TrimSpace(line), ":")
		controllers, group, ok := strings.Cut(rest, ":")
		h := hierarchy{"cgroup2", "", groups}
		switch {
		case !ok:
			continue
		case controllers == "":
		case slices.Contains(strings.Split(controllers, ","), controller):
			h = hierarchy{"cgroup", controller, path.Join(groups, controller)}
		default:
			continue
		}
		for dir, p := range h.find(string(mounted), path.Clean("/"+group)) {
			for ; p != "/"; p = path.Dir(p) {
				dirs = append(dirs, path.Join(dir, p))
			}
			dirs = append(dirs, dir)
		}
	}
	return dirs
}

// find yields the mount points of the hierarchy, and the path of a group below each. In a container the group's path may be that
// on the host, while the mount begins at the group or above it.
func (h *hierarchy) find(mounted, group string) func(yield func(dir, p string) bool) {
	return func(yield func(dir, p string) bool) {
		found := false
		for line := range strings.Lines(mounted) {
			mount, system, _ := strings.Cut(line, " - ")
			m, s := strings.Fields(mount), strings.Fields(system)
			if len(m) < 5 || len(s) < 3 || s[0] != h.kind || h.option != "" && !slices.Contains(strings.Split(s[2], ","), h.option) {
				continue
			}
			found = true
			root, dir := m[3], m[4]
			below, ok := strings.CutPrefix(group+"/", strings.TrimSuffix(root, "/")+"/")
			if !ok {
				below = "" // the group is not below the mount; the mount's root is the nearest group that can be read
			}
			if !yield(dir, path.Clean("/"+below)) {
				return
			}
		}
		if !found {
			yield(h.dir, group)
		}
	}
}

// unlimited is the value from which a limit of version 1 means that there is none.
const unlimited = math.MaxInt64 / 2

// limit returns one field of a group's file, or 0 if it is missing or means that there is no limit.
func (read Reader) limit(dir, file string, field int) int64 {
	text, err := read(path.Join(dir, file))
	fields := strings.Fields(string(text))
	if err != nil || field >= len(fields) {
		return 0
	}
	n, err := strconv.ParseInt(fields[field], 10, 64)
	if err != nil || n < 0 || n >= unlimited { // err is set for "max"
		return 0
	}
	return n
}
