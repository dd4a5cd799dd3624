package replication

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/storage/wal"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
)

const orders = "orders"

// shop is a cluster of three nodes with a topic of three replicas, and a client that writes numbers to each of its partitions.
type shop struct {
	*testcluster.Fixture
	written []int // by partition
}

// newShop returns a shop whose nodes are not running yet.
func newShop(t *testing.T, o testcluster.Options, partitions int) *shop {
	o.Flush, o.RaftWrite = time.Millisecond, time.Millisecond
	if o.Properties == nil {
		o.Properties = map[string]string{}
	}
	o.Properties["offsets.topic.num.partitions"] = "2" // in the caller's map, which may change between starts
	return &shop{Fixture: testcluster.NewFixture(t, o), written: make([]int, partitions)}
}

// open starts the first nodes and creates the topic.
func (s *shop) open(nodes []*testcluster.Node, configs map[string]*string) {
	s.T.Helper()
	s.StartNodes(nodes...)
	_, err := s.Admin.CreateTopic(s.Ctx, int32(len(s.written)), -1, configs, orders)
	s.Must(err)
}

// inShop runs f in a bubble.
func inShop(t *testing.T, partitions int, configs map[string]*string, f func(s *shop)) {
	testcluster.Run(t, func(t *testing.T) {
		s := newShop(t, testcluster.Options{Nodes: 3, Rand: rand.New(rand.NewPCG(1, 2)), Timeout: 2 * time.Minute}, partitions)
		s.open(s.Nodes, configs)
		f(s)
	})
}

// move asks for other replicas of the partitions from 0 on.
func (s *shop) move(replicas ...[]int32) {
	s.T.Helper()
	var req kadm.AlterPartitionAssignmentsReq
	for p, list := range replicas {
		req.Assign(orders, int32(p), list)
	}
	if answers, err := s.Admin.AlterPartitionAssignments(s.Ctx, req); err != nil || answers.Error() != nil {
		s.T.Fatal(err, answers.Error())
	}
}

// elect has any replica of partition p lead that is alive.
func (s *shop) elect(p int32) error {
	s.T.Helper()
	var set kadm.TopicsSet
	set.Add(orders, p)
	answers, err := s.Admin.ElectLeaders(s.Ctx, kadm.ElectLiveReplica, set)
	if err != nil {
		s.T.Fatal(err)
	}
	return answers[orders][p].Err
}

// place moves the first partition to two nodes.
func (s *shop) place(a, b int32) {
	s.T.Helper()
	s.move([]int32{a, b})
	s.await("two replicas are in sync", func(p kadm.PartitionDetail) bool { return len(p.Replicas) == 2 && len(p.ISR) == 2 })
}

// write writes n numbers to each partition.
func (s *shop) write(n int) {
	s.T.Helper()
	for p := range s.written {
		for range n {
			r := &kgo.Record{Topic: orders, Partition: int32(p), Value: []byte(strconv.Itoa(s.written[p]))}
			acked := make(chan error, 1)
			s.Kafka.Produce(s.Ctx, r, func(_ *kgo.Record, err error) { acked <- err })
			select {
			case err := <-acked:
				if err != nil {
					s.T.Fatalf("partition %d: %v", p, err)
				}
			case <-s.Ctx.Done(): // an idempotent record that may have arrived is not given up
				s.T.Fatalf("partition %d takes no records", p)
			}
			s.written[p]++
		}
	}
}

// checkAll fails if a number is missing, or not in its place.
func (s *shop) checkAll() {
	s.T.Helper()
	reader := s.Client("client", kgo.ConsumeTopics(orders), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	defer reader.Close()
	read := make([]int, len(s.written))
	for !slices.Equal(read, s.written) {
		fetches := reader.PollFetches(s.Ctx)
		if err := fetches.Err(); err != nil {
			s.T.Fatalf("of %v read %v: %v", s.written, read, err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if string(r.Value) != strconv.Itoa(read[r.Partition]) {
				s.T.Fatalf("partition %d has %s in the place of %d", r.Partition, r.Value, read[r.Partition])
			}
			read[r.Partition]++
		})
	}
}

// await waits until ok is true of all partitions.
func (s *shop) await(what string, ok func(kadm.PartitionDetail) bool) {
	s.T.Helper()
	for began := time.Now(); ; time.Sleep(100 * time.Millisecond) {
		topics, err := s.Admin.ListTopics(s.Ctx, orders)
		if err == nil && len(topics[orders].Partitions) == len(s.written) {
			wrong := 0
			for _, p := range topics[orders].Partitions {
				if !ok(p) {
					wrong++
				}
			}
			if wrong == 0 {
				s.T.Logf("%s after %v", what, time.Since(began))
				return
			}
		}
		if time.Since(began) > time.Minute {
			s.T.Fatalf("not within a minute: %s: %v, %v", what, topics, err)
		}
	}
}

// unclean returns how many unclean elections the running nodes have made.
func (s *shop) unclean() float64 { return s.Counter("chronik_controller_unclean_elections_total") }

// A node that was away leads its partitions again by itself.
func TestPreferredLeadersReturn(t *testing.T) {
	inShop(t, 6, nil, func(s *shop) {
		preferred := func(p kadm.PartitionDetail) bool { return len(p.ISR) == 3 && p.Leader == p.Replicas[0] }
		for _, n := range s.Nodes {
			n.Kill()
			s.write(1)
			s.StartNodes(n)
			s.await(fmt.Sprintf("every partition is led by its first replica again, of node %d,", n.ID), preferred)
		}
		s.checkAll()
	})
}

// After all nodes have lost their power, any two serve what was acknowledged: nothing of it was in their memory alone. That holds with any min ISR: no
// replica has to wait for one that does not return, because all were in sync.
func TestTwoNodesServeAfterAPowerCut(t *testing.T) {
	one := "1"
	for _, configs := range []map[string]*string{nil, {"min.insync.replicas": &one}} {
		for away := range 3 {
			t.Run(fmt.Sprintf("default-min-isr=%t,away=%d", configs == nil, away+1), func(t *testing.T) {
				inShop(t, 3, configs, func(s *shop) {
					s.write(20)
					s.PowerLoss()
					s.StartNodes(append(slices.Clone(s.Nodes[:away]), s.Nodes[away+1:]...)...)
					s.write(1)
					s.checkAll()
					if n := s.unclean(); n != 0 {
						s.T.Errorf("%v unclean elections", n)
					}
				})
			})
		}
	}
}

// A node that has started on a full disk could not note its registration. It does so when there is space, or it would count as an older snapshot at its
// next start, and the other one that returns would wait for the third.
func TestAStartOnAFullDiskIsNotedLater(t *testing.T) {
	inShop(t, 3, nil, func(s *shop) {
		s.write(10)
		n := s.Nodes[2]
		n.Kill()
		n.Start()
		full := n.Disk().Inject(vfstest.Rule{Ops: vfstest.OpWrite, Path: "registration*", Err: syscall.ENOSPC})
		s.StartNodes()
		if full.Fired() == 0 {
			s.T.Fatal("nothing was refused for lack of space: the test shows nothing")
		}
		full.Heal()
		time.Sleep(2 * time.Second)
		s.await("all replicas are in sync", func(p kadm.PartitionDetail) bool { return len(p.ISR) == 3 })
		s.PowerLoss()
		s.StartNodes(s.Nodes[0], n)
		ready := time.Now()
		s.write(1)
		if waited := time.Since(ready); waited > 5*time.Second {
			s.T.Errorf("written to after %v", waited)
		}
		s.checkAll()
		if n := s.unclean(); n != 0 {
			s.T.Errorf("%v unclean elections", n)
		}
	})
}

// With write.caching every node may have lost something. The one that has most leads, once all have said what they have.
func TestLongestLogLeadsAfterAPowerCut(t *testing.T) {
	caching := "true"
	inShop(t, 3, map[string]*string{"write.caching": &caching}, func(s *shop) {
		s.write(20)
		time.Sleep(time.Second) // it is on the disks by then
		s.PowerLoss()
		s.StartNodes(s.Nodes...)
		s.write(1)
		s.checkAll()
		if n := s.unclean(); n != 3 {
			s.T.Errorf("%v unclean elections of 3 partitions", n)
		}
	})
}

// A node whose disk was replaced by an older snapshot does not lead with what that has, whatever has happened since. It is told by a later registration, by a
// stop that the snapshot does not know of, or by another replica that has more: then one other is enough.
func TestSnapshotOfADiskDoesNotLead(t *testing.T) {
	stop := func(s *shop) {
		if err := s.Stop(); err != nil {
			s.T.Fatal(err)
		}
	}
	for _, tt := range []struct {
		name string
		end  func(*shop)
		away int // a node that does not return
	}{
		{"the node was started again", func(s *shop) {
			if err := s.Nodes[2].Stop(); err != nil {
				s.T.Fatal(err)
			}
			s.StartNodes(s.Nodes[2])
			s.await("all replicas are in sync", func(p kadm.PartitionDetail) bool { return len(p.ISR) == 3 })
			s.write(10)
			s.Kill()
		}, 0},
		{"all were stopped", stop, 0},
		{"all were killed", func(s *shop) { s.Kill() }, 0},
		{"all were killed, and node 1 does not return", func(s *shop) { s.Kill() }, 1},
		{"all have lost their power", func(s *shop) { s.PowerLoss() }, 0},
		{"all have lost their power, and node 2 does not return", func(s *shop) { s.PowerLoss() }, 2},
	} {
		t.Run(tt.name, func(t *testing.T) {
			inShop(t, 3, nil, func(s *shop) {
				s.write(10)
				old := s.Nodes[2].Snapshot()
				s.write(10)
				tt.end(s)
				s.Nodes[2].Restore(old)
				for _, n := range s.Nodes {
					if int(n.ID) != tt.away {
						n.Start()
					}
				}
				s.StartNodes()
				s.write(1)
				s.checkAll()
				if n := s.unclean(); n != 0 {
					s.T.Errorf("%v unclean elections", n)
				}
			})
		})
	}
}

// A node ends before its stop is complete, or cannot note the stop because its disk is full. Its disk is no older snapshot: when the other replica has lost its
// log, this one leads.
func TestInterruptedStopKeepsTheLogs(t *testing.T) {
	two := "2"
	for name, stop := range map[string]func(s *shop, n *testcluster.Node){
		"it loses power while it stops": func(s *shop, n *testcluster.Node) {
			stopped := make(chan error)
			go func() { stopped <- n.Stop() }()
			for !s.Nodes[0].Node().Image().Broker(n.ID).InControlledShutdown {
				time.Sleep(100 * time.Microsecond)
			}
			then := n.Snapshot()
			if err := <-stopped; err != nil {
				s.T.Fatal(err)
			}
			n.Restore(then)
		},
		"its disk is full": func(s *shop, n *testcluster.Node) {
			full := n.Disk().Inject(vfstest.Rule{Ops: vfstest.OpWrite | vfstest.OpCreate | vfstest.OpMkdir | vfstest.OpPreallocate, Err: syscall.ENOSPC})
			if err := n.Stop(); err == nil {
				s.T.Error("nothing was written at the stop: the test shows nothing")
			}
			full.Heal()
		},
	} {
		t.Run(name, func(t *testing.T) {
			inShop(t, 1, map[string]*string{"min.insync.replicas": &two}, func(s *shop) {
				s.place(2, 3)
				s.write(10)
				other, n := s.Nodes[1], s.Nodes[2]
				stop(s, n)
				other.Kill()
				other.LoseLog(orders, 0)
				s.StartNodes(other, n)
				s.write(1)
				s.checkAll()
				if n := s.unclean(); n != 0 {
					s.T.Errorf("%v unclean elections", n)
				}
			})
		})
	}
}

// A replica that has nobody to compare its log with leads after half a minute, and may lack records then.
func TestTheOnlyOneToReturnLeadsLater(t *testing.T) {
	inShop(t, 1, nil, func(s *shop) {
		s.place(1, 2)
		s.write(10)
		s.Kill()
		s.StartNodes(s.Nodes[1:]...)
		returned := time.Now()
		s.write(1)
		if waited := time.Since(returned); waited < 25*time.Second || waited > 40*time.Second {
			s.T.Errorf("it leads after %v", waited)
		}
		s.checkAll()
		if n := s.unclean(); n != 1 {
			s.T.Errorf("%v unclean elections of 1 partition", n)
		}
	})
}

// All replicas were down. One returns without its log, one with all records, and the third one stays away: the second one leads.
func TestALostLogAmongThoseWhoReturn(t *testing.T) {
	inShop(t, 1, nil, func(s *shop) {
		s.write(10)
		for _, n := range s.Nodes {
			n.Kill()
		}
		s.Nodes[0].LoseLog(orders, 0)
		s.Nodes[0].Start()
		s.Nodes[1].Start()
		s.await("the node that has the records leads", func(p kadm.PartitionDetail) bool { return p.Leader == 2 })
		s.await("the other one has copied them", func(p kadm.PartitionDetail) bool { return len(p.ISR) == 2 })
		s.write(10)
	})
}

// The log of the last replica that has all records fails, and its node leads on: a restart may recover it. When that node is stopped, what only it has can be given up.
func TestTheLastCompleteLogIsGivenUp(t *testing.T) {
	one := "1"
	inShop(t, 1, map[string]*string{"min.insync.replicas": &one}, func(s *shop) {
		s.place(1, 2)
		s.write(10)
		first, second := s.Nodes[0], s.Nodes[1]
		second.Kill()
		s.await("node 1 is alone in sync", func(p kadm.PartitionDetail) bool { return slices.Equal(p.ISR, []int32{1}) })
		first.Disk().Inject(vfstest.Rule{Ops: vfstest.OpSync | vfstest.OpWrite, Path: "orders-0/*.log", Err: syscall.EIO})
		once := s.Client("client", kgo.RecordRetries(0), kgo.DisableIdempotentWrite())
		defer once.Close()
		if err := once.ProduceSync(s.Ctx, &kgo.Record{Topic: orders, Value: []byte("not written")}).FirstErr(); err == nil {
			s.T.Error("the log takes a record: the test shows nothing")
		}
		s.StartNodes(second)
		if err := s.elect(0); !errors.Is(err, kerr.ElectionNotNeeded) {
			s.T.Errorf("an election beside the leader that lives: %v", err)
		}
		first.Kill()
		s.await("nobody leads", func(p kadm.PartitionDetail) bool { return p.Leader < 0 })
		if err := s.elect(0); err != nil {
			s.T.Fatal(err)
		}
		s.write(10)
		s.StartNodes(first)
		s.await("both replicas are in sync", func(p kadm.PartitionDetail) bool { return len(p.ISR) == 2 && p.Leader > 0 })
		s.checkAll()
	})
}

// With write.caching, the flush of a node fails after its records were acknowledged, and the node ends before it can tell. The others have them.
func TestFailedFlushThatNobodyHasHeardOf(t *testing.T) {
	caching := "true"
	inShop(t, 3, map[string]*string{"write.caching": &caching}, func(s *shop) {
		s.write(10)
		time.Sleep(time.Second) // it is on the disks by then
		bad := s.Nodes[0]
		bad.Disk().Inject(vfstest.Rule{Ops: vfstest.OpSync, Path: wal.FileName, Err: syscall.EIO, Times: 1}) // the flush falls back to the segment
		bad.Disk().Inject(vfstest.Rule{Ops: vfstest.OpSync, Path: "*.log", Err: syscall.EIO})
		s.write(10)
		s.Net.Isolate(bad.Name)
		time.Sleep(200 * time.Millisecond) // the flush is due after 100 ms
		s.Kill()
		s.Heal()
		bad.DropCache()
		bad.Start()
		time.Sleep(time.Second) // it is the first one to register
		s.StartNodes(s.Nodes...)
		s.write(1)
		s.checkAll()
		if n := s.unclean(); n != 0 {
			s.T.Errorf("%v unclean elections", n)
		}
	})
}
