package stores

import (
	"encoding/binary"
	"errors"
	"os/exec"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
	"github.com/chronik-stream/chronik/test/harness/proctest"
)

// fork has a fork copy its original's objects, of which one is missing, and then deletes the others.
func (s suite) fork(t *testing.T) {
	if testing.Short() {
		t.Skip("starts a node")
	}
	n := startNode(t, s.options)
	n.produce("orders", 4, 6)
	n.awaitLocalStart("orders", 5)
	cluster, err := n.admin.BrokerMetadata(t.Context())
	must(t, err)
	must(t, n.Stop())
	original, err := sizes(t.Context(), s, cluster.Cluster+"/")
	must(t, err)
	for key, size := range original {
		if !strings.HasSuffix(key, ".data") {
			continue
		}
		content, err := objectstore.ReadAll(t.Context(), s, key, size)
		if must(t, err); binary.BigEndian.Uint64(content) == 1 { // the offset of the first batch
			must(t, s.Delete(t.Context(), key))
		}
	}

	bin, err := proctest.Binary()
	must(t, err)
	if out, err := exec.Command(bin, "fork-cluster", "--yes", n.DataDir).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	must(t, n.Start())
	must(t, n.WaitReady(t.Context()))
	n.client = newClient(t, n.Addr())
	const remedy = "topic truncate orders -p 0 --before 2"
	n.awaitProblem(errors.New(remedy))
	n.awaitOutput(remedy+" --yes", "orders")
	wait.For(t, "the copy", func() error {
		if !strings.Contains(n.Log(), "copied the tiered records") {
			return errors.New(n.LogTail(5))
		}
		return nil
	})
	for key := range original {
		must(t, s.Delete(t.Context(), key))
	}
	must(t, n.read(t.Context(), "orders", 2, 6))
}
