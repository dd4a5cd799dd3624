package migration

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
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
func (r *rig) addDisk() *vfstest.Mem { return r.addDiskAt(secondDir) }

func (r *rig) addDiskAt(path string) *vfstest.Mem {
	n := r.Node(r.a)
	n.Properties["log.dirs"] = cmp.Or(n.Properties["log.dirs"], testcluster.DataDir) + "," + path
	drive := n.NewDrive()
	drive.Mount(path)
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
		time.Sleep(10 * time.Second)
		if moved() == nil {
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

// moveByHand moves the files of orders-0 from node a's first directory to another disk.
func (r *rig) moveByHand(to vfs.FS) {
	from, dir := r.Node(r.a).Files(), testcluster.DataDir+"/orders-0"
	files, err := from.ReadDir(dir)
	r.Must(err)
	r.Must(vfs.MkdirAllDurable(to, "/orders-0"))
	for _, f := range files {
		content, err := vfs.ReadFile(from, dir+"/"+f.Name)
		r.Must(err)
		r.Must(vfs.ReplaceFileDurable(to, "/orders-0/"+f.Name, content))
	}
	r.Must(from.RemoveAll(dir))
	r.Must(from.SyncDir(testcluster.DataDir))
}

func TestALogThatIsMovedByHandStaysImported(t *testing.T) {
	run(t, combined, func(r *rig) {
		r.writeMetadata(1, slices.Concat(r.log, topic("orders", inSync(r.a))), r.Nodes...)
		r.writeLog("orders", 0, "abc", r.a)
		n, second := r.Node(r.a), r.addDisk()
		r.start(r.a, r.b, r.c)
		for restarts := range 3 {
			var end int64
			wait.For(r.T, "the log is in service", func() error {
				p, err := n.Node().Replicas().ByName([]byte("orders"), 0)
				if err != nil || p.MovableLog() == nil {
					return cmp.Or(err, errors.New("its directory is not recorded"))
				}
				end = p.LocalLog().ImportedEnd()
				return nil
			})
			if end != 3 {
				r.T.Fatalf("the imported end is %d after %d restarts, want 3", end, restarts)
			}
			if r.Must(n.Stop()); restarts == 0 {
				r.moveByHand(second)
			}
			r.start(r.a)
		}
	})
}

// The node has imported its logs, but has not told the controller where they are.
func TestAnImportedLogMayBeInEitherOfTwoMissingDirectories(t *testing.T) {
	run(t, combined, func(r *rig) {
		const thirdDir = "/third"
		r.writeMetadata(1, slices.Concat(r.log, topic("orders", inSync(r.a), inSync(r.b, r.a))), r.Nodes...)
		r.writeLog("orders", 0, "abc", r.a)
		r.writeLog("orders", 1, "abc", r.b)
		n := r.Node(r.a)
		r.addDisk()
		r.moveByHand(r.addDiskAt(thirdDir))
		n.Start()
		time.Sleep(10 * time.Second)
		n.Kill()
		n.Properties["log.dirs"] = testcluster.DataDir + "," + secondDir
		n.NewDrive().Mount(secondDir)
		r.start(r.a, r.b, r.c)
		k := r.client()
		defer k.Close()
		replace := func(path string, acceptLoss bool) (*adminv1.ReplaceDiskResponse, error) {
			resp, err := client.Call(r.T.Context(), k.Broker(int(r.a)), &adminv1.Request{Operation: &adminv1.Request_ReplaceDisk{
				ReplaceDisk: &adminv1.ReplaceDiskRequest{Path: path, AcceptLoss: acceptLoss},
			}})
			return resp.GetReplaceDisk(), err
		}
		if got, err := replace(secondDir, true); err == nil || !strings.Contains(err.Error(), "orders:0: it may be in "+thirdDir) {
			r.T.Fatalf("replace-disk returned %v, %v", got, err)
		}
		if got, err := replace(secondDir, false); err != nil || int(got.GetReplicas()) != len(got.GetLastCopies()) {
			r.T.Fatalf("no replica can be copied yet, but replace-disk returned %v, %v", got, err)
		}
		if got, err := replace(thirdDir, true); err != nil || !slices.Equal(got.GetEmptied(), []string{"orders:0"}) {
			r.T.Fatalf("replace-disk returned %v, %v", got, err)
		}
		r.awaitStatus("orders-0", 0)
	})
}

func TestOriginalsAreReportedAfterTheMetadataDiskIsReplaced(t *testing.T) {
	run(t, combined, func(r *rig) {
		r.writeMetadata(1, r.log, r.Nodes...)
		r.addDisk()
		r.start(r.a, r.b, r.c)
		r.awaitStatus("Kafka's original files", 3)
		n := r.Node(r.a)
		r.Must(n.Stop())
		n.LoseDisk()
		r.start(r.a)
		r.awaitStatus("Kafka's original files", 3)
	})
}

func TestOriginalsInASeparateMetadataDirectoryAreCounted(t *testing.T) {
	run(t, combined, func(r *rig) {
		r.healthy()
		r.write(r.c, r.metadataDir(r.c)+"/__cluster_metadata-0/00000000000000000000.log.deleted", strings.Repeat("x", 3<<19))
		r.start(r.a, r.b, r.c)
		r.awaitStatus("keeps 1.5 MiB of Kafka's original files", 1)
	})
}
