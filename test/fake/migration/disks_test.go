package migration

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/health"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

// addDisk gives node a another log directory of Kafka, on a separate disk without logs.
func (r *rig) addDisk() *vfstest.Mem {
	n := r.Node(r.a)
	n.Properties["log.dirs"] = testcluster.DataDir + "," + secondDir
	drive := n.NewDrive()
	drive.Mount(secondDir)
	r.Must(vfs.ReplaceFileDurable(drive.Files(), "/meta.properties", fmt.Appendf(nil, "version=1\nnode.id=%d\ncluster.id=%s\n", r.a, clusterID)))
	r.Must(vfs.ReplaceFileDurable(drive.Files(), "/.kafka_cleanshutdown", fmt.Appendf(nil, `{"version":0,"brokerEpoch":%d}`, brokerEpoch)))
	return drive.Files()
}

func TestACrowdedDiskKeepsItsLogsUntilTheImportIsFinished(t *testing.T) {
	run(t, combined, func(r *rig) {
		r.writeMetadata(1, slices.Concat(r.log, topic("orders", inSync(r.a))), r.Nodes...)
		r.writeLog("orders", 0, "abc", r.a)
		first, second := r.Node(r.a).Files().(*vfstest.Mem), r.addDisk()
		first.SetCapacity(1<<40, 0)
		second.SetCapacity(1<<40, 0)
		r.start(r.a, r.b, r.c)
		total, free, err := first.Usage("/")
		r.Must(err)
		r.Must(vfs.ReplaceFileDurable(first, "/filler", make([]byte, 1<<20)))
		first.SetCapacity((total-free+1<<20)*100/89, 0)
		moved := func() error { _, err := second.Stat("/orders-0"); return err }
		if time.Sleep(10 * time.Second); moved() == nil {
			r.T.Fatal("the log has moved, although Kafka's original files keep its space")
		}
		k := r.client()
		defer k.Close()
		r.Must(health.FinishImport(r.T.Context(), k))
		wait.For(r.T, "the move", moved)
	})
}

func TestALogThatWasMissingAtTheImportCanBeAbandoned(t *testing.T) {
	run(t, combined, func(r *rig) {
		r.writeMetadata(1, slices.Concat(r.log, topic("orders", inSync(r.a), inSync(r.a))), r.Nodes...)
		r.writeLog("orders", 0, "abc", r.a)
		r.addDisk()
		r.start(r.a, r.b, r.c)
		r.awaitStatus("orders-1", atLeastOnce)
		k := r.client()
		defer k.Close()
		resp, err := client.Call(r.T.Context(), k.Broker(int(r.a)), &adminv1.Request{Operation: &adminv1.Request_ReplaceDisk{
			ReplaceDisk: &adminv1.ReplaceDiskRequest{Path: "/lost", AcceptLoss: true},
		}})
		if r.Must(err); !slices.Equal(resp.GetReplaceDisk().GetEmptied(), []string{"orders:1"}) {
			r.T.Fatalf("replace-disk returned %v", resp)
		}
		r.awaitStatus("orders-1", 0)
		for i, want := range []int64{3, 0} {
			result := k.ProduceSync(r.T.Context(), &kgo.Record{Topic: "orders", Partition: int32(i)})
			if r.Must(result.FirstErr()); result[0].Record.Offset != want {
				r.T.Errorf("orders-%d continues at offset %d, want %d", i, result[0].Record.Offset, want)
			}
		}

		r.Must(r.Node(r.a).Stop())
		r.write(r.a, "/lost/meta.properties", fmt.Sprintf("version=1\nnode.id=%d\ncluster.id=%s\n", r.a, clusterID))
		r.Node(r.a).Properties["log.dirs"] += ",/lost"
		r.expectExit(r.a, "remove the path from log.dirs")
	})
}
