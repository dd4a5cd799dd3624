package memory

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

// hierarchy is a tree of control groups that can bound memory.
type hierarchy struct {
	kind   string   // of its file system
	option string   // an option that its mount has
	dir    string   // the usual mount point
	limits []string // files of a group with limits in bytes
}

// memory.high is a limit too: a group beyond it is not killed, but its processes hardly run.
var (
	version1 = hierarchy{"cgroup", "memory", groups + "/memory", []string{"memory.limit_in_bytes"}}
	version2 = hierarchy{"cgroup2", "", groups, []string{"memory.max", "memory.high"}}
)

// Granted returns the memory limit of the process's control group or of one above it, in bytes: that of a container or a systemd
// unit. It returns 0 if there is none. read reads a file.
func Granted(read func(name string) ([]byte, error)) int64 {
	own, err := read(ownGroups)
	if err != nil {
		return 0
	}
	mounted, _ := read(mounts) // if it cannot be read, the usual mount points are tried
	least := int64(math.MaxInt64)
	for line := range strings.Lines(string(own)) {
		_, rest, _ := strings.Cut(strings.TrimSpace(line), ":")
		controllers, group, ok := strings.Cut(rest, ":")
		h := version2
		switch {
		case !ok:
			continue
		case controllers == "":
		case slices.Contains(strings.Split(controllers, ","), "memory"):
			h = version1
		default:
			continue
		}
		for dir, p := range h.find(string(mounted), path.Clean("/"+group)) {
			for ; ; p = path.Dir(p) {
				for _, file := range h.limits {
					if text, err := read(path.Join(dir, p, file)); err == nil {
						least = min(least, parseLimit(string(text)))
					}
				}
				if p == "/" {
					break
				}
			}
		}
	}
	if least == math.MaxInt64 {
		return 0
	}
	return least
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

func parseLimit(text string) int64 {
	n, err := strconv.ParseInt(strings.TrimSpace(text), 10, 64)
	if err != nil || n <= 0 || n >= unlimited { // err is set for "max"
		return math.MaxInt64
	}
	return n
}
