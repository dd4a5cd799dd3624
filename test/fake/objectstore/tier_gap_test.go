package objectstore

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
)

func TestAFollowerUploadsTheRecordsBetweenTheTieredEndAndTheLeadersLog(t *testing.T) {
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
		log := w.Node(second).Node().Replicas().Directory().Log(ledgerTopic, 0)
		w.Must(log.TrimBefore(3)) // as retention does on one replica before the other

		c.configure("remote.copy.lag.ms", "3600000")
		c.configure("remote.copy.lag.bytes", fmt.Sprint(w.Node(first).Node().Replicas().Directory().Log(ledgerTopic, 0).BytesFrom(1)))
		c.configure("remote.storage.enable", "true")
		c.Await("the first upload", func() bool { return c.partition().Tier().End == 1 })
		elect(second, first)
		w.awaitProblem(second, "offsets 1 to 2 are neither uploaded nor on the leader's disk", true)
		request := kmsg.NewPtrListOffsetsRequest()
		request.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: ledgerTopic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{
			{CurrentLeaderEpoch: -1, Timestamp: c.partition().Tier().MaxTimestamp + 1},
		}}}
		response, err := request.RequestWith(c.Ctx, c.Kafka.Broker(int(second)))
		c.Must(err)
		if found := response.Topics[0].Partitions[0]; found.ErrorCode != kerr.KafkaStorageError.Code {
			t.Fatalf("a search by time returned offset %d and error %d, although the leader lacks offset 1", found.Offset, found.ErrorCode)
		}

		c.configure("remote.copy.lag.ms", "0")
		c.configure("local.retention.ms", "1")
		c.awaitEvicted(first, second)
		w.wantKeys(ledgerTopic, 0, c.keys...)
		w.awaitProblem(second, "object store", false)
	})
}
