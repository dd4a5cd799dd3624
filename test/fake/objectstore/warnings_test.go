package objectstore

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
)

// wantWarnings starts a restore, and expects one warning for each text.
func (c *cluster) wantWarnings(req *restoreRequest, want ...string) {
	c.T.Helper()
	if got := c.startRestore(req).GetWarnings(); !slices.EqualFunc(got, want, strings.Contains) {
		c.T.Errorf("the restore %v has the warnings %q, want %q", req, got, want)
	}
}

func TestARestoreWarnsAboutATopicThatWasCreatedAgain(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		c := start(t, setup{store: newStore("backups")})
		c.CreateTopic("t", 1, 1)
		c.backUp()
		c.Produce("t", 0, "wanted")
		last := fmt.Sprint(c.backUp().GetId())
		c.wantWarnings(&restoreRequest{Topic: "t", NewName: "before"})
		c.removeTopic("t")
		c.backUp()
		c.CreateTopic("t", 1, 1)
		for range 3 {
			c.backUp()
		}
		c.wantWarnings(&restoreRequest{Topic: "t", NewName: "new"}, "--point "+last)
		c.wantWarnings(&restoreRequest{Topic: "t", NewName: "deleted", Point: last})
		c.wantKeys("deleted", 0, "wanted")
	})
}

func TestARestoreWarnsAboutPartialPoints(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		c := start(t, setup{store: newStore("backups"), Options: testcluster.Options{Nodes: 3}})
		c.CreateTopic("offline", 1, 1)
		c.CreateTopic("online", 1, 3)
		c.backUp()
		c.CreateTopic("late", 1, 3)
		c.set("backup.interval.ms", "1000")
		node := c.Node(c.Image().TopicByName("offline").Partitions[0].Leader)
		node.Kill()
		c.AwaitImage("an offline partition", func(img *metadata.Image) bool { return img.TopicByName("offline").Partitions[0].Leader < 0 })
		if p := c.backUp(); !p.GetPartial() {
			t.Fatalf("point %v is complete", p)
		}
		c.wantWarnings(&restoreRequest{Topic: "online", NewName: "older"}, "--allow-partial")
		c.wantWarnings(&restoreRequest{Topic: "online", NewName: "newer", AllowPartial: true})
		c.wantWarnings(&restoreRequest{Topic: "offline", NewName: "stale", AllowPartial: true}, "an earlier state of 1 of")
		if _, err := c.tryRestore(c.Kafka, &restoreRequest{Topic: "late", NewName: "copy"}); err == nil || !strings.Contains(err.Error(), "--allow-partial") {
			t.Errorf("a topic that only partial points contain: %v", err)
		}
	})
}
