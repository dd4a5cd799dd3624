package logdirs

import (
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/client/health"
	quorum "github.com/chronik-stream/chronik/internal/cluster"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/problem"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/registry/loss"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

// Only flushes can stall on fake time, because an append holds a mutex.
const (
	flushes = vfstest.OpSync | vfstest.OpSyncDir | vfstest.OpSyncVolume
	writes  = flushes | vfstest.OpWrite | vfstest.OpCreate | vfstest.OpRename | vfstest.OpMkdir
)

// awaitOutOfSync waits until a node has left the ISRs of exactly some partitions, and they have other leaders.
func (c *cluster) awaitOutOfSync(n *testcluster.Node, partitions []int32) {
	c.T.Helper()
	c.Await("the replicas of the directory have left their ISRs", func() bool {
		return !slices.ContainsFunc(c.partitions(), func(p *metadata.Partition) bool {
			return p.Leader == metadata.NoLeader || slices.Contains(p.ISR, n.ID) == slices.Contains(partitions, p.Index)
		})
	})
}

func TestAFailedDiskTakesOnlyItsReplicasOffline(t *testing.T) {
	for name, fail := range map[string]func(*testcluster.Drive){
		"errors":    func(d *testcluster.Drive) { d.Faults().Inject(vfstest.Rule{Err: syscall.EIO}) },
		"read-only": func(d *testcluster.Drive) { d.Faults().Inject(vfstest.Rule{Ops: writes, Err: syscall.EROFS}) },
		"frozen":    func(d *testcluster.Drive) { d.Faults().Inject(vfstest.Rule{Ops: flushes, Stall: true}) },
		"unmounted": (*testcluster.Drive).Unmount,
	} {
		t.Run(name, func(t *testing.T) {
			testcluster.Run(t, func(t *testing.T) {
				c := start(t, testcluster.Options{Nodes: 3}, 9)
				n := c.Nodes[1]
				drive, affected, before := n.Drive(disk1), c.in(n, disk1, false), c.partitions()
				if len(affected) != 3 {
					t.Fatalf("%s has the partitions %v, want a third of them", disk1, affected)
				}
				stop := c.load()
				time.Sleep(time.Second)
				fail(drive)
				c.awaitOffline(n, disk1, true)
				offline := time.Now()
				c.awaitOutOfSync(n, affected)
				if took := time.Since(offline); took > time.Second {
					t.Errorf("the offline replicas stayed in their ISRs for %v", took)
				}
				for i, p := range c.partitions() {
					if !slices.Contains(affected, p.Index) && p.LeaderEpoch != before[i].LeaderEpoch {
						t.Errorf("partition %d on another disk had an election", i)
					}
				}
				if text := c.problems(n, problem.Logs); !strings.Contains(text, "node replace-disk 2 /disk1") {
					t.Errorf("the problems lack the remedy: %s", text)
				}
				time.Sleep(7 * time.Second) // longer than the first attempt to open it again
				if got := len(c.in(n, disk0, false)) + len(c.in(n, disk2, false)); got != 6 {
					t.Errorf("the other directories have %d replicas, want 6", got)
				}
				if files, _ := n.Files().ReadDir(disk1); len(files) > 0 {
					t.Errorf("the mount point has files: %v", files)
				}

				drive.Heal()
				drive.Mount(disk1)
				c.awaitOffline(n, disk1, false)
				c.awaitHealthy()
				stop()
				c.verify()
				if got := c.in(n, disk1, false); !slices.Equal(got, affected) || n.Counter("chronik_replica_logs_renewed_total") > 0 {
					t.Errorf("%s has %v, want its old logs %v", disk1, got, affected)
				}
				c.Must(c.Stop())
			})
		})
	}
}

func TestReplaceADisk(t *testing.T) {
	for _, auto := range []string{"false", "true"} {
		t.Run("auto="+auto, func(t *testing.T) {
			testcluster.Run(t, func(t *testing.T) {
				c := start(t, testcluster.Options{Nodes: 3, Properties: map[string]string{"replace.disk.auto": auto}}, 6)
				n := c.Nodes[0]
				c.write(3, 1)
				old, affected := n.Drive(disk2), c.in(n, disk2, false)
				if _, err := c.replaceDisk(n, disk2); err == nil {
					t.Error("a directory that is online was replaced")
				}
				old.Unmount()
				c.awaitOutOfSync(n, affected)
				time.Sleep(10 * time.Second)
				if _, err := c.replaceDisk(n, disk2); err == nil || !strings.Contains(err.Error(), "nothing is mounted at /disk2") {
					t.Errorf("replacing a bare mount point returned %v", err)
				}
				c.write(1, 1)

				fresh := n.NewDrive()
				fresh.Mount(disk2)
				if auto == "false" {
					time.Sleep(5 * time.Second)
					c.awaitOffline(n, disk2, true)
					result, err := c.replaceDisk(n, disk2)
					if err != nil || result.GetReplicas() != 2 || len(result.GetLastCopies()) > 0 {
						t.Fatalf("replace-disk returned %v, %v", result, err)
					}
				}
				c.awaitOffline(n, disk2, false)
				c.awaitHealthy()
				if got := c.in(n, disk2, false); len(got) != 2 {
					t.Errorf("the new disk has %v, want two partitions", got)
				}
				c.verify()

				// The old disk returns as a further directory, with outdated logs.
				c.Must(n.Stop())
				old.Mount("/old")
				n.Properties = map[string]string{"log.dirs": "/old," + disk2 + "," + disk1 + "," + disk0}
				c.StartAll()
				c.awaitHealthy()
				c.verify()
				if got := c.in(n, "/old", false); len(got) > 0 {
					t.Errorf("outdated logs are in use: %v", got)
				}
			})
		})
	}
}

func TestTheLastCopyWaitsForItsDisk(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, testcluster.Options{}, 3)
		n := c.Nodes[0]
		c.write(3, 1)
		old, lost := n.Drive(disk1), c.in(n, disk1, false)[0]
		c.Must(n.Stop())
		n.NewDrive().Mount(disk1)
		c.StartAll()
		c.awaitOffline(n, disk1, true)
		result, err := c.replaceDisk(n, disk1)
		if err != nil || len(result.GetLastCopies()) != 1 {
			t.Fatalf("replace-disk returned %v, %v", result, err)
		}
		time.Sleep(5 * time.Second)
		if p := c.partitions()[lost]; p.Leader != metadata.NoLeader {
			t.Fatalf("the partition leads without its log: %+v", p)
		}
		old.Mount(disk1)
		c.awaitHealthy()
		c.write(1, 1)
		c.verify()
	})
}

func TestAcceptTheLossOfTheOnlyReplica(t *testing.T) {
	for _, restart := range []bool{false, true} {
		t.Run(fmt.Sprint("restart=", restart), func(t *testing.T) {
			testcluster.Run(t, func(t *testing.T) {
				c := start(t, testcluster.Options{}, 3)
				n := c.Nodes[0]
				c.write(3, 1)
				lost := c.in(n, disk1, false)[0]
				n.NewDrive().Mount(disk1)
				c.awaitOffline(n, disk1, true)
				if restart {
					c.Await("the disk is replaced", func() bool { _, err := c.replaceDisk(n, disk1); return err == nil })
					c.Must(n.Stop())
					c.StartAll()
				}
				resp, err := c.call(n, &adminv1.Request{Operation: &adminv1.Request_ReplaceDisk{
					ReplaceDisk: &adminv1.ReplaceDiskRequest{Path: disk1, AcceptLoss: true},
				}})
				if got := resp.GetReplaceDisk(); err != nil || !slices.Equal(got.GetEmptied(), []string{fmt.Sprint("orders:", lost)}) || len(got.GetLastCopies()) > 0 {
					t.Fatalf("replace-disk returned %v, %v", got, err)
				}
				c.awaitHealthy()
				c.Reconnect()
				c.written[lost] = 0
				c.write(1, 1)
				c.verify()
				// Otherwise every later leader epoch would reject the open transactions.
				c.Await("the recovery has ended", func() bool { return !c.partitions()[lost].Recovering })
			})
		})
	}
}

func TestAnAcceptedLossIsNotReportedAsAMissingLog(t *testing.T) {
	var lines strings.Builder
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, testcluster.Options{Logger: slog.New(slog.NewTextHandler(&lines, nil))}, 3)
		n := c.Nodes[0]
		n.NewDrive().Mount(disk1)
		c.awaitOffline(n, disk1, true)
		c.AwaitImage("the controller knows", func(img *metadata.Image) bool { return len(img.Broker(n.ID).Directories) == 2 })
		c.abandonDisk(n, disk1)
		c.awaitHealthy()
	})
	if strings.Contains(lines.String(), "partition log is missing") {
		t.Errorf("the node has logged an error:\n%s", &lines)
	}
}

func (c *cluster) abandonDisk(n *testcluster.Node, path string) {
	c.T.Helper()
	_, err := c.call(n, &adminv1.Request{Operation: &adminv1.Request_ReplaceDisk{ReplaceDisk: &adminv1.ReplaceDiskRequest{Path: path, AcceptLoss: true}}})
	c.Must(err)
}

func TestTheOnlyReplicaRecoversOnANodeWithOneDirectory(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c, n := onDisk1(t)
		c.Must(n.Stop())
		n.Properties = map[string]string{"log.dirs": disk0}
		c.StartAll()
		_, err := c.replaceDisk(n, disk1)
		c.Must(err)
		c.Must(n.Stop())
		c.StartAll()
		c.abandonDisk(n, disk1)
		c.awaitHealthy()
		c.Await("the recovery has ended", func() bool { return !c.partitions()[0].Recovering })
	})
}

func TestALossOfSchemasCanBeMarkedInAnyDirectory(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, testcluster.Options{}, 1)
		n := c.Nodes[0]
		c.Kill()
		c.Must(loss.Mark(n.Drive(disk1).Files(), "/"))
		c.Must(loss.Mark(n.Drive(disk2).Files(), "/"))
		for range 2 { // only the first start skips IDs
			c.StartNodes(n)
			c.Must(c.AwaitReady(c.Ctx))
			if floor := metadata.SchemaIDFloor(c.Image().FirstRegistryEpoch()); floor != metadata.SchemaIDRange {
				t.Errorf("the IDs continue after %d", floor)
			}
			c.Kill()
		}
	})
}

func TestEachLossOfTheSchemasSkipsTheirIDs(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		// The long lag keeps the partition recovering until the second loss.
		properties := map[string]string{"registry.listeners": testcluster.RegistryListener, "replica.lag.time.max.ms": "3600000"}
		c := start(t, testcluster.Options{Properties: properties}, 1)
		n := c.Nodes[0]
		c.Await("a schema is registered", func() bool {
			resp, err := c.HTTPClient("app").Post(n.RegistryURL()+"/subjects/s/versions", "application/json", strings.NewReader(`{"schema":"\"int\""}`))
			return err == nil && resp.Body.Close() == nil && resp.StatusCode == http.StatusOK
		})
		for losses := int32(1); losses <= 2; losses++ {
			var schemas kadm.TopicsSet
			schemas.Add(metadata.SchemaRegistryTopic, 0)
			c.Await("the schemas are on "+disk1, func() bool {
				_, err := c.Admin.AlterBrokerReplicaLogDirs(c.Ctx, n.ID, kadm.AlterReplicaLogDirsReq{disk1: schemas})
				p, missing := n.Node().Replicas().ByName([]byte(metadata.SchemaRegistryTopic), 0)
				if err != nil || missing != nil {
					return false
				}
				log := p.MovableLog()
				return log != nil && log.Directory().Path() == disk1
			})
			n.NewDrive().Mount(disk1)
			c.awaitOffline(n, disk1, true)
			_, err := c.call(n, &adminv1.Request{Operation: &adminv1.Request_ReplaceDisk{
				ReplaceDisk: &adminv1.ReplaceDiskRequest{Path: disk1, AcceptLoss: true},
			}})
			c.Must(err)
			c.Await("the IDs continue in the next range", func() bool {
				epoch := c.Image().TopicByName(metadata.SchemaRegistryTopic).Partitions[0].LeaderEpoch
				return metadata.SchemaIDFloor(epoch) == losses*metadata.SchemaIDRange
			})
		}
	})
}

// The two replicas in sync go offline in turn. The first one to return has all records, and the third replica does not.
func TestOfflineReplicasStayEligible(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, testcluster.Options{Nodes: 3}, 1)
		var drives []*testcluster.Drive
		for _, n := range c.Nodes {
			c.Must(c.move(n, disk1, 0))
			c.awaitMoved(n, disk1, 0)
			drives = append(drives, n.Drive(disk1))
		}
		c.awaitHealthy()
		for i, n := range c.Nodes {
			if i < 2 {
				c.write(2, 1)
			}
			drives[i].Unmount()
			c.AwaitImage("the controller knows", func(img *metadata.Image) bool { return len(img.Broker(n.ID).Directories) == 2 })
		}
		drives[0].Mount(disk1)
		c.awaitOffline(c.Nodes[0], disk1, false)
		time.Sleep(time.Minute)
		if p := c.partitions()[0]; p.Leader != metadata.NoLeader {
			t.Fatalf("a replica that lacks records leads: %+v", p)
		}
		drives[1].Mount(disk1)
		drives[2].Mount(disk1)
		c.awaitHealthy()
		c.verify()
		if unclean := c.Counter("chronik_controller_unclean_elections_total"); unclean > 0 {
			t.Errorf("there were %v unclean elections", unclean)
		}
	})
}

// After a power loss, the logs of the eligible replicas are compared. An offline one must not delay that.
func TestAnElectionDoesNotWaitForAnOfflineReplica(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, testcluster.Options{Nodes: 2}, 1, "min.insync.replicas=2")
		n := c.Nodes[0]
		c.Must(c.move(n, disk1, 0))
		c.awaitMoved(n, disk1, 0)
		c.awaitHealthy()
		c.write(2, 1)
		c.PowerLoss()
		n.Drive(disk1).Unmount()
		c.StartAll()
		time.Sleep(2 * time.Second)
		if p := c.partitions()[0]; p.Leader != c.Nodes[1].ID || c.Counter("chronik_controller_unclean_elections_total") > 0 {
			t.Errorf("the partition is %+v", p)
		}
	})
}

func TestPathsMayChange(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, testcluster.Options{}, 6)
		n := c.Nodes[0]
		c.write(2, 1)
		first, second := n.Drive(disk1), n.Drive(disk2)
		c.Must(n.Stop())
		first.Mount(disk2)
		second.Mount(disk1)
		n.NewDrive().Mount("/new")
		n.Properties = map[string]string{"log.dirs": "/new," + disk2 + "," + disk0 + "," + disk1}
		c.StartAll()
		c.verify()
		if dirs := c.describe(n); len(dirs) != 4 || dirs.Error() != nil {
			t.Errorf("the directories are %v", dirs)
		}

		// The paths are swapped back, and one disk is missing. Its path is not taken for a new directory.
		c.Must(n.Stop())
		first.Mount(disk1)
		c.StartAll()
		c.awaitOffline(n, disk2, true)
		c.awaitOffline(n, disk1, false)
		second.Mount(disk2)
		c.awaitHealthy()
		c.verify()
	})
}

func TestTheNodeNeedsItsMetadataDirectory(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, testcluster.Options{Nodes: 3}, 6)
		n := c.Nodes[2]
		c.write(2, 1)
		kept := c.in(n, disk1, false)
		n.Disk().Inject(vfstest.Rule{Ops: writes, Err: syscall.EIO})
		c.awaitExit(n, "the metadata directory /data has failed")

		n.LoseDisk()
		n.Properties = map[string]string{"replace.disk": "false"}
		n.Start()
		c.awaitExit(n, "its metadata directory is missing")
		n.Properties = nil
		c.StartAll()
		c.awaitHealthy()
		c.verify()
		if got := c.in(n, disk1, false); slices.ContainsFunc(kept, func(p int32) bool { return !slices.Contains(got, p) }) {
			t.Errorf("%s has %v, and had %v", disk1, got, kept)
		}
	})
}

func TestANodeExitsWhenItsOnlyDirectoryIsUnmounted(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := &cluster{written: make([]int, 3), Fixture: testcluster.StartFixture(t, testcluster.Options{
			Nodes: 3, Drives: 1, Properties: map[string]string{"log.dirs": disk1, "data.dir": disk1},
		})}
		c.CreateTopic(orders, 3, 3)
		c.write(1, 1)
		n := c.Nodes[2]
		drive := n.Drive(disk1)
		drive.Unmount()
		c.awaitExit(n, "the data directory was unmounted")
		c.write(1, 1)
		drive.Mount(disk1)
		c.StartAll()
		c.awaitHealthy()
		c.verify()
	})
}

// Each node takes a turn, so that a follower forwards the request to join in some of them.
func TestTheOnlyReplicaOutlastsTheMetadataDirectory(t *testing.T) {
	for i := range 3 {
		t.Run(fmt.Sprint("node", i+1), func(t *testing.T) {
			testcluster.Run(t, func(t *testing.T) {
				c := &cluster{written: make([]int, 3), Fixture: testcluster.StartFixture(t, testcluster.Options{
					Nodes: 3, Drives: 1, Properties: map[string]string{"log.dirs": disk1, "metadata.log.dir": disk0},
				})}
				c.CreateTopic(orders, 3, 1)
				c.write(1, 1)
				c.Nodes[i].Kill()
				c.Nodes[i].LoseDisk()
				c.StartAll()
				c.write(1, 1)
				for _, p := range c.partitions() {
					if end := c.Node(p.Replicas[0]).Node().Replicas().Directories().Log(orders, p.Index).End(); end != 2 {
						t.Errorf("partition %d ends at offset %d, want 2", p.Index, end)
					}
				}
			})
		})
	}
}

func TestANewMetadataDirectoryDoesNotFormatAMountPoint(t *testing.T) {
	for _, remedy := range []string{"mount", "replace-disk"} {
		t.Run(remedy, func(t *testing.T) {
			testcluster.Run(t, func(t *testing.T) {
				c := start(t, testcluster.Options{Nodes: 3}, 6)
				n := c.Nodes[2]
				c.write(2, 1)
				c.Must(n.Stop())
				drive := n.Drive(disk2)
				drive.Unmount()
				n.LoseDisk()
				for range 2 { // the second start is not a replacement
					c.StartAll()
					time.Sleep(10 * time.Second)
					if got := c.problems(n, problem.Logs); !strings.Contains(got, "its disk is not mounted") {
						t.Fatalf("the problems are %q", got)
					}
					c.Must(n.Stop())
				}
				c.StartAll()
				if remedy == "mount" {
					drive.Mount(disk2)
				} else {
					_, err := c.replaceDisk(n, disk2)
					c.Must(err)
				}
				c.awaitOffline(n, disk2, false)
				c.Await("the node has no problem", func() bool { return c.problems(n, problem.Logs) == "" })
				c.awaitHealthy()
				c.verify()
			})
		})
	}
}

func TestANewMetadataDirectoryRemembersAnUnreadableDisk(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, testcluster.Options{Nodes: 3}, 3)
		n := c.Nodes[2]
		c.write(2, 1)
		c.Must(n.Stop())
		c.Must(n.Drive(disk2).Files().Remove("/meta.properties"))
		n.LoseDisk()
		c.StartAll()
		n.Drive(disk2).Unmount()
		c.Await("the mount point stays offline", func() bool { return strings.Contains(c.problems(n, problem.Logs), "its disk is not mounted") })
		n.NewDrive().Mount(disk2)
		_, err := c.replaceDisk(n, disk2)
		c.Must(err)
		c.awaitOffline(n, disk2, false)
		c.awaitHealthy()
		c.verify()
	})
}

func TestANewClusterDoesNotTakeTheLogsOfALostOne(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, testcluster.Options{Properties: map[string]string{"replace.disk.auto": "true"}}, 3)
		n := c.Nodes[0]
		c.write(2, 1)
		c.Must(n.Stop())
		swap := n.LoseDisk()
		n.Start()
		c.awaitExit(n, "belongs to cluster")
		swap()
		c.StartAll()
		c.verify()
	})
}

func TestLogsFromBeforeAQuorumRecoveryAreRejected(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, testcluster.Options{Nodes: 3}, 3)
		c.write(2, 1)
		c.Kill()
		survivor, left := c.Nodes[0], c.Nodes[1]
		survivor.RecoverCluster()
		c.StartNodes(survivor)
		left.LoseDisk()
		left.Start()
		<-left.Ended()
		if m, ok := errors.AsType[*quorum.FatalError](left.Err()); !ok || !m.Mistake() {
			t.Error("a service manager would restart the node")
		}
		c.awaitExit(left, ": its logs predate a recovery of the cluster from quorum loss; move away the files")
		for _, path := range []string{disk1, disk2} {
			left.Drive(path).Unmount()
			left.NewDrive().Mount(path)
		}
		c.StartNodes(left)
		c.Await("the new disks get replicas", func() bool { return len(c.in(left, disk1, false)) > 0 && len(c.in(left, disk2, false)) > 0 })
	})
}

func TestAQuorumRecoveryLimitsTheAdviceToKeepOtherDisks(t *testing.T) {
	testcluster.SkipShort(t)
	testcluster.Run(t, func(t *testing.T) {
		c := &cluster{written: make([]int, 3), Fixture: testcluster.StartFixture(t, testcluster.Options{Nodes: 3, Drives: 1})}
		c.CreateTopic(orders, 3, 1)
		c.awaitHealthy()
		c.Kill()
		survivor := c.Nodes[0]
		survivor.RecoverCluster()
		c.StartNodes(survivor)
		var advice string
		c.Await("the other disks are mentioned", func() bool {
			advice = c.problems(survivor, problem.Logs)
			return strings.Contains(advice, "node 3 has several data directories")
		})
		const caveat = "left out of the cluster's recovery from quorum loss cannot be used again"
		if !strings.Contains(advice, caveat) {
			t.Errorf("the advice is %q", advice)
		}
		c.Await("the status names the left-out nodes", func() bool {
			s, err := health.CheckOver(c.Ctx, c.Net.Host("client"), c.Kafka, c.Kafka.SeedBrokers(), time.Second)
			return err == nil && strings.Contains(strings.Join(s.Problems, "\n"), "left out of the recovery from quorum loss: node 2,")
		})
		left := c.Nodes[2]
		left.LoseDisk()
		left.Drive(disk1).Unmount()
		left.Start()
		c.awaitExit(left, caveat)
	})
}

func TestASeparateMetadataDirectory(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, testcluster.Options{Properties: map[string]string{"log.dirs": disk1 + "," + disk2, "metadata.log.dir": disk0}}, 4)
		n := c.Nodes[0]
		c.write(1, 1)
		if dirs := c.describe(n); len(dirs) != 2 || len(c.in(n, disk1, false)) != 2 || len(c.in(n, disk2, false)) != 2 {
			t.Errorf("the directories are %v", dirs)
		}
		n.Drive(disk1).Unmount()
		c.awaitOffline(n, disk1, true)
		n.Drive(disk2).Unmount()
		c.awaitExit(n, "all data directories have failed")
	})
}

// Until it has registered, a node cannot know whether the cluster supports several directories.
func TestAnExistingNodeGainsASeparateDirectoryOnlyAfterRegistering(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, testcluster.Options{Nodes: 3, Properties: map[string]string{"log.dirs": disk0}}, 1)
		n := c.Nodes[0]
		c.write(1, 1)
		c.Kill()
		n.Properties = map[string]string{"log.dirs": disk1, "metadata.log.dir": disk0}
		n.Start()
		time.Sleep(5 * time.Second)
		if files, _ := n.Drive(disk1).Files().ReadDir("/"); len(files) > 0 {
			t.Errorf("the directory was formatted without a quorum: %v", files)
		}
		c.StartNodes(c.Nodes[1:]...)
		c.Must(c.AwaitReady(c.Ctx))
		c.awaitHealthy()
		c.CreateTopic("later", 4, 3)
		c.Await("new replicas avoid the metadata directory", func() bool { return len(c.describe(n)[disk1].Topics["later"]) == 4 })
		c.verify()
	})
}

func TestNewReplicasAvoidOfflineAndCordonedDirectories(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, testcluster.Options{}, 3)
		n := c.Nodes[0]
		c.setConfig(n, "cordoned.log.dirs", disk0)
		n.Drive(disk1).Unmount()
		c.awaitOffline(n, disk1, true)
		c.CreateTopic("later", 4, 1)
		c.Produce("later", 3, "x")
		if got := c.describe(n)[disk2].Topics["later"]; len(got) != 4 {
			t.Errorf("%s has %v, want all partitions", disk2, got)
		}
		c.setConfig(n, "cordoned.log.dirs", disk0+","+disk2)
		c.AwaitImage("the node is cordoned", func(img *metadata.Image) bool { return img.NodeState(n.ID) == metadata.NodeCordoned })
		c.setConfig(n, "cordoned.log.dirs", disk2)
		c.AwaitImage("the node is active", func(img *metadata.Image) bool { return img.NodeState(n.ID) == metadata.NodeActive })
		c.setConfig(n, "drained.log.dirs", disk2+",/typo")
		c.Await("the unknown path is reported", func() bool { return strings.Contains(c.problems(n, problem.Logs), "lists /typo") })
		if text := c.problems(n, problem.Logs); strings.Contains(text, "lists "+disk2) {
			t.Errorf("a valid path is reported: %s", text)
		}
	})
}

func TestASlowDiskDelaysNoOtherDisk(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, testcluster.Options{Nodes: 3, Drives: 1}, 6)
		for _, n := range c.Nodes {
			c.Must(c.move(n, disk0, 0))
			c.Must(c.move(n, disk1, 1, 2, 3, 4, 5))
			c.Await("the moves have finished", func() bool { return slices.Equal(c.in(n, disk0, false), []int32{0}) })
		}
		c.awaitHealthy()
		median := func() time.Duration {
			var took []time.Duration
			for range 51 {
				time.Sleep(7 * time.Millisecond)
				began := time.Now()
				c.Produce(orders, 0, "x")
				took = append(took, time.Since(began))
			}
			slices.Sort(took)
			return took[len(took)/2]
		}
		defer c.load()()
		before := median()
		for _, n := range c.Nodes {
			n.Drive(disk1).Faults().Inject(vfstest.Rule{Ops: vfstest.OpSync, Delay: 50 * time.Millisecond})
		}
		if after := median(); after > before*6/5 {
			t.Errorf("the median rose from %v to %v", before, after)
		}
	})
}

func TestABlockedDiskDelaysNoFollowerOnAnotherDisk(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, testcluster.Options{Nodes: 2}, 6)
		n := c.Nodes[1]
		var followed []int32
		for _, p := range c.partitions() {
			if p.Leader != n.ID {
				followed = append(followed, p.Index)
			}
		}
		blocked, other := followed[0], followed[1]
		for path, p := range map[string]int32{disk1: blocked, disk2: other} {
			c.Must(c.move(n, path, p))
			c.Await("the move has finished", func() bool { return slices.Contains(c.in(n, path, false), p) })
		}
		c.awaitHealthy()
		c.write(5, 1)
		time.Sleep(time.Second)
		n.Drive(disk1).Faults().Inject(vfstest.Rule{Ops: flushes, Stall: true})
		c.NewClient().Produce(c.Ctx, &kgo.Record{Topic: orders, Partition: blocked}, nil)
		time.Sleep(500 * time.Millisecond)
		began := time.Now()
		c.Produce(orders, other, "x")
		if took := time.Since(began); took > time.Second {
			t.Errorf("a write to the other disk took %v", took)
		}
		n.Drive(disk1).Heal()
	})
}

func TestAnUncleanShutdownNamesTheFailedDirectory(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, testcluster.Options{Nodes: 3}, 3)
		n := c.Nodes[0]
		c.Nodes[1].Kill()
		c.Nodes[2].Kill()
		n.Drive(disk1).Unmount()
		c.Await("the directory is offline", func() bool { return len(n.Node().Replicas().Directories().All()) == 2 })
		if err := n.Stop(); err == nil || strings.Count(err.Error(), "data directory "+disk1) != 1 {
			t.Errorf("the shutdown returned %v", err)
		}
	})
}

// A write finds the failure before the probe of the directory does.
func TestAFailedDiskNeedsNoRestart(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, testcluster.Options{Nodes: 3}, 3)
		n := c.Nodes[0]
		c.write(1, 1)
		n.Drive(disk1).Faults().Inject(vfstest.Rule{Ops: writes, Err: syscall.EIO})
		c.write(1, 1)
		c.awaitOffline(n, disk1, true)
		if logs := c.RecentLogs(); !strings.Contains(logs, "log failed") || strings.Contains(logs, "a restart") {
			t.Errorf("want a failed log, and no advice to restart:\n%s", logs)
		}
	})
}
