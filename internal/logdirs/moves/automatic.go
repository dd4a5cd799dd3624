package moves

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/storage"
)

// failurePause is how long automatic moves skip the log or the destination that has caused one to fail.
const failurePause = time.Minute

const removalPoll = 5 * time.Millisecond

// backoff has the time of the last failure by directory ID. Moves between the other directories must continue, because a disk
// can fill up during the pause.
type backoff map[[16]byte]time.Time

func (b backoff) start(dir *storage.Directory) { b[dir.ID()] = time.Now() }

func (b backoff) active(dir *storage.Directory) bool { return time.Since(b[dir.ID()]) < failurePause }

// recent outlasts the pause, because the next failure can take longer. Two failing destinations would otherwise take turns.
func (b backoff) recent(dir *storage.Directory) bool { return time.Since(b[dir.ID()]) < canceledAge }

// start requests an automatic move. It does nothing if p is nil.
func (m *Mover) start(p *replica.Partition, to *storage.Directory) {
	if p == nil {
		return
	}
	if err := m.begin(p, to, false); err != nil {
		m.o.Logger.Warn("cannot start to move log; retrying", "to", to.Path(), "error", err, "retry_in", failurePause)
		m.recordFailure(p.LocalLog(), to, err)
		m.badTargets.start(to)
	}
}

// choose returns the next automatic move, or nil if none is needed or possible.
func (m *Mover) choose(balance bool) (*replica.Partition, *storage.Directory) {
	dirs := m.o.Replicas.Directories().All()
	disks := make([]disk, len(dirs))
	partitions := make([][]*replica.Partition, len(dirs))
	for i, dir := range dirs {
		disks[i] = m.measure(dir)
		disks[i].incoming = m.incoming(dir)
	}
	var stuck []string
	for i, dir := range dirs {
		if dir.Freeing() && !disks[i].drained { // the free space does not show the last move yet
			return nil, nil
		}
		if needsLogs(disks, i, balance) {
			partitions[i] = m.movable(dir, disks[i].drained)
		}
		// A move that cannot finish frees no space, so further ones would start until all logs had a second copy.
		if at := slices.IndexFunc(partitions[i], m.promoting); at >= 0 && !disks[i].crowded() && !disks[i].starved() {
			if disks[i].drained {
				stuck = append(stuck, fmt.Sprintf("node %d cannot finish the drain of %s until the promotion of topic %s has finished or is canceled",
					m.o.NodeID, dir.Path(), partitions[i][at].Topic))
			}
			partitions[i] = slices.DeleteFunc(partitions[i], m.promoting)
		}
		m.describeLogs(&disks[i], partitions[i])
	}
	for i, dir := range dirs {
		if obstacle := drainObstacle(disks, i); obstacle != "" {
			stuck = append(stuck, fmt.Sprintf("node %d cannot drain %s, because %s", m.o.NodeID, dir.Path(), obstacle))
		}
	}
	m.stuck.Store(&stuck)
	if c, ok := plan(disks, balance); ok {
		return partitions[c.from][c.log], dirs[c.to]
	}
	return nil, nil
}

// awaitRemoval waits briefly until the original of a small log is removed, because choose would otherwise plan only one move
// per interval. After a large log, that pause lets the file system update its free space.
func awaitRemoval(ctx context.Context, original *storage.Log) {
	dir := original.Directory()
	if total, _, err := dir.Usage(); err != nil || float64(original.Size()) > negligible*float64(total) {
		return
	}
	for began := time.Now(); dir.Freeing() && time.Since(began) < interval; {
		if clock.Sleep(ctx, removalPoll) != nil {
			return
		}
	}
}

// drainObstacle explains why no log of a drained disk can move. It returns "" if a log only awaits its turn or a retry.
func drainObstacle(disks []disk, from int) string {
	if !disks[from].drained || len(disks[from].logs) == 0 {
		return ""
	}
	later := withRetries(disks, true)
	var targets []int
	for to := range later {
		if later[to].accepts {
			targets = append(targets, to)
		}
	}
	if _, fits := drain(later, from, targets); fits {
		return ""
	}
	for to := range later {
		later[to].held = 0
	}
	if _, fits := drain(later, from, targets); fits {
		return "uploads to the object store still keep the space of deleted files in its other directories; " +
			"wait for them, or raise remote.log.manager.copy.max.bytes.per.second if it is set"
	}
	return "its other directories are cordoned, offline or too full; " +
		"add space, lower the local retention of tiered topics, or move partitions to other nodes"
}

func (m *Mover) describeLogs(d *disk, partitions []*replica.Partition) {
	d.pinned, d.mirrors.logs, d.canceled = map[int]bool{}, map[int]bool{}, map[int]cancellation{}
	for i, p := range partitions {
		log := p.LocalLog()
		d.logs, d.inodes.logs = append(d.logs, log.Size()), append(d.inodes.logs, int64(log.MaxFiles()))
		d.pinned[i] = m.pinned(log.ID().MoveID())
		if c := m.canceled.get(log.ID().MoveID()); !c.at.IsZero() {
			d.canceled[i] = c
		}
		d.mirrors.logs[i], _ = log.Mirrored()
	}
}

// needsLogs reports whether a log may have to leave a disk. It saves listing the logs of balanced disks.
func needsLogs(disks []disk, from int, balance bool) bool {
	use := disks[from].use(0)
	for _, other := range disks {
		if balance && other.accepts && use-other.use(0) > uneven {
			return true
		}
	}
	return disks[from].drained || disks[from].crowded() || disks[from].starved()
}

func (m *Mover) measure(dir *storage.Directory) disk {
	total, free, err := dir.Usage()
	if err != nil {
		return disk{}
	}
	d := disk{
		id: dir.ID(), inodes: inodesOf(dir), full: dir.Full(), lacking: dir.LacksSpace(),
		total: int64(min(total, math.MaxInt64)), free: int64(min(free, math.MaxInt64)), count: len(dir.Logs()),
		drained: m.o.Drained(dir.Path()), slow: dir.Slow(), failed: m.badTargets.recent(dir),
		accepts: !dir.MetadataOnly() && !dir.Cordoned() && !dir.LacksSpace(), paused: m.badTargets.active(dir),
		mirrors: mirrors{reserve: dir.CopyReserve()},
	}
	for _, log := range dir.Logs() {
		mirrored, tiered := log.Mirrored()
		d.mirrors.any, d.mirrors.untiered = d.mirrors.any || mirrored, d.mirrors.untiered || mirrored && !tiered
	}
	d.atQuota, d.hasQuota = m.checkQuota(dir, &d)
	// An upload may keep the files of a log that has moved. Further moves would then empty the disk without freeing any space.
	d.held = min(dir.HeldBytes(), d.total-d.free)
	d.free += d.held
	return d
}

func inodesOf(dir *storage.Directory) inodes {
	total, free := dir.Inodes()
	return inodes{total: int64(min(total, math.MaxInt64)), free: int64(min(free, math.MaxInt64))}
}

// movable returns the replicas in a directory that can start to move. It omits those that were just found unreadable.
// Except in a drain, it also omits the logs whose space Kafka's original files would mostly keep, because such moves
// only fill the destination.
func (m *Mover) movable(dir *storage.Directory, drained bool) (partitions []*replica.Partition) {
	held := !drained && dir.KeepsOriginals()
	for _, log := range dir.Logs() {
		if held && log.MostlyLinked() {
			continue
		}
		id := log.ID()
		if c := m.canceled.get(id.MoveID()); c.unreadable && time.Since(c.at) < failurePause {
			continue
		}
		if p, err := m.o.Replicas.ByID(id.TopicID, id.Partition); err == nil && p.MovableLog() == log && m.find(id.MoveID()) == nil {
			partitions = append(partitions, p)
		}
	}
	return partitions
}
