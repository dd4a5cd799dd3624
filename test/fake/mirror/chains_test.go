package mirror_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/client/mirrors"
	"github.com/chronik-stream/chronik/internal/client/mirrors/losses"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// startChain is startChainWith with an authorizer, and with the ACLs of the users kept and revoked.
func startChain(t *testing.T) (a, b, c *cluster) {
	a, b, c = startChainWith(t, testcluster.Options{Properties: map[string]string{
		"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:ANONYMOUS",
	}})
	for _, user := range []string{"kept", "revoked"} {
		_, err := a.Admin.CreateACLs(a.Ctx, readerOfOrders(user))
		a.Must(err)
	}
	c.awaitReaders("kept", "revoked")
	return a, b, c
}

// startChainWith makes b a mirror of a, and c a mirror of b. The mirror "later" of b can follow c. a has the topic orders.
func startChainWith(t *testing.T, o testcluster.Options) (a, b, c *cluster) {
	a, b = startPair(t, o, o)
	o.Prefix, o.Beside = "third", a.Cluster
	c = newCluster(t, o)
	c.setSource(mirrorName, b)
	b.setSource("later", c)
	c.Start()
	c.StartAll()
	a.CreateTopic("orders", 1, -1)
	a.Produce("orders", 0, "first")
	b.Must(b.tryCreate(withACLs(mirrorName)))
	c.Must(c.tryCreate(withACLs(mirrorName)))
	awaitCopied(a, b, "orders")
	return a, b, c
}

func withACLs(name string) *clusterv1.Mirror {
	m := everything()
	m.Name, m.Acls = name, true
	return m
}

// awaitReaders waits until the ACLs name exactly these users, which are sorted.
func (c *cluster) awaitReaders(users ...string) {
	c.T.Helper()
	c.AwaitImage("the ACLs of "+strings.Join(users, " and "), func(img *metadata.Image) bool {
		var named []string
		for binding := range img.ACLs().All() {
			named = append(named, strings.TrimPrefix(binding.Principal, "User:"))
		}
		slices.Sort(named)
		return slices.Equal(named, users)
	})
}

func (c *cluster) changeLater(action clusterv1.ChangeMirror_Action) {
	c.T.Helper()
	c.Must(mirrors.Change(c.Ctx, c.Kafka, "later", action))
}

// failOverTwice moves the topic orders to b and then to c, and makes b a copy of c. Unless the first failover names the topic,
// it closes the mirror.
func failOverTwice(a, b, c *cluster, topics ...string) {
	b.change(clusterv1.ChangeMirror_ACTION_FAILOVER, topics...)
	b.awaitWritable("orders")
	a.Produce("orders", 0, "lost")
	b.Produce("orders", 0, "second")
	awaitCopied(b, c, "orders")
	c.failOver("orders")
	c.Produce("orders", 0, "third")
	_, err := mirrors.Reverse(b.Ctx, b.Kafka, &adminv1.ReverseMirrorRequest{Mirror: withACLs("later"), Accept: true})
	b.Must(err)
	awaitCopied(c, b, "orders")
}

func TestTheFirstPrimaryOfAChainFailsBackLast(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		a, b, c := startChain(t)
		failOverTwice(a, b, c, "orders")
		b.awaitSyncNote("LATE_WRITES orders", true)
		time.Sleep(time.Minute) // no conflict may follow
		if notes := b.syncNotes(); !strings.Contains(notes, "LATE_WRITES orders") || strings.Contains(notes, "CONFLICT") {
			t.Errorf("the earlier mirror notes:\n%s", notes)
		}

		plan, err := a.reverse(false)
		a.Must(err)
		wantText(t, a.losses(plan, losses.Aborted), `\[lost\]`)
		_, err = a.reverse(true)
		a.Must(err)
		awaitCopied(c, a, "orders")
		a.expectCommitted("orders", "first", "second", "third")
		b.awaitSyncNote("LATE_WRITES", false)
	})
}

func TestAnEarlierMirrorDoesNotReviveATopicOfALaterOne(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		a, b, c := startChain(t)
		failOverTwice(a, b, c, "orders")
		b.changeLater(clusterv1.ChangeMirror_ACTION_PROMOTE)
		b.awaitWritable("orders")
		_, err := b.Admin.DeleteTopic(b.Ctx, "orders")
		b.Must(err)
		time.Sleep(time.Minute) // the topic must stay deleted
		if revived := b.Image().TopicByName("orders"); revived != nil {
			t.Errorf("mirror %s has revived the topic", revived.Mirror.GetMirror())
		}
	})
}

func TestARevocationReachesTheFirstPrimaryOfAChain(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		a, b, c := startChain(t)
		failOverTwice(a, b, c)
		_, err := c.Admin.DeleteACLs(c.Ctx, readerOfOrders("revoked"))
		c.Must(err)
		_, err = c.Admin.CreateACLs(c.Ctx, readerOfOrders("new"))
		c.Must(err)
		_, err = a.Admin.DeleteACLs(a.Ctx, readerOfOrders("kept"))
		a.Must(err)
		b.awaitReaders("kept", "new")

		req := &adminv1.ReverseMirrorRequest{Mirror: withACLs(mirrorName)}
		plan, err := mirrors.Reverse(a.Ctx, a.Kafka, req)
		a.Must(err)
		wantText(t, mirrors.Descriptions(plan.GetDeletions()), `User:revoked.* the mirror removes it here .*User:kept.* the mirror revives it`)
		wantText(t, mirrors.Descriptions(plan.GetEntryChanges()), `the mirror adds the ACL .*User:new`)
		req.Accept = true
		_, err = mirrors.Reverse(a.Ctx, a.Kafka, req)
		a.Must(err)
		a.awaitReaders("kept", "new")
	})
}

func TestAnEarlierCutoverKeepsItsMirrorClosed(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		a, b, c := startChain(t)
		failOverTwice(a, b, c)
		b.change(clusterv1.ChangeMirror_ACTION_RESUME)
		m := mirrors.Of(b.describe())
		if m.State != "closed" || len(m.FormerTopics) != 1 {
			t.Fatalf("the earlier mirror is %s, with the former topics %v", m.State, m.FormerTopics)
		}
		if orders := m.FormerTopics[0]; orders.State != mirrors.FailedOver || *orders.Partitions[0].End != 1 {
			t.Errorf("the earlier cutover is %+v, want a failover at offset 1", orders)
		}
	})
}

func TestAFailbackDuringAStagedMigrationKeepsTheSharedSubjectsWritable(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		a, b, c := startChainWith(t, withRegistry())
		a.CreateTopic("unmoved", 1, -1)
		a.registerSchema("com.R", "first")
		b.awaitSchema("/subjects/com.R/versions/1", "first")
		b.change(clusterv1.ChangeMirror_ACTION_PROMOTE, "orders")
		b.awaitWritable("orders")
		b.registerSchema("com.R", "second")
		awaitCopied(b, c, "orders")
		c.change(clusterv1.ChangeMirror_ACTION_FAILOVER, "orders")
		c.awaitWritable("orders")

		m := &clusterv1.Mirror{Name: "later", Topics: []string{"orders"}, ExcludeTopics: []string{metadata.SchemaRegistryTopic}}
		_, err := mirrors.Reverse(b.Ctx, b.Kafka, &adminv1.ReverseMirrorRequest{Mirror: m, Topics: []string{"orders"}, Accept: true})
		b.Must(err)
		time.Sleep(time.Minute) // the first source's version must not return
		wantText(t, b.callRegistry("GET", "/subjects/com.R/versions/latest", ""), "second")
	})
}

func TestAnOutdatedCutoverDoesNotCloseARing(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		a, b, c := startChain(t)
		failOverTwice(a, b, c)
		_, err := a.Admin.DeleteTopic(a.Ctx, "orders")
		a.Must(err)
		a.setSource("later", c)
		a.Must(a.tryCreate(withACLs("later")))
		awaitCopied(c, a, "orders")
		a.changeLater(clusterv1.ChangeMirror_ACTION_PROMOTE)
		a.awaitWritable("orders")

		plan, err := a.reverse(false)
		a.Must(err)
		wantText(t, plan.GetSkipped()["orders"], "its latest cutover was to this cluster")
	})
}
