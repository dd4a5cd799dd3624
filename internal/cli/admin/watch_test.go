package admin

import (
	"bytes"
	"context"
	"io"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/cli/command"
)

// watchOut runs a command that watches until what it has written to shown ends with the last of the texts, then interrupts it.
func watchOut(t *testing.T, out io.Writer, shown io.Reader, until string, args ...string) string {
	t.Helper()
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	var log bytes.Buffer
	code := make(chan int, 1)
	go func() {
		code <- run(ctx, command.Env{Out: out, Err: &log}, append(args, "-b", cluster.ListenAddrs()[0])...)
	}()
	var text bytes.Buffer
	for strings.Count(text.String(), until) < 2 {
		if _, err := io.CopyN(&text, shown, 1); err != nil {
			t.Fatalf("%v after %q", err, &text)
		}
	}
	interrupt()
	go func() { _, _ = io.Copy(io.Discard, shown) }() // what is being written
	if c := <-code; c != command.ExitOK {
		t.Errorf("exit code %d: %s", c, &log)
	}
	return text.String()
}

// TestWatch: what is watched is shown again and again, with a blank line between, until the command is interrupted.
func TestWatch(t *testing.T) {
	shown, out := io.Pipe()
	defer out.Close()
	text := watchOut(t, out, shown, "cluster ", "cluster", "status", "--watch")
	if !strings.HasPrefix(text, "cluster ") || !strings.HasSuffix(text, "\n\ncluster ") {
		t.Errorf("%q", text)
	}
}

// With an explicit --timeout a watch exits by itself, with the exit code of its last result.
func TestWatchExitsAtItsTimeout(t *testing.T) {
	t.Parallel()
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1)) // unhealthy, because it has no metadata quorum
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	code, out, log := output("cluster", "status", "--watch", "--timeout", "3s", "-b", cluster.ListenAddrs()[0])
	if code != command.ExitUnhealthy || strings.Count(out, "not healthy") < 2 {
		t.Errorf("exit code %d: %s%s", code, out, log)
	}
}

// TestExitWhenHealthy: a cluster that does not get well in time has the exit code of one that is not, and is shown once.
func TestExitWhenHealthy(t *testing.T) {
	t.Parallel()
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1)) // which has no metadata quorum
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	code, out, log := output("cluster", "status", "--exit-when-healthy", "--timeout", "15s", "-b", cluster.ListenAddrs()[0])
	if code != command.ExitUnhealthy || strings.Count(out, "not healthy") != 1 {
		t.Errorf("exit code %d: %s%s", code, out, log)
	}
	if code, _, log := output("cluster", "status", "-e", "--timeout", "0s"); code != command.ExitUsage {
		t.Errorf("exit code %d: %s", code, log)
	}
}

// TestAWaitOutlastsAnError: what cannot be looked at once is not taken for done.
func TestAWaitOutlastsAnError(t *testing.T) {
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	cluster.ControlKey(listReassignmentsKey, func(req kmsg.Request) (kmsg.Response, error, bool) { // once
		resp := req.ResponseKind().(*kmsg.ListPartitionReassignmentsResponse)
		resp.ErrorCode = kerr.UnknownServerError.Code
		return resp, nil, true
	})
	code, out, log := output("partition", "list", "--exit-when-done", "--timeout", "1m", "-b", cluster.ListenAddrs()[0])
	if code != command.ExitOK || !strings.Contains(out, "no partition is being reassigned") {
		t.Errorf("exit code %d: %s%s", code, out, log)
	}
}
