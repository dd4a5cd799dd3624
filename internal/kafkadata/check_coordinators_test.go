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
	var content []byte
	for i, r := range records {
		content = append(content, coordinatorBatch(int64(i), r)...)
	}
	f.write(name+"-0/"+offsetName(0, logSuffix), string(content))
	f.write(name+"-0/partition.metadata", "version: 0\ntopic_id: "+id.String())
}

func coordinatorBatch(offset int64, r coordinator.Record) record.Batch {
	b := record.NewBuilder()
	b.BaseOffset, b.LeaderEpoch = offset, 1
	if t := r.Transaction; t != nil {
		b.Transactional, b.Control, b.ProducerID, b.ProducerEpoch = true, t.Marker != nil, t.ProducerID, t.ProducerEpoch
	}
	b.Add(firstTime, r.Key, r.Value)
	return must(b.Build())
}

// checkCoordinators does what a starting node does.
func (f *fixture) checkCoordinators(retention time.Duration, accepted ...string) *Plan {
	plan := f.check(Quick)
	f.ok(plan.CheckCoordinators(f.Context(), retention, 0, accepted))
	return plan
}

func committed(id string, age time.Duration) coordinator.Record {
	return group.OffsetRecord(id, group.Committed{CommitMillis: firstTime - age.Milliseconds(), ExpireMillis: -1})
}

func TestOffsetsThatKafkaKeptPastTheRetentionBlock(t *testing.T) {
	f := newFixture(t)
	f.coordinatorTopic(metadata.OffsetsTopic, 1, committed("idle", 10*day), committed("recent", day))
	f.wantBlocking(f.checkCoordinators(7*day, config.LossMisplacedState), "of the groups idle")
	f.wantBlocking(f.checkCoordinators(7*day, config.LossExpiredOffsets))
	f.wantBlocking(f.checkCoordinators(10 * day))

	f.metadataSegment(4, kraft.Partition{TopicID: kraft.UUID{8}, Replicas: []int32{1, 2}, ISR: []int32{2}})
	f.wantBlocking(f.checkCoordinators(7 * day))
}

func TestGroupIDsWithReplacedBytesAreReported(t *testing.T) {
	for id, want := range map[string]bool{"z\uFFFDhler": true, "zähler": false} {
		f := newFixture(t)
		f.coordinatorTopic(metadata.OffsetsTopic, 1, committed(id, 0))
		plan := f.checkCoordinators(7 * day)
		f.wantBlocking(plan)
		if strings.Contains(fmt.Sprint(plan.Findings), "U+FFFD") != want {
			t.Errorf("%q: findings %v", id, plan.Findings)
		}
	}
}

func TestTheCheckExpiresOffsetsAsTheCoordinatorDoes(t *testing.T) {
	old, recent := committed("g", 10*day), committed("g", day)
	modern := coordinator.Record{Key: []byte("\x00\x03\x00\x01g"), Value: []byte{0, 0, 0, 0, 0, 1, 0}} // epoch 1
	inTransaction := func(r coordinator.Record) coordinator.Record {
		r.Transaction = &coordinator.Transaction{ProducerID: 7}
		return r
	}
	marker := func(kind byte) coordinator.Record {
		t := &coordinator.Transaction{ProducerID: 7, Marker: &record.Marker{}}
		return coordinator.Record{Key: []byte{0, 0, 0, kind}, Value: make([]byte, 6), Transaction: t}
	}
	abort, commit := marker(0), marker(1)
	for name, c := range map[string]struct {
		records []coordinator.Record
		blocks  bool
	}{
		"idle modern group":          {[]coordinator.Record{modern, old}, true},
		"recent modern group":        {[]coordinator.Record{modern, recent}, false},
		"only an aborted commit":     {[]coordinator.Record{inTransaction(old), abort}, false},
		"recent commit was aborted":  {[]coordinator.Record{old, inTransaction(recent), abort}, true},
		"recent commit was complete": {[]coordinator.Record{old, inTransaction(recent), commit}, false},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.coordinatorTopic(metadata.OffsetsTopic, 1, c.records...)
			plan := f.checkCoordinators(7 * day)
			if c.blocks {
				f.wantBlocking(plan, "of the groups g")
			} else {
				f.wantBlocking(plan)
			}
		})
	}
}

func TestStateThatCannotBeLoadedBlocks(t *testing.T) {
	for topic, r := range map[string]coordinator.Record{
		metadata.OffsetsTopic:          committed("g", 0),
		metadata.TransactionStateTopic: new(txn.Metadata).Record("g"),
		metadata.ShareGroupStateTopic:  new(sharestate.State).Record(sharestate.Key{Group: "g"}),
	} {
		t.Run(topic, func(t *testing.T) {
			f := newFixture(t)
			f.coordinatorTopic(topic, 1, r, r, r)
			plan, name := f.check(Quick), topic+"-0/"+offsetName(0, logSuffix)
			size := int64(len(coordinatorBatch(0, r)))
			f.corrupt(name, 2*size-2)
			for accepted, want := range map[string][]string{config.LossCorruptState: nil, config.LossMisplacedState: {"cannot load it"}} {
				plan.Findings = nil
				f.ok(plan.CheckCoordinators(f.Context(), day, 0, []string{accepted}))
				f.wantBlocking(plan, want...)
			}

			large := coordinator.Record{Key: r.Key, Value: make([]byte, 4*size)}
			for _, compact := range []func(){ // by a running Kafka
				func() { f.write(name, string(coordinatorBatch(2, r))) },
				func() { f.write(name, string(coordinatorBatch(9, large))) },
				func() { f.remove(name) },
			} {
				compact()
				plan.Findings = nil
				f.ok(plan.CheckCoordinators(f.Context(), day, 0, nil))
				f.wantBlocking(plan)
			}
		})
	}
}

func TestStateOfAnEarlierPartitionCountBlocks(t *testing.T) {
	for _, c := range []struct {
		topic  string
		record func(owner string) coordinator.Record
	}{
		{metadata.OffsetsTopic, func(id string) coordinator.Record { return committed(id, 0) }},
		{metadata.OffsetsTopic, func(id string) coordinator.Record { // the partitions of a share group
			initialized := "\x02" + string(ordersID[:]) + "\x07orders\x02\x00\x00\x00\x00\x00"
			return coordinator.Record{Key: []byte("\x00\x0f\x00\x01" + id), Value: []byte("\x00\x00\x01" + initialized + "\x01\x00")}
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

func TestAnInvalidValueWithAValidChecksumBlocks(t *testing.T) {
	snapshotKey := new(sharestate.State).Record(sharestate.Key{Group: "g"}).Key
	for name, c := range map[string]struct {
		topic string
		key   []byte
	}{
		"share group":    {metadata.OffsetsTopic, []byte("\x00\x0b\x00\x01g")},
		"transaction":    {metadata.TransactionStateTopic, txn.Tombstone("g").Key},
		"share snapshot": {metadata.ShareGroupStateTopic, snapshotKey},
		"share update":   {metadata.ShareGroupStateTopic, append([]byte{0, 1}, snapshotKey[2:]...)},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.coordinatorTopic(c.topic, 1, coordinator.Record{Key: c.key, Value: []byte{0, 9}})
			f.wantBlocking(f.checkCoordinators(day), "unknown format")
			f.wantBlocking(f.checkCoordinators(day, config.LossCorruptState), "unknown format") // no repair would remove the record
		})
	}
}

func TestTheMemoryOfLiveStateIsCounted(t *testing.T) {
	md, state := new(txn.Metadata), new(sharestate.State)
	for topic, c := range map[string]struct {
		live, deleted coordinator.Record
		want          int64
	}{
		metadata.TransactionStateTopic: {md.Record("a"), md.Record("b"), md.Footprint("a")},
		metadata.ShareGroupStateTopic:  {state.Record(sharestate.Key{}), state.Record(sharestate.Key{Partition: 1}), state.Footprint(sharestate.Key{})},
	} {
		f := newFixture(t)
		f.coordinatorTopic(topic, 1, c.live, c.deleted, c.live, coordinator.Record{Key: c.deleted.Key})
		got := f.checkCoordinators(day).StateBytes[topic]
		if got != c.want {
			t.Errorf("%s needs %d bytes, want %d", topic, got, c.want)
		}
	}
}
