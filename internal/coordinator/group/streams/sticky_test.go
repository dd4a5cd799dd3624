package streams

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
)

func candidates(processes, threads int) (list []Candidate) {
	for i := range processes * threads {
		list = append(list, Candidate{ID: fmt.Sprint("m", i), Process: fmt.Sprint("p", i/threads)})
	}
	return list
}

// reassign runs the assignor, checks its guarantees and adopts the result. It returns the number of active
// tasks that moved, and how many of them moved to a member without their standby.
func reassign(t *testing.T, l *Layout, members []Candidate, standbys int) (moved, cold int) {
	t.Helper()
	active, copies, processes := map[Task]int{}, map[Task][]string{}, map[string]bool{}
	var loads []int
	for i, a := range Sticky(l, members, standbys) {
		m := &members[i]
		for _, task := range slices.Concat(a.Active, a.Standby) {
			if !l.Has(task) || slices.Contains(copies[task], m.Process) {
				t.Fatalf("task %v does not exist, or is twice in process %s", task, m.Process)
			}
			copies[task] = append(copies[task], m.Process)
		}
		for _, task := range a.Active {
			active[task]++
			if !m.Previous.Active.Has(task) {
				moved++
				if !m.Previous.Standby.Has(task) {
					cold++
				}
			}
		}
		m.Previous, processes[m.Process], loads = a, true, append(loads, len(a.Active))
	}
	if slices.Max(loads)-slices.Min(loads) > 1 {
		t.Fatalf("unbalanced active tasks: %v", loads)
	}
	for _, s := range l.Subtopologies {
		want := min(1+standbys*len(s.Changelogs), len(processes))
		for p := range l.Tasks[s.ID] {
			if task := (Task{s.ID, p}); active[task] != 1 || len(copies[task]) != want {
				t.Fatalf("task %v has %d owners and %d copies, want 1 and %d", task, active[task], len(copies[task]), want)
			}
		}
	}
	return moved, cold
}

func TestStickyRandomGroups(t *testing.T) {
	for seed := range uint64(60) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 0))
			l, members, standbys := joinLayout(t, 4, 6), candidates(1, 1), 1
			for range 30 {
				switch i := r.IntN(len(members)); r.IntN(5) {
				case 0:
					l, standbys = joinLayout(t, 1+r.Int32N(20), 1+r.Int32N(20)), r.IntN(3)
				case 1:
					if len(members) > 1 {
						members = slices.Delete(members, i, i+1)
					}
				case 2:
					members[i].Process = fmt.Sprint("p", r.IntN(5))
				default:
					members = append(members, Candidate{
						ID: fmt.Sprint(r.Uint64()), Process: fmt.Sprint("p", r.IntN(5)),
						Stored: []TaskOffset{{Task{"1", r.Int32N(20)}, r.Int64N(3)}},
					})
				}
				reversed := slices.Clone(members)
				slices.Reverse(reversed)
				reassign(t, l, reversed, standbys)
				slices.Reverse(reversed)
				if reassign(t, l, members, standbys); !reflect.DeepEqual(members, reversed) {
					t.Fatal("the result depends on the order of the members")
				}
				if moved, _ := reassign(t, l, members, standbys); moved > 0 {
					t.Fatalf("%d active tasks moved in an unchanged group", moved)
				}
			}
		})
	}
}

func TestStickyJoinMovesOnlyTheNewShare(t *testing.T) {
	l, members := joinLayout(t, 5000, 5000), candidates(1001, 1)
	reassign(t, l, members[1:], 1)
	if moved, _ := reassign(t, l, members, 1); moved != 9 {
		t.Errorf("%d tasks moved, want 9", moved)
	}
}

func TestStickyFailsOverToTheStandby(t *testing.T) {
	l := resolve(t, []Subtopology{{ID: "0", Sources: []string{"in"}, Changelogs: []InternalTopic{{Name: "in"}}}}, counts{"in": 5})
	for dead := range 5 {
		members := candidates(5, 1)
		reassign(t, l, members, 1)
		if moved, cold := reassign(t, l, slices.Delete(members, dead, dead+1), 1); moved != 1 || cold != 0 {
			t.Errorf("without member %d, %d tasks moved, %d of them away from the standby", dead, moved, cold)
		}
	}
}

func TestStickyFollowsTheFreshestStateOnDisk(t *testing.T) {
	members, task := candidates(4, 1), Task{"1", 0}
	members[1].Stored, members[3].Stored = []TaskOffset{{task, 10}}, []TaskOffset{{task, 20}}
	reassign(t, joinLayout(t, 1, 1), members, 0)
	if !members[3].Previous.Active.Has(task) {
		t.Errorf("got %+v", members)
	}
}

func TestStickySpreadsFewTasksOverProcesses(t *testing.T) {
	l, members := joinLayout(t, 2, 2), candidates(2, 4)
	reassign(t, l, members[:4], 0)
	if moved, _ := reassign(t, l, members, 0); moved != 2 {
		t.Errorf("%d of 4 tasks moved to the second process", moved)
	}
}
