package mirror_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// corrupt overwrites a byte in the value of the only record of a topic's second batch, and has the node notice that.
func (c *cluster) corrupt(topic string, batches []record.Batch) {
	c.T.Helper()
	f, err := c.Node(1).Files().OpenReadWrite(fmt.Sprintf("/data/%s-0/%020d.log", topic, 0))
	c.Must(err)
	_, err = f.WriteAt([]byte("!"), int64(len(batches[0])+len(batches[1])-2))
	c.Must(errors.Join(err, f.Datasync(), f.Close()))
	c.Node(1).Node().Replicas().Directories().Log(topic, 0).Suspect(batches[1].BaseOffset())
}

func TestACorruptCopyIsRepairedFromItsSource(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startScripted(t, 1, 13)
		logs := map[string]*scriptedLog{
			"plain":     src.create("plain", batch(0, 4, "a"), batch(1, 5, "b"), batch(2, 5, "c")),
			"compacted": src.create("compacted", batch(0, 4, "a"), batch(3, 4, "b"), batch(9, 5, "c")),
			"cut-over":  src.create("cut-over", batch(0, 5, "a"), batch(1, 5, "b"), batch(2, 5, "c")),
		}
		logs["compacted"].configs["cleanup.policy"] = "compact"
		dst.mirrorAll()
		for topic, log := range logs {
			dst.awaitLog(topic, 0, log.batches...)
		}
		dst.change(clusterv1.ChangeMirror_ACTION_FAILOVER, "cut-over")
		dst.awaitWritable("cut-over")
		dst.change(clusterv1.ChangeMirror_ACTION_PAUSE)
		time.Sleep(time.Minute) // the records leave the caches
		for topic, log := range logs {
			dst.corrupt(topic, log.batches)
		}
		wantCorrupt := func(want string) {
			t.Helper()
			time.Sleep(time.Minute)
			var corrupt []string
			for _, topic := range []string{"compacted", "cut-over", "plain"} {
				if dst.Node(1).Node().Replicas().Directories().Log(topic, 0).NeedsRepair() {
					corrupt = append(corrupt, topic)
				}
			}
			wantText(t, strings.Join(corrupt, " "), want)
		}
		wantCorrupt("^compacted cut-over plain$")

		dst.change(clusterv1.ChangeMirror_ACTION_RESUME)
		wantCorrupt("^cut-over$")
		dst.awaitLog("plain", 0, logs["plain"].batches...)
		dst.awaitLog("compacted", 0, logs["compacted"].batches...)
	})
}
