package mirror_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/client/mirrors"
	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// syncNotes returns the notes of the last metadata pass, one per line.
func (c *cluster) syncNotes() string {
	var b strings.Builder
	for _, n := range c.describe().GetSync().GetNotes() {
		fmt.Fprintf(&b, "%s %s%s: %s\n", strings.TrimPrefix(n.GetKind().String(), "KIND_"), n.GetTopic(), n.GetGroup(), n.GetMessage())
	}
	return b.String()
}

func (c *cluster) awaitSyncNote(want string, present bool) {
	c.T.Helper()
	wait.For(c.T, fmt.Sprintf("the note %q to be present: %t", want, present), func() error {
		if notes := c.syncNotes(); strings.Contains(notes, want) != present {
			return errors.New(notes)
		}
		return nil
	})
}

func (c *cluster) commitOffset(group, topic string, offset int64) {
	c.T.Helper()
	c.Must(c.Admin.CommitAllOffsets(c.Ctx, group, kadm.Offsets{topic: {0: {Topic: topic, At: offset, Metadata: "note"}}}))
}

func (c *cluster) awaitOffset(group, topic string, want int64) kadm.Offset {
	c.T.Helper()
	var got kadm.OffsetResponse
	wait.For(c.T, fmt.Sprintf("offset %d of %s", want, group), func() error {
		offsets, err := c.Admin.FetchOffsets(c.Ctx, group)
		if err != nil {
			return err
		}
		var ok bool
		if got, ok = offsets.Lookup(topic, 0); !ok {
			got.At = -1
		}
		if got.At != want {
			return fmt.Errorf("it is %d", got.At)
		}
		return nil
	})
	return got.Offset
}

// joinGroup returns a member that has consumed a record, and commits nothing.
func (c *cluster) joinGroup(group, topic string, opts ...kgo.Opt) *kgo.Client {
	c.T.Helper()
	k := c.NewClient(append(opts, kgo.ConsumerGroup(group), kgo.ConsumeTopics(topic), kgo.DisableAutoCommit())...)
	c.Must(k.PollRecords(c.Ctx, 1).Err())
	return k
}

func TestTopicsAndConfigurationsFollowTheSource(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{Properties: map[string]string{
			"log.retention.ms": "-1", "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:ANONYMOUS",
		}}, testcluster.Options{})
		src.CreateTopic("orders", 1, -1, "segment.ms=60000", "write.caching=true", "min.insync.replicas=1")
		src.CreateTopic("taken", 1, -1)
		src.CreateTopic("_schemas", 1, -1)
		src.commitOffset("g", "orders", 0)
		_, err := src.Admin.AlterUserSCRAMs(src.Ctx, nil, []kadm.UpsertSCRAM{{User: "ann", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "secret"}})
		testcluster.Must(t, err)
		_, err = src.Admin.AlterClientQuotas(src.Ctx, []kadm.AlterClientQuotaEntry{{
			Entity: kadm.ClientQuotaEntity{{Type: "user", Name: new("ann")}}, Ops: []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 1000}},
		}})
		testcluster.Must(t, err)
		_, err = src.Admin.CreateACLs(src.Ctx, kadm.NewACLs().Allow("User:ann").AllowHosts("*").Topics("orders").ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpRead))
		testcluster.Must(t, err)
		dst.CreateTopic("taken", 1, -1)
		dst.mirrorAll()
		dst.awaitSyncNote("CONFLICT taken", true)
		dst.awaitSyncNote(`MISSING_USER : user "ann" has no SCRAM-SHA-256 password`, true)
		dst.awaitState("_schemas", clusterv1.MirrorState_MIRROR_STATE_MIRRORING)
		got := dst.Image().TopicByName("orders").Configs
		if got["retention.ms"] != "-1" || got["segment.ms"] != "60000" || got["write.caching"]+got["min.insync.replicas"] != "" {
			t.Errorf("the copy has %v", got)
		}

		if img := dst.Image(); img.ACLs().Len()+len(img.ClientQuotas()) > 0 {
			t.Error("ACLs or quotas were copied without the options")
		}
		m := everything()
		m.Acls, m.Quotas = true, true
		testcluster.Must(t, mirrors.Alter(dst.Ctx, dst.Kafka, m))
		dst.AwaitImage("the ACL and the quota", func(img *metadata.Image) bool { return img.ACLs().Len() == 1 && len(img.ClientQuotas()) == 1 })
		dst.awaitSyncNote("set authorizer.class.name on all nodes", true)

		src.CreateTopic("later", 1, -1)
		_, err = src.Admin.UpdatePartitions(src.Ctx, 3, "orders")
		testcluster.Must(t, err)
		_, err = src.Admin.AlterTopicConfigs(src.Ctx, []kadm.AlterConfig{{Op: kadm.DeleteConfig, Name: "segment.ms"}, {Name: "retention.ms", Value: new("5000")}}, "orders")
		testcluster.Must(t, err)
		dst.AwaitImage("the source's changes", func(img *metadata.Image) bool {
			t := img.TopicByName("orders")
			return img.TopicByName("later") != nil && len(t.Partitions) == 3 && t.Configs["retention.ms"] == "5000" && t.Configs["segment.ms"] == ""
		})
	})
}

func TestGroupOffsetsFollowTheSourceUntilTheCutover(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{}, testcluster.Options{Properties: map[string]string{
			"offsets.retention.minutes": "1", "offsets.retention.check.interval.ms": "10000",
		}})
		src.CreateTopic("orders", 1, -1)
		src.Produce("orders", 0, "a", "b", "c")
		src.commitOffset("g", "orders", 4)
		dst.mirrorAll()
		dst.awaitOffset("g", "orders", 3)
		src.Produce("orders", 0, "d", "e")
		if got := dst.awaitOffset("g", "orders", 4); got.Metadata != "note" || got.LeaderEpoch != 0 {
			t.Errorf("the copy is %+v", got)
		}
		src.commitOffset("g", "orders", 1)
		dst.awaitOffset("g", "orders", 1)

		member := dst.joinGroup("g", "orders")
		src.commitOffset("g", "orders", 2)
		dst.awaitSyncNote("GROUP_SKIPPED g: the group has members", true)
		dst.awaitOffset("g", "orders", 1)
		member.Close()
		dst.awaitOffset("g", "orders", 2)

		dst.change(clusterv1.ChangeMirror_ACTION_PAUSE) // so that an expired offset is not copied again
		time.Sleep(80 * time.Second)
		dst.change(clusterv1.ChangeMirror_ACTION_FAILOVER)
		dst.awaitState("orders", clusterv1.MirrorState_MIRROR_STATE_FAILED_OVER)
		dst.commitOffset("new", "orders", 1)
		dst.awaitOffset("new", "orders", -1)
		time.Sleep(20 * time.Second)
		dst.awaitOffset("g", "orders", 2) // the failover may be a drill

		dst.Must(mirrors.Delete(dst.Ctx, dst.Kafka, mirrorName))
		dst.awaitOffset("g", "orders", -1)
	})
}

func TestCopiedOffsetsExpireOnceTheSourceLacksThem(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{}, testcluster.Options{Properties: map[string]string{"offsets.retention.minutes": "15"}})
		src.CreateTopic("orders", 1, -1)
		src.Produce("orders", 0, "a", "b")
		for _, id := range []string{"deleted", "idle", "moved"} {
			src.commitOffset(id, "orders", 1)
		}
		src.CreateTopic("quiet", 1, -1)
		src.Produce("quiet", 0, "a")
		src.commitOffset("moved", "quiet", 1)
		src.commitOffset("joins", "quiet", 0)
		dst.mirrorAll()
		for _, id := range []string{"deleted", "idle", "moved"} {
			dst.awaitOffset(id, "orders", 1)
		}
		dst.awaitOffset("joins", "quiet", 0)
		dst.commitOffset("moved", "orders", 2)
		_, err := src.Admin.DeleteGroups(src.Ctx, "deleted", "joins", "moved")
		src.Must(err)

		time.Sleep(14 * time.Minute) // the first attempt precedes the end of the retention
		dst.awaitOffset("deleted", "orders", 1)
		dst.joinGroup("joins", "quiet").Close()
		time.Sleep(7 * time.Minute)
		dst.awaitOffset("deleted", "orders", -1)
		dst.awaitSyncNote("deleted", false)
		dst.change(clusterv1.ChangeMirror_ACTION_PAUSE) // so that an expired offset is not copied again
		dst.awaitOffset("idle", "orders", 1)
		dst.awaitOffset("moved", "orders", 2)
		dst.awaitOffset("moved", "quiet", 1)
		dst.awaitOffset("joins", "quiet", 0)
		groups, err := dst.Admin.ListGroups(dst.Ctx)
		dst.Must(err)
		if got := groups.Groups(); !slices.Equal(got, []string{"idle", "joins", "moved"}) {
			t.Errorf("the groups are %q, want all but the deleted one", got)
		}
	})
}

func TestTheRetentionOfAFormerSourcesOffsetsStartsWithTheFailback(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{Properties: map[string]string{"offsets.retention.minutes": "15"}}, testcluster.Options{})
		src.CreateTopic("orders", 1, -1)
		src.Produce("orders", 0, "a")
		dst.mirrorAll()
		awaitCopied(src, dst, "orders")
		dst.failOver("orders")
		src.commitOffset("audit", "orders", 1)
		time.Sleep(6 * time.Minute)
		_, err := src.reverse(true)
		src.Must(err)
		time.Sleep(11 * time.Minute)
		src.awaitOffset("audit", "orders", 1)
	})
}

// resetQueue sets the start offset of the share group "workers" in the topic "jobs".
func (c *cluster) resetQueue(start int64) {
	c.T.Helper()
	wait.For(c.T, "the reset of the share group", func() error {
		resp, err := (&kmsg.AlterShareGroupOffsetsRequest{GroupID: "workers", Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{
			{Topic: "jobs", Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: start}}},
		}}).RequestWith(c.Ctx, c.Kafka)
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(resp.ErrorCode)
	})
}

func TestShareGroupsGetTheirStartOffsets(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{}, testcluster.Options{})
		src.CreateTopic("jobs", 1, -1)
		src.Produce("jobs", 0, "a", "b", "c")
		dst.mirrorAll()
		for _, start := range []int64{2, 1} {
			src.resetQueue(start)
			dst.awaitShareStart(start)
		}
		stateEnd := func() int64 {
			l, err := readLog(dst.Nodes[0], metadata.ShareGroupStateTopic, 0)
			testcluster.Must(t, err)
			return l.highWatermark
		}
		before := stateEnd()
		time.Sleep(11 * time.Second)
		if stateEnd() != before {
			t.Error("an unchanged start offset was written again")
		}
		worker := dst.NewClient(kgo.ShareGroup("workers"), kgo.ConsumeTopics("jobs"))
		if records := worker.PollRecords(dst.Ctx, 1).Records(); len(records) != 1 || records[0].Offset != 1 {
			t.Errorf("the first records are %v", records)
		}
	})
}

func TestMembersOfTheSourceRejoin(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{}, testcluster.Options{})
		src.CreateTopic("orders", 1, -1)
		src.commitOffset("copied", "orders", 0)
		beats := func(group string) []kmsg.Request {
			return []kmsg.Request{
				&kmsg.ConsumerGroupHeartbeatRequest{Group: group, MemberID: "m", MemberEpoch: 5},
				&kmsg.StreamsGroupHeartbeatRequest{Group: group, MemberID: "m", MemberEpoch: 5},
				&kmsg.ShareGroupHeartbeatRequest{GroupID: group, MemberID: "m", MemberEpoch: 5},
			}
		}
		expect := func(want error, requests ...kmsg.Request) {
			t.Helper()
			for _, req := range requests {
				resp, err := dst.Kafka.Broker(1).Request(dst.Ctx, req)
				switch resp := resp.(type) {
				case *kmsg.ConsumerGroupHeartbeatResponse:
					err = kerr.ErrorForCode(resp.ErrorCode)
				case *kmsg.StreamsGroupHeartbeatResponse:
					err = kerr.ErrorForCode(resp.ErrorCode)
				case *kmsg.ShareGroupHeartbeatResponse:
					err = kerr.ErrorForCode(resp.ErrorCode)
				}
				if !errors.Is(err, want) {
					t.Errorf("%T: %v, want %v", req, err, want)
				}
			}
		}
		dst.awaitOffset("unknown", "orders", -1) // loads the coordinators
		dst.awaitOffset("copied", "orders", -1)
		expect(kerr.GroupIDNotFound, beats("unknown")...) // as in Kafka, without a mirror
		dst.mirrorAll()
		dst.awaitOffset("copied", "orders", 0)
		expect(kerr.UnknownMemberID, beats("unknown")...)
		expect(kerr.UnknownMemberID, beats("copied")[:2]...)
		expect(kerr.GroupIDNotFound, beats("copied")[2]) // a share consumer could not join that group
	})
}

func TestPromotionWaitsForGroupsAndWatchesTheSource(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{}, testcluster.Options{})
		for _, topic := range []string{"classic", "modern", "shared", "streamed", "idle"} {
			src.CreateTopic(topic, 1, -1)
			src.Produce(topic, 0, "a", "b")
		}
		src.commitOffset("old", "idle", 1) // the group has moved on to another topic
		members := []*kgo.Client{
			src.joinGroup("old", "classic"),
			src.joinGroup("new", "modern", kgo.ServerSideBalancer()),
			src.NewClient(kgo.ShareGroup("workers"), kgo.ConsumeTopics("shared")),
		}
		src.awaitOffset("app", "streamed", -1) // loads the coordinator
		joined, err := (&kmsg.StreamsGroupHeartbeatRequest{
			Group: "app", MemberID: "m", RebalanceTimeoutMillis: 1000, ProcessID: new("p"),
			ActiveTasks: []kmsg.TaskIDs{}, StandbyTasks: []kmsg.TaskIDs{}, WarmupTasks: []kmsg.TaskIDs{},
			Topology: &kmsg.StreamsGroupHeartbeatRequestTopology{Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{
				{SubtopologyID: "0", SourceTopics: []string{"streamed"}},
			}},
		}).RequestWith(src.Ctx, src.Kafka.Broker(1))
		testcluster.Must(t, err)
		testcluster.Must(t, kerr.ErrorForCode(joined.ErrorCode))
		dst.mirrorAll()
		awaitCopied(src, dst, "classic", "modern", "shared", "streamed", "idle")
		dst.change(clusterv1.ChangeMirror_ACTION_PROMOTE)
		dst.awaitWritable("idle")
		dst.awaitOffset("old", "idle", 1)
		dst.awaitSyncNote(`PROMOTION_BLOCKED classic: group "old" consumes the topic`, true)
		dst.awaitSyncNote(`PROMOTION_BLOCKED modern: group "new" consumes the topic`, true)
		dst.awaitSyncNote(`PROMOTION_BLOCKED shared: group "workers" consumes the topic`, true)
		dst.awaitSyncNote(`PROMOTION_BLOCKED streamed: group "app" consumes the topic`, true)

		// The group's members here do not consume the topic, so they will need the source's offsets.
		local := dst.joinGroup("old", "idle")
		for _, k := range members {
			k.Close()
		}
		src.commitOffset("old", "classic", 2)
		dst.awaitWritable("modern", "shared")
		dst.awaitSyncNote("PROMOTION_BLOCKED classicold: its offsets are not copied", true)
		local.Close()
		dst.awaitWritable("classic")
		dst.awaitOffset("old", "classic", 2)

		src.Produce("idle", 0, "late")
		dst.awaitSyncNote("LATE_WRITES idle: the source's end offsets have risen by 1", true)

		// After a failback, the source gains this cluster's own records.
		_, err = mirrors.Reverse(src.Ctx, src.Kafka, &adminv1.ReverseMirrorRequest{Mirror: everything(), Topics: []string{"idle"}, Accept: true})
		testcluster.Must(t, err)
		dst.Produce("idle", 0, "c", "d")
		awaitCopied(dst, src, "idle")
		time.Sleep(6 * time.Second) // a whole pass
		dst.awaitSyncNote("LATE_WRITES", false)
	})
}

func TestPromotionSurvivesTheLossOfNodes(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := newPair(t, testcluster.Options{Nodes: 3}, testcluster.Options{Nodes: 4, InitialVoters: 3})
		for id := range int32(3) {
			dst.Node(id + 1).Properties = map[string]string{"process.roles": "controller"}
		}
		dst.Node(4).Properties = map[string]string{"process.roles": "broker"}
		dst.Start()
		src.StartAll()
		dst.StartAll()
		src.CreateTopic("orders", 1, -1)
		src.Produce("orders", 0, "a", "b")
		src.commitOffset("g", "orders", 1)
		dst.mirrorAll()
		dst.awaitOffset("g", "orders", 1)

		dst.change(clusterv1.ChangeMirror_ACTION_PROMOTE)
		src.commitOffset("g", "orders", 2)
		controller, _ := dst.Image().Controller()
		dst.Node(controller).Kill()
		src.Node(src.Image().TopicByName(metadata.OffsetsTopic).Partitions[coordinator.PartitionFor("g", 2)].Leader).Kill()
		dst.awaitWritable("orders")
		dst.awaitOffset("g", "orders", 2)
	})
}
