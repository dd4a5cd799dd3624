//go:build eos && linux

package eos

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/test/harness/proctest"
)

// application is a program under test. Its name is also its Maven profile.
type application struct {
	name  string
	setUp func(*run) job
}

var applications = []application{
	{"streams", streams},
	{"connect", connect},
	{"mirror", mirror},
	{"flink", flink},
	{"spring", spring},
}

// job describes how to run an application against one cluster.
type job struct {
	write   func(n int)                 // adds a number to the input
	output  string                      // the topic that receives the numbers
	command func() []string             // the arguments of java for the next start
	deploy  func(context.Context) error // optional; retried after the first start until it succeeds
	check   func([]*kgo.Record) error   // optional; a further check of the committed output
}

func fixed(args ...string) func() []string { return func() []string { return args } }

func streams(r *run) job {
	return job{
		write:   toTopic(r.t, r.cluster),
		output:  "output",
		command: fixed("StreamsCount", r.bootstrap(), filepath.Join(r.dir, "state")),
		check:   checkCounts,
	}
}

// checkCounts checks the state store: the counts of each key must be 1, 2, 3 and so on.
func checkCounts(records []*kgo.Record) error {
	counts := map[string]int{}
	for _, record := range records {
		key := string(record.Key)
		counts[key]++
		if _, count, _ := strings.Cut(string(record.Value), " "); count != strconv.Itoa(counts[key]) {
			return fmt.Errorf("record %d of key %s has the count %s", counts[key], key, count)
		}
	}
	return nil
}

func spring(r *run) job {
	return job{write: toTopic(r.t, r.cluster), output: "output", command: fixed("-Dbootstrap="+r.bootstrap(), "SpringCopy")}
}

func flink(r *run) job {
	checkpoints := filepath.Join(r.dir, "checkpoints")
	return job{write: toTopic(r.t, r.cluster), output: "output", command: func() []string {
		args := []string{"FlinkCopy", r.bootstrap(), checkpoints}
		if r.applicationKills > 0 {
			args = append(args, latestCheckpoint(r, checkpoints))
		}
		return args
	}}
}

// latestCheckpoint returns the newest complete checkpoint. Each start of Flink has a new job ID, but continues
// the numbers of the checkpoint that it restored.
func latestCheckpoint(r *run, dir string) string {
	complete, _ := filepath.Glob(filepath.Join(dir, "*", "chk-*", "_metadata"))
	latest, highest := "", 0
	for _, file := range complete {
		checkpoint := filepath.Dir(file)
		if n, _ := strconv.Atoi(strings.TrimPrefix(filepath.Base(checkpoint), "chk-")); n > highest {
			latest, highest = checkpoint, n
		}
	}
	if latest == "" {
		r.t.Fatalf("%s has no complete checkpoint", dir)
	}
	return latest
}

// worker has the settings that Connect and MirrorMaker share. The timeouts let a restarted worker take over
// the tasks of the killed one within seconds.
var worker = []string{
	"exactly.once.source.support=enabled",
	"session.timeout.ms=3000",
	"heartbeat.interval.ms=500",
	"scheduled.rebalance.max.delay.ms=0",
	"offset.storage.partitions=3",
	"plugin.discovery=service_load",
	"enable.metrics.push=false",
	"producer.enable.metrics.push=false",
	"consumer.enable.metrics.push=false",
}

// connectorOffsets is a dedicated offsets topic. A starting worker reads its shared offsets topic to the end
// before it fences any task, so an open transaction there would stall it until the transaction times out.
const connectorOffsets = "connector-offsets"

// connect runs Kafka's FileStreamSource connector in a distributed worker.
func connect(r *run) job {
	input, url := filepath.Join(r.dir, "input.txt"), restURL(r)
	settings := properties(r, append([]string{
		"bootstrap.servers=" + r.bootstrap(),
		"listeners=" + url,
		"group.id=connect",
		"config.storage.topic=connect-configs",
		"offset.storage.topic=connect-offsets",
		"status.storage.topic=connect-status",
		"key.converter=org.apache.kafka.connect.storage.StringConverter",
		"value.converter=org.apache.kafka.connect.storage.StringConverter",
	}, worker...))
	return job{
		write:   toFile(r.t, input),
		output:  "output",
		command: fixed("org.apache.kafka.connect.cli.ConnectDistributed", settings),
		deploy: func(ctx context.Context) error {
			return put(ctx, url+"/connectors/file/config", map[string]string{
				"connector.class":       "org.apache.kafka.connect.file.FileStreamSourceConnector",
				"exactly.once.support":  "required",
				"file":                  input,
				"topic":                 "output",
				"offsets.storage.topic": connectorOffsets,
			})
		},
	}
}

// mirror runs a dedicated MirrorMaker that copies from a separate single node.
func mirror(r *run) job {
	source := proctest.Run(r.t, proctest.Config{Nodes: 1, Attr: proctest.DiesWithParent()})
	lines := []string{
		"clusters=source,target",
		"source.bootstrap.servers=" + source.Bootstrap()[0],
		"target.bootstrap.servers=" + r.bootstrap(),
		"dedicated.mode.enable.internal.rest=true",
		"listeners=" + restURL(r),
		"source->target.enabled=true",
		"source->target.topics=input",
		"source->target.offsets.storage.topic=" + connectorOffsets,
		"source.consumer.isolation.level=read_committed",
		"offset-syncs.topic.replication.factor=1",
		"replication.factor=3",
		"emit.heartbeats.enabled=false",
		"sync.topic.acls.enabled=false",
	}
	for _, setting := range worker {
		lines = append(lines, "target."+setting)
	}
	return job{
		write:   toTopic(r.t, source),
		output:  "source.input",
		command: fixed("org.apache.kafka.connect.mirror.MirrorMaker", properties(r, lines), "--clusters", "target"),
	}
}

func restURL(r *run) string {
	ports, err := proctest.FreePorts(1)
	if err != nil {
		r.t.Fatal(err)
	}
	return fmt.Sprintf("http://127.0.0.1:%d", ports[0])
}

// properties writes a properties file and returns its path.
func properties(r *run, lines []string) string {
	path := filepath.Join(r.dir, "worker.properties")
	if err := os.WriteFile(path, []byte(strings.Join(lines, "\n")+"\n"), 0o600); err != nil {
		r.t.Fatal(err)
	}
	return path
}

func put(ctx context.Context, url string, config map[string]string) error {
	body, err := json.Marshal(config)
	if err != nil {
		return err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPut, url, bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode/100 != 2 {
		text, _ := io.ReadAll(resp.Body)
		return fmt.Errorf("PUT %s: %s: %s", url, resp.Status, text)
	}
	return nil
}
