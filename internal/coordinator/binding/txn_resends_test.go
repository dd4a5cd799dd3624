package binding

import (
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chronik-stream/chronik/internal/coordinator/txn"
	"github.com/chronik-stream/chronik/internal/metadata"
)

func TestImportedMarkersShareTheirGoroutines(t *testing.T) {
	onBroker(t, func(t *testing.T, b *broker) {
		b.publish(metadata.TopicRecord(tableID, tableTopic), b.leadership(tableID, metadata.NoLeader))
		c := &Transactions{Coordinator: &Coordinator[*txn.Machine]{o: b.tables.o, topic: tableTopic}}
		c.img.Store(b.img)
		t.Cleanup(c.writers.Wait)
		before := runtime.NumGoroutine()
		for range 4 * resendWorkers {
			t.Cleanup(c.startMarkers(&txn.Markers{Partitions: txn.Partitions{{Topic: tableTopic}}, Imported: &txn.Completed{}}))
		}
		synctest.Wait()
		if n := runtime.NumGoroutine() - before; n > 2*resendWorkers {
			t.Errorf("the markers have %d goroutines", n)
		}

		// The offline partition must not block a later delivery, or its retries.
		attempts, done := 0, make(chan struct{})
		c.resends.add(t.Context(), &c.writers, func() (time.Duration, bool) {
			attempts++
			if attempts == 3 {
				close(done)
			}
			return shortestPause, attempts == 3
		})
		select {
		case <-done:
		case <-time.After(overdue):
			t.Error("the later delivery is incomplete")
		}
	})
}
