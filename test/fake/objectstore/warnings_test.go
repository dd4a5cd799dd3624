package objectstore

import (
	"fmt"
	"log/slog"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/chronik-stream/chronik/internal/client/health"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore/storetest"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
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

func TestARestoreWarnsAboutRecordsThatTheTopicHasLost(t *testing.T) {
	for name, later := range map[string][]string{"shorter": {"x"}, "grown back": {"x", "y", "z"}} {
		t.Run(name, func(t *testing.T) {
			testcluster.RunLong(t, func(t *testing.T) {
				c := start(t, setup{store: newStore("backups"), Options: testcluster.Options{Nodes: 3}})
				c.CreateTopic("t", 1, 2, "min.insync.replicas=1", "unclean.leader.election.enable=true")
				c.CreateTopic("intact", 3, 3)
				replicas := c.Image().TopicByName("t").Partitions[0].Replicas
				leader, follower := c.Node(replicas[0]), c.Node(replicas[1])
				backUp := func() int64 {
					for p := range int32(3) {
						c.Produce("intact", p, "k")
					}
					return c.backUp().GetId()
				}
				backUp()
				c.Must(follower.Stop())
				c.Produce("t", 0, "a", "b")
				last := fmt.Sprint(backUp())
				leader.Kill()
				follower.Start()
				c.Produce("t", 0, later...)
				leader.Start()
				for range 3 {
					backUp()
				}
				c.wantWarnings(&restoreRequest{Topic: "t", NewName: "after"}, "--point "+last)
				c.wantWarnings(&restoreRequest{Topic: "t", NewName: "before", Point: last})
				c.wantWarnings(&restoreRequest{Topic: "intact", NewName: "copy"})
				c.wantKeys("before", 0, "a", "b")
			})
		})
	}
}

func TestARestoreWarnsAboutEveryLossOfItsTopic(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		c := start(t, setup{store: newStore("backups"), Options: testcluster.Options{Nodes: 3}})
		c.CreateTopic("t", 2, 2, "min.insync.replicas=1", "unclean.leader.election.enable=true")
		var moves kadm.AlterPartitionAssignmentsReq
		for p := range int32(2) {
			moves.Assign("t", p, []int32{1, 2})
		}
		_, err := c.Admin.AlterPartitionAssignments(c.Ctx, moves)
		c.Must(err)
		loseRecords := func(partitions ...int32) (point int64) {
			c.AwaitImage("replicas on nodes 1 and 2", func(img *metadata.Image) bool {
				return !slices.ContainsFunc(img.TopicByName("t").Partitions, func(p *metadata.Partition) bool {
					return len(p.ISR) != 2 || slices.Contains(p.Replicas, 3)
				})
			})
			c.Must(c.Node(2).Stop())
			for _, p := range partitions {
				c.Produce("t", p, "a", "b")
			}
			point = c.backUp().GetId()
			c.Node(1).Kill()
			c.Node(2).Start()
			for p := range int32(2) {
				c.Produce("t", p, "x")
			}
			c.Node(1).Start()
			c.backUp()
			return point
		}
		first, second := loseRecords(0, 1), loseRecords(1)
		got := c.startRestore(&restoreRequest{Topic: "t", NewName: "after"}).GetWarnings()
		want := []string{fmt.Sprintf("^t-1 lost .* --point %d$", second), fmt.Sprintf("^t-0, t-1 lost .* --point %d$", first)}
		if !slices.EqualFunc(got, want, func(got, want string) bool { return regexp.MustCompile(want).MatchString(got) }) {
			t.Errorf("got the warnings %q, want %q", got, want)
		}
	})
}

func TestAnUncleanElectionDuringARestoreIsNoLoss(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		s := newStore("backups")
		source := start(t, setup{store: s, Options: testcluster.Options{Nodes: 2}})
		keys := source.createTiered("t", 2)
		source.backUp()
		source.Kill()

		heal := s.Inject(storetest.Rule{Ops: storetest.Get, Key: ".data", Mode: storetest.Fail})
		c := start(t, setup{from: s, Options: testcluster.Options{Nodes: 3}})
		c.Node(c.awaitPending("t", func(p *adminv1.PartitionRestore) bool { return p.GetError() != "" }).GetLeader()).Kill()
		heal()
		c.AwaitImage("an offline partition", func(img *metadata.Image) bool { return img.TopicByName("t").Partitions[0].Leader < 0 })
		check := func() *health.Status {
			status, err := health.CheckOver(c.Ctx, c.Net.Host("client"), c.Kafka, c.Kafka.SeedBrokers(), time.Second)
			c.Must(err)
			return status
		}
		if got := fmt.Sprint(check().Problems); !strings.Contains(got, "reads its records from the backup") || strings.Contains(got, "abandon those") {
			t.Errorf("the problems are %s", got)
		}
		_, err := kadm.NewClient(c.Kafka).ElectLeaders(c.Ctx, kadm.ElectLiveReplica, kadm.TopicsSet{"t": {0: {}}})
		c.Must(err)
		c.wantKeys("t", 0, keys...)
		if got := check().Unclean; len(got) > 0 {
			t.Errorf("the status reports a loss: %q", got)
		}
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

// lockedLog collects the log of a cluster.
type lockedLog struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *lockedLog) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *lockedLog) contains(text string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Contains(l.text.String(), text)
}

func TestAClusterRestoreWarnsAboutPartialPointsUpToItsTime(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		backups := newStore("backups")
		source := start(t, setup{store: backups, Options: testcluster.Options{Nodes: 3}})
		source.CreateTopic("offline", 1, 1)
		source.CreateTopic("online", 1, 3)
		complete := source.backUp()
		source.set("backup.interval.ms", "1000")
		source.Node(source.Image().TopicByName("offline").Partitions[0].Leader).Kill()
		source.AwaitImage("an offline partition", func(img *metadata.Image) bool { return img.TopicByName("offline").Partitions[0].Leader < 0 })
		partial := source.backUp()
		source.Kill()
		for millis, want := range map[int64]bool{complete.GetTime(): false, partial.GetTime(): true} {
			log := &lockedLog{}
			s := withProperties(setup{from: backups}, "restore.point", time.UnixMilli(millis).UTC().Format(time.RFC3339))
			s.Logger = slog.New(slog.NewTextHandler(log, nil))
			start(t, s).Kill()
			if got := log.contains("skipped newer partial restore points"); got != want {
				t.Errorf("with %v, the warning is %t", s.Properties, got)
			}
		}
	})
}
