package sim

import (
	"fmt"
	"slices"
	"sync"
	"testing"

	"github.com/chronik-stream/chronik/test/harness/history"
)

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

// enoughEventSeeds is how many seeds must have produced every kind of event.
const enoughEventSeeds = 30

func (c *eventTotals) check(t *testing.T, seeds int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	fmt.Printf("%v\n%v\n%v\n%v\n", c.txns, c.groups, c.queue, c.registry)
	missing := c.registry.Missing()
	if !registryOnly {
		missing = slices.Concat(missing, c.txns.Missing(), c.groups.Missing(), c.queue.Missing())
	}
	if len(missing) > 0 && seeds >= enoughEventSeeds {
		t.Errorf("%d seeds had no %q", seeds, missing)
	}
}
