package integration

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/test/harness/proctest"
)

// threeWithOrders runs a healthy cluster whose topic orders has the record "early".
func threeWithOrders(t *testing.T) (context.Context, *proctest.Cluster) {
	t.Helper()
	if testing.Short() {
		t.Skip("runs processes")
	}
	cl := proctest.Run(t, proctest.Config{Nodes: 3})
	ctx, cancel := context.WithTimeout(t.Context(), proctest.Patience)
	t.Cleanup(cancel)
	chronik(ctx, t, cl, "produce", "orders", "early")
	chronik(ctx, t, cl, "cluster", "status", "--exit-when-healthy")
	return ctx, cl
}

func check(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// A backup is restored beside its cluster. It exits until it is forked, and is a separate cluster afterwards.
func TestARestoreDrill(t *testing.T) {
	t.Parallel()
	ctx, live := threeWithOrders(t)
	bin, err := proctest.Binary()
	check(t, err)
	drill, err := proctest.New(proctest.Config{Bin: bin, Dir: t.TempDir(), Nodes: 3})
	check(t, err)
	defer drill.Kill()
	live.Kill()
	fork := []string{"fork-cluster", "--yes"}
	for i, n := range drill.Nodes {
		check(t, os.CopyFS(n.DataDir, os.DirFS(live.Nodes[i].DataDir)))
		fork = append(fork, n.DataDir)
	}
	check(t, live.Start(), live.WaitReady(ctx))
	chronik(ctx, t, live, "produce", "orders", "late")

	check(t, drill.Start())
	for _, n := range drill.Nodes {
		var exit *exec.ExitError
		if err := n.Wait(); !errors.As(err, &exit) || exit.ExitCode() != 78 || !strings.Contains(n.LogTail(2), "fork-cluster") {
			t.Fatalf("the copy of node %d exits with %v: %s", n.ID, err, n.LogTail(3))
		}
	}

	if out, err := exec.CommandContext(ctx, bin, fork...).CombinedOutput(); err != nil {
		t.Fatalf("fork-cluster: %v: %s", err, out)
	}
	check(t, drill.Start(), drill.WaitReady(ctx))
	ids := map[string]bool{}
	for cl, want := range map[*proctest.Cluster]string{live: "early\nlate\n", drill: "early\n"} {
		id, _, _ := strings.Cut(chronik(ctx, t, cl, "cluster", "status", "--exit-when-healthy", "--timeout", "1m"), ":")
		ids[id] = true
		if got := chronik(ctx, t, cl, "consume", "orders"); got != want {
			t.Errorf("%s has the records %q, want %q", id, got, want)
		}
	}
	if len(ids) != 2 {
		t.Errorf("the fork has the id of its original: %v", ids)
	}
	chronik(ctx, t, drill, "topic", "delete", "orders", "--yes")
	if got := chronik(ctx, t, live, "consume", "orders"); got != "early\nlate\n" {
		t.Errorf("after the deletion in the fork, the original has the records %q", got)
	}
}

func TestAnAddressOfTwoNodesIsReported(t *testing.T) {
	t.Parallel()
	ctx, cl := threeWithOrders(t)
	n, address := cl.Nodes[2], cl.Nodes[1].Addr()
	check(t, n.Stop())
	n.With("--kafka-port", fmt.Sprint(n.KafkaPort), "--bind-addr", n.Host, "--advertised-addr", address)
	check(t, n.Start(), n.WaitReady(ctx))
	problem := "nodes 2 and 3 both advertise " + address
	awaitUnhealthy(ctx, t, cl, problem)
	resp, err := http.Get(fmt.Sprintf("http://%s:%d/healthz", n.Host, n.AdminPort))
	check(t, err)
	report, err := io.ReadAll(resp.Body)
	check(t, err, resp.Body.Close())
	http.DefaultClient.CloseIdleConnections()
	if resp.StatusCode == http.StatusOK || !strings.Contains(string(report), problem) {
		t.Errorf("/healthz: %s: %s", resp.Status, report)
	}
	check(t, n.Stop())
	if k := strings.Count(n.Log(), problem); k != 1 {
		t.Errorf("the log has the problem %d times, want once", k)
	}
}

// The cluster may append an entry of its own at any time. A command is to blame only if that happens each time it runs.
func TestReadsAppendNothingToTheMetadataLog(t *testing.T) {
	t.Parallel()
	ctx, cl := threeWithOrders(t)
	chronik(ctx, t, cl, "consume", "orders", "--group", "billing", "-n", "1")
	lastIndex := func() string {
		leader, err := cl.Leader(ctx)
		check(t, err)
		metrics, err := leader.Metrics(ctx)
		check(t, err)
		return regexp.MustCompile(`(?m)^chronik_raft_last_index .*`).FindString(metrics)
	}
	appends := func(line string) bool {
		before := lastIndex()
		chronik(ctx, t, cl, strings.Fields(line)...)
		return lastIndex() != before
	}
	if !appends("topic create payments") {
		t.Fatal("a write is not noticed")
	}
	for _, line := range []string{
		"cluster status --exit-when-healthy", "cluster disk", "cluster api-versions", "cluster upgrade --dry-run", "topic list",
		"topic describe orders", "partition list", "group list", "group describe billing", "config list", "user list", "quota list",
	} {
		for try := 1; appends(line); try++ {
			if try == 5 {
				t.Fatalf("%s appends to the metadata log", line)
			}
		}
	}
}
