package moves

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/storage"
)

// rank orders the moves. Only those with the lowest rank run, one after the other, and they interrupt the rest.
type rank int

const (
	unblocking rank = iota // the source rejects all writes
	resuming               // it rejects those of replicated partitions
	rescuing               // it soon will
	relieving              // the source is crowded or starved
	draining
	ordinary
	lagging // it may never finish
	waiting // its log is not in service
)

// lag is why a move cannot finish for now.
type lag struct {
	warning string
	// persists reports whether the cause remains, given the pressure of the source. A pass cannot find that out, because the
	// move gets none while there are other moves.
	persists func(source rank) bool
}

// pass describes a complete pass of a move.
type pass struct {
	began  time.Time
	end    int64 // of the log at that time
	copied int64 // in bytes
}

// outgrown returns the lag of a move whose last pass, which has just ended, was no shorter than the one before. It persists
// while the log accepts records, and grows more than half as fast as that pass has copied it. The growth is averaged over
// one to two durations of the pass, which evens out bursts, but does not depend on how long the move has waited.
func (m *Mover) outgrown(p *replica.Partition, log *storage.Log, before, last pass) *lag {
	limit, window := m.rate(), time.Since(last.began)
	speed := float64(max(last.end-before.end, 0)) / window.Seconds()
	older, newer := last, last // only Run uses them
	return &lag{
		warning: fmt.Sprintf("node %d cannot finish the move of %s from %s, because the log grows as fast as it is copied; raise "+
			"replica.alter.log.dirs.io.max.bytes.per.second if it is set, or throttle the producers", m.o.NodeID, log, log.Directory().Path()),
		persists: func(rank) bool {
			if time.Since(newer.began) >= window {
				older, newer = newer, pass{began: time.Now(), end: log.End()}
			}
			growth := float64(log.End()-older.end) / time.Since(older.began).Seconds()
			leader, _ := p.LeaderEpoch()
			accepts := log.HasRoom(leader == m.o.NodeID) && !log.Directory().Full()
			return growth > speed/2 && m.rate() <= limit && accepts
		},
	}
}

// pressure returns the rank of the moves that leave a directory.
func (m *Mover) pressure(dir *storage.Directory) rank {
	switch d := m.measure(dir); {
	case d.full:
		return unblocking
	case d.lacking:
		return resuming
	case d.needsRescue():
		return rescuing
	case d.crowded(), d.starved():
		return relieving
	case d.drained:
		return draining
	}
	return ordinary
}

// foremost returns the moves with the lowest rank, and that rank. If their disks need space immediately, the shortest
// move comes first, because a move frees nothing until it ends.
func (m *Mover) foremost() (jobs []*job, lowest rank) {
	pressures := map[*storage.Directory]rank{}
	for _, dir := range m.o.Replicas.Directories().All() {
		pressures[dir] = m.pressure(dir)
	}
	lowest = waiting
	for _, j := range m.list() {
		switch r := m.rankOf(j, pressures); {
		case r < lowest:
			jobs, lowest = []*job{j}, r
		case r == lowest:
			jobs = append(jobs, j)
		}
	}
	if lowest <= rescuing {
		rest := make(map[*job]int64, len(jobs)) // the logs grow during the sort
		for _, j := range jobs {
			rest[j] = m.remaining(j)
		}
		slices.SortStableFunc(jobs, func(a, b *job) int { return cmp.Compare(rest[a], rest[b]) })
	}
	return jobs, lowest
}

func (m *Mover) rankOf(j *job, pressures map[*storage.Directory]rank) rank {
	p, err := m.o.Replicas.ByID(j.move.ID.TopicID, j.move.ID.Partition)
	if err != nil {
		return waiting
	}
	log := p.MovableLog()
	if log == nil {
		return waiting
	}
	r, online := pressures[log.Directory()]
	if !online {
		return waiting
	}
	if l := j.lag.Load(); l != nil && !l.persists(r) {
		j.lag.Store(nil)
	}
	if j.lag.Load() != nil || j.automatic && m.wasUnreadable(log) {
		return lagging
	}
	return r
}

// wasUnreadable reports whether a log has caused its last move to fail.
func (m *Mover) wasUnreadable(log *storage.Log) bool {
	return m.canceled.get(log.ID().MoveID()).unreadable
}

// overtaking returns an automatic move that is more urgent than those of the lowest rank, or nil.
func (m *Mover) overtaking(jobs []*job, lowest rank) (*replica.Partition, *storage.Directory) {
	p, to := m.choose(false) // even during relief, because it updates the warnings about drains
	if p == nil || m.wasUnreadable(p.LocalLog()) {
		return nil, nil
	}
	log := p.LocalLog()
	if r := m.pressure(log.Directory()); r < lowest || r == lowest && r <= rescuing && m.freesSooner(log, to, jobs) {
		return p, to
	}
	return nil, nil
}

// freesSooner reports whether a log would free space much sooner than the first of some moves, and leave them their room.
func (m *Mover) freesSooner(log *storage.Log, to *storage.Directory, than []*job) bool {
	source, target := m.measure(log.Directory()), m.measure(to)
	size, rest := log.Size(), m.remaining(than[0])
	return size < rest/2 && source.quicker(size, rest) && target.useWith(size+m.claimed(to, than)) <= ceiling
}

// claimed returns the bytes that some moves have yet to copy into a directory. It omits the moves that do not fit, because
// they will be canceled without freeing any space.
func (m *Mover) claimed(to *storage.Directory, jobs []*job) (bytes int64) {
	room, _ := roomIn(to)
	for _, j := range jobs {
		if rest := m.remaining(j); j.move.Destination() == to && bytes+rest <= room {
			bytes += rest
		}
	}
	return bytes
}

// due returns the moves of the next round. It starts a more urgent move even if others are unfinished.
func (m *Mover) due() []*job {
	jobs, lowest := m.foremost()
	if len(jobs) == 0 {
		return nil
	}
	if p, to := m.overtaking(jobs, lowest); p != nil {
		m.start(p, to)
		jobs, _ = m.foremost()
	}
	return jobs
}

// mustYield reports whether a move that is copying delays a more urgent one. It checks once per interval.
func (m *Mover) mustYield(j *job) bool {
	if time.Since(m.checkedAt) < interval {
		return false
	}
	m.checkedAt = time.Now()
	jobs, lowest := m.foremost()
	if !slices.Contains(jobs, j) || lowest <= rescuing && m.remaining(jobs[0]) < m.remaining(j)/2 {
		return true
	}
	p, _ := m.overtaking(jobs, lowest)
	return p != nil
}
