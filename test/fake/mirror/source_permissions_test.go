package mirror_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/chronik-stream/chronik/internal/client/health"
	"github.com/chronik-stream/chronik/internal/client/mirrors"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

// The mirror gets the permissions of the manual one by one. Each missing one holds back its part, with a reason.
func TestEachPermissionOnTheSource(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{Properties: map[string]string{
			"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "allow.everyone.if.no.acl.found": "true",
		}}, testcluster.Options{})
		allow := func(host string, on *kadm.ACLBuilder, operation kadm.ACLOperation) {
			_, err := src.Admin.CreateACLs(src.Ctx, on.Allow("User:ANONYMOUS").AllowHosts(host).ResourcePatternType(kadm.ACLPatternLiteral).Operations(operation))
			testcluster.Must(t, err)
		}
		allow(src.Net.Host("client").IP().String(), kadm.NewACLs().Topics("*").Groups("*").Clusters(), kadm.OpAll)
		src.CreateTopic("t", 1, -1)
		src.Produce("t", 0, "a")
		src.commitOffset("g", "t", 1)
		_, err := src.Admin.AlterClientQuotas(src.Ctx, []kadm.AlterClientQuotaEntry{{
			Entity: kadm.ClientQuotaEntity{{Type: "user", Name: new("ann")}}, Ops: []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 1000}},
		}})
		testcluster.Must(t, err)

		allow("*", kadm.NewACLs().Topics("t"), kadm.OpDescribe)
		m := everything()
		m.Acls, m.Quotas = true, true
		testcluster.Must(t, dst.tryCreate(m))
		dst.awaitSyncNote("grant DESCRIBE_CONFIGS on the topic", true)
		if dst.Image().TopicByName("t") != nil {
			t.Fatal("the topic was created without its configuration")
		}

		allow("*", kadm.NewACLs().Topics("t"), kadm.OpDescribeConfigs)
		dst.AwaitImage("the topic", func(img *metadata.Image) bool { return img.TopicByName("t") != nil })
		wait.For(t, "an error that names READ", func() error {
			if got := dst.describe().GetTopics()[0].GetPartitions()[0].GetStatus().GetError(); !strings.Contains(got, "READ") {
				return fmt.Errorf("the error is %q", got)
			}
			return nil
		})
		allow("*", kadm.NewACLs().Topics("t"), kadm.OpRead)
		awaitCopied(src, dst, "t")

		dst.awaitSyncNote("grant DESCRIBE_CONFIGS on the cluster", true)
		allow("*", kadm.NewACLs().Clusters(), kadm.OpDescribeConfigs)
		dst.AwaitImage("the quota", func(img *metadata.Image) bool { return len(img.ClientQuotas()) == 1 })
		dst.awaitSyncNote("no group offsets are copied", true)
		offsets, _ := dst.Admin.FetchOffsets(dst.Ctx, "g")
		if len(offsets) > 0 || dst.Image().ACLs().Len() > 0 {
			t.Fatal("offsets or ACLs were copied without their permissions")
		}
		allow("*", kadm.NewACLs().Clusters(), kadm.OpDescribe)
		dst.AwaitImage("the ACLs", func(img *metadata.Image) bool { return img.ACLs().Len() > 0 })
		dst.awaitSyncNote("DESCRIBE on the group", true)
		allow("*", kadm.NewACLs().Groups("g"), kadm.OpDescribe)
		dst.awaitOffset("g", "t", 1)
		dst.awaitSyncNote("grant", false)
	})
}

// openUnlessDenied allows every request that no ACL denies.
var openUnlessDenied = testcluster.Options{Properties: map[string]string{
	"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "allow.everyone.if.no.acl.found": "true",
}}

// deny rejects an operation for all clients, and allows the others on the same resources.
func (c *cluster) deny(operation kadm.ACLOperation, on func() *kadm.ACLBuilder) {
	c.T.Helper()
	_, err := c.Admin.CreateACLs(c.Ctx, on().Allow("User:ANONYMOUS").ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpAll))
	c.Must(err)
	_, err = c.Admin.CreateACLs(c.Ctx, on().Deny("User:ANONYMOUS").ResourcePatternType(kadm.ACLPatternLiteral).Operations(operation))
	c.Must(err)
}

func TestMetadataThatWasNeverCopiedMakesTheClusterUnhealthy(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, openUnlessDenied, testcluster.Options{})
		src.deny(kadm.OpDescribeConfigs, func() *kadm.ACLBuilder { return kadm.NewACLs().Clusters() })
		m := everything()
		m.Quotas = true
		dst.Must(dst.tryCreate(m))
		dst.awaitSyncNote("cannot copy the source's quotas", true)
		for _, healthy := range []bool{true, false} {
			s, err := health.CheckOver(dst.Ctx, dst.Net.Host("client"), dst.Kafka, dst.Kafka.SeedBrokers(), 2*time.Second)
			dst.Must(err)
			if s.Healthy != healthy {
				t.Fatalf("healthy is %t with the problems %q", s.Healthy, s.Problems)
			}
			time.Sleep(time.Minute)
		}
	})
}

func TestAFailbackSkipsATopicThatTheOtherClusterHides(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		a, b := startPair(t, testcluster.Options{}, openUnlessDenied)
		a.CreateTopic("orders", 1, -1)
		a.CreateTopic("payments", 1, -1)
		b.mirrorAll()
		awaitCopied(a, b, "orders", "payments")
		b.failOver("orders", "payments")
		a.CreateTopic("late", 1, -1)
		b.deny(kadm.OpAll, func() *kadm.ACLBuilder { return kadm.NewACLs().Topics("payments") })

		plan, err := a.reverse(false)
		a.Must(err)
		wantText(t, plan.GetSkipped(), `^map\[payments:the other cluster denies access`)
		wantText(t, plan.GetLocalOnly(), `^\[late\]$`)

		b.deny(kadm.OpDescribeConfigs, func() *kadm.ACLBuilder { return kadm.NewACLs().Topics("orders") })
		_, err = a.reverse(false)
		wantText(t, err, "topic orders: .*grant DESCRIBE_CONFIGS")
	})
}

func TestAFailbackDoesNotNameTheDeletionsThatTheOperatorMayNotDescribe(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		a, b := startPair(t, openUnlessDenied, testcluster.Options{})
		a.CreateTopic("orders", 1, -1)
		a.CreateTopic("payments", 1, -1)
		b.mirrorAll()
		awaitCopied(a, b, "orders", "payments")
		b.failOver("orders", "payments")
		_, err := b.Admin.DeleteTopic(b.Ctx, "payments")
		b.Must(err)
		a.deny(kadm.OpAll, func() *kadm.ACLBuilder { return kadm.NewACLs().Topics("payments") })

		plan, err := a.reverse(false)
		a.Must(err)
		wantText(t, mirrors.Descriptions(plan.GetDeletions()), `^\[the clusters also differ in .* that you may not describe\]$`)
	})
}

func TestAFailbackReportsThatItCannotListTheACLsThatItAdds(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		a, b := startPair(t, openUnlessDenied, openUnlessDenied)
		a.CreateTopic("orders", 1, -1)
		b.mirrorAll()
		awaitCopied(a, b, "orders")
		b.failOver("orders")
		b.deny(kadm.OpDescribeConfigs, func() *kadm.ACLBuilder { return kadm.NewACLs().Clusters() })

		m := withACLs(mirrorName)
		m.Quotas = true
		plan, err := mirrors.Reverse(a.Ctx, a.Kafka, &adminv1.ReverseMirrorRequest{Mirror: m})
		a.Must(err)
		wantText(t, mirrors.Descriptions(plan.GetEntryChanges()), `the ACLs and quotas that the mirror adds or removes are unknown: .*grant DESCRIBE_CONFIGS`)
	})
}
