package export

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group"
	"github.com/chronik-stream/chronik/internal/coordinator/group/ledger"
	"github.com/chronik-stream/chronik/internal/coordinator/sharestate"
	"github.com/chronik-stream/chronik/internal/coordinator/sharestate/delivery"
	"github.com/chronik-stream/chronik/internal/coordinator/txn"
	"github.com/chronik-stream/chronik/internal/kafkadata"
	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

func batchOf(t *testing.T, records []coordinator.Record) string {
	t.Helper()
	b := record.NewBuilder()
	for _, r := range records {
		b.Add(1, r.Key, r.Value)
	}
	batch, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	return string(batch)
}

// leaderOf returns a node that has led the only partition of a coordinator's topic.
func leaderOf(t *testing.T, topic string, records ...coordinator.Record) (*Node, *kraft.Image) {
	t.Helper()
	n, image := &Node{ID: 1, fs: vfstest.NewMem(), dirs: kafkadata.Dirs{Data: "/data"}}, kraft.NewImage()
	addLog(t, n, image, storage.ClosedLog{ID: storage.LogID{Topic: topic, TopicID: [16]byte{1}}}, 1, "0.log", batchOf(t, records))
	return n, image
}

// addLog gives a node a replica with one file, of a new topic that has a leader.
func addLog(t *testing.T, n *Node, image *kraft.Image, l storage.ClosedLog, leader int32, file, content string) {
	t.Helper()
	n.Logs = append(n.Logs, l)
	if err := errors.Join(
		n.fs.MkdirAll(n.path(l.ID.String())), vfs.ReplaceFile(n.fs, n.path(l.ID.String()+"/"+file), []byte(content)),
		image.Apply(kraft.Record{Data: kraft.Topic{Name: l.ID.Topic, TopicID: l.ID.TopicID}}),
		image.Apply(kraft.Record{Data: kraft.Partition{TopicID: l.ID.TopicID, ISR: []int32{leader}}}),
	); err != nil {
		t.Fatal(err)
	}
}

func TestOffsetsThatKafkaExpiresEarlierAreReported(t *testing.T) {
	const day, now = 24 * 60 * 60 * 1000, 1_000_000_000_000
	commit := func(age int64) coordinator.Record {
		return group.OffsetRecord("g", group.Committed{CommitMillis: now - age*day, ExpireMillis: -1})
	}
	classic := func(age int64, members int) coordinator.Record {
		key := kmsg.GroupMetadataKey{Version: 2, Group: "g"}
		value := kmsg.GroupMetadataValue{
			Version: 3, ProtocolType: "consumer", CurrentStateTimestamp: now - age*day, Members: make([]kmsg.GroupMetadataValueMember, members),
		}
		return coordinator.Record{Key: key.AppendTo(nil), Value: value.AppendTo(nil)}
	}
	modern := coordinator.Record{Key: []byte{0, 3, 0, 1, 'g'}, Value: []byte{0, 0, 0, 0, 0, 1, 0}} // epoch 1
	for name, c := range map[string]struct {
		records []coordinator.Record
		minutes int // in the remedy
	}{
		"commits without members": {[]coordinator.Record{classic(30, 0), commit(0)}, 37*24*60 + 1},
		"old modern commit":       {[]coordinator.Record{modern, commit(10)}, 17*24*60 + 1},
		"recently empty":          {[]coordinator.Record{classic(1, 0), commit(0)}, 0},
		"members":                 {[]coordinator.Record{classic(30, 1), commit(0)}, 0},
		"expires in both":         {[]coordinator.Record{commit(31), classic(30, 0)}, 0},
		"simple":                  {[]coordinator.Record{commit(0)}, 0},
		"deleted offset":          {[]coordinator.Record{modern, commit(10), {Key: commit(0).Key}}, 0},
	} {
		n, image := leaderOf(t, metadata.OffsetsTopic, c.records...)
		findings := n.CheckGroups(&Snapshot{Millis: now, Image: image}, 7*24*time.Hour)
		if named := strings.Contains(fmt.Sprint(findings), fmt.Sprintf("minutes=%d ", c.minutes)); c.minutes > 0 && !named || c.minutes == 0 && findings != nil {
			t.Errorf("%s: findings %v", name, findings)
		}
	}
}

func TestGroupIDsThatAreNotUTF8AreReported(t *testing.T) {
	for id, want := range map[string]bool{"n\xe4\xb8x": true, "zähler": false, "z\uFFFDhler": false} {
		n, image := leaderOf(t, metadata.OffsetsTopic, group.OffsetRecord(id, group.Committed{ExpireMillis: -1}))
		findings := n.CheckGroups(&Snapshot{Image: image}, time.Hour)
		if strings.Contains(fmt.Sprint(findings), "not valid UTF-8") != want {
			t.Errorf("%q: findings %v", id, findings)
		}
	}
}

func TestAnOffsetOfADeletedTopicBlocks(t *testing.T) {
	for id, want := range map[kraft.UUID]bool{{}: false, {2}: false, {3}: true} {
		committed := group.Committed{TopicPartition: group.TopicPartition{Topic: "t"}, TopicID: id, Offset: 7, ExpireMillis: -1}
		n, image := leaderOf(t, metadata.OffsetsTopic, group.OffsetRecord("g", committed))
		n.Metadata = &Metadata{Image: metadata.Empty()}
		addLog(t, n, image, storage.ClosedLog{ID: storage.LogID{Topic: "t", TopicID: kraft.UUID{2}}}, 1, "0.log", "")
		if err := Blocked(n.CheckGroups(&Snapshot{Image: image}, time.Hour)); strings.Contains(fmt.Sprint(err), "deleted topic t") != want {
			t.Errorf("with the topic ID %s: %v", id, err)
		}
	}
}

func TestTheRemedyForADeletedTopicCoversOpenTransactions(t *testing.T) {
	var r report
	pending := group.Committed{TopicPartition: group.TopicPartition{Topic: "t"}, TopicID: kraft.UUID{3}}
	n := &Node{Metadata: &Metadata{Image: metadata.Empty()}}
	n.checkDeletedTopics(&r, group.Stored{ID: "g", Offsets: []group.Committed{pending}}, kraft.NewImage())
	if err := Blocked(r.findings()); !strings.Contains(fmt.Sprint(err), "txn list") {
		t.Errorf("got %v", err)
	}
}

func TestKafkasOffsetOfADeletedTopicBlocks(t *testing.T) {
	for _, c := range []struct {
		importEpochs []int32
		want         bool
	}{{[]int32{1}, false}, {nil, true}} {
		committed := group.Committed{TopicPartition: group.TopicPartition{Topic: "t"}, Offset: 7, ExpireMillis: -1}
		n, image := leaderOf(t, metadata.OffsetsTopic, group.OffsetRecord("g", committed))
		own, _ := metadata.Empty().Apply(1, []*metadata.Record{
			metadata.TopicRecord(metadata.ID{1}, metadata.OffsetsTopic, 1), metadata.TopicRecord(metadata.ID{2}, "t", c.importEpochs...),
		})
		n.Metadata = &Metadata{Image: own}
		addLog(t, n, image, storage.ClosedLog{ID: storage.LogID{Topic: "t", TopicID: kraft.UUID{2}}}, 1, "0.log", "")
		if err := Blocked(n.CheckGroups(&Snapshot{Image: image}, time.Hour)); strings.Contains(fmt.Sprint(err), "deleted topic t") != c.want {
			t.Errorf("with the import epochs %v: %v", c.importEpochs, err)
		}
	}
}

func TestTransactionsThatKafkaMayLeaveOpenAreReported(t *testing.T) {
	for _, c := range []struct {
		state  txn.State
		leader int32
		want   kafkadata.Outcome
	}{
		{txn.Ongoing, 2, kafkadata.Changed},
		{txn.PrepareAbort, 2, kafkadata.Changed},
		{txn.PrepareCommit, 2, kafkadata.Blocking},
		{txn.CompleteCommit, 2, ""},
		{txn.Ongoing, 1, ""},
		{txn.PrepareCommit, 1, ""},
	} {
		md := txn.Metadata{State: c.state, NextID: txn.NoProducerID, Partitions: txn.Partitions{{Topic: "t"}}}
		n, image := leaderOf(t, metadata.TransactionStateTopic, md.Record("expired"), txn.Tombstone("expired"), md.Record("billing"))
		n.Metadata = &Metadata{Image: metadata.Empty()}
		addLog(t, n, image, storage.ClosedLog{ID: storage.LogID{Topic: "t", TopicID: kraft.UUID{2}}}, c.leader, "0.log", "")
		findings := n.CheckGroups(&Snapshot{Image: image}, time.Hour)
		reported := len(findings) == 1 && findings[0].Outcome == c.want && findings[0].Subject == "transactional ID billing"
		if c.want == "" && findings != nil || c.want != "" && !reported {
			t.Errorf("%+v: findings %v", c, findings)
		}
	}
}

func TestAnOffsetBeyondAFailoverBlocks(t *testing.T) {
	id := metadata.ID{2}
	img, _ := metadata.Empty().Apply(1, []*metadata.Record{
		metadata.TopicRecord(id, "t"),
		metadata.PartitionRecord(id, &metadata.Partition{Leader: metadata.NoLeader, Replicas: []int32{1}, ISR: []int32{1}, Directories: make([]metadata.ID, 1)}),
		metadata.MirrorTopicRecord(id, &clusterv1.MirrorTopic{State: clusterv1.MirrorState_MIRROR_STATE_FAILED_OVER, SinceMs: 100}),
		metadata.MirrorPartitionRecord(id, 0, &clusterv1.MirrorPartition{Point: &clusterv1.MirrorPoint{Offset: 5}}),
	})
	for _, c := range []struct {
		offset, millis int64
		want           bool
	}{{6, 99, true}, {5, 99, false}, {6, 101, false}} {
		committed := group.Committed{TopicPartition: group.TopicPartition{Topic: "t"}, Offset: c.offset, CommitMillis: c.millis, ExpireMillis: -1}
		n, image := leaderOf(t, metadata.OffsetsTopic, group.OffsetRecord("g", committed))
		n.Metadata = &Metadata{Image: img}
		if err := Blocked(n.CheckGroups(&Snapshot{Image: image}, time.Hour)); (err != nil) != c.want {
			t.Errorf("%+v: got error %v", c, err)
		}
	}
}

func TestShareStateOfLostRecordsBlocks(t *testing.T) {
	const oneEpoch, twoEpochs = "0\n1\n0 0\n", "0\n2\n0 0\n1 3\n"
	for name, c := range map[string]struct {
		start  int64
		bound  int32
		epochs string
		leader int32
		want   kafkadata.Outcome
	}{
		"offsets were reused":      {4, 1, twoEpochs, 2, kafkadata.Blocking},
		"beyond the leader's end":  {6, 1, oneEpoch, 1, kafkadata.Blocking},
		"beyond a follower's end":  {6, 1, oneEpoch, 2, kafkadata.Changed},
		"before the later epoch":   {3, 1, twoEpochs, 1, ""},
		"written in a later epoch": {5, 2, twoEpochs, 1, ""},
		"written by Kafka":         {4, 0, twoEpochs, 1, ""},
	} {
		l := storage.ClosedLog{ID: storage.LogID{Topic: "t", TopicID: [16]byte{2}}, End: 5}
		state := sharestate.State{Snapshot: delivery.Snapshot{StartOffset: c.start, EpochBound: c.bound}}
		n, image := leaderOf(t, metadata.ShareGroupStateTopic, state.Record(sharestate.Key{Group: "g", Topic: l.ID.TopicID}))
		addLog(t, n, image, l, c.leader, "leader-epoch-checkpoint", c.epochs)
		if got := append(n.CheckGroups(&Snapshot{Image: image}, time.Hour), kafkadata.Finding{})[0]; got.Outcome != c.want {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}

func TestShareStateOfAMissingEpochBlocks(t *testing.T) {
	for epochs, blocks := range map[string]bool{"0\n1\n0 0\n": true, "0\n2\n0 0\n1 3\n": false} {
		l := storage.ClosedLog{ID: storage.LogID{Topic: "t", TopicID: [16]byte{2}}, End: 5}
		state := sharestate.State{Snapshot: delivery.Snapshot{StartOffset: 4, EpochBound: 2, Epochs: []delivery.Epoch{{Epoch: 1, Start: 3}}}}
		n, image := leaderOf(t, metadata.ShareGroupStateTopic, state.Record(sharestate.Key{Group: "g", Topic: l.ID.TopicID}))
		addLog(t, n, image, l, 1, "leader-epoch-checkpoint", epochs)
		if err := Blocked(n.CheckGroups(&Snapshot{Image: image}, time.Hour)); (err != nil) != blocks {
			t.Errorf("with the epochs %q: %v", epochs, err)
		}
	}
}

func TestALeaderChecksItsFollowerCopyOfTheShareState(t *testing.T) {
	l := storage.ClosedLog{ID: storage.LogID{Topic: "t", TopicID: [16]byte{2}}, End: 5}
	state := sharestate.State{Snapshot: delivery.Snapshot{StartOffset: 6, EpochBound: 1}}
	n, image := leaderOf(t, metadata.ShareGroupStateTopic, state.Record(sharestate.Key{Group: "g", Topic: l.ID.TopicID}))
	addLog(t, n, image, l, 1, "leader-epoch-checkpoint", "0\n1\n0 0\n")
	follower := kraft.Partition{TopicID: [16]byte{1}, Replicas: []int32{1, 2}, ISR: []int32{2}}
	if err := image.Apply(kraft.Record{Data: follower}); err != nil || Blocked(n.CheckGroups(&Snapshot{Image: image}, time.Hour)) == nil {
		t.Errorf("the export is not blocked; error %v", err)
	}
}

func TestAShareGroupAfterAnImpliedClassicGroupBlocks(t *testing.T) {
	commit := group.OffsetRecord("g", group.Committed{ExpireMillis: -1})
	deleted := coordinator.Record{Key: commit.Key}
	share := coordinator.Record{Key: []byte{0, 11, 0, 1, 'g'}, Value: []byte{0, 0, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 0, 0}} // epoch 1
	consumer := coordinator.Record{Key: []byte{0, 3, 0, 1, 'g'}, Value: []byte{0, 0, 0, 0, 0, 1, 0}}
	for name, c := range map[string]struct {
		records []coordinator.Record
		blocks  bool
	}{
		"deleted offset":         {[]coordinator.Record{commit, deleted, share}, true},
		"deleted share group":    {[]coordinator.Record{commit, deleted, share, {Key: share.Key}}, true},
		"compacted":              {[]coordinator.Record{deleted, share, share}, false},
		"deleted classic group":  {[]coordinator.Record{commit, deleted, {Key: []byte{0, 2, 0, 1, 'g'}}, share}, false},
		"deleted consumer group": {[]coordinator.Record{commit, consumer, deleted, groupRecord(-6), {Key: consumer.Key}, share}, false},
	} {
		n, image := leaderOf(t, metadata.OffsetsTopic, c.records...)
		n.Metadata = &Metadata{Image: metadata.Empty()}
		err := Blocked(n.CheckGroups(&Snapshot{Image: image}, time.Hour))
		if (err != nil) != c.blocks || c.blocks && !strings.Contains(err.Error(), "group g: its records conflict") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestAPendingStartOffsetOfAShareGroupBlocks(t *testing.T) {
	existing, deleted := ledger.TopicID{2}, ledger.TopicID{3}
	for name, c := range map[string]struct {
		id     ledger.TopicID
		topic  ledger.Topic
		blocks bool
	}{
		"reset":            {existing, ledger.Topic{Initializing: map[int32]int64{0: 7}}, true},
		"new subscription": {existing, ledger.Topic{Initializing: map[int32]int64{0: ledger.NoOffset}}, true},
		"added partition":  {existing, ledger.Topic{Initializing: map[int32]int64{0: 0}}, false},
		"complete":         {existing, ledger.Topic{Initialized: []int32{0}}, false},
		"deleted topic":    {deleted, ledger.Topic{Initializing: map[int32]int64{0: 7}}, false},
	} {
		l := ledger.Ledger{Topics: map[ledger.TopicID]*ledger.Topic{c.id: &c.topic}}
		n, image := leaderOf(t, metadata.OffsetsTopic, coordinator.Record{Key: []byte{0, 15, 0, 1, 'g'}, Value: l.Encode()})
		n.Metadata = &Metadata{Image: metadata.Empty()}
		addLog(t, n, image, storage.ClosedLog{ID: storage.LogID{Topic: "t", TopicID: existing}}, 1, "0.log", "")
		state, states := sharestate.State{}, storage.LogID{Topic: metadata.ShareGroupStateTopic, TopicID: [16]byte{4}}
		stored := []coordinator.Record{state.Record(sharestate.Key{Group: "g", Topic: existing})}
		addLog(t, n, image, storage.ClosedLog{ID: states}, 1, "0.log", batchOf(t, stored))
		err := Blocked(n.CheckGroups(&Snapshot{Image: image}, time.Hour))
		if (err != nil) != c.blocks || c.blocks && !strings.Contains(err.Error(), "share group g") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestPendingDeadLettersAreReported(t *testing.T) {
	for stored, want := range map[delivery.State]bool{delivery.Archiving: true, delivery.Archived: false} {
		l := storage.ClosedLog{ID: storage.LogID{Topic: "t", TopicID: [16]byte{2}}, End: 5}
		state := sharestate.State{Snapshot: delivery.Snapshot{Batches: []delivery.Batch{{First: 1, Last: 2, State: stored}}}}
		n, image := leaderOf(t, metadata.ShareGroupStateTopic, state.Record(sharestate.Key{Group: "g", Topic: l.ID.TopicID}))
		addLog(t, n, image, l, 1, "0.log", "")
		findings := n.CheckGroups(&Snapshot{Image: image}, time.Hour)
		if strings.Contains(fmt.Sprint(findings), "dead letters") != want || Blocked(findings) != nil {
			t.Errorf("with the state %v: findings %v", stored, findings)
		}
	}
}

func TestAShareGroupThatHasLostItsStateBlocks(t *testing.T) {
	key := sharestate.Key{Group: "g", Topic: [16]byte{2}}
	state := sharestate.State{}
	own, other := state.Record(key), state.Record(sharestate.Key{Group: "other", Topic: key.Topic})
	for name, c := range map[string]struct {
		states                     []coordinator.Record // nil if their topic does not exist
		elsewhere, deleted, blocks bool
	}{
		"intact":                {states: []coordinator.Record{own}},
		"deleted state topic":   {blocks: true},
		"recreated state topic": {states: []coordinator.Record{other}, blocks: true},
		"state on other nodes":  {states: []coordinator.Record{other}, elsewhere: true},
		"deleted topic":         {deleted: true},
	} {
		l := ledger.Ledger{Topics: map[ledger.TopicID]*ledger.Topic{key.Topic: {Initialized: []int32{0}}}}
		n, image := leaderOf(t, metadata.OffsetsTopic, coordinator.Record{Key: []byte{0, 15, 0, 1, 'g'}, Value: l.Encode()})
		n.Metadata = &Metadata{Image: metadata.Empty()}
		if !c.deleted {
			addLog(t, n, image, storage.ClosedLog{ID: storage.LogID{Topic: "t", TopicID: key.Topic}}, 1, "0.log", "")
		}
		if c.states != nil {
			id := storage.LogID{Topic: metadata.ShareGroupStateTopic, TopicID: [16]byte{3}}
			addLog(t, n, image, storage.ClosedLog{ID: id}, 2, "0.log", batchOf(t, c.states))
		}
		if c.elsewhere {
			n.Logs = n.Logs[:len(n.Logs)-1]
		}
		err := Blocked(n.CheckGroups(&Snapshot{Image: image}, time.Hour))
		if (err != nil) != c.blocks || c.blocks && !strings.Contains(err.Error(), "group reset g --topic t:0 ") {
			t.Errorf("%s: %v", name, err)
		}
	}
}
