package migration

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/sharestate"
	"github.com/chronik-stream/chronik/internal/kafkadata"
	"github.com/chronik-stream/chronik/internal/kafkadata/export"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
	"github.com/chronik-stream/chronik/internal/storage/segment"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"
)

const ordersSegment = "/data/orders-0/00000000000000000000"

// stopped is the disk of a node that was shut down cleanly.
type stopped struct {
	*testing.T
	disk     *vfstest.Mem
	dirs     kafkadata.Dirs
	metadata *export.Metadata
	snapshot *export.Snapshot // of its own metadata
}

// stopCluster returns nodes that were stopped one after the other. The topic "orders" has offsets 1 and 2, and a
// share group.
func stopCluster(t *testing.T, size int, emptyTopics ...string) (nodes []stopped) {
	testcluster.Bubble(t, func(inner *testing.T) {
		c := testcluster.StartFixture(inner, testcluster.Options{Nodes: size, Properties: map[string]string{
			"offsets.topic.num.partitions": "1", "share.coordinator.state.topic.num.partitions": "1",
		}})
		c.CreateTopic("orders", 1, int16(size), "retention.ms=-1", "produce.validation=records")
		for _, name := range emptyTopics {
			c.CreateTopic(name, 1, int16(size))
		}
		for _, millis := range []int64{10, 30, 20} {
			c.Must(c.Kafka.ProduceSync(c.Ctx, &kgo.Record{Topic: "orders", Timestamp: time.UnixMilli(millis)}).FirstErr())
		}
		var start kadm.Offsets
		start.AddOffset("orders", 0, 1, -1)
		_, err := c.Admin.DeleteRecords(c.Ctx, start)
		c.Must(err)
		wait.For(inner, "the share group", func() error {
			_, err := c.Admin.AlterShareGroupOffsets(c.Ctx, "workers", start)
			return err
		})
		c.Kafka.Close()
		for _, n := range c.Nodes {
			c.Must(n.Stop())
			s := stopped{T: t, disk: n.Snapshot(), dirs: kafkadata.Dirs{Data: "/data"}}
			c.Must(vfs.ReplaceFileDurable(s.disk, "/data/reserve", nil)) // only its size would slow the tests
			s.metadata, err = n.ReadMetadata()
			c.Must(err)
			s.snapshot, err = export.Translate(s.metadata, "")
			c.Must(err)
			nodes = append(nodes, s)
		}
	})
	return nodes
}

func (s stopped) clone() stopped {
	s.disk = s.disk.CrashClone(rand.New(rand.NewPCG(1, 1)))
	return s
}

func (s stopped) export(fsys vfs.FS, snapshot *export.Snapshot) error {
	n, err := export.Open(fsys, s.dirs, func() (*export.Metadata, error) { return s.metadata, nil })
	if err != nil {
		return err
	}
	n.EncodeSchemas = func(w io.Writer, records []coordinator.Record, leaderEpoch int32) (export.SchemaDifferences, error) {
		_, err := fmt.Fprintf(w, "%d records, IDs above %d", len(records), metadata.SchemaIDFloor(leaderEpoch))
		return export.SchemaDifferences{}, err
	}
	if findings, _ := n.Check(snapshot); n.Metadata != nil && export.Blocked(findings) == nil { // Convert repeats the check
		defects, err := n.Verify(s.Context())
		if err := errors.Join(err, export.Blocked(defects)); err != nil {
			return err
		}
	}
	return n.Convert(s.Context(), snapshot)
}

// files returns the content of all files below a directory.
func (s stopped) files(dir string) map[string]string {
	files := map[string]string{}
	entries, err := s.disk.ReadDir(dir)
	testcluster.Must(s.T, err)
	for _, e := range entries {
		if name := path.Join(dir, e.Name); e.IsDir {
			maps.Copy(files, s.files(name))
		} else {
			content, err := vfs.ReadFile(s.disk, name)
			testcluster.Must(s.T, err)
			files[name] = string(content)
		}
	}
	return files
}

func (s stopped) wantRejected(snapshot *export.Snapshot, message string) {
	s.Helper()
	before := s.files("/")
	if err := s.export(s.disk, snapshot); err == nil || !strings.Contains(err.Error(), message) {
		s.Errorf("got error %v, want %q", err, message)
	}
	if !maps.Equal(before, s.files("/")) {
		s.Errorf("files changed despite %q", message)
	}
}

func TestFilesHaveKafkasForm(t *testing.T) {
	t.Parallel()
	s := stopCluster(t, 1)[0]
	testcluster.Must(t, s.export(s.disk, s.snapshot))
	files := s.files("/data")
	for name, want := range map[string]string{
		"/data/log-start-offset-checkpoint":       "\norders 0 1\n",
		"/data/recovery-point-offset-checkpoint":  "\norders 0 3\n",
		"/data/cleaner-offset-checkpoint":         "0\n0\n",
		ordersSegment + ".timeindex":              string(segment.EncodeTimeEntries([]segment.TimeEntry{{Timestamp: 30, Rel: 1}})),
		"/data/orders-0/00000000000000000003.log": "",
		ordersSegment + ".index":                  "",
	} {
		if got, found := files[name]; !found || !strings.HasSuffix(got, want) {
			t.Errorf("%s (found: %t) is %q, want the end %q", name, found, got, want)
		}
	}
	for name := range files {
		if path.Dir(name) == "/data" && !strings.HasSuffix(name, "-offset-checkpoint") &&
			!slices.Contains([]string{".lock", ".kafka_cleanshutdown", "meta.properties", "kafka-export.json", "kafka-export.snapshot"}, path.Base(name)) {
			t.Errorf("%s remains", name)
		}
	}

	batch, _, err := record.Next([]byte(files["/data/__share_group_state-0/00000000000000000000.log"]))
	testcluster.Must(t, err)
	testcluster.Must(t, errors.Join(batch.Check(), batch.Walk(1<<20, func(r record.Record) error {
		state, err := sharestate.ParseValue(r.Value)
		if state.StateEpoch != 0 || state.StartOffset != 1 {
			t.Errorf("the share state is %+v", state)
		}
		return err
	})))

	// The operator can change their mind before Kafka has started.
	plan, err := kafkadata.Check(t.Context(), s.disk, kafkadata.Options{Dirs: s.dirs, NodeID: 1})
	testcluster.Must(t, err)
	testcluster.Must(t, plan.Findings.Err())
}

func TestALostRegistryGetsAnEmptyLog(t *testing.T) {
	t.Parallel()
	s := stopCluster(t, 1)[0]
	s.metadata.Image, _ = s.metadata.Image.Apply(s.metadata.Index+1, []*metadata.Record{s.metadata.Image.RetireRegistry()})
	snapshot, err := export.Translate(s.metadata, "")
	testcluster.Must(t, err)
	for range 2 { // the repetition finds the log of the first export
		testcluster.Must(t, s.export(s.disk, snapshot))
		files := s.files("/data")
		if got := files["/data/confluent-schemas.tsv"]; got != "0 records, IDs above 1000000" {
			t.Errorf("the schemas are %q", got)
		}
		if _, found := files["/data/__schema_registry-0/partition.metadata"]; !found {
			t.Error("the log is missing")
		}
	}
}

func TestAFullDiskUsesTheReserve(t *testing.T) {
	t.Parallel()
	s := stopCluster(t, 1)[0]
	testcluster.Must(t, vfs.ReplaceFileDurable(s.disk, "/data/reserve", make([]byte, 1<<20)))
	const large = 1 << 40
	s.disk.SetCapacity(large, 0)
	_, free, err := s.disk.Usage("/data")
	testcluster.Must(t, err)
	s.disk.SetCapacity(large-free, 0)
	if err := vfs.ReplaceFile(s.disk, "/probe", []byte("x")); !vfs.OutOfSpace(err) {
		t.Fatalf("the disk is not full: %v", err)
	}
	testcluster.Must(t, s.export(s.disk, s.snapshot))
}

func TestTopicsNamedLikeOwnFilesAreKept(t *testing.T) {
	t.Parallel()
	topics := []string{"shared.wal", "shared.wallet", "__raft_metadata-0", "remote-cache", "reserve"}
	s := stopCluster(t, 1, topics...)[0]
	testcluster.Must(t, s.export(s.disk, s.snapshot))
	for _, name := range topics {
		_, err := s.disk.Stat("/data/" + name + "-0/partition.metadata")
		testcluster.Must(t, err)
	}
}

func TestACorruptManifestIsRejected(t *testing.T) {
	t.Parallel()
	const name = "/data/kafka-export.json"
	s := stopCluster(t, 1)[0]
	testcluster.Must(t, s.export(s.disk, s.snapshot))
	testcluster.Must(t, vfs.ReplaceFile(s.disk, name, []byte(strings.Replace(s.files("/data")[name], `"Start":1`, `"Start":3`, 1))))
	testcluster.Must(t, datadir.MarkExporting(s.disk, "/data"))
	s.wantRejected(s.snapshot, "checksum does not match")
}

func TestPowerCutAtEveryStep(t *testing.T) {
	t.Parallel()
	const writes = vfstest.OpCreate | vfstest.OpWrite | vfstest.OpSync | vfstest.OpMkdir | vfstest.OpRemove | vfstest.OpRename | vfstest.OpSyncDir
	original := stopCluster(t, 1)[0]
	rng := rand.New(rand.NewPCG(1, 2))
	for _, original.dirs.Metadata = range []string{"", "/metadata"} {
		reference := original.clone()
		testcluster.Must(t, reference.export(reference.disk, original.snapshot))
		want := reference.files("/")
		for step, done := 0, false; !done; step++ {
			running := original.clone()
			faults := vfstest.NewFaults(running.disk)
			faults.Inject(vfstest.Rule{Ops: writes, After: step, Err: vfstest.ErrCrashed})
			done = running.export(faults, original.snapshot) == nil
			for range 4 {
				s := running
				s.disk = running.disk.CrashClone(rng)
				if _, err := datadir.LoadMeta(s.disk, "/data"); err == nil {
					files := s.files("/")
					for name, content := range original.files("/") {
						if files[name] != content {
							t.Fatalf("step %d: Chronik can start, but %s has changed", step, name)
						}
					}
				}
				if (done || datadir.IsKafka(s.disk, "/data")) && !maps.Equal(want, s.files("/")) {
					t.Fatalf("step %d: Kafka can start on an incomplete export: %s", step, cmp.Diff(want, s.files("/")))
				}
				_, metaErr := datadir.LoadMeta(s.disk, "/data")
				_, copyErr := export.LoadSnapshot(s.disk, "/data/kafka-export.snapshot")
				if metaErr != nil && copyErr != nil {
					t.Fatalf("step %d: Chronik cannot start, and the directory has no snapshot: %v", step, copyErr)
				}
				if err := s.export(s.disk, original.snapshot); err != nil || !maps.Equal(want, s.files("/")) {
					t.Fatalf("step %d: the repetition gave error %v and differs: %s", step, err, cmp.Diff(want, s.files("/")))
				}
			}
		}
	}
}

func TestAStaleSnapshotIsRejectedAndReplaced(t *testing.T) {
	t.Parallel()
	nodes := stopCluster(t, 3)
	first, last := nodes[0], nodes[2]
	testcluster.Must(t, first.export(first.disk, first.snapshot))
	last.wantRejected(first.snapshot, "the snapshot is stale")

	transfer := vfstest.NewMem()
	testcluster.Must(t, last.snapshot.Save(transfer, "/snapshot"))
	newest, err := export.LoadSnapshot(transfer, "/snapshot")
	testcluster.Must(t, err)
	testcluster.Must(t, first.export(first.disk, newest))
	testcluster.Must(t, last.export(last.disk, last.snapshot))
	if dir := "/data/__cluster_metadata-0"; !maps.Equal(first.files(dir), last.files(dir)) {
		t.Error("the nodes have different metadata")
	}
	first.wantRejected(first.snapshot, "the snapshot is stale")

	pending := export.IsPending(first.disk, first.dirs)
	testcluster.Must(t, vfs.ReplaceFile(first.disk, "/data/__cluster_metadata-0/quorum-state", nil))
	if started := export.IsPending(first.disk, first.dirs); !pending || started {
		t.Errorf("the export is pending before Kafka starts: %t, and afterward: %t", pending, started)
	}
	first.wantRejected(newest, "Kafka would truncate the exported replicas")
}

// startAlone returns the last node of a cluster that was shut down or killed, and has then run without a quorum.
func startAlone(t *testing.T, killed bool) stopped {
	s := stopped{T: t, dirs: kafkadata.Dirs{Data: "/data"}}
	testcluster.Bubble(t, func(inner *testing.T) {
		c := testcluster.StartFixture(inner, testcluster.Options{Nodes: 3})
		c.CreateTopic("orders", 3, 3)
		c.Kafka.Close()
		n := c.Nodes[2]
		c.Must(errors.Join(c.Nodes[0].Stop(), c.Nodes[1].Stop()))
		if killed {
			n.Kill()
		} else {
			c.Must(n.Stop())
		}
		n.Start()
		c.Await("the attempt to register", func() bool { return strings.Contains(c.RecentLogs(), "waiting to register as broker") })
		c.Must(n.Stop())
		s.disk = n.Snapshot()
		var err error
		s.metadata, err = n.ReadMetadata()
		c.Must(err)
		s.snapshot, err = export.Translate(s.metadata, "")
		c.Must(err)
	})
	return s
}

func TestANodeThatHasStartedWithoutAQuorumCanBeExported(t *testing.T) {
	t.Parallel()
	for _, killed := range []bool{false, true} {
		s := startAlone(t, killed)
		n, err := export.Open(s.disk, s.dirs, func() (*export.Metadata, error) { return s.metadata, nil })
		testcluster.Must(t, err)
		findings, err := n.Check(s.snapshot)
		testcluster.Must(t, err)
		if warns := strings.Contains(fmt.Sprint(findings), "since a crash"); warns != killed || (n.BrokerEpoch == -1) != killed {
			t.Errorf("killed: %t; the epoch of the clean shutdown is %d, and the findings are %v", killed, n.BrokerEpoch, findings)
		}
		testcluster.Must(t, s.export(s.disk, s.snapshot))
		testcluster.Must(t, s.export(s.disk, s.snapshot)) // from the manifest
	}
}

func TestAnExportIsNewerThanTheImportedMetadataLog(t *testing.T) {
	t.Parallel()
	s := stopCluster(t, 1)[0]
	imported := &clusterv1.KafkaPosition{Epoch: 70, Offset: 9000}
	origin := metadata.KafkaOriginRecord(&metadatav1.KafkaOrigin{MetadataEnd: imported})
	s.metadata.Image, _ = s.metadata.Image.Apply(s.metadata.Index+1, []*metadata.Record{origin})
	snapshot, err := export.Translate(s.metadata, "")
	testcluster.Must(t, err)
	testcluster.Must(t, s.export(s.disk, snapshot))
	log, err := kafkadata.ReadMetadata(s.disk, s.dirs)
	testcluster.Must(t, err)
	if log.End.Epoch <= imported.GetEpoch() || log.End.Offset <= imported.GetOffset() {
		t.Errorf("the exported log ends at %+v, and the imported log at %v", log.End, imported)
	}
}

func TestARemovedNodeIsNotToldToRestart(t *testing.T) {
	t.Parallel()
	s := stopCluster(t, 1)[0]
	testcluster.Must(t, datadir.RemoveCleanShutdown(s.disk, "/data"))
	_, err := export.Open(s.disk, s.dirs, func() (*export.Metadata, error) { return nil, export.ErrRemoved })
	if !errors.Is(err, export.ErrRemoved) || !strings.Contains(err.Error(), "export only the remaining nodes") {
		t.Errorf("got %v", err)
	}
}

func TestARejectedNodeIsUnchanged(t *testing.T) {
	t.Parallel()
	original := stopCluster(t, 1)[0]
	for message, change := range map[string]func(*stopped) error{
		"not shut down cleanly": func(s *stopped) error { return datadir.RemoveCleanShutdown(s.disk, "/data") },
		"last ran on":           func(s *stopped) error { return datadir.WriteCleanShutdown(s.disk, "/data", 1) },
		"do not hold offsets":   func(s *stopped) error { return vfs.ReplaceFile(s.disk, ordersSegment+".log", nil) },
		"log orders-0":          func(s *stopped) error { return s.disk.RemoveAll("/data/orders-0") },
		"it is missing":         func(s *stopped) error { return s.disk.Remove("/data/recovery-point") },
		"lost+found":            func(s *stopped) error { return s.disk.Mkdir("/data/lost+found") },
		"belongs to another node": func(s *stopped) error {
			s.dirs.Metadata = "/"
			return datadir.SaveMeta(s.disk, "/", &datadir.Meta{NodeID: 1})
		},
		"from before this node's import": func(s *stopped) (err error) {
			earlier := *s.metadata
			earlier.InitialVoters = []datadir.InitialVoter{{NodeID: 1, DirectoryID: [16]byte{1}}}
			earlier.Term++
			s.snapshot, err = export.Translate(&earlier, "")
			return err
		},
		"snapshot to cluster other": func(s *stopped) error {
			s.snapshot = new(*s.snapshot)
			s.snapshot.Source.ClusterID = "other"
			return nil
		},
		"read-only mirror": func(s *stopped) (err error) {
			m := *s.metadata
			id := m.Image.TopicByName("orders").ID
			m.Image, _ = m.Image.Apply(m.Index+1, []*metadata.Record{
				metadata.MirrorTopicRecord(id, &clusterv1.MirrorTopic{Mirror: "dr", State: clusterv1.MirrorState_MIRROR_STATE_MIRRORING}),
				metadata.MirrorPartitionRecord(id, 0, &clusterv1.MirrorPartition{Phase: clusterv1.MirrorPhase_MIRROR_PHASE_COPYING}),
			})
			s.snapshot, err = export.Translate(&m, "")
			return err
		},
		"tiered records": func(s *stopped) (err error) {
			m := *s.metadata
			pointer := metadata.TierRecord(m.Image.TopicByName("orders").ID, 0, metadata.TierPointer{Version: 1, End: 1})
			m.Image, _ = m.Image.Apply(m.Index+1, []*metadata.Record{pointer})
			s.snapshot, err = export.Translate(&m, "")
			return err
		},
	} {
		s := original.clone()
		testcluster.Must(t, change(&s))
		s.wantRejected(s.snapshot, message)
	}
}

func TestASeparateMetadataDirectory(t *testing.T) {
	t.Parallel()
	s := stopCluster(t, 1)[0]
	s.dirs.MetadataOnly = true
	testcluster.Must(t, s.disk.Mkdir("/data/lost+found"))
	n, err := export.Open(s.disk, s.dirs, func() (*export.Metadata, error) { return s.metadata, nil })
	testcluster.Must(t, err)
	if findings, err := n.Check(s.snapshot); err != nil || strings.Contains(fmt.Sprint(findings), "lost+found") {
		t.Errorf("got %v, %v; Kafka ignores the directory", findings, err)
	}
	for logDirs, want := range map[string]string{
		"/data,/b": "log.dirs=/data,/b",
		"/b,/data": "log.dirs=/b,/data and metadata.log.dir=/data",
		"/a,/b":    "log.dirs=/a,/b and metadata.log.dir=/data",
	} {
		if got := n.KafkaPaths(strings.Split(logDirs, ",")); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestSettings(t *testing.T) {
	t.Parallel()
	s := stopCluster(t, 1)[0].snapshot
	configs, findings := fmt.Sprint(s.Image.Configs), fmt.Sprint(s.Findings)
	if !strings.Contains(configs, "orders}:map[retention.ms:-1]") || !strings.Contains(findings, "dropped topic orders produce.validation") {
		t.Errorf("configurations %s, findings %s", configs, findings)
	}
	if !strings.Contains(configs, "__share_group_state}:map[cleanup.policy:delete") {
		t.Errorf("Kafka would compact its share updates: %s", configs)
	}
	if s.Image.Features[metadata.ELRVersion] != 0 || s.Image.NextProducerID == 0 {
		t.Errorf("features %v, next producer id %d", s.Image.Features, s.Image.NextProducerID)
	}
}

func TestSettingsAreStoredInKafkasForm(t *testing.T) {
	t.Parallel()
	testcluster.Bubble(t, func(t *testing.T) {
		c := testcluster.StartFixture(t, testcluster.Options{Nodes: 1})
		c.CreateTopic("orders", 1, 1, "cleanup.policy=compact,")
		_, err := c.Admin.AlterTopicConfigs(c.Ctx, []kadm.AlterConfig{{Name: "leader.replication.throttled.replicas", Value: new("0:1,,")}}, "orders")
		c.Must(err)
		want := map[string]string{"cleanup.policy": "compact", "leader.replication.throttled.replicas": "0:1"}
		if got := c.Image().TopicByName("orders").Configs; !maps.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}
