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

func TestARestoredShareGroupSkipsNoRecordsAfterAnUncleanElection(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		c := start(t, setup{store: newStore("backups"), Options: testcluster.Options{Nodes: 3, Properties: map[string]string{
			"share.coordinator.state.topic.num.partitions": "1", "offsets.topic.num.partitions": "1",
		}}})
		c.CreateTopic("jobs", 1, 2, "min.insync.replicas=1", "unclean.leader.election.enable=true")
		c.Produce("jobs", 0, "done")
		replicas := c.Image().TopicByName("jobs").Partitions[0].Replicas
		leader, follower := c.Node(replicas[0]), c.Node(replicas[1])
		finishBelow := func(offset int64) {
			c.Must(restores.CommitOffsets(c.Ctx, c.Kafka, &adminv1.RestoreTopicResponse{
				Restore:      &adminv1.TopicRestore{Topic: "jobs"},
				ShareOffsets: []*adminv1.RestoreTopicResponse_Offset{{Group: []byte("workers"), Offset: offset}},
			})[0].Err)
		}
		finishBelow(1) // creates the internal topics while all nodes run
		follower.Kill()
		c.Produce("jobs", 0, "lost", "lost")
		finishBelow(3)
		leader.Kill()
		follower.Start()
		c.AwaitImage("the unclean election", func(img *metadata.Image) bool {
			return img.TopicByName("jobs").Partitions[0].Leader == follower.ID
		})
		c.ProduceWith(c.NewClient(), "jobs", 0, "new", "new", "new")
		leader.Start()
		c.backUp()

		offsets := c.startRestore(&restoreRequest{Topic: "jobs", NewName: "restored", Offsets: true}).GetShareOffsets()
		if len(offsets) != 1 || offsets[0].GetOffset() != 1 {
			t.Errorf("the start offsets are %v, want 1", offsets)
		}
	})
}
