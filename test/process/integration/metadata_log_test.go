package integration

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/test/harness/proctest"
)

// A page of the metadata log that cannot be read any more ends a node in order, with a reason: not by a signal, with the stacks of all its goroutines.
func TestMetadataLogThatCannotBeRead(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("runs processes")
	}
	n := proctest.Run(t, proctest.Config{Nodes: 1}).Nodes[0]
	if err := os.Truncate(filepath.Join(n.DataDir, "__raft_metadata-0", "raft.db"), 0); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), proctest.Patience)
	defer cancel()
	if _, err := admin(t, n.Addr()).CreateTopic(ctx, 1, 1, nil, "orders"); err == nil {
		t.Error("a topic was created without a metadata log")
	}
	err := n.Wait()
	var ended *exec.ExitError
	log := n.LogTail(10)
	if !errors.As(err, &ended) || ended.ExitCode() != 1 || !strings.Contains(log, "cannot read a page of") || strings.Contains(log, "goroutine ") {
		t.Errorf("ended with %v:\n%s", err, log)
	}
}
