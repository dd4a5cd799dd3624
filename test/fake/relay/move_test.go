package relay

import (
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/chronik-stream/chronik/internal/objectstore/storetest"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
)

// Without idempotence, the next request would overtake a rejected batch.
func TestHeldBatchesWaitForAMoveBetweenDisks(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, testcluster.Options{Drives: 1}, 1, relayOn)
		leader := c.leader(0)
		move := func(drive int) {
			results, err := c.Admin.AlterBrokerReplicaLogDirs(c.Ctx, leader.ID, kadm.AlterReplicaLogDirsReq{testcluster.DrivePath(drive): {orders: {0: {}}}})
			c.Must(errors.Join(err, results[orders][0].Err))
		}
		move(0)
		c.awaitHealthy()
		const pause = 2800 * time.Millisecond
		leader.Drive(testcluster.DrivePath(1)).Faults().Inject(vfstest.Rule{Ops: vfstest.OpRename, Path: "orders-0", Delay: pause, Times: 1})
		c.store.Inject(storetest.Rule{Ops: storetest.Put, Delay: 300 * time.Millisecond})
		defer time.Sleep(pause) // after a failure, the delayed call must end before the test does
		began := time.Now()
		first := c.sendOnNew(produce(-1, time.Minute, c.batch(value(0, 0))))
		second := c.sendOnNew(produce(-1, time.Minute, c.batch(value(0, 1))))
		move(1)
		first.wantOffset(0)
		second.wantOffset(1)
		if took := time.Since(began); took < pause {
			t.Errorf("the writes took %v, so they have missed the pause", took)
		}
	})
}
