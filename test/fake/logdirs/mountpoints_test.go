package logdirs

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/platform/problem"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
)

func (c *cluster) awaitUnmounted(n *testcluster.Node, path string) {
	c.T.Helper()
	c.Await("the mount point stays offline", func() bool {
		text := c.problems(n, problem.Logs)
		return strings.Contains(text, "data directory "+path) && strings.Contains(text, "its disk is not mounted")
	})
}

func TestANewSeparateMetadataDirectoryDoesNotFormatTheFirstMountPoint(t *testing.T) {
	for _, second := range []string{"kept", "replaced"} {
		t.Run(second, func(t *testing.T) {
			testcluster.Run(t, func(t *testing.T) {
				properties := map[string]string{"log.dirs": disk1 + "," + disk2, "metadata.log.dir": disk0}
				c := start(t, testcluster.Options{Nodes: 3, Properties: properties}, 2)
				n := c.Nodes[2]
				c.Must(n.Stop())
				n.Drive(disk1).Unmount()
				if second == "replaced" {
					n.NewDrive().Mount(disk2)
				}
				n.LoseDisk()
				c.StartAll()
				c.awaitUnmounted(n, disk1)
				c.awaitHealthy()
			})
		})
	}
}

func TestAnInterruptedReplacementDoesNotFormatAMountPoint(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, testcluster.Options{Nodes: 3, Drives: 1}, 1)
		n := c.Nodes[2]
		c.Must(n.Stop())
		n.Drive(disk1).Unmount()
		n.LoseDisk()
		c.StartAll()
		c.Must(n.Stop())
		c.Must(n.Files().Remove(disk0 + "/" + datadir.MembersName)) // the node has joined, but has not listed the path yet
		n.Properties = map[string]string{"replace.disk": "true"}
		c.StartAll()
		c.awaitUnmounted(n, disk1)
	})
}

func TestAnUnusableNewDiskCanBeUnmounted(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, testcluster.Options{Drives: 1}, 1)
		n := c.Nodes[0]
		c.Must(n.Stop())
		c.Must(n.Drive(disk1).Files().Rename("/meta.properties", "/saved"))
		c.Must(n.Drive(disk1).Files().SyncDir("/"))
		n.Drive(disk1).Snapshot().Mount(disk2)
		c.Must(n.Drive(disk1).Files().Rename("/saved", "/meta.properties"))
		n.Properties = map[string]string{"log.dirs": disk0 + "," + disk1 + "," + disk2}
		c.StartAll()
		n.Drive(disk2).Unmount()
		c.awaitUnmounted(n, disk2)
		n.NewDrive().Mount(disk2)
		c.awaitOffline(n, disk2, false)
	})
}

func TestAReplacementDoesNotPutTheMetadataOnAMountPoint(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, testcluster.Options{Nodes: 3}, 1)
		n := c.Nodes[2]
		c.Must(n.Stop())
		n.LoseDisk()
		n.Drive(disk1).Unmount()
		n.NewDrive().Mount(disk3)
		n.Properties = map[string]string{"log.dirs": disk1 + "," + disk2 + "," + disk3, "data.dir": disk1}
		n.Start()
		c.awaitExit(n, "cannot choose the new metadata directory")
		n.Properties["metadata.log.dir"] = disk3
		c.StartAll()
		c.awaitUnmounted(n, disk1)
		c.awaitHealthy()
	})
}

func TestAnUnwritableMetadataDirectoryNamesItsSetting(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, testcluster.Options{Drives: 1}, 1)
		n := c.Nodes[0]
		c.Must(n.Stop())
		n.LoseDisk()
		n.NewDrive().Mount(disk1)
		file, err := n.Files().Create(disk0)
		c.Must(err)
		c.Must(file.Close())
		n.Start()
		c.awaitExit(n, "set metadata.log.dir to a writable directory")
	})
}

func TestTheDirectoryOfARejectedStartIsNotUsed(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, testcluster.Options{Drives: 1}, 1)
		n := c.Nodes[0]
		c.Must(n.Stop())
		drive := n.Drive(disk1)
		drive.Unmount()
		c.Must(n.Files().MkdirAll(disk1))
		c.Must(datadir.SaveMeta(n.Files(), disk1, &datadir.Meta{NodeID: n.ID, DirectoryID: [16]byte{1}, Owner: [16]byte{2}}))
		c.StartAll()
		c.awaitUnmounted(n, disk1)
		drive.Mount(disk1)
		c.awaitOffline(n, disk1, false)
	})
}

func TestAnUnmountDoesNotRevealAnOutdatedDirectory(t *testing.T) {
	for _, successor := range []string{"copy", "replacement"} {
		t.Run(successor, func(t *testing.T) {
			testcluster.Run(t, func(t *testing.T) {
				c, n := onDisk1(t)
				c.Must(n.Stop())
				path := disk3 + "/data"
				n.NewDrive().Mount(disk3)
				n.Properties = map[string]string{"log.dirs": disk0 + "," + disk1 + "," + path}
				c.StartAll()
				c.Must(n.Stop())
				drive := n.NewDrive()
				if successor == "copy" {
					c.copyFiles(drive.Files(), "/", n.Drive(disk3).Files(), "/data")
				}
				drive.Mount(path)
				c.StartAll()
				if successor == "replacement" {
					_, err := c.replaceDisk(n, path)
					c.Must(err)
				}
				c.awaitOffline(n, path, false)
				outdated := func() bool { return strings.Contains(c.problems(n, problem.Logs), "mount point are outdated") }
				drive.Unmount()
				c.Await("the directory is rejected", outdated)
				c.Must(n.Stop())
				c.StartAll()
				c.Await("the directory is rejected at startup", outdated)
				drive.Mount(path)
				c.awaitOffline(n, path, false)
			})
		})
	}
}

// copyFiles copies the files of a directory, without its subdirectories.
func (c *cluster) copyFiles(to vfs.FS, toDir string, from vfs.FS, fromDir string) {
	c.T.Helper()
	files, err := from.ReadDir(fromDir)
	c.Must(err)
	for _, f := range files {
		if !f.IsDir {
			content, err := vfs.ReadFile(from, filepath.Join(fromDir, f.Name))
			c.Must(err)
			c.Must(vfs.ReplaceFileDurable(to, filepath.Join(toDir, f.Name), content))
		}
	}
}

func TestAnUnmountRevealsTheLastCopyOfAPartition(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, testcluster.Options{Drives: 1, Properties: map[string]string{"log.dirs": disk0 + "," + disk2}}, 1)
		n := c.Nodes[0]
		c.Must(c.move(n, disk2, 0))
		c.Await("the log has moved", func() bool { return len(c.in(n, disk2, false)) == 1 })
		c.write(2, 1)
		c.Must(n.Stop())
		n.NewDrive().Mount(disk2)
		c.StartAll()
		_, err := c.replaceDisk(n, disk2)
		c.Must(err)
		c.Must(n.Stop())
		n.Drive(disk2).Unmount()
		c.StartAll()
		c.awaitHealthy()
		c.verify()
	})
}

func TestAReplacementDoesNotFormatMountPointsOutsideTheRootFileSystem(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, testcluster.Options{Nodes: 3, Drives: 1}, 1)
		n := c.Nodes[2]
		c.Must(n.Stop())
		n.LoseDisk()
		const unmounted, replaced = "/var/disk1", "/var/disk2"
		n.NewDrive().Mount("/var")
		n.NewDrive().Mount(replaced)
		n.Properties = map[string]string{"log.dirs": unmounted + "," + replaced + "," + disk1, "data.dir": unmounted}
		n.Start()
		c.awaitExit(n, "cannot choose the new metadata directory")
		n.Properties["metadata.log.dir"] = replaced
		c.StartAll()
		c.awaitUnmounted(n, unmounted)
		c.awaitHealthy()
	})
}

// The Helm chart lists a single node as its own peer.
func TestASolePeerCreatesNoClusterBesideAnUnreadableDirectory(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, testcluster.Options{Nodes: 2, InitialVoters: 1, SharedPeers: true}, 1)
		n := c.Nodes[0]
		c.Kill()
		n.Properties = map[string]string{"join": n.Name + ":5001"}
		n.LoseDisk()
		n.NewDrive().Mount(disk2)
		c.Must(n.Drive(disk1).Files().Remove("/meta.properties"))
		c.Must(n.Drive(disk1).Files().MkdirAll("/other-0"))
		n.Start()
		c.awaitExit(n, disk1+" is unreadable")
	})
}
