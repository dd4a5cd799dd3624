package mirror_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/protobuf/proto"

	"github.com/chronik-stream/chronik/internal/client/mirrors"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

func TestAReversalAbortsTheTransactionsOfItsTopics(t *testing.T) {
	for _, name := range []string{"failback", "undo"} {
		t.Run(name, func(t *testing.T) {
			testcluster.RunLong(t, func(t *testing.T) {
				a, b := startPair(t, testcluster.Options{}, testcluster.Options{})
				a.CreateTopic("orders", 1, -1)
				a.Produce("orders", 0, "shared")
				b.mirrorAll()
				awaitCopied(a, b, "orders")
				b.failOver("orders")

				here, other, reverse := a, b, a.reverse
				if name == "undo" {
					here, other, reverse = b, a, func(accept bool) (*adminv1.ReverseMirrorResponse, error) { return b.undo(accept) }
				}
				here.CreateTopic("local", 1, -1)
				cut := here.beginTransaction("cut", "orders", "discarded")
				here.ProduceWith(cut, "local", 0, "half")
				unrelated := here.beginTransaction("unrelated", "local", "whole")
				_, err := reverse(true)
				testcluster.Must(t, err)
				awaitCopied(other, here, "orders")

				if cut.EndTransaction(here.Ctx, kgo.TryCommit) == nil {
					t.Fatal("the commit of a transaction with discarded records was acknowledged")
				}
				testcluster.Must(t, unrelated.EndTransaction(here.Ctx, kgo.TryCommit))
				here.expectCommitted("local", "whole")
			})
		})
	}
}

func TestAFailoverBeforeTheFirstFetchOfAFailbackExceedsTheOtherEpochs(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		a, b := startPair(t, testcluster.Options{}, testcluster.Options{})
		a.CreateTopic("orders", 1, -1)
		a.Produce("orders", 0, "shared")
		b.mirrorAll()
		awaitCopied(a, b, "orders")
		b.failOver("orders")
		b.Produce("orders", 0, "uncopied")

		a.mirrorAll()
		a.change(clusterv1.ChangeMirror_ACTION_PAUSE)
		_, err := a.reverse(true)
		testcluster.Must(t, err)
		a.AwaitImage("the truncation", func(img *metadata.Image) bool {
			return img.TopicByName("orders").Partitions[0].Mirror().GetPhase() == clusterv1.MirrorPhase_MIRROR_PHASE_COPYING
		})
		a.failOver("orders")
		here, there := a.Image().TopicByName("orders").Partitions[0].LeaderEpoch, b.Image().TopicByName("orders").Partitions[0].LeaderEpoch
		if here <= there {
			t.Fatalf("the leader epoch is %d, but clients have seen %d in the other cluster", here, there)
		}
		a.change(clusterv1.ChangeMirror_ACTION_RESUME)
		a.awaitSyncNote("LATE_WRITES orders: the source has 1 offset that this cluster lacks", true)
		_, err = a.undo(true, "orders")
		testcluster.Must(t, err)
		a.expectCommitted("orders", "shared", "uncopied")
	})
}

func TestAPromotionAfterAFailbackWaitsForTheMembersThatStayed(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		a, b := startPair(t, testcluster.Options{}, testcluster.Options{})
		a.CreateTopic("orders", 1, -1)
		a.Produce("orders", 0, "shared")
		a.commitOffset("billing", "orders", 0)
		b.mirrorAll()
		awaitCopied(a, b, "orders")
		stale := a.joinGroup("billing", "orders") // it commits nothing
		before, _ := stale.GroupMetadata()
		b.failOver("orders")
		b.Produce("orders", 0, "new")
		b.commitOffset("billing", "orders", 2)

		_, err := a.reverse(true)
		testcluster.Must(t, err)
		awaitCopied(b, a, "orders")
		wait.For(t, "the member to rejoin", func() error {
			member, generation := stale.GroupMetadata()
			if member == before || member == "" || generation < 1 {
				return fmt.Errorf("it is %q in generation %d", member, generation)
			}
			return nil
		})
		b.Produce("orders", 0, "newer")
		b.commitOffset("billing", "orders", 3)
		a.change(clusterv1.ChangeMirror_ACTION_PROMOTE)
		a.awaitSyncNote("its offsets are not copied: the group has members", true)
		m := mirrors.Of(a.describe())
		if moved := m.MovedGroups(); len(moved) != 1 || !m.AwaitsGroup(moved[0]) {
			t.Errorf("the notes are %v, want that the promotion waits for the only skipped group", m.Notes)
		}
		stale.Close()
		a.awaitWritable("orders")
		a.awaitOffset("billing", "orders", 3)
	})
}

func TestAFailbackRemovesTheMembersOfItsTopics(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		a, b := startPair(t, testcluster.Options{Properties: map[string]string{
			"group.consumer.session.timeout.ms": "1800000", "group.consumer.max.session.timeout.ms": "1800000",
		}}, testcluster.Options{})
		a.CreateTopic("orders", 1, -1)
		b.mirrorAll()
		awaitCopied(a, b, "orders")
		b.failOver("orders")
		b.Produce("orders", 0, "new")
		a.CreateTopic("local", 1, -1)
		heartbeats := map[string]func() error{}
		for _, topic := range []string{"orders", "local"} {
			heartbeats["classic "+topic] = a.joinSilently("classic-"+topic, topic)
			heartbeats["consumer "+topic] = a.joinModernSilently("consumer-"+topic, topic)
		}

		_, err := a.reverse(true)
		testcluster.Must(t, err)
		awaitCopied(b, a, "orders")
		a.failOver("orders")
		for name, heartbeat := range heartbeats {
			var want error
			if strings.HasSuffix(name, "orders") {
				want = kerr.UnknownMemberID
			}
			if err := heartbeat(); !errors.Is(err, want) {
				t.Errorf("%s: the heartbeat returns %v, want %v", name, err, want)
			}
		}
	})
}

func TestAFailbackRemovesTheMembersOfARecreatedTopic(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		a, b := startPair(t, testcluster.Options{Properties: map[string]string{
			"group.consumer.session.timeout.ms": "1800000", "group.consumer.max.session.timeout.ms": "1800000",
		}}, testcluster.Options{})
		a.CreateTopic("orders", 1, -1)
		b.mirrorAll()
		for round := range 2 { // both failbacks truncate in the same leader epoch
			a.Produce("orders", 0, "old")
			awaitCopied(a, b, "orders")
			b.failOver("orders")
			b.Produce("orders", 0, "new")
			heartbeat := a.joinModernSilently("billing", "orders")
			_, err := a.reverse(true)
			testcluster.Must(t, err)
			awaitCopied(b, a, "orders")
			a.failOver("orders")
			if err := heartbeat(); !errors.Is(err, kerr.UnknownMemberID) {
				t.Fatalf("the heartbeat returns %v after failback %d, want %v", err, round+1, kerr.UnknownMemberID)
			}
			for _, c := range []*cluster{a, b} {
				_, err := c.Admin.DeleteTopics(c.Ctx, "orders")
				testcluster.Must(t, err)
				c.Kafka.PurgeTopicsFromClient("orders")
			}
			a.CreateTopic("orders", 1, -1)
			b.Must(mirrors.Resync(b.Ctx, b.Kafka, mirrorName, "orders", true))
		}
	})
}

// joinSilently adds a static member to a classic group. It sends heartbeats only through the result.
func (c *cluster) joinSilently(group, topic string) (heartbeat func() error) {
	c.T.Helper()
	c.awaitOffset(group, topic, -1) // loads the coordinator
	subscription := kmsg.ConsumerMemberMetadata{Topics: []string{topic}}
	joined, err := (&kmsg.JoinGroupRequest{
		Group: group, InstanceID: new("i"), SessionTimeoutMillis: 1_800_000, RebalanceTimeoutMillis: 60_000, ProtocolType: "consumer",
		Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: subscription.AppendTo(nil)}},
	}).RequestWith(c.Ctx, c.Kafka)
	c.Must(err)
	c.Must(kerr.ErrorForCode(joined.ErrorCode))
	synced, err := (&kmsg.SyncGroupRequest{
		Group: group, Generation: joined.Generation, MemberID: joined.MemberID, InstanceID: new("i"),
		ProtocolType: joined.ProtocolType, Protocol: joined.Protocol,
	}).RequestWith(c.Ctx, c.Kafka)
	c.Must(err)
	c.Must(kerr.ErrorForCode(synced.ErrorCode))
	return func() error {
		resp, err := (&kmsg.HeartbeatRequest{
			Group: group, Generation: joined.Generation, MemberID: joined.MemberID, InstanceID: new("i"),
		}).RequestWith(c.Ctx, c.Kafka)
		c.Must(err)
		return kerr.ErrorForCode(resp.ErrorCode)
	}
}

// joinModernSilently is joinSilently for a group of the type consumer.
func (c *cluster) joinModernSilently(group, topic string) (heartbeat func() error) {
	c.T.Helper()
	c.awaitOffset(group, topic, -1)
	joined, err := (&kmsg.ConsumerGroupHeartbeatRequest{
		Group: group, MemberID: "m", RebalanceTimeoutMillis: 60_000, SubscribedTopicNames: []string{topic},
		Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{},
	}).RequestWith(c.Ctx, c.Kafka)
	c.Must(err)
	c.Must(kerr.ErrorForCode(joined.ErrorCode))
	return func() error {
		resp, err := (&kmsg.ConsumerGroupHeartbeatRequest{
			Group: group, MemberID: "m", MemberEpoch: joined.MemberEpoch, RebalanceTimeoutMillis: -1,
		}).RequestWith(c.Ctx, c.Kafka)
		c.Must(err)
		return kerr.ErrorForCode(resp.ErrorCode)
	}
}

func TestANewClusterReplacesALostPrimary(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		a, b := startPair(t, testcluster.Options{}, testcluster.Options{})
		a.CreateTopic("orders", 1, -1)
		a.Produce("orders", 0, "old")
		b.mirrorAll()
		awaitCopied(a, b, "orders")
		b.failOver("orders")

		c := newCluster(t, testcluster.Options{Prefix: "new", Beside: a.Cluster})
		c.setSource(mirrorName, b)
		c.Start()
		c.StartAll()
		c.mirrorAll()
		awaitCopied(b, c, "orders")
		c.change(clusterv1.ChangeMirror_ACTION_PROMOTE)
		c.awaitWritable("orders")
		c.Produce("orders", 0, "new")

		b.setSource(mirrorName, c)
		wait.For(t, "the remedy", func() error {
			_, err := b.reverse(false)
			if err == nil || !strings.Contains(err.Error(), "run 'chronik-server mirror delete'") {
				return fmt.Errorf("the error is %w", err)
			}
			return nil
		})
		b.Must(mirrors.Delete(b.Ctx, b.Kafka, mirrorName))
		_, err := b.reverse(true)
		testcluster.Must(t, err)
		b.expectCommitted("orders", "old", "new")
	})
}

func TestACommitDuringATruncationStaysBelowTheCut(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		a, b := startPair(t, testcluster.Options{Nodes: 3}, testcluster.Options{})
		a.CreateTopic("orders", 1, -1)
		a.Produce("orders", 0, "shared")
		a.commitOffset("billing", "orders", 0)
		b.mirrorAll()
		awaitCopied(a, b, "orders")
		b.failOver("orders")
		a.Produce("orders", 0, "discarded")

		late := a.Nodes[2]
		late.Kill()
		wait.For(t, "the failback", func() error {
			_, err := a.reverse(true)
			return err
		})
		a.AwaitImage("the confirmations of the running replicas", func(img *metadata.Image) bool {
			p := img.TopicByName("orders").Partitions[0]
			return slices.Equal(p.Mirror().GetUnconfirmed(), []int32{late.ID}) && !slices.Contains(p.ISR, late.ID)
		})
		a.commitOffset("billing", "orders", 2)
		a.failOver("orders")
		a.awaitOffset("billing", "orders", 1)
	})
}

// beginCommit opens a transaction that writes to the topic "local", and commits a group's offset in "orders".
func (c *cluster) beginCommit(group string, offset int64) *kgo.Client {
	c.T.Helper()
	producer := c.beginTransaction(group, "local", "result")
	id, epoch, err := producer.ProducerID(c.Ctx)
	c.Must(err)
	req := kmsg.NewPtrTxnOffsetCommitRequest()
	req.TransactionalID, req.Group, req.ProducerID, req.ProducerEpoch = group, group, id, epoch
	req.Topics = []kmsg.TxnOffsetCommitRequestTopic{{
		Topic: "orders", TopicID: c.Image().TopicByName("orders").ID,
		Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: offset, LeaderEpoch: -1}},
	}}
	resp, err := req.RequestWith(c.Ctx, producer)
	c.Must(err)
	c.Must(kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode))
	return producer
}

func TestPendingOffsetsStayBelowTheCut(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		a, b := startPair(t, testcluster.Options{}, testcluster.Options{})
		a.CreateTopic("orders", 1, -1)
		a.Produce("orders", 0, "shared")
		b.mirrorAll()
		awaitCopied(a, b, "orders")
		b.failOver("orders")
		a.Produce("orders", 0, "discarded")

		b.CreateTopic("local", 1, -1)
		drill := b.beginCommit("drill", 1)
		plan, err := b.undo(false)
		b.Must(err)
		if active := mirrors.Texts(plan.GetActiveGroups()); !slices.Equal(active, []string{"drill"}) {
			t.Errorf("an undo waits for the groups %v, want the one whose first commit is pending", active)
		}
		b.Must(drill.EndTransaction(b.Ctx, kgo.TryAbort))

		a.CreateTopic("local", 1, -1)
		a.commitOffset("aborts", "orders", 0)
		commits, aborts := a.beginCommit("commits", 2), a.beginCommit("aborts", 2)
		_, err = a.reverse(true)
		a.Must(err)
		b.Produce("orders", 0, "new")
		awaitCopied(b, a, "orders")
		a.Must(aborts.EndTransaction(a.Ctx, kgo.TryAbort))
		a.Must(commits.EndTransaction(a.Ctx, kgo.TryCommit))
		a.awaitOffset("commits", "orders", 1)
		a.awaitOffset("aborts", "orders", 0)
	})
}

func TestAFailbackNamesTheGroupsThatHaveConsumedATopicWithoutACopy(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		a, b := startGroupDrill(t)
		a.commitOffset("copied", "t", 1)
		b.awaitOffset("copied", "t", 1)
		b.failOver("t", "quiet")
		a.CreateTopic("late", 1, -1)
		a.Produce("late", 0, "input")
		a.Produce("t", 0, "result")
		a.commitOffset("billing", "late", 1)

		plan, err := a.reverse(false)
		a.Must(err)
		if got := mirrors.Texts(plan.GetLeftoverGroups()); !slices.Equal(got, []string{"billing"}) {
			t.Errorf("the preview names the groups %q, want billing", got)
		}
	})
}

func TestAFailbackNamesWhatAnInheritedExclusionOmits(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		a, b := startGroupDrill(t)
		b.failOver("t", "quiet")
		for _, c := range []*cluster{a, b} {
			c.CreateTopic("invoices", 1, -1)
			c.Produce("invoices", 0, "separate")
		}
		b.CreateTopic("selected", 1, -1)
		b.commitOffset("billing", "t", 1)
		b.commitOffset("copied", "t", 1)
		b.commitOffset("local", "invoices", 1)
		b.commitOffset("new", "selected", 0)
		b.awaitSyncNote("this cluster has a separate topic of that name", true)
		m := proto.CloneOf(b.describe().GetMirror())
		m.ExcludeTopics, m.ExcludeGroups = []string{"invoices"}, []string{"billing", "local", "new"}
		b.Must(mirrors.Alter(b.Ctx, b.Kafka, m))

		plan, err := mirrors.Reverse(a.Ctx, a.Kafka, &adminv1.ReverseMirrorRequest{Mirror: &clusterv1.Mirror{Name: mirrorName}, Topics: []string{"t"}})
		a.Must(err)
		if got := plan.GetUnselected(); !slices.Equal(got, []string{"invoices"}) {
			t.Errorf("the preview names the topics %q, want invoices", got)
		}
		if got := mirrors.Texts(plan.GetUnselectedGroups()); !slices.Equal(got, []string{"billing", "new"}) {
			t.Errorf("the preview names the groups %q, want billing and new", got)
		}
	})
}

func TestAFailbackThatSkipsAllTopicsNamesTheirGroups(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		a, b := startGroupDrill(t)
		a.commitOffset("copied", "t", 1)
		b.awaitOffset("copied", "t", 1)
		b.failOver("t", "quiet")
		a.commitOffset("audit", "t", 2)
		_, err := a.Admin.UpdatePartitions(a.Ctx, 2, "t", "quiet")
		a.Must(err)

		plan, err := a.reverse(false)
		a.Must(err)
		if got := mirrors.Texts(plan.GetLeftoverGroups()); len(plan.GetSkipped()) != 2 || !slices.Equal(got, []string{"audit"}) {
			t.Errorf("the preview skips %v, and names the groups %q, want both topics and audit", plan.GetSkipped(), got)
		}
	})
}

func TestAFailbackNamesTheGroupsWhoseInputItDoesNotReverse(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		a, b := startGroupDrill(t)
		a.commitOffset("copied", "quiet", 1)
		b.awaitOffset("copied", "quiet", 1)
		b.failOver("t", "quiet")
		a.commitOffset("late", "quiet", 2)
		for _, c := range []*cluster{a, b} { // the other cluster's offset in a separate topic replaces nothing
			c.CreateTopic("separate", 1, -1)
			c.Produce("separate", 0, "input")
			c.commitOffset("site", "separate", 1)
		}
		reverse := func(topic string, accept bool) []string {
			plan, err := mirrors.Reverse(a.Ctx, a.Kafka, &adminv1.ReverseMirrorRequest{
				Mirror: &clusterv1.Mirror{Name: mirrorName}, Topics: []string{topic}, Accept: accept,
			})
			a.Must(err)
			return mirrors.Texts(plan.GetLeftoverGroups())
		}
		want := func(groups ...string) {
			t.Helper()
			if got := reverse("t", false); !slices.Equal(got, groups) {
				t.Errorf("the preview names the groups %q, want %q", got, groups)
			}
		}
		want("late", "site") // a later stage replaces the other group's offset
		reverse("quiet", true)
		a.AwaitImage("the truncation", func(img *metadata.Image) bool { return !img.TopicByName("quiet").Partitions[0].Truncating() })
		want("late", "site")
		a.commitOffset("copied", "quiet", 3)
		want("copied", "late", "site")
	})
}
