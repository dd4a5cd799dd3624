package stores

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/testutil/wait"
	"github.com/chronik-stream/chronik/test/harness/kafka"
	"github.com/chronik-stream/chronik/test/harness/proctest"
)

var record = flag.Bool("record", false, "run TestKafkasResults against Apache Kafka and store its results; needs a JDK and Maven")

const recording = "testdata/kafka-4.4.0.txt"

// differences turns Kafka's results into Chronik's where they differ on purpose. For the maximum timestamp, Kafka
// returns a deleted record, which no consumer can fetch.
var differences = strings.NewReplacer("earliest=9/0 max-timestamp=8/0", "earliest=9/0 max-timestamp=-1/-1")

// serverProperties configures both brokers, so the test also covers the translation of the plugin's settings.
const serverProperties = `log.retention.check.interval.ms=200
log.initial.task.delay.ms=100
remote.log.storage.system.enable=true
remote.log.storage.manager.class.name=org.apache.kafka.server.log.remote.storage.LocalTieredStorage
remote.log.metadata.manager.listener.name=PLAINTEXT
remote.log.manager.task.interval.ms=200
rsm.config.dir=%s
rlmm.config.remote.log.metadata.topic.replication.factor=1
rlmm.config.remote.log.metadata.topic.min.isr=1
rlmm.config.remote.log.metadata.topic.num.partitions=1
`

func startBroker(t *testing.T) *client {
	settings := fmt.Sprintf(serverProperties, filepath.ToSlash(filepath.Join(t.TempDir(), "remote")))
	cluster := kafka.Prepare(t, kafka.Config{Nodes: 1, Plugins: []string{kafka.TieredPlugin}, Settings: []string{settings}})
	n := cluster.Nodes[0]
	if *record {
		must(t, cluster.Boot(t.Context()))
	} else {
		bin, err := proctest.Binary()
		must(t, err)
		must(t, n.Launch(n.Command(bin, "--config", n.PropertiesFile(), "-o", "admin.addr=127.0.0.1:0")))
	}
	c := newClient(t, n.Addr)
	wait.For(t, "the broker", func() error { return c.create("witness", tiered) })
	c.produce("witness", 0, 1)
	return c
}

// comparison checks each result against the next line of the recording, or records it.
type comparison struct {
	*client
	lines     []string
	witnessed int
}

// result compares the outcome of a request.
func (c *comparison) result(step, got string) {
	c.t.Helper()
	if got = step + ": " + got; *record {
		c.lines = append(c.lines, got)
		return
	}
	if got != c.lines[0] {
		c.t.Errorf("\nChronik: %s\nKafka:   %s", got, c.lines[0])
	}
	c.lines = c.lines[1:]
}

// settle waits until another topic has gone through uploads and local retention. A state that must not change has
// then had the opportunity.
func (c *comparison) settle() {
	c.witnessed++
	c.produce("witness", c.witnessed, c.witnessed+1)
	c.awaitLocalStart("witness", c.witnessed)
	if *record {
		time.Sleep(5 * time.Second) // the expected state is not known yet
	}
}

// offsets compares all kinds of ListOffsets, once the background tasks have finished.
func (c *comparison) offsets(step, topic string) {
	c.t.Helper()
	state := func() (s string) {
		for i, name := range []string{"latest", "earliest", "max-timestamp", "earliest-local", "latest-tiered", "earliest-pending"} {
			s += name + "=" + c.offset(topic, int64(-1-i)) + " "
		}
		return s + "time-of-1=" + c.offset(topic, c.timeOf(1).UnixMilli()) + " future=" + c.offset(topic, c.timeOf(100).UnixMilli())
	}
	for range 10 {
		if c.settle(); *record || step+": "+state() == c.lines[0] {
			break
		}
	}
	c.result(step, state())
}

func (c *comparison) change(topic, settings string) {
	c.t.Helper()
	c.result("alter "+settings, code(c.alter(topic, settings)))
}

func TestKafkasResults(t *testing.T) {
	if testing.Short() {
		t.Skip("starts a broker")
	}
	t.Parallel()
	c := &comparison{client: startBroker(t)}
	if !*record {
		content, err := os.ReadFile(recording)
		must(t, err)
		c.lines = strings.Split(differences.Replace(string(content)), "\n")
	}
	c.validation()
	c.lifecycle()
	c.retentionAndLag()
	if *record {
		must(t, os.WriteFile(recording, []byte(strings.Join(c.lines, "\n")+"\n"), 0o644))
	}
}

func (c *comparison) validation() {
	cases := []string{
		"cleanup.policy=compact", "cleanup.policy=delete,compact", "cleanup.policy=", "remote.storage.enable=maybe",
		"remote.log.delete.on.disable=true", "remote.log.copy.disable=true",
	}
	for _, unit := range []string{"ms", "bytes"} {
		for _, settings := range []string{
			"local.retention.U=-3", "local.retention.U=-1", "local.retention.U=0", "local.retention.U=9999999999",
			"retention.U=10 local.retention.U=10", "retention.U=10 local.retention.U=11", "retention.U=10 local.retention.U=-1",
			"retention.U=-1 local.retention.U=-1", "retention.U=10 local.retention.U=11 remote.storage.enable=false",
			"retention.U=10 local.retention.U=9 remote.log.copy.disable=true", "retention.U=10 local.retention.U=10 remote.log.copy.disable=true",
			"remote.copy.lag.U=-2", "remote.copy.lag.U=-1", "local.retention.U=10 remote.copy.lag.U=10",
			"local.retention.U=10 remote.copy.lag.U=11", "retention.U=10 remote.copy.lag.U=11", "retention.U=-1 remote.copy.lag.U=11",
		} {
			cases = append(cases, strings.ReplaceAll(settings, "U", unit))
		}
	}
	for _, settings := range cases {
		results, err := c.admin.ValidateCreateTopics(c.t.Context(), 1, 1, parse("remote.storage.enable=true "+settings), "new")
		must(c.t, err)
		c.result("create "+settings, code(results.Error()))
	}
	c.change("", "log.local.retention.ms=-1")
	c.change("", "log.retention.bytes=10 log.local.retention.bytes=11")
	c.change("", "log.local.retention.ms=10 log.remote.copy.lag.ms=11")
	c.change("", "log.local.retention.ms log.remote.copy.lag.ms log.retention.bytes log.local.retention.bytes")
}

func (c *comparison) lifecycle() {
	const topic = "orders"
	must(c.t, c.create(topic, tiered+" remote.storage.enable=false"))
	c.produce(topic, 0, 5)
	c.offsets("not tiered", topic)
	c.change(topic, "remote.storage.enable=true")
	c.offsets("enabled", topic)
	c.result("read from 0", code(c.read(c.t.Context(), topic, 0, 5)))

	for _, invalid := range []string{"cleanup.policy=compact", "remote.storage.enable=false", "remote.storage.enable", "remote.log.copy.disable=true"} {
		c.change(topic, invalid)
	}
	c.change(topic, "remote.log.copy.disable=true local.retention.bytes=-2")
	c.settle()
	c.produce(topic, 5, 7)
	c.offsets("paused", topic)
	c.result("read from 1", code(c.read(c.t.Context(), topic, 1, 7)))
	c.change(topic, "remote.log.copy.disable=false local.retention.bytes=1")
	c.offsets("resumed", topic)

	for _, before := range []int64{2, 1, 8} {
		c.result(fmt.Sprint("delete records before ", before), c.deleteRecords(topic, before))
	}
	c.offsets("remote records deleted", topic)
	c.result("read from 1", code(c.read(c.t.Context(), topic, 1, 7)))

	c.change(topic, "remote.storage.enable=false remote.log.delete.on.disable=true")
	c.settle()
	c.produce(topic, 7, 9)
	c.offsets("disabled", topic)
	c.result("read from 2", code(c.read(c.t.Context(), topic, 2, 9)))
	c.change(topic, "remote.storage.enable=true")
	c.offsets("enabled again", topic)
	c.result("read from 6", code(c.read(c.t.Context(), topic, 6, 9)))
	c.result("delete all records", c.deleteRecords(topic, -1))
	c.offsets("all records deleted", topic)
}

func (c *comparison) retentionAndLag() {
	must(c.t, c.create("empty", tiered))
	c.offsets("empty", "empty")
	for i, settings := range []string{
		"segment.bytes=100000000", "retention.bytes=1500000",
		"local.retention.bytes=-2 remote.copy.lag.ms=-1 remote.copy.lag.bytes=1500000", "local.retention.bytes=-2 remote.copy.lag.ms=86400000",
	} {
		topic := fmt.Sprint("topic-", i)
		must(c.t, c.create(topic, tiered+" "+settings))
		c.produce(topic, 0, 6)
		c.offsets(settings, topic)
	}
}
