package logdirs

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/problem"
	"github.com/chronik-stream/chronik/internal/platform/text"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// slowFlush is how long a flush takes on a disk that is slow.
const slowFlush = time.Second

func (d *disk) slow() bool { return d.watch.Latency() >= slowFlush }

// suspect reports whether the disk has recently been slow while another one was not.
func (d *disk) suspect() bool {
	at := d.slowAt.Load()
	return at != nil && time.Since(*at) < trustAfter
}

// Slow reports whether any disk that is online is slow.
func (m *Manager) Slow() bool {
	return slices.ContainsFunc(m.disks(), func(d *disk) bool { return d.logs.Err() == nil && d.slow() })
}

// Health returns the state and the flush latency of the node's best disk. The others are reported individually.
func (m *Manager) Health() (state clusterv1.Storage, flush time.Duration) {
	disks := m.logDisks()
	if m.controllerOnly() {
		disks = []*disk{m.primary}
	}
	if len(disks) == 0 {
		return clusterv1.Storage_STORAGE_FAILED, 0
	}
	order := []clusterv1.Storage{clusterv1.Storage_STORAGE_OK, clusterv1.Storage_STORAGE_LOW, clusterv1.Storage_STORAGE_FULL}
	best, flush := len(order)-1, time.Duration(math.MaxInt64)
	for _, d := range disks {
		best, flush = min(best, slices.Index(order, d.space.storage())), min(flush, d.watch.Latency())
	}
	if state = order[best]; state == clusterv1.Storage_STORAGE_OK && flush >= slowFlush { // a lack of space counts in any case
		state = clusterv1.Storage_STORAGE_SUSPECT
	}
	return state, flush
}

// LacksSpace reports whether the disk of a directory is full or nearly full.
func (m *Manager) LacksSpace(dir *storage.Directory) bool {
	return slices.ContainsFunc(m.disks(), func(d *disk) bool { return d.logs == dir && d.space.err() != nil })
}

// volume is a file system, which its first directory represents.
type volume struct {
	*disk
	ids [][]byte // of all its directories
	// cordoned is set if new replicas and moves cannot use its space: its directories are cordoned, and another one is not.
	cordoned bool
}

// volumes returns the file systems of the online directories in log.dirs.
func (m *Manager) volumes() (volumes []volume) {
	online := m.logDisks()
	anyOpen := slices.ContainsFunc(online, func(d *disk) bool { return !d.logs.Cordoned() })
	seen := map[uint64]int{}
	for _, d := range online {
		cordoned := anyOpen && d.logs.Cordoned()
		info, err := d.fs.Stat(d.path)
		if at, shared := seen[info.ID.Device]; shared && err == nil && info.ID.Device != 0 {
			volumes[at].ids, volumes[at].cordoned = append(volumes[at].ids, d.id[:]), volumes[at].cordoned && cordoned
			continue
		}
		seen[info.ID.Device] = len(volumes)
		volumes = append(volumes, volume{d, [][]byte{d.id[:]}, cordoned})
	}
	return volumes
}

// Usage returns the total and the free bytes of the file systems that receive new replicas; zeros where unknown.
func (m *Manager) Usage() *clusterv1.DiskUsageResponse_Volume {
	sum := &clusterv1.DiskUsageResponse_Volume{}
	for _, v := range m.volumes() {
		total, free, err := v.logs.Usage()
		if err != nil {
			continue
		}
		part := &clusterv1.DiskUsageResponse_Disk{
			Capacity: int64(min(total, uint64(math.MaxInt64-sum.Capacity))), Free: int64(min(free, uint64(math.MaxInt64-sum.Free))),
			DirectoryIds: v.ids, Cordoned: v.cordoned,
		}
		sum.Disks = append(sum.Disks, part)
		if !v.cordoned {
			sum.Capacity, sum.Free = sum.Capacity+part.Capacity, sum.Free+part.Free
		}
	}
	if ids := m.unmeasured(); len(ids) > 0 { // their logs would otherwise count as a relief for the other disks
		sum.Disks = append(sum.Disks, &clusterv1.DiskUsageResponse_Disk{DirectoryIds: ids, Cordoned: true})
	}
	if len(sum.Disks) == 1 {
		sum.Disks = nil
	}
	return sum
}

// unmeasured returns the directories that may have replicas, but are not among the volumes.
func (m *Manager) unmeasured() (ids [][]byte) {
	for _, id := range m.set.Offline() {
		ids = append(ids, id[:])
	}
	if p := m.primary; !slices.Contains(m.logDisks(), p) && p.hasLogs() {
		ids = append(ids, p.id[:])
	}
	return ids
}

// MirrorRoom returns the bytes that mirrored topics may use on all disks, and on the one with the most. With evicts, they include
// the uploaded segments. Both are nil if that is unknown. excess is how much the disks that are beyond the limit must free
// to reach it. Cordoned disks receive no new logs, so they count only with existing set.
func (m *Manager) MirrorRoom(existing, evicts bool) (room, largest *int64, excess int64) {
	for _, d := range m.volumes() {
		if free := d.space.copyRoom.Load(); free != nil && (existing || !d.cordoned) {
			own := *free
			if evicts {
				own += d.logs.UploadedBytes()
			}
			room = new(*cmp.Or(room, new(int64)) + max(own, 0))
			largest = new(max(*cmp.Or(largest, &own), own, 0))
			excess += max(-own, 0)
		}
	}
	return room, largest, excess
}

// Status describes a data directory.
type Status struct {
	Path string             // absolute
	Logs *storage.Directory // nil if it is offline
}

// Describe returns the directories in the order of log.dirs, followed by the missing ones that are no longer listed.
// A separate metadata directory comes first, if it has logs.
func (m *Manager) Describe() (list []Status) {
	if p := m.primary; !listsPath(m.logDirs(), p.path) && len(p.logs.Logs()) > 0 {
		list = append(list, Status{datadir.Absolute(p.path), p.logs})
	}
	for _, path := range m.logDirs() {
		status := Status{Path: datadir.Absolute(path)}
		if s := m.slotAt(path); s == nil {
			status.Logs = m.primary.logs
		} else if d := s.disk.Load(); d != nil && d.logs.Err() == nil {
			status.Logs = d.logs
		}
		list = append(list, status)
	}
	for _, d := range m.members.missing() {
		if !slices.ContainsFunc(list, func(s Status) bool { return s.Path == d.Path }) {
			list = append(list, Status{Path: d.Path})
		}
	}
	return list
}

// SlowPaths returns the paths of Describe whose disks are slow, compared with this node's other disks or with other nodes.
func (m *Manager) SlowPaths() (paths []string) {
	self := m.o.Image().Broker(m.node)
	all := self != nil && self.Storage == clusterv1.Storage_STORAGE_SUSPECT
	for _, s := range m.Describe() {
		if s.Logs != nil && (all || s.Logs.Slow()) {
			paths = append(paths, s.Path)
		}
	}
	return paths
}

// Problems implements problem.Source.
func (m *Manager) Problems() (problems []problem.Problem) {
	add := func(kind problem.Kind, warning bool, format string, args ...any) {
		problems = append(problems, problem.Problem{Kind: kind, Warning: warning, Message: fmt.Sprintf(format, args...)})
	}
	for _, d := range m.disks() {
		switch err := d.space.err(); {
		case err == nil, d.logs.Err() != nil:
		case d.space.noLogs() && d == m.primary:
			add(problem.DiskSpace, false, "on node %d, the disk of the metadata directory %s is full or nearly full; %s", m.node, d.path, emptyRelief)
		case d.space.noLogs():
			add(problem.DiskSpace, m.controllerOnly(), "on node %d, the disk of %s is full or nearly full; %s", m.node, d.path, emptyRelief)
		default:
			add(problem.DiskSpace, false, "on node %d, %v", m.node, err)
		}
		if d.suspect() && d.logs.Err() == nil {
			add(problem.Logs, true, "the disk of %s on node %d is slow; other nodes lead its partitions where possible", d.path, m.node)
		}
	}
	for _, s := range m.slots {
		if cause := s.cause(); cause != nil && !errors.Is(cause, errNotOpened) {
			harmless := errors.Is(cause, errNoLevel) || m.Drained(s.path) || m.controllerOnly()
			add(problem.Logs, harmless, "data directory %s of node %d is offline (%v); %s", s.path, m.node, cause, s.advice())
		}
	}
	for _, d := range m.members.missing() {
		if s := m.slotAt(d.Path); m.epoch.Load() > 0 && (s == nil || s.cause() == nil) {
			add(problem.Logs, m.Drained(d.Path), "the data directory that node %d had at %s is missing; add its disk to log.dirs, or run "+
				"'chronik-server node replace-disk %[1]d %[3]s' to copy its replicas from other nodes", m.node, d.Path, text.ShellWord(d.Path))
		}
		if partitions := m.unverifiedIn(d); len(partitions) > 0 {
			add(problem.ObjectStore, true, "former replicas in the offline directory %s of node %d may have records that the object store "+
				"has lost (%s); keep that disk, and mount it again; if it is lost, run 'chronik-server node replace-disk %[2]d %[4]s', "+
				"or restart the node without that path in log.dirs", d.Path, m.node, metadata.Clip(strings.Join(partitions, " ")), text.ShellWord(d.Path))
		}
	}
	if m.swapped != nil {
		add(problem.Logs, true, "on node %d, metadata.log.dir (%s) has swapped its mount point with %s, which now has the metadata and "+
			"gets no replicas; stop the node, and swap the mounts or the two settings", m.node, m.o.Config().MetadataDir, m.primary.path)
	}
	for _, warning := range m.cordonWarnings() {
		add(problem.Logs, true, "%s", warning)
	}
	return append(problems, partialLosses(m.o.Image(), m.node)...)
}

// partialLosses warns of the brokers whose awaited records may be lost only in part. The commands that cluster status prints
// for partitions without a leader cover a whole broker, so they would also delete the records on its intact disks.
func partialLosses(img *metadata.Image, self int32) (problems []problem.Problem) {
	for _, b := range img.Brokers() {
		if !b.Fenced && b.ID != self { // a running broker reports itself, so that no node scans all partitions
			continue
		}
		var format string
		switch awaited := awaitedDirectories(img, b); {
		case awaited > 0 && b.Fenced:
			format = "node %d has several data directories; if only some of its disks are lost, replace them and start it with " +
				"--replace-disk before you abandon any records, because its other disks may have them" + img.OldDisksCaveat()
		case awaited > 1:
			format = "partitions wait for several data directories of node %d; mount those that still work before you abandon any records"
		default:
			continue
		}
		problems = append(problems, problem.Problem{Kind: problem.Logs, Warning: true, Message: fmt.Sprintf(format, b.ID)})
	}
	return problems
}

// awaitedDirectories returns how many directories of a broker have the last copy of a partition without a leader. It returns 0
// for a broker with one directory.
func awaitedDirectories(img *metadata.Image, b *metadata.Broker) int {
	if !b.HasSeveralDirectories() {
		return 0
	}
	awaited := map[metadata.ID]bool{}
	for _, p := range img.BrokerPartitions(b.ID, metadata.RoleReplica) {
		if p.Leader == metadata.NoLeader && p.LastCopy(b.ID) {
			dir, _ := p.Directory(b.ID)
			awaited[dir] = true
		}
	}
	return len(awaited)
}
