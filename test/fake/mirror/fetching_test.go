package mirror_test

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/client/mirrors"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// Kafka sends both responses in normal operation. An error would also suspend the copying of group offsets.
func TestThrottledResponsesAndOutdatedWatermarksAreNoErrors(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startScripted(t, 1, 13)
		log := src.create("t", batch(0, 5, "a"))
		dst.mirrorAll()
		dst.awaitLog("t", 0, log.batches...)
		for what, change := range map[string]func(){
			"a quota":               func() { src.throttles = true },
			"an outdated watermark": func() { log.garble = func(r *kmsg.FetchResponseTopicPartition) { r.HighWatermark-- } },
		} {
			src.restart(func() { change(); log.batches = append(log.batches, batch(log.end(), 5, "more")) })
			dst.awaitLog("t", 0, log.batches...)
			for range 100 {
				if got := dst.describe().GetTopics()[0].GetPartitions()[0].GetStatus().GetError(); got != "" {
					t.Fatalf("with %s: %s", what, got)
				}
				time.Sleep(40 * time.Millisecond)
			}
			src.edit(func() { src.throttles, log.garble = false, nil })
		}
	})
}

func TestVerificationsReadAThrottlingOrRedirectingSource(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startScripted(t, 1, 13)
		log := src.create("t", batch(0, 5, "a"))
		dst.mirrorAll()
		dst.awaitLog("t", 0, log.batches...)
		dst.change(clusterv1.ChangeMirror_ACTION_PAUSE)
		time.Sleep(time.Second)
		patient := dst.Client("verifier", kgo.RequestTimeoutOverhead(time.Minute))
		defer patient.Close()
		for _, throttles := range []bool{true, false} {
			src.edit(func() { src.fetches, src.throttles, src.redirects = 1, throttles, !throttles })
			resp, err := mirrors.Read(dst.Ctx, patient, &adminv1.ReadSourceRequest{Mirror: mirrorName, Topic: "t"})
			if err != nil || !bytes.Equal(resp.GetBatches(), log.batches[0]) {
				t.Errorf("throttled %t: got %v and the error %v, want the source's batch", throttles, resp, err)
			}
		}
	})
}

func TestAReadOutlastsAThrottleTimeAboveItsTimeout(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startScripted(t, 1, 13)
		log := src.create("t", batch(0, 5, "a"))
		dst.mirrorAll()
		dst.awaitLog("t", 0, log.batches...)
		dst.change(clusterv1.ChangeMirror_ACTION_PAUSE)
		time.Sleep(time.Second)
		src.edit(func() { src.fetches, src.throttles = 1, true })
		attempts := 0
		resp, err := mirrors.WaitOutQuota(dst.Ctx, 900*time.Millisecond, func(ctx context.Context) (*adminv1.ReadSourceResponse, error) {
			attempts++
			return mirrors.Read(ctx, dst.Kafka, &adminv1.ReadSourceRequest{Mirror: mirrorName, Topic: "t"})
		})
		if err != nil || attempts < 2 || !bytes.Equal(resp.GetBatches(), log.batches[0]) {
			t.Errorf("got %v and the error %v after %d attempts, want the source's batch after several", resp, err, attempts)
		}
	})
}

func TestFetchesGrowForOneBusyPartition(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startScripted(t, 1, 13)
		for _, idle := range []string{"a", "b", "c"} {
			src.create(idle, batch(0, 5, "x"))
		}
		busy := src.create("busy")
		dst.mirrorAll()
		time.Sleep(10 * time.Second)
		src.edit(func() {
			for offset := range int64(100) {
				busy.batches = append(busy.batches, batch(offset, 5, strings.Repeat("x", 30_000)))
			}
			src.fetches = 0
		})
		dst.awaitLog("busy", 0, busy.batches...)
		src.edit(func() {
			if src.fetches > 15 {
				t.Errorf("3 MB took %d fetches", src.fetches)
			}
		})
	})
}

func TestALargeBatchCrossesASlowLink(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startScripted(t, 1, 13)
		log := src.create("t", batch(0, 5, strings.Repeat("x", 200_000)))
		src.edit(func() { src.slow = true })
		dst.mirrorAll()
		dst.awaitLog("t", 0, log.batches...)
		src.edit(func() { src.slow = false })
		time.Sleep(2 * time.Second)
	})
}

// The log of a mirroring leader has only the source's leader epochs, and none if it is empty.
func TestClientsSeeTheSourcesEpochs(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startScripted(t, 1, 13)
		log := src.create("t", batch(0, 5, "a", "b"))
		src.create("empty").start = 70
		dst.mirrorAll()
		dst.awaitLog("t", 0, log.batches...)
		dst.awaitLog("empty", 70)
		if ends, err := dst.Admin.ListEndOffsets(dst.Ctx, "t"); err != nil || ends["t"][0].LeaderEpoch != 5 {
			t.Errorf("the latest offset must not have a later epoch than the next records: %v, %v", ends, err)
		}
		ends, err := dst.Admin.OffsetForLeaderEpoch(dst.Ctx, kadm.OffsetForLeaderEpochRequest{"empty": {0: 5}})
		if end := ends["empty"][0]; err != nil || end.Err != nil || end.LeaderEpoch != 5 || end.EndOffset != 70 {
			t.Errorf("a consumer at the log end cannot validate its position: %+v, %v", end, err)
		}
	})
}

// Each truncation rewrites the recovery points of all logs.
func TestLogsAreMovedAndTruncatedTogether(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		const partitions = 30
		src, dst := startPair(t, testcluster.Options{}, testcluster.Options{})
		src.CreateTopic("t", partitions, -1)
		var starts kadm.Offsets
		for i := range int32(partitions) {
			src.Produce("t", i, "deleted")
			starts.AddOffset("t", i, 1, -1)
		}
		_, err := src.Admin.DeleteRecords(src.Ctx, starts)
		testcluster.Must(t, err)
		countRewrites := func(what string, c *cluster, do func()) {
			rewrites := c.Nodes[0].Disk().Inject(vfstest.Rule{Ops: vfstest.OpRename, Path: "recovery-point*"})
			if do(); rewrites.Fired() == 0 || rewrites.Fired() >= partitions {
				t.Errorf("%s has rewritten the recovery points %d times", what, rewrites.Fired())
			}
		}
		countRewrites("the first copy", dst, func() {
			dst.mirrorAll()
			awaitCopied(src, dst, "t")
		})
		dst.change(clusterv1.ChangeMirror_ACTION_FAILOVER)
		dst.awaitWritable("t")
		countRewrites("the failback", src, func() {
			_, err = src.reverse(true)
			testcluster.Must(t, err)
			time.Sleep(time.Second)
			awaitCopied(dst, src, "t")
		})
	})
}

func TestFetchesReserveMemory(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startScripted(t, 1, 13)
		src.create("t", batch(0, 5, "a"))
		awaitReservation := func(want bool) {
			wait.For(t, fmt.Sprint("a reservation: ", want), func() error {
				families, err := dst.Node(1).Series().Gather()
				for _, f := range families {
					if used := f.GetMetric()[0].GetGauge().GetValue(); f.GetName() == "chronik_client_memory_bytes" && (used >= 64<<10) == want {
						return nil
					}
				}
				return cmp.Or(err, errors.New("the account does not show it"))
			})
		}
		dst.mirrorAll()
		time.Sleep(10 * time.Second)
		awaitReservation(true)
		dst.change(clusterv1.ChangeMirror_ACTION_PAUSE)
		awaitReservation(false)
	})
}

// A ZooKeeper cluster with an old inter.broker.protocol.version has no topic IDs, whatever its version of Fetch.
func TestASourceWithoutTopicIDs(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startScripted(t, 1, 13)
		logs := map[string]*scriptedLog{}
		for _, topic := range []string{"kept", "recreated"} {
			log := src.create(topic, batch(0, 5, topic))
			src.edit(func() { logs[topic], log.id = log, [16]byte{} })
		}
		dst.mirrorAll()
		copied := logs["recreated"].batches
		dst.awaitLog("recreated", 0, copied...)
		src.edit(func() {
			logs["recreated"].epoch, logs["recreated"].batches = 0, []record.Batch{batch(0, 0, "x"), batch(1, 0, "y")}
			logs["kept"].batches = append(logs["kept"].batches, batch(1, 5, "more"))
		})
		wantText(t, dst.awaitState("recreated", clusterv1.MirrorState_MIRROR_STATE_STOPPED), "recreated the topic")
		dst.awaitLog("recreated", 0, copied...)
		dst.awaitLog("kept", 0, logs["kept"].batches...)
	})
}
