package objectstore

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/backup/archive"
	"github.com/chronik-stream/chronik/internal/backup/point"
	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/backups"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/objectstore/storetest"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

// writer is a cluster whose points are examined in the store, without a restore.
type writer struct {
	*cluster
	store   *store
	archive *archive.Archive
}

// startWriter starts a cluster that writes a point every two seconds. Each setting has the form NAME=VALUE.
func startWriter(t *testing.T, nodes int, settings ...string) *writer {
	return startWriterOn(t, newStore("backups"), nodes, settings...)
}

func startWriterOn(t *testing.T, s *store, nodes int, settings ...string) *writer {
	properties := map[string]string{"backup.enable": "true", "backup.interval.ms": "2000", "log.cleaner.backoff.ms": "500"}
	for _, s := range settings {
		name, value, _ := strings.Cut(s, "=")
		properties[name] = value
	}
	c := start(t, setup{
		Options: testcluster.Options{
			Nodes: nodes, Properties: properties, ClientOptions: []kgo.Opt{kgo.ProducerBatchCompression(kgo.NoCompression())},
		},
		store: s,
	})
	t.Cleanup(s.Heal)
	return &writer{c, s, archive.New(s, c.Image().ClusterID())}
}

func (w *writer) points() []metadata.BackupPoint {
	w.T.Helper()
	points, err := w.archive.Points(w.Ctx)
	w.Must(err)
	return points
}

// nextPoint waits for a scheduled point that follows the call.
func (w *writer) nextPoint(partial bool) (p metadata.BackupPoint) {
	w.T.Helper()
	now := time.Now().UnixMilli()
	wait.For(w.T, "the next point", func() error {
		points := w.points()
		if len(points) > 0 {
			p = points[len(points)-1]
		}
		if p.Time <= now || p.Partial != partial {
			return fmt.Errorf("the newest is %+v: %s", p, w.backupStatus().GetError())
		}
		return nil
	})
	return p
}

func (w *writer) backupStatus() *adminv1.BackupStatusResponse {
	resp, _ := client.Call(w.Ctx, w.Kafka, &adminv1.Request{Operation: &adminv1.Request_BackupStatus{BackupStatus: &adminv1.BackupStatusRequest{}}})
	return resp.GetBackupStatus()
}

func (w *writer) deletePoint(id int64) error {
	_, err := client.Call(w.Ctx, w.Kafka, &adminv1.Request{Operation: &adminv1.Request_DeleteBackup{DeleteBackup: &adminv1.DeleteBackupRequest{Id: id}}})
	return err
}

func (w *writer) log(p metadata.BackupPoint, topic string, partition int32) *point.Log {
	w.T.Helper()
	x, err := w.archive.Load(w.Ctx, p)
	w.Must(err)
	img, err := x.Image()
	w.Must(err)
	return x.Log(img.TopicByName(topic).ID, partition)
}

// wantOffsets checks the offsets of the batches that a point has outside of tiered objects.
func (w *writer) wantOffsets(p metadata.BackupPoint, topic string, partition int32, want ...int64) {
	w.T.Helper()
	var got []int64
	for b, err := range w.archive.Batches(w.Ctx, w.log(p, topic, partition), 0) {
		w.Must(err)
		got = append(got, b.BaseOffset())
	}
	if !slices.Equal(got, want) {
		w.T.Fatalf("point %d has the offsets %v of %s-%d, want %v", p.ID, got, topic, partition, want)
	}
}

func (w *writer) faults(p metadata.BackupPoint) (keys []string) {
	w.T.Helper()
	report, err := w.archive.Verify(w.Ctx, p, func(_, _ int64) {})
	w.Must(err)
	for _, f := range report.Faults {
		keys = append(keys, f.Key)
	}
	return keys
}

// fill writes batches of almost 1 MiB that all have the same key.
func (w *writer) fill(topic string, batches int) {
	w.T.Helper()
	value := make([]byte, 960<<10)
	for range batches {
		w.Must(w.Kafka.ProduceSync(w.Ctx, &kgo.Record{Topic: topic, Key: []byte("large"), Value: value}).FirstErr())
	}
}

func (w *writer) storedKeys(suffix string) []string {
	return slices.DeleteFunc(w.store.keys(w.T, ""), func(key string) bool { return !strings.HasSuffix(key, suffix) })
}

func (w *writer) awaitStored(suffix string, want int) {
	w.T.Helper()
	wait.For(w.T, "the sweeps", func() error {
		if keys := w.storedKeys(suffix); len(keys) != want {
			return fmt.Errorf("the store has %q, want %d", keys, want)
		}
		return nil
	})
}

func TestPointsUploadOnlyNewRecordsWithFewRequests(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		w := startWriter(t, 3)
		w.CreateTopic("orders", 30, 3)
		w.CreateTopic("cache", 1, 3, "backup.exclude=true")
		w.Produce("cache", 0, "a", "b")
		var points []metadata.BackupPoint
		for range 2 {
			for partition := range int32(30) {
				w.Produce("orders", partition, "x")
			}
			points = append(points, w.nextPoint(false))
		}
		w.wantOffsets(points[0], "orders", 29, 0)
		w.wantOffsets(points[1], "orders", 29, 0, 1)
		if l := w.log(points[1], "cache", 0); l.Start != 2 || l.End != 2 || len(l.Chain.Extents) > 0 {
			t.Errorf("the excluded topic has %+v", l)
		}
		objects := w.storedKeys(".data")
		if len(objects) > 3*len(w.points()) {
			t.Errorf("%d points of three brokers have %d data objects", len(w.points()), len(objects))
		}
		w.nextPoint(false)
		w.awaitStored(".data", len(objects))
	})
}

func TestAnOfflinePartitionKeepsItsPreviousStateInPartialPoints(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		w := startWriter(t, 3, "backup.interval.ms=5000")
		w.CreateTopic("orders", 3, 1)
		w.AwaitImage("an owner", func(img *metadata.Image) bool { return img.StoreOwner().Sequence > 0 })
		partitions := w.Image().TopicByName("orders").Partitions
		// The offline partition is on the coordinator, so that its successor has to load the state from the store.
		i := slices.IndexFunc(partitions, func(p *metadata.Partition) bool { return p.Leader == w.Image().StoreOwner().Sweeper })
		offline, online, node := partitions[i].Index, partitions[(i+1)%3].Index, w.Node(partitions[i].Leader)
		w.Produce("orders", offline, "saved")
		complete := w.nextPoint(false)
		w.Produce("orders", offline, "later")
		node.Kill()
		w.Produce("orders", online, "online")

		partial := w.nextPoint(true)
		if gap := partial.Time - complete.Time; gap < 15_000 {
			t.Errorf("a partial point was written %d ms after a complete one", gap)
		}
		w.wantOffsets(partial, "orders", offline, 0)
		w.wantOffsets(partial, "orders", online, 0)
		if s := w.backupStatus(); s.GetNewestComplete().GetId() != complete.ID || !strings.Contains(s.GetError(), fmt.Sprintf("orders-%d", offline)) {
			t.Errorf("the status is %v", s)
		}
		wait.For(t, "a warning", func() error {
			if problems := w.problems(w.Image().StoreOwner().Sweeper); !strings.Contains(problems, "the newest complete restore point is") {
				return fmt.Errorf("the problems are %s", problems)
			}
			return nil
		})
		node.Start()
		w.wantOffsets(w.nextPoint(false), "orders", offline, 0, 1)
	})
}

func TestAPartialPointHasTheTieredRecordsOfAnOfflinePartition(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		w := startWriter(t, 3, "backup.enable=false")
		w.CreateTopic("online", 1, 3)
		keys := w.createTiered("history", 1) // offsets 0 and 1 are tiered
		w.Node(w.Image().TopicByName("history").Partitions[0].Leader).Kill()
		w.AwaitImage("no leader", func(img *metadata.Image) bool { return img.TopicByName("history").Partitions[0].Leader < 0 })
		w.set("backup.enable", "true")
		w.nextPoint(true)
		w.Kill()

		restored := start(t, setup{from: w.store, Options: testcluster.Options{Properties: map[string]string{"restore.allow.partial": "true"}}})
		restored.Produce("history", 0, "new")
		restored.wantKeys("history", 0, keys[0], keys[1], "new")
	})
}

func TestAnOfflineExcludedPartitionLeavesPointsComplete(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		w := startWriter(t, 3, "backup.enable=false")
		w.CreateTopic("orders", 1, 3)
		w.CreateTopic("scratch", 1, 1, "backup.exclude=true")
		w.Produce("scratch", 0, "a", "b")
		w.backUp()
		w.Produce("scratch", 0, "c")
		var consumed kadm.Offsets
		consumed.AddOffset("scratch", 0, 3, -1)
		w.Must(w.Admin.CommitAllOffsets(w.Ctx, "readers", consumed))
		w.Node(w.Image().TopicByName("scratch").Partitions[0].Leader).Kill()
		w.Produce("orders", 0, "later")
		w.AwaitImage("an offline partition", func(img *metadata.Image) bool { return img.TopicByName("scratch").Partitions[0].Leader < 0 })

		w.set("backup.enable", "true")
		p := w.nextPoint(false)
		w.wantOffsets(p, "orders", 0, 0)
		if l := w.log(p, "scratch", 0); !l.Excluded || !l.Stale || l.Start != 2 || l.End != 2 {
			t.Errorf("the excluded partition has %+v", l)
		}

		r := start(t, setup{from: w.store})
		r.awaitRestored()
		offsets, err := r.Admin.FetchOffsets(r.Ctx, "readers")
		r.Must(err)
		if o, _ := offsets.Lookup("scratch", 0); o.At != 2 {
			t.Errorf("the group is at offset %d of a partition that ends at 2", o.At)
		}
	})
}

func TestAnUncleanElectionReplacesTheBackup(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		w := startWriter(t, 3)
		w.CreateTopic("orders", 1, 2, "min.insync.replicas=1", "unclean.leader.election.enable=true")
		w.Produce("orders", 0, "common")
		state := func(img *metadata.Image) *metadata.Partition { return img.TopicByName("orders").Partitions[0] }
		leader, follower := w.Node(state(w.Image()).Replicas[0]), w.Node(state(w.Image()).Replicas[1])
		testcluster.Must(t, follower.Stop())
		w.Produce("orders", 0, "lost")
		before := w.nextPoint(false)
		leader.Kill()
		follower.Start()
		w.AwaitImage("the unclean election", func(img *metadata.Image) bool { return state(img).Leader == follower.ID })
		w.ProduceWith(w.NewClient(), "orders", 0, "replacement", "more")

		after := w.nextPoint(false)
		w.wantOffsets(before, "orders", 0, 0, 1)
		w.wantOffsets(after, "orders", 0, 0, 1, 2)
		for b, err := range w.archive.Batches(w.Ctx, w.log(after, "orders", 0), 0) {
			if testcluster.Must(t, err); strings.Contains(string(b), "lost") {
				t.Error("the point has a record that the election discarded")
			}
		}
	})
}

func TestAHangingStoreBlocksNeitherProduceNorCompaction(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		w := startWriter(t, 1, "remote.storage.request.timeout.ms=600000")
		w.CreateTopic("table", 1, 1, "cleanup.policy=compact", "segment.ms=100", "min.cleanable.dirty.ratio=0")
		first := w.nextPoint(false)
		heal := w.store.Inject(storetest.Rule{Ops: storetest.Put, Key: ".data", Mode: storetest.Hang})
		w.Produce("table", 0, "a")
		wait.For(t, "the upload", func() error {
			if w.store.Waiting() == 0 {
				return errors.New("no request hangs")
			}
			return nil
		})
		for _, key := range []string{"a", "b"} {
			time.Sleep(time.Second) // for a new segment
			w.Produce("table", 0, key)
		}
		wait.For(t, "compaction", func() error {
			if records := w.read("table", 0); records[0].Offset == 0 {
				return fmt.Errorf("the log has %d records", len(records))
			}
			return nil
		})
		heal()
		w.nextPoint(false)
		points := w.points()
		w.wantOffsets(points[slices.Index(points, first)+1], "table", 0, 0)
	})
}

func TestACompactedBackupShrinksWithItsLog(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		w := startWriter(t, 1)
		w.CreateTopic("table", 1, 1, "cleanup.policy=compact", "segment.bytes=1048576", "min.cleanable.dirty.ratio=0")
		for range 8 {
			w.fill("table", 1)
			w.nextPoint(false)
		}
		w.nextPoint(false)
		if l := w.log(w.nextPoint(false), "table", 0); l.End != 8 || l.Bytes() > 5<<20 {
			t.Errorf("the backup of a log with two records has %d bytes, up to offset %d", l.Bytes(), l.End)
		}
	})
}

func TestALargeBacklogSurvivesAFailoverAndKeepsTheQuota(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		const batches, rate = 400, 16 << 20
		w := startWriter(t, 1, "backup.enable=false", fmt.Sprint("remote.log.manager.copy.max.bytes.per.second=", rate))
		w.CreateTopic("orders", 1, 1, "segment.bytes=50000000")
		w.fill("orders", batches)
		began := time.Now()
		w.set("backup.enable", "true")
		w.AwaitImage("progress without a point", func(img *metadata.Image) bool { return img.Backup().Nonce != 0 })
		if s := w.backupStatus(); s.GetNewest() != nil || s.GetBacklogBytes() == 0 {
			t.Fatalf("the status is %v", s)
		}
		w.Kill()
		w.StartAll()
		l := w.log(w.nextPoint(false), "orders", 0)
		if uploaded := w.store.Bytes(storetest.Put); l.End != batches || uploaded > l.Bytes()+70<<20 {
			t.Errorf("uploaded %d bytes for %d bytes in %d batches", uploaded, l.Bytes(), l.End)
		}
		if least := time.Duration((l.Bytes()-130<<20)/rate) * time.Second; time.Since(began) < least { // fake time
			t.Errorf("the upload took %v, and the quota requires %v", time.Since(began), least)
		}
	})
}

func TestVerifyNamesFaultsAndLaterPointsRecover(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		w := startWriter(t, 1)
		w.createTiered("history", 1)
		w.CreateTopic("orders", 1, 1)
		var p metadata.BackupPoint
		for _, key := range []string{"a", "b"} {
			w.Produce("orders", 0, key)
			p = w.nextPoint(false)
		}
		if faults := w.faults(p); faults != nil {
			t.Fatalf("an intact point has the faults %q", faults)
		}
		tiered, err := w.archive.Tiered(w.Ctx, w.log(p, "history", 0))
		testcluster.Must(t, err)
		ranges := w.archive.Ranges(w.log(p, "orders", 0), 0)
		intact, err := objectstore.ReadAll(w.Ctx, w.store, tiered.Ranges[0].Key, 1<<20)
		testcluster.Must(t, err)
		testcluster.Must(t, w.store.Delete(w.Ctx, ranges[0].Key))
		for _, r := range []archive.Range{ranges[1], tiered.Ranges[0]} {
			content, err := objectstore.ReadAll(w.Ctx, w.store, r.Key, 1<<20)
			testcluster.Must(t, err)
			content[r.Pos+r.Size-r.FooterSize-1] ^= 1
			testcluster.Must(t, objectstore.PutBytes(w.Ctx, w.store, r.Key, content))
		}
		want := []string{ranges[0].Key, ranges[1].Key, tiered.Ranges[0].Key}
		if slices.Sort(want); !slices.Equal(w.faults(p), want) {
			t.Errorf("the faults are %q, want %q", w.faults(p), want)
		}

		testcluster.Must(t, objectstore.PutBytes(w.Ctx, w.store, tiered.Ranges[0].Key, intact))
		wait.For(t, "an intact point", func() error {
			if faults := w.faults(w.nextPoint(false)); faults != nil {
				return fmt.Errorf("the faults are %q", faults)
			}
			return nil
		})
	})
}

func TestPointsKeepDeletedTopicsUntilTheyExpire(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		w := startWriter(t, 1)
		w.createTiered("history", 1)
		w.CreateTopic("orders", 1, 1)
		w.Produce("orders", 0, "a")
		p := w.nextPoint(false)
		_, err := w.Admin.DeleteTopics(w.Ctx, "history", "orders")
		testcluster.Must(t, err)
		for range 4 { // more than four sweeps
			w.nextPoint(false)
		}
		if faults := w.faults(p); faults != nil {
			t.Fatalf("a point has lost %q", faults)
		}

		w.set("backup.enable", "false")
		w.set("backup.retention.ms", "1")
		for suffix, want := range map[string]int{".complete": 1, ".index": 1, ".index-copy": 1, ".data": 0, ".manifest": 0} {
			w.awaitStored(suffix, want)
		}
	})
}

func TestDeletingPoints(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		w := startWriter(t, 1, "backup.interval.ms=3600000")
		w.CreateTopic("orders", 1, 1)
		w.Produce("orders", 0, "a")
		older, newest := w.backUp().GetId(), w.backUp().GetId()
		for id, want := range map[int64]string{newest: "it is the newest", newest + 1: "does not exist"} {
			if err := w.deletePoint(id); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("deleting point %d: %v, want %q", id, err, want)
			}
		}
		w.set("backup.enable", "false")
		testcluster.Must(t, w.deletePoint(newest))
		if s := w.backupStatus(); s.GetNewestComplete().GetId() != older {
			t.Errorf("the status is %v", s)
		}
		for _, p := range w.points() {
			testcluster.Must(t, w.deletePoint(p.ID))
		}
		for _, suffix := range []string{".complete", ".index", ".data"} {
			w.awaitStored(suffix, 0)
		}
		w.backUp()
		w.wantOffsets(w.points()[0], "orders", 0, 0)
	})
}

func TestACommittedPointGetsItsRootAfterACrash(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		w := startWriter(t, 1, "backup.enable=false", "backup.interval.ms=3600000")
		heal := w.store.Inject(storetest.Rule{Ops: storetest.Put, Key: "/points/", Mode: storetest.Fail})
		w.set("backup.enable", "true")
		w.AwaitImage("a committed point", func(img *metadata.Image) bool { return img.Backup().Latest.ID > 0 })
		committed := w.Image().Backup().Latest
		w.Kill()
		heal()
		w.StartAll()
		w.awaitStored(".complete", 1)
		if points := w.points(); points[0] != committed {
			t.Errorf("the store has %+v, want %+v", points, committed)
		}
	})
}

func TestLaterPointsRecoverWhileAnEarlierOneIsUnreadable(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		w := startWriter(t, 1)
		w.CreateTopic("orders", 1, 1)
		w.Produce("orders", 0, "a")
		p := w.nextPoint(false)
		w.nextPoint(false)
		w.Kill()
		testcluster.Must(t, w.store.Delete(w.Ctx, w.archive.Ranges(w.log(p, "orders", 0), 0)[0].Key))
		testcluster.Must(t, w.store.Delete(w.Ctx, point.IndexOf(p).Key(p.Cluster, point.KindIndex)))
		testcluster.Must(t, w.store.Delete(w.Ctx, point.IndexOf(p).Key(p.Cluster, point.KindIndex.Copy())))
		w.StartAll()
		wait.For(t, "an intact point", func() error {
			if faults := w.faults(w.nextPoint(false)); faults != nil {
				return fmt.Errorf("the faults are %q", faults)
			}
			return nil
		})
	})
}

func TestACompactedBackupShrinksWithManualPoints(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		w := startWriter(t, 1, "backup.enable=false")
		w.CreateTopic("table", 1, 1, "cleanup.policy=compact", "segment.bytes=1048576", "min.cleanable.dirty.ratio=0")
		for range 8 {
			w.fill("table", 1)
			time.Sleep(2 * time.Second) // for the cleaner
			w.backUp()
		}
		w.backUp()
		if l := w.log(w.Image().Backup().Latest, "table", 0); l.End != 8 || l.Bytes() > 5<<20 {
			t.Errorf("the backup of a log with two records has %d bytes, up to offset %d", l.Bytes(), l.End)
		}
	})
}

// startOnANearlyFullDisk returns a cluster with topics of which the copy quota admits one every eight seconds.
func startOnANearlyFullDisk(t *testing.T) (w *writer, topics []string) {
	w = startWriter(t, 1, "backup.enable=false", "remote.log.manager.copy.max.bytes.per.second=1100000")
	return w, w.nearlyFillDisk()
}

func (w *writer) nearlyFillDisk() (topics []string) {
	topics = []string{"a", "b", "c", "d"}
	for _, topic := range topics {
		w.CreateTopic(topic, 1, 1)
		w.fill(topic, 9)
	}
	disk := w.Nodes[0].Files().(*vfstest.Mem)
	disk.SetCapacity(1<<40, 0)
	total, free, err := disk.Usage("/")
	w.Must(err)
	disk.SetCapacity((total-free)*100/97, 0)
	wait.For(w.T, "a nearly full disk", func() error {
		if problems := w.problems(w.Nodes[0].ID); !strings.Contains(problems, "free of") {
			return fmt.Errorf("the problems are %s", problems)
		}
		return nil
	})
	return topics
}

func TestAManualBackupProgressesOnANearlyFullDiskAndAfterACrash(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		w, topics := startOnANearlyFullDisk(t)
		_, _ = client.Call(w.Ctx, w.Kafka, &adminv1.Request{Operation: &adminv1.Request_CreateBackup{ // it times out
			CreateBackup: &adminv1.CreateBackupRequest{TimeoutMs: 1500},
		}})
		w.AwaitImage("progress without a point", func(img *metadata.Image) bool { return img.Backup().Nonce != 0 })
		saved := w.Image().Backup()
		w.Kill()
		w.StartAll()
		time.Sleep(10 * time.Second) // until the operator repeats the command
		if state := w.Image().Backup(); state != saved || saved.Latest.ID > 0 {
			t.Fatalf("the state has changed from %+v to %+v", saved, state)
		}
		w.backUp()
		for _, topic := range topics {
			w.wantOffsets(w.points()[0], topic, 0, 0, 1, 2, 3, 4, 5, 6, 7, 8)
		}
	})
}

// The nearly full disk makes a backlog of a few megabytes, which otherwise takes hundreds.
func TestARequestedPointWaitsForALongUpload(t *testing.T) {
	for _, scheduled := range []bool{false, true} {
		t.Run(fmt.Sprint("scheduled=", scheduled), func(t *testing.T) {
			testcluster.RunLong(t, func(t *testing.T) {
				w := startWriter(t, 1, "backup.enable=false", "remote.log.manager.copy.max.bytes.per.second=1100000")
				w.CreateTopic("idle", 1, 1)
				w.backUp()
				topics := w.nearlyFillDisk()
				w.set("backup.enable", fmt.Sprint(scheduled))
				patient := w.NewClient(kgo.RequestTimeoutOverhead(time.Minute))
				created, err := backups.Create(w.Ctx, patient, func(*adminv1.BackupStatusResponse) {})
				w.Must(err)
				points := w.points()
				p := points[slices.IndexFunc(points, func(p metadata.BackupPoint) bool { return p.ID == created.ID })]
				for _, topic := range topics {
					w.wantOffsets(p, topic, 0, 0, 1, 2, 3, 4, 5, 6, 7, 8)
				}
				if slices.ContainsFunc(points, func(p metadata.BackupPoint) bool { return p.Partial }) != scheduled || p.Partial {
					t.Errorf("the request has returned point %d of %+v", p.ID, points)
				}
			})
		})
	}
}

func TestTheLongestIntervalIsNotOverdue(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		w := startWriter(t, 1, "backup.interval.ms=9223372036854775807")
		w.backUp()
		time.Sleep(time.Minute)
		if problems := w.problems(1); strings.Contains(problems, "restore point") {
			t.Errorf("the problems are %q", problems)
		}
	})
}
