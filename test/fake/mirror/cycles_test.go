package mirror_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/client/mirrors"
	"github.com/chronik-stream/chronik/internal/client/mirrors/losses"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// These tests check that one drill or outage does not affect the next one.

// startProtectedPair makes b a mirror of a, with the topics kept and orders, a schema, and the ACLs of the users kept and revoked.
func startProtectedPair(t *testing.T) (a, b *cluster) {
	o := withRegistry()
	o.Properties["authorizer.class.name"] = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
	o.Properties["super.users"] = "User:ANONYMOUS;User:ann"
	a, b = startPair(t, o, o)
	for _, c := range []*cluster{a, b} {
		_, err := c.Admin.AlterUserSCRAMs(c.Ctx, nil, []kadm.UpsertSCRAM{{User: "ann", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "secret"}})
		c.Must(err)
	}
	a.CreateTopic("kept", 1, -1)
	a.CreateTopic("orders", 1, -1)
	a.registerSchema("com.R", "first")
	for _, user := range []string{"kept", "revoked"} {
		_, err := a.Admin.CreateACLs(a.Ctx, readerOfOrders(user))
		a.Must(err)
	}
	b.Must(b.tryCreate(withACLs(mirrorName)))
	b.awaitSchema("/subjects/com.R/versions/1", "first")
	b.awaitReaders("kept", "revoked")
	awaitCopied(a, b, "kept", "orders")
	return a, b
}

func (c *cluster) deleteTopic(name string) {
	c.T.Helper()
	_, err := c.Admin.DeleteTopic(c.Ctx, name)
	c.Must(err)
}

func (c *cluster) revokeReader(user string) {
	c.T.Helper()
	_, err := c.Admin.DeleteACLs(c.Ctx, readerOfOrders(user))
	c.Must(err)
}

// follow makes c a copy of another cluster again, and waits for some topics. It returns the preview.
func (c *cluster) follow(other *cluster, topics ...string) *adminv1.ReverseMirrorResponse {
	c.T.Helper()
	req := &adminv1.ReverseMirrorRequest{Mirror: withACLs(mirrorName)}
	plan, err := mirrors.Reverse(c.Ctx, c.Kafka, req)
	c.Must(err)
	req.Accept = true
	_, err = mirrors.Reverse(c.Ctx, c.Kafka, req)
	c.Must(err)
	c.awaitTruncated(topics...)
	awaitCopied(other, c, topics...)
	return plan
}

func (c *cluster) awaitTruncated(topics ...string) {
	c.T.Helper()
	for _, name := range topics {
		c.AwaitImage("the truncation of "+name, func(img *metadata.Image) bool {
			t := img.TopicByName(name)
			return t.Mirroring() && !slices.ContainsFunc(t.Partitions, (*metadata.Partition).Truncating)
		})
	}
}

// failBack returns some topics from b to a, and protects them again. It returns the preview of that last step.
func failBack(a, b *cluster, topics ...string) *adminv1.ReverseMirrorResponse {
	a.follow(b, topics...)
	a.change(clusterv1.ChangeMirror_ACTION_PROMOTE)
	a.awaitWritable(topics...)
	return b.follow(a, topics...)
}

func TestADeletionInAnEarlierDrillDoesNotOutlastTheNextOne(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		a, b := startProtectedPair(t)
		a.CreateTopic("recreated", 1, -1)
		awaitCopied(a, b, "recreated")
		b.failOver("kept", "orders", "recreated")
		a.deleteTopic("orders")
		b.deleteTopic("orders")
		_, err := b.undo(true)
		b.Must(err)
		b.awaitTruncated("kept", "recreated")

		b.failOver("kept", "recreated")
		b.registerSchema("com.R", "drill")
		a.registerSchema("com.R", "production")
		a.deleteTopic("recreated")
		a.CreateTopic("recreated", 1, -1)
		_, err = b.undo(true)
		b.Must(err)
		b.deleteTopic("recreated")
		a.revokeReader("revoked")
		b.awaitSchema("/subjects/com.R/versions/latest", "production")
		b.awaitReaders("kept")
	})
}

func TestTheNewCopyOfATopicEndsItsDeletion(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		a, b := startProtectedPair(t)
		b.failOver("kept", "orders")
		a.deleteTopic("orders")
		a.CreateTopic("orders", 1, -1)
		_, err := b.undo(true)
		b.Must(err)
		b.deleteTopic("orders")
		b.awaitState("orders", clusterv1.MirrorState_MIRROR_STATE_MIRRORING)

		a.deleteTopic("orders")
		b.awaitState("orders", clusterv1.MirrorState_MIRROR_STATE_STOPPED)
		b.deleteTopic("orders")
		a.revokeReader("revoked")
		b.awaitReaders("kept")
	})
}

func TestAnUndoShowsTheChangesOfADeletedTopicsACLs(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		a, b := startProtectedPair(t)
		b.change(clusterv1.ChangeMirror_ACTION_PROMOTE, "orders")
		b.awaitWritable("orders")
		a.deleteTopic("orders")
		b.deleteTopic("orders")
		a.revokeReader("revoked")
		b.revokeReader("kept")
		b.awaitSyncNote("User:revoked", true)

		plan, err := b.undo(false)
		b.Must(err)
		wantText(t, mirrors.Descriptions(plan.GetDeletions()), `^\[this cluster has deleted .*User:kept.* revives it.*User:revoked.* removes it here\]$`)
		b.change(clusterv1.ChangeMirror_ACTION_UNDO)
		b.awaitReaders("kept")
	})
}

func TestAFailbackTreatsAnExcludedTopicAsLocal(t *testing.T) {
	for name, recreated := range map[string]bool{"absent": false, "recreated": true} {
		t.Run(name, func(t *testing.T) {
			testcluster.RunLong(t, func(t *testing.T) {
				a, b := startProtectedPair(t)
				b.failOver("kept", "orders")
				failBack(a, b, "kept", "orders")
				m := withACLs(mirrorName)
				m.ExcludeTopics = []string{"orders"}
				b.Must(mirrors.Alter(b.Ctx, b.Kafka, m))
				b.deleteTopic("orders")
				b.awaitReaders()

				b.failOver("kept")
				want := `^map\[\] \[orders\]$`
				if recreated {
					b.CreateTopic("orders", 1, -1)
					want = `^map\[orders:the other cluster has an unrelated topic .* \[\]$`
				}
				a.registerSchema("com.R", "lost")
				b.registerSchema("com.R", "outage")
				plan := a.follow(b, "kept")
				wantText(t, fmt.Sprint(plan.GetSkipped(), plan.GetLocalOnly()), want)
				wantText(t, fmt.Sprint(plan.GetSuperseded(), plan.GetCutOver()), `^\[orders\] \[\]$`)
				wantText(t, mirrors.Texts(plan.GetSchemaChanges()), `^\[version 2 of subject "com.R"`)
				a.awaitSchema("/subjects/com.R/versions/latest", "outage")
				time.Sleep(time.Minute) // the ACLs must stay
				a.awaitReaders("kept", "revoked")
				if notes := a.syncNotes(); strings.Contains(notes, "deleted here") {
					t.Errorf("the mirror notes:\n%s", notes)
				}
				b.callRegistry("DELETE", "/subjects/com.R", "")
				b.callRegistry("DELETE", "/subjects/com.R?permanent=true", "")
				a.awaitSchema("/subjects/com.R.displaced-1/versions/1", "first")
				a.deleteTopic("orders")
				a.awaitReaders()
			})
		})
	}
}

func TestAFailbackKeepsTheCutoverOfAMigratedTopicThatTheOldClusterHasDeleted(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		a, b := startProtectedPair(t)
		b.change(clusterv1.ChangeMirror_ACTION_PROMOTE, "kept", "orders")
		b.awaitWritable("kept", "orders")
		a.deleteTopic("orders")
		m := &clusterv1.Mirror{Name: mirrorName, Topics: []string{"kept"}}
		_, err := mirrors.Reverse(a.Ctx, a.Kafka, &adminv1.ReverseMirrorRequest{Mirror: m, Topics: m.GetTopics(), Accept: true})
		a.Must(err)
		a.awaitTruncated("kept")
		a.change(clusterv1.ChangeMirror_ACTION_PROMOTE)
		a.awaitWritable("kept")

		plan := b.follow(a, "kept")
		wantText(t, fmt.Sprint(plan.GetSuperseded(), plan.GetCutOver()), `^\[\] \[orders\]$`)
		wantText(t, b.registerSchema("com.R", "moved"), `"id":`)
	})
}

func TestAFailbackDoesNotRepeatTheDeletionOfAnEarlierOutage(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		a, b := startProtectedPair(t)
		b.failOver("kept", "orders")
		b.deleteTopic("orders")
		plan := failBack(a, b, "kept")
		wantText(t, plan.GetSkipped(), `^map\[orders:it was deleted here after its cutover.* resync`)

		a.Produce("orders", 0, "production")
		b.failOver("kept")
		plan = a.follow(b, "kept")
		wantText(t, [][]string{mirrors.Descriptions(plan.GetDeletions()), plan.GetLocalOnly()}, `^\[\[\] \[orders\]\]$`)
	})
}

func TestASecondFailbackAdvisesAResyncOfATopicThatWasRecreatedWithinTheLag(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		a, b := startProtectedPair(t)
		b.failOver("kept", "orders")
		failBack(a, b, "kept", "orders")
		b.failOver("kept", "orders")
		a.deleteTopic("orders")
		a.CreateTopic("orders", 1, -1)
		plan := a.follow(b, "kept")
		wantText(t, plan.GetSkipped(), `^map\[orders:it was recreated here.* run 'chronik-server mirror resync \S+ orders --accept'\]$`)
	})
}

func TestTheUndoOfTheLastCutoverShowsTheGroupPropertiesThatItRemoves(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		a, b := startProtectedPair(t)
		for _, group := range []string{"kept", "retired"} {
			a.setOffsetReset(group, "earliest")
			b.awaitOffsetReset(group, "earliest")
		}
		b.failOver("kept", "orders")
		a.setOffsetReset("retired", "")

		plan, err := b.undo(false, "kept")
		b.Must(err)
		wantText(t, mirrors.Descriptions(plan.GetDeletions()), `^\[\]$`)
		plan, err = b.undo(false)
		b.Must(err)
		wantText(t, mirrors.Descriptions(plan.GetDeletions()), `^\[the other cluster has deleted the property \S+ of group "retired", and the mirror removes it here\]$`)
		_, err = b.undo(true)
		b.Must(err)
		b.awaitOffsetReset("retired", "")
	})
}

func TestAFailbackDoesNotSkipADeletedTopicThatItExcludes(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		a, b := startProtectedPair(t)
		b.failOver("kept", "orders")
		a.deleteTopic("orders")
		m := &clusterv1.Mirror{Name: mirrorName, ExcludeTopics: []string{"orders"}}
		plan, err := mirrors.Reverse(a.Ctx, a.Kafka, &adminv1.ReverseMirrorRequest{Mirror: m})
		a.Must(err)
		wantText(t, fmt.Sprint(plan.GetSkipped(), plan.GetUnselected()), `^map\[\] \[orders\]$`)
	})
}

func TestAnUndoShowsANamedTopicThatTheSourceHasRecreated(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		a, b := startProtectedPair(t)
		b.failOver("kept", "orders")
		b.Produce("orders", 0, "drill")
		a.deleteTopic("orders")
		a.CreateTopic("orders", 1, -1)
		plan, err := b.undo(false, "orders")
		b.Must(err)
		wantText(t, b.losses(plan, losses.Open), `orders-0 loses \[drill\]`)
	})
}

func TestAFailbackInStagesNamesOnlyTheTopicsThatAreWritableInBothClusters(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		a, b := startProtectedPair(t)
		b.failOver("kept", "orders")
		reverse := func(c *cluster, topic string, accept bool) string {
			plan, err := mirrors.Reverse(c.Ctx, c.Kafka, &adminv1.ReverseMirrorRequest{Mirror: everything(), Topics: []string{topic}, Accept: accept})
			c.Must(err)
			return fmt.Sprint(plan.GetCutOver(), plan.GetUnprotected())
		}
		reverse(a, "kept", true)
		a.awaitTruncated("kept")
		a.change(clusterv1.ChangeMirror_ACTION_PROMOTE, "kept")
		a.awaitWritable("kept")
		wantText(t, reverse(a, "orders", false), `^\[kept\] \[kept\]$`)
		reverse(b, "kept", true)
		wantText(t, reverse(a, "orders", false), `^\[kept\] \[\]$`)
		plan, err := a.reverse(false)
		a.Must(err)
		wantText(t, plan.GetSkipped(), `^map\[\]$`)
	})
}

func TestAClientDoesNotCreateATopicThatWasDeletedToBeCopiedAgain(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		a, b := startPair(t, testcluster.Options{}, testcluster.Options{Properties: map[string]string{"auto.create.topics.enable": "true"}})
		request := func(name string) *metadata.Topic {
			_, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &name}}, AllowAutoTopicCreation: true}).RequestWith(b.Ctx, b.Kafka)
			b.Must(err)
			return b.Image().TopicByName(name)
		}
		a.CreateTopic("copied", 1, -1)
		b.mirrorAll()
		awaitCopied(a, b, "copied")
		if request("local") == nil {
			t.Fatal("a new topic was not created immediately")
		}
		for name, want := range map[string]bool{"copied": true, "local": false} {
			b.deleteTopic(name)
			b.Await("topic "+name, func() bool { return request(name) != nil })
			if got := b.Image().TopicByName(name).Mirroring(); got != want {
				t.Errorf("topic %s is a copy: %t, want %t", name, got, want)
			}
		}
		b.deleteTopic("local")
		time.Sleep(time.Minute) // the delay starts with the deletion
		if request("local") == nil {
			t.Error("a topic that was deleted long ago was not created immediately")
		}
	})
}

func TestAFailbackExplainsThatTheOtherClusterHasDeletedAllCopies(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		a, b := startProtectedPair(t)
		b.failOver("kept", "orders")
		b.deleteTopic("kept")
		b.deleteTopic("orders")
		_, err := a.reverse(false)
		wantText(t, err, "has deleted or recreated all topics")
	})
}
