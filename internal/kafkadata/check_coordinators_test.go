package kafkadata

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group"
	"github.com/chronik-stream/chronik/internal/coordinator/sharestate"
	"github.com/chronik-stream/chronik/internal/coordinator/txn"
	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/record"
)

const day = 24 * time.Hour

// coordinatorTopic adds an internal topic, and the log of its partition 0.
func (f *fixture) coordinatorTopic(name string, partitions int32, records ...coordinator.Record) {
	id := kraft.UUID{8}
	all := []any{kraft.Topic{Name: name, TopicID: id}}
	for i := range partitions {
		all = append(all, kraft.Partition{TopicID: id, PartitionID: i, Replicas: []int32{i + 1}})
	}
	f.metadataSegment(2, all...)
	b := record.NewBuilder()
	b.LeaderEpoch = 1
	for _, r := range records {
		b.Add(firstTime, r.Key, r.Value)
	}
	f.write(name+"-0/"+offsetName(0, logSuffix), string(must(b.Build())))
	f.write(name+"-0/partition.metadata", "version: 0\ntopic_id: "+id.String())
}

// checkCoordinators does what a starting node does.
func (f *fixture) checkCoordinators(retention time.Duration, accepted ...string) *Plan {
	plan := f.check(Quick)
	f.ok(plan.CheckCoordinators(f.Context(), retention, accepted))
	return plan
}

func committed(id string, age time.Duration) coordinator.Record {
	return group.OffsetRecord(id, group.Committed{CommitMillis: firstTime - age.Milliseconds(), ExpireMillis: -1})
}

func TestOffsetsThatKafkaKeptPastTheRetentionBlock(t *testing.T) {
	f := newFixture(t)
	f.coordinatorTopic(metadata.OffsetsTopic, 1, committed("idle", 10*day), committed("recent", day), committed("modern", 10*day),
		coordinator.Record{Key: []byte("\x00\x03\x00\x06modern"), Value: []byte{0}})
	f.wantBlocking(f.checkCoordinators(7*day, config.LossMisplacedState), "of the groups idle")
	f.wantBlocking(f.checkCoordinators(7*day, config.LossExpiredOffsets))
	f.wantBlocking(f.checkCoordinators(10 * day))

	f.metadataSegment(4, kraft.Partition{TopicID: kraft.UUID{8}, Replicas: []int32{1, 2}, ISR: []int32{2}})
	f.wantBlocking(f.checkCoordinators(7 * day))
}

func TestStateOfAnEarlierPartitionCountBlocks(t *testing.T) {
	for _, c := range []struct {
		topic  string
		record func(owner string) coordinator.Record
	}{
		{metadata.OffsetsTopic, func(id string) coordinator.Record { return committed(id, 0) }},
		{metadata.OffsetsTopic, func(id string) coordinator.Record { // the partitions of a share group
			return coordinator.Record{Key: []byte("\x00\x0f\x00\x01" + id), Value: []byte{0}}
		}},
		{metadata.TransactionStateTopic, new(txn.Metadata).Record},
		{metadata.ShareGroupStateTopic, func(id string) coordinator.Record {
			key := sharestate.Key{Group: id, Topic: ordersID}
			if coordinator.PartitionFor(key.String(), 2) != coordinator.PartitionFor(id, 2) {
				key.Partition = 1
			}
			return new(sharestate.State).Record(key)
		}},
	} {
		t.Run(c.topic, func(t *testing.T) {
			// Only the hash of "b" is even.
			records := []coordinator.Record{c.record("a"), c.record("b"), c.record("c"), {Key: c.record("c").Key}}
			f := newFixture(t)
			f.coordinatorTopic(c.topic, 1, records...)
			f.wantBlocking(f.checkCoordinators(day))

			const want = "s a have state from before it gained partitions"
			f.coordinatorTopic(c.topic, 2, records...)
			f.wantBlocking(f.checkCoordinators(day, config.LossExpiredOffsets), want)
			accepted := f.checkCoordinators(day, config.LossMisplacedState)
			f.wantBlocking(accepted)
			if !strings.Contains(fmt.Sprint(accepted.Findings), want) {
				t.Errorf("findings %v", accepted.Findings)
			}
		})
	}
}
