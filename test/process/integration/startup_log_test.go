package integration

import (
	"context"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/test/harness/proctest"
)

// A normal start of a single node logs at most six lines at info level, with an empty data directory and with data.
func TestSingleNodeStartsQuietly(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("runs processes")
	}
	n := proctest.Run(t, proctest.Config{Nodes: 1}).Nodes[0]
	ctx, cancel := context.WithTimeout(t.Context(), proctest.Patience)
	defer cancel()
	if _, err := admin(t, n.Addr()).CreateTopic(ctx, 3, 1, nil, "orders"); err != nil {
		t.Fatal(err)
	}
	if err := n.Stop(); err != nil {
		t.Fatal(err)
	}
	if err := n.Start(); err != nil {
		t.Fatal(err)
	}
	if err := n.WaitReady(ctx); err != nil {
		t.Fatal(err)
	}
	if err := n.Stop(); err != nil { // flushes the log
		t.Fatal(err)
	}

	runs := strings.Split(n.Log(), "msg=starting")[1:]
	if len(runs) != 2 {
		t.Fatalf("the log shows %d starts, want 2:\n%s", len(runs), n.Log())
	}
	for i, run := range runs {
		start, _, ready := strings.Cut(run, "msg=ready")
		if lines := 1 + strings.Count(start, "level=INFO"); !ready || lines > 6 {
			t.Errorf("start %d logged %d info lines, want at most 6 that end with \"ready\":\n%s", i+1, lines, run)
		}
	}
}
