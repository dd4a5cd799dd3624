package logdirs

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/problem"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
)

// A flag or variable for log.dirs turns the metadata.log.dir of a properties file into kafka.metadata.dir.
func TestAnOverriddenMetadataDirectoryIsNotReplaced(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, testcluster.Options{Properties: map[string]string{"log.dirs": disk1, "metadata.log.dir": disk2, "data.dir": disk1}}, 1)
		n := c.Nodes[0]
		c.Must(n.Stop())
		n.NewDrive().Mount(disk3)
		n.Properties = map[string]string{"log.dirs": disk1 + "," + disk3, "metadata.log.dir": disk1, "kafka.metadata.dir": disk2, "replace.disk.auto": "true"}
		n.Start()
		c.awaitExit(n, "set metadata.log.dir="+disk2)
	})
}

func TestANewDirectoryDoesNotReplaceAnUnreadableMetadataDirectory(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, testcluster.Options{Properties: map[string]string{"log.dirs": disk1, "data.dir": disk1}}, 1)
		n := c.Nodes[0]
		c.write(2, 1)
		c.Must(n.Stop())
		n.Properties = map[string]string{"log.dirs": disk2 + "," + disk1, "data.dir": disk2, "replace.disk.auto": "true"}
		c.Must(n.Drive(disk1).Files().Rename("/meta.properties", "/saved"))
		n.Start()
		c.awaitExit(n, disk1+" is unreadable")
		c.Must(n.Drive(disk1).Files().Rename("/saved", "/meta.properties"))
		c.StartAll()
		c.verify()
	})
}

func TestADiskReturnsAtTheMountPointOfTheMetadataDirectory(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		properties := map[string]string{"log.dirs": disk1 + "," + disk2, "metadata.log.dir": disk3, "data.dir": disk1}
		c := start(t, testcluster.Options{Drives: 3, Properties: properties}, 2)
		n := c.Nodes[0]
		c.write(2, 1)
		c.Must(n.Stop())
		logs, meta := n.Drive(disk1), n.Drive(disk3)
		logs.Unmount()
		meta.Unmount()
		meta.Mount(disk1)
		c.StartAll()
		if text := c.problems(n, problem.Logs); !strings.Contains(text, "has swapped its mount point with "+disk1) {
			t.Errorf("the problems are %q", text)
		}
		logs.Mount(disk3)
		c.awaitHealthy()
		c.verify()
	})
}

// The ID of a new cluster does not distinguish it from the lost one if cluster.id is set.
func TestANewClusterWithTheSameIDDoesNotTakeTheLogsOfALostOne(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		properties := map[string]string{"replace.disk.auto": "true", "cluster.id": metadata.FormatID(metadata.ID{7})}
		c := start(t, testcluster.Options{Properties: properties}, 3)
		n := c.Nodes[0]
		c.write(2, 1)
		c.Must(n.Stop())
		swap := n.LoseDisk()
		n.Start()
		c.awaitExit(n, "an earlier cluster with the same ID")
		swap()
		c.StartAll()
		c.verify()
	})
}

// A copy of a node has the directory IDs of its original, and can reach the same sequence numbers.
func TestANodeAndItsCopyRejectEachOthersDisks(t *testing.T) {
	fork := func(n *testcluster.Node) { n.Fork(metadata.FormatID(metadata.ID{7})) }
	for name, tc := range map[string]struct {
		separate func(*testcluster.Node)
		inCopy   bool
		want     string
	}{
		"the disk of a fork":           {fork, false, "it belongs to cluster"},
		"the disk of a fork's origin":  {fork, true, "from which this cluster was forked"},
		"the disk of a recovered copy": {(*testcluster.Node).RecoverCluster, false, "recovery from quorum loss"},
	} {
		t.Run(name, func(t *testing.T) {
			testcluster.Run(t, func(t *testing.T) {
				c, n := onDisk1(t)
				c.Must(n.Stop())
				n.Drive(disk2).Unmount()
				original, revert := n.Drive(disk1), n.Backup()
				copied := original.Snapshot()
				copied.Mount(disk1)
				tc.separate(n)
				c.StartAll()
				c.Must(n.Stop())
				if tc.inCopy {
					original.Mount(disk1)
				} else {
					revert()
				}
				n.Start()
				c.awaitExit(n, tc.want)
				if tc.inCopy {
					copied.Mount(disk1)
				} else {
					original.Mount(disk1)
				}
				c.StartAll()
				c.Reconnect()
				c.verify()
			})
		})
	}
}

// A node recovers its logs before it knows whether the cluster accepts its new metadata directory.
func TestTheMetadataDirectoryReturnsAfterAnUnfinishedReplacement(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, testcluster.Options{Nodes: 3}, 3)
		n := c.Nodes[0]
		c.write(2, 1)
		c.Kill()
		swap := n.LoseDisk()
		n.Start()
		time.Sleep(30 * time.Second)
		n.Kill()
		swap()
		c.StartAll()
		c.Reconnect()
		c.verify()
	})
}

// An idle disk does not reveal the older copy, and must not be changed because of it.
func TestTheMetadataDirectoryReturnsAfterAnOlderCopyWasRejected(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c, n := onDisk1(t)
		time.Sleep(time.Minute)
		older := n.Backup()
		c.write(2, 1)
		time.Sleep(time.Minute)
		n.Kill()
		current := n.Backup()
		older()
		n.Start()
		<-n.Ended()
		var m interface{ Mistake() bool }
		if !errors.As(n.Err(), &m) || !m.Mistake() {
			t.Errorf("systemd would restart the node after %v", n.Err())
		}
		c.awaitExit(n, "older copy")
		current()
		c.StartAll()
		c.Reconnect()
		c.verify()
	})
}

// The files that are open would continue to accept writes, which the copy never gets.
func TestACopyThatReplacesADirectoryInUseIsNoticed(t *testing.T) {
	t.Run("a secondary directory", func(t *testing.T) {
		testcluster.Run(t, func(t *testing.T) {
			c, n := onDisk1(t)
			current := n.Drive(disk1)
			copied := current.Snapshot()
			c.write(1, 1)
			copied.Mount(disk1)
			c.Await("the copy is rejected", func() bool {
				return strings.Contains(c.problems(n, problem.OfflineLog(orders, 0).Kind), "older copy")
			})
			current.Mount(disk1)
			c.write(1, 1)
			c.verify()
		})
	})
	for name, dirs := range map[string]string{"the only directory": disk1, "the metadata directory": disk1 + "," + disk2} {
		t.Run(name, func(t *testing.T) {
			testcluster.Run(t, func(t *testing.T) {
				c := start(t, testcluster.Options{Properties: map[string]string{"log.dirs": dirs, "data.dir": disk1}}, 2)
				n := c.Nodes[0]
				c.write(1, 1)
				original := n.Drive(disk1)
				original.Snapshot().Mount(disk1)
				c.awaitExit(n, "another directory has replaced "+disk1)
				original.Mount(disk1)
				c.StartAll()
				c.verify()
			})
		})
	}
}

func TestASecondaryDirectoryIsNotMistakenForTheMetadataDirectory(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c, n := onDisk1(t)
		c.Must(n.Stop())
		n.Properties = map[string]string{"log.dirs": disk1, "data.dir": disk1}
		n.Start()
		c.awaitExit(n, disk1+" has only partition logs of this node")
		n.Properties = nil
		c.StartAll()
		c.verify()
	})
}

func TestTheRemedyForACorruptIdentityOfTheMetadataDirectory(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, testcluster.Options{Drives: 1}, 1)
		n := c.Nodes[0]
		c.Must(n.Stop())
		n.WriteFile(disk0+"/meta.properties", []byte("corrupt"))
		n.Start()
		c.awaitExit(n, "start the node with an empty directory there and --replace-disk")
	})
}

func TestTheRemedyForADirectoryAtTwoPaths(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c, n := onDisk1(t)
		n.Drive(disk2).Unmount()
		c.awaitOffline(n, disk2, true)
		n.Drive(disk1).Snapshot().Mount(disk2)
		c.Await("the node advises removing one path", func() bool {
			return strings.Contains(c.problems(n, problem.Logs), "remove one of the two paths from log.dirs")
		})
	})
}
