//go:build upgrade

package upgrade

import (
	"context"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/chronik-stream/chronik/test/harness/proctest"
)

// TestEarlierNodesBesideTLS: nodes of 0.1.0, whose Raft ports are plaintext, are replaced one by one by nodes that have TLS and do not insist on it.
func TestEarlierNodesBesideTLS(t *testing.T) {
	latest, err := proctest.Binary()
	if err != nil {
		t.Fatal(err)
	}
	r := &rolling{t: t, earlier: v010.binary(t), latest: latest}
	var cancel context.CancelFunc
	r.ctx, cancel = context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	keys := t.TempDir()
	for _, args := range []string{"ca", "node --id 1 --host 127.0.0.1", "node --id 2 --host 127.0.0.1", "node --id 3 --host 127.0.0.1"} {
		if said, err := exec.Command(latest, append([]string{"cert"}, strings.Fields(args+" --dir "+keys)...)...).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, said)
		}
	}
	r.Cluster = proctest.Run(t, proctest.Config{Bin: r.earlier, Nodes: 3})
	k := r.client(nil)
	defer k.Close()
	r.adm = kadm.NewClient(k)
	if _, err := r.adm.CreateTopic(r.ctx, probed, 1, nil, probes); err != nil {
		t.Fatal(err)
	}
	r.probe("at first")
	for _, n := range r.Nodes {
		n.With(
			"--kafka-port", strconv.Itoa(n.KafkaPort), "--bind-addr", n.Host, "--advertised-addr", n.Host,
			"-o", "listener.security.protocol.map=RAFT:SSL", "-o", "raft.ssl.optional=true",
			"-o", "ssl.truststore.location="+filepath.Join(keys, "ca.pem"), "-o", "ssl.keystore.location="+filepath.Join(keys, "node-"+strconv.Itoa(n.ID)+".pem"),
		)
		r.restart(n, r.latest)
		r.probe("with TLS at " + n.Addr())
		leader, err := r.Leader(r.ctx)
		if err != nil {
			t.Fatal(err)
		}
		leader.Kill9()
		if _, err := r.Leader(r.ctx); err != nil {
			t.Fatalf("no other leader after node %d: %v", leader.ID, err)
		}
		r.start(leader)
		r.probe("after the end of a leader")
	}
	for _, n := range r.Nodes {
		if log := n.Log(); strings.Contains(log, "identity mismatch between nodes") ||
			strings.Contains(log, "Wrong identity between nodes") { // the wording of earlier releases
			t.Errorf("node %d refuses another, or is refused:\n%s", n.ID, n.LogTail(20))
		}
	}
}
