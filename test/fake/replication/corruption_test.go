package replication

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/client/health"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
)

// corruptCluster has the topic "t", with one record per batch and ten batches per segment.
type corruptCluster struct {
	*clientCluster
	want []byte // the content of the log
}

const corruptRecords = 35

func withCorruption(t *testing.T, test func(t *testing.T, c *corruptCluster)) {
	onThreeNodes(t, testcluster.Options{}, func(t *testing.T, cc *clientCluster) {
		c := &corruptCluster{clientCluster: cc}
		_, err := c.Admin.CreateTopic(c.Ctx, 1, 3, map[string]*string{"segment.bytes": kadm.StringPtr("1048576")}, "t")
		c.Must(err)
		k := c.Client("producer", kgo.ProducerBatchCompression(kgo.NoCompression()))
		defer k.Close()
		for i := range corruptRecords {
			c.Must(k.ProduceSync(c.Ctx, &kgo.Record{Topic: "t", Value: bytes.Repeat([]byte{byte(i)}, 100_000)}).FirstErr())
		}
		c.want = c.content(c.Nodes[0])
		test(t, c)
	})
}

func segmentOf(offset int64) string { return fmt.Sprintf("/data/t-0/%020d.log", offset/10*10) }

// flip changes one bit of the batch at an offset.
func (c *corruptCluster) flip(n *testcluster.Node, offset, at int64) {
	f, err := n.Files().OpenReadWrite(segmentOf(offset))
	c.Must(err)
	size := int64(record.Batch(c.want).Length())
	_, err = f.WriteAt([]byte{c.want[offset*size+at] ^ 1}, offset%10*size+at)
	c.Must(errors.Join(err, f.Datasync(), f.Close()))
}

func (c *corruptCluster) truncate(n *testcluster.Node, offset, size int64) {
	f, err := n.Files().OpenReadWrite(segmentOf(offset))
	c.Must(err)
	c.Must(errors.Join(f.Truncate(size), f.Close()))
}

func (c *corruptCluster) content(n *testcluster.Node) (all []byte) {
	infos, _ := n.Files().ReadDir("/data/t-0")
	slices.SortFunc(infos, func(a, b vfs.FileInfo) int { return strings.Compare(a.Name, b.Name) })
	for _, info := range infos {
		if strings.HasSuffix(info.Name, ".log") {
			p, _ := vfs.ReadFile(n.Files(), "/data/t-0/"+info.Name)
			all = append(all, p...)
		}
	}
	return all
}

// restartAll changes the files of all nodes while they are stopped.
func (c *corruptCluster) restartAll(change func()) {
	_ = c.Stop() // the last nodes have no quorum
	change()
	c.Start()
	c.Must(c.AwaitReady(c.Ctx))
}

// consume checks the offset and value of every record from an offset on, except for the lost ones.
func (c *corruptCluster) consume(from int64, lost ...int64) {
	c.T.Helper()
	k := c.Client("consumer", kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{"t": {0: kgo.NewOffset().At(from)}}))
	defer k.Close()
	ctx, cancel := context.WithTimeout(c.Ctx, time.Minute)
	defer cancel()
	for next := from; next < corruptRecords; {
		fetches := k.PollFetches(ctx)
		c.Must(fetches.Err())
		for r := range fetches.RecordsAll() {
			for slices.Contains(lost, next) {
				next++
			}
			if r.Offset != next || next < corruptRecords && r.Value[0] != byte(next) {
				c.T.Fatalf("received record %d at offset %d, want offset %d", r.Value[0], r.Offset, next)
			}
			next++
		}
	}
}

// readEverywhere makes each replica read its whole log, as the scrub would.
func (c *corruptCluster) readEverywhere() {
	for _, n := range c.Nodes {
		if log := logOf(n); log != nil && log.Err() == nil {
			for offset := range int64(corruptRecords) {
				s, _ := log.ReadVerified(offset, offset+1, 1, true)
				s.Release()
			}
		}
	}
}

func logOf(n *testcluster.Node) *storage.Log { return n.Node().Replicas().Directories().Log("t", 0) }

func (c *corruptCluster) awaitRepair() {
	c.T.Helper()
	wait.For(c.T, "equal replicas", func() error {
		c.readEverywhere()
		time.Sleep(time.Second)
		for _, n := range c.Nodes {
			if !bytes.HasPrefix(c.content(n), c.want) || logOf(n).Unreadable() != nil {
				return fmt.Errorf("%s differs", n.Name)
			}
		}
		if isr := c.partition("t").ISR; len(isr) < 3 {
			return fmt.Errorf("the ISR is %v", isr)
		}
		return nil
	})
}

func TestRepairCopiesOnlyTheCorruptBatches(t *testing.T) {
	withCorruption(t, func(t *testing.T, c *corruptCluster) {
		before := c.partition("t")
		for i, n := range c.Nodes {
			c.flip(n, int64(5+14*i), 200)
		}
		c.readEverywhere()
		k := c.Client("impatient", kgo.RecordRetries(0))
		defer k.Close()
		for range 20 {
			c.Must(k.ProduceSync(c.Ctx, &kgo.Record{Topic: "t", Value: []byte("x")}).FirstErr())
		}
		c.awaitRepair()
		if got, want := c.Counter("chronik_repair_received_bytes_total"), 3*len(c.want)/corruptRecords; int(got) != want {
			t.Errorf("the repairs transferred %v bytes, want %d", got, want)
		}
		if after := c.partition("t"); after.LeaderEpoch != before.LeaderEpoch {
			t.Errorf("the leader epoch changed from %d to %d", before.LeaderEpoch, after.LeaderEpoch)
		}
	})
}

// No replica is intact, so copying a whole log would not help.
func TestRepairAfterARestart(t *testing.T) {
	testcluster.SkipShort(t)
	for name, corrupt := range map[string]func(c *corruptCluster, n *testcluster.Node, i int64){
		"base offsets":     func(c *corruptCluster, n *testcluster.Node, i int64) { c.flip(n, 9+10*i, 6) },
		"leader epochs":    func(c *corruptCluster, n *testcluster.Node, i int64) { c.flip(n, 10*i, 15) },
		"active segments":  func(c *corruptCluster, n *testcluster.Node, i int64) { c.flip(n, 32+i, 9) },
		"missing segments": func(c *corruptCluster, n *testcluster.Node, i int64) { c.Must(n.Files().Remove(segmentOf(15 * i))) },
		"truncated files":  func(c *corruptCluster, n *testcluster.Node, i int64) { c.truncate(n, 10+10*i, 250_000) },
		"no log opens": func(c *corruptCluster, n *testcluster.Node, i int64) {
			c.Must(n.Files().Remove(segmentOf(i / 2 * 30)))
		},
	} {
		t.Run(name, func(t *testing.T) {
			withCorruption(t, func(t *testing.T, c *corruptCluster) {
				c.restartAll(func() {
					for i, n := range c.Nodes {
						corrupt(c, n, int64(i))
					}
				})
				c.consume(0)
				c.awaitRepair()
				if n := c.Counter("chronik_replication_received_bytes_total"); n > 0 {
					t.Errorf("%v bytes were copied again", n)
				}
				c.write("t", 0, 1)
			})
		})
	}
}

func TestCopyFromACorruptLeader(t *testing.T) {
	testcluster.SkipShort(t)
	for name, canRepair := range map[string]bool{"it repairs itself": true, "another replica helps": false} {
		t.Run(name, func(t *testing.T) {
			withCorruption(t, func(_ *testing.T, c *corruptCluster) {
				leader := c.Node(c.partition("t").Leader)
				follower := c.Node(leader.ID%3 + 1)
				c.flip(leader, 9, 6)
				if !canRepair {
					leader.Disk().Inject(vfstest.Rule{Ops: vfstest.OpCreate, Path: "*.log.tmp", Err: errors.New("injected")})
				}
				follower.Kill()
				follower.LoseLog("t", 0)
				follower.Start()
				wait.For(c.T, "the copy", func() error {
					if time.Sleep(time.Second); !bytes.Equal(c.content(follower), c.want) {
						return errors.New("it differs")
					}
					return nil
				})
				leader.HealDisk()
				c.awaitRepair()
			})
		})
	}
}

func TestOnlyRecordsWithoutACopyAreLost(t *testing.T) {
	testcluster.SkipShort(t)
	withCorruption(t, func(t *testing.T, c *corruptCluster) {
		c.restartAll(func() {
			c.Must(c.Nodes[0].Files().Remove(segmentOf(10)))
			for i, n := range c.Nodes[1:] {
				c.flip(n, int64(13+i), 200)
				c.flip(n, int64(14+i), 200)
			}
		})
		wait.For(t, "the exact loss", func() error {
			c.readEverywhere()
			time.Sleep(time.Second)
			for _, n := range c.Nodes {
				if list := logOf(n).Corruptions(); len(list) != 1 || !list[0].Lost || list[0].Offsets() != "offset 14" {
					return fmt.Errorf("%s has %+v", n.Name, list)
				}
			}
			return nil
		})
		c.write("t", 0, 1)
		c.consume(15)

		// The operator accepts the loss on one node, and the others follow.
		n := c.Nodes[1]
		c.Must(n.Stop())
		found, err := storage.FindCorruptLogs(n.Files(), "/data", "t-0")
		c.Must(err)
		c.Must(found[0].Repair(n.Files(), "/data"))
		c.want = c.content(n)
		n.Start()
		c.Must(c.AwaitReady(c.Ctx))
		c.awaitRepair()
		c.consume(0, 14)
	})
}

func TestReadErrorsAreNotReportedAsALoss(t *testing.T) {
	testcluster.SkipShort(t)
	withCorruption(t, func(t *testing.T, c *corruptCluster) {
		c.restartAll(func() {}) // empties the tail cache
		var faults []*vfstest.Injection
		for _, n := range c.Nodes {
			faults = append(faults, n.Disk().Inject(vfstest.Rule{Ops: vfstest.OpRead, Path: "t-0/*10.log", Err: syscall.EIO}))
		}
		wait.For(t, "the report of the read errors", func() error {
			c.readEverywhere()
			time.Sleep(time.Second)
			status, err := health.CheckOver(c.Ctx, c.Net.Host("client"), c.Kafka, c.Kafka.SeedBrokers(), time.Second)
			if err != nil {
				return err
			}
			if got := fmt.Sprint(status.Problems); !strings.Contains(got, "may be intact") || strings.Contains(got, "lost records") {
				return fmt.Errorf("the problems are %s", got)
			}
			return nil
		})
		for _, fault := range faults {
			fault.Heal()
		}
		c.awaitRepair()
		c.consume(0)
	})
}
