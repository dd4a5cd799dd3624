package mirror_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/client/mirrors"
	"github.com/chronik-stream/chronik/internal/client/mirrors/verify"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore/storetest"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

func TestAPreviewShowsTheLocalRetentionThatFollowsAShorterRetention(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		a, b := startPair(t, withTiering(storetest.NewMem(), 1, 0), testcluster.Options{})
		a.CreateTopic("t", 1, -1, "remote.storage.enable=true", "local.retention.ms=7200000", "remote.copy.lag.ms=5400000")
		a.Produce("t", 0, "a")
		b.mirrorAll()
		awaitSameOffsets(a, b, "t")
		b.change(clusterv1.ChangeMirror_ACTION_FAILOVER)
		b.awaitWritable("t")
		b.setTopic("t", "retention.ms", "3600000")
		plan, err := a.reverse(false)
		a.Must(err)
		changes := plan.GetTopics()[0].GetConfigChanges()
		wantText(t, changes, "local.retention.ms changes from 7200000 to -2")
		wantText(t, changes, "remote.copy.lag.ms changes from 5400000 to -1")

		_, err = a.reverse(true)
		a.Must(err)
		a.AwaitImage("the shown values", func(img *metadata.Image) bool {
			configs := img.TopicByName("t").Configs
			return configs["local.retention.ms"] == "-2" && configs["remote.copy.lag.ms"] == "-1"
		})
	})
}

func TestVerifyNamesTheSideThatHasLostAnObject(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		store := storetest.NewMem()
		src, dst := startPair(t, testcluster.Options{}, withTiering(store, 1, 0))
		src.CreateTopic("t", 1, -1)
		src.Produce("t", 0, "lost")
		dst.mirrorAll()
		awaitSameOffsets(src, dst, "t")
		dst.setTopic("t", "remote.storage.enable", "true")
		dst.setTopic("t", "local.retention.bytes", "0")
		dst.awaitEvicted("t", 1)
		for info, err := range store.List(dst.Ctx, "") {
			dst.Must(err)
			if strings.HasSuffix(info.Key, ".data") {
				dst.Must(store.Delete(dst.Ctx, info.Key))
			}
		}
		_, err := verify.Run(dst.Ctx, dst.Kafka, mirrors.Of(dst.describe()), verify.Options{Timeout: 10 * time.Second, Progress: func(*verify.Report) {}})
		if read, ok := errors.AsType[*verify.ReadError](err); !ok || read.AtSource {
			t.Fatalf("got %v, want a failed read of the copy", err)
		}
	})
}
