//go:build chaos

package chaos

import (
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/chronik-stream/chronik/test/harness/history"
	"github.com/chronik-stream/chronik/test/harness/proctest"
	"github.com/chronik-stream/chronik/test/harness/proctest/hosts"
)

// withDrives gives each node of a schedule three data directories.
var withDrives = os.Getenv("TEST_DRIVES") == "1"

// driveFaults are the kinds of faults of one further disk of a node. Only node 1 loses disks, so that every record
// keeps a copy.
var driveFaults = []func(m *machines, rng *rand.Rand, n *proctest.Node) fault{
	driveFault("full drive", (*hosts.Disk).Fill, (*hosts.Disk).Empty),
	driveFault("frozen drive", (*hosts.Disk).Freeze, (*hosts.Disk).Thaw),
	driveFault("unmounted drive", (*hosts.Disk).Unmount, (*hosts.Disk).Remount),
	func(m *machines, rng *rand.Rand, n *proctest.Node) fault {
		switch {
		case n.ID > 1:
			return driveFault("unmounted drive", (*hosts.Disk).Unmount, (*hosts.Disk).Remount)(m, rng, n)
		case rng.IntN(2) == 0:
			return driveFault("replaced drive", (*hosts.Disk).Fail, (*hosts.Disk).Replace)(m, rng, n)
		}
		return driveFault("failed drive", (*hosts.Disk).Fail, (*hosts.Disk).Remount)(m, rng, n)
	},
}

func driveFault(name string, begin, end func(*hosts.Disk) error) func(*machines, *rand.Rand, *proctest.Node) fault {
	return func(m *machines, rng *rand.Rand, n *proctest.Node) fault {
		d := m.Drives(n)[rng.IntN(2)]
		return fault{name: name + " " + d.Dir, begin: func() (func() error, error) {
			m.load.Unflushed(int32(n.ID))
			return func() error { return end(d) }, begin(d)
		}}
	}
}

// moveBetweenDrives keeps moving replicas of all topics to other directories, until ctx ends.
func (m *machines) moveBetweenDrives(ctx context.Context, rng *rand.Rand) {
	k := m.client(nil)
	defer k.Close()
	admin := kadm.NewClient(k)
	for ; ctx.Err() == nil; time.Sleep(300 * time.Millisecond) {
		limited, cancel := context.WithTimeout(ctx, 2*time.Second)
		if topics, err := admin.ListTopicsWithInternal(limited); err == nil && len(topics) > 0 {
			n, topic := m.Nodes[rng.IntN(len(m.Nodes))], topics.Sorted()[rng.IntN(len(topics))]
			request := kadm.AlterReplicaLogDirsReq{n.LogDirs[rng.IntN(len(n.LogDirs))]: {topic.Topic: {rng.Int32N(int32(max(len(topic.Partitions), 1))): {}}}}
			_, _ = admin.AlterBrokerReplicaLogDirs(limited, int32(n.ID), request) // it may fail, or have an effect although it fails
		}
		cancel()
	}
}

// TestChaosOfSingleDisks gives one disk each kind of fault in turn, under transactional load.
func TestChaosOfSingleDisks(t *testing.T) {
	if !withDrives {
		t.Skip("set TEST_DRIVES=1")
	}
	m := startOn(t, hosts.NewWithDrives, "disks", nodes, map[string]string{
		"offsets.topic.num.partitions": "4", "transaction.state.log.num.partitions": "4", "auto.leader.rebalance.enable": "false",
		"cluster.balance.auto": "false",
	})
	events := &timeline{t: t, began: time.Now()}
	w := &history.Workload{
		Run: "disks", Pace: 20 * time.Millisecond, TopicPace: time.Second, FlushWithin: flushWithin, Clients: m.client,
		Kinds: []history.Kind{{Replicas: 3, MinISR: 2}, {Replicas: 3, MinISR: 2}}, Tails: 1, Members: 2, Transactions: true,
	}
	m.load = w
	loading, stopLoad := context.WithCancel(context.Background())
	var load sync.WaitGroup
	load.Go(func() { w.Load(loading) })
	defer load.Wait()
	defer stopLoad()
	m.writable(t, w, events, "the start")

	for i, c := range []struct {
		name       string
		begin, end func(*hosts.Disk) error
	}{
		{"I/O errors", (*hosts.Disk).Fail, (*hosts.Disk).Remount},
		{"frozen", (*hosts.Disk).Freeze, (*hosts.Disk).Thaw},
		{"full", (*hosts.Disk).Fill, (*hosts.Disk).Empty},
		{"unmounted", (*hosts.Disk).Unmount, (*hosts.Disk).Remount},
		{"replaced", (*hosts.Disk).Fail, (*hosts.Disk).Replace},
	} {
		n := m.Nodes[i%nodes]
		drive, path := m.Drives(n)[i%2], n.LogDirs[1+i%2]
		m.inSync(t, events)
		led := m.ledElsewhere(t, n, path, w.DataTopics())
		events.add("node %d: %s: %s; it leads %d partitions on other disks", n.ID, path, c.name, len(led))
		must(t, c.begin(drive))
		m.await(t, n, path, "the replicas have left the directory's service", func(d kadm.DescribedLogDir) bool {
			return d.Err != nil || c.name == "full" && len(d.Topics) == 0
		})
		m.writable(t, w, events, c.name)
		m.commits(t, w)
		now := m.ledElsewhere(t, n, path, w.DataTopics())
		if lost := slices.DeleteFunc(led, func(p string) bool { return slices.Contains(now, p) }); len(lost) > 0 {
			t.Errorf("%s: node %d no longer leads %v on other disks", c.name, n.ID, lost)
		}
		must(t, c.end(drive))
		if c.name == "replaced" {
			m.replaceDisk(t, n, path)
		}
		m.await(t, n, path, "the directory is online", func(d kadm.DescribedLogDir) bool { return d.Err == nil })
		if !n.Running() {
			t.Fatalf("%s: node %d has exited", c.name, n.ID)
		}
	}
	stopLoad()
	load.Wait()
	m.inSync(t, events)
	m.writable(t, w, events, "the end of the load")
	m.check(t, w, events)
	for _, n := range m.Nodes {
		must(t, n.Stop())
	}
	m.sameLogs(t, w.DataTopics())
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (m *machines) replaceDisk(t *testing.T, n *proctest.Node, path string) {
	t.Helper()
	bin, err := proctest.Binary()
	must(t, err)
	out, err := exec.CommandContext(t.Context(), bin, "node", "replace-disk", strconv.Itoa(n.ID), path, "--yes", "-b", n.Addr()).CombinedOutput()
	if err != nil {
		t.Fatalf("node replace-disk: %v\n%s", err, out)
	}
}

func (m *machines) describe(n *proctest.Node) (kadm.DescribedLogDirs, kadm.TopicDetails, error) {
	k := m.client(nil)
	defer k.Close()
	ctx, cancel := context.WithTimeout(context.Background(), settleTime)
	defer cancel()
	dirs, err := kadm.NewClient(k).DescribeBrokerLogDirs(ctx, int32(n.ID), nil)
	topics, failed := kadm.NewClient(k).ListTopics(ctx)
	return dirs, topics, errors.Join(err, failed)
}

// await waits until the description of a directory meets a condition.
func (m *machines) await(t *testing.T, n *proctest.Node, path, what string, condition func(kadm.DescribedLogDir) bool) {
	t.Helper()
	for began := time.Now(); ; time.Sleep(200 * time.Millisecond) {
		dirs, _, err := m.describe(n)
		if err == nil && condition(dirs[path]) {
			t.Logf("after %v, %s", time.Since(began).Round(time.Millisecond), what)
			return
		}
		if time.Since(began) > settleTime {
			t.Fatalf("timed out waiting until %s: %v, %+v", what, err, dirs[path])
		}
	}
}

// ledElsewhere returns the partitions of some topics that a node leads from other directories than one.
func (m *machines) ledElsewhere(t *testing.T, n *proctest.Node, path string, names []string) (led []string) {
	t.Helper()
	dirs, topics, err := m.describe(n)
	must(t, err)
	for _, other := range slices.Sorted(maps.Keys(dirs)) {
		dirs[other].Topics.Each(func(p kadm.DescribedLogDirPartition) {
			if other != path && slices.Contains(names, p.Topic) && topics[p.Topic].Partitions[p.Partition].Leader == int32(n.ID) {
				led = append(led, p.Topic+"-"+strconv.Itoa(int(p.Partition)))
			}
		})
	}
	return led
}
