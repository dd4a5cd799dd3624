package state

import (
	"fmt"
	"testing"
)

func TestAReplacementAvoidsTheIDsOfTheLostPrimary(t *testing.T) {
	for _, ids := range []string{"abc", "acb", "bac", "bca", "cab", "cba", "aba", "bab"} { // their order selects the ranges
		for _, standbyIDs := range []int{0, 1} {
			t.Run(fmt.Sprint(ids, standbyIDs), func(t *testing.T) {
				newSite := func(i int) *site { return &site{State: new(State), t: t, cluster: ids[i : i+1]} }
				primary, standby, replacement := newSite(0), newSite(1), newSite(2)
				primary.register("s", "first")
				standby.mirror(primary, Unclaimed, false)
				primary.mirror(standby, Unclaimed, true)
				standby.mirror(primary, Unclaimed, true)
				lost := primary.register("lost", "lost")
				for range standbyIDs {
					standby.register("late", "late")
				}
				replacement.mirror(standby, Unclaimed, false)
				standby.mirror(replacement, Unclaimed, true)
				for _, s := range []*site{replacement, standby} {
					if id := s.register("new", s.cluster); id >= lost && id < lost+idRoom {
						t.Errorf("cluster %s assigns ID %d, and the lost one is %d", s.cluster, id, lost)
					}
				}
			})
		}
	}
}

func TestAnEmptiedPrimaryAvoidsItsLostIDs(t *testing.T) {
	for _, ids := range []string{"ab", "ba"} { // their order selects the ranges
		t.Run(ids, func(t *testing.T) {
			newSite := func(i int) *site { return &site{State: new(State), t: t, cluster: ids[i : i+1]} }
			primary, standby := newSite(0), newSite(1)
			primary.register("s", "first")
			standby.mirror(primary, Unclaimed, false)
			primary.mirror(standby, Unclaimed, true)
			standby.mirror(primary, Unclaimed, true)
			lost := primary.register("lost", "lost")
			emptied, replacement := newSite(0), newSite(0)
			emptied.register("s", "first")
			standby.mirror(emptied, Unclaimed, true)
			replacement.mirror(standby, Unclaimed, false)
			if id := replacement.register("new", "new"); id >= lost && id < lost+idRoom {
				t.Errorf("the replacement assigns ID %d, and the lost one is %d", id, lost)
			}
		})
	}
}
