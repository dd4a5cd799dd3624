package clients

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/test/harness/proctest"
)

var shareSession = []typed{
	{line: "kafka-features --bootstrap-server {b} describe", want: []string{`share\.version\s.*FinalizedVersionLevel: 2\s`}},
	{line: "kafka-topics --bootstrap-server {b} --create --topic jobs --partitions 1"},
	{line: "kafka-topics --bootstrap-server {b} --create --topic dlq.jobs --partitions 1 --config errors.deadletterqueue.group.enable=true"},
	{line: "kafka-configs --bootstrap-server {b} --alter --group workers --add-config " +
		"share.auto.offset.reset=earliest,errors.deadletterqueue.topic.name=dlq.jobs,errors.deadletterqueue.copy.record.enable=true"},
	{line: "kafka-console-producer --bootstrap-server {b} --topic jobs", stdin: "a\nb\nc\n"},

	{line: "kafka-console-share-consumer --bootstrap-server {b} --topic jobs --group workers --max-messages 3 --release", want: []string{`\Aa\nb\nc\n\z`}},
	{line: "kafka-share-groups --bootstrap-server {b} --describe --group workers", want: []string{`^workers\s+jobs\s+0\s+0\s+3\s*$`}},
	{
		line: "kafka-console-share-consumer --bootstrap-server {b} --topic jobs --group workers --max-messages 3 --formatter-property print.delivery=true",
		want: []string{`^Delivery:2\sa$`, `^Delivery:2\sc$`},
	},
	{line: "kafka-share-groups --bootstrap-server {b} --describe --group workers --verbose", want: []string{`^workers\s+jobs\s+0\s+\d+\s+3\s+0\s*$`}},

	{line: "kafka-console-share-consumer --bootstrap-server {b} --topic jobs --group workers", aside: true},
	{line: "kafka-share-groups --bootstrap-server {b} --describe --group workers --members --verbose", want: []string{`^workers\s.*/127.*jobs:0`}, again: true},
	{line: "kafka-share-groups --bootstrap-server {b} --describe --group workers --state", want: []string{`^workers\s.*\sStable\s+1\s*$`}},
	{line: "kafka-share-groups --bootstrap-server {b} --list --state stable", want: []string{`^workers\s+Stable`}},
	{line: "kafka-groups --bootstrap-server {b} --list --share", want: []string{`^workers\s+Share\s+share`}},
	{line: "kafka-share-groups --bootstrap-server {b} --delete-offsets --group workers --topic jobs", want: []string{`not empty`}},

	{line: "kafka-share-groups --bootstrap-server {b} --list --state", want: []string{`^workers\s+Empty`}, alone: true, again: true},
	{line: "kafka-share-groups --bootstrap-server {b} --reset-offsets --group workers --topic jobs --to-earliest --execute", want: []string{`^workers\s+jobs\s+0\s+0\s*$`}},
	{
		line: "kafka-console-share-consumer --bootstrap-server {b} --topic jobs --group workers --max-messages 3 --reject --formatter-property print.delivery=true",
		want: []string{`^Delivery:1\sa$`, `^Delivery:1\sc$`},
	},
	{
		line: "kafka-console-consumer --bootstrap-server {b} --topic dlq.jobs --partition 0 --offset earliest --max-messages 3 --formatter-property print.headers=true",
		want: []string{`__dlq\.errors\.offset:2.*\sc$`, `__dlq\.errors\.group:workers`},
	},
	{line: "kafka-dump-log --share-group-state-decoder --files {state}", want: []string{`"groupId":"workers".*"startOffset":3`}, again: true},
	{line: "kafka-dump-log --offsets-decoder --files {offsets}", want: []string{
		`"type":"10".*"subscribedTopicNames":\["jobs"\]`, `"type":"11".*"epoch":\d`, `"type":"12".*"assignmentEpoch":\d`,
		`"type":"13".*"topicPartitions":\[\{`, `"type":"14".*"assignedPartitions":\[\{`, `"type":"15".*"initializedTopics":\[\{`,
	}},
	{line: "kafka-share-groups --bootstrap-server {b} --reset-offsets --group workers --all-topics --to-latest --dry-run", want: []string{`^workers\s+jobs\s+0\s+3\s*$`}},
	{line: "kafka-share-groups --bootstrap-server {b} --delete-offsets --group workers --topic jobs", want: []string{`^jobs\s+Successful`}},
	{line: "kafka-console-share-consumer --bootstrap-server {b} --topic jobs --group workers --max-messages 3", want: []string{`\Aa\nb\nc\n\z`}},
	{line: "kafka-share-groups --bootstrap-server {b} --delete --group workers", want: []string{`'workers'\) was successful`}},
	{line: "kafka-share-groups --bootstrap-server {b} --list", want: []string{`\A\s*\z`}},

	// A reset creates the group.
	{line: "kafka-share-groups --bootstrap-server {b} --reset-offsets --group audit --topic jobs --to-datetime 2020-01-01T00:00:00.000 --execute"},
	{line: "kafka-share-groups --bootstrap-server {b} --describe --all-groups", want: []string{`^audit\s+jobs\s+0\s+0\s+3\s*$`}},
}

// TestKafkaToolsOnShareGroups runs Kafka's tools through the life of a share group.
func TestKafkaToolsOnShareGroups(t *testing.T) {
	t.Parallel()
	cl := proctest.Run(t, proctest.Config{Nodes: 3, Args: append([]string{
		"-o", noFailover,
		"-o", "offsets.topic.num.partitions=1", "-o", "share.coordinator.state.topic.num.partitions=1",
	}, quickShareGroups...)})
	segment := func(topic string) string {
		return filepath.Join(cl.Nodes[0].DataDir, topic+"-0", "00000000000000000000.log")
	}
	runSession(t, cl.Nodes, shareSession, strings.NewReplacer("{b}", strings.Join(cl.Bootstrap(), ","),
		"{state}", segment("__share_group_state"), "{offsets}", segment("__consumer_offsets")))
}
