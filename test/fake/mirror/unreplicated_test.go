package mirror_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

func TestRecordsAboveTheSourcesHighWatermarkAreReported(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		a, b := startPair(t, testcluster.Options{Nodes: 3}, testcluster.Options{})
		a.CreateTopic("t", 1, 3, "min.insync.replicas=3")
		a.Produce("t", 0, "shared")
		b.mirrorAll()
		awaitCopied(a, b, "t")
		b.change(clusterv1.ChangeMirror_ACTION_PAUSE) // the verification must not depend on the mirror's notes
		a.CreateTopic("uncopied", 1, 3, "min.insync.replicas=3")
		a.Must(a.Node(3).Stop())
		for _, topic := range []string{"t", "uncopied"} {
			a.AwaitImage("the smaller ISR", func(img *metadata.Image) bool { return len(img.TopicByName(topic).Partitions[0].ISR) == 2 })
			a.ProduceWith(a.NewClient(kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite()), topic, 0, "late", "writes")
		}
		expectDifference := func(when string) {
			if got := fmt.Sprint(b.verify().Differences); !strings.Contains(got, "t-0: the source has 2 offsets above its high watermark") {
				t.Errorf("differences %s the failover: %s", when, got)
			}
		}
		expectDifference("before")

		b.change(clusterv1.ChangeMirror_ACTION_FAILOVER)
		b.awaitWritable("t")
		b.change(clusterv1.ChangeMirror_ACTION_RESUME)
		expectDifference("after")
		b.awaitSyncNote("LATE_WRITES t: the source has 2 offsets", true)
		b.awaitSyncNote("LATE_WRITES uncopied: the source has 2 offsets", true)
	})
}
