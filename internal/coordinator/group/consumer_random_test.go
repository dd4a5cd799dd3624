package group

import (
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/coordinator"
)

// TestRandomMixedGroups runs members of both protocols through joins, crashes, lost responses, slow jobs, topic changes
// and takeovers. No partition has two owners, no member is fenced for its epoch, the group converges, and compaction
// does not change the state.
func TestRandomMixedGroups(t *testing.T) {
	seeds := uint64(300)
	if testing.Short() {
		seeds = 30
	}
	var log strings.Builder
	for seed := range seeds {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			h := &mixedHistory{rig: newRig(t), rnd: rand.New(rand.NewPCG(seed, 848))}
			h.o.Logger, h.holdJobs = slog.New(slog.NewTextHandler(&log, nil)), true
			h.view.settings["consumer.assignment.interval.ms"] = fmt.Sprint(seed % 2 * 1000)
			h.reload(nil)
			for range 600 {
				h.act()
				h.checkOwners()
			}
			if seed%30 == 0 {
				h.checkCompaction(h.rnd)
			}
			h.converge()
		})
	}
	for _, event := range []string{"upgraded classic", "downgraded consumer", "static member rejoined", "after session timeout"} {
		if !strings.Contains(log.String(), event) {
			t.Errorf("no history logged %q", event)
		}
	}
	if strings.Contains(log.String(), "level=WARN") || strings.Contains(log.String(), "level=ERROR") {
		t.Error("a coordinator repaired a group, or failed to assign it")
	}
}

type mixedHistory struct {
	*rig
	rnd     *rand.Rand
	clients [4]*client // the first two are static
	started int
}

func (h *mixedHistory) running() []*client {
	return slices.DeleteFunc(slices.Clone(h.clients[:]), func(c *client) bool { return c == nil })
}

func (h *mixedHistory) subscription() []string {
	return [][]string{{"t"}, {"u"}, {"t", "u"}}[h.rnd.IntN(3)]
}

func (h *mixedHistory) start(i int) {
	h.started++
	c := h.consumer(fmt.Sprint("m", h.started), h.subscription()...)
	switch h.rnd.IntN(5) {
	case 0:
		c.matching("[vw]")
	case 1, 2, 3:
		c = h.classic(h.subscription()...)
		c.cooperative = h.rnd.IntN(2) == 0
	}
	h.clients[i] = c
	if i < 2 {
		c.static(fmt.Sprint("i", i))
	}
}

func (h *mixedHistory) act() {
	i := h.rnd.IntN(len(h.clients))
	switch c, n := h.clients[i], h.rnd.IntN(100); {
	case n < 15:
		h.advance(time.Duration(h.rnd.IntN(2000)) * time.Millisecond)
	case n < 27:
		h.runJobs()
	case n < 28:
		before, whole := h.m.Dump(), h.log
		h.log = compactLog(whole, h.rnd.IntN(len(whole)+1), h.rnd.IntN(2) == 0)
		loaded := len(h.log)
		if h.reload(coordinator.ErrNotCoordinator); len(h.log) == loaded {
			h.want(h.m.Dump(), before)
		}
		h.log = append(whole, h.log[loaded:]...)
	case n < 30:
		name := []string{"v", "w"}[i%2]
		h.view.setTopic(name, (h.view.topics[name].Partitions+1)%4)
	case c == nil:
		if n < 45 {
			h.start(i)
		}
	case n < 34:
		h.clients[i] = nil
		if n > 30 { // otherwise it crashes
			c.stop()
		}
	case n < 36 && !c.classic && !c.waiting:
		c.topics, c.reported = h.subscription(), false
	case n < 39:
		_ = c.commit(c.epoch, "t", int32(i))
	default:
		c.lossy = n < 52
		if errors.Is(c.step().err, ErrFencedEpoch) {
			h.t.Fatalf("member %s: %v", c.id, c.err)
		}
	}
}

// checkOwners returns the number of owned partitions. A client that the coordinator has removed, or that has missed a
// classic generation, does not count.
func (h *mixedHistory) checkOwners() int {
	owners := map[TopicPartition]string{}
	g, modern := h.m.groups["g"], h.m.consumerGroup("g")
	for _, c := range h.running() {
		if g == nil || modern != nil && modern.Member(c.id) == nil || modern == nil && (g.members[c.id] == nil || c.epoch != g.generation) {
			continue
		}
		for id, partitions := range c.owned {
			for _, p := range partitions {
				tp := TopicPartition{string(id[:]), p}
				if other, taken := owners[tp]; taken {
					h.t.Fatalf("%s and %s own partition %d of topic %v\n%s", other, c.id, p, id, h.m.Dump())
				}
				owners[tp] = c.id
			}
		}
	}
	return len(owners)
}

func (h *mixedHistory) converge() {
	topics, status := map[string]bool{}, "classic Stable"
	for _, c := range h.running() {
		if c.lossy = false; !c.classic {
			status = "consumer Stable"
		}
		for name := range h.view.topics {
			topics[name] = topics[name] || slices.Contains(c.topics, name) || c.pattern != nil && name >= "v"
		}
	}
	if h.live(150, h.running()...); len(topics) == 0 {
		return
	}
	partitions := int32(0)
	for name, subscribed := range topics {
		if subscribed {
			partitions += h.view.topics[name].Partitions
		}
	}
	h.want(h.status(), status)
	h.want(h.checkOwners(), fmt.Sprint(partitions))

	records := len(h.log)
	h.reload(coordinator.ErrNotCoordinator)
	h.live(60, h.running()...)
	h.want(len(h.log)-records, "0") // neither a takeover nor a heartbeat at rest writes
}
