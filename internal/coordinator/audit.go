package coordinator

import (
	"context"

	"github.com/chronik-stream/chronik/internal/platform/invariant"
)

// auditEvery is how many commits lie between two audits.
const auditEvery = 40

// audit checks the invariant state-follows-log in test builds: the state of a machine with a Dump method equals the state that
// a new machine loads from the log. It waits until no append is under way, so that both states are of the same moment.
func (s *shard[M]) audit(ctx context.Context) {
	live, ok := any(s.machine).(interface{ Dump() string })
	if !ok || len(s.batches) > 0 || s.tail != nil || s.commits < auditEvery {
		return
	}
	s.commits = 0
	folded := s.r.o.Machine(s.partition)
	if s.log.Load(ctx, s.epoch, folded.Apply, func(error) {}) != nil {
		return // leadership is being lost
	}
	got, want := live.Dump(), any(folded).(interface{ Dump() string }).Dump()
	invariant.Check(got == want, "state-follows-log", "%s-%d has in memory\n%s\nand its log folds to\n%s", s.r.o.Topic, s.partition, got, want)
}
