package mirror_test

import (
	"strings"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/mirrors"
	"github.com/chronik-stream/chronik/internal/client/mirrors/losses"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// failOverTwice moves the topic orders from a to b and then to c, and makes b a copy of c with the mirror "later". The
// mirror of b from a stays open.
func failOverTwice(t *testing.T) (a, b, c *cluster) {
	a, b = startPair(t, testcluster.Options{}, testcluster.Options{})
	c = newCluster(t, testcluster.Options{Prefix: "third", Beside: a.Cluster})
	c.setSource(mirrorName, b)
	b.setSource("later", c)
	c.Start()
	c.StartAll()
	a.CreateTopic("orders", 1, -1)
	a.Produce("orders", 0, "first")
	b.mirrorAll()
	awaitCopied(a, b, "orders")
	b.change(clusterv1.ChangeMirror_ACTION_FAILOVER, "orders")
	b.awaitWritable("orders")
	a.Produce("orders", 0, "lost")
	b.Produce("orders", 0, "second")
	c.mirrorAll()
	awaitCopied(b, c, "orders")
	c.failOver("orders")
	c.Produce("orders", 0, "third")
	_, err := mirrors.Reverse(b.Ctx, b.Kafka, &adminv1.ReverseMirrorRequest{Mirror: &clusterv1.Mirror{Name: "later"}, Accept: true})
	b.Must(err)
	awaitCopied(c, b, "orders")
	return a, b, c
}

func TestTheFirstPrimaryOfAChainFailsBackLast(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		a, b, c := failOverTwice(t)
		time.Sleep(time.Minute)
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
		_, b, _ := failOverTwice(t)
		promote := &adminv1.ChangeMirrorRequest{Mirror: "later", Action: clusterv1.ChangeMirror_ACTION_PROMOTE}
		_, err := client.Call(b.Ctx, b.Kafka, &adminv1.Request{Operation: &adminv1.Request_ChangeMirror{ChangeMirror: promote}})
		b.Must(err)
		b.awaitWritable("orders")
		_, err = b.Admin.DeleteTopic(b.Ctx, "orders")
		b.Must(err)
		time.Sleep(time.Minute)
		if revived := b.Image().TopicByName("orders"); revived != nil {
			t.Errorf("mirror %s has revived the topic", revived.Mirror.GetMirror())
		}
	})
}
