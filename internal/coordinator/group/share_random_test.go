package group

import (
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group/ledger"
	"github.com/chronik-stream/chronik/internal/coordinator/group/membership"
)

// TestRandomShareGroups runs share consumers through joins, crashes, lost responses, topic changes, resets, deletions and
// takeovers, while operations on the state fail or arrive late. An assigned partition always has state that no
// operation changes, the group converges, and compaction does not change it.
func TestRandomShareGroups(t *testing.T) {
	seeds := uint64(50)
	if testing.Short() {
		seeds = 8
	}
	for seed := range seeds {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			var log strings.Builder
			h := &shareHistory{shareRig: newShareRig(t), rnd: rand.New(rand.NewPCG(seed, 932))}
			h.o.Logger, h.holdJobs, h.intercept = slog.New(slog.NewTextHandler(&log, nil)), true, h.disturb
			h.view.settings["share.assignment.interval.ms"] = fmt.Sprint(seed % 2 * 1000)
			h.reload(nil)
			for range 400 {
				h.act()
				h.checkAssigned()
			}
			h.converge()
			if seed%50 == 49 {
				h.checkCompaction(h.rnd)
			}
			if strings.Contains(log.String(), "repairing") || strings.Contains(log.String(), "level=ERROR") {
				t.Errorf("a coordinator repaired the group, or failed to assign it:\n%s", &log)
			}
		})
	}
}

type shareHistory struct {
	*shareRig
	rnd      *rand.Rand
	workers  [5]worker
	started  int
	delayed  []func() error
	results  []*error
	assigned map[stateKey]storedState // at the last check
}

func (h *shareHistory) disturb(_ ledger.Op, run func() error) error {
	switch h.rnd.IntN(12) {
	case 0:
		h.delayed = append(h.delayed, run)
	case 1:
		_ = run() // the response is lost
	default:
		return run()
	}
	return coordinator.ErrTimedOut
}

func (h *shareHistory) start(i int) {
	h.started++
	h.workers[i] = h.worker(fmt.Sprint("m", h.started), []string{"t", "u"}[i%2:]...)
}

func (h *shareHistory) act() {
	i, topic := h.rnd.IntN(len(h.workers)), []string{"t", "u"}[h.rnd.IntN(2)]
	switch w, n := h.workers[i], h.rnd.IntN(100); {
	case n < 12:
		h.advance(time.Duration(h.rnd.IntN(4000)) * time.Millisecond)
	case n < 30 && len(h.jobs) > 0:
		j := h.rnd.IntN(len(h.jobs))
		job := h.jobs[j]
		h.jobs = append(h.jobs[:j], h.jobs[j+1:]...)
		h.take(job(h.t.Context())(h.when()))
	case n < 30:
		if len(h.delayed) > 0 {
			_ = h.delayed[h.rnd.IntN(len(h.delayed))]()
		}
	case n < 32:
		h.reload(coordinator.ErrNotCoordinator)
	case n < 34:
		if i == 0 {
			h.view.setTopic(topic, 0)
		}
		h.view.setTopic(topic, h.view.topics[topic].Partitions+1)
	case n < 37:
		h.administer(topic)
	case w.client == nil:
		h.start(i)
	case n < 38:
		h.workers[i] = worker{} // it crashes
	case n < 40 && !w.waiting:
		w.topics, w.reported = []string{topic}, false
	default:
		if w.lossy = n < 52; errors.Is(w.step().err, ErrFencedEpoch) {
			h.t.Fatalf("member %s: %v\n%s", w.id, w.err, h.m.Dump())
		}
	}
}

func (h *shareHistory) administer(topic string) {
	for id := range h.started {
		h.worker(fmt.Sprint("m", id+1)).stop()
	}
	clear(h.workers[:])
	for range 1 + h.rnd.IntN(2) {
		switch h.rnd.IntN(4) {
		case 0:
			h.results = append(h.results, h.deleteGroup())
		case 1:
			h.results = append(h.results, h.deleteOffsets(topic))
		default:
			h.results = append(h.results, h.reset(topic, 0, h.rnd.Int64N(100)))
		}
	}
}

func (h *shareHistory) checkAssigned() {
	assigned := map[stateKey]storedState{}
	if s := h.m.shareGroup("g"); s != nil {
		for mb := range s.All() {
			for topic, grant := range mb.Current.Assigned.All() {
				key := stateKey{topic, grant.Partition}
				state, exists := h.states[key]
				if before, was := h.assigned[key]; !exists || was && before != state {
					h.t.Fatalf("the assigned partition %v had the state %v, and has %v\n%s", key, before, state, h.m.Dump())
				}
				assigned[key] = state
			}
		}
	}
	h.assigned = assigned
}

func (h *shareHistory) converge() {
	h.intercept = nil
	for i, w := range h.workers {
		if w.client == nil || i == 0 {
			h.start(i)
		}
		h.workers[i].lossy = false
	}
	for _, w := range h.work(70, h.workers[:]...) {
		h.want(len(w.owned) > 0 && membership.Equal(w.owned, h.m.shareGroup("g").Member(w.id).Target), "true")
	}
	h.checkAssigned()
	h.want(len(h.assigned), fmt.Sprint(h.view.topics["t"].Partitions+h.view.topics["u"].Partitions))
	for _, result := range h.results {
		h.want(errors.Is(*result, errNoResponse), "false")
	}
	records := len(h.log)
	h.reload(coordinator.ErrNotCoordinator)
	h.work(50, h.workers[:]...)
	h.want(len(h.log)-records, "0") // neither a takeover nor a heartbeat at rest writes
}
