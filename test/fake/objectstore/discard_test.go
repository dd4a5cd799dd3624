package objectstore

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/objectstore/storetest"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
	"github.com/chronik-stream/chronik/internal/tier/object"
	"github.com/chronik-stream/chronik/test/harness/operator"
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
		test(newLastCopy(w.store, w.cluster))
	})
}

func newLastCopy(s *store, in *cluster) *lastCopy {
	in.CreateTopic(ledgerTopic, 1, 2, "remote.storage.enable=true", "segment.ms=10", "min.insync.replicas=1")
	c := &lastCopy{ledger: &ledger{cluster: in}, store: s}
	replicas := c.partition().Replicas
	c.leader, c.follower = in.Node(replicas[0]), in.Node(replicas[1])
	c.set("log.local.retention.ms", "1", c.leader.ID)
	c.append(3)
	c.awaitEvicted(c.leader.ID)
	return c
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
	return c.follower.Node().Replicas().Directories().Log(ledgerTopic, 0) != nil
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

func (c *lastCopy) electFollower() {
	c.configure("unclean.leader.election.enable", "true")
	c.leader.Kill()
	c.follower.Start()
	c.Await("the election", func() bool {
		return c.follower.Ready() && c.follower.Node().Image().TopicByName(ledgerTopic).Partitions[0].Leader == c.follower.ID
	})
}

func TestAnUncleanLeaderUploadsLostRecordsBeforeItDiscardsThem(t *testing.T) {
	withLastCopy(t, func(c *lastCopy) {
		c.fallBehind()
		c.loseObjects()
		c.electFollower()
		c.wantKeys(ledgerTopic, 0, c.keys...)
	})
}

func TestAnUncleanLeaderUploadsTheLostRecordsOfALostPage(t *testing.T) {
	withLastCopy(t, func(c *lastCopy) {
		c.append(manifest.PageObjects)
		c.fallBehind()
		c.loseObjects()
		for _, key := range c.store.keys(c.T, c.id().Prefix(c.Image().ClusterID())) {
			if strings.HasSuffix(key, "."+string(manifest.KindPage)) {
				c.store.remove(c.T, key)
			}
		}
		c.electFollower()
		c.wantKeys(ledgerTopic, 0, c.keys...)
	})
}

func TestANodeIsRemovedOnlyAfterItHasUploadedLostRecords(t *testing.T) {
	withLastCopy(t, func(c *lastCopy) {
		c.loseObjects()
		heal := c.store.Inject(storetest.Rule{Ops: storetest.Put, Key: ".data", Mode: storetest.Fail})
		c.assign(c.leader.ID)
		c.awaitProblem(c.follower.ID, keptReplica, true)
		c.Must(operator.SetState(c.Ctx, c.Kafka, metadata.NodeDecommissioning, c.follower.ID))
		removed := func() bool { return c.leader.Node().Image().NodeState(c.follower.ID) == metadata.NodeRemoved }
		time.Sleep(time.Minute)
		if removed() {
			c.T.Fatal("the node with the last copy was removed")
		}
		heal()
		c.Await("the removal", removed)
		c.awaitIntact(c.store)
	})
}

// joinSegments lets the leader put its next records into one object, while the follower still rolls after each.
func (c *lastCopy) joinSegments() {
	c.set("log.local.retention.ms", "-2", c.leader.ID)
	c.set("log.roll.ms", "3600000", c.leader.ID)
	c.set("log.roll.ms", "10", c.follower.ID)
	results, err := c.Admin.AlterTopicConfigs(c.Ctx, []kadm.AlterConfig{{Op: kadm.DeleteConfig, Name: "segment.ms"}}, ledgerTopic)
	c.Must(err)
	c.Must(results[0].Err)
	time.Sleep(time.Second)
}

func (c *lastCopy) evictOn(n *testcluster.Node) {
	c.set("log.local.retention.ms", "1", n.ID)
	c.awaitEvicted(n.ID)
}

// straddle writes an object with one chunk for each of the offsets 3 to 6. Only the follower keeps offsets 5 and 6.
func (c *lastCopy) straddle() (key string) {
	c.joinSegments()
	for range 4 {
		c.keys, c.end = append(c.keys, fmt.Sprint("k", c.end)), c.end+1
		value := make([]byte, object.ChunkBytes)
		_, _ = rand.NewChaCha8([32]byte{}).Read(value) // does not compress
		c.Must(c.Kafka.ProduceSync(c.Ctx, &kgo.Record{Topic: ledgerTopic, Key: []byte(c.keys[c.end-1]), Value: value}).FirstErr())
		time.Sleep(20 * time.Millisecond)
	}
	c.evictOn(c.leader)
	c.set("log.local.retention.bytes", fmt.Sprint(2*object.ChunkBytes), c.follower.ID)
	c.Await("a partial eviction", func() bool { return c.localStart(c.follower.ID) == 5 })
	return c.objectAt(c.store, 3)
}

func TestAReplicaWithAPartOfACorruptObjectRepairsThatPartAndEvictsIt(t *testing.T) {
	for name, test := range map[string]struct {
		percent  int // the position of the corrupt byte
		readable int
	}{"in its part": {90, 0}, "before its part": {10, 4}, "in the footer": {100, 5}} {
		t.Run(name, func(t *testing.T) {
			withLastCopy(t, func(c *lastCopy) {
				key := c.straddle()
				content := c.store.read(c.T, key)
				content[(len(content)-1)*test.percent/100] ^= 1
				c.Must(objectstore.PutBytes(c.Ctx, c.store, key, content))
				if test.percent == 100 { // the repair needs a commit, and so an audit by a leader
					c.Must(c.leader.Stop())
					c.leader.Start()
				}
				c.evictOn(c.follower)
				c.truncate(int64(test.readable))
				c.wantKeys(ledgerTopic, 0, c.keys[test.readable:]...)
			})
		})
	}
}

func TestAFormerLeaderUploadsLostRecordsUpToItsDivergence(t *testing.T) {
	withLastCopy(t, func(c *lastCopy) {
		c.joinSegments()
		c.set("log.roll.ms", "3600000", c.follower.ID) // or else it may upload the diverging record
		c.configure("unclean.leader.election.enable", "true")
		c.append(2)
		c.Must(c.leader.Stop())
		c.Produce(ledgerTopic, 0, "overwritten")
		c.Must(c.follower.Stop())
		c.leader.Start()
		c.append(2)
		c.evictOn(c.leader)
		c.store.remove(c.T, c.objectAt(c.store, 3))

		c.follower.Start()
		c.Await("a full ISR", func() bool { return len(c.partition().ISR) == 2 })
		c.Must(c.leader.Stop()) // the next leader audits the partition
		c.awaitProblem(c.follower.ID, "at offsets 5 to 6", true)
	})
}

func TestAnOutdatedFollowerSavesTheRecordsOfAnOpenTransaction(t *testing.T) {
	for name, outcome := range map[string]kgo.TransactionEndTry{"committed": kgo.TryCommit, "aborted": kgo.TryAbort} {
		t.Run(name, func(t *testing.T) {
			withLastCopy(t, func(c *lastCopy) {
				txn := c.begin("open")
				c.ProduceWith(txn, ledgerTopic, 0, "open")
				time.Sleep(time.Second)
				c.Must(c.follower.Stop())
				c.Must(txn.EndTransaction(c.Ctx, outcome))
				c.end += 2
				c.awaitEvicted(c.leader.ID)
				c.store.remove(c.T, c.objectAt(c.store, 3))

				c.follower.Start()
				c.Await("a full ISR", func() bool { return len(c.partition().ISR) == 2 })
				if outcome == kgo.TryCommit {
					c.wantKeys(ledgerTopic, 0, append(c.keys, "open")...)
					return
				}
				c.Must(c.leader.Stop()) // the next leader audits the partition
				c.awaitProblem(c.follower.ID, "at offsets 3 to 3", true)
				if keys := strings.Join(c.store.keys(c.T, ""), " "); strings.Count(keys, manifest.UndecidedSuffix) != 1 {
					c.T.Errorf("the store has %s", keys)
				}
			})
		})
	}
}

func TestAReplicaUploadsItsPartOfAnObjectThatIsAlsoCorruptBeforeThatPart(t *testing.T) {
	for name, release := range map[string]func(c *lastCopy){
		"eviction": func(c *lastCopy) { c.set("log.local.retention.ms", "1", c.follower.ID) },
		"removal":  func(c *lastCopy) { c.assign(c.leader.ID) },
	} {
		t.Run(name, func(t *testing.T) {
			withLastCopy(t, func(c *lastCopy) {
				key := c.straddle()
				content := c.store.read(c.T, key)
				content[len(content)/10] ^= 1   // offset 3
				content[len(content)*6/10] ^= 1 // offset 5
				c.Must(objectstore.PutBytes(c.Ctx, c.store, key, content))
				release(c)
				c.Await("three spares", func() bool { return c.dataObjects(c.store) == 4+3 })
				c.Must(c.leader.Stop()) // the next leader audits the partition
				c.leader.Start()
				c.Await("the release of the last copy", func() bool { return !c.followerHasLog() || c.localStart(c.follower.ID) == c.end })
				c.Await("a new manifest", func() bool { return c.objectAt(c.store, 4) != key })
				c.truncate(4)
				c.wantKeys(ledgerTopic, 0, c.keys[4:]...)
			})
		})
	}
}

func (l *ledger) dataObjects(s *store) (n int) {
	for _, key := range s.keys(l.T, l.id().Prefix(l.Image().ClusterID())) {
		if strings.HasSuffix(key, "."+string(manifest.KindData)) {
			n++
		}
	}
	return n
}

func (l *ledger) truncate(offset int64) {
	results, err := l.Admin.DeleteRecords(l.Ctx, kadm.Offsets{ledgerTopic: {0: {Topic: ledgerTopic, At: offset}}})
	l.Must(errors.Join(err, results.Error()))
}
