package mirror_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/client/mirrors"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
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

func endDrill(src, dst *cluster) {
	dst.T.Helper()
	_, err := dst.undo(true)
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
		endDrill(src, dst)
		dst.awaitOffset("native", "quiet", 3)
	})
}

func TestAnUndoDoesNotReportAGroupOfTheStandbyAsDeleted(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startGroupDrill(t)
		dst.commitOffset("native", "t", 3)
		awaitOffsetCopy(src, dst)
		dst.failOver("t", "quiet")
		endDrill(src, dst)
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
			endDrill(src, dst)
			dst.awaitOffset("moved", "t", 3)
			dst.awaitSyncNote("GROUP_SKIPPED moved", true)
		}

		// A group that continues at the source has not moved: an instance of the drill has started early.
		src.Produce("t", 0, "d")
		src.commitOffset("moved", "t", 4)
		dst.awaitOffset("moved", "t", 4)
		dst.awaitSyncNote("GROUP_SKIPPED moved", false)
	})
}

func TestAnUndoRevertsAnInputThatWasFailedOverLater(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startGroupDrill(t)
		src.commitOffset("app", "t", 1)
		dst.awaitOffset("app", "t", 1)
		dst.change(clusterv1.ChangeMirror_ACTION_FAILOVER, "quiet")
		dst.awaitWritable("quiet")
		dst.commitOffset("app", "t", 3)
		awaitOffsetCopy(src, dst)
		dst.failOver("t")
		endDrill(src, dst)
		dst.awaitOffset("app", "t", 1)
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
		endDrill(src, dst)
		dst.awaitOffset("native", "t", 3)
	})
}
