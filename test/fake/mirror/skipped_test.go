package mirror_test

import (
	"slices"
	"testing"

	"github.com/chronik-stream/chronik/internal/client/mirrors"
	"github.com/chronik-stream/chronik/internal/client/mirrors/losses"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

func TestAFailbackShowsWhatTheDeletionOfASkippedTopicChanges(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		a, b := startPair(t, withRegistry(), withRegistry())
		a.CreateTopic("t", 1, -1)
		a.Produce("t", 0, "copied")
		a.setTopic("t", "backup.exclude", "true")
		a.registerSchema("t-value", "first")
		b.mirrorAll()
		awaitCopied(a, b, "t")
		b.awaitSchema("/subjects/t-value/versions/1", "first")
		b.failOver("t")
		a.commitOffset("idle", "t", 0)
		a.setTopic("t", "retention.ms", "-1")
		a.registerSchema("t-value", "lost")
		_, err := a.Admin.UpdatePartitions(a.Ctx, 2, "t")
		a.Must(err)

		plan, err := a.reverse(false)
		a.Must(err)
		if len(plan.GetTopics()) > 0 || len(plan.GetStranded()) != 1 || len(plan.GetLeftoverGroups()) > 0 {
			t.Fatalf("the plan is %v", plan)
		}
		skipped := plan.GetStranded()[0]
		if got := mirrors.Texts(skipped.GetUnrestoredGroups()); !slices.Equal(got, []string{"idle"}) {
			t.Errorf("the deletion loses the offsets of %q, want idle", got)
		}
		wantText(t, skipped.GetRecreationChanges(), `^\[backup.exclude changes from true to false retention.ms changes from -1 to \d+ the number of partitions changes from 2 to 1\]$`)
		wantText(t, mirrors.Texts(plan.GetSchemaChanges()), `once the skipped topics are copied: .*t-value`)
	})
}

func TestAnUndoShowsTheRecordsOfTheTopicsThatItSkips(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		a, b := startPair(t, testcluster.Options{}, testcluster.Options{})
		topics := []string{"deleted", "grown", "recreated"}
		for _, name := range topics {
			a.CreateTopic(name, 1, -1)
			a.Produce(name, 0, "copied")
		}
		b.mirrorAll()
		awaitCopied(a, b, topics...)
		b.failOver(topics...)
		_, err := b.Admin.UpdatePartitions(b.Ctx, 2, "grown")
		b.Must(err)
		b.Produce("grown", 0, "drill")
		b.Produce("grown", 1, "added")
		_, err = a.Admin.DeleteTopics(a.Ctx, "deleted", "recreated")
		a.Must(err)
		a.CreateTopic("recreated", 1, -1)

		plan, err := b.undo(false)
		b.Must(err)
		const want = "deleted-0 loses [copied] and revives 0\ngrown-0 loses [drill] and revives 0\n" +
			"grown-1 loses [added] and revives 0\nrecreated-0 loses [copied] and revives 0\n"
		if got := b.losses(plan, losses.Open); got != want || len(plan.GetSkipped()) != 3 {
			t.Errorf("the undo skips %v, and shows:\n%swant:\n%s", plan.GetSkipped(), got, want)
		}
		wantText(t, plan.GetSkipped()["deleted"], "delete it here too or grant that, and repeat the command")
		wantText(t, plan.GetStranded()[0].GetRecreationChanges(), `^\[\]$`)
	})
}

func TestAFailbackNamesTheGroupsOfAnExcludedInput(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		a, b := startGroupDrill(t)
		a.commitOffset("billing", "t", 1)
		b.awaitOffset("billing", "t", 1)
		b.failOver("t", "quiet")
		a.commitOffset("billing", "t", 2)
		a.Produce("quiet", 0, "result")

		for want, topics := range map[string][]string{`^\[billing\]$`: nil, `^\[\]$`: {"quiet", "t"}} {
			m := &clusterv1.Mirror{Name: mirrorName, ExcludeTopics: []string{"t"}}
			plan, err := mirrors.Reverse(a.Ctx, a.Kafka, &adminv1.ReverseMirrorRequest{Mirror: m, Topics: topics})
			a.Must(err)
			wantText(t, mirrors.Texts(plan.GetLeftoverGroups()), want)
		}
	})
}

func TestAFailbackThatSkipsAllTopicsNamesTheRevivedACLs(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		a, b, _ := startChain(t)
		b.failOver("orders")
		_, err := a.Admin.DeleteACLs(a.Ctx, readerOfOrders("revoked"))
		a.Must(err)
		_, err = a.Admin.UpdatePartitions(a.Ctx, 2, "orders")
		a.Must(err)

		plan, err := mirrors.Reverse(a.Ctx, a.Kafka, &adminv1.ReverseMirrorRequest{Mirror: withACLs(mirrorName)})
		a.Must(err)
		wantText(t, plan.GetSkipped(), "orders")
		wantText(t, mirrors.Descriptions(plan.GetDeletions()), `User:revoked.* the mirror revives it`)
	})
}

func TestAnUndoShowsAPromotedTopicThatItSkips(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		a, b := startPair(t, testcluster.Options{}, testcluster.Options{})
		a.CreateTopic("t", 1, -1)
		b.mirrorAll()
		awaitCopied(a, b, "t")
		b.change(clusterv1.ChangeMirror_ACTION_PROMOTE)
		b.awaitWritable("t")
		_, err := b.Admin.UpdatePartitions(b.Ctx, 2, "t")
		b.Must(err)
		b.Produce("t", 1, "moved")

		plan, err := b.undo(false, "t")
		b.Must(err)
		wantText(t, b.losses(plan, losses.Open), `t-1 loses \[moved\]`)
		_, err = b.undo(true, "t")
		wantText(t, err, "cannot be undone")
	})
}

func TestASecondFailbackForgetsTheCutoversOfTheTopicsThatItLeaves(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		a, b := startPair(t, withRegistry(), withRegistry())
		topics := []string{"deleted", "grown", "kept"}
		for _, name := range topics {
			a.CreateTopic(name, 1, -1)
		}
		a.registerSchema("com.R", "first")
		b.mirrorAll()
		b.awaitSchema("/subjects/com.R/versions/1", "first")
		reverse := func(from, to *cluster, topics ...string) {
			_, err := to.reverse(true)
			to.Must(err)
			awaitCopied(from, to, topics...)
			to.awaitTruncated(topics...) // empty logs are equal before their truncation ends
		}
		awaitCopied(a, b, topics...)
		b.failOver(topics...)
		reverse(b, a, topics...)
		a.change(clusterv1.ChangeMirror_ACTION_PROMOTE)
		a.awaitWritable(topics...)
		reverse(a, b, topics...)

		b.failOver(topics...)
		a.registerSchema("com.R", "lost")
		b.registerSchema("com.R", "outage")
		_, err := b.Admin.DeleteTopic(b.Ctx, "deleted")
		b.Must(err)
		_, err = a.Admin.UpdatePartitions(a.Ctx, 2, "grown")
		a.Must(err)
		plan, err := a.reverse(false)
		a.Must(err)
		wantText(t, plan.GetSuperseded(), `^\[deleted grown\]$`)
		wantText(t, mirrors.Texts(plan.GetSchemaChanges()), `^\[version 2 of subject "com.R"`)
		reverse(b, a, "kept")
		_, err = a.Admin.DeleteTopics(a.Ctx, "deleted", "grown")
		a.Must(err)
		awaitCopied(b, a, "grown")
		a.awaitSchema("/subjects/com.R/versions/latest", "outage")
	})
}

func TestTheCopyOfARecreatedTopicEndsTheDrillForTheSchemas(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		a, b := startPair(t, withRegistry(), withRegistry())
		a.CreateTopic("kept", 1, -1)
		a.CreateTopic("recreated", 1, -1)
		a.registerSchema("com.R", "first")
		b.mirrorAll()
		b.awaitSchema("/subjects/com.R/versions/1", "first")
		awaitCopied(a, b, "kept", "recreated")
		b.failOver("kept", "recreated")
		b.registerSchema("com.R", "drill")
		a.registerSchema("com.R", "production")
		_, err := a.Admin.DeleteTopic(a.Ctx, "recreated")
		a.Must(err)
		a.CreateTopic("recreated", 1, -1)

		_, err = b.undo(true)
		b.Must(err)
		_, err = b.Admin.DeleteTopic(b.Ctx, "recreated")
		b.Must(err)
		b.awaitSchema("/subjects/com.R/versions/latest", "production")
	})
}
