package objectstore

import (
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/chronik-stream/chronik/internal/objectstore/storetest"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
)

// lastCopy is a partition with two replicas. Only the follower keeps uploaded records on disk, and no periodic audit runs.
type lastCopy struct {
	*ledger
	store            *store
	leader, follower *testcluster.Node
}

func withLastCopy(t *testing.T, test func(c *lastCopy)) {
	testcluster.RunLong(t, func(t *testing.T) {
		w := startWriter(t, 3, "backup.enable=false", "remote.storage.sweep.interval.ms=3600000")
		w.CreateTopic(ledgerTopic, 1, 2, "remote.storage.enable=true", "segment.ms=10", "min.insync.replicas=1")
		c := &lastCopy{ledger: &ledger{cluster: w.cluster}, store: w.store}
		replicas := c.partition().Replicas
		c.leader, c.follower = w.Node(replicas[0]), w.Node(replicas[1])
		w.set("log.local.retention.ms", "1", c.leader.ID)
		c.append(3)
		c.awaitEvicted(c.leader.ID)
		test(c)
	})
}

// fallBehind kills the follower, and lets the leader evict later records.
func (c *lastCopy) fallBehind() {
	c.follower.Kill()
	c.append(2)
	c.awaitEvicted(c.leader.ID)
}

func (c *lastCopy) loseObjects() {
	c.store.remove(c.T, c.objectAt(c.store, 0))
	c.store.corrupt(c.T, c.objectAt(c.store, 2))
}

func (c *lastCopy) assign(replicas ...int32) {
	var request kadm.AlterPartitionAssignmentsReq
	request.Assign(ledgerTopic, 0, replicas)
	results, err := c.Admin.AlterPartitionAssignments(c.Ctx, request)
	c.Must(errors.Join(err, results.Error()))
}

func (c *lastCopy) followerHasLog() bool {
	return c.follower.Node().Replicas().Directory().Log(ledgerTopic, 0) != nil
}

const keptReplica = "outdated or removed replica"

func TestAnOutdatedFollowerUploadsLostRecordsBeforeItDiscardsThem(t *testing.T) {
	withLastCopy(t, func(c *lastCopy) {
		c.fallBehind()
		c.loseObjects()
		heal := c.store.Inject(storetest.Rule{Ops: storetest.Put, Key: ".data", Mode: storetest.Fail})
		c.follower.Start()
		c.awaitProblem(c.follower.ID, keptReplica, true)
		heal()
		c.Await("a full ISR", func() bool { return len(c.partition().ISR) == 2 })
		c.awaitProblem(c.follower.ID, keptReplica, false)
		c.wantKeys(ledgerTopic, 0, c.keys...)
	})
}

func TestARemovedReplicaUploadsLostRecordsBeforeItDeletesThem(t *testing.T) {
	withLastCopy(t, func(c *lastCopy) {
		c.loseObjects()
		heal := c.store.Inject(storetest.Rule{Ops: storetest.Put, Key: ".data", Mode: storetest.Fail})
		c.assign(c.leader.ID)
		c.awaitProblem(c.follower.ID, keptReplica, true)

		// The log outlasts a restart, and serves a replica that returns.
		c.follower.Kill()
		c.follower.Start()
		c.awaitProblem(c.follower.ID, keptReplica, true)
		c.assign(c.leader.ID, c.follower.ID)
		c.Await("a full ISR", func() bool { return len(c.partition().ISR) == 2 })
		c.assign(c.leader.ID)
		time.Sleep(10 * time.Second)
		if !c.followerHasLog() || c.localStart(c.follower.ID) != 0 {
			c.T.Fatal("the last copy was deleted")
		}

		heal()
		c.Await("the deletion", func() bool { return !c.followerHasLog() })
		c.wantKeys(ledgerTopic, 0, c.keys...)
	})
}

func TestADeletedTopicReleasesTheLogOfARemovedReplica(t *testing.T) {
	withLastCopy(t, func(c *lastCopy) {
		c.store.Inject(storetest.Rule{Mode: storetest.Fail})
		c.assign(c.leader.ID)
		c.awaitProblem(c.follower.ID, keptReplica, true)
		_, err := c.Admin.DeleteTopic(c.Ctx, ledgerTopic)
		c.Must(err)
		c.Await("the deletion", func() bool { return !c.followerHasLog() })
		c.awaitProblem(c.follower.ID, keptReplica, false)
	})
}

func TestAnUncleanLeaderUploadsLostRecordsBeforeItDiscardsThem(t *testing.T) {
	withLastCopy(t, func(c *lastCopy) {
		c.fallBehind()
		c.store.remove(c.T, c.objectAt(c.store, 1))
		c.configure("unclean.leader.election.enable", "true")
		c.leader.Kill()
		c.follower.Start()
		c.Await("the election", func() bool {
			return c.follower.Ready() && c.follower.Node().Image().TopicByName(ledgerTopic).Partitions[0].Leader == c.follower.ID
		})
		c.wantKeys(ledgerTopic, 0, c.keys...)
	})
}
