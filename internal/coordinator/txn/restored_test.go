package txn

import "testing"

// restoreFrom replaces the machine, as after a cluster restore from the first records of the log.
func (r *rig) restoreFrom(records int) {
	r.log, r.committed, r.holdMarkers = r.log[:records], records, false
	for i := range r.log {
		r.log[i].Restored = true
	}
	r.takeOver()
}

func TestARestoreFencesTheProducersOfItsSource(t *testing.T) {
	for _, version := range []bool{v1, v2} {
		for _, atPoint := range []State{Empty, Ongoing, PrepareCommit, CompleteCommit} {
			r := newRig(t)
			r.holdMarkers = true
			p, points := r.init("a"), map[State]int{}
			points[Empty] = len(r.log)
			r.ok(r.add("a", p, version, p0))
			points[Ongoing] = len(r.log)
			r.ok(r.end("a", p, version, commit))
			points[PrepareCommit] = len(r.log)
			r.writeMarkers()
			points[CompleteCommit] = len(r.log)

			r.restoreFrom(points[atPoint])
			for range 2 { // the second coordinator loads what the first has written
				for _, survivor := range []Producer{p, next(p), next(next(p))} {
					r.rejects(func() *answer { return r.add("a", survivor, version, p1) }, ErrFenced)
					r.rejects(func() *answer { return r.initAs("a", survivor) }, ErrFenced)
					r.rejects(func() *answer { return r.end("a", survivor, version, rollBack) }, ErrFenced)
				}
				r.takeOver()
			}
			if atPoint == CompleteCommit {
				r.ok(r.end("a", p, version, commit)) // a repetition
			}
			successor := r.init("a")
			if successor.ID == p.ID {
				t.Errorf("state %v: the new producer is %v, which the source may have issued too", atPoint, successor)
			}
			r.ok(r.add("a", successor, version, p1))
			r.ok(r.end("a", successor, version, commit))
		}
	}
}
