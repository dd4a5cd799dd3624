//go:build migration && linux

package migration

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/testutil/wait"
	"github.com/chronik-stream/chronik/test/harness/kafka"
)

// history is the sequence of releases that a cluster has run.
type history struct {
	first, migrator, last release
}

func (h history) String() string { return fmt.Sprintf("%s-%s-%s", h.first, h.migrator, h.last) }

// veteran is a broker that starts with ZooKeeper, and the dedicated controller that it is migrated to.
type veteran struct {
	*cluster
	history
	broker, controller *kafka.Node
}

// newVeteran returns stopped nodes with the configuration that they have after the migration.
func newVeteran(t *testing.T, h history) *veteran {
	c := newCluster(t, h.last, 2)
	v := &veteran{cluster: c, history: h, broker: c.nodes[0], controller: c.nodes[1]}
	for _, n := range c.nodes {
		check(t, n.Configure("controller.quorum.voters=2@"+v.controller.ControllerAddr, "offsets.topic.replication.factor=1",
			"transaction.state.log.replication.factor=1", "share.coordinator.state.topic.replication.factor=1"))
	}
	check(t, v.broker.Configure("process.roles=broker", fmt.Sprintf("listeners=PLAINTEXT://%s,SASL://%s", v.broker.Addr, v.broker.SpareAddr)))
	check(t, v.controller.Configure("process.roles=controller", "listeners=CONTROLLER://"+v.controller.ControllerAddr))
	c.nodes, c.explains = c.nodes[:1], leftByKafka2
	return v
}

// leftByKafka2 recognizes two effects of Kafka 2.8's records. It wrote no tombstone for a deleted group that never had
// members, so Kafka 4 lists the group again, without offsets. Its cleaner also set no delete horizon, so the next cleaner
// adds that flag (64) to the LZ4 batch (3) with the tombstone.
func leftByKafka2(name, got, want string) bool {
	isDeletedGroup := strings.HasPrefix(name+"/", "group/deleted/") && !strings.Contains(name, "/offset/")
	return isDeletedGroup || strings.HasPrefix(name, "record/"+compacted+"/") && got == strings.Replace(want, `"{3}"`, `"{67}"`, 1)
}

// finishFirstWorkload omits the kinds of groups that the first release does not have.
func (v *veteran) finishFirstWorkload() {
	c := *v.cluster
	c.release = v.first
	c.workload("").finish()
}

// both returns the cluster with its controller, for the commands that do not connect to each node as a client.
func (v *veteran) both() *cluster {
	c := *v.cluster
	c.nodes = []*kafka.Node{v.controller, v.broker}
	return &c
}

func (v *veteran) use(r release) {
	v.release = r
	v.broker.SetRelease(string(r))
	v.controller.SetRelease(string(r))
}

func (v *veteran) runKafka() {
	check(v.t, v.controller.Start())
	v.startKafka()
	v.awaitController()
}

// awaitController waits until the controller listens, which a running broker does not show. Unlike wait.For, it allows the
// minutes that a JVM can take to start on a busy machine.
func (v *veteran) awaitController() {
	for v.controller.Running() && v.ctx.Err() == nil {
		conn, err := net.Dial("tcp", v.controller.ControllerAddr)
		if err == nil {
			conn.Close()
			return
		}
		time.Sleep(100 * time.Millisecond)
	}
	v.t.Fatal("the controller does not listen")
}

// shutDown stops the broker first, because it needs the controller for a clean shutdown.
func (v *veteran) shutDown() {
	v.stop(syscall.SIGTERM)
	v.both().stop(syscall.SIGTERM)
}

// runImport returns the report of the broker's check.
func (v *veteran) runImport() string {
	v.offline(v.controller, "check")
	report := v.offline(v.broker, "check", "--verify")
	v.startChronikNode(v.controller, "-o", "kafka.import=true")
	v.startImport()
	return report
}

func (v *veteran) expectBlocked(reason string) {
	v.t.Helper()
	if out, err := v.chronikOn(v.broker, "kafka", "check").CombinedOutput(); err == nil || !reports(string(out), "blocking", reason) {
		v.t.Errorf("the check does not block with %q: %v\n%s", reason, err, out)
	}
}

// runWithZooKeeper leaves the workload, and the defaults that ZooKeeper stores under a special name.
func (v *veteran) runWithZooKeeper() (clusterID string) {
	v.use(v.first)
	check(v.t, v.broker.Configure(zooKeeperSettings, "broker.id=1", "zookeeper.connect="+v.broker.ControllerAddr))
	v.startZooKeeper()
	v.startKafka()
	v.workload("").start()

	w := v.workload("")
	defer w.k.Close()
	w.configure(kmsg.ConfigResourceTypeBroker, "1", "leader.replication.throttled.rate", "100000000")
	w.configure(kmsg.ConfigResourceTypeTopic, orders, "leader.replication.throttled.replicas", "0:1")
	w.configure(kmsg.ConfigResourceTypeTopic, "legacy", "segment.bytes", "1048576") // Kafka 4 rejects less
	const subject = "CN=carol,O=Example Corp"
	for key, entity := range map[string]kadm.ClientQuotaEntity{
		"producer_byte_rate":       {{Type: "user"}},
		"consumer_byte_rate":       {{Type: "client-id"}},
		"request_percentage":       {{Type: "user", Name: new(subject)}},
		"connection_creation_rate": {{Type: "ip"}},
	} {
		altered, err := w.adm.AlterClientQuotas(w.ctx, []kadm.AlterClientQuotaEntry{{Entity: entity, Ops: []kadm.AlterClientQuotaOp{{Key: key, Value: 9e7}}}})
		check(v.t, err)
		check(v.t, altered[0].Err)
	}
	altered, err := w.adm.AlterUserSCRAMs(w.ctx, nil, []kadm.UpsertSCRAM{
		{User: "dave@example.com", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: password},
	})
	check(v.t, errors.Join(err, altered.Error()))
	m, err := w.adm.BrokerMetadata(w.ctx)
	check(v.t, err)
	v.stop(syscall.SIGTERM)
	v.expectBlocked("ZooKeeper mode")
	return m.Cluster
}

// upgradeWithZooKeeper runs the release that will migrate, until every log has its topic ID. Kafka 2.8 has not stored the
// IDs of new topics, and a broker in KRaft mode discards a log without one as stray.
func (v *veteran) upgradeWithZooKeeper() {
	v.use(v.migrator)
	v.startKafka()
	wait.For(v.t, "the topic IDs", func() error {
		logs, err := filepath.Glob(filepath.Join(v.broker.DataDir(), "*-[0-9]"))
		for _, log := range logs {
			_, missing := os.Stat(filepath.Join(log, "partition.metadata"))
			err = cmp.Or(err, missing)
		}
		return err
	})
	v.stop(syscall.SIGTERM)
}

// migrate follows "ZooKeeper to KRaft Migration" in Kafka's manual.
func (v *veteran) migrate(clusterID string) {
	const enable, protocol = "zookeeper.metadata.migration.enable", "inter.broker.protocol.version"
	check(v.t, v.controller.Configure(enable+"=true", "zookeeper.connect="+v.broker.ControllerAddr, "zookeeper.connection.timeout.ms=120000",
		"inter.broker.listener.name=PLAINTEXT"))
	format, err := v.controller.Java("kafka.tools.StorageTool", "format", "--cluster-id="+clusterID, "-c", v.controller.PropertiesFile())
	check(v.t, err)
	run(v.t, format)
	check(v.t, v.broker.Configure(enable+"=true", protocol+"="+string(v.migrator[:3]),
		"controller.listener.names=CONTROLLER", "controller.quorum.voters=2@"+v.controller.ControllerAddr))
	v.runKafka()
	wait.For(v.t, "the migration of the metadata", func() error {
		log, err := os.ReadFile(filepath.Join(v.broker.DataDir(), "__cluster_metadata-0", "00000000000000000000.log"))
		if !strings.Contains(string(log), "dave") {
			return errors.Join(errors.New("the broker's metadata log has no user dave"), err)
		}
		return nil
	})
	v.stop(syscall.SIGTERM)

	check(v.t, v.broker.Configure(enable, protocol, "zookeeper.connect", "broker.id", "node.id=1", "process.roles=broker", kraftSettings))
	v.startKafka()
	v.expectBlocked("ZooKeeper migration")
	v.workload("").awaitCommitted(ledger, "committed") // Kafka has kept the records

	v.controller.Signal(syscall.SIGTERM)
	_ = v.controller.Wait() // a JVM reports the signal as a failure
	check(v.t, v.controller.Configure(enable, "zookeeper.connect", "inter.broker.listener.name"))
	v.runKafka()
	wait.For(v.t, "the end of the migration", func() error {
		if out, err := v.chronikOn(v.broker, "kafka", "check").CombinedOutput(); err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		return nil
	})
}

// upgrade runs the last release with its features, and adds a second workload.
func (v *veteran) upgrade() {
	v.shutDown()
	v.use(v.last)
	v.runKafka()
	v.raiseFeatures()
	v.workload("kraft-").start()
}

// raiseFeatures finalizes the highest levels. The quorum stays static, so that a copy can run on other ports.
func (v *veteran) raiseFeatures() {
	k := v.client()
	defer k.Close()
	wait.For(v.t, "the highest feature levels", func() error {
		versions, err := (&kmsg.ApiVersionsRequest{ClientSoftwareName: "test", ClientSoftwareVersion: "1"}).RequestWith(v.ctx, k)
		if err != nil {
			return err
		}
		levels := map[string]int16{}
		for _, f := range versions.FinalizedFeatures {
			levels[f.Name] = f.MaxVersionLevel
		}
		req := kmsg.NewPtrUpdateFeaturesRequest()
		for _, f := range versions.SupportedFeatures {
			if f.Name != "kraft.version" && levels[f.Name] < f.MaxVersion {
				req.FeatureUpdates = append(req.FeatureUpdates, kmsg.UpdateFeaturesRequestFeatureUpdate{Feature: f.Name, MaxVersionLevel: f.MaxVersion, UpgradeType: 1})
			}
		}
		if len(req.FeatureUpdates) == 0 {
			return nil
		}
		resp, err := req.RequestWith(v.ctx, k)
		text, _ := json.Marshal(resp)
		return errors.Join(fmt.Errorf("levels %v, response %s", levels, text), err)
	})
}

// recordHistory returns a directory with the data of both nodes, and their facts.
func recordHistory(t *testing.T, h history) (dir string, want facts) {
	dir = filepath.Join(cmp.Or(os.Getenv("TEST_KAFKA_DIRS"), t.TempDir()), h.String())
	file := filepath.Join(dir, "facts.json")
	if text, err := os.ReadFile(file); err == nil {
		check(t, json.Unmarshal(text, &want))
		return dir, want
	}
	v := newVeteran(t, h)
	clusterID := v.runWithZooKeeper()
	v.upgradeWithZooKeeper()
	v.migrate(clusterID)
	if h.last != h.migrator {
		v.upgrade()
	}
	want = v.observe()
	v.shutDown()
	check(t, os.MkdirAll(dir, 0o755))
	copyTree(t, v.broker.DataDir(), filepath.Join(dir, "broker"))
	copyTree(t, v.controller.DataDir(), filepath.Join(dir, "controller"))
	text, err := json.MarshalIndent(want, "", "  ")
	check(t, err)
	check(t, os.WriteFile(file, text, 0o644))
	return dir, want
}

// withoutNamelessQuotas removes what Kafka 3.6.1 has made of the default quotas.
func withoutNamelessQuotas(all facts) facts {
	rest := maps.Clone(all)
	maps.DeleteFunc(rest, func(name, _ string) bool {
		return strings.HasPrefix(name, "quota/") && (strings.Contains(name, "=}") || strings.Contains(name, "=,"))
	})
	return rest
}

func TestMigratedFromZooKeeper(t *testing.T) {
	for _, h := range []history{{"2.8.2", "3.9.1", latest}, {"2.8.2", "3.6.1", "3.6.1"}} {
		t.Run(h.String(), func(t *testing.T) {
			dir, inKafka := recordHistory(t, h)
			v := newVeteran(t, h)
			copyTree(t, filepath.Join(dir, "broker"), v.broker.DataDir())
			copyTree(t, filepath.Join(dir, "controller"), v.controller.DataDir())
			meta, err := os.ReadFile(filepath.Join(v.broker.DataDir(), "meta.properties"))
			if !strings.Contains(string(meta), "version=0") {
				t.Fatalf("meta.properties of the migrated broker is %q, error %v", meta, err)
			}
			before := checksums(t, v.broker.Dir)
			report, want := v.runImport(), withoutNamelessQuotas(inKafka)
			t.Log(report)
			if nameless := h.migrator < "3.6.2"; nameless != (len(want) < len(inKafka)) || nameless != reports(report, "dropped", "its name is empty") {
				t.Errorf("the quotas without a name are %v", want.differences(inKafka))
			}
			v.expect(want, report)
			v.finishFirstWorkload()

			v.shutDown()
			v.offline(v.broker, "undo", "--accept")
			v.offline(v.controller, "undo", "--accept")
			if changed := before.differences(checksums(t, v.broker.Dir)); len(changed) > 0 {
				t.Errorf("undo did not restore %v", changed)
			}
			v.runKafka()
			v.expect(inKafka, "")

			v.shutDown()
			v.expect(want, v.runImport())
			want = v.observe()
			v.shutDown()
			report = v.both().export()
			v.broker.SetRelease(kafka.Latest)
			v.controller.SetRelease(kafka.Latest)
			v.runKafka()
			v.expect(want, report)
			v.finishFirstWorkload()
			if h.last != h.migrator {
				v.workload("kraft-").finish()
			}
		})
	}
}
