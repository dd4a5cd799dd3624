package sim

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/health"
	"github.com/chronik-stream/chronik/internal/client/mirrors"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/node/adminhttp"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/platform/problem"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/vnet"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// healthFaults has a fault for each kind of problem. Each starts with a cluster of node 1 alone, and returns a node
// that must detect the problem.
var healthFaults = map[problem.Kind]func(q *jobQueue) *testcluster.Node{
	problem.DiskSpace: func(q *jobQueue) *testcluster.Node {
		q.c.Node(1).Disk().SetUsage(100<<30, 2<<30)
		return q.c.Node(1)
	},
	problem.Logs: func(q *jobQueue) *testcluster.Node {
		n := q.c.Node(1)
		q.must(n.Stop())
		n.LoseLog(jobs, 0)
		n.Start()
		return n
	},
	problem.Records: func(q *jobQueue) *testcluster.Node {
		n := q.c.Node(1)
		q.must(n.Stop()) // empties the tail cache
		n.Start()
		q.awaitHealthy()
		n.Disk().Inject(vfstest.Rule{Ops: vfstest.OpRead, Path: jobs + "-0/*.log", Err: syscall.EIO})
		q.k.AddConsumeTopics(jobs)
		return n
	},
	problem.Reassignments: func(q *jobQueue) *testcluster.Node {
		n := q.c.Node(1)
		q.grow()
		q.awaitHealthy()
		n.Disk().Inject(vfstest.Rule{Ops: vfstest.OpRead, Path: jobs + "-0/*.log", Err: syscall.EIO})
		var move kadm.AlterPartitionAssignmentsReq
		move.Assign(jobs, 0, []int32{2})
		_, err := kadm.NewClient(q.k).AlterPartitionAssignments(q.ctx, move)
		q.must(err)
		return q.c.Node(2)
	},
	problem.Links: func(q *jobQueue) *testcluster.Node {
		q.grow()
		q.awaitHealthy()
		q.c.Net.Between(q.c.Node(2).Name, q.c.Node(3).Name, vnet.Cut)
		return q.c.Node(2)
	},
	problem.Quorum: func(q *jobQueue) *testcluster.Node {
		q.grow()
		return q.c.Node(1)
	},
	problem.Transactions: func(q *jobQueue) *testcluster.Node {
		k := q.c.Client(clientHost, kgo.TransactionalID("till"), kgo.TransactionTimeout(10*time.Second))
		defer k.Close()
		q.must(k.BeginTransaction())
		q.must(k.ProduceSync(q.ctx, &kgo.Record{Topic: jobs}).FirstErr())
		q.c.Node(1).Disk().Inject(vfstest.Rule{Ops: vfstest.OpWrite, Path: "__transaction_state-0/*.log", Err: syscall.EIO})
		time.Sleep(5*time.Minute + 10*time.Second)
		return q.c.Node(1)
	},
	problem.ObjectStore: func(q *jobQueue) *testcluster.Node {
		n := q.c.Node(1)
		q.must(n.Stop())
		n.Properties = map[string]string{"remote.storage.url": "file:///not-mounted"}
		n.Start()
		q.must(q.c.AwaitReady(q.ctx))
		admin := kadm.NewClient(q.c.Client(clientHost))
		defer admin.Close()
		_, err := admin.CreateTopic(q.ctx, 1, 1, map[string]*string{"remote.storage.enable": new("true")}, "history")
		q.must(err)
		return n
	},
	problem.Backup: func(q *jobQueue) *testcluster.Node { // a topic restore lacks its objects
		n := q.c.Node(1)
		q.must(n.Stop())
		q.must(n.Files().MkdirAll("/store"))
		n.Properties = map[string]string{"remote.storage.url": "file:///store"}
		n.Start()
		q.must(q.c.AwaitReady(q.ctx))
		wait.For(q.t, "a restore point", func() error {
			_, err := client.Call(q.ctx, q.k, &adminv1.Request{Operation: &adminv1.Request_CreateBackup{
				CreateBackup: &adminv1.CreateBackupRequest{TimeoutMs: 1500},
			}})
			return err
		})
		store := objectstore.NewDir(n.Files(), "/store")
		for info, err := range store.List(q.ctx, "") {
			if q.must(err); strings.HasSuffix(info.Key, ".data") {
				q.must(store.Delete(q.ctx, info.Key))
			}
		}
		_, err := client.Call(q.ctx, q.k, &adminv1.Request{Operation: &adminv1.Request_RestoreTopic{
			RestoreTopic: &adminv1.RestoreTopicRequest{Topic: jobs, NewName: "restored"},
		}})
		q.must(err)
		return n
	},
	problem.Registry: func(q *jobQueue) *testcluster.Node { // a version lacks its schema
		n := q.c.Node(1)
		q.must(n.Stop())
		n.Properties = map[string]string{"registry.listeners": testcluster.RegistryListener, "registry.topic.replication.factor": "1"}
		n.Start()
		q.must(q.c.AwaitReady(q.ctx))
		registryNodes{q.c, q.t}.want(n, registerFixed("a", "1"), `"id":1,`)
		q.must(n.Stop())
		const segment = "/data/" + metadata.SchemaRegistryTopic + "-0/00000000000000000000.log"
		log, err := vfs.ReadFile(n.Files(), segment)
		q.must(err)
		b := record.NewBuilder()
		for rest := log; len(rest) > 0; {
			var last record.Batch
			last, rest, err = record.Next(rest)
			q.must(err)
			b.BaseOffset, b.LeaderEpoch = last.LastOffset()+1, last.LeaderEpoch()
		}
		b.Add(time.Now().UnixMilli(), []byte("version/1/lost"), []byte(`{"id":9,"ts":1}`))
		batch, err := b.Build()
		q.must(err)
		f, err := n.Files().OpenReadWrite(segment)
		q.must(err)
		_, err = f.WriteAt(batch, int64(len(log)))
		q.must(errors.Join(err, f.Close()))
		n.Start()
		return n
	},
	problem.Kerberos: func(q *jobQueue) *testcluster.Node { // the keytab loses its keys
		const keytabOfA = "\x05\x02" + "\x00\x00\x00\x25" + "\x00\x01" + "\x00\x01R" + "\x00\x01a" + // one AES key of a@R
			"\x00\x00\x00\x01" + "\x00\x00\x00\x00" + "\x01" + "\x00\x11" + "\x00\x100123456789abcdef"
		n := q.c.Node(1)
		q.must(n.Stop())
		n.WriteFile("/etc/kafka.keytab", []byte(keytabOfA))
		n.WriteFile("/etc/krb5.conf", []byte("[libdefaults]\ndefault_realm = R\n"))
		n.Properties = map[string]string{
			"listeners":               "PLAINTEXT://" + n.Addr() + ",SASL_PLAINTEXT://" + n.Name + ":9093",
			"sasl.enabled.mechanisms": "GSSAPI", "kerberos.config.file": "/etc/krb5.conf",
			"gssapi.sasl.jaas.config": `com.sun.security.auth.module.Krb5LoginModule required keyTab="/etc/kafka.keytab" principal="a@R";`,
		}
		n.Start()
		q.awaitHealthy()
		n.WriteFile("/etc/kafka.keytab", nil)
		return n
	},
	problem.Mirror: func(q *jobQueue) *testcluster.Node { // the source deletes a mirrored topic
		n := q.c.Node(1)
		source := testcluster.New(q.t, testcluster.Options{Nodes: 1, Beside: q.c, Prefix: "source", Rand: rand.New(rand.NewPCG(2, 2))})
		defer source.Close()
		source.Start()
		q.must(source.AwaitReady(q.ctx))
		admin := kadm.NewClient(source.Client(clientHost))
		defer admin.Close()
		_, err := admin.CreateTopic(q.ctx, 1, 1, nil, "orders")
		q.must(err)
		n.WriteFile("/etc/chronik/mirrors/dr.properties", []byte("bootstrap.servers="+source.Node(1).Addr()))
		mirror := &clusterv1.Mirror{Name: "dr", Topics: []string{"orders"}}
		_, err = mirrors.Create(q.ctx, q.k, &adminv1.CreateMirrorRequest{Mirror: mirror, ProducersRestarted: true, TimeoutMs: 5000})
		q.must(err)
		awaitState := func(state clusterv1.MirrorState) {
			wait.For(q.t, state.String(), func() error {
				if t := n.Node().Image().TopicByName("orders"); t == nil || t.Mirror.GetState() != state {
					return errors.New("the topic is not in that state")
				}
				return nil
			})
		}
		awaitState(clusterv1.MirrorState_MIRROR_STATE_MIRRORING)
		_, err = admin.DeleteTopic(q.ctx, "orders")
		q.must(err)
		awaitState(clusterv1.MirrorState_MIRROR_STATE_STOPPED)
		q.must(mirrors.Change(q.ctx, q.k, "dr", clusterv1.ChangeMirror_ACTION_PAUSE)) // the source is about to close
		return n
	},
	problem.Queues: func(q *jobQueue) *testcluster.Node {
		q.setGroup("share.auto.offset.reset", "earliest")
		q.setGroup(deadLetterTopic, deadJobs)
		q.acknowledge(1, kgo.AckReject)
		return q.c.Node(1)
	},
}

func TestHealthzAgreesWithClusterStatus(t *testing.T) {
	testcluster.SkipShort(t)
	for _, kind := range problem.Kinds() {
		t.Run(string(kind), func(t *testing.T) {
			if healthFaults[kind] == nil {
				t.Fatal("healthFaults has no fault of this kind")
			}
			testcluster.Run(t, func(t *testing.T) { checkHealthFault(t, kind) })
		})
	}
}

func checkHealthFault(t *testing.T, kind problem.Kind) {
	properties := map[string]string{
		"share.coordinator.state.topic.num.partitions": "1", "offsets.topic.num.partitions": "1",
		"transaction.state.log.num.partitions": "1", "transaction.max.timeout.ms": "10000",
	}
	if kind == problem.Kerberos { // its fault adds a listener
		properties["kafka.port"], properties["bind.addr"], properties["advertised.addr"] = "", "", ""
		properties["listeners"] = "PLAINTEXT://node1:9092"
	}
	c := testcluster.New(t, testcluster.Options{
		Nodes: 3, InitialVoters: 1, Rand: rand.New(rand.NewPCG(1, 1)), Flush: time.Millisecond, RaftWrite: time.Millisecond,
		Properties: properties,
	})
	defer c.Close()
	c.Node(1).Start()
	ctx, cancel := withTimeout(time.Hour)
	defer cancel()
	q := &jobQueue{t, ctx, c, c.Client(clientHost, kgo.SeedBrokers(c.Node(1).Addr()))}
	defer q.k.Close()
	q.awaitHealthy()
	q.create(jobs, []int32{1})
	q.produce("job")
	if report, err := q.probe(c.Node(1), "healthz"); err != nil || !report.OK {
		t.Fatalf("/healthz before the fault: %+v, error %v", report, err)
	}

	n := healthFaults[kind](q)
	wait.For(t, "the same problem in /healthz and cluster status", func() error {
		report, err := q.probe(n, "healthz")
		i := slices.IndexFunc(report.Checks, func(c adminhttp.Result) bool { return c.Name == string(kind) && !c.OK })
		if i < 0 {
			return fmt.Errorf("/healthz: %+v, error %v", report, err)
		}
		status, err := q.status()
		if err != nil {
			return err
		}
		if want := report.Checks[i].Error; status.Healthy || strings.Count(strings.Join(status.Problems, "; "), want) != 1 {
			return fmt.Errorf("cluster status has the problems %q, want %q once", status.Problems, want)
		}
		return nil
	})
	for _, endpoint := range []string{"livez", "readyz"} {
		if report, err := q.probe(n, endpoint); err != nil || !report.OK {
			t.Errorf("/%s: %+v, error %v", endpoint, report, err)
		}
	}
}

func (q *jobQueue) grow() {
	q.c.Start()
	awaitAll(q.t, q.c, "the further nodes")
}

func (q *jobQueue) status() (*health.Status, error) {
	return health.CheckOver(q.ctx, q.c.Net.Host(clientHost), q.k, q.k.SeedBrokers(), time.Second)
}

func (q *jobQueue) awaitHealthy() {
	wait.For(q.t, "a healthy cluster", func() error {
		status, err := q.status()
		if err == nil && !status.Healthy {
			return fmt.Errorf("problems %q", status.Problems)
		}
		return err
	})
}

func (q *jobQueue) probe(n *testcluster.Node, endpoint string) (report adminhttp.Report, err error) {
	web := &http.Client{Transport: &http.Transport{DialContext: q.c.Net.Host(clientHost).DialContext, DisableKeepAlives: true}}
	resp, err := web.Get("http://" + n.Name + ":9644/" + endpoint + "?format=json")
	if err != nil {
		return report, err
	}
	defer resp.Body.Close()
	err = json.NewDecoder(resp.Body).Decode(&report)
	return report, err
}
