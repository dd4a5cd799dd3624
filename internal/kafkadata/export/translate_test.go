package export_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/kafkadata/export"
	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"
)

func TestProducersFromBeforeAFailoverMustRestart(t *testing.T) {
	for _, c := range []struct {
		state          clusterv1.MirrorState
		truncatedEpoch int32
		want           bool
	}{
		{clusterv1.MirrorState_MIRROR_STATE_FAILED_OVER, 0, true},
		{clusterv1.MirrorState_MIRROR_STATE_PROMOTED, 5, true},
		{clusterv1.MirrorState_MIRROR_STATE_PROMOTED, 0, false},
	} {
		id := metadata.ID{2}
		s := translate(t, metadata.TopicRecord(id, "orders"),
			metadata.PartitionRecord(id, &metadata.Partition{Leader: 1, Replicas: []int32{1}, ISR: []int32{1}, Directories: make([]metadata.ID, 1)}),
			metadata.MirrorTopicRecord(id, &clusterv1.MirrorTopic{State: c.state}),
			metadata.MirrorPartitionRecord(id, 0, &clusterv1.MirrorPartition{TruncatedEpoch: c.truncatedEpoch, Stamp: c.truncatedEpoch}))
		if s.Stamps["orders-0"] != c.truncatedEpoch {
			t.Errorf("%+v: stamps %v", c, s.Stamps)
		}
		if strings.Contains(fmt.Sprint(s.Findings), "restart the producers") != c.want {
			t.Errorf("%+v: findings %v", c, s.Findings)
		}
	}
}

func TestTheReportNamesEveryTopic(t *testing.T) {
	var records []*metadata.Record
	names := strings.Fields("t1 t2 t3 t4 t5 t6 t7")
	for i, name := range names {
		records = append(records, metadata.TopicRecord(metadata.ID{byte(i + 1)}, name), metadata.ConfigRecord(name, map[string]string{"write.caching": "false"}))
	}
	findings := fmt.Sprint(translate(t, records...).Findings)
	for _, name := range names {
		if !strings.Contains(findings, "topic "+name) {
			t.Errorf("%s is missing from %s", name, findings)
		}
	}
}

func TestTheSnapshotHasTheEndOfADisabledTier(t *testing.T) {
	id := metadata.ID{2}
	s := translate(t, metadata.TopicRecord(id, "orders"),
		metadata.PartitionRecord(id, &metadata.Partition{Leader: 1, Replicas: []int32{1}, ISR: []int32{1}, Directories: make([]metadata.ID, 1)}),
		metadata.TierRecord(id, 0, metadata.TierPointer{Version: 2, DisabledEnd: 40}))
	if s.DisabledEnds["orders-0"] != 40 {
		t.Errorf("the ends are %v", s.DisabledEnds)
	}
}

func TestTheReportNamesTheClientsThatKafkasSCRAMRejects(t *testing.T) {
	const warning = "librdkafka before 2.6.1"
	key := make([]byte, 32)
	user := metadata.ScramCredential{User: "alice", Mechanism: 1, Salt: key, StoredKey: key, ServerKey: key, Iterations: 4096}
	if findings := fmt.Sprint(translate(t, user.Record()).Findings); !strings.Contains(findings, warning) {
		t.Errorf("with a user: %s", findings)
	}
	if findings := fmt.Sprint(translate(t).Findings); strings.Contains(findings, warning) {
		t.Errorf("without users: %s", findings)
	}
}

func TestANodeThatWasLeftOutOfARecoveryBlocksTheExport(t *testing.T) {
	for _, c := range []struct {
		generation uint64
		members    []int32
		blocked    bool
	}{
		{1, []int32{1}, true},
		{1, []int32{1, 2}, false},
		{0, []int32{1}, false},
	} {
		formed := &metadatav1.ClusterFormed{ClusterId: "cluster", Generation: c.generation}
		records := []*metadata.Record{{Kind: &metadatav1.Record_ClusterFormed{ClusterFormed: formed}}}
		for _, id := range []int32{1, 2} {
			records = append(records, metadata.BrokerRecord(&metadata.Broker{
				ID: id, Fenced: true, Incarnation: metadata.ID{1}, Directories: []metadata.ID{{1, byte(id)}}, Listeners: []metadata.Listener{{Host: "h", Port: id}},
			}))
		}
		image, _ := metadata.Empty().Apply(1, records)
		s, err := export.Translate(&export.Metadata{Image: image, Members: c.members}, "")
		check(t, err)
		if err := export.Blocked(s.Findings); strings.Contains(fmt.Sprint(err), "node remove 2") != c.blocked || (err != nil) != c.blocked {
			t.Errorf("%+v: got error %v", c, err)
		}
	}
}

func TestADeadNodeWithTheLastCompleteReplicaBlocksTheExport(t *testing.T) {
	for name, c := range map[string]struct {
		replicas, isr     []int32
		shutDown          bool
		blocked, reported bool
	}{
		"dead":            {replicas: []int32{2, 3}, isr: []int32{2}, blocked: true},
		"shut down":       {replicas: []int32{2, 3}, isr: []int32{2}, shutDown: true, reported: true},
		"dead follower":   {replicas: []int32{2, 3}, isr: []int32{3}, reported: true},
		"its own replica": {replicas: []int32{2}, isr: []int32{2}},
	} {
		id := metadata.ID{1}
		s := translate(t,
			metadata.BrokerRecord(&metadata.Broker{
				ID: 2, Fenced: true, InControlledShutdown: c.shutDown, Incarnation: metadata.ID{2}, Directories: []metadata.ID{{1, 1}},
				Listeners: []metadata.Listener{{Host: "h", Port: 2}},
			}),
			metadata.TopicRecord(id, "orders"),
			metadata.PartitionRecord(id, &metadata.Partition{
				Leader: metadata.NoLeader, Replicas: c.replicas, ISR: c.isr, Directories: make([]metadata.ID, len(c.replicas)),
			}))
		if (export.Blocked(s.Findings) != nil) != c.blocked || strings.Contains(fmt.Sprint(s.Findings), "do not format it") != c.reported {
			t.Errorf("%s: the findings are %v", name, s.Findings)
		}
	}
}

func TestTheReportNamesTheUsersThatKafkasSCRAMRejects(t *testing.T) {
	key := make([]byte, 32)
	for name, want := range map[string]bool{"jürgen": true, "a=b, c": false} {
		user := metadata.ScramCredential{User: name, Mechanism: 1, Salt: key, StoredKey: key, ServerKey: key, Iterations: 4096}
		findings := fmt.Sprint(translate(t, user.Record()).Findings)
		if strings.Contains(findings, "user "+name) != want {
			t.Errorf("user %s: %s", name, findings)
		}
	}
}
