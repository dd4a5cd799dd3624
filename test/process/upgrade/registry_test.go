//go:build upgrade && linux

package upgrade

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
	"github.com/chronik-stream/chronik/test/harness/history"
	"github.com/chronik-stream/chronik/test/harness/proctest"
)

// TestRollingUpgradeEnablesTheRegistry starts with the topic of an external registry, and a user's topic with the reserved
// name. Both survive an upgrade and a rollback. The registry accepts schemas once the features are raised.
func TestRollingUpgradeEnablesTheRegistry(t *testing.T) {
	const external, reserved, compact = "_schemas", metadata.SchemaRegistryTopic, "compact"
	underLoad(t, v030, history.Kind{Replicas: 3}, func(r *rolling) {
		if _, err := r.adm.CreateTopics(r.ctx, 1, 3, map[string]*string{"cleanup.policy": new(compact)}, external, reserved); err != nil {
			t.Fatal(err)
		}
		k := r.client(nil)
		defer k.Close()
		written := 0
		write := func(topics ...string) {
			written++
			for _, topic := range topics {
				key := fmt.Appendf(nil, `{"keytype":"SCHEMA","subject":"a","version":%d,"magic":1}`, written)
				if err := k.ProduceSync(r.ctx, &kgo.Record{Topic: topic, Key: key, Value: []byte("{}")}).FirstErr(); err != nil {
					t.Fatalf("writing to %s: %v", topic, err)
				}
			}
		}
		write(external, reserved)
		for _, n := range r.Nodes {
			before := listeningPorts(t, n)
			r.restart(n, r.latest)
			if after := listeningPorts(t, n); len(before) == 0 || !slices.Equal(after, before) {
				t.Errorf("node %d listened on %v, and now on %v", n.ID, before, after)
			}
			awaitInSync(r.ctx, t, r.adm, 3)
			write(external, reserved)
		}

		ports, err := proctest.FreePorts(len(r.Nodes))
		if err != nil {
			t.Fatal(err)
		}
		url := func(i int) string { return fmt.Sprintf("http://127.0.0.1:%d", ports[i]) }
		for _, bin := range []string{r.latest, r.earlier, r.latest} {
			for i, n := range r.Nodes {
				if flags := []string{"-o", "registry.listeners=" + url(i)}; bin == r.latest {
					n.Add(flags...)
				} else {
					n.Remove(flags...)
				}
				r.restart(n, bin)
				awaitInSync(r.ctx, t, r.adm, 3)
				if bin == r.latest {
					r.registers(url(i), advice)
				}
			}
			write(external, reserved)
		}
		if said, err := r.command("cluster", "upgrade"); err == nil || !strings.Contains(said, reserved) {
			t.Fatalf("the upgrade does not report the user's topic: %s", said)
		}
		r.consume(reserved, written)
		if _, err := r.adm.DeleteTopic(r.ctx, reserved); err != nil {
			t.Fatal(err)
		}

		r.done("cluster", "upgrade")
		for i := range r.Nodes {
			r.registers(url(i), `"id":100001,`) // leaves room for the IDs of the external registry
		}
		wait.For(t, "the announcement of the registry", func() error { // without a restart
			if said, err := r.command("topic", "create", "validated", "-c", "confluent.value.schema.validation=true"); err != nil {
				return errors.New(said)
			}
			return nil
		})
		write(external)
		r.consume(external, written)
		r.done("cluster", "status", "--exit-when-healthy", "--timeout", "1m")
	})
}

// registers registers a schema, and expects a text in the response.
func (r *rolling) registers(url, want string) {
	r.t.Helper()
	resp, err := http.Post(url+"/subjects/a/versions", "application/json", strings.NewReader(`{"schema":"\"int\""}`))
	if err != nil {
		r.t.Fatal(err)
	}
	defer resp.Body.Close()
	if body, _ := io.ReadAll(resp.Body); !strings.Contains(string(body), want) {
		r.t.Errorf("%s responds with %s, want %s", url, body, want)
	}
}

// listeningPorts returns the addresses of a node's listening sockets, as the kernel prints them.
func listeningPorts(t *testing.T, n *proctest.Node) (addrs []string) {
	t.Helper()
	dir, open := fmt.Sprint("/proc/", n.Pid()), map[string]bool{}
	files, _ := filepath.Glob(dir + "/fd/*")
	for _, file := range files {
		target, _ := os.Readlink(file) // it may have been closed
		open[target] = true
	}
	for _, table := range []string{"tcp", "tcp6"} {
		sockets, _ := os.ReadFile(dir + "/net/" + table) // absent without IPv6
		for line := range strings.Lines(string(sockets)) {
			const listening = "0A"
			if f := strings.Fields(line); f[3] == listening && open["socket:["+f[9]+"]"] {
				addrs = append(addrs, f[1])
			}
		}
	}
	slices.Sort(addrs)
	return slices.Compact(addrs)
}
