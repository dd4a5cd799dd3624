package integration

import (
	"context"
	"encoding/json"
	"errors"
	"os/exec"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/test/harness/proctest"
)

// The node commands and cluster balance, as an operator uses them.
func TestNodeCommands(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("starts four nodes and waits for a rebalance")
	}
	cl := proctest.Run(t, proctest.Config{Nodes: 4})
	ctx, cancel := context.WithTimeout(context.Background(), 3*proctest.Patience)
	defer cancel()
	run := func(line string, wantCode int, want ...string) {
		t.Helper()
		out, err := command(ctx, t, cl, strings.Fields(line)...).CombinedOutput()
		code := 0
		if exit, ok := errors.AsType[*exec.ExitError](err); ok {
			code = exit.ExitCode()
		}
		flat := strings.Join(strings.Fields(string(out)), " ")
		for _, text := range append(want, "") {
			if code != wantCode || !strings.Contains(flat, text) {
				t.Fatalf("%s: exit code %d, want %d and %q:\n%s", line, code, wantCode, text, out)
			}
		}
	}
	run("node cordon 4", 0, "node 4 is cordoned")
	run("topic create clicks orders views -p 12", 0)
	run("produce orders x", 0)
	run("node list", 0, "1 active yes 36 12", "4 cordoned yes 0 0")
	run("node drain 3 --dry-run", 1, "too few nodes remain", "node uncordon 4")
	run("node drain x", 2, `invalid node ID "x"`)
	run("node drain 9", 3, "node 9 does not exist")
	run("node uncordon 4", 0, "node 4 is active")

	// A node that takes the place of another leads its share of each topic, not all of one topic.
	run("partition move --all --from 3", 0)
	run("partition list --exit-when-done --timeout 1m", 0)
	var topics []struct {
		Partitions []struct{ Replicas []int32 }
	}
	if err := json.Unmarshal([]byte(chronik(ctx, t, cl, "topic", "describe", "clicks", "orders", "views", "--format", "json")), &topics); err != nil || len(topics) != 3 {
		t.Fatal(topics, err)
	}
	for _, topic := range topics {
		leads := map[int32]int{}
		for _, p := range topic.Partitions {
			leads[p.Replicas[0]]++
		}
		if leads[1] != 4 || leads[2] != 4 || leads[4] != 4 {
			t.Errorf("the preferred leaders of a topic are %v", leads)
		}
	}

	run("cluster balance --dry-run", 0, "node 3 is emptied", "no partition needs to move")
	run("node uncordon 3", 0)
	run("cluster balance --unpin nothing", 3, `topic "nothing" does not exist`)
	run("cluster balance --unpin * --dry-run", 0, "3 active 0 -> 27 0 -> 9", "dry run: nothing was changed")
	run("cluster balance --cancel", 1, "no rebalance is in progress")
	run("cluster balance --unpin *", 0, "the rebalance has ended")
	run("node list", 0, "1 active yes 27 9", "3 active yes 27 9")

	run("node remove 1", 2, "confirm with --yes")
	cl.Nodes[3].Kill9()
	run("node drain 1 --timeout 3s", 1, "waiting: paused while node 4 is down", "the drain continues", "node uncordon 1")
	run("node drain 1", 1, "node 1 is already draining")
	if err := cl.Nodes[3].Start(); err != nil {
		t.Fatal(err)
	}
	run("node remove 1 --yes --format json", 0, `"finished": true`)
	if _ = cl.Nodes[0].Wait(); !strings.Contains(cl.Nodes[0].LogTail(5), "node 1 was removed from cluster") {
		t.Errorf("the log of the removed node ends with:\n%s", cl.Nodes[0].LogTail(5))
	}
	run("node list --exit-when-done", 0, "1 removed no 0 0", "2 active yes 36")
	run("cluster status --exit-when-healthy --timeout 1m", 0)
}
