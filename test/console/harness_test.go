// Package console tests the web console in headless Chromium, against real nodes.
//
// TEST_CHROMIUM names the browser if it is not on the PATH. TEST_SCREENSHOTS names a directory for pictures of all pages.
package console

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/test/harness/proctest"
)

const (
	adminPassword = "admin-4f1c-secret"
	// markup would create an element in text, in an attribute, or in a title.
	markup = `"'></title><img class=injected src=x><script>document.body.className="injected"</script>`
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func eventually(t *testing.T, what string, holds func() bool) {
	t.Helper()
	for deadline := time.Now().Add(proctest.Patience); !holds(); time.Sleep(25 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting for %s", what)
		}
	}
}

// cluster has a listener for the test, which may do everything, and a SASL listener for the console.
type cluster struct {
	*proctest.Cluster
	kafka *kgo.Client
	admin *kadm.Client
}

func startCluster(t *testing.T, nodes int, flags ...string) *cluster {
	layout := proctest.Config{Nodes: nodes, Listeners: []string{"SASL_PLAINTEXT"}, Args: flags}
	for _, option := range []string{
		"sasl.enabled.mechanisms=SCRAM-SHA-256", "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"super.users=User:admin;User:ANONYMOUS", "initial.users=SCRAM-SHA-256=[name=admin,password=" + adminPassword + "]",
		"group.initial.rebalance.delay.ms=0", "group.streams.initial.rebalance.delay.ms=0",
		"offsets.topic.num.partitions=3", "transaction.state.log.num.partitions=3",
	} {
		layout.Args = append(layout.Args, "-o", option)
	}
	for i := range nodes {
		layout.Places = append(layout.Places, proctest.Place{Args: []string{"-o", fmt.Sprintf("broker.rack=zone-%c", 'a'+i)}})
	}
	c := &cluster{Cluster: proctest.Run(t, layout)}
	c.kafka = c.client(t)
	c.admin = kadm.NewClient(c.kafka)
	return c
}

func (c *cluster) client(t *testing.T, opts ...kgo.Opt) *kgo.Client {
	cl := must(kgo.NewClient(append([]kgo.Opt{
		kgo.SeedBrokers(c.Bootstrap()...), kgo.MetadataMinAge(20 * time.Millisecond), kgo.ProducerBatchCompression(kgo.NoCompression()),
	}, opts...)...))
	t.Cleanup(cl.Close)
	return cl
}

func (c *cluster) command(t *testing.T, args ...string) *exec.Cmd {
	return exec.CommandContext(t.Context(), must(proctest.Binary()), append(args, "-b", strings.Join(c.Bootstrap(), ","))...)
}

// run runs a command of chronik-server with the given standard input.
func (c *cluster) run(t *testing.T, input string, args ...string) string {
	t.Helper()
	cmd := c.command(t, args...)
	cmd.Stdin = strings.NewReader(input)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%q: %v: %s", args, err, out)
	}
	return string(out)
}

func (c *cluster) createTopic(t *testing.T, topic string, partitions int32, records ...*kgo.Record) {
	t.Helper()
	must(c.admin.CreateTopic(t.Context(), partitions, int16(len(c.Nodes)), nil, topic))
	c.produce(t, topic, records...)
}

func (c *cluster) produce(t *testing.T, topic string, records ...*kgo.Record) {
	t.Helper()
	for _, r := range records {
		r.Topic = topic
	}
	check(t, c.kafka.ProduceSync(t.Context(), records...).FirstErr())
}

func (c *cluster) consume(t *testing.T, topic string, n int) (records []*kgo.Record) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), proctest.Patience)
	defer cancel()
	for cl := c.client(t, kgo.ConsumeTopics(topic), kgo.FetchMaxWait(100*time.Millisecond)); len(records) < n; {
		fetches := cl.PollFetches(ctx)
		check(t, fetches.Err())
		records = append(records, fetches.Records()...)
	}
	return records
}

func (c *cluster) commit(t *testing.T, group, topic string, offset int64) {
	t.Helper()
	var offsets kadm.Offsets
	offsets.AddOffset(topic, 0, offset, -1)
	eventually(t, "a commit", func() bool { return c.admin.CommitAllOffsets(t.Context(), group, offsets) == nil })
}

// process is a running console.
type process struct {
	*exec.Cmd
	entry   string // the URL that it has printed
	base    string // without the final slash and the token
	logFile string
}

func startConsole(t *testing.T, bootstrap []string, flags ...string) *process {
	t.Helper()
	p := &process{logFile: filepath.Join(t.TempDir(), "log")}
	args := append([]string{"console", "--listen", "127.0.0.1:0", "--timeout", "1m", "-b", strings.Join(bootstrap, ",")}, flags...)
	p.Cmd = exec.CommandContext(t.Context(), must(proctest.Binary()), args...)
	log := must(os.Create(p.logFile))
	defer log.Close()
	p.Stderr = log
	out := must(p.StdoutPipe())
	check(t, p.Start())
	t.Cleanup(func() {
		_ = p.Wait() // the test's context has killed it
		if strings.Contains(p.log(), "level=ERROR") || strings.Contains(p.log(), "panic") {
			t.Errorf("the console's log:\n%s", p.log())
		}
	})
	if _, err := fmt.Fscanf(out, "Open the console at %s\n", &p.entry); err != nil {
		t.Fatalf("%v: %s", err, p.log())
	}
	p.base = p.entry[:strings.LastIndexByte(p.entry, '/')]
	return p
}

func (p *process) log() string { return string(must(os.ReadFile(p.logFile))) }
