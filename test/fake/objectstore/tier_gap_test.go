package objectstore

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
)

// withGap runs a test with a leader whose log starts at offset 3, and a tiered end of 1. Only the follower has the offsets
// in between.
func withGap(t *testing.T, test func(c *lastCopy)) {
	testcluster.RunLong(t, func(t *testing.T) {
		w := startWriter(t, 3, "backup.enable=false")
		w.CreateTopic(ledgerTopic, 1, 2, "segment.ms=10", "min.insync.replicas=1")
		c := &lastCopy{ledger: &ledger{cluster: w.cluster}}
		first, second := c.partition().Replicas[0], c.partition().Replicas[1]
		elect := func(leader, follower int32) {
			c.assign(leader, follower)
			c.Await("the election", func() bool {
				time.Sleep(time.Second)
				_, err := c.Admin.ElectLeaders(c.Ctx, kadm.ElectPreferredReplica, nil)
				return err == nil && c.partition().Leader == leader
			})
		}
		c.append(2)
		elect(second, first) // a leader epoch starts inside the gap
		elect(first, second)
		c.append(2)
		log := w.Node(second).Node().Replicas().Directories().Log(ledgerTopic, 0)
		w.Must(log.TrimBefore(3)) // as retention does on one replica before the other

		c.configure("remote.copy.lag.ms", "3600000")
		c.configure("remote.copy.lag.bytes", fmt.Sprint(w.Node(first).Node().Replicas().Directories().Log(ledgerTopic, 0).BytesFrom(1)))
		c.configure("remote.storage.enable", "true")
		c.Await("the first upload", func() bool { return c.partition().Tier().End == 1 })
		elect(second, first)
		w.awaitProblem(second, gapProblem, true)
		c.leader, c.follower = w.Node(second), w.Node(first)
		test(c)
	})
}

const gapProblem = "offsets 1 to 2 are neither uploaded nor on the leader's disk"

func TestAFollowerUploadsTheRecordsBetweenTheTieredEndAndTheLeadersLog(t *testing.T) {
	withGap(t, func(c *lastCopy) {
		request := kmsg.NewPtrListOffsetsRequest()
		request.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: ledgerTopic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{
			{CurrentLeaderEpoch: -1, Timestamp: c.partition().Tier().MaxTimestamp + 1},
		}}}
		response, err := request.RequestWith(c.Ctx, c.Kafka.Broker(int(c.leader.ID)))
		c.Must(err)
		if found := response.Topics[0].Partitions[0]; found.ErrorCode != kerr.KafkaStorageError.Code {
			c.T.Fatalf("a search by time returned offset %d and error %d, although the leader lacks offset 1", found.Offset, found.ErrorCode)
		}

		c.configure("remote.copy.lag.ms", "0")
		c.configure("local.retention.ms", "1")
		c.awaitEvicted(c.follower.ID, c.leader.ID)
		c.wantKeys(ledgerTopic, 0, c.keys...)
		c.awaitProblem(c.leader.ID, "object store", false)
	})
}

func TestARemovedReplicaKeepsTheRecordsBetweenTheTieredEndAndTheLeadersLog(t *testing.T) {
	withGap(t, func(c *lastCopy) {
		c.set("log.local.retention.ms", "1", c.follower.ID)
		c.Await("the eviction", func() bool { return c.localStart(c.follower.ID) == 1 })
		c.assign(c.leader.ID)
		c.awaitProblem(c.follower.ID, gapProblem, true)
		c.configure("remote.copy.lag.ms", "0")
		c.Await("the deletion", func() bool { return !c.followerHasLog() })
		c.wantKeys(ledgerTopic, 0, c.keys...)
	})
}

func TestConsumersSkipOnlyAGapThatTheOperatorHasAccepted(t *testing.T) {
	for name, accepted := range map[string]bool{"accepted": true, "not accepted": false} {
		t.Run(name, func(t *testing.T) {
			withSite(t, 1, func(s *site) {
				s.offload(1)
				s.configure("remote.log.copy.disable", "true", "local.retention.ms", "-2")
				s.produce(3)
				if accepted {
					s.acceptLostSegment(1)
				} else {
					s.Must(s.Nodes[0].Node().Replicas().Directories().Log(topic, 0).TrimBefore(2))
				}
				s.configure("remote.log.copy.disable", "false")
				s.upload(0)
				time.Sleep(threeSweeps)
				s.awaitStatus("at offsets 1 to 1", !accepted)
			})
		})
	}
}

// acceptLostSegment restarts a site without a segment, after repair-log.
func (s *site) acceptLostSegment(offset int64) {
	s.stop()
	files := s.Nodes[0].Files()
	s.Must(storage.ReplayWAL(files, "/data"))
	s.Must(files.Remove(fmt.Sprintf("/data/%s-0/%020d.log", topic, offset)))
	corrupt, err := storage.FindCorruptLogs(files, "/data", topic+"-0")
	s.Must(err)
	s.Must(corrupt[0].Repair(files, "/data"))
	s.start()
}
