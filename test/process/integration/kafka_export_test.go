package integration

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/test/harness/proctest"
)

// TestKafkaExportCommand needs no Kafka; test/interop/migration starts one on the result.
func TestKafkaExportCommand(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("runs the binary")
	}
	n := proctest.Run(t, proctest.Config{Nodes: 1, Args: []string{"--node-id", "7"}}).Nodes[0]
	set := exec.Command(n.Args()[0], "config", "set", "--broker", "7", "log.flush.interval.messages=5", "-b", n.Addr())
	if out, err := set.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	produce := exec.Command(n.Args()[0], "produce", "orders", "-b", n.Addr())
	produce.Stdin = strings.NewReader("paid\n")
	for _, cmd := range []*exec.Cmd{exec.Command(n.Args()[0], "topic", "create", "orders", "--partitions", "1", "-b", n.Addr()), produce} {
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	}
	flipLastBit := func() {
		name := filepath.Join(n.DataDir, "orders-0", "00000000000000000000.log")
		p, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		p[len(p)-1] ^= 1
		if err := os.WriteFile(name, p, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	file := filepath.Join(t.TempDir(), "cluster.snapshot")
	export := func(code int, want string, args ...string) {
		t.Helper()
		cmd := exec.Command(n.Args()[0], append([]string{"kafka", "export", "--data-dir", n.DataDir}, args...)...)
		if out, _ := cmd.CombinedOutput(); cmd.ProcessState.ExitCode() != code || !strings.Contains(string(out), want) {
			t.Fatalf("%q: want exit code %d and %q, got %v:\n%s", args, code, want, cmd.ProcessState, out)
		}
	}
	export(2, "specify either")
	export(1, "is in use", "--write-snapshot", file)
	if err := n.Stop(); err != nil {
		t.Fatal(err)
	}
	export(1, "was not overwritten", "--write-snapshot", n.LogFile)
	export(1, "not an intact snapshot", "--snapshot", n.LogFile)
	export(1, "belongs to node 7", "--write-snapshot", file, "--node-id", "1")
	export(0, "its defaults for log.retention.ms", "--write-snapshot", file, "--dry-run", "-o", "log.retention.ms=-1")
	export(0, "dynamic configuration overrides log.flush.interval.messages", "--snapshot", file, "--dry-run") // without node.id
	flipLastBit()
	export(1, "cannot read offset 0", "--snapshot", file, "--yes")
	export(0, "can be exported", "--snapshot", file, "--dry-run", "--skip-verify")
	flipLastBit()
	if _, err := os.Stat(filepath.Join(n.DataDir, "clean-shutdown")); err != nil {
		t.Fatalf("after a dry run: %v", err)
	}
	for range 2 {
		export(0, "exported", "--write-snapshot", file, "--yes")
	}
	export(1, "cannot change it", "--write-snapshot", file, "--yes", "--controller-listener", "CONTROLLER")
	export(0, "exported", "--write-snapshot", file+".lost", "--yes")
	export(0, "can be exported", "--snapshot", file+".lost", "--dry-run")

	n.As("standalone", "-o", "kafka.import=true")
	if err := n.Start(); err != nil {
		t.Fatal(err)
	}
	if err := n.WaitReady(t.Context()); err != nil {
		t.Fatal(err)
	}
}
