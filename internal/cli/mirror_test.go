package cli

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/testutil/wait"
)

// mirroring is a node that can mirror others.
type mirroring struct {
	*backedUp
	sources string // mirror.source.dir
}

func startMirroring(t *testing.T, listener string, pairs ...string) mirroring {
	if testing.Short() {
		t.Skip("runs two nodes")
	}
	sources := t.TempDir()
	if !slices.Contains(pairs, "mirror.sync.interval.ms") {
		pairs = append(pairs, "mirror.sync.interval.ms", "200")
	}
	pairs = append(pairs, "mirror.source.dir", sources, "transaction.state.log.num.partitions", "1")
	return mirroring{startBackedUp(t, t.TempDir(), listener, pairs...), sources}
}

func (m mirroring) setSource(name, address string, lines ...string) {
	content := strings.Join(append(lines, "bootstrap.servers="+address), "\n")
	if err := os.WriteFile(filepath.Join(m.sources, name+".properties"), []byte(content), 0o600); err != nil {
		m.t.Fatal(err)
	}
}

// await repeats a command until it has an exit code and its output matches a pattern.
func (m mirroring) await(code int, pattern, line string) {
	m.t.Helper()
	wait.For(m.t, line, func() error {
		if got, out, errs := m.run("", m.environ, strings.Fields(line)...); got != code || !regexp.MustCompile(pattern).MatchString(out+errs) {
			time.Sleep(250 * time.Millisecond) // a command is costly, and a topic takes ten seconds to stop
			return fmt.Errorf("exit code %d:\n%s%s\nwant %d and %q", got, out, errs, code, pattern)
		}
		return nil
	})
}

func TestACutoverNamesReadOnlyDeadLetterTopics(t *testing.T) {
	t.Parallel()
	a, b := startMirroring(t, "PLAINTEXT"), startMirroring(t, "PLAINTEXT")
	a.expect(0, "", "topic create jobs other")
	a.expect(0, "", "topic create dlq.jobs dlq.mail -c errors.deadletterqueue.group.enable=true")
	b.setSource("dr", a.at["PLAINTEXT"])
	b.expect(0, "", "mirror create dr")
	b.await(0, "4 read-only topics", "cluster status")
	b.expect(0, "these dead-letter topics are still read-only: dlq.jobs;", "mirror failover dr jobs dlq.mail --yes")
}

func TestMirrorReportsDeletions(t *testing.T) {
	t.Parallel()
	a, b := startMirroring(t, "PLAINTEXT"), startMirroring(t, "PLAINTEXT")
	a.expect(0, "", "topic create orders sessions")
	a.expect(0, "", "produce orders one two")
	a.expect(0, "", "consume orders -g billing -n 1")
	b.setSource("dr", a.at["PLAINTEXT"])
	b.expect(0, "", "mirror create dr")
	b.await(0, "^one\ntwo\n$", "consume orders") // until then, a copied offset is capped at the end of the copy
	b.await(0, `orders +0 +1 +2 `, "group describe billing")
	b.await(0, "1 group.*no differences", "mirror verify dr")
	b.expect(0, "^two\n$", "consume orders -g billing")
	b.await(0, "group-skipped: group billing", "mirror describe dr")
	b.expect(0, "group billing: it was used in this cluster, so it lacks the source's offsets", "mirror failover dr sessions --yes")
	b.expect(0, "", "topic delete sessions -y")
	b.expect(3, "topic sessions does not become a copy: it was deleted here", "mirror undo dr")

	b.await(0, "(?s)group billing: the group has consumed in this cluster.*topic sessions: it was deleted here.*no differences", "mirror verify dr")
	b.expect(0, "^topic sessions was deleted after its cutover; --accept copies", "mirror resync dr sessions")
	b.expect(0, "^topic sessions is being copied again\n$", "mirror resync dr sessions --accept")
	b.await(0, "sessions +mirroring", "mirror describe dr sessions")
}

func TestAFailoverNamesTheGroupsBelowTheLogStart(t *testing.T) {
	t.Parallel()
	a, b := startMirroring(t, "PLAINTEXT"), startMirroring(t, "PLAINTEXT")
	a.expect(0, "", "topic create orders")
	a.expect(0, "", "produce orders one two three")
	a.expect(0, "", "consume orders -g billing -n 1")
	a.expect(0, "", "consume orders -g shipping -n 2")
	a.expect(0, "", "group reset workers --share --topic orders --to-earliest --execute")
	b.setSource("dr", a.at["PLAINTEXT"])
	b.expect(0, "", "mirror create dr")
	b.await(0, `orders +0 +1 +3 `, "group describe billing")
	b.await(0, `orders +0 +2 +3 `, "group describe shipping")
	b.await(0, `orders +0 +0 +3 `, "group describe workers")
	a.expect(0, "", "topic truncate orders --before 2 --yes")
	b.await(0, "^three\n$", "consume orders")
	b.expect(0, "offsets below the log start of orders, .*latest: billing; [^\n]* results can be missing\n$", "mirror failover dr --yes")
}

func TestAGroupThatHasBecomeAShareGroupIsNamedWithItsRemedy(t *testing.T) {
	t.Parallel()
	a, b := startStandby(t)
	a.expect(0, "", "topic create other")
	a.expect(0, "", "consume orders -g billing -n 1")
	b.await(0, `orders +0 +1 +1 `, "group describe billing")
	b.await(0, "other +mirroring", "mirror describe dr other")
	a.await(0, "", "group delete billing --yes")
	a.expect(0, "", "group reset billing --share --topic orders --to-earliest --execute")
	b.await(0, "group billing: .*another type; unless the local group is in use, delete it", "mirror describe dr")
	b.expect(0, "group billing: .*another type, .*its consumers cannot join", "mirror failover dr other --yes")
	b.expect(0, "", "group delete billing --yes")
	b.await(0, `(?s)type share.*orders +0 +0 +1 `, "group describe billing")
}

func TestAPromotionNamesTheGroupsThatKeepTheirOffsets(t *testing.T) {
	t.Parallel()
	a, b := startMirroring(t, "PLAINTEXT"), startMirroring(t, "PLAINTEXT")
	a.expect(0, "", "topic create orders")
	a.expect(0, "", "produce orders one two")
	a.expect(0, "", "consume orders -g billing -n 1")
	b.setSource("dr", a.at["PLAINTEXT"])
	b.expect(0, "", "mirror create dr")
	b.await(0, `orders +0 +1 +2 `, "group describe billing")
	b.expect(0, "^two\n$", "consume orders -g billing")
	b.expect(0, "group billing: it was used in this cluster, so it lacks the source's offsets", "mirror promote dr")
}

func TestAReversalShowsTheReplacedConfigurations(t *testing.T) {
	t.Parallel()
	a, b := startMirroring(t, "PLAINTEXT"), startMirroring(t, "PLAINTEXT")
	a.expect(0, "", "topic create orders unchanged -c retention.ms=3600000")
	b.setSource("dr", a.at["PLAINTEXT"])
	a.setSource("dr", b.at["PLAINTEXT"])
	b.expect(0, "", "mirror create dr")
	b.await(0, "(?s)orders +mirroring.*unchanged +mirroring", "mirror describe dr")
	b.expect(0, "", "mirror failover dr --yes")
	a.expect(0, "", "topic alter orders -c retention.ms=-1 -c produce.validation=records")
	a.expect(0, "-\ntopic orders: produce.validation changes from records to header\ntopic orders: retention.ms changes from -1 to 3600000\nNothing",
		"mirror reverse dr")
	b.expect(0, "-\ntopic orders: produce.validation changes from header to records\ntopic orders: retention.ms changes from 3600000 to -1\nNothing",
		"mirror undo dr")
}

func TestAReversalReadsABatchAboveTheDefaultLimitOfClients(t *testing.T) {
	t.Parallel()
	const size, limit = 101 << 20, 110 << 20
	a := startMirroring(t, "PLAINTEXT", "socket.request.max.bytes", fmt.Sprint(limit))
	b := startMirroring(t, "PLAINTEXT")
	a.expect(0, "", fmt.Sprint("topic create orders -c max.message.bytes=", limit))
	b.setSource("dr", a.at["PLAINTEXT"])
	a.setSource("dr", b.at["PLAINTEXT"])
	b.expect(0, "", "mirror create dr")
	b.await(0, "orders +mirroring", "mirror describe dr")
	b.expect(0, "", "mirror failover dr --yes")
	producer, err := kgo.NewClient(kgo.SeedBrokers(a.at["PLAINTEXT"]), kgo.BrokerMaxWriteBytes(limit),
		kgo.ProducerBatchMaxBytes(limit), kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err != nil {
		t.Fatal(err)
	}
	defer producer.Close()
	if err := producer.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: make([]byte, size)}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	a.expect(0, "loses 1 committed record", "mirror reverse dr --timeout 1m")
}

func TestTheRetentionOfAPausedOrStoppedTopicCanChange(t *testing.T) {
	t.Parallel()
	a, b := startMirroring(t, "PLAINTEXT"), startMirroring(t, "PLAINTEXT")
	a.expect(0, "", "topic create orders")
	a.expect(0, "", "produce orders one")
	b.setSource("dr", a.at["PLAINTEXT"])
	b.expect(0, "", "mirror create dr")
	b.await(0, "^one\n$", "consume orders")
	const keep = "topic alter orders -c retention.ms=-1 -c retention.bytes=-1"
	b.expect(1, "POLICY_VIOLATION", keep)
	b.expect(0, "", "mirror pause dr")
	b.expect(0, "", keep)
	b.expect(0, "", "mirror resume dr")
	b.await(0, "604800000", "config get retention.ms --topic orders")
	a.expect(0, "", "topic delete orders --yes")
	b.await(3, "topic orders has stopped", "mirror describe dr")
	b.expect(1, "POLICY_VIOLATION", "topic alter orders -c cleanup.policy=compact")
	b.expect(0, "", keep)
	b.expect(0, `retention applies from the failover on.*\(orders\)`, "mirror failover dr --yes")
	b.expect(0, "-1", "config get retention.ms --topic orders")
}

func TestAnUndoAfterTheSourcesOwnCutover(t *testing.T) {
	t.Parallel()
	legacy, a, b := startMirroring(t, "PLAINTEXT"), startMirroring(t, "PLAINTEXT"), startMirroring(t, "PLAINTEXT")
	legacy.expect(0, "", "topic create orders")
	legacy.expect(0, "", "produce orders one")
	a.setSource("legacy", legacy.at["PLAINTEXT"])
	a.expect(0, "", "mirror create legacy")
	a.await(0, "^one\n$", "consume orders")
	b.setSource("dr", a.at["PLAINTEXT"])
	b.expect(0, "", "mirror create dr")
	b.await(0, "^one\n$", "consume orders")
	b.expect(0, "", "mirror failover dr --yes")
	for range 2 { // one cutover stays within the headroom of the copy's epochs
		a.expect(0, "", "mirror undo legacy --accept")
		a.expect(0, "", "mirror failover legacy --yes")
	}
	b.expect(3, "as after its own cutover from a third cluster", "mirror undo dr")
	b.expect(0, "", "topic delete orders --yes")
	b.expect(0, "", "mirror resync dr orders --accept")
	b.await(0, "^one\n$", "consume orders")
}

func TestAFailbackShowsTheReplacedQuotasAndGroupProperties(t *testing.T) {
	t.Parallel()
	a, b := startMirroring(t, "PLAINTEXT"), startMirroring(t, "PLAINTEXT")
	a.expect(0, "", "topic create orders")
	a.expect(0, "", "quota set --user shop producer_byte_rate=1000 consumer_byte_rate=3000")
	a.expect(0, "", "config set --group jobs share.isolation.level=read_uncommitted share.auto.offset.reset=earliest")
	b.setSource("dr", a.at["PLAINTEXT"])
	a.setSource("dr", b.at["PLAINTEXT"])
	b.expect(0, "", "mirror create dr --quotas")
	b.await(0, "1000", "quota list")
	b.await(0, "earliest", "config get share.auto.offset.reset --group jobs")
	b.await(0, "orders +mirroring", "mirror describe dr")
	b.expect(0, "", "mirror failover dr --yes")
	a.expect(0, "", "quota set --user shop producer_byte_rate=2000")
	a.expect(0, "", "config set --group jobs share.isolation.level=read_committed")

	const (
		property = `the property share.isolation.level of group "jobs" changes from "read_committed" to "read_uncommitted"\n`
		quota    = `the quota producer_byte_rate of user "shop" changes from 2000 to 1000\n`
	)
	a.expect(0, "-\n"+property+"Nothing", "mirror reverse dr")
	a.expect(0, "-\n"+property+quota+"reversed", "mirror reverse dr --quotas --accept")
	a.await(0, "1000", "quota list")
}

func TestAConflictWithARelatedTopicNeedsNoDeletion(t *testing.T) {
	t.Parallel()
	a, b := startMirroring(t, "PLAINTEXT"), startMirroring(t, "PLAINTEXT")
	a.expect(0, "", "topic create orders")
	b.setSource("dr", a.at["PLAINTEXT"])
	b.setSource("other", a.at["PLAINTEXT"])
	a.setSource("back", b.at["PLAINTEXT"])
	b.expect(0, "", "mirror create dr")
	b.await(0, "orders +mirroring", "mirror describe dr")
	b.expect(0, "in use here; mirror dr already copies it, so exclude it\n", "mirror create other --dry-run")
	b.expect(0, "", "mirror failover dr --yes")
	b.expect(0, "", "mirror delete dr")

	a.expect(0, "has taken over from this cluster, run 'chronik-server mirror reverse back'", "mirror create back --dry-run")
	const renamed = "create the mirror as dr, and run 'chronik-server mirror undo dr orders'\n"
	b.expect(0, renamed, "mirror create other")
	b.await(3, renamed, "mirror describe other")
	b.expect(0, "", "mirror delete other")
	b.expect(0, "to make it a copy again, run 'chronik-server mirror undo dr orders'\n", "mirror create dr")
	b.expect(0, "undid the cutover of 1 topic", "mirror undo dr orders --accept")
}

func TestAnUndoReportsWhatBecomesOfTheNamedGroups(t *testing.T) {
	t.Parallel()
	a, b := startMirroring(t, "PLAINTEXT"), startMirroring(t, "PLAINTEXT")
	a.expect(0, "", "topic create prices -c cleanup.policy=compact")
	a.expect(0, "", "produce prices --key k one")
	b.expect(0, "", "topic create local")
	b.setSource("dr", a.at["PLAINTEXT"])
	b.expect(0, "", "mirror create dr")
	b.await(0, `prices +mirroring +\S+ +1 +0 +\ds`, "mirror describe dr")
	b.expect(0, "", "mirror failover dr --yes")
	b.expect(0, "", "produce prices --key k drill")
	b.expect(0, "", "group reset app --topic prices --topic local --to-latest --execute")
	b.expect(0, "", "mirror pause dr")
	b.expect(0, "can skip input there: app;.*\n.*no effect on these groups: typo;", "mirror undo dr --revert-groups app,typo")
	b.expect(0, "group app loses some offsets.*\nNothing", "mirror undo dr --revert-groups app")

	const undo = "mirror undo dr --keep-groups app --accept"
	b.expect(0, "warning: do not start the kept groups until the copy of prices", undo)
	b.await(0, "offset 1 is past the end of prices-0, which is 0, because its mirror has not caught up", "group describe app")
	if out := b.expect(0, "mirror dr", "cluster status"); strings.Contains(out, "lost records") {
		t.Errorf("the status advises a reset:\n%s", out)
	}
	b.expect(0, "", "mirror resume dr")
	b.expect(0, "", undo)
	b.expect(0, "^one\n$", "consume prices")
}

func TestMirrorOfASourceThatAdvertisesAnotherCluster(t *testing.T) {
	t.Parallel()
	b := startMirroring(t, "PLAINTEXT")
	source, err := kfake.NewCluster(kfake.NumBrokers(1))
	if err != nil {
		t.Fatal(err)
	}
	defer source.Close()
	own := netip.MustParseAddrPort(strings.Replace(b.at["PLAINTEXT"], "localhost", "127.0.0.1", 1))
	source.ControlKey(kmsg.Metadata.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
		source.KeepControl()
		brokers := []kmsg.MetadataResponseBroker{{Host: own.Addr().String(), Port: int32(own.Port())}}
		return &kmsg.MetadataResponse{Version: req.GetVersion(), ClusterID: new("source"), Brokers: brokers}, nil, true
	})
	b.setSource("dr", source.ListenAddrs()[0])
	b.expect(1, "correct the source's advertised.listeners", "mirror create dr")
	b.expect(1, "correct the source's advertised.listeners", "mirror reverse dr")
}

func TestAFailbackNamesAGatewayAsACauseOfMissingCutovers(t *testing.T) {
	t.Parallel()
	b := startMirroring(t, "PLAINTEXT")
	source, err := kfake.NewCluster(kfake.NumBrokers(1)) // like such a gateway, it returns no tagged fields
	if err != nil {
		t.Fatal(err)
	}
	defer source.Close()
	b.setSource("dr", source.ListenAddrs()[0])
	b.expect(1, "a gateway drops the tagged fields", "mirror reverse dr")
}

func TestMirrorFailoverAndFailback(t *testing.T) {
	t.Parallel()
	a, b := startMirroring(t, "PLAINTEXT"), startMirroring(t, "PLAINTEXT")
	a.expect(0, "", "topic create orders taken")
	a.expect(0, "", "produce orders one two")
	a.expect(0, "", "consume orders -g billing")
	b.expect(0, "", "topic create taken")

	b.expect(2, "not a regular expression", "mirror create dr --dry-run --topics *")
	b.expect(2, `separate alternatives with \|`, "mirror create dr --dry-run --topics a,b")
	b.expect(2, "such as 50MiB", "mirror create dr --dry-run --max-rate fast")
	b.expect(1, "lowercase letters", "mirror create DR --dry-run")
	b.expect(1, "dr.properties does not exist", "mirror create dr --producers-restarted")
	b.setSource("dr", b.at["PLAINTEXT"])
	b.expect(1, "cannot mirror itself", "mirror create dr --producers-restarted")
	b.expect(1, "with a different cluster.id", "mirror create dr --producers-restarted")
	b.setSource("dr", a.at["PLAINTEXT"])
	b.await(0, "nothing was changed\n1 topic to copy:\n  orders \\(.*B\\)\nconflict: .* taken", "mirror create dr --dry-run")
	b.expect(3, `mirror "dr" does not exist`, "mirror describe dr")
	b.expect(0, "the source has no authorizer, so --acls copies nothing", "mirror create dr --dry-run --acls")
	b.expect(0, "so no schemas are copied", "mirror create dr --dry-run --exclude-topics __.*")
	b.expect(0, "^created mirror dr", "mirror create dr")
	b.expect(1, "already exists", "mirror create dr --producers-restarted")

	b.await(3, `(?s)conflict: topic taken.*orders +mirroring +\S+ +1 +0 +\ds`, "mirror describe dr")
	b.expect(0, `(?s)warning: 1 topic not copied by mirror dr.*: taken\n.*mirror dr: active, 1 read-only topic; lag in records: 0`, "cluster status")
	b.await(3, "difference: topic taken: selected at the source, but not mirrored\n.*1 group.*: 1 difference\n", "mirror verify dr")
	b.expect(0, `topics: \.\* except taken\n(?s:.*)1.0 MiB/s`, "mirror alter dr --exclude-topics taken --max-rate 1MiB")
	b.await(0, "no differences", "mirror verify dr")
	b.expect(3, `has no topic "other"`, "mirror pause dr other")
	b.expect(1, "read-only", "mirror delete dr")
	b.expectMirrorMetrics()

	b.expect(0, "^mirror dr has nothing to resume; nothing was changed\n$", "mirror resume dr")
	b.expect(0, "no read-only topic left.*mirror failover dr' without topics", "mirror failover dr orders --yes")
	b.expect(0, `orders +failed-over +1 `, "mirror failover dr --yes")
	b.expect(0, "", "produce orders drill")
	b.expect(3, "^chronik-server: nothing to resume: .*mirror undo dr", "mirror resume dr")
	b.expect(1, "nothing was changed: .*mirror undo dr", "mirror resume dr orders")
	b.expect(0, `orders-0 +2 +3 +1 +1 +-\nNothing was changed`, "mirror undo dr")
	b.expect(0, "undid the cutover of 1 topic, discarding 1 offset and losing 1 committed record", "mirror undo dr --accept")
	b.expect(0, "has no topic that was failed over", "mirror undo dr --accept")
	b.await(0, "^one\ntwo\n$", "consume orders")

	b.expect(0, "paused mirror dr", "mirror pause dr")
	b.expect(0, "nothing to pause", "mirror pause dr")
	b.expect(0, `dr +\S+ +paused +1 +0 +0 `, "mirror list")
	b.expect(0, `id \S+\nmirrored from cluster \S+ by mirror dr: paused, read-only\n(?s:.*)taken: .*\nPARTITION`, "topic describe orders taken")
	b.expect(2, "confirm with --yes", "mirror failover dr")
	b.expect(0, `orders +failed-over +1 `, "mirror failover dr --yes")
	b.expect(0, "", "produce orders three")
	b.expect(0, `"state": "failed-over",\s+"readOnly": false`, "topic describe orders --format json")
	b.setSource("third", startMirroring(t, "PLAINTEXT").at["PLAINTEXT"])
	b.expect(2, "before an import.* confirm that with --producers-restarted", "mirror create third")
	b.expect(0, "before an import.* confirm that with --producers-restarted", "mirror create third --dry-run")
	a.expect(0, "", "produce orders lost gone")
	b.expect(3, "orders-0: the source has 2 offsets after the cutover at offset 2", "mirror verify dr")

	a.setSource("back", b.at["PLAINTEXT"])
	a.expect(0, `orders-0 +2 +4 +2 +2 +-\nthe patterns omit .*: taken; .*\nNothing was changed`, "mirror reverse back")
	a.expect(0, "^one\ntwo\nlost\ngone\n", "consume orders")
	saved := t.TempDir()
	a.expect(1, "(?s)nothing was changed.*not a directory", "mirror reverse back --accept --save", filepath.Join(a.sources, "back.properties"))
	var reversed struct {
		Accepted   bool
		Partitions []struct{ DiscardedOffsets int64 }
	}
	a.decode(&reversed, 0, "mirror reverse back --accept --save", saved)
	if !reversed.Accepted || len(reversed.Partitions) != 1 || reversed.Partitions[0].DiscardedOffsets != 2 {
		t.Errorf("reverse returned %+v", reversed)
	}
	a.expect(0, "already reversed: orders", "mirror reverse back --accept")
	a.expect(0, "keeps its settings; apply --acls with", "mirror reverse back --acls --quotas=false --topics .*")
	a.await(0, "^one\ntwo\nthree\n", "consume orders")
	a.expect(1, "waiting: topic orders: .*idle(?s:.*)not finished within 3s", "mirror promote back --timeout 3s")
	a.expect(0, `orders +promoted +1 +0 +0s +0`, "mirror promote back")
	a.expect(0, "deleted mirror back", "mirror delete back")
	a.expect(0, "", "produce orders --json -p 0 --input", filepath.Join(saved, "orders", "lost-0.jsonl"))
	a.expect(0, "^one\ntwo\nthree\nlost\ngone\n$", "consume orders")
}

func (m mirroring) expectMirrorMetrics() {
	families, err := m.metrics.Gather()
	if err != nil {
		m.t.Fatal(err)
	}
	// This source needs no certificate; TestAnExpiringClientCertificateIsReported checks that metric.
	exported := map[string]bool{"chronik_mirror_certificate_expiry_timestamp_seconds": true}
	for _, f := range families {
		exported[f.GetName()] = true
	}
	for _, file := range []string{"grafana/dashboard.json", "prometheus/alerts.yml"} {
		text, err := os.ReadFile("../../deploy/" + file)
		names := regexp.MustCompile(`chronik_mirror_\w+`).FindAllString(string(text), -1)
		if len(names) == 0 || slices.ContainsFunc(names, func(name string) bool { return !exported[name] }) {
			m.t.Errorf("the node does not export all of %v, which %s uses (%v)", names, file, err)
		}
	}
}

// Each command is denied while one of its permissions is missing, changes nothing then, and succeeds with all of them.
func TestMirrorPermissions(t *testing.T) {
	t.Parallel()
	source := startMirroring(t, "PLAINTEXT")
	node := startMirroring(t, "SASL_PLAINTEXT", "sasl.enabled.mechanisms", "PLAIN", "super.users", "User:admin",
		"authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"listener.name.sasl_plaintext.plain.sasl.jaas.config",
		`org.apache.kafka.common.security.plain.PlainLoginModule required user_admin="secret" user_alice="secret";`)
	as := func(user string) mirroring {
		login := []string{
			"CHRONIK_CLIENT_SECURITY_PROTOCOL=SASL_PLAINTEXT", "CHRONIK_CLIENT_SASL_MECHANISM=PLAIN",
			"CHRONIK_CLIENT_SASL_USERNAME=" + user, "CHRONIK_CLIENT_SASL_PASSWORD=secret",
		}
		return mirroring{&backedUp{node.secured, node.store, append(login, node.environ...)}, node.sources}
	}
	admin, alice := as("admin"), as("alice")
	node.setSource("dr", source.at["PLAINTEXT"])
	source.expect(0, "", "topic create orders private")
	source.expect(0, "", "produce orders a")
	source.expect(0, "", "consume orders -g billing")

	const describe, alter, seeOrders = "--operation describe --cluster", "--operation alter --cluster", "--operation describe --topic orders"
	const readOrders, ordersConfigs = "--operation read --topic orders", "--operation describe-configs --topic orders"
	grantOnly := func(acls ...string) {
		admin.run("", admin.environ, strings.Fields("acl delete --allow alice --yes")...) // it fails if there is none
		for _, acl := range acls {
			admin.expect(0, "", "acl create --allow alice "+acl)
		}
	}
	audited := func() []string {
		log, err := os.ReadFile(filepath.Join(node.dir, "log"))
		if err != nil {
			t.Fatal(err)
		}
		var actions []string
		for _, m := range regexp.MustCompile(`msg=accepted logger=audit action="(\w+) mirror".* user=alice`).FindAllSubmatch(log, -1) {
			actions = append(actions, string(m[1]))
		}
		return actions
	}
	check := func(line string, weaker []string, needs ...string) {
		t.Helper()
		for i := range needs {
			grantOnly(slices.Concat(weaker, needs[:i], needs[i+1:])...)
			alice.expect(1, "AUTHORIZATION_FAILED", line)
		}
		grantOnly(slices.Concat(weaker, needs)...)
		alice.expect(0, "", line)
	}
	viewer := []string{describe, seeOrders}

	check("mirror create dr --producers-restarted", viewer, alter)
	admin.await(0, "2 topics, 2 partitions, 1 group and [1-9].*no differences", "mirror verify dr")
	admin.await(0, "^a\n", "consume orders")
	check("mirror list", nil, describe)
	check("mirror describe dr", []string{seeOrders}, describe)
	if out := alice.expect(0, `(?s)omitted: 1 topic.*orders`, "mirror describe dr"); strings.Contains(out, "private") {
		t.Errorf("describe shows a hidden topic:\n%s", out)
	}
	grantOnly(describe, seeOrders, ordersConfigs)
	alice.expect(1, "cannot compare topic orders", "mirror verify dr")
	check("mirror verify dr", []string{seeOrders}, describe, readOrders, ordersConfigs)
	alice.expect(0, "1 topic, 1 partition, 0 groups", "mirror verify dr")
	check("mirror alter dr --quotas", viewer, alter)
	check("mirror pause dr", viewer, alter)
	check("mirror resume dr", viewer, alter)

	source.expect(0, "", "topic delete orders --yes")
	source.expect(0, "", "topic create orders")
	source.expect(0, "", "produce orders b")
	admin.await(3, "topic orders has stopped", "mirror describe dr")
	admin.expect(1, "has not stopped", "mirror resync dr private --accept")
	admin.expect(0, "Nothing was changed", "mirror resync dr orders")
	admin.expect(0, "^a\n", "consume orders")
	check("mirror resync dr orders --accept", viewer, alter)
	admin.await(0, "^b\n", "consume orders")

	admin.expect(0, "", "group reset reports --topic orders --to-latest --execute")
	check("mirror failover dr orders --yes", viewer, alter)
	grantOnly(viewer...)
	// A request can also fail after it has applied, so the warnings must not wait for its success.
	alice.expect(1, "(?s)warning: already failed over.*AUTHORIZATION_FAILED", "mirror failover dr orders --yes")
	admin.expect(0, "group reports may not belong to the drill\n.*--keep-groups", "mirror undo dr")
	admin.expect(1, "nothing was changed: .*: reports; .*--revert-groups", "mirror undo dr --accept")
	admin.expect(0, "group reports loses the offsets", "mirror undo dr --revert-groups reports")
	check("mirror undo dr orders --keep-groups reports --accept", []string{describe}, alter, seeOrders, ordersConfigs, "--operation describe --group reports")
	admin.await(0, "^b\n", "consume orders")
	admin.expect(0, "", "mirror failover dr orders --yes")
	check("mirror promote dr private", []string{describe, "--operation describe --topic private"}, alter)
	check("mirror verify dr orders", []string{describe, readOrders, ordersConfigs}, alter)

	source.setSource("back", node.at["SASL_PLAINTEXT"], "security.protocol=SASL_PLAINTEXT", "sasl.mechanism=PLAIN", "sasl.username=alice", "sasl.password=secret")
	grantOnly(readOrders, ordersConfigs)
	source.expect(1, "grant DESCRIBE on that cluster", "mirror reverse back --accept")
	grantOnly(describe, readOrders, ordersConfigs)
	source.expect(3, "(?s)private is not reversed: the other cluster denies access.*reversed 1 topic", "mirror reverse back --accept")
	source.expect(0, "", "mirror failover back --yes")
	check("mirror reverse dr orders --accept", []string{describe}, alter, seeOrders, ordersConfigs)
	admin.expect(0, "", "mirror failover dr --yes")
	check("mirror delete dr", viewer, alter)

	want := []string{"create", "alter", "pause", "resume", "resync", "failover", "reverse", "promote", "reverse", "delete"}
	wait.For(t, "the audit log", func() error {
		if got := audited(); !slices.Equal(got, want) {
			return fmt.Errorf("it has %q, want %q", got, want)
		}
		return nil
	})
}
