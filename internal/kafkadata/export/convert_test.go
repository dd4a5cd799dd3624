package export

import (
	"errors"
	"strings"
	"syscall"
	"testing"

	"github.com/chronik-stream/chronik/internal/kafkadata"
	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/storage"
)

func TestTheCheckpointsOmitObsoleteLogs(t *testing.T) {
	n, image := &Node{ID: 1, fs: vfstest.NewMem(), dirs: kafkadata.Dirs{Data: "/data"}}, kraft.NewImage()
	add := func(topic string, logID, topicID byte, replica int32) error {
		n.Logs = append(n.Logs, storage.ClosedLog{
			ID: storage.LogID{Topic: topic, TopicID: [16]byte{logID}}, Start: 5, End: 9, HighWatermark: 9, CleanPoint: 9,
		})
		return errors.Join(
			image.Apply(kraft.Record{Data: kraft.Topic{Name: topic, TopicID: [16]byte{topicID}}}),
			image.Apply(kraft.Record{Data: kraft.Partition{TopicID: [16]byte{topicID}, Replicas: []int32{replica}}}),
		)
	}
	if err := errors.Join(
		add("current", 1, 1, 1), add("recreated", 2, 3, 1), add("moved", 4, 4, 2), n.fs.MkdirAll("/data"), n.writeCheckpoints("/data", image),
	); err != nil {
		t.Fatal(err)
	}
	for name, offset := range map[string]string{"log-start": "5", "recovery-point": "9", "replication": "9", "cleaner": "0"} {
		if p, err := vfs.ReadFile(n.fs, n.path(name+"-offset-checkpoint")); string(p) != "0\n1\ncurrent 0 "+offset+"\n" {
			t.Errorf("%s-offset-checkpoint is %q, error %v", name, p, err)
		}
	}
}

func TestTheClusterIDIsEscaped(t *testing.T) {
	n := &Node{ID: 1, fs: vfstest.NewMem(), dirs: kafkadata.Dirs{Data: "/data", Metadata: "/data"}, Position: Position{ClusterID: `a\b`}}
	if err := errors.Join(n.fs.MkdirAll("/data"), n.commit()); err != nil {
		t.Fatal(err)
	}
	if p, err := vfs.ReadFile(n.fs, n.path(metaName)); !strings.Contains(string(p), `cluster.id=a\\b`+"\n") {
		t.Errorf("%s is %q, error %v", metaName, p, err)
	}
}

func TestTheReserveOfASecondaryDirectoryIsReleased(t *testing.T) {
	const size = 1 << 16
	disk := vfstest.NewMem()
	n := &Node{fs: disk, dirs: kafkadata.Dirs{Data: "/data", Others: []string{"/other"}}}
	err := errors.Join(disk.MkdirAll("/other"), vfs.ReplaceFile(disk, "/other/reserve", make([]byte, size)))
	if err != nil {
		t.Fatal(err)
	}
	disk.SetCapacity(size, 0)
	err = n.WithReserve(func() error { return vfs.ReplaceFile(disk, "/other/snapshot", []byte("metadata")) })
	if err != nil {
		t.Error(err)
	}
}

func TestALogIsConvertedAgainIfTheDiskSeemsFull(t *testing.T) {
	for failures, want := range map[int]error{1: nil, 2: syscall.ENOSPC} {
		disk := vfstest.NewFaults(vfstest.NewMem())
		n := &Node{fs: disk, dirs: kafkadata.Dirs{Data: "/data"}, Logs: []storage.ClosedLog{{ID: storage.LogID{Topic: "a"}}}}
		disk.Inject(vfstest.Rule{Ops: vfstest.OpRename, Times: failures, Err: syscall.ENOSPC})
		err := errors.Join(disk.MkdirAll("/data/a-0"), n.convertLogs(t.Context()))
		if !errors.Is(err, want) {
			t.Errorf("after %d failures: error %v, want %v", failures, err, want)
		}
	}
}

func TestAStrayLogKeepsOnlyAnEmptySegment(t *testing.T) {
	const segment = "/00000000000000000000.log"
	n, stray := &Node{fs: vfstest.NewMem()}, "/data/"+storage.LogID{Topic: "a"}.StrayName()
	err := errors.Join(
		n.fs.MkdirAll(stray), vfs.ReplaceFile(n.fs, stray+segment, []byte("records")), vfs.ReplaceFile(n.fs, stray+"/other", []byte("other")),
		n.hideStrays("/data"), n.hideStrays("/data"),
	)
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{segment: "", "/files" + segment: "records", "/files/other": "other"} {
		if p, err := vfs.ReadFile(n.fs, stray+name); string(p) != want || err != nil {
			t.Errorf("%s is %q, want %q; error %v", name, p, want, err)
		}
	}
}
