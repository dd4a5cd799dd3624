package mirror_test

import (
	"bytes"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/client/mirrors"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// startGroupDrill mirrors the topics "t" and "quiet", which have three records each.
func startGroupDrill(t *testing.T) (src, dst *cluster) {
	t.Helper()
	src, dst = startPair(t, testcluster.Options{}, testcluster.Options{})
	for _, topic := range []string{"t", "quiet"} {
		src.CreateTopic(topic, 1, -1)
		src.Produce(topic, 0, "a", "b", "c")
	}
	dst.mirrorAll()
	awaitCopied(src, dst, "t")
	awaitCopied(src, dst, "quiet")
	return src, dst
}

// awaitOffsetCopy waits for a complete copy of the offsets. The next step thus also has a later time than earlier commits.
func awaitOffsetCopy(src, dst *cluster) {
	src.T.Helper()
	for offset := range int64(2) {
		src.commitOffset("clock", "t", offset)
		dst.awaitOffset("clock", "t", offset)
	}
}

// decisions has the groups that an undo names, separated by spaces.
type decisions struct{ keep, revert string }

func (c *cluster) undoWith(d decisions, topics ...string) (*adminv1.ReverseMirrorResponse, error) {
	return mirrors.Undo(c.Ctx, c.Kafka, &adminv1.UndoCutoverRequest{
		Mirror: mirrorName, Topics: topics, Accept: true, KeepGroups: bytes.Fields([]byte(d.keep)), RevertGroups: bytes.Fields([]byte(d.revert)),
	})
}

func (c *cluster) wantUndecided(groups string, topics ...string) {
	c.T.Helper()
	plan, err := c.undo(false, topics...)
	c.Must(err)
	if got := string(bytes.Join(plan.GetUndecidedGroups(), []byte(" "))); got != groups {
		c.T.Fatalf("the undecided groups are %q, want %q", got, groups)
	}
}

func endDrill(src, dst *cluster, d decisions) {
	dst.T.Helper()
	_, err := dst.undoWith(d)
	dst.Must(err)
	awaitOffsetCopy(src, dst)
}

func TestAGroupOfTheStandbyKeepsAPartitionThatItFirstCommitsInADrill(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startGroupDrill(t)
		dst.commitOffset("native", "t", 3)
		awaitOffsetCopy(src, dst)
		dst.failOver("t", "quiet")
		dst.Produce("quiet", 0, "drill")
		dst.commitOffset("native", "quiet", 4)
		endDrill(src, dst, decisions{keep: "native"})
		dst.awaitOffset("native", "quiet", 3)
	})
}

func TestAnUndoDoesNotReportAGroupOfTheStandbyAsDeleted(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startGroupDrill(t)
		dst.commitOffset("native", "t", 3)
		awaitOffsetCopy(src, dst)
		dst.failOver("t", "quiet")
		endDrill(src, dst, decisions{keep: "native"})
		_, err := src.Admin.DeleteGroup(src.Ctx, "clock")
		src.Must(err)
		dst.awaitSyncNote("DELETED clock", true)
		dst.awaitSyncNote("DELETED native", false)
	})
}

func TestAMovedGroupKeepsItsProgressAcrossDrills(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startGroupDrill(t)
		src.commitOffset("moved", "t", 1)
		dst.awaitOffset("moved", "t", 1)
		dst.commitOffset("moved", "t", 3)
		awaitOffsetCopy(src, dst)
		for range 2 {
			dst.failOver("t", "quiet")
			dst.ProduceWith(dst.NewClient(), "t", 0, "drill")
			dst.commitOffset("moved", "t", 4)
			dst.wantUndecided("moved")
			endDrill(src, dst, decisions{keep: "moved"})
			dst.awaitOffset("moved", "t", 3)
			dst.awaitSyncNote("GROUP_SKIPPED moved", true)
		}

		src.Produce("t", 0, "d")
		src.commitOffset("moved", "t", 4)
		awaitOffsetCopy(src, dst)
		dst.awaitOffset("moved", "t", 3)
	})
}

func TestAnUndoRevertsAnInputThatWasFailedOverLater(t *testing.T) {
	for name, steps := range map[string][][]string{
		"together": {{"t", "quiet"}}, "input first": {{"t"}, {"quiet"}}, "output first": {{"quiet"}, {"t"}},
	} {
		t.Run(name, func(t *testing.T) {
			testcluster.RunLong(t, func(t *testing.T) {
				src, dst := startGroupDrill(t)
				src.commitOffset("app", "t", 1)
				dst.awaitOffset("app", "t", 1)
				dst.change(clusterv1.ChangeMirror_ACTION_FAILOVER, "quiet")
				dst.awaitWritable("quiet")
				dst.commitOffset("app", "t", 3)
				awaitOffsetCopy(src, dst)
				dst.failOver("t")
				dst.wantUndecided("")
				for _, topics := range steps {
					_, err := dst.undoWith(decisions{revert: "app"}, topics...)
					dst.Must(err)
				}
				dst.awaitOffset("app", "t", 1)
			})
		})
	}
}

func TestAnUndoRequiresADecisionOnGroupsWithEarlierCommits(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startGroupDrill(t)
		for _, group := range []string{"early", "moved"} {
			src.commitOffset(group, "t", 1)
			dst.awaitOffset(group, "t", 1)
			dst.commitOffset(group, "t", 3)
		}
		awaitOffsetCopy(src, dst)
		dst.failOver("t", "quiet")
		dst.change(clusterv1.ChangeMirror_ACTION_PAUSE) // so that the mirror replaces no offset
		for want, d := range map[string]decisions{
			`"moved" may not belong`: {revert: "early"},
			`"early" is in both`:     {keep: "early moved", revert: "early"},
			`"typo" does not exist`:  {keep: "moved typo", revert: "early"},
		} {
			_, err := dst.undoWith(d)
			wantText(t, err, want)
		}
		dst.wantUndecided("early moved")
		plan, err := dst.undoWith(decisions{keep: "moved", revert: "early"})
		dst.Must(err)
		dst.awaitOffset("early", "t", 1)
		dst.awaitOffset("moved", "t", 3)
		wantText(t, mirrors.Texts(plan.GetRevertedGroups()), `^\[early\]$`)
		wantText(t, mirrors.Texts(plan.GetKeptGroups()), `^\[moved\]$`)
	})
}

func TestAMovedGroupContinuesItsReplayAfterADrill(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startGroupDrill(t)
		src.commitOffset("moved", "t", 3)
		dst.awaitOffset("moved", "t", 3)
		dst.commitOffset("moved", "t", 1)
		awaitOffsetCopy(src, dst)
		dst.failOver("t", "quiet")
		endDrill(src, dst, decisions{keep: "moved"})
		dst.awaitOffset("moved", "t", 1)
	})
}

func TestAnIdleMovedGroupDoesNotBlockAPromotionAfterADrill(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startGroupDrill(t)
		src.commitOffset("moved", "t", 1)
		dst.awaitOffset("moved", "t", 1)
		dst.commitOffset("moved", "t", 1)
		awaitOffsetCopy(src, dst)
		dst.failOver("t", "quiet")
		dst.change(clusterv1.ChangeMirror_ACTION_PAUSE) // so that the member joins before the next copy
		_, err := dst.undoWith(decisions{keep: "moved"})
		dst.Must(err)
		dst.joinGroup("moved", "t")
		dst.change(clusterv1.ChangeMirror_ACTION_RESUME)
		awaitOffsetCopy(src, dst)
		dst.change(clusterv1.ChangeMirror_ACTION_PROMOTE)
		dst.awaitWritable("t")
	})
}

func TestANewControllerNamesAGroupWhoseOffsetsWereNeverCopied(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startGroupDrill(t)
		dst.commitOffset("young", "t", 3)
		src.commitOffset("young", "t", 1)
		dst.awaitSyncNote("GROUP_SKIPPED young", true)
		src.Must(src.Stop())
		dst.Must(dst.Stop())
		dst.StartAll()
		dst.awaitSyncNote("GROUP_SKIPPED young", true)
	})
}

func TestGroupsReceiveRevivedTransactionsAfterTheMirrorWasDeleted(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startGroupDrill(t)
		open := src.beginTransaction("txn", "t", "revived")
		awaitCopied(src, dst, "t")
		dst.failOver("t", "quiet")
		dst.Must(mirrors.Delete(dst.Ctx, dst.Kafka, mirrorName))
		dst.AwaitImage("the deletion", func(img *metadata.Image) bool { return img.Mirror(mirrorName) == nil })
		dst.commitOffset("native", "t", 5)
		src.Must(open.EndTransaction(src.Ctx, kgo.TryCommit))
		dst.mirrorAll()
		endDrill(src, dst, decisions{keep: "native"})
		dst.awaitOffset("native", "t", 3)
	})
}

func TestAFailbackReplacesAnOffsetThatAnUndoHasKept(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startGroupDrill(t)
		dst.commitOffset("app", "t", 3)
		awaitOffsetCopy(src, dst)
		dst.failOver("t", "quiet")
		endDrill(src, dst, decisions{keep: "app"})

		dst.failOver("t", "quiet")
		failback := &adminv1.ReverseMirrorRequest{Mirror: everything(), Accept: true}
		_, err := mirrors.Reverse(src.Ctx, src.Kafka, failback)
		src.Must(err)
		src.awaitOffset("app", "t", 3)
		src.failOver("t")
		src.commitOffset("app", "t", 1)
		_, err = mirrors.Reverse(dst.Ctx, dst.Kafka, failback)
		dst.Must(err)
		dst.awaitOffset("app", "t", 1)
	})
}

func TestAFailbackDoesNotReviveAnOffsetBeyondTheFailoverPoint(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startGroupDrill(t)
		dst.commitOffset("idle", "t", 5) // as if the copy had been cut or emptied since
		awaitOffsetCopy(src, dst)
		dst.failOver("t", "quiet")
		dst.Produce("t", 0, "d", "e", "f")
		dst.commitOffset("busy", "t", 5)
		dst.awaitOffset("idle", "t", 3)

		failback := &adminv1.ReverseMirrorRequest{Mirror: everything(), Accept: true}
		failback.Mirror.ExcludeGroups = []string{"idle", "busy"}
		_, err := mirrors.Reverse(src.Ctx, src.Kafka, failback)
		src.Must(err)
		awaitCopied(dst, src, "t")
		src.failOver("t")
		_, err = mirrors.Reverse(dst.Ctx, dst.Kafka, &adminv1.ReverseMirrorRequest{Mirror: everything(), Accept: true})
		dst.Must(err)
		awaitCopied(src, dst, "t")
		dst.awaitOffset("idle", "t", 3)
		dst.awaitOffset("busy", "t", 5)
	})
}

func TestAMovedGroupKeepsAPartitionThatItFirstCommitsInADrill(t *testing.T) {
	for _, drilled := range []string{"wide", "quiet"} {
		t.Run(drilled, func(t *testing.T) {
			testcluster.RunLong(t, func(t *testing.T) {
				src, dst := startGroupDrill(t)
				src.CreateTopic("wide", 2, -1)
				src.Produce("wide", 0, "a", "b", "c")
				for _, group := range []string{"early", "moved"} {
					src.commitOffset(group, "wide", 1)
					dst.awaitOffset(group, "wide", 1)
					dst.commitSecond(group)
				}
				awaitOffsetCopy(src, dst)
				dst.change(clusterv1.ChangeMirror_ACTION_FAILOVER, drilled)
				dst.awaitWritable(drilled)
				dst.commitOffset("early", "wide", 3)
				dst.commitOffset("moved", "wide", 3)
				dst.wantUndecided("early moved")
				endDrill(src, dst, decisions{keep: "moved", revert: "early"})
				dst.awaitOffset("early", "wide", 1)
				dst.awaitOffset("moved", "wide", 3)
			})
		})
	}
}

func TestAnUndoIgnoresAnIdleGroupInAnotherTopic(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startGroupDrill(t)
		for _, group := range []string{"app", "idle"} {
			src.commitOffset(group, "t", 1)
			dst.awaitOffset(group, "t", 1)
			dst.commitOffset(group, "t", 2)
		}
		awaitOffsetCopy(src, dst)
		dst.change(clusterv1.ChangeMirror_ACTION_FAILOVER, "quiet")
		dst.awaitWritable("quiet")
		dst.commitOffset("app", "t", 3)
		dst.wantUndecided("app")
		endDrill(src, dst, decisions{keep: "app"})
		dst.awaitOffset("idle", "t", 2)
	})
}

// commitSecond commits partition 1 of the topic "wide".
func (c *cluster) commitSecond(group string) {
	c.T.Helper()
	c.Must(c.Admin.CommitAllOffsets(c.Ctx, group, kadm.Offsets{"wide": {1: {Topic: "wide", Partition: 1}}}))
}

func TestAnUndoDeletesTheDrillsOffsetInAQuietInput(t *testing.T) {
	for name, later := range map[string]bool{"still a copy": false, "failed over later": true} {
		t.Run(name, func(t *testing.T) {
			testcluster.RunLong(t, func(t *testing.T) {
				src, dst := startGroupDrill(t)
				src.CreateTopic("wide", 2, -1)
				src.Produce("wide", 0, "a", "b", "c")
				src.commitSecond("app")
				awaitCopied(src, dst, "wide")
				awaitOffsetCopy(src, dst)
				dst.change(clusterv1.ChangeMirror_ACTION_FAILOVER, "quiet")
				dst.awaitWritable("quiet")
				for _, group := range []string{"app", "young", "native"} {
					dst.commitOffset(group, "wide", 3)
				}
				if later {
					awaitOffsetCopy(src, dst)
					dst.failOver("t", "wide")
				}
				if !later {
					dst.wantUndecided("app native young")
				}
				endDrill(src, dst, decisions{keep: "native", revert: "app young"})
				dst.awaitOffset("app", "wide", -1)
				dst.awaitOffset("young", "wide", -1)
				dst.awaitOffset("native", "wide", 3)
			})
		})
	}
}

func TestAGroupHasMovedIfItCommitsWhereTheSourceHasNoOffset(t *testing.T) {
	for name, paused := range map[string]bool{"copying": false, "paused": true} {
		t.Run(name, func(t *testing.T) {
			testcluster.RunLong(t, func(t *testing.T) {
				src, dst := startGroupDrill(t)
				src.CreateTopic("wide", 2, -1)
				src.commitOffset("app", "wide", 0)
				dst.awaitOffset("app", "wide", 0)
				if paused {
					dst.change(clusterv1.ChangeMirror_ACTION_PAUSE)
				}
				dst.commitSecond("native")
				dst.commitSecond("app")
				dst.awaitSyncNote("GROUP_SKIPPED app", true)
				dst.awaitSyncNote("GROUP_SKIPPED native", false)
			})
		})
	}
}

func TestTheUndoOfAPromotionNamesTheGroupsThatKeepTheirProgress(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startGroupDrill(t)
		src.CreateTopic("jobs", 1, -1)
		src.setOffsetReset("workers", "earliest")
		src.Produce("jobs", 0, "a")
		src.work(0)
		src.Produce("jobs", 0, "b")
		dst.awaitShareStart(1)
		dst.commitOffset("idle", "t", 1)
		dst.change(clusterv1.ChangeMirror_ACTION_PROMOTE, "quiet")
		dst.awaitWritable("quiet")
		wantKept := func(pattern string) {
			t.Helper()
			plan, err := dst.undo(false, "quiet")
			dst.Must(err)
			wantText(t, mirrors.Texts(plan.GetKeptGroups()), pattern)
		}
		wantKept(`^\[\]$`)
		dst.commitOffset("app", "t", 3)
		dst.work(1)
		wantKept(`^\[workers\]$`)
		dst.wantUndecided("app", "quiet")
		_, err := dst.undoWith(decisions{revert: "app workers"}, "quiet")
		wantText(t, err, `"workers" is a share group`)
	})
}

func TestAnUndoOfSomeTopicsRecognizesAGroupOfTheStandby(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startGroupDrill(t)
		dst.commitOffset("native", "t", 3)
		awaitOffsetCopy(src, dst)
		dst.failOver("t", "quiet")
		for _, group := range []string{"native", "drill"} {
			dst.commitOffset(group, "t", 3)
			dst.commitOffset(group, "quiet", 2)
		}
		dst.wantUndecided("drill native", "quiet")
		_, err := dst.undoWith(decisions{keep: "native", revert: "drill"}, "quiet")
		dst.Must(err)
		dst.awaitOffset("drill", "quiet", -1)
		dst.awaitOffset("native", "quiet", 2)
	})
}

func TestAnUndoDoesNotGuessFromAGroupsOtherTopics(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startGroupDrill(t)
		src.CreateTopic("promoted", 1, -1)
		src.commitOffset("in-steps", "t", 1)
		dst.CreateTopic("local", 1, -1)
		awaitCopied(src, dst, "promoted")
		dst.change(clusterv1.ChangeMirror_ACTION_PROMOTE, "promoted")
		dst.awaitWritable("promoted")
		earlier := map[string]string{"in-steps": "t", "migrated": "promoted", "native": "local"}
		for group, topic := range earlier {
			dst.commitOffset(group, topic, 0)
		}
		awaitOffsetCopy(src, dst)
		dst.change(clusterv1.ChangeMirror_ACTION_FAILOVER, "quiet")
		dst.awaitWritable("quiet")
		for group := range earlier {
			dst.commitOffset(group, "quiet", 2)
		}
		dst.wantUndecided("in-steps migrated native")
	})
}

func TestAnUndoInStepsDoesNotRevertAGroupThatItHasKept(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startGroupDrill(t)
		src.commitOffset("app", "t", 1)
		dst.awaitOffset("app", "t", 1)
		dst.failOver("t", "quiet")
		dst.commitOffset("app", "t", 2)
		dst.commitOffset("app", "quiet", 2)
		_, err := dst.undoWith(decisions{keep: "app"}, "t")
		dst.Must(err)
		dst.wantUndecided("app")
	})
}

func TestAnUndoAppliesToCommitsWhileTheMirrorWasDeleted(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startGroupDrill(t)
		src.CreateTopic("jobs", 1, -1)
		src.setOffsetReset("workers", "earliest")
		src.Produce("jobs", 0, "a")
		src.work(0)
		src.Produce("jobs", 0, "b")
		dst.awaitShareStart(1)
		src.commitOffset("app", "t", 1)
		src.commitOffset("moved", "quiet", 1)
		dst.change(clusterv1.ChangeMirror_ACTION_PROMOTE, "quiet")
		dst.awaitWritable("quiet")
		awaitOffsetCopy(src, dst)
		dst.failOver("t", "jobs")
		dst.Must(mirrors.Delete(dst.Ctx, dst.Kafka, mirrorName))
		dst.AwaitImage("the deletion", func(img *metadata.Image) bool { return img.Mirror(mirrorName) == nil })
		dst.commitOffset("app", "t", 3)
		dst.commitOffset("moved", "quiet", 3)
		dst.work(1)
		dst.mirrorAll()
		plan, err := dst.undoWith(decisions{keep: "moved"}, "t", "quiet", "jobs")
		dst.Must(err)
		wantText(t, mirrors.Texts(plan.GetRevertedGroups()), `^\[app workers\]$`)
		dst.awaitSyncNote("GROUP_SKIPPED moved", true)
		dst.awaitOffset("moved", "quiet", 3)
	})
}
