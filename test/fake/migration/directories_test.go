package migration

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/client/health"
	"github.com/chronik-stream/chronik/internal/kafkadata"
	"github.com/chronik-stream/chronik/internal/kafkadata/export"
	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
)

const secondDir = "/second"

// Node a has reordered paths, and node c a separate metadata directory. Both were moving orders-0 to the second directory.
func TestImportOfTwoDirectories(t *testing.T) {
	run(t, combined, func(r *rig) {
		r.writeMetadata(1, slices.Concat(r.log, topic("orders", inSync(r.a, r.b, r.c), inSync(r.c, r.a), inSync(r.a))), r.Nodes...)
		r.writeLog("orders", 0, "abc", r.a, r.b, r.c)
		r.writeLog("orders", 1, "de", r.a, r.c)
		r.writeLog("orders", 2, "f", r.a)
		r.Node(r.a).Properties["log.dirs"] = secondDir + "," + testcluster.DataDir
		r.Node(r.c).Properties["log.dirs"] = testcluster.DataDir + "," + secondDir
		r.Node(r.c).Properties["metadata.log.dir"] = r.metadataDir(r.c)
		for _, id := range []int32{r.a, r.c} {
			r.write(id, secondDir+"/meta.properties", fmt.Sprintf("version=1\nnode.id=%d\ncluster.id=%s\n", id, clusterID))
			r.write(id, secondDir+"/.kafka_cleanshutdown", fmt.Sprintf(`{"version":0,"brokerEpoch":%d}`, brokerEpoch))
			r.write(id, secondDir+"/orders-0."+strings.Repeat("a", 32)+"-future/partition.metadata", "version: 0\ntopic_id: "+topicID("orders").String())
			r.Must(r.Node(id).Files().Rename("/data/orders-1", secondDir+"/orders-1"))
		}
		r.start(r.a, r.b, r.c)
		k := r.client()
		defer k.Close()
		r.Must(health.FinishImport(r.T.Context(), k))
		for _, id := range []int32{r.a, r.c} {
			for path, want := range map[string]bool{
				secondDir + "/orders-0": true, "/data/orders-0": false, secondDir + "/orders-1": true, r.metadataDir(id) + "/log-directories": true,
				secondDir + "/kafka.original": false, "/data/kafka.original": false, "/metadata/kafka.original": false,
			} {
				wait.For(r.T, path, func() error {
					if found, err := vfs.Exists(r.Node(id).Files(), path); err != nil || found != want {
						return fmt.Errorf("on node %d, it exists: %t, error %v", id, found, err)
					}
					return nil
				})
			}
		}
		for i, want := range []int64{3, 2, 1} {
			result := k.ProduceSync(r.T.Context(), &kgo.Record{Topic: "orders", Partition: int32(i)})
			if r.Must(result.FirstErr()); result[0].Record.Offset != want {
				r.T.Errorf("orders-%d continues at offset %d, want %d", i, result[0].Record.Offset, want)
			}
		}
	})
}

// stoppedPair is a stopped node with a second disk, which has a log and the staging directory of a move.
type stoppedPair struct {
	stopped
	second *vfstest.Mem
}

func stopPair(t *testing.T) (s stoppedPair) {
	testcluster.Bubble(t, func(inner *testing.T) {
		c := testcluster.StartFixture(inner, testcluster.Options{Nodes: 1, Drives: 1})
		c.CreateTopic("orders", 2, 1, "retention.ms=-1")
		for i := range int32(2) {
			c.Must(c.Kafka.ProduceSync(c.Ctx, &kgo.Record{Topic: "orders", Partition: i, Timestamp: time.UnixMilli(1)}).FirstErr())
		}
		wait.For(inner, "a replica in each directory", func() error {
			p := c.Image().TopicByName("orders").Partitions
			if dirs := slices.Concat(p[0].Directories, p[1].Directories); len(dirs) < 2 || dirs[0] == dirs[1] || slices.Contains(dirs, [16]byte{}) {
				return fmt.Errorf("directories %v", dirs)
			}
			return nil
		})
		c.Kafka.Close()
		n, path := c.Nodes[0], testcluster.DrivePath(1)
		c.Must(n.Stop())
		s = stoppedPair{stopped{T: t, disk: n.Snapshot(), dirs: kafkadata.Dirs{Data: "/data", Others: []string{path}}}, n.Drive(path).Files().CrashClone(rand.New(rand.NewPCG(1, 1)))}
		for _, dir := range s.dirs.All() {
			c.Must(vfs.ReplaceFileDurable(s.mounted(), dir+"/reserve", nil)) // only its size would slow the tests
		}
		c.Must(vfs.MkdirAllDurable(s.second, "/"+storage.LogID{Topic: "orders", TopicID: [16]byte{1}}.MoveName()+"/log"))
		c.Must(vfs.ReplaceFileDurable(s.second, "/"+storage.LogID{Topic: "orders", TopicID: [16]byte{1}}.MoveName()+"/log/0.log", nil))
		var err error
		s.metadata, err = n.ReadMetadata()
		c.Must(err)
		s.snapshot, err = export.Translate(s.metadata, "")
		c.Must(err)
	})
	return s
}

func (s stoppedPair) mounted() vfs.FS {
	m := vfstest.NewMounts(s.disk)
	m.Mount(testcluster.DrivePath(1), s.second)
	return m
}

func (s stoppedPair) crashed(rng *rand.Rand) stoppedPair {
	s.disk, s.second = s.disk.CrashClone(rng), s.second.CrashClone(rng)
	return s
}

// all returns the files of both disks.
func (s stoppedPair) all() map[string]string {
	files := s.files("/")
	for name, content := range (stopped{T: s.T, disk: s.second}).files("/") {
		files[testcluster.DrivePath(1)+name] = content
	}
	return files
}

// wantKafkasForm imports the result of an export, as Kafka would load it.
func (s stoppedPair) wantKafkasForm() {
	plan, err := kafkadata.Check(s.Context(), s.mounted(), kafkadata.Options{Dirs: s.dirs, NodeID: 1})
	testcluster.Must(s.T, err)
	testcluster.Must(s.T, plan.Findings.Err())
	if found := fmt.Sprint(plan.Findings); !plan.Clean || !strings.Contains(found, "logs 2,") || strings.Contains(found, "dropped") {
		s.Errorf("Clean is %t, findings %s", plan.Clean, found)
	}
	if names := fmt.Sprint(slices.Sorted(maps.Keys(s.all()))); strings.Contains(names, "-move") || strings.Contains(names, datadir.MembersName) {
		s.Errorf("Chronik's files remain in %s", names)
	}
}

func TestPowerCutDuringExportOfTwoDisks(t *testing.T) {
	t.Parallel()
	const writes = vfstest.OpCreate | vfstest.OpWrite | vfstest.OpSync | vfstest.OpMkdir | vfstest.OpRemove | vfstest.OpRename | vfstest.OpSyncDir
	original, rng := stopPair(t), rand.New(rand.NewPCG(1, 2))
	before := original.all()
	for _, kafkasMetadata := range []string{"/data", "/metadata"} {
		original.dirs.Metadata = kafkasMetadata
		reference := original.crashed(rng)
		testcluster.Must(t, reference.export(reference.mounted(), original.snapshot))
		reference.wantKafkasForm()
		want := reference.all()
		for step, done := 0, false; !done; step++ {
			running := original.crashed(rng)
			faults := vfstest.NewFaults(running.mounted())
			faults.Inject(vfstest.Rule{Ops: writes, After: step, Err: vfstest.ErrCrashed})
			done = running.export(faults, original.snapshot) == nil
			for range 2 {
				s := running.crashed(rng)
				files := s.all()
				if _, err := datadir.LoadMeta(s.disk, "/data"); err == nil {
					for name, content := range before {
						if files[name] != content {
							t.Fatalf("step %d: Chronik can start, but %s has changed", step, name)
						}
					}
				}
				if admitsKafka := strings.HasPrefix(files[kafkasMetadata+"/meta.properties"], "version=1"); (done || admitsKafka) && !maps.Equal(want, files) {
					t.Fatalf("step %d: Kafka can start on an incomplete export: %s", step, cmp.Diff(want, files))
				}
				if err := s.export(s.mounted(), original.snapshot); err != nil || !maps.Equal(want, s.all()) {
					t.Fatalf("step %d: the repetition gave error %v and differs: %s", step, err, cmp.Diff(want, s.all()))
				}
			}
		}
	}
}

func TestAnExportNeedsAllDirectories(t *testing.T) {
	t.Parallel()
	original := stopPair(t)
	for message, change := range map[string]func(*stoppedPair) error{
		"/disk1 is offline":       func(s *stoppedPair) error { s.second = vfstest.NewMem(); return nil },
		"is not in log.dirs":      func(s *stoppedPair) error { s.dirs.Others = nil; return nil },
		"when the node shut down": func(s *stoppedPair) error { return datadir.WriteCleanShutdown(s.second, "/", 0) },
		"not the node's metadata": func(s *stoppedPair) error { s.dirs = kafkadata.Dirs{Data: s.dirs.Others[0]}; return nil },
		"is in both": func(s *stoppedPair) error {
			return vfs.ReplaceFile(s.second, "/recovery-point", []byte(s.all()["/data/recovery-point"]))
		},
		"not the one that the metadata names": func(s *stoppedPair) (err error) {
			s.snapshot, err = export.Translate(s.metadata, "")
			for _, topic := range s.snapshot.Image.Topics {
				topic.Partitions[0].Directories[0] = kraft.UUID{9, 9}
			}
			return err
		},
	} {
		s := original.crashed(rand.New(rand.NewPCG(1, 1)))
		testcluster.Must(t, change(&s))
		before := s.all()
		if err := s.export(s.mounted(), s.snapshot); err == nil || !strings.Contains(err.Error(), message) || !maps.Equal(before, s.all()) {
			t.Errorf("got error %v, want %q and no change", err, message)
		}
	}
}
