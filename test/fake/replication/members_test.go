package replication

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
)

// whileServing runs f while records are written to each partition of the shop, and waits for the end of both.
func (s *shop) whileServing(f func()) {
	stop := make(chan struct{})
	var writing sync.WaitGroup
	writing.Go(func() {
		for {
			select {
			case <-stop:
				return
			case <-time.After(10 * time.Millisecond):
				s.write(1)
			}
		}
	})
	f()
	close(stop)
	writing.Wait()
}

func (s *shop) commit(at int64) {
	s.T.Helper()
	offsets := kadm.Offsets{}
	offsets.AddOffset(orders, 0, at, -1)
	answers, err := s.Admin.CommitOffsets(s.Ctx, "g", offsets)
	if err == nil {
		err = answers.Error()
	}
	if err != nil {
		s.T.Fatal(err)
	}
}

func (s *shop) committed() int64 {
	s.T.Helper()
	offsets, err := s.Admin.FetchOffsets(s.Ctx, "g")
	if err != nil {
		s.T.Fatal(err)
	}
	o, _ := offsets.Lookup(orders, 0)
	return o.At
}

// A single node gets two others, and its topics three replicas, while records are written. Then it can be lost.
func TestASingleNodeGrows(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		s := newShop(t, testcluster.Options{Nodes: 3, InitialVoters: 1, Rand: rand.New(rand.NewPCG(1, 3))}, 3)
		first := s.Nodes[0]
		first.Standalone = true
		s.open(s.Nodes[:1], nil)
		s.write(20)
		s.commit(7)
		if err := first.Stop(); err != nil {
			t.Fatal(err)
		}
		first.Standalone = false
		s.StartNodes(first)
		s.whileServing(func() {
			s.StartNodes(s.Nodes[1:]...)
			s.move([]int32{1, 2, 3}, []int32{2, 3, 1}, []int32{3, 1, 2})
			s.await("three replicas are in sync", func(p kadm.PartitionDetail) bool { return len(p.ISR) == 3 && len(p.Replicas) == 3 })
			time.Sleep(20 * time.Second) // the offsets of groups are copied too, and three nodes vote
			first.Kill()
			time.Sleep(5 * time.Second)
		})
		if at := s.committed(); at != 7 {
			t.Errorf("the group is at %d, and had committed 7", at)
		}
		s.commit(8)
		s.checkAll()
		s.StartNodes(first)
		s.await("three replicas are in sync", func(p kadm.PartitionDetail) bool { return len(p.ISR) == 3 })
	})
}

// A node whose disk is lost returns with an empty one, and has everything again.
func TestALostDiskIsFilledAgain(t *testing.T) {
	inShop(t, 3, nil, func(s *shop) {
		s.write(20)
		s.commit(7)
		s.whileServing(func() {
			lost := s.Nodes[2]
			lost.Kill()
			time.Sleep(time.Second)
			lost.LoseDisk()
			s.StartNodes(lost)
			s.await("three replicas are in sync", func(p kadm.PartitionDetail) bool { return len(p.ISR) == 3 })
			time.Sleep(10 * time.Second)
			s.Nodes[0].Kill()
			time.Sleep(5 * time.Second)
		})
		s.checkAll()
		if at := s.committed(); at != 7 {
			s.T.Errorf("the group is at %d, and had committed 7", at)
		}
	})
}

// The disk that had the only replica of a partition is lost. The node may start on an empty one when that partition is given up, which begins anew on another node.
// The others keep their records.
func TestTheOnlyReplicaOfAPartitionIsGivenUp(t *testing.T) {
	caching := "true"
	for _, configs := range []map[string]*string{nil, {"write.caching": &caching}} {
		t.Run(fmt.Sprint("caching=", configs != nil), func(t *testing.T) {
			inShop(t, 3, configs, func(s *shop) {
				s.move([]int32{1}, []int32{2}, []int32{3})
				s.await("each partition has one replica", func(p kadm.PartitionDetail) bool { return len(p.Replicas) == 1 && p.Leader == p.Partition+1 })
				s.write(20)
				lost := s.Nodes[2]
				lost.Kill()
				s.await("nobody leads the third one", func(p kadm.PartitionDetail) bool { return p.Leader >= 0 == (p.Partition < 2) })
				lost.LoseDisk()
				lost.Start()
				select {
				case <-lost.Ended():
					if err := lost.Err(); err == nil || !strings.Contains(err.Error(), "the last complete copy of orders:2;") {
						s.T.Errorf("the node ends with %v", err)
					}
				case <-time.After(time.Minute):
					s.T.Error("the node waits")
				}
				lost.Kill()

				s.move([]int32{1}, []int32{2}, []int32{1})
				if err := s.elect(2); err != nil {
					s.T.Fatal(err)
				}
				s.written[2] = 0
				moved := func(p kadm.PartitionDetail) bool {
					return len(p.Replicas) == 1 && p.Leader == []int32{1, 2, 1}[p.Partition]
				}
				s.await("the move ends without the node", moved)
				s.StartNodes(lost)
				s.await("no move is left", moved)
				s.write(20)
				s.checkAll()
			})
		})
	}
}

// A node is unregistered when it is dead and has no replicas, not before. If it is started again, it ends and says what can be done.
func TestANodeIsUnregistered(t *testing.T) {
	inShop(t, 1, nil, func(s *shop) {
		gone := s.Nodes[2]
		unregister := func() error {
			req := kmsg.NewPtrUnregisterBrokerRequest()
			req.BrokerID = gone.ID
			resp, err := req.RequestWith(s.Ctx, s.Kafka)
			if err != nil {
				s.T.Fatal(err)
			}
			if resp.ErrorCode == 0 {
				return nil
			}
			return fmt.Errorf("%w: %s", kerr.ErrorForCode(resp.ErrorCode), *resp.ErrorMessage)
		}
		refused := func(because string) {
			s.T.Helper()
			if err := unregister(); !errors.Is(err, kerr.InvalidRequest) || !strings.Contains(err.Error(), because) {
				s.T.Errorf("the answer is %v, want a refusal because node 3 %s", err, because)
			}
		}
		s.write(10)
		refused("is still running")
		gone.Kill()
		time.Sleep(5 * time.Second)
		refused("has replicas of 1 partitions")

		s.move([]int32{1, 2})
		s.await("nodes 1 and 2 have the replicas", func(p kadm.PartitionDetail) bool { return len(p.Replicas) == 2 && len(p.ISR) == 2 })
		if err := unregister(); err != nil {
			s.T.Fatal(err)
		}
		s.write(10)
		brokers, err := s.Admin.ListBrokers(s.Ctx)
		if ids := brokers.NodeIDs(); err != nil || !slices.Equal(ids, []int32{1, 2}) {
			s.T.Errorf("the nodes are %v: %v", ids, err)
		}

		gone.Start()
		select {
		case <-gone.Ended():
			if err := gone.Err(); err == nil || !strings.Contains(err.Error(), "node 3 was removed from cluster") || !strings.Contains(err.Error(), "--join node") {
				s.T.Errorf("the node ends with %v", err)
			}
		case <-time.After(time.Minute):
			s.T.Error("the node waits")
		}
		gone.Kill()
		gone.LoseDisk()
		s.StartNodes(gone)
		s.checkAll()
	})
}
