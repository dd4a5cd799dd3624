//go:build power

package chaos

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/test/harness/proctest"
)

// TestPowerFrozenDisk freezes the file system under a node while a producer writes to it. The system holds its threads then, and what the process
// has open with them, and it is deaf to signals. Its log is on the same disk.
func TestPowerFrozenDisk(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("SKIPPED, NOT TESTED: a loop mount needs root")
	}
	const stall = 4 * time.Second
	dir := t.TempDir()
	d := &disk{image: filepath.Join(dir, "disk.img"), mount: filepath.Join(dir, "mount")}
	d.create(t)
	cl := proctest.Run(t, proctest.Config{Nodes: 1, Dir: d.mount, Args: []string{"-o", "disk.stall.timeout.ms=" + strconv.FormatInt(stall.Milliseconds(), 10)}})
	n := cl.Nodes[0]

	k, err := kgo.NewClient(kgo.SeedBrokers(n.Addr()), kgo.AllowAutoTopicCreation(), kgo.DefaultProduceTopic("frozen"))
	if err != nil {
		t.Fatal(err)
	}
	defer k.Close()
	ctx, cancel := context.WithCancel(context.Background())
	wrote := make(chan struct{}, 1)
	producer := make(chan struct{})
	go func() {
		defer close(producer)
		for k.ProduceSync(ctx, kgo.StringRecord("x")).FirstErr() == nil {
			select {
			case wrote <- struct{}{}:
			default:
			}
		}
	}()
	defer func() {
		cancel()
		<-producer
	}()
	select {
	case <-wrote:
	case <-time.After(proctest.Patience):
		t.Fatal("nothing can be written")
	}
	idle, err := net.Dial("tcp", n.Addr())
	if err != nil {
		t.Fatal(err)
	}
	defer idle.Close()

	thaw := d.freeze(t)
	frozen := time.Now()
	within := func(what string, limit time.Duration, done func() bool) {
		t.Helper()
		for began := time.Now(); !done(); time.Sleep(10 * time.Millisecond) {
			if time.Since(began) > proctest.Patience {
				t.Fatalf("never: %s", what)
			}
		}
		if took := time.Since(frozen); took > limit {
			t.Errorf("%s: only after %v", what, took)
		} else {
			t.Logf("%s: after %v", what, took)
		}
	}
	for _, path := range []string{"livez", "readyz"} {
		within("/"+path+" fails", stall, func() bool {
			resp, err := http.Get("http://127.0.0.1:" + strconv.Itoa(n.AdminPort) + "/" + path)
			if err != nil {
				return true
			}
			resp.Body.Close()
			return resp.StatusCode != http.StatusOK
		})
	}
	within("an idle connection is closed", stall, func() bool {
		_ = idle.SetReadDeadline(time.Now().Add(10 * time.Millisecond))
		_, err := idle.Read(make([]byte, 1))
		return err != nil && !errors.Is(err, os.ErrDeadlineExceeded)
	})
	for _, port := range []int{n.KafkaPort, n.AdminPort} {
		within("port "+strconv.Itoa(port)+" is free", stall, func() bool {
			l, err := net.Listen("tcp", "127.0.0.1:"+strconv.Itoa(port))
			if err != nil {
				return false
			}
			l.Close()
			return true
		})
	}

	thaw()
	frozen = time.Now()
	within("the process is gone", time.Second, func() bool { return !n.Running() })
	start(t, cl)
}

// freeze has every write to the file system wait until thaw is called, or this process ends however it does.
func (d *disk) freeze(t *testing.T) (thaw func()) {
	t.Helper()
	guard := exec.Command("sh", "-c", `fsfreeze -f "$0" && echo frozen && cat; fsfreeze -u "$0"`, d.mount)
	alive, err := guard.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	said, err := guard.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	guard.Stderr = os.Stderr
	if err := guard.Start(); err != nil {
		t.Fatal(err)
	}
	thawed := false
	thaw = func() {
		if !thawed {
			thawed = true
			alive.Close()
			if err := guard.Wait(); err != nil {
				t.Error(err)
			}
		}
	}
	t.Cleanup(thaw)
	if _, err := io.ReadFull(said, make([]byte, len("frozen\n"))); err != nil {
		t.Fatalf("fsfreeze: %v", err)
	}
	return thaw
}
