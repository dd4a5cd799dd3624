package replica

import "testing"

// A new replica of a mirrored partition without records leads without any epoch. Its follower has not deleted the
// records yet, and must not be told forever to truncate at its own end.
func TestAFollowerContinuesALogWithoutEpochs(t *testing.T) {
	leader := &modelLog{first: 2, start: 2}
	for end, diverges := range map[int64]bool{2: false, 3: true} {
		if l := compare(leader, &FollowerFetch{End: end, LastEpoch: 5}); l.OutOfRange || l.Diverges != diverges {
			t.Errorf("a follower that ends at %d gets %+v", end, l)
		}
	}
}
