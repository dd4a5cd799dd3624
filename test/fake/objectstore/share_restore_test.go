package objectstore

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/client/restores"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

func TestAShareGroupContinuesInARestoredTopic(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		c := start(t, setup{store: newStore("backups")})
		for _, topic := range []string{"jobs", "other"} {
			c.CreateTopic(topic, 1, 1)
			c.Produce(topic, 0, "done", "waiting")
			groups := restores.CommitOffsets(c.Ctx, c.Kafka, &adminv1.RestoreTopicResponse{
				Restore:      &adminv1.TopicRestore{Topic: topic},
				ShareOffsets: []*adminv1.RestoreTopicResponse_Offset{{Group: []byte(topic + "-workers"), Offset: 1}},
			})
			c.Must(groups[0].Err)
		}
		c.backUp()
		c.removeTopic("jobs")

		started := c.startRestore(&restoreRequest{Topic: "jobs", Offsets: true})
		groups := restores.CommitOffsets(c.Ctx, c.Kafka, started)
		if len(groups) != 1 || groups[0].Name != "jobs-workers" || groups[0].Err != nil {
			t.Fatalf("the groups are %+v", groups)
		}
		c.awaitRestored()
		c.Produce("jobs", 0, "new")
		member := c.NewClient(kgo.ShareGroup("jobs-workers"), kgo.ConsumeTopics("jobs"))
		if records := member.PollFetches(c.Ctx).Records(); len(records) == 0 || string(records[0].Key) != "waiting" {
			t.Errorf("the group continues with %v", records)
		}
		if err := restores.CommitOffsets(c.Ctx, c.Kafka, started)[0].Err; !errors.Is(err, restores.ErrActiveGroup) {
			t.Errorf("with a member, the error is %v", err)
		}
	})
}

// uncleanQueue is the partition of the topic jobs, whose first record the group workers has finished.
type uncleanQueue struct {
	*cluster
	first, second *testcluster.Node // its replicas
}

func startUncleanQueue(t *testing.T) uncleanQueue {
	c := start(t, setup{store: newStore("backups"), Options: testcluster.Options{Nodes: 3, Properties: map[string]string{
		"share.coordinator.state.topic.num.partitions": "1", "offsets.topic.num.partitions": "1",
	}}})
	c.CreateTopic("jobs", 1, 2, "min.insync.replicas=1", "unclean.leader.election.enable=true")
	c.Produce("jobs", 0, "done")
	replicas := c.Image().TopicByName("jobs").Partitions[0].Replicas
	q := uncleanQueue{c, c.Node(replicas[0]), c.Node(replicas[1])}
	q.reset(1) // creates the internal topics while all nodes run
	return q
}

func (q uncleanQueue) reset(offset int64) {
	q.Must(restores.CommitOffsets(q.Ctx, q.NewClient(), &adminv1.RestoreTopicResponse{
		Restore:      &adminv1.TopicRestore{Topic: "jobs"},
		ShareOffsets: []*adminv1.RestoreTopicResponse_Offset{{Group: []byte("workers"), Offset: offset}},
	})[0].Err)
}

func (q uncleanQueue) electUncleanly(leader, successor *testcluster.Node) {
	leader.Kill()
	successor.Start()
	q.AwaitImage("the unclean election", func(img *metadata.Image) bool {
		return img.TopicByName("jobs").Partitions[0].Leader == successor.ID
	})
}

func (q uncleanQueue) wantRestoredStart(t *testing.T, want int64) {
	t.Helper()
	q.backUp()
	offsets := q.startRestore(&restoreRequest{Topic: "jobs", NewName: "restored", Offsets: true}).GetShareOffsets()
	if len(offsets) != 1 || offsets[0].GetOffset() != want {
		t.Errorf("the start offsets are %v, want %d", offsets, want)
	}
}

func TestARestoredShareGroupSkipsNoRecordsAfterAnUncleanElection(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		q := startUncleanQueue(t)
		q.second.Kill()
		q.Produce("jobs", 0, "lost", "lost")
		q.reset(3)
		q.electUncleanly(q.first, q.second)
		q.ProduceWith(q.NewClient(), "jobs", 0, "new", "new", "new")
		q.first.Start()
		q.wantRestoredStart(t, 1)
	})
}

// The group is reset beyond records of the second leader. The first one may then bring back others at those offsets.
func TestARestoredShareGroupSkipsNoReturnedRecords(t *testing.T) {
	for name, want := range map[string]int64{"returned": 1, "discarded": 3} {
		t.Run(name, func(t *testing.T) {
			testcluster.RunLong(t, func(t *testing.T) {
				q := startUncleanQueue(t)
				q.second.Kill()
				q.Produce("jobs", 0, "unseen", "unseen", "unseen")
				q.electUncleanly(q.first, q.second)
				q.ProduceWith(q.NewClient(), "jobs", 0, "skipped", "skipped")
				q.reset(3)
				if name == "returned" {
					q.electUncleanly(q.second, q.first)
					q.second.Start()
				} else {
					q.first.Start()
				}
				q.wantRestoredStart(t, want)
			})
		})
	}
}
