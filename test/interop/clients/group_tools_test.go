package clients

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/groups"
	"github.com/chronik-stream/chronik/test/harness/proctest"
)

// mixedGroupSession runs while the group has a member of each protocol.
var mixedGroupSession = []typed{
	{line: "kafka-features --bootstrap-server {b} describe", want: []string{
		`^Feature: group\.version\s+SupportedMinVersion: 0\s+SupportedMaxVersion: 1\s+FinalizedVersionLevel: 1\s`,
		`^Feature: streams\.version\s+SupportedMinVersion: 0\s+SupportedMaxVersion: 1\s+FinalizedVersionLevel: 1\s`,
	}},
	{line: "kafka-groups --bootstrap-server {b} --list", want: []string{`^billing\s+Consumer\s+consumer`}},
	{line: "kafka-consumer-groups --bootstrap-server {b} --list --type consumer --state stable", want: []string{`^billing\s+Consumer\s+Stable`}},
	{line: "kafka-consumer-groups --bootstrap-server {b} --describe --group billing", want: []string{`^billing\s+events-a\s+3\s+1\s+1\s+0\s+\S+\s+/127`}},
	{line: "kafka-consumer-groups --bootstrap-server {b} --describe --group billing --state --verbose", want: []string{`\suniform\s+Stable\s+\d+\s+\d+\s+2\s*$`}},
	{line: "kafka-consumer-groups --bootstrap-server {b} --describe --group billing --members --verbose", want: []string{
		`\s2\s+\d+\s+events-a:\d,\d\s+\d+\s+events-a:\d,\d\s+true`, `\s2\s+\d+\s+events-a:\d,\d\s+\d+\s+events-a:\d,\d\s+false`,
	}},
	{line: "kafka-dump-log --offsets-decoder --files {segment}", want: []string{
		`"type":"3".*"epoch":\d`, `"type":"5".*"subscribedTopicRegex":"[^"]*events-`, `"type":"5".*"classicMemberMetadata":\{`,
		`"type":"6".*"assignmentEpoch":\d`, `"type":"7".*"topicPartitions":\[\{`, `"type":"8".*"assignedPartitions":\[\{`, `"type":"16".*"topics":\["events-a"\]`,
	}},
	{
		line: "kafka-console-consumer --bootstrap-server {b} --topic __consumer_offsets --from-beginning --max-messages {records}" +
			" --formatter org.apache.kafka.tools.consumer.OffsetsMessageFormatter",
		want: []string{`"group":"billing","topic":"events-a","partition":3`},
	},
}

// emptyGroupSession runs after the members have left.
var emptyGroupSession = []typed{
	{
		line: "kafka-consumer-groups --bootstrap-server {b} --reset-offsets --group billing --all-topics --to-earliest --execute",
		want: []string{`billing\s+events-a\s+3\s+0\s`},
	},
	{line: "kafka-consumer-groups --bootstrap-server {b} --delete-offsets --group billing --topic events-a:0", want: []string{`events-a\s+0\s+Successful`}},
	{line: "kafka-consumer-groups --bootstrap-server {b} --delete --group billing", want: []string{`was successful`}},
}

// TestKafkaToolsOnConsumerGroups runs Kafka's tools on a group of type consumer.
func TestKafkaToolsOnConsumerGroups(t *testing.T) {
	t.Parallel()
	g := newGroupFixture(t, 1)
	g.createTopic("events-a")
	leaveConsumer, leaveClassic := startFranzMember(t, g.spec(groups.Consumer, "")), startFranzMember(t, g.spec(groups.Classic, ""))
	g.settle(groups.Consumer, 2)
	ends, err := g.client.Admin.ListEndOffsets(patient(t), "__consumer_offsets")
	if err != nil {
		t.Fatal(err)
	}
	fill := strings.NewReplacer("{b}", g.Bootstrap()[0], "{segment}", g.offsetsSegment(), "{records}", fmt.Sprint(ends["__consumer_offsets"][0].Offset))
	runSession(t, g.Nodes, mixedGroupSession, fill)
	leaveClassic()
	leaveConsumer()
	runSession(t, g.Nodes, emptyGroupSession, fill)
}

func (g *groupFixture) offsetsSegment() string {
	return filepath.Join(g.Nodes[0].DataDir, "__consumer_offsets-0", "00000000000000000000.log")
}

// expect runs a command of Chronik against the cluster, or dump-log on the offsets topic, and checks its output.
func (g *groupFixture) expect(line string, succeeds bool, want ...string) {
	g.t.Helper()
	bin, err := proctest.Binary()
	if err != nil {
		g.t.Fatal(err)
	}
	target := "--bootstrap-server=" + g.Bootstrap()[0]
	if strings.HasPrefix(line, "dump-log") {
		target = g.offsetsSegment()
	}
	out, err := exec.CommandContext(patient(g.t), bin, append(strings.Fields(line), target)...).CombinedOutput()
	if (err == nil) != succeeds || !matchesAll(string(out), want) {
		g.t.Errorf("%s: error %v; want output that matches %q:\n%s", line, err, want, out)
	}
}

// TestCommandsOnConsumerGroups runs Chronik's commands on a group whose first member does not release its partitions.
func TestCommandsOnConsumerGroups(t *testing.T) {
	t.Parallel()
	g := newGroupFixture(t, 1)
	g.createTopic("events-a")
	holding, release := context.WithCancel(t.Context())
	stuck, err := kgo.NewClient(kgo.SeedBrokers(g.Bootstrap()...), kgo.ClientID("stuck"), kgo.ConsumerGroup(fixtureGroup), kgo.ConsumeTopics("events-a"),
		kgo.ServerSideBalancer(), kgo.RebalanceTimeout(5*proctest.Patience),
		kgo.OnPartitionsRevoked(func(_ context.Context, _ *kgo.Client, revoked map[string][]int32) {
			if len(revoked) > 0 {
				<-holding.Done()
			}
		}))
	if err != nil {
		t.Fatal(err)
	}
	closeStuck := sync.OnceFunc(stuck.Close)
	t.Cleanup(closeStuck)
	g.await("the first assignment", func(d groups.Description) bool { return d.State == "Stable" })
	leave := startFranzMember(t, g.spec(groups.Consumer, ""))
	g.await("a revocation", func(d groups.Description) bool {
		return len(d.Members) == 2 && len(d.Members[0].Releasing)+len(d.Members[1].Releasing) > 0
	})
	g.expect("group list --type consumer", true, `^billing +Reconciling +consumer +\d +consumer$`)
	g.expect("group list --type classic", true, `^no groups$`)
	g.expect("group describe billing --members", true, `^type consumer, group epoch \d+, assignment epoch \d+$`,
		`\(client stuck on 127.0.0.1, epoch \d+\) has not released events-a\[\d,\d\]$`, `^kgo .* events-a\[\d,\d\] +consumer$`)

	release()
	closeStuck()
	g.settle(groups.Consumer, 1)
	g.expect("group describe billing", true, `^billing: Stable, 1 member, lag 0, .* assignor uniform`, `^events-a +3 +1 +1 +0 +kgo`)
	g.expect("group reset billing --to-earliest", false, `has 1 member \(Stable\)`)
	for _, how := range []string{"--dry-run", "--yes"} {
		g.expect("group delete billing "+how, false, `NON_EMPTY_GROUP`)
		g.expect("group offset-delete billing --topic events-a "+how, false, `GROUP_SUBSCRIBED_TO_TOPIC`)
	}
	leave()
	g.expect("group reset billing --to-earliest --execute", true)
	g.expect("group describe billing", true, `^billing: Empty, 0 members, lag 4,`, `^type consumer`)
	g.expect("group delete billing --yes", true, `^deleted billing$`)
	g.expect("dump-log --offsets", true, `consumer-group .* epoch=\d`, `consumer-member .* clientId=stuck`, `consumer-target-epoch .* epoch=\d`,
		`consumer-target .*:0,1,2,3`, `consumer-assignment .* revoking=.*:\d,\d`, `consumer-pattern .*events-a`, `consumer-group-deleted `)
}

// TestCommandsOnStreamsGroups runs Chronik's commands and kafka-groups on a streams group with one member.
func TestCommandsOnStreamsGroups(t *testing.T) {
	t.Parallel()
	g := newGroupFixture(t, 1)
	g.createTopic("events-a")
	g.expect("config set --group billing streams.initial.rebalance.delay.ms=0", true)
	g.expect("group reset billing --topic events-a --to-earliest --execute", true)
	req := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	req.Group, req.MemberID, req.ProcessID, req.RebalanceTimeoutMillis = fixtureGroup, "thread-1", new("process-1"), 60_000
	req.ActiveTasks, req.StandbyTasks, req.WarmupTasks = []kmsg.TaskIDs{}, []kmsg.TaskIDs{}, []kmsg.TaskIDs{}
	req.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{
		Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{{SubtopologyID: "0", SourceTopics: []string{"events-a"}}},
	}
	heartbeat := func() {
		resp, err := req.RequestWith(patient(t), g.client.Kafka.SeedBrokers()[0])
		if err == nil {
			err = client.KafkaError(resp.ErrorCode, resp.ErrorMessage)
		}
		if err != nil {
			t.Fatal(err)
		}
		req.MemberEpoch, req.Topology = resp.MemberEpoch, nil
	}
	g.await("the tasks", func(d groups.Description) bool {
		heartbeat()
		return d.State == "Stable" && len(d.Members[0].Assigned) > 0
	})
	g.expect("group list", true, `^billing +Stable +streams +\d +streams$`)
	g.expect("group describe billing", true, `^type streams, group epoch \d`, `^events-a +3 +0 +0 +0 +kgo`)
	g.expect("group describe billing --members", true, `events-a\[0,1,2,3\] +thread-1 +\d+ +- +0\[0,1,2,3\] +-$`)
	g.expect("group reset billing --to-latest", false, `has 1 member`)
	g.expect("group offset-delete billing --topic events-a --dry-run", false, `GROUP_SUBSCRIBED_TO_TOPIC`)

	req.MemberEpoch = -1
	heartbeat()
	runTyped(t, g.Nodes, strings.NewReplacer("{b}", g.Bootstrap()[0]),
		typed{line: "kafka-groups --bootstrap-server {b} --list --streams", want: []string{`^billing\s+Streams\s+streams`}})
	g.expect("group reset billing --to-latest --execute", true)
	g.expect("group delete billing --yes", true)
	g.expect("dump-log --offsets", true, `streams-group .* epoch=\d`, `streams-member .* process=process-1`, `streams-target-epoch .* epoch=\d`,
		`streams-target .*active/0:0,1,2,3`, `streams-assignment .* state=stable assigned=\[active/0:0,1,2,3\]`,
		`streams-topology .* sourceTopics=\[0:events-a\]`, `streams-group-deleted `)
}
