package sim

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"path"
	"reflect"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/vnet"
	"github.com/chronik-stream/chronik/test/harness/history"
)

// A seed draws only some kinds of faults, and a fault that does nothing fails no invariant. This test therefore
// applies every kind to a healthy cluster under load, observes its effect, and finally verifies the records.
func TestEveryFaultHasAnEffect(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		c := testcluster.StartFixture(t, testcluster.Options{
			Nodes: 3, Flush: time.Millisecond, RaftWrite: time.Millisecond, Timeout: time.Hour,
			Properties: map[string]string{"offsets.topic.num.partitions": "1"},
		})
		w := &history.Workload{
			Run: "effects", Pace: 400 * time.Millisecond, TopicPace: time.Second, Partitions: 1, FlushWithin: flushWithin,
			Kinds: []history.Kind{{Replicas: 3}, {Replicas: 3, Moves: true}}, Clients: clientsOf(c.Cluster),
		}
		load := startLoad(w)
		defer load.end()
		c.Await("the topics", func() bool { return len(w.DataTopics()) == len(w.Kinds) })
		mover := newMover(c.Cluster, w)
		defer mover.end()
		events := &timeline{t: t, began: time.Now()}
		defer events.log()
		inv, reps := newInvariants(c.Cluster), newReplicas(c.Cluster, w.Lossy)
		inv.supervise = func() { restartEnded(t, c.Cluster, events) }
		p := newPlan(rand.New(rand.NewPCG(1, 1)), c.Cluster, w, mover, func(n *testcluster.Node) {
			_ = n.Stop() // it may report the failure of its disk
		})
		p.older, p.corrupted, mover.keepsMinISR = &olderDisk{node: c.Nodes[0]}, reps.corrupted, true

		for _, kind := range p.kinds {
			effective := false
			for draw := 0; draw < maxDraws && !effective; draw++ {
				observed := kind.effect(t, p)
				e := kind.draw(p, c.Nodes[draw%len(c.Nodes)])
				events.add(e.name)
				e.do()
				effective = observed()
				p.repair()
				inv.settled(t)
				c.Await("full ISRs", func() bool {
					inv.supervise()
					return fullyReplicated(c.Image())
				})
				reps.check(t)
			}
			if !effective {
				t.Errorf("%s had no effect in %d draws", kind, maxDraws)
			}
		}

		load.end()
		summary, err := w.Check(c.Ctx, c.Bootstrap())
		if err != nil || summary.Acked == 0 || len(summary.Wrong) > 0 {
			t.Errorf("read back %d records: %v, %q", summary.Acked, err, summary.Wrong)
		}
		reps.awaitRepairs(t)
		reps.equal(t)
	})
}

// maxDraws allows for draws that prepare a fault, or that choose a harmless form of it.
const maxDraws = 20

func (k faultKind) String() string {
	return path.Ext(runtime.FuncForPC(reflect.ValueOf(k.draw).Pointer()).Name())[1:]
}

func fullyReplicated(img *metadata.Image) bool {
	for topic := range img.Topics() {
		for _, p := range topic.Partitions {
			if len(p.ISR) < len(p.Replicas) {
				return false
			}
		}
	}
	return true
}

// An effect records the state of a healthy cluster before a fault. Its result is called right after the fault, and
// reports whether the fault has changed that state.
type effect func(*testing.T, *plan) (observed func() bool)

// soon reports whether a condition holds within three seconds.
func soon(condition func() bool) bool {
	for end := time.Now().Add(3 * time.Second); !condition(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(end) {
			return false
		}
	}
	return true
}

// exits expects that a number of processes have exited.
func exits(want int) effect {
	return func(_ *testing.T, p *plan) func() bool {
		var processes []<-chan struct{}
		for _, n := range p.c.Nodes {
			processes = append(processes, n.Ended())
		}
		return func() bool {
			exited := 0
			for _, done := range processes {
				select {
				case <-done:
					exited++
				default:
				}
			}
			return exited == want
		}
	}
}

// reboots expects that a number of nodes start with a new boot id.
func reboots(want int) effect {
	return func(t *testing.T, p *plan) func() bool {
		bootIDs := func() (ids []string) {
			for _, n := range p.c.Nodes {
				id, err := vfs.ReadFile(n.Files(), "/proc/sys/kernel/random/boot_id")
				testcluster.Must(t, err)
				ids = append(ids, string(id))
			}
			return ids
		}
		before := bootIDs()
		return func() bool {
			p.c.Start()
			return len(slices.DeleteFunc(bootIDs(), func(id string) bool { return slices.Contains(before, id) })) == want
		}
	}
}

// connectAll connects to every node from every other host. It reports whether all links have their usual latency.
func connectAll(t *testing.T, c *testcluster.Cluster) (conns []net.Conn, fast bool) {
	hosts := []string{clientHost}
	for _, n := range c.Nodes {
		hosts = append(hosts, n.Name)
	}
	for _, from := range hosts {
		for _, to := range c.Nodes {
			conn, err := ping(t, c.Net.Host(from), to.Addr())
			if err != nil {
				return conns, false
			}
			conns = append(conns, conn)
		}
	}
	return conns, true
}

// ping opens a connection and exchanges an ApiVersions request within a millisecond, which is five round trips.
func ping(t *testing.T, from *vnet.Host, addr string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
	defer cancel()
	conn, err := from.DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	t.Cleanup(func() { _ = conn.Close() })
	testcluster.Must(t, conn.SetDeadline(time.Now().Add(time.Millisecond)))
	if _, err := conn.Write(new(kmsg.RequestFormatter).AppendRequest(nil, kmsg.NewPtrApiVersionsRequest(), 0)); err != nil {
		return nil, err
	}
	var size int32
	if err := binary.Read(conn, binary.BigEndian, &size); err != nil {
		return nil, err
	}
	_, err = io.CopyN(io.Discard, conn, int64(size))
	return conn, err
}

func connectHealthy(t *testing.T, c *testcluster.Cluster) []net.Conn {
	conns, fast := connectAll(t, c)
	if !fast {
		t.Fatal("a link is slow or cut before the fault")
	}
	return conns
}

func delaysConnections(t *testing.T, p *plan) func() bool {
	connectHealthy(t, p.c)
	return func() bool {
		_, fast := connectAll(t, p.c)
		return !fast
	}
}

func breaksConnections(t *testing.T, p *plan) func() bool {
	conns := connectHealthy(t, p.c)
	return func() bool {
		return slices.ContainsFunc(conns, func(conn net.Conn) bool {
			testcluster.Must(t, conn.SetReadDeadline(time.Now().Add(time.Millisecond)))
			_, err := conn.Read(make([]byte, 1))
			return !errors.Is(err, os.ErrDeadlineExceeded)
		})
	}
}

func hitsRaftStore(_ *testing.T, p *plan) func() bool {
	before := p.raftHits.Load()
	return func() bool { return soon(func() bool { return p.raftHits.Load() > before }) }
}

func hitsDisk(_ *testing.T, p *plan) func() bool {
	p.injected = nil
	return func() bool { return p.injected != nil && soon(func() bool { return p.injected.Fired() > 0 }) }
}

func movesReplicas(_ *testing.T, p *plan) func() bool {
	placement := func() (s string) {
		for _, topic := range p.w.DataTopics() {
			s += fmt.Sprint(p.c.Image().TopicByName(topic).Partitions[0].Replicas)
		}
		return s
	}
	before := placement()
	return func() bool {
		p.mover.running.Wait()
		moved := placement() != before
		for _, topic := range p.w.DataTopics() { // a node with the only replica of a partition may not lose its disk
			p.mover.assign(topic, 0, []int32{1, 2, 3})
		}
		p.mover.running.Wait()
		return moved
	}
}

func losesNewFiles(t *testing.T, p *plan) func() bool {
	name := fmt.Sprint("/marker-", time.Now().UnixNano())
	testcluster.Must(t, vfs.ReplaceFileDurable(p.older.node.Files(), name, nil))
	return func() bool {
		_, err := p.older.node.Files().Stat(name)
		return errors.Is(err, os.ErrNotExist)
	}
}

func losesALog(_ *testing.T, p *plan) func() bool {
	logs := func() (n int) {
		for _, topic := range p.w.DataTopics() {
			if _, err := p.older.node.Files().Stat(path.Join(testcluster.DataDir, topic+"-0")); err == nil {
				n++
			}
		}
		return n
	}
	before := logs()
	return func() bool { return logs() < before }
}

func runsClones(_ *testing.T, p *plan) func() bool {
	return func() bool {
		running := slices.ContainsFunc(p.clones.nodes, (*testcluster.Node).Running)
		for _, n := range p.clones.nodes {
			n.Kill()
		}
		return running
	}
}

func causesRepairs(_ *testing.T, p *plan) func() bool {
	return func() bool {
		return soon(func() bool { return p.c.Counter("chronik_repair_received_bytes_total") > 0 })
	}
}
