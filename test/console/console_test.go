package console

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sr/srfake"

	"github.com/chronik-stream/chronik/internal/client"
)

// world is shared by the scenarios, which each use their own topics and groups.
type world struct {
	*cluster
	registry *srfake.Registry
}

func TestConsole(t *testing.T) {
	w := world{startCluster(t, 3), srfake.New()}
	defer w.registry.Close()
	served := startConsole(t, w.BootstrapOf("SASL_PLAINTEXT"), "--sign-in", "--base-path", "/kafka", "--schema-registry", w.registry.URL())
	tab := startBrowser(t)
	user{t, tab, served.base}.signIn("admin", adminPassword)
	for _, scenario := range []struct {
		name string
		run  func(*testing.T, user)
	}{
		{"empty", w.empty},
		{"drain", w.drain}, // before any topic needs all three nodes
		{"topics", w.topics},
		{"search", w.search},
		{"cancel", w.cancel},
		{"produce", w.produceAndResend},
		{"edit", w.editAndResend},
		{"formats", w.formats},
		{"groups", w.groups},
		{"protocols", w.protocols},
		{"queues", w.queues},
		{"transactions", w.transactions},
		{"quotas", w.quotas},
		{"permissions", w.permissions},
		{"replay", w.replay}, // after permissions, which counts the users and ACLs
		{"token", w.token},
		{"failure", w.failure}, // last, because it kills nodes
	} {
		t.Run(scenario.name, func(t *testing.T) {
			if testing.Short() && slices.Contains([]string{"drain", "cancel", "protocols", "failure"}, scenario.name) {
				t.Skip("waits for the cluster")
			}
			scenario.run(t, user{t, tab, served.base})
		})
	}
}

func (w world) empty(_ *testing.T, u user) {
	for page, hint := range map[string]string{
		"": "The cluster is healthy", "topics": "No topics", "groups": "No groups", "transactions": "No open transactions",
		"mirrors": "No mirrors", "acls": "No ACLs", "quotas": "No quotas", "missing": "This page does not exist",
	} {
		u.open("/" + page)
		u.sees(hint)
		u.inspect("empty-" + page)
	}
	light := u.await(`getComputedStyle(document.body).color`)
	u.click("Switch between light and dark")
	u.open("/topics/" + url.PathEscape(markup))
	u.await(`getComputedStyle(document.body).color !== %s`, light)
	u.click("Switch between light and dark")
	u.sees(markup)
	u.inspect("invalid-topic")
}

func (w world) drain(t *testing.T, u user) {
	w.run(t, "", "topic", "create", "archive", "-p", "1", "-r", "1")
	w.produce(t, "archive", filler(64<<10)...)
	holder := fmt.Sprint(must(w.admin.ListTopics(t.Context()))["archive"].Partitions[0].Leader)
	w.run(t, "", "config", "set", "replica.copy.rate=1048576")
	w.run(t, "", "node", "drain", holder, "--no-wait", "--yes")
	u.open("/")
	u.sees("Draining node "+holder, "1 partition and", "archive-0", "copying to node")
	u.inspect("overview-drain")
	w.run(t, "", "node", "uncordon", holder)
	w.run(t, "", "config", "unset", "replica.copy.rate")
	w.run(t, "", "topic", "delete", "archive", "--yes")
}

func (w world) topics(t *testing.T, u user) {
	partitions := func() int { return len(must(w.admin.ListTopics(t.Context()))["invoices"].Partitions) }
	hasRetention := func(want string) {
		t.Helper()
		eventually(t, "retention.ms="+want, func() bool {
			return slices.ContainsFunc(must(w.admin.DescribeTopicConfigs(t.Context(), "invoices"))[0].Configs,
				func(c kadm.Config) bool { return c.Key == "retention.ms" && c.MaybeValue() == want })
		})
	}
	u.open("/topics")
	u.click("Create topic")
	u.submit("name", "invoices", "partitions", "1", "settings", "retention.ms=3d", "replicas", "9")
	u.sees("INVALID_REPLICATION_FACTOR")
	u.inspect("create-topic")
	u.submit("replicas", "3")
	u.sees("Created topic invoices", "No records in this range")
	hasRetention("259200000")

	u.click("Settings")
	u.await(`$("tr[id]").id === "setting-retention.ms"`)
	u.inspect("settings")
	u.clickIn("changed", "Edit")
	u.submit("value", "1d")
	u.sees("older records will be deleted")
	u.submit("confirm", "invoices")
	hasRetention("86400000")
	u.sees("Changed retention.ms", "24 h (86400000) Edit backup.exclude")
	u.clickIn("changed", "Edit")
	u.click("Use the cluster's default instead")
	u.click("Save")
	hasRetention("604800000")

	w.produce(t, "invoices", orders(10)...)
	u.click("Truncate")
	u.click("Preview")
	u.sees("deletes 10 records")
	u.inspect("truncate")
	w.produce(t, "invoices", orders(2)...) // not previewed, so they stay
	u.submit("confirm", "invoices")
	u.sees("Truncated invoices")
	if start := must(w.admin.ListStartOffsets(t.Context(), "invoices"))["invoices"][0].Offset; start != 10 {
		t.Errorf("start offset %d, want 10", start)
	}

	u.click("Partitions")
	u.click("Add partitions")
	u.submit("total", "4")
	u.submit("confirm", "invoices")
	eventually(t, "4 partitions", func() bool { return partitions() == 4 })
	u.sees("1–4 of 4", "10 12 2")
	u.inspect("partitions")

	w.createTopic(t, "audit", 1)
	u.open("/topics")
	u.sees("audit")
	u.click("Partitions")
	u.await(`location.search && $("tr[id]").id === "topic-invoices"`)
	u.inspect("topics")
	u.press("/")
	u.await(`document.activeElement.name === "q" && document.activeElement.value === ""`)
	u.fill("q", "INV")
	u.await(`$$("tr[id]").map(row => row.id).join() === "topic-invoices"`)
	u.press("\t\tj\r")
	u.click("Delete")
	u.submit("confirm", "invoices")
	u.sees("Deleted topic invoices")
	eventually(t, "the deletion", func() bool { return partitions() == 0 })
}

func (w world) groups(t *testing.T, u user) {
	const group = "../billing?#" + markup
	w.createTopic(t, "payments", 1, orders(100)...)
	w.commit(t, group, "payments", 40)
	member := w.client(t, kgo.ConsumerGroup(group), kgo.ConsumeTopics("payments"), kgo.ClientID("client"+markup), kgo.DisableAutoCommit())
	u.open("/groups")
	u.sees("Stable classic payments 1 60")
	u.inspect("groups")
	u.open("/topics/payments")
	u.click("Consumers")
	u.sees("Lag on this topic", "Stable classic 1 60")
	u.inspect("topic-groups")
	u.click(group)
	u.sees("client"+markup, "Lag in records 60", "payments: 0")
	u.await(`/Lag in time\s+\d/.test($("main").innerText)`)
	u.inspect("group")
	u.click("Reset offsets")
	u.click("Preview")
	u.sees("stop them first")

	member.LeaveGroup()
	committed := func() int64 { return must(w.admin.FetchOffsets(t.Context(), group))["payments"][0].At }
	u.submit("to", "shift", "value", "-15")
	u.sees("read 15 records again", "40 25 -15")
	u.inspect("reset")
	if committed() != 40 {
		t.Error("the preview has changed the offset")
	}
	u.submit("confirm", group)
	u.sees("Lag in records 75", "no consumer is running")
	if at := committed(); at != 25 {
		t.Errorf("committed offset %d, want 25", at)
	}

	w.commit(t, group, "payments", 500)
	u.sees("Lag in records unknown", "Offset 500 is past the end of payments-0", "1–1 of 1")
	u.inspect("group-past-end")

	u.click("Delete")
	u.submit("confirm", group)
	u.sees("Deleted group")
	if slices.Contains(must(w.admin.ListGroups(t.Context())).Groups(), group) {
		t.Error("the group still exists")
	}
}

// protocols shows the types of groups other than classic.
func (w world) protocols(t *testing.T, u user) {
	w.createTopic(t, "clicks", 2, orders(30)...)
	w.client(t, kgo.ConsumerGroup("ranking"), kgo.ConsumeTopics("clicks"), kgo.ServerSideBalancer(), kgo.DisableAutoCommit())
	u.open("/group?id=ranking")
	u.sees("consumer group", "Lag in records 30", "clicks: 0,1")
	u.inspect("group-consumer")

	beat := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	beat.Group, beat.MemberID, beat.ProcessID, beat.RebalanceTimeoutMillis = "counting", "member", new("process"), 60_000
	beat.ActiveTasks, beat.StandbyTasks, beat.WarmupTasks = []kmsg.TaskIDs{}, []kmsg.TaskIDs{}, []kmsg.TaskIDs{}
	beat.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{
		Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{{SubtopologyID: "0", SourceTopics: []string{"clicks"}}},
	}
	eventually(t, "the tasks", func() bool {
		coordinator := w.admin.FindGroupCoordinators(t.Context(), beat.Group)[beat.Group].NodeID
		resp := must(beat.RequestWith(t.Context(), w.kafka.Broker(int(coordinator))))
		check(t, client.KafkaError(resp.ErrorCode, resp.ErrorMessage))
		beat.MemberEpoch, beat.Topology = resp.MemberEpoch, nil
		return len(resp.ActiveTasks) > 0
	})
	u.open("/group?id=counting")
	u.sees("streams group", "Lag in records 30", "Active tasks 0: 0,1")
	u.inspect("group-streams")
}

func (w world) queues(t *testing.T, u user) {
	w.createTopic(t, "jobs", 1, orders(10)...)
	w.run(t, "", "topic", "create", "dlq.jobs", "-c", "errors.deadletterqueue.group.enable=true")
	w.run(t, "", "config", "set", "--group", "workers", "errors.deadletterqueue.topic.name=dlq.jobs")
	w.run(t, "", "group", "reset", "workers", "--share", "--topic", "jobs", "--to-offset", "4", "--execute")
	u.open("/groups")
	u.sees("Empty share jobs 0 6")
	u.click("workers")
	u.sees("share group", "dead letters in dlq.jobs", "Lag in records 6", "jobs-0 0 members 4 10")
	u.inspect("group-share")
	u.click("Reset offsets")
	u.submit("to", "shift", "value", "-3")
	u.sees("read 3 records again", "forgets which later records were acknowledged")
	u.submit("confirm", "workers")
	u.sees("Lag in records 9")
	u.click("Delete")
	u.submit("confirm", "workers")
	u.sees("Deleted group")
}

func (w world) transactions(t *testing.T, u user) {
	w.createTopic(t, "ledger", 1, kgo.StringRecord("kept"))
	producer := w.client(t, kgo.TransactionalID(markup), kgo.TransactionTimeout(10*time.Minute), kgo.DefaultProduceTopic("ledger"))
	check(t, producer.BeginTransaction())
	check(t, producer.ProduceSync(t.Context(), kgo.StringRecord("discarded")).FirstErr())
	u.open("/topics/ledger")
	u.sees("pending discarded")
	u.open("/transactions")
	u.sees(markup, "ledger: 0")
	u.inspect("transactions")
	u.click("Abort")
	u.submit("confirm", markup)
	u.sees("No open transactions")
	if producer.EndTransaction(t.Context(), kgo.TryCommit) == nil {
		t.Error("the producer has committed an aborted transaction")
	}
	u.open("/topics/ledger")
	u.sees("kept", "aborted discarded")
	u.inspect("aborted")
	if export := u.download("Export"); !strings.Contains(export, "kept") || strings.Contains(export, "discarded") {
		t.Errorf("exported %s", export)
	}
	u.press("j\r")
	u.submit("to", "ledger")
	u.sees("Every consumer will see the copy as committed")
	u.click("Cancel")
	u.click("Committed only")
	u.misses("discarded")
	u.sees("kept")
}

func (w world) quotas(t *testing.T, u user) {
	quotas := func() kadm.DescribedClientQuotas { return must(w.admin.DescribeClientQuotas(t.Context(), false, nil)) }
	u.open("/quotas")
	u.click("Set quota")
	u.submit("client-id", markup, "name", "producer_byte_rate", "value", "2MiB")
	eventually(t, "the quota", func() bool {
		q := quotas()
		return len(q) == 1 && *q[0].Entity[0].Name == markup && q[0].Values[0].Value == 2<<20
	})
	u.sees(markup, "2.0 MiB/s")
	u.inspect("quotas")
	u.click("Delete")
	u.submit("confirm", markup)
	eventually(t, "no quota", func() bool { return len(quotas()) == 0 })
}

func (w world) failure(t *testing.T, u user) {
	u.open("/")
	u.sees("The cluster is healthy", "zone-c", "Quorum: leader")
	u.inspect("overview")
	u.await(`window.notReloaded = true`)

	victim := must(w.Leader(t.Context()))
	victim.Kill9()
	u.sees(fmt.Sprintf("Node %d is down", victim.ID), "start it or check its log")
	u.inspect("overview-node-down")
	w.Kill()
	u.sees("This page is out of date", "No node responds")
	u.inspect("overview-cluster-down")
	u.await(`window.notReloaded`)
}
