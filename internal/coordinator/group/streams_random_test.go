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
	"github.com/chronik-stream/chronik/internal/coordinator/group/streams"
)

// TestRandomStreamsGroups runs stream threads through joins, crashes, lost responses, slow jobs, topic changes and
// takeovers. Between two runs of the application, the group becomes a classic and a consumer group. No task is
// active twice or twice in a process, the group converges, and compaction does not change the state.
func TestRandomStreamsGroups(t *testing.T) {
	seeds := uint64(60)
	if testing.Short() {
		seeds = 8
	}
	for seed := range seeds {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			var log strings.Builder
			h := &streamsHistory{rig: newStreamsRig(t), rnd: rand.New(rand.NewPCG(seed, 1071))}
			h.o.Logger, h.holdJobs = slog.New(slog.NewTextHandler(&log, nil)), true
			h.view.settings["streams.assignment.interval.ms"] = fmt.Sprint(seed % 2 * 1000)
			h.reload(nil)
			h.runApplication()
			h.changeTypes()
			h.runApplication()
			if seed%30 == 29 {
				h.checkCompaction(h.rnd)
			}
			if strings.Contains(log.String(), "level=WARN") || strings.Contains(log.String(), "level=ERROR") {
				t.Errorf("a coordinator repaired the group, or failed to assign it:\n%s", &log)
			}
		})
	}
}

type streamsHistory struct {
	*rig
	rnd     *rand.Rand
	threads [5]*thread // in three processes; the first two are static
	started int
}

func (h *streamsHistory) start(i int) {
	h.started++
	h.threads[i] = h.thread(fmt.Sprint("m", h.started), fmt.Sprint("p", i%3))
	if i < 2 {
		h.threads[i].req.InstanceID = new(fmt.Sprint("i", i))
	}
}

func (h *streamsHistory) runApplication() {
	for range 300 {
		h.act()
		h.checkOwners()
	}
	for i := range h.threads {
		if h.threads[i] == nil {
			h.start(i)
		}
		h.threads[i].lossy = false
	}
	tasks := h.view.topics["t"].Partitions
	h.view.setTopic("log", tasks)
	h.stream(100, h.threads[:]...)
	h.want(h.status(), "streams Stable")
	h.want(h.checkOwners(), fmt.Sprint(int(tasks)*(1+h.m.streamsGroup("g").standbys())))
	h.wantErr(h.threads[0].commit(0), nil)

	records := len(h.log)
	h.reload(coordinator.ErrNotCoordinator)
	h.stream(50, h.threads[:]...)
	h.want(len(h.log)-records, "0") // neither a takeover nor a heartbeat at rest writes
}

func (h *streamsHistory) changeTypes() {
	offsets := fmt.Sprint(h.m.latestOffsets("g"))
	clear(h.threads[:])
	h.live(50)
	classic, modern := h.classic("t"), h.consumer("c", "t")
	h.live(10, classic)
	h.want(h.status(), "classic Stable")
	h.live(10, classic, modern)
	h.want(h.status(), "consumer Stable")
	h.wantErr(h.thread("early", "p").step().last.Err, ErrGroupNotFound)
	modern.stop()
	h.live(10, classic)
	classic.stop()
	h.want(h.m.latestOffsets("g"), offsets)
}

func (h *streamsHistory) act() {
	i := h.rnd.IntN(len(h.threads))
	switch c, n := h.threads[i], h.rnd.IntN(100); {
	case n < 12:
		h.advance(time.Duration(h.rnd.IntN(2000)) * time.Millisecond)
	case n < 24:
		h.runJobs()
	case n < 25:
		h.reload(coordinator.ErrNotCoordinator)
	case n < 26:
		h.view.settings["streams.num.standby.replicas"] = fmt.Sprint(i % 3)
	case n < 28:
		tasks := h.view.topics["t"].Partitions + int32(i%2)
		h.view.setTopic("t", tasks)
		h.view.setTopic("log", tasks*int32(min(i, 1))) // sometimes deleted
	case c == nil:
		h.start(i)
	case n < 32:
		h.threads[i] = nil
		if n > 28 { // otherwise it crashes
			c.stop()
		}
	default:
		c.lossy = n < 45
		if err := c.step().last.Err; errors.Is(err, ErrFencedEpoch) || errors.Is(err, ErrInvalidRequest) {
			h.t.Fatalf("member %s with %v: %v\n%s", c.req.MemberID, c.owned, err, h.m.Dump())
		}
	}
}

// checkOwners returns the number of tasks in any role. A thread that the coordinator has removed does not count.
func (h *streamsHistory) checkOwners() (copies int) {
	places, s := map[streams.Task][]string{}, h.m.streamsGroup("g")
	claim := func(tasks streams.Tasks, place string) {
		for _, task := range tasks {
			if slices.Contains(places[task], place) {
				h.t.Fatalf("task %v is %s twice\n%s", task, place, h.m.Dump())
			}
			places[task] = append(places[task], place)
		}
	}
	for _, c := range h.threads {
		if c != nil && s != nil && s.Member(c.req.MemberID) != nil {
			a := streams.AssignmentOf(c.owned)
			claim(a.Active, "active")
			claim(slices.Concat(a.Active, a.Standby), "in "+*c.req.Process)
			copies += len(a.Active) + len(a.Standby)
		}
	}
	return copies
}
