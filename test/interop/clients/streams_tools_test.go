package clients

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/test/harness/kafka"
	"github.com/chronik-stream/chronik/test/harness/proctest"
)

var runningStreamsSession = []typed{
	{line: "kafka-streams-groups --bootstrap-server {b} --list --state", want: []string{`^words\s+Stable`}, again: true},
	{line: "kafka-groups --bootstrap-server {b} --list --streams", want: []string{`^words\s+Streams\s+streams`}},
	{line: "kafka-features --bootstrap-server {b} describe", want: []string{`streams\.version\s.*FinalizedVersionLevel: 1\s`}},
	{line: "kafka-streams-groups --bootstrap-server {b} --describe --group words", want: []string{`^words\s+lines\s+0\s+0\s*$`}, again: true},
	{line: "kafka-streams-groups --bootstrap-server {b} --describe --group words --state --verbose", want: []string{`^words\s.*\sStable\s+\d+\s+\d+\s+1\s*$`}},
	{line: "kafka-streams-groups --bootstrap-server {b} --describe --group words --members --verbose", want: []string{`ACTIVE:\s+0:\[0.*TARGET-ACTIVE:\s+0:\[0`}},
	{line: "kafka-streams-groups --bootstrap-server {b} --describe --group words --topology", want: []string{`Processor: KSTREAM-AGGREGATE-\d+ \(stores: \[found\]\)`}},
	{
		line: "kafka-dump-log --offsets-decoder --files {log}",
		want: []string{
			`"type":"17".*"validatedTopologyEpoch":0`, `"type":"19".*"userEndpoint":\{"host":"localhost","port":40000\}`,
			`"type":"20".*"assignmentEpoch":\d`, `"type":"21".*"activeTasks":\[\{"subtopologyId":"0"`,
			`"type":"22".*"state":1,.*"assignmentEpochs":\[\d`, `"type":"23".*"name":"words-found-changelog"`,
		},
	},
}

var stoppedStreamsSession = []typed{
	{line: "kafka-streams-groups --bootstrap-server {b} --list --state", want: []string{`^words\s+Empty`}, again: true},
	{line: "kafka-streams-groups --bootstrap-server {b} --reset-offsets --group words --input-topic lines --to-offset 1 --execute", want: []string{`^words\s+lines\s+0\s+1\s*$`}},
	{line: "kafka-streams-groups --bootstrap-server {b} --delete-offsets --group words --input-topic lines", want: []string{`^lines\s+0\s+Successful`}},
	{line: "kafka-streams-groups --bootstrap-server {b} --delete --group words --delete-all-internal-topics", want: []string{`'words'\) was successful`}},
	{line: "kafka-streams-groups --bootstrap-server {b} --list", want: []string{`\A\s*\z`}},
}

// TestKafkaStreamsGroupsTool runs Kafka's tools on the group of an application with group.protocol=streams.
func TestKafkaStreamsGroupsTool(t *testing.T) {
	t.Parallel()
	cl := proctest.Run(t, proctest.Config{Nodes: 1, Args: []string{"-o", "offsets.topic.num.partitions=1"}})
	ctx, bootstrap := patient(t), strings.Join(cl.Bootstrap(), ",")
	createTopic(ctx, t, cl.Bootstrap(), "lines", nil)
	createTopic(ctx, t, cl.Bootstrap(), "index", nil)
	app := startProgram(t, kafka.Streams, "WordIndex", "bootstrap.servers="+bootstrap, "application.id=words", "group.protocol=streams",
		"state.dir="+t.TempDir(), "commit.interval.ms=100", "application.server=localhost:40000", "enable.metrics.push=false")
	w := indexed{want: map[string]string{}}
	w.write(ctx, t, cl.Bootstrap())
	w.await(ctx, t, cl.Bootstrap())

	segments, _ := filepath.Glob(filepath.Join(cl.Nodes[0].DataDir, "__consumer_offsets-0", "*.log"))
	fill := strings.NewReplacer("{b}", bootstrap, "{log}", strings.Join(segments, ","))
	runSession(t, cl.Nodes, runningStreamsSession, fill)
	_ = app.Stop() // the JVM's exit code reports the signal
	runSession(t, cl.Nodes, stoppedStreamsSession, fill)
}
