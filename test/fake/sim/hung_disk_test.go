package sim

import (
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
)

// diskStall is the default of disk.stall.timeout.ms.
const diskStall = 10 * time.Second

// The operations that hang. With a dead device, writes go to the page cache and only flushes hang; with a frozen file system, all changes hang.
const (
	dead   = vfstest.OpSync | vfstest.OpSyncDir | vfstest.OpSyncVolume
	frozen = dead | vfstest.OpWrite | vfstest.OpCreate | vfstest.OpMkdir | vfstest.OpRemove | vfstest.OpRename | vfstest.OpTruncate | vfstest.OpPreallocate
)

// hang makes the disk of a node hang, also for the metadata log. heal ends that.
func hang(n *testcluster.Node, ops vfstest.Op) (heal func()) {
	stall := n.Disk().Inject(vfstest.Rule{Ops: ops, Stall: true})
	hold := make(chan struct{})
	var write func() error
	write = func() error {
		n.OnRaftWrite(write)
		<-hold
		return nil
	}
	n.OnRaftWrite(write)
	return func() {
		stall.Heal()
		n.HealRaft()
		close(hold)
	}
}

// A node whose disk hangs reports that, and ends within disk.stall.timeout.ms, whatever part of it waits for the disk. The other nodes of its
// cluster go on.
func TestHungDisk(t *testing.T) {
	type world struct {
		c *testcluster.Cluster
		n *testcluster.Node // with the disk
	}
	write := func(t *testing.T, w world) {
		k := clientWithoutRetries(w.c)
		defer k.Close()
		for p := range int32(len(w.c.Nodes)) {
			go produce(k, "logs", p, "x")
		}
		time.Sleep(time.Second)
	}
	create := func(t *testing.T, w world) {
		k := clientWithoutRetries(w.c)
		defer k.Close()
		ctx, cancel := withTimeout(time.Second)
		defer cancel()
		_, _ = kadm.NewClient(k).CreateTopic(ctx, 1, 1, nil, "more")
	}
	for name, c := range map[string]struct {
		nodes int
		ops   vfstest.Op
		ask   func(*testing.T, world) // sends a request that needs the disk
	}{
		"a dead device":        {1, dead, write},
		"a frozen file system": {1, frozen, write},
		"one of three":         {3, frozen, write},
		"the metadata log":     {1, frozen, create},
	} {
		t.Run(name, func(t *testing.T) {
			scenario(t, c.nodes, func(t *testing.T, cluster *testcluster.Cluster) {
				w := world{cluster, cluster.Nodes[0]}
				k := clientWithoutRetries(cluster)
				defer k.Close()
				ctx, cancel := withTimeout(10 * time.Minute)
				defer cancel()
				if _, err := kadm.NewClient(k).CreateTopic(ctx, int32(c.nodes), 1, nil, "logs"); err != nil {
					t.Fatal(err)
				}
				write(t, w)
				time.Sleep(diskStall + time.Second)
				wantProbes(t, w.n, cluster, "ok")

				began := time.Now()
				defer hang(w.n, c.ops)()
				c.ask(t, w)
				time.Sleep(7*time.Second - time.Since(began))
				wantProbes(t, w.n, cluster, "[-] disk failed: disk stalled: ")
				select {
				case <-w.n.Ended():
				case <-time.After(diskStall - time.Since(began)):
					t.Fatal("the node has not ended in time")
				}
				if err := w.n.Err(); !errors.Is(err, vfs.ErrHung) || !strings.Contains(err.Error(), "disk.stall.timeout.ms") {
					t.Error(err)
				}
				if c.nodes == 1 {
					return
				}
				if _, err := kadm.NewClient(k).CreateTopic(ctx, 1, 1, nil, "afterwards"); err != nil {
					t.Errorf("the others: %v", err)
				}
			})
		})
	}
}

// A stop waits for the disk, but not longer than disk.stall.timeout.ms.
func TestHungDiskAtAStop(t *testing.T) {
	scenario(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		defer hang(c.Nodes[0], frozen)()
		began := time.Now()
		if err := c.Nodes[0].Stop(); !errors.Is(err, vfs.ErrHung) || time.Since(began) > diskStall {
			t.Errorf("ended after %v: %v", time.Since(began), err)
		}
	})
}

// A node also ends in time, and releases its ports, if the disk hangs during its start.
func TestHungDiskAtAStart(t *testing.T) {
	scenario(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		n := c.Nodes[0]
		n.Kill()
		n.Start()
		defer hang(n, frozen)()
		select {
		case <-n.Ended():
			if err := n.Err(); !errors.Is(err, vfs.ErrHung) {
				t.Error(err)
			}
		case <-time.After(diskStall):
			t.Error("the node has not ended in time")
		}
	})
}

// wantProbes checks the answers of /livez and /readyz.
func wantProbes(t *testing.T, n *testcluster.Node, c *testcluster.Cluster, want string) {
	t.Helper()
	k := http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: c.Net.Host(clientHost).DialContext}}
	for _, path := range []string{"livez", "readyz"} {
		r, err := k.Get("http://" + net.JoinHostPort(n.Name, "9644") + "/" + path)
		if err != nil {
			t.Errorf("/%s: %v", path, err)
			continue
		}
		body, err := io.ReadAll(r.Body)
		r.Body.Close()
		if err != nil || !strings.Contains(string(body), want) || (r.StatusCode == http.StatusOK) != (want == "ok") {
			t.Errorf("/%s: %s, %v: %s; want %s", path, r.Status, err, body, want)
		}
	}
}
