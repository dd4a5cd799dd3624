package mirror_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/client/mirrors"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

const offsetReset = "share.auto.offset.reset"

func (c *cluster) setOffsetReset(group, value string) {
	c.T.Helper()
	c.setGroupConfig(group, offsetReset, value)
}

// setGroupConfig deletes the property if the value is empty.
func (c *cluster) setGroupConfig(group, name, value string) {
	c.T.Helper()
	change := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: name, Value: &value}
	if value == "" {
		change.Op, change.Value = kmsg.IncrementalAlterConfigOpDelete, nil
	}
	resp, err := (&kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: group,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{change},
	}}}).RequestWith(c.Ctx, c.Kafka)
	c.Must(err)
	c.Must(kerr.ErrorForCode(resp.Resources[0].ErrorCode))
}

func (c *cluster) awaitOffsetReset(group, want string) {
	c.T.Helper()
	c.AwaitImage("the configuration of "+group, func(img *metadata.Image) bool {
		return img.Config(metadata.ResourceGroup, group)[offsetReset] == want
	})
}

func readerOfOrders(user string) *kadm.ACLBuilder {
	return kadm.NewACLs().Allow("User:" + user).AllowHosts("*").Topics("orders").ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpRead)
}

func TestAFailbackTakesDeletionsBack(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		secured := testcluster.Options{Properties: map[string]string{
			"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:ANONYMOUS",
		}}
		src, dst := startPair(t, secured, secured)
		grant := func(user string) {
			_, err := src.Admin.CreateACLs(src.Ctx, readerOfOrders(user))
			src.Must(err)
		}
		src.CreateTopic("orders", 1, -1)
		src.CreateTopic("sessions", 1, -1)
		src.setOffsetReset("workers", "earliest")
		grant("contractor")
		grant("employee")
		m := everything()
		m.Acls = true
		dst.mirrorAll()
		dst.Must(mirrors.Alter(dst.Ctx, dst.Kafka, m))
		dst.awaitOffsetReset("workers", "earliest")
		dst.AwaitImage("the ACLs", func(img *metadata.Image) bool { return img.ACLs().Len() == 2 })
		awaitCopied(src, dst, "orders", "sessions")

		dst.change(clusterv1.ChangeMirror_ACTION_FAILOVER)
		dst.awaitWritable("orders", "sessions")
		grant("latecomer")
		_, err := dst.Admin.DeleteACLs(dst.Ctx, readerOfOrders("contractor"))
		dst.Must(err)
		_, err = dst.Admin.DeleteTopic(dst.Ctx, "sessions")
		dst.Must(err)
		dst.setOffsetReset("workers", "latest")

		reverse := func(m *clusterv1.Mirror, accept bool, want string) {
			t.Helper()
			plan, err := mirrors.Reverse(src.Ctx, src.Kafka, &adminv1.ReverseMirrorRequest{Mirror: m, Accept: accept})
			src.Must(err)
			got := mirrors.Descriptions(plan.GetDeletions())
			if len(got) != 2 || !strings.Contains(got[0], "topic sessions") || !strings.Contains(got[1], "contractor") || !strings.Contains(got[1], want) {
				t.Errorf("the deletions are %q", got)
			}
		}
		reverse(everything(), false, "delete it here too")
		reverse(m, true, "the mirror removes it here")
		src.awaitOffsetReset("workers", "latest")
		src.awaitSyncNote("latecomer", true)
		var users []string
		for b := range src.Image().ACLs().All() {
			users = append(users, b.Principal)
		}
		if len(users) != 2 || strings.Contains(fmt.Sprint(users), "contractor") {
			t.Errorf("the former source allows %q", users)
		}
	})
}

func TestAFailbackShowsTheACLsThatItRevives(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		secured := testcluster.Options{Properties: map[string]string{
			"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:ANONYMOUS",
		}}
		src, dst := startPair(t, secured, secured)
		src.CreateTopic("orders", 1, -1)
		_, err := src.Admin.CreateACLs(src.Ctx, readerOfOrders("contractor"))
		src.Must(err)
		m := everything()
		m.Acls = true
		dst.Must(dst.tryCreate(m))
		dst.AwaitImage("the ACL", func(img *metadata.Image) bool { return img.ACLs().Len() == 1 })
		awaitCopied(src, dst, "orders")
		dst.failOver("orders")
		_, err = src.Admin.DeleteACLs(src.Ctx, readerOfOrders("contractor"))
		src.Must(err)

		for m, want := range map[*clusterv1.Mirror]string{m: "contractor.* the mirror revives it", everything(): `^\[\]$`} {
			plan, err := mirrors.Reverse(src.Ctx, src.Kafka, &adminv1.ReverseMirrorRequest{Mirror: m})
			src.Must(err)
			wantText(t, mirrors.Descriptions(plan.GetDeletions()), want)
			if plan.GetOmitsAcls() == m.GetAcls() || plan.GetOmitsQuotas() {
				t.Errorf("with --acls=%t, the plan omits ACLs: %t, and quotas: %t", m.GetAcls(), plan.GetOmitsAcls(), plan.GetOmitsQuotas())
			}
		}
	})
}

func TestTheStandbyShowsTheRevokedACLsThatItRevives(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		secured := testcluster.Options{Properties: map[string]string{
			"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:ANONYMOUS",
		}}
		src, dst := startPair(t, secured, secured)
		src.CreateTopic("orders", 1, -1)
		for _, user := range []string{"contractor", "former"} {
			_, err := src.Admin.CreateACLs(src.Ctx, readerOfOrders(user))
			src.Must(err)
		}
		m := everything()
		m.Acls = true
		dst.Must(dst.tryCreate(m))
		dst.AwaitImage("the ACLs", func(img *metadata.Image) bool { return img.ACLs().Len() == 2 })
		awaitCopied(src, dst, "orders")
		dst.failOver("orders")
		revoke := func(c *cluster, user string) {
			_, err := c.Admin.DeleteACLs(c.Ctx, readerOfOrders(user))
			c.Must(err)
		}
		revoke(dst, "contractor")
		revoke(dst, "former")
		revoke(src, "former")
		const onlyContractor = `^\[this cluster has deleted [^;]*contractor[^;]* the mirror revives it;[^;]*\]$`
		plan, err := dst.undo(false)
		dst.Must(err)
		wantText(t, mirrors.Descriptions(plan.GetDeletions()), onlyContractor)

		// A mirror that is created instead of reversed does not adopt the ACL, so the former source keeps it.
		_, err = src.Admin.DeleteTopic(src.Ctx, "orders")
		src.Must(err)
		src.Must(src.tryCreate(m))
		awaitCopied(dst, src, "orders")
		src.change(clusterv1.ChangeMirror_ACTION_PROMOTE)
		src.awaitWritable("orders")
		plan, err = dst.reverse(false)
		dst.Must(err)
		wantText(t, mirrors.Descriptions(plan.GetDeletions()), onlyContractor)
	})
}

func TestResyncCopiesADeletedTopicAgain(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{}, testcluster.Options{})
		src.CreateTopic("sessions", 1, -1)
		src.Produce("sessions", 0, "a")
		dst.mirrorAll()
		awaitCopied(src, dst, "sessions")
		dst.change(clusterv1.ChangeMirror_ACTION_FAILOVER, "sessions")
		dst.awaitWritable("sessions")
		_, err := dst.Admin.DeleteTopic(dst.Ctx, "sessions")
		dst.Must(err)
		dst.awaitSyncNote("DELETED sessions", true)
		if m := mirrors.Of(dst.describe()); len(m.Topics) > 0 || len(m.Unmirrored()) > 0 {
			t.Errorf("the mirror is %+v", m)
		}
		dst.Must(mirrors.Resync(dst.Ctx, dst.Kafka, mirrorName, "sessions", true))
		awaitCopied(src, dst, "sessions")
		dst.awaitSyncNote("DELETED", false)
	})
}

func TestAGroupThatHasMovedKeepsItsOffsets(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{}, testcluster.Options{})
		src.CreateTopic("orders", 1, -1)
		src.Produce("orders", 0, "a", "b", "c", "d")
		src.commitOffset("moved", "orders", 1)
		src.commitOffset("other", "orders", 1)
		dst.mirrorAll()
		dst.awaitOffset("moved", "orders", 1)
		dst.commitOffset("moved", "orders", 3)
		dst.commitOffset("native", "orders", 3)

		dst.Must(dst.Nodes[0].Stop())
		dst.StartAll()
		src.commitOffset("other", "orders", 2)
		dst.awaitOffset("other", "orders", 2)
		dst.awaitSyncNote("GROUP_SKIPPED moved: the group has consumed in this cluster", true)
		dst.awaitOffset("moved", "orders", 3)

		_, err := src.Admin.DeleteGroup(src.Ctx, "other")
		src.Must(err)
		dst.awaitSyncNote("DELETED other: the source has no offsets", true)
		dst.awaitSyncNote("native", false)
		_, err = dst.Admin.DeleteGroup(dst.Ctx, "moved")
		dst.Must(err)
		dst.awaitOffset("moved", "orders", 1)

		// The offset wins in the promotion, and belongs to the past in a later failback.
		dst.commitOffset("moved", "orders", 4)
		dst.change(clusterv1.ChangeMirror_ACTION_PROMOTE)
		dst.awaitWritable("orders")
		dst.awaitOffset("moved", "orders", 4)
		request := &adminv1.ReverseMirrorRequest{Mirror: everything(), Accept: true}
		_, err = mirrors.Reverse(src.Ctx, src.Kafka, request)
		src.Must(err)
		src.awaitOffset("moved", "orders", 4)
		src.change(clusterv1.ChangeMirror_ACTION_PROMOTE)
		src.awaitWritable("orders")
		src.commitOffset("moved", "orders", 2)
		_, err = mirrors.Reverse(dst.Ctx, dst.Kafka, request)
		dst.Must(err)
		dst.awaitOffset("moved", "orders", 2)
	})
}

func TestAShareGroupThatHasMovedKeepsItsProgress(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{}, testcluster.Options{})
		src.CreateTopic("jobs", 1, -1)
		src.setOffsetReset("workers", "earliest")
		src.Produce("jobs", 0, "a")
		src.work(0)
		dst.mirrorAll()
		dst.awaitShareStart(1)
		src.Produce("jobs", 0, "b")
		dst.work(1)
		dst.awaitSyncNote("GROUP_SKIPPED workers: the group has consumed in this cluster", true)
		time.Sleep(6 * time.Second) // a whole pass without members

		// The former source has served the group too, but before its failback.
		dst.change(clusterv1.ChangeMirror_ACTION_FAILOVER)
		dst.awaitWritable("jobs")
		dst.awaitShareStart(2)
		_, err := mirrors.Reverse(src.Ctx, src.Kafka, &adminv1.ReverseMirrorRequest{Mirror: everything(), Accept: true})
		src.Must(err)
		src.awaitShareStart(2)
	})
}

func resetWorkers(c *cluster, start int64) {
	req := kmsg.NewPtrAlterShareGroupOffsetsRequest()
	req.GroupID = "workers"
	req.Topics = []kmsg.AlterShareGroupOffsetsRequestTopic{
		{Topic: "jobs", Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: start}}},
	}
	resp, err := req.RequestWith(c.Ctx, c.Kafka)
	c.Must(err)
	c.Must(kerr.ErrorForCode(resp.ErrorCode))
}

func TestAnUndoKeepsAResetThatReplacedNoCopiedOffset(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{}, testcluster.Options{})
		src.CreateTopic("jobs", 1, -1)
		src.Produce("jobs", 0, "a")
		dst.mirrorAll()
		awaitCopied(src, dst, "jobs")
		resetWorkers(dst, 1)
		dst.failOver("jobs")
		plan, err := dst.undo(true)
		dst.Must(err)
		wantText(t, mirrors.Texts(plan.GetRevertedGroups()), `^\[\]$`)
		dst.awaitShareStart(1)
	})
}

func TestAShareGroupKeepsAResetInTheStandby(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{}, testcluster.Options{})
		src.CreateTopic("jobs", 1, -1)
		src.setOffsetReset("workers", "earliest")
		src.Produce("jobs", 0, "a")
		src.work(0)
		src.Produce("jobs", 0, "b")
		dst.mirrorAll()
		dst.awaitShareStart(1)

		resetWorkers(dst, 2)
		dst.awaitSyncNote("GROUP_SKIPPED workers: the group has consumed in this cluster", true)
		dst.awaitShareStart(2)

		awaitCopied(src, dst, "jobs")
		dst.failOver("jobs")
		dst.change(clusterv1.ChangeMirror_ACTION_PAUSE) // so that the mirror replaces no offset
		_, err := dst.undo(true)
		dst.Must(err)
		dst.awaitShareStart(1)
	})
}

// Kafka reports the start offset -1 while its share coordinator is unreachable.
func TestAShareGroupKeepsAStartOffsetThatTheSourceLacks(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{}, testcluster.Options{})
		src.CreateTopic("jobs", 1, -1)
		src.Produce("jobs", 0, "done", "waiting")
		dst.mirrorAll()
		src.resetQueue(1)
		dst.awaitShareStart(1)
		src.resetQueue(-1)
		dst.awaitSyncNote("DELETED workers: the source has no offsets of the group in 1 partition", true)
		dst.failOver("jobs")
		dst.receiveJob("waiting", kgo.AckAccept)
	})
}

// work accepts the next record of "jobs" in the share group "workers", and waits until the group starts after it.
func (c *cluster) work(want int64) {
	c.T.Helper()
	worker := c.NewClient(kgo.ShareGroup("workers"), kgo.ConsumeTopics("jobs"))
	records := worker.PollRecords(c.Ctx, 1).Records()
	if len(records) != 1 || records[0].Offset != want {
		c.T.Fatalf("the records are %v, want offset %d", records, want)
	}
	records[0].Ack(kgo.AckAccept)
	c.Must(worker.FlushAcks(c.Ctx))
	worker.Close()
	c.awaitShareStart(want + 1)
}

// awaitShareStart waits for the start offset of the share group "workers" in its only partition.
func (c *cluster) awaitShareStart(want int64) {
	c.T.Helper()
	wait.For(c.T, "the start offset", func() error {
		req := &kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: "workers"}}}
		resp, err := req.RequestWith(c.Ctx, c.Kafka)
		if err != nil || len(resp.Groups[0].Topics) == 0 || resp.Groups[0].Topics[0].Partitions[0].StartOffset != want {
			return errors.Join(err, fmt.Errorf("%+v", resp))
		}
		return nil
	})
}

func TestTheDeletedOffsetOfOnePartitionIsNoted(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		a, b := startPair(t, testcluster.Options{}, testcluster.Options{})
		a.CreateTopic("orders", 3, -1)
		a.Produce("orders", 1, "consumed")
		offsets := kadm.Offsets{}
		offsets.AddOffset("orders", 0, 0, -1)
		offsets.AddOffset("orders", 1, 1, -1)
		a.Must(a.Admin.CommitAllOffsets(a.Ctx, "billing", offsets))
		b.mirrorAll()
		wait.For(t, "the copied offset", func() error {
			copied, err := b.Admin.FetchOffsets(b.Ctx, "billing")
			if _, found := copied.Lookup("orders", 1); !found {
				return fmt.Errorf("it is missing; error: %w", err)
			}
			return nil
		})
		b.awaitSyncNote("DELETED", false)

		_, err := a.Admin.DeleteOffsets(a.Ctx, "billing", kadm.TopicsSet{"orders": {1: {}}})
		a.Must(err)
		b.awaitSyncNote("the source has no offsets of the group in 1 partition of its topics", true)
		_, err = b.Admin.DeleteOffsets(b.Ctx, "billing", kadm.TopicsSet{"orders": {1: {}}})
		b.Must(err)
		b.awaitSyncNote("DELETED", false)
	})
}

func TestTheACLsOfADeletedTopicFollowTheSourceAfterAnUndo(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		a, b, _ := startChain(t)
		a.CreateTopic("other", 1, -1)
		awaitCopied(a, b, "other")
		b.failOver("orders", "other")
		for _, c := range []*cluster{a, b} {
			_, err := c.Admin.DeleteTopic(c.Ctx, "orders")
			c.Must(err)
		}
		_, err := b.undo(true)
		b.Must(err)
		_, err = a.Admin.DeleteACLs(a.Ctx, readerOfOrders("revoked"))
		a.Must(err)
		b.awaitReaders("kept")
	})
}
