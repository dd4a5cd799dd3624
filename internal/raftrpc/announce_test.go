package raftrpc

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/chronik-stream/chronik/internal/raftstore"
)

// A follower that lacks an entry when the majority has committed it does not wait for raft's commit timeout.
func TestASlowFollowerLearnsOfACommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		c.tune = func(conf *raft.Config) { conf.CommitTimeout = time.Hour }
		c.start()
		defer c.end()
		l := c.leader(2 * time.Second)
		time.Sleep(time.Second)
		slow := l.others()[0]
		slow.memory.SetHook(func(raftstore.Write) error {
			time.Sleep(15 * time.Millisecond)
			return nil
		})
		defer slow.memory.SetHook(nil)
		var index uint64
		for range 5 {
			index = l.must("x")
			time.Sleep(time.Millisecond) // each entry is a write of its own
		}
		l.instance().AnnounceCommit(l.raft().CurrentTerm(), index)
		c.within(200*time.Millisecond, "the slow follower applies the last entry", func() bool {
			applied, _ := slow.fsmState()
			return applied == index
		})
	})
}
