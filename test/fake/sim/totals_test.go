package sim

import (
	"fmt"
	"slices"
	"sync"
	"testing"

	"github.com/chronik-stream/chronik/internal/platform/invariant"
	"github.com/chronik-stream/chronik/test/harness/history"
)

// The schedules must reach the situations in which replication can have bugs (see invariant.Sometimes), and every
// event of the workload. A seed does not fix the order of goroutines, so the counts vary from run to run.
//
// A situation or an event is common if the default seeds reach it at least ten times per run, and it does not depend
// on a single kind of fault. Every run with the default seeds requires it. The others are rare, and only a long run
// requires them. TestEveryFaultHasAnEffect covers the single kinds of faults.
var (
	commonSituations = []string{
		"a follower removes records that its leader does not have",
		"a leader begins with records above its high watermark",
		"the in-sync set shrinks to the leader while a write with acks=all waits",
		"the high watermark reaches the start of the leader epoch by what followers have",
		"a broker that does not lead any more refuses records",
		"a retry is recognized of a batch that an earlier leader has taken",
		"an eligible replica that is not in sync is elected",
		"recovery replays the write-ahead log",
		"a follower restarts with the state of remote records",
	}
	rareSituations = []string{
		"a replica that may have missed a tombstone copies the log again",
		"a corrupt range is repaired",
		"the objects of a deleted topic are swept",
		"a point with transactions, groups and compacted keys is restored",
	}
	rareEvents = []string{"abandoned transactions", "rejected zombies", "deaths"}
)

const (
	enoughEventSeeds = 30  // require the rare events
	enoughSeeds      = 100 // require the rare situations
)

// extent describes what a run of TestSchedules has covered.
type extent struct {
	seeds      int
	hasDefault bool // it includes the default seeds, for at least the default duration
}

// eventTotals sums the events of all seeds. A single seed may have too many faults for some.
type eventTotals struct {
	mu       sync.Mutex
	txns     history.TxnEvents
	groups   history.GroupEvents
	queue    history.ShareEvents
	registry history.RegistryEvents
}

var totals = eventTotals{txns: history.TxnEvents{}, groups: history.GroupEvents{}, queue: history.ShareEvents{}, registry: history.RegistryEvents{}}

func (c *eventTotals) add(s *history.Summary) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for name, n := range s.Transactions {
		c.txns[name] += n
	}
	for name, n := range s.Queue {
		c.queue[name] += n
	}
	for name, n := range s.Registry {
		c.registry[name] += n
	}
	for name, n := range s.Groups {
		c.groups[name] += n
	}
}

func (c *eventTotals) check(t *testing.T, run extent) {
	c.mu.Lock()
	defer c.mu.Unlock()
	fmt.Printf("%v\n%v\n%v\n%v\n", c.txns, c.groups, c.queue, c.registry)
	missing := c.registry.Missing()
	if !registryOnly {
		missing = slices.Concat(missing, c.txns.Missing(), c.groups.Missing(), c.queue.Missing())
	}
	for _, name := range missing {
		if run.seeds >= enoughEventSeeds || run.hasDefault && !slices.Contains(rareEvents, name) {
			t.Errorf("%d seeds had no %s", run.seeds, name)
		}
	}
}

// checkSituations checks the situations that have been reached since an earlier call of invariant.Reached.
func checkSituations(t *testing.T, run extent, before map[string]int) {
	reached := invariant.Reached()
	for _, s := range slices.Concat(commonSituations, rareSituations) {
		times := reached[s] - before[s]
		fmt.Printf("%6d times: %s\n", times, s)
		required := run.seeds >= enoughSeeds || run.hasDefault && slices.Contains(commonSituations, s)
		if times == 0 && required && invariant.Enabled && !registryOnly {
			t.Errorf("%d seeds never reached this situation: %s", run.seeds, s)
		}
	}
}
