package cluster

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/raftstore"
)

// The node's disk is slow, so calls arrive during a read that is too old for them.
func TestSyncSeesEveryCommittedChange(t *testing.T) {
	threeBrokers(t, func(t *testing.T, w *world, leader *node) {
		n := w.followers(leader)[0]
		n.disk.SetHook(func(raftstore.Write) error { time.Sleep(50 * time.Millisecond); return nil })
		var calls sync.WaitGroup
		const topics, callers = 10, 20
		for i := range topics {
			name := fmt.Sprint("t", i)
			calls.Go(func() { // it returns only when all nodes have the topic
				if _, err := leader.create(name); err != nil {
					t.Error(err)
				}
			})
			w.within(time.Second, "the topic is committed", func() bool { return leader.c.Image().TopicByName(name) != nil })
			for range callers {
				calls.Go(func() {
					if err := n.c.Sync(t.Context()); err != nil || n.c.Image().TopicByName(name) == nil {
						t.Errorf("after Sync the node lacks topic %s; error: %v", name, err)
					}
				})
			}
			time.Sleep(20 * time.Millisecond)
		}
		calls.Wait()
		if reads := n.c.reads.started.Load(); reads > 2*topics {
			t.Errorf("%d calls took %d reads", topics*callers, reads)
		}
	})
}

func TestSyncNeedsAMajorityButNoController(t *testing.T) {
	threeBrokers(t, func(t *testing.T, w *world, leader *node) {
		n, other := w.followers(leader)[0], w.followers(leader)[1]
		n.c.reads.majority = []int32{n.id, leader.id}
		w.net.Isolate(hostName(leader.id))
		if err := n.c.Sync(t.Context()); err != nil {
			t.Errorf("without the controller: %v", err)
		}
		if n.c.catchUpWith(t.Context(), other.id, []int32{1, 2, 3, 4}) {
			t.Error("a node that knows other voters counts toward the majority")
		}
		if leader.c.Sync(t.Context()) == nil {
			t.Error("Sync succeeds on the isolated controller")
		}
	})
}
