// Package schemas tests the schema registry with third-party serializers and clients, against real nodes.
//
// TEST_SOURCE_REGISTRY names another, empty registry for TestCopy to fill and to copy from.
// TEST_PROTOBUF_PROGRAM names a further program that answers the requests of indexes_test.go, such as a Java client.
package schemas

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/test/harness/proctest"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// cluster has a registry listener on each node.
type cluster struct {
	*proctest.Cluster
	urls []string
}

func startCluster(t *testing.T, nodes int) *cluster {
	c, layout := &cluster{}, proctest.Config{Nodes: nodes}
	for _, port := range must(proctest.FreePorts(nodes)) {
		url := fmt.Sprintf("http://127.0.0.1:%d", port)
		c.urls = append(c.urls, url)
		layout.Places = append(layout.Places, proctest.Place{Args: []string{"-o", "registry.listeners=" + url}})
	}
	c.Cluster = proctest.Run(t, layout)
	return c
}

// run returns the standard output of a command that must succeed.
func run(t *testing.T, cmd *exec.Cmd) string {
	t.Helper()
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%q: %v\n%s%s", cmd.Args, err, out, &stderr)
	}
	return strings.TrimSpace(string(out))
}

func (c *cluster) command(t *testing.T, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(t.Context(), must(proctest.Binary()), args...)
	cmd.Env = append(os.Environ(), "CHRONIK_BOOTSTRAP_SERVER="+strings.Join(c.Bootstrap(), ","))
	return cmd
}

func (c *cluster) client(t *testing.T, opts ...kgo.Opt) *kgo.Client {
	cl := must(kgo.NewClient(append(opts, kgo.SeedBrokers(c.Bootstrap()...))...))
	t.Cleanup(cl.Close)
	return cl
}

// store writes the first record of a topic, and returns the value that a consumer receives.
func (c *cluster) store(t *testing.T, topic string, value []byte) []byte {
	t.Helper()
	if err := c.client(t).ProduceSync(t.Context(), &kgo.Record{Topic: topic, Value: value}).FirstErr(); err != nil {
		t.Fatalf("%s rejects %q: %v", topic, value, err)
	}
	return c.firstValue(t, topic)
}

func (c *cluster) firstValue(t *testing.T, topic string) []byte {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), proctest.Patience)
	defer cancel()
	fetches := c.client(t, kgo.ConsumeTopics(topic)).PollRecords(ctx, 1)
	if err := fetches.Err(); err != nil {
		t.Fatal(err)
	}
	return fetches.Records()[0].Value
}

// installDir returns a directory that keeps downloads between runs.
func installDir(name string) string {
	return filepath.Join(must(proctest.Top()), "bin", "schema-clients", name)
}
