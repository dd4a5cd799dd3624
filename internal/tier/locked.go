package tier

import (
	"math/rand/v2"
	"path"
	"sync"
)

// skipShare is the ratio of a run's length to the most keys that its next denial skips.
const skipShare = 4

// lockedRuns lets a sweep skip most of the objects that a retention lock protects. Their number grows with the
// lock's period, and each sweep would otherwise request the deletion of all of them.
//
// The keys of a directory sort by age, so after a locked object the following ones are probably locked too. The steps
// grow with the length of the run, which therefore costs a logarithmic number of requests. They are random, so that
// objects under a legal hold do not hide the same later objects from every sweep. The zero value is ready for
// concurrent use.
type lockedRuns struct {
	mu   sync.Mutex
	runs map[string]lockedRun // by directory
}

// lockedRun counts the keys since the last successful deletion, and the following ones to skip.
type lockedRun struct{ length, skips int }

// skip reports whether to leave a key to a later sweep. The calls have the keys in ascending order.
func (l *lockedRuns) skip(key string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	run := l.runs[path.Dir(key)]
	if run.skips == 0 {
		return false
	}
	l.runs[path.Dir(key)] = lockedRun{length: run.length + 1, skips: run.skips - 1}
	return true
}

// record adds the outcome of a deletion.
func (l *lockedRuns) record(key string, locked bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !locked {
		delete(l.runs, path.Dir(key))
		return
	}
	if l.runs == nil {
		l.runs = map[string]lockedRun{}
	}
	run := l.runs[path.Dir(key)]
	l.runs[path.Dir(key)] = lockedRun{length: run.length + 1, skips: run.skips + rand.IntN(run.length/skipShare+1)}
}
