package backup

import (
	"bufio"
	"context"
	"fmt"
	"log/slog"
	"os"
	"runtime"
	"runtime/debug"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"

	"github.com/chronik-stream/chronik/internal/backup/archive"
	"github.com/chronik-stream/chronik/internal/backup/point"
	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/objectstore/storetest"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
	"github.com/chronik-stream/chronik/internal/tier/object"
	backupv1 "github.com/chronik-stream/chronik/proto/backup/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"
)

// trickle is a cluster whose partitions each get one record per minute. Node 1 is a real coordinator. Node 2 leads all
// partitions, and generates their batches instead of keeping logs, so that the process has only the coordinator's memory.
type trickle struct {
	t          *testing.T
	store      *storetest.Faults
	manager    *Manager
	img        atomic.Pointer[metadata.Image]
	began      time.Time
	partitions int32
	batch      record.Batch
	scratch    string // a directory
	uploaded   int64  // records
}

var trickleTopic = metadata.ID{1}

func newTrickle(t *testing.T, store objectstore.Store, partitions int32, catalogBytes int64) *trickle {
	c := &trickle{t: t, store: storetest.NewFaults(store), began: time.Now(), partitions: partitions, scratch: t.TempDir()}
	records := []*metadata.Record{
		{Kind: &metadatav1.Record_ClusterFormed{ClusterFormed: &metadatav1.ClusterFormed{ClusterId: "trickle"}}},
		metadata.FeatureRecord(metadata.BackupVersion, 1), metadata.FeatureRecord(metadata.TieredVersion, 1),
		metadata.BrokerRecord(&metadata.Broker{ID: 1, Store: "store"}), metadata.BrokerRecord(&metadata.Broker{ID: 2, Store: "store"}),
		metadata.StoreOwnerRecord(metadata.StoreOwner{Sequence: 1, Sweeper: 1}),
		metadata.TopicRecord(trickleTopic, "events"),
	}
	for i := range partitions {
		records = append(records, metadata.PartitionRecord(trickleTopic, &metadata.Partition{
			Index: i, Leader: 2, Replicas: []int32{2}, ISR: []int32{2}, Directories: make([]metadata.ID, 1),
		}))
	}
	img, _ := metadata.Empty().Apply(1, records)
	c.img.Store(img)
	b := record.NewBuilder()
	b.Add(c.began.UnixMilli(), nil, []byte("event"))
	var err error
	c.batch, err = b.Build()
	c.must(err)
	settings := config.Backup{Enabled: true, Interval: time.Minute, Retention: 7 * 24 * time.Hour, MaxHold: time.Second, ErasureDelay: -1}
	c.manager = New(Options{
		NodeID: 1, Store: c.store, Owner: c, Cluster: c, CatalogBytes: catalogBytes,
		Settings: func() config.Backup { return settings },
		Resolve:  func(map[string]string) config.Topic { return config.DefaultTopic() },
		Clock:    clock.Wall{}, Logger: slog.New(slog.DiscardHandler), Registerer: prometheus.NewRegistry(),
	})
	return c
}

func (c *trickle) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *trickle) end() int64                          { return int64(time.Since(c.began)/time.Minute) + 1 }
func (c *trickle) Owned() bool                         { return true }
func (c *trickle) Admit(context.Context, int64) error  { return nil }
func (c *trickle) Image() *metadata.Image              { return c.img.Load() }
func (c *trickle) Sync(context.Context) error          { return nil }
func (c *trickle) Conn(int32) grpc.ClientConnInterface { return trickleLeader{c: c} }

func (c *trickle) Unshared() error                         { return nil }
func (c *trickle) ScrubBytes() int64                       { return 0 }
func (c *trickle) Suspect(manifest.Partition, string)      {}
func (c *trickle) Loss(manifest.Partition) (string, error) { return "", nil }

func (c *trickle) Submit(_ context.Context, cmd *clusterv1.Command) (*clusterv1.Answer, error) {
	state := metadata.BackupStateOf(cmd.GetCommitBackup().GetState())
	img, _ := c.Image().Apply(c.Image().Index()+1, []*metadata.Record{state.Record()})
	c.img.Store(img)
	return &clusterv1.Answer{}, nil
}

type trickleLeader struct {
	grpc.ClientConnInterface
	c *trickle
}

func (l trickleLeader) Invoke(ctx context.Context, _ string, req, resp any, _ ...grpc.CallOption) error {
	switch resp := resp.(type) {
	case *backupv1.ReleaseResponse:
		for i := range l.c.partitions {
			resp.Partitions = append(resp.Partitions, &backupv1.Held{TopicId: trickleTopic[:], Index: i, End: l.c.end()})
		}
	case *backupv1.UploadResponse:
		return l.c.upload(ctx, req.(*backupv1.UploadRequest), resp)
	}
	return nil
}

// upload is Manager.upload for logs that are never trimmed or compacted, and have less than packBelow.
func (c *trickle) upload(ctx context.Context, req *backupv1.UploadRequest, resp *backupv1.UploadResponse) error {
	var shared []*backupv1.Result
	for _, task := range req.GetTasks() {
		from := task.GetPosition().GetEnd()
		r := &backupv1.Result{Restarted: from == 0, Position: &backupv1.Position{End: from}}
		resp.Results = append(resp.Results, r)
		switch {
		case from == c.end(), task.GetCut() == nil && !task.GetRewrite():
		case task.GetRewrite() && !task.GetPack():
			if err := c.putObject(ctx, req.GetSequence(), 0, r); err != nil {
				return err
			}
		default:
			shared = append(shared, r)
		}
	}
	if len(shared) == 0 {
		return nil
	}
	return c.putObject(ctx, req.GetSequence(), time.Now().UnixMilli(), shared...)
}

// putObject extends the results to the end of their logs.
func (c *trickle) putObject(ctx context.Context, sequence, packedAt int64, results ...*backupv1.Result) error {
	f, err := os.CreateTemp(c.scratch, "")
	if err != nil {
		return err
	}
	defer os.Remove(f.Name())
	defer f.Close()
	name, out, size := newName(sequence), bufio.NewWriterSize(f, 64<<10), int64(0)
	for _, r := range results {
		from, end := r.Position.End, c.end()
		b := object.NewBuilder(from)
		for offset := from; offset < end; offset++ {
			c.batch.SetBaseOffset(offset)
			if err := b.Add(c.batch); err != nil {
				return err
			}
			_, _ = out.Write(c.batch) // Flush returns the error
		}
		footer, info := b.Finish(nil)
		_, _ = out.Write(footer)
		e := point.Extent{Object: name, Pos: size, Size: info.Size, FooterSize: int32(info.FooterSize), Start: from, End: end, PackedAt: packedAt}
		r.Extents, r.Position.End = append(r.Extents, e.Message()), end
		size, c.uploaded = size+info.Size, c.uploaded+end-from
	}
	if err := out.Flush(); err != nil {
		return err
	}
	return c.store.Put(ctx, name.Key("trickle", point.KindData), f, size)
}

// run writes points, and calls observe after each. Every hour it reads the new indexes, as a sweep does.
func (c *trickle) run(points int, observe func()) {
	ctx, cancel := context.WithCancel(c.t.Context())
	done := make(chan error)
	go func() { done <- c.manager.Run(ctx) }()
	defer func() {
		cancel()
		<-done
	}()
	time.Sleep(time.Minute / 2)
	indexes := map[point.Name]bool{}
	for i := 1; i <= points; i++ {
		synctest.Wait()
		indexes[point.IndexOf(c.Image().Backup().Complete)] = true
		if _, failure := c.manager.status.get(); failure != "" || len(indexes) != i {
			c.t.Fatalf("point %d is missing: %s", i, failure)
		}
		if i%60 == 0 {
			c.must(c.manager.references.update(ctx, archive.New(c.store, "trickle"), "trickle", indexes))
		}
		observe()
		if i < points {
			time.Sleep(time.Minute)
		}
	}
}

// restore checks the records of the newest point, and returns the most requests that a partition needed.
func (c *trickle) restore() (gets int64) {
	a := archive.New(c.store, "trickle")
	x, err := a.Load(c.t.Context(), c.Image().Backup().Complete)
	c.must(err)
	for _, l := range x.Logs {
		before, next := c.store.Count(storetest.Get), int64(0)
		for b, err := range a.Batches(c.t.Context(), l, 0) {
			c.must(err)
			if b.BaseOffset() != next {
				c.t.Fatalf("partition %d has offset %d instead of %d", l.Index, b.BaseOffset(), next)
			}
			next++
		}
		if next != c.end() {
			c.t.Fatalf("partition %d ends at offset %d instead of %d", l.Index, next, c.end())
		}
		gets = max(gets, c.store.Count(storetest.Get)-before)
	}
	return gets
}

// cost checks the requests and uploads so far, and describes them.
func (c *trickle) cost(maxUploads float64) string {
	puts := float64(c.store.Count(storetest.Put)) / float64(c.end())
	uploads := float64(c.uploaded) / float64(c.end()*int64(c.partitions))
	gets := c.restore()
	cost := fmt.Sprintf("%.1f PUTs per point, %.1f uploads per record, and at most %d GETs per restored partition", puts, uploads, gets)
	if puts > 6 || uploads > maxUploads || gets > 30 {
		c.t.Errorf("the backup costs %s", cost)
	}
	return cost
}

func TestSmallExtentsAreMergedWithinTheMemoryLimit(t *testing.T) {
	const partitions = 20
	for _, c := range []struct {
		name       string
		limit      int64
		extents    int64 // per partition
		maxUploads float64
	}{
		{"no limit", 0, maxMergeAt + rewriteTurns, 3},
		{"room for twelve extents", partitions * (logBytes + 12*extentBytes), 12, 5},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cluster := newTrickle(t, storetest.NewMem(), partitions, c.limit)
				cluster.run(130, func() {
					if used := cluster.manager.budget.Used(); used == 0 || used > partitions*(logBytes+c.extents*extentBytes) {
						t.Fatalf("the catalog is charged %d bytes", used)
					}
				})
				t.Log(cluster.cost(c.maxUploads))
				if used := cluster.manager.budget.Used(); used != 0 {
					t.Errorf("a former coordinator is charged %d bytes", used)
				}
			})
		})
	}
}

func TestBackupsContinueAndWarnAboveTheMemoryLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTrickle(t, storetest.NewMem(), 2, logBytes)
		c.run(3, func() {
			if problems := c.manager.Problems(); len(problems) != 1 || !strings.Contains(problems[0].Message, "memory.limit") {
				t.Fatalf("the problems are %+v", problems)
			}
		})
	})
}

func TestMeasureCatalog(t *testing.T) {
	if os.Getenv("TEST_BACKUP_GROWTH") == "" {
		t.Skip("set TEST_BACKUP_GROWTH=1 to write 2,000 points of 3,000 partitions, which needs about 3 GB of disk space")
	}
	defer debug.SetGCPercent(debug.SetGCPercent(100))
	inUse := func() int64 {
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return int64(m.Sys - m.HeapReleased)
	}
	synctest.Test(t, func(t *testing.T) {
		c := newTrickle(t, objectstore.NewDir(vfs.OS{}, t.TempDir()), 3000, 0)
		debug.FreeOSMemory()
		before := inUse()
		var peak, charged int64
		c.run(2000, func() { peak, charged = max(peak, inUse()-before), max(charged, c.manager.budget.Used()) })
		t.Logf("the process grew by at most %d MB, and the catalog was charged at most %d MB; %s", peak/1e6, charged/1e6, c.cost(5))
		if peak > 100e6 {
			t.Error("the coordinator needs more than 100 MB")
		}
	})
}
