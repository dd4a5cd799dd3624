package streams

import (
	"cmp"
	"slices"
)

// AssignorName is the name of the only task assignor.
const AssignorName = "sticky"

// Candidate is what the assignor knows about a member.
type Candidate struct {
	ID       string
	Process  string
	Previous Assignment   // its last target assignment
	Stored   []TaskOffset // the state on its process's disk
}

// Sticky makes each task active on one member, with counts that differ by at most one. It also places standby
// copies of each stateful task, each in a separate process, as far as there are processes. Within those rules,
// a task stays where its state is. The result is parallel to members and does not depend on their order.
func Sticky(l *Layout, members []Candidate, standbys int) []Assignment {
	if len(members) == 0 {
		return nil
	}
	out := make([]Assignment, len(members))
	s := &sticky{processes: map[string]*process{}}
	for i := range members {
		s.workers = append(s.workers, &worker{Candidate: &members[i], Assignment: &out[i]})
	}
	s.groupWorkers()
	s.locateState(l)
	s.setQuotas()
	s.placeActive()
	s.placeStandbys(min(standbys, len(s.processes)-1))
	for i, a := range out {
		out[i] = Assignment{NewTasks(a.Active), NewTasks(a.Standby)}
	}
	return out
}

// sticky is one run of the assignor.
type sticky struct {
	workers   []*worker
	processes map[string]*process
	tasks     []*placement // by subtopology, then partition
}

// process is an application instance. Its members are threads that share a state directory.
type process struct{ workers []*worker }

type worker struct {
	*Candidate
	*Assignment
	process *process
	owned   int // tasks that were active here
	orphans int // tasks without an owner whose state is here
	rank    int // its turn within the process for an extra task
	quota   int // active tasks that it gets
}

func (w *worker) hasRoom() bool { return len(w.Active) < w.quota }
func (w *worker) load() int     { return len(w.Active) + len(w.Standby) }

type placement struct {
	Task
	stateful bool
	owner    *worker    // where it was active
	warm     []*worker  // where its state is, freshest first
	placed   []*process // where it is assigned so far
}

func (p *placement) activate(w *worker) {
	w.Active, p.placed = append(w.Active, p.Task), append(p.placed, w.process)
}

func (p *placement) standBy(w *worker) {
	w.Standby, p.placed = append(w.Standby, p.Task), append(p.placed, w.process)
}

func (s *sticky) groupWorkers() {
	slices.SortFunc(s.workers, func(a, b *worker) int { return cmp.Compare(a.ID, b.ID) })
	for _, w := range s.workers {
		if s.processes[w.Process] == nil {
			s.processes[w.Process] = &process{}
		}
		w.process = s.processes[w.Process]
		w.process.workers = append(w.process.workers, w)
	}
}

// locateState lists the tasks with their previous owner, their standbys, and their copies on disk.
func (s *sticky) locateState(l *Layout) {
	byTask := map[Task]*placement{}
	for _, sub := range l.Subtopologies {
		for partition := range l.Tasks[sub.ID] {
			p := &placement{Task: Task{sub.ID, partition}, stateful: len(sub.Changelogs) > 0}
			byTask[p.Task], s.tasks = p, append(s.tasks, p)
		}
	}
	type replica struct {
		TaskOffset
		at *worker
	}
	var standbys, stored []replica
	for _, w := range s.workers {
		for _, t := range w.Previous.Active {
			if p := byTask[t]; p != nil && p.owner == nil {
				p.owner, p.warm = w, []*worker{w}
				w.owned++
			}
		}
		for _, t := range w.Previous.Standby {
			standbys = append(standbys, replica{TaskOffset{Task: t}, w})
		}
		for _, o := range w.Stored {
			stored = append(stored, replica{o, w})
		}
	}
	slices.SortStableFunc(stored, func(a, b replica) int { return cmp.Compare(b.Offset, a.Offset) })
	for _, r := range append(standbys, stored...) {
		if p := byTask[r.Task]; p != nil {
			if len(p.warm) == 0 {
				r.at.orphans++
			}
			p.warm = append(p.warm, r.at)
		}
	}
}

// setQuotas divides the tasks evenly. It spreads the remainder over the processes in proportion to their
// threads, and prefers members that have the state for one more task.
func (s *sticky) setQuotas() {
	each, extra := len(s.tasks)/len(s.workers), len(s.tasks)%len(s.workers)
	byClaim := func(a, b *worker) int {
		return cmp.Or(cmp.Compare(max(b.owned, each), max(a.owned, each)), cmp.Compare(b.owned+b.orphans, a.owned+a.orphans))
	}
	for _, p := range s.processes {
		slices.SortStableFunc(p.workers, byClaim)
		for rank, w := range p.workers {
			w.rank = rank
		}
	}
	slices.SortStableFunc(s.workers, func(a, b *worker) int {
		return cmp.Or(cmp.Compare(a.rank*len(b.process.workers), b.rank*len(a.process.workers)), byClaim(a, b))
	})
	for i, w := range s.workers {
		if w.quota = each; i < extra {
			w.quota++
		}
	}
}

func (s *sticky) placeActive() {
	// In partition order, a member over its quota sheds a part of each subtopology instead of one whole.
	for _, p := range slices.SortedStableFunc(slices.Values(s.tasks), func(a, b *placement) int {
		return cmp.Compare(a.Partition, b.Partition)
	}) {
		if p.owner != nil && p.owner.hasRoom() {
			p.activate(p.owner)
		}
	}
	for _, p := range s.tasks {
		if len(p.placed) == 0 {
			if w := p.warmest((*worker).hasRoom); w != nil {
				p.activate(w)
			}
		}
	}
	waiting := slices.Clone(s.workers)
	for _, p := range s.tasks {
		for ; len(p.placed) == 0; waiting = waiting[1:] {
			if w := waiting[0]; w.hasRoom() {
				p.activate(w)
				waiting = append(waiting, w)
			}
		}
	}
}

// warmest returns a member that fits, in the process with the freshest state that has no copy yet, or nil.
func (p *placement) warmest(fits func(*worker) bool) *worker {
	for _, w := range p.warm {
		if slices.Contains(p.placed, w.process) {
			continue
		}
		if fits(w) {
			return w
		}
		if i := slices.IndexFunc(w.process.workers, fits); i >= 0 {
			return w.process.workers[i]
		}
	}
	return nil
}

func (s *sticky) placeStandbys(standbys int) {
	stateful := slices.DeleteFunc(slices.Clone(s.tasks), func(p *placement) bool { return !p.stateful })
	total := len(s.tasks) + standbys*len(stateful)
	belowAverage := func(w *worker) bool { return w.load()*len(s.workers) < total }
	for range standbys {
		for _, p := range stateful {
			if w := p.warmest(belowAverage); w != nil {
				p.standBy(w)
			}
		}
	}
	for _, p := range stateful {
		for len(p.placed) <= standbys {
			var lightest *worker
			for _, w := range s.workers {
				if (lightest == nil || w.load() < lightest.load()) && !slices.Contains(p.placed, w.process) {
					lightest = w
				}
			}
			p.standBy(cmp.Or(p.warmest(func(w *worker) bool { return w.load() == lightest.load() }), lightest))
		}
	}
}
