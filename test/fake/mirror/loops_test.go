package mirror_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/chronik-stream/chronik/internal/client/mirrors"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

func TestOppositeMirrorsDoNotUndoDeletions(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		secured := testcluster.Options{Properties: map[string]string{
			"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:ANONYMOUS",
		}}
		a, b := startPair(t, secured, secured)
		grant := func(c *cluster, user string) {
			_, err := c.Admin.CreateACLs(c.Ctx, readerOfOrders(user))
			c.Must(err)
		}
		awaitACLs := func(c *cluster, want int) {
			c.AwaitImage("the ACLs", func(img *metadata.Image) bool { return img.ACLs().Len() == want })
		}
		a.CreateTopic("orders", 1, -1)
		a.CreateTopic("moved", 1, -1)
		grant(a, "contractor")
		m := everything()
		m.Acls = true
		b.Must(b.tryCreate(m))
		awaitACLs(b, 1)
		awaitCopied(a, b, "orders", "moved")
		b.change(clusterv1.ChangeMirror_ACTION_FAILOVER, "moved")
		b.awaitWritable("moved")
		_, err := mirrors.Reverse(a.Ctx, a.Kafka, &adminv1.ReverseMirrorRequest{Mirror: m, Topics: []string{"moved"}, Accept: true})
		a.Must(err)

		// What either cluster creates is copied, and is no conflict.
		grant(b, "employee")
		b.CreateTopic("new", 1, -1)
		awaitACLs(a, 2)
		awaitCopied(b, a, "moved", "new")
		time.Sleep(time.Minute)
		a.awaitSyncNote("CONFLICT", false)
		b.awaitSyncNote("CONFLICT", false)
		listing, err := mirrors.Inspect(a.Ctx, a.Kafka, &adminv1.InspectSourceRequest{Mirror: mirrorName})
		a.Must(err)
		if len(listing.GetTopics()) != 2 {
			t.Errorf("a verification expects the topics %v", listing.GetTopics())
		}

		b.change(clusterv1.ChangeMirror_ACTION_PAUSE) // so that the other mirror is the first to notice
		_, err = a.Admin.DeleteACLs(a.Ctx, readerOfOrders("contractor"))
		a.Must(err)
		_, err = a.Admin.DeleteTopic(a.Ctx, "orders")
		a.Must(err)
		a.awaitSyncNote("DELETED orders: it was deleted here", true)
		time.Sleep(time.Minute)
		if img := a.Image(); img.ACLs().Len() != 1 || img.TopicByName("orders") != nil {
			t.Fatalf("a deletion is undone: %d ACLs, and the topic %v", img.ACLs().Len(), img.TopicByName("orders"))
		}
		b.change(clusterv1.ChangeMirror_ACTION_RESUME)
		awaitACLs(b, 1)
	})
}

func TestAResyncDoesNotCopyBackACopy(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		a, b := startPair(t, testcluster.Options{}, testcluster.Options{})
		a.CreateTopic("moved", 1, -1)
		b.mirrorAll()
		awaitCopied(a, b, "moved")
		b.change(clusterv1.ChangeMirror_ACTION_FAILOVER)
		b.awaitWritable("moved")
		_, err := mirrors.Reverse(a.Ctx, a.Kafka, &adminv1.ReverseMirrorRequest{Mirror: everything(), Accept: true})
		a.Must(err)
		b.CreateTopic("new", 1, -1)
		for _, topic := range []string{"moved", "new"} {
			b.Produce(topic, 0, "kept")
			awaitCopied(b, a, topic)
			_, err := b.Admin.DeleteTopic(b.Ctx, topic)
			b.Must(err)
			wantText(t, fmt.Sprint(mirrors.Resync(b.Ctx, b.Kafka, mirrorName, topic, true)), "only a read-only copy")
		}
		a.failOver("moved")
		b.Must(mirrors.Resync(b.Ctx, b.Kafka, mirrorName, "moved", true))
		awaitCopied(a, b, "moved")
	})
}

func TestVerifyAcceptsWhatAFailbackHasCopied(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		a, b := startPair(t, testcluster.Options{}, testcluster.Options{})
		a.CreateTopic("t", 1, -1)
		b.mirrorAll()
		awaitCopied(a, b, "t")
		b.failOver("t")
		a.Produce("t", 0, "same")
		b.Produce("t", 0, "same")
		wantText(t, b.verify().Differences, "1 offset after the cutover")

		_, err := mirrors.Reverse(a.Ctx, a.Kafka, &adminv1.ReverseMirrorRequest{Mirror: everything(), Accept: true})
		a.Must(err)
		b.Produce("t", 0, "new")
		awaitCopied(b, a, "t")
		if r := b.verify(); len(r.Differences) > 0 {
			t.Errorf("differences during the failback: %v", r.Differences)
		}

		a.failOver("t") // its log start no longer follows
		b.Produce("t", 0, "deleted")
		b.Must(b.deleteBefore("t", 3))
		if r := b.verify(); len(r.Differences) > 0 {
			t.Errorf("differences after the deletion of the copied records: %v", r.Differences)
		}
		a.ProduceWith(a.NewClient(), "t", 0, "late")
		wantText(t, b.verify().Differences, "after the cutover")
	})
}

func TestVerifyAcceptsAFailbacksCopyOfAnAddedPartition(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		a, b := startPair(t, testcluster.Options{}, testcluster.Options{})
		a.CreateTopic("t", 1, -1)
		b.mirrorAll()
		awaitCopied(a, b, "t")
		b.failOver("t")
		_, err := b.Admin.UpdatePartitions(b.Ctx, 2, "t")
		b.Must(err)
		b.Produce("t", 0, "copied")
		b.Produce("t", 1, "copied")
		_, err = mirrors.Reverse(a.Ctx, a.Kafka, &adminv1.ReverseMirrorRequest{Mirror: everything(), Accept: true})
		a.Must(err)
		awaitCopied(b, a, "t")

		a.failOver("t") // its log start no longer follows
		b.Produce("t", 1, "deleted")
		deleted, err := b.Admin.DeleteRecords(b.Ctx, kadm.OffsetsList{{Topic: "t", Partition: 1, At: 2}}.Offsets())
		b.Must(errors.Join(err, deleted.Error()))
		if r := b.verify(); len(r.Differences) > 0 {
			t.Errorf("differences after the deletion of the copied records: %v", r.Differences)
		}
		a.ProduceWith(a.NewClient(), "t", 1, "late")
		wantText(t, b.verify().Differences, "had no copy at the cutover")
	})
}

func TestATopicThatIsACopyInBothClustersIsReported(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		o := testcluster.Options{Latency: 10 * time.Millisecond}
		a, b := startPair(t, o, o)
		a.CreateTopic("t", 1, -1)
		a.Produce("t", 0, "shared")
		b.mirrorAll()
		awaitCopied(a, b, "t")
		b.failOver("t")

		// Each plan checks the other cluster before either has committed.
		undone := make(chan error, 1)
		go func() {
			_, err := b.undo(true)
			undone <- err
		}()
		_, err := a.reverse(true)
		a.Must(errors.Join(err, <-undone))
		for _, c := range []*cluster{a, b} {
			c.awaitSyncNote("ERROR t: the source's topic is a copy of this one", true)
		}
		a.failOver("t")
		b.awaitSyncNote("a copy of this one", false)
		a.Produce("t", 0, "new")
		awaitCopied(a, b, "t")
	})
}
