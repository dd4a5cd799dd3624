package clients

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/groups"
	"github.com/chronik-stream/chronik/test/harness/kafka"
	"github.com/chronik-stream/chronik/test/harness/proctest"
)

// quickGroups are the flags of nodes whose groups rebalance within a second.
var quickGroups = []string{
	"-o", "group.consumer.min.heartbeat.interval.ms=200", "-o", "group.consumer.heartbeat.interval.ms=200",
	"-o", "group.consumer.assignment.interval.ms=0", "-o", "group.initial.rebalance.delay.ms=0", "-o", "offsets.topic.num.partitions=1",
}

// memberSpec configures a member that subscribes to a pattern and commits automatically.
type memberSpec struct {
	bootstrap                          []string
	group, pattern, protocol, instance string
	got                                func(record)
}

// args returns the arguments of java/GroupMember.java and python/group_member.py.
func (s memberSpec) args() []string {
	args := []string{
		s.pattern, "bootstrap.servers=" + strings.Join(s.bootstrap, ","), "group.id=" + s.group, "group.protocol=" + s.protocol,
		"auto.offset.reset=earliest", "auto.commit.interval.ms=100",
	}
	if s.instance != "" {
		args = append(args, "group.instance.id="+s.instance)
	}
	if s.protocol == groups.Classic {
		args = append(args, "heartbeat.interval.ms=200")
	}
	return args
}

type startMember func(t *testing.T, s memberSpec) (leave func())

func startFranzMember(t *testing.T, s memberSpec) func() {
	opts := []kgo.Opt{
		kgo.SeedBrokers(s.bootstrap...), kgo.ConsumerGroup(s.group), kgo.ConsumeRegex(), kgo.ConsumeTopics(s.pattern),
		kgo.GreedyAutoCommit(), kgo.AutoCommitInterval(100 * time.Millisecond), kgo.HeartbeatInterval(200 * time.Millisecond),
		kgo.MetadataMinAge(100 * time.Millisecond), kgo.FetchMaxWait(200 * time.Millisecond),
	}
	if s.protocol == groups.Consumer {
		opts = append(opts, kgo.ServerSideBalancer())
	}
	if s.instance != "" {
		opts = append(opts, kgo.InstanceID(s.instance))
	}
	k, err := kgo.NewClient(opts...)
	if err != nil {
		t.Fatal(err)
	}
	var polling sync.WaitGroup
	polling.Go(func() {
		for fetches := (kgo.Fetches{}); !fetches.IsClientClosed(); fetches = k.PollFetches(context.Background()) {
			fetches.EachRecord(func(r *kgo.Record) { s.got(record{value: string(r.Value)}) })
		}
	})
	leave := sync.OnceFunc(func() {
		k.Close()
		polling.Wait()
	})
	t.Cleanup(leave)
	return leave
}

func startPythonMember(t *testing.T, s memberSpec) func() {
	return startMemberProcess(t, pythonCommand(t, append([]string{"python/group_member.py"}, s.args()...)...), s)
}

func startJavaMember(t *testing.T, s memberSpec) func() {
	return startMemberProcess(t, javaCommand(context.Background(), t, kafka.Server, append([]string{"GroupMember"}, s.args()...)...), s)
}

func startMemberProcess(t *testing.T, cmd *exec.Cmd, s memberSpec) func() {
	var log bytes.Buffer
	cmd.Stderr = &log
	in, errIn := cmd.StdinPipe()
	out, errOut := cmd.StdoutPipe()
	if err := errors.Join(errIn, errOut, cmd.Start()); err != nil {
		t.Fatal(err)
	}
	var reading sync.WaitGroup
	reading.Go(func() {
		for lines := bufio.NewScanner(out); lines.Scan(); {
			s.got(record{value: lines.Text()})
		}
	})
	leave := sync.OnceFunc(func() {
		defer time.AfterFunc(proctest.Patience, func() { _ = cmd.Process.Kill() }).Stop()
		_ = in.Close()
		reading.Wait()
		if err := cmd.Wait(); err != nil || t.Failed() {
			t.Errorf("a member exited with error %v and the log:\n%s", err, &log)
		}
	})
	t.Cleanup(leave)
	return leave
}

// TestConsumerProtocol runs a static and a dynamic member of each client with a pattern, while every node is killed in
// turn. The group then migrates to the classic protocol and back.
func TestConsumerProtocol(t *testing.T) {
	t.Parallel()
	for name, start := range map[string]startMember{"franz-go": startFranzMember, "librdkafka": startPythonMember, "java": startJavaMember} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testConsumerProtocol(t, start)
		})
	}
}

func testConsumerProtocol(t *testing.T, start startMember) {
	g := newGroupFixture(t, 3)
	g.createTopic("events-a")
	leave := map[string]func(){"static": func() {}, "": func() {}} // by instance id
	restart := func(instance, protocol string) {
		leave[instance]()
		leave[instance] = start(t, g.spec(protocol, instance))
	}
	restart("static", groups.Consumer)
	restart("", groups.Consumer)
	g.settle(groups.Consumer, 2)
	g.createTopic("events-b")
	before := g.settle(groups.Consumer, 2)
	if before.Members[0].InstanceID != "static" || before.Members[0].Pattern == "" {
		t.Errorf("the first member is not static with a pattern: %+v", before.Members[0])
	}

	for _, n := range g.Nodes {
		g.awaitISR()
		n.Kill9()
		if after := g.settle(groups.Consumer, 2); !reflect.DeepEqual(before.Members, after.Members) {
			t.Errorf("the death of node %d changed the members from %+v to %+v", n.ID, before.Members, after.Members)
		}
		if err := errors.Join(n.Start(), n.WaitReady(patient(t))); err != nil {
			t.Fatal(err)
		}
	}
	restart("static", groups.Consumer)
	if after := g.settle(groups.Consumer, 2); !reflect.DeepEqual(before.Members[0].Assigned, after.Members[0].Assigned) {
		t.Errorf("the static member had %v, and returned to %v", before.Members[0].Assigned, after.Members[0].Assigned)
	}

	for _, step := range []struct{ instance, protocol, groupType string }{
		{"", groups.Classic, groups.Consumer},
		{"static", groups.Classic, groups.Classic},
		{"static", groups.Consumer, groups.Consumer},
		{"", groups.Consumer, groups.Consumer},
	} {
		t.Logf("restart %q with the %s protocol", step.instance, step.protocol)
		restart(step.instance, step.protocol)
		g.settle(step.groupType, 2)
	}
}

const (
	fixtureGroup      = "billing"
	fixturePartitions = 4
)

// groupFixture is a cluster with one group that consumes all topics.
type groupFixture struct {
	*proctest.Cluster
	t        *testing.T
	client   groups.Client
	topics   []string
	produced int
	seen     seen
	settled  sync.Map // the records that are known to be committed
}

func newGroupFixture(t *testing.T, nodes int) *groupFixture {
	cl := proctest.Run(t, proctest.Config{Nodes: nodes, Args: quickGroups})
	k, err := kgo.NewClient(kgo.SeedBrokers(cl.Bootstrap()...), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(50*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(k.Close)
	return &groupFixture{Cluster: cl, t: t, client: groups.Client{Kafka: k, Admin: kadm.NewClient(k), AllowPartial: client.AllowPartial}}
}

func (g *groupFixture) spec(protocol, instance string) memberSpec {
	return memberSpec{bootstrap: g.Bootstrap(), group: fixtureGroup, pattern: "events-.*", protocol: protocol, instance: instance, got: func(r record) {
		if _, committed := g.settled.Load(r.value); committed {
			g.t.Errorf("record %s was consumed again after its commit", r.value)
		}
		g.seen.add(r)
	}}
}

func (g *groupFixture) createTopic(name string) {
	g.t.Helper()
	if _, err := g.client.Admin.CreateTopic(patient(g.t), fixturePartitions, int16(len(g.Nodes)), nil, name); err != nil {
		g.t.Fatal(err)
	}
	g.topics = append(g.topics, name)
}

func (g *groupFixture) awaitISR() {
	g.t.Helper()
	g.await("complete ISRs", func(groups.Description) bool {
		topics, err := g.client.Admin.ListTopicsWithInternal(patient(g.t))
		complete := err == nil
		topics.EachPartition(func(p kadm.PartitionDetail) { complete = complete && len(p.ISR) == len(g.Nodes) })
		return complete
	})
}

func (g *groupFixture) await(what string, ok func(groups.Description) bool) groups.Description {
	g.t.Helper()
	ctx := patient(g.t)
	for began := time.Now(); ; time.Sleep(100 * time.Millisecond) {
		list, err := g.client.Describe(ctx, fixtureGroup)
		if err = errors.Join(err, g.client.AddLag(ctx, list)); err == nil && list[0].Err == nil && ok(list[0]) {
			return list[0]
		}
		if time.Since(began) > 2*proctest.Patience {
			g.t.Fatalf("timed out waiting for %s, with %d of %d records consumed: %+v, error %v", what, g.seen.distinct(), g.produced, list, err)
		}
	}
}

// settle waits for a stable group, writes to every partition, and waits until all is consumed and committed.
func (g *groupFixture) settle(groupType string, members int) groups.Description {
	g.t.Helper()
	stable := func(d groups.Description) bool {
		return d.Type == groupType && d.State == "Stable" && len(d.Members) == members
	}
	g.await("a stable "+groupType+" group", stable)
	var records []*kgo.Record
	for _, topic := range g.topics {
		for p := range int32(fixturePartitions) {
			g.produced++
			records = append(records, &kgo.Record{Topic: topic, Partition: p, Value: fmt.Append(nil, g.produced)})
		}
	}
	if err := g.client.Kafka.ProduceSync(patient(g.t), records...).FirstErr(); err != nil {
		g.t.Fatal(err)
	}
	d := g.await("commits", func(d groups.Description) bool {
		committed := 0
		for _, p := range d.Partitions {
			if p.Committed != nil {
				committed += int(*p.Committed)
			}
		}
		return stable(d) && committed == g.produced && g.seen.distinct() == g.produced
	})
	for _, r := range records {
		g.settled.Store(string(r.Value), true)
	}
	return d
}
