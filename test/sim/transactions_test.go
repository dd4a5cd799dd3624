package sim

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/test/history"
)

var coordinatorTopics = []string{"__consumer_offsets", "__transaction_state"}

// awaitCommit waits until a transaction has committed that began after the faults ended. It calls look
// meanwhile, and returns false if look does.
func awaitCommit(t *testing.T, w *history.Workload, healed time.Time, look func() bool) bool {
	for !w.CommittedSince(healed) {
		if time.Since(healed) > writableWithin {
			t.Errorf("no transaction has committed %v after the end of all faults", writableWithin)
			break
		}
		time.Sleep(100 * time.Millisecond)
		if !look() {
			return false
		}
	}
	return true
}

// txnCounts sums the transactional events of all seeds. A single seed may have too many faults for some.
type txnCounts struct {
	mu     sync.Mutex
	events history.TxnEvents
}

var txnTotals = txnCounts{events: history.TxnEvents{}}

func (c *txnCounts) add(events history.TxnEvents) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for name, n := range events {
		c.events[name] += n
	}
}

// enoughTxnSeeds is how many seeds must have produced every kind of event.
const enoughTxnSeeds = 30

func (c *txnCounts) check(t *testing.T, seeds int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	fmt.Println(c.events)
	if missing := c.events.Missing(); len(missing) > 0 && seeds >= enoughTxnSeeds {
		t.Errorf("%d seeds had no %q", seeds, missing)
	}
}
