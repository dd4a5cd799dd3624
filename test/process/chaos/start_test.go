//go:build power || chaos

package chaos

import (
	"context"
	"testing"

	"github.com/chronik-stream/chronik/test/harness/proctest"
)

// start starts the nodes that do not run.
func start(t *testing.T, cl *proctest.Cluster) {
	t.Helper()
	if err := cl.Start(); err != nil {
		t.Fatal(err)
	}
	ready(t, cl)
}

// ready waits for the nodes that run.
func ready(t *testing.T, cl *proctest.Cluster) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), proctest.Patience)
	defer cancel()
	if err := cl.WaitReady(ctx); err != nil {
		t.Fatal(err)
	}
}
