package moves

import (
	"slices"

	"github.com/chronik-stream/chronik/internal/storage"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// AdjustUsage adds what the balancer must know of the moves between disks to the node's usage.
//
// A log that moves counts only at its source. Otherwise its own copy would take the room that the balancer expects for it. The
// balancer would then cancel the reassignments that the move makes room for, or send the same log to another node.
func (m *Mover) AdjustUsage(v *clusterv1.DiskUsageResponse_Volume) {
	staged := map[[16]byte]int64{}
	for _, j := range m.list() {
		to, copied := j.move.Destination(), j.move.Copied()
		staged[to.ID()] += copied
		if log := m.original(j); log != nil && inVolume(log.Directory()) && inVolume(to) {
			v.Free = min(v.Free+copied, v.Capacity)
		}
	}
	if len(v.Disks) == 0 {
		return
	}
	dirs := m.o.Replicas.Directories()
	files := filesToRelieve(dirs)
	for _, disk := range v.Disks {
		for _, id := range disk.DirectoryIds {
			disk.Free = min(disk.Free+staged[[16]byte(id)], disk.Capacity)
		}
		disk.Exhausted = !slices.ContainsFunc(disk.DirectoryIds, func(id []byte) bool {
			dir := dirs.Online([16]byte(id))
			return dir != nil && !dir.Full() && !new(inodesOf(dir)).crowded(int64(files))
		})
	}
}

// filesToRelieve returns the most files that one move needs to relieve a disk that lacks space, or 0 if none does.
func filesToRelieve(dirs *storage.Directories) (files int) {
	for _, dir := range dirs.All() {
		if total, free, err := dir.Usage(); err == nil && float64(free) < (1-crowded)*float64(total) {
			for _, log := range dir.Logs() {
				files = max(files, log.MaxFiles())
			}
		}
	}
	return files
}

// inVolume reports whether the sums of the node's usage include a directory.
func inVolume(dir *storage.Directory) bool { return dir.Err() == nil && !dir.Cordoned() }

// original returns the log of a move, or nil if it was never opened or its replica is gone.
func (m *Mover) original(j *job) *storage.Log {
	p, err := m.o.Replicas.ByID(j.move.ID.TopicID, j.move.ID.Partition)
	if err != nil {
		return nil
	}
	return p.LocalLog()
}

// remaining returns the bytes that a move has yet to copy.
func (m *Mover) remaining(j *job) int64 {
	log := m.original(j)
	if log == nil {
		return 0
	}
	return max(log.Size()-j.move.Copied(), 0)
}

// incoming returns the bytes that the moves into a directory have yet to copy.
func (m *Mover) incoming(dir *storage.Directory) (bytes int64) {
	for _, j := range m.list() {
		if j.move.Destination() == dir {
			bytes += m.remaining(j)
		}
	}
	return bytes
}

// evict cancels a waiting move whose copy takes space that the logs of its destination need, and reports whether it did. A move
// may wait indefinitely, for example for its offline source. While it copies, it checks the space itself.
func (m *Mover) evict(j *job) bool {
	to := j.move.Destination()
	if len(j.running) > 0 || j.move.Copied() == 0 || checkRoom(to, 0, 0) == nil && !to.Full() {
		return false
	}
	j.cancel()
	m.recordCancellation(j.move, "the destination is nearly full")
	return true
}
