package mirror_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/chronik-stream/chronik/internal/client/mirrors"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// restoreTime is how long a node is down for the restore of its disk.
const restoreTime = 5 * time.Second

// replicaOf returns the node with replica i of a topic's first partition.
func (c *cluster) replicaOf(topic string, i int) *testcluster.Node {
	return c.Node(c.Image().TopicByName(topic).Partitions[0].Replicas[i])
}

// snapshotNode copies a node's disk, and returns a function that restarts the node with that copy.
func (c *cluster) snapshotNode(n *testcluster.Node) (revert func()) {
	c.Must(n.Stop())
	restore := n.Backup()
	c.StartNodes(n)
	return func() {
		c.Must(n.Stop())
		time.Sleep(restoreTime)
		restore()
		c.StartNodes(n)
	}
}

// snapshotRunning is snapshotNode for a copy that the controller cannot recognize, because the node crashes in the same run.
func (c *cluster) snapshotRunning(n *testcluster.Node) (revert func()) {
	older := n.Snapshot()
	return func() {
		n.Kill()
		n.Restore(older)
		c.StartNodes(n)
	}
}

// snapshotDrive copies a node's second disk, and returns a function that mounts the copy while the node runs.
func (c *cluster) snapshotDrive(n *testcluster.Node) (revert func()) {
	path := testcluster.DrivePath(1)
	older := n.Drive(path).Snapshot()
	return func() {
		n.Drive(path).Unmount()
		c.AwaitImage("the disk is offline", func(img *metadata.Image) bool { return len(img.Broker(n.ID).Directories) == 1 })
		older.Mount(path)
	}
}

// The old and the new record have the same offset and leader epoch.
func TestADiskSnapshotDoesNotUndoAResync(t *testing.T) {
	for name, c := range map[string]struct {
		options  testcluster.Options
		snapshot func(*cluster, *testcluster.Node) func()
	}{
		"of a node":         {testcluster.Options{Nodes: 3}, (*cluster).snapshotNode},
		"of a running node": {testcluster.Options{Nodes: 3}, (*cluster).snapshotRunning},
		"of one disk": {
			testcluster.Options{Nodes: 3, Drives: 1, Properties: map[string]string{"cordoned.log.dirs": testcluster.DrivePath(0)}},
			(*cluster).snapshotDrive,
		},
	} {
		t.Run(name, func(t *testing.T) {
			testcluster.RunLong(t, func(t *testing.T) {
				src, dst := startPair(t, testcluster.Options{}, c.options)
				src.CreateTopic("t", 1, -1)
				revertSource := src.snapshotNode(src.Node(1))
				src.Produce("t", 0, "old")
				dst.mirrorAll()
				awaitCopied(src, dst, "t")
				revert := c.snapshot(dst, dst.replicaOf("t", 1))

				revertSource()
				src.Produce("t", 0, "new")
				src.Produce("t", 0, "newer")
				dst.awaitState("t", clusterv1.MirrorState_MIRROR_STATE_STOPPED)
				dst.Must(mirrors.Resync(dst.Ctx, dst.Kafka, mirrorName, "t", true))
				awaitCopied(src, dst, "t")

				revert()
				awaitCopied(src, dst, "t")
			})
		})
	}
}

func TestADiskSnapshotKeepsTheLastLogOfAPartition(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{}, testcluster.Options{Nodes: 3, Properties: map[string]string{"default.replication.factor": "2"}})
		src.CreateTopic("t", 1, -1)
		src.Produce("t", 0, "kept")
		dst.mirrorAll()
		awaitCopied(src, dst, "t")
		dst.failOver("t")
		_, err := dst.undo(true)
		dst.Must(err)
		src.Produce("t", 0, "kept too")
		awaitCopied(src, dst, "t")
		lost, n := dst.replicaOf("t", 0), dst.replicaOf("t", 1)
		dst.Must(n.Stop())
		restore := n.Backup()
		dst.StartNodes(n)
		dst.Must(n.Stop())
		lost.Kill()

		time.Sleep(restoreTime)
		restore()
		dst.StartNodes(n)
		log, err := readLog(n, "t", 0)
		if err != nil || len(log.batches) != 2 {
			t.Errorf("the log has %d batches (%v), want 2", len(log.batches), err)
		}
	})
}

func TestADiskSnapshotOfTheOnlyReplicaNeedsConsent(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{}, testcluster.Options{Nodes: 3, Properties: map[string]string{"default.replication.factor": "1"}})
		src.CreateTopic("t", 1, -1)
		src.Produce("t", 0, "shared")
		dst.mirrorAll()
		awaitCopied(src, dst, "t")
		dst.failOver("t")
		dst.ProduceWith(dst.NewClient(), "t", 0, "drill")
		revert := dst.snapshotNode(dst.replicaOf("t", 0))
		awaitCopied(dst, dst, "t")
		_, err := dst.undo(true)
		dst.Must(err)
		src.Produce("t", 0, "real")
		awaitCopied(src, dst, "t")
		dst.failOver("t")

		revert()
		n := dst.replicaOf("t", 0)
		for range 2 {
			dst.awaitOutdated(n)
			dst.Must(n.Stop())
			dst.StartNodes(n)
		}

		dst.acceptOutdated(n)
		dst.expectCommitted("t", "shared", "drill")

		// The consent does not extend to the next undo.
		dst.setSource(mirrorName, src) // the snapshot lacks the unsynced file
		revert = dst.snapshotRunning(n)
		_, err = dst.undo(true)
		dst.Must(err)
		awaitCopied(src, dst, "t")
		revert()
		dst.awaitOutdated(n)
	})
}

func (c *cluster) awaitOutdated(n *testcluster.Node) {
	c.T.Helper()
	c.Await("the log is offline", func() bool {
		p, err := n.Node().Replicas().ByName([]byte("t"), 0)
		return err == nil && errors.Is(p.CheckWritable(), storage.ErrIncomplete)
	})
}

// acceptOutdated restarts a node with the effect of repair-log.
func (c *cluster) acceptOutdated(n *testcluster.Node) {
	c.T.Helper()
	c.Must(n.Stop())
	found, err := storage.FindCorruptLogs(n.Files(), testcluster.DataDir)
	if err != nil || len(found) != 1 || !strings.Contains(found[0].Reason.Error(), "discarded") {
		c.T.Fatalf("repair-log finds %v (%v)", found, err)
	}
	c.Must(found[0].Repair(n.Files(), testcluster.DataDir))
	c.StartNodes(n)
}

func TestADiskSnapshotOfTheOnlyReplicaIsNamedAsACause(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{}, testcluster.Options{Nodes: 3, Properties: map[string]string{"default.replication.factor": "1"}})
		src.CreateTopic("t", 1, -1)
		src.Produce("t", 0, "shared")
		dst.mirrorAll()
		awaitCopied(src, dst, "t")
		dst.failOver("t")
		dst.ProduceWith(dst.NewClient(), "t", 0, "drill")
		n := dst.replicaOf("t", 0)
		revert := dst.snapshotNode(n)
		awaitCopied(dst, dst, "t")
		_, err := dst.undo(true)
		dst.Must(err)
		dst.AwaitImage("the copy's progress", func(img *metadata.Image) bool {
			state := img.TopicByName("t").Partitions[0].Mirror()
			return state.GetStamp() > 0 && state.GetProgress() != nil
		})
		awaitError := func(text string) {
			dst.Await("the error "+text, func() bool {
				described, err := mirrors.Describe(dst.Ctx, dst.Kafka, mirrorName)
				return err == nil && strings.Contains(strings.Join(mirrors.Errors(mirrors.Of(described).Topics), " "), text)
			})
		}

		revert()
		dst.setSource(mirrorName, src) // the snapshot lacks the unsynced file
		dst.awaitOutdated(n)
		awaitError("cannot use its log")
		dst.acceptOutdated(n)
		awaitError("delete the topic here")
	})
}

// restoreFollower kills the leader of topic t, and restores its follower n from a snapshot that predates a resync. The old
// and the new record have the same offset and leader epoch.
func restoreFollower(t *testing.T) (src, dst *cluster, leader, n *testcluster.Node) {
	src, dst = startPair(t, testcluster.Options{}, testcluster.Options{Nodes: 3})
	src.CreateTopic("t", 1, -1)
	revertSource := src.snapshotNode(src.Node(1))
	src.Produce("t", 0, "old")
	dst.mirrorAll()
	awaitCopied(src, dst, "t")
	leader, n = dst.Node(1), dst.Node(2)
	dst.Must(n.Stop())
	restore := n.Backup()
	dst.StartNodes(n)
	revertSource()
	src.Produce("t", 0, "new")
	src.Produce("t", 0, "newer")
	dst.awaitState("t", clusterv1.MirrorState_MIRROR_STATE_STOPPED)
	dst.Must(mirrors.Resync(dst.Ctx, dst.Kafka, mirrorName, "t", true))
	awaitCopied(src, dst, "t")
	dst.assign("t", leader.ID, n.ID)
	dst.failOver("t")

	dst.Must(n.Stop())
	leader.Kill()
	time.Sleep(restoreTime)
	restore()
	dst.StartNodes(n)
	dst.awaitOutdated(n)
	dst.acceptOutdated(n)
	return src, dst, leader, n
}

func TestAnAcceptedDiskSnapshotDoesNotFollowAnotherLeader(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst, leader, _ := restoreFollower(t)
		dst.StartNodes(leader)
		awaitCopied(src, dst, "t")
	})
}

func TestAnAcceptedDiskSnapshotThatLeadsReplacesTheOtherLogs(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		_, dst, abandoned, n := restoreFollower(t)
		dst.Await("the unclean election", func() bool {
			_, err := dst.Admin.ElectLeaders(dst.Ctx, kadm.ElectLiveReplica, kadm.TopicsSet{"t": {0: {}}})
			return err == nil && dst.Image().TopicByName("t").Partitions[0].Leader == n.ID
		})
		dst.StartNodes(abandoned)
		dst.AwaitImage("the full ISR", func(img *metadata.Image) bool { return len(img.TopicByName("t").Partitions[0].ISR) == 2 })
		awaitCopied(dst, dst, "t")
	})
}
