package objectstore

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/registry/state"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
)

// secured adds SASL and ACLs to a cluster, whose clients are then the administrator.
func secured(s setup) setup {
	s.Properties = map[string]string{
		"kafka.port": "", "bind.addr": "", "advertised.addr": "", "listeners": "SASL_PLAINTEXT://:9092", "sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-256",
		"plain.sasl.jaas.config": `org.apache.kafka.common.security.plain.PlainLoginModule required user_admin="secret";`,
		"authorizer.class.name":  config.StandardAuthorizer, "super.users": "User:admin", "allow.everyone.if.no.acl.found": "true",
		"registry.listeners": testcluster.RegistryListener,
	}
	s.ClientOptions = []kgo.Opt{kgo.SASL(plain.Auth{User: "admin", Pass: "secret"}.AsMechanism())}
	return s
}

const orderPartitions = 6

// lostCluster is what clients knew of a cluster when it lost its disks.
type lostCluster struct {
	store   *store
	image   *metadata.Image // the last one, which is newer than the point
	acked   []*kgo.Record   // of the topic orders, before the point
	history []string
}

func TestRestoreAfterTheLossOfAllDisks(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		lost := loseCluster(t)
		lost.checkRestore(t, setup{store: newStore("other"), from: lost.store})
		lost.checkRestore(t, setup{store: lost.store, from: lost.store, Options: testcluster.Options{
			Nodes: 5, FromZero: true, Racks: []string{"a", "a", "b", "b", "c"},
		}})
	})
}

func loseCluster(t *testing.T) *lostCluster {
	lost := &lostCluster{store: newStore("backups")}
	c := start(t, secured(setup{store: lost.store, Options: testcluster.Options{Nodes: 3, Flush: time.Millisecond}}))
	c.CreateTopic("orders", orderPartitions, 3, "retention.ms=86400000", "leader.replication.throttled.replicas=0:1")
	c.CreateTopic("ledger", 2, 3)
	c.CreateTopic("jobs", 1, 2)
	c.CreateTopic("scratch", 1, 1, "backup.exclude=true")
	c.Produce("scratch", 0, "a", "b")
	lost.history = c.createTiered("history", 3)
	c.set("min.insync.replicas", "2")
	c.set("log.cleaner.backoff.ms", "1234", 1)
	addUserAndQuota(c)
	addGroups(c)
	c.wantSchemaID("first", 1)
	c.wantSchemaID("second", 2)

	committed, open := c.begin("committed"), c.begin("open")
	for partition := range int32(2) {
		c.ProduceWith(committed, "ledger", partition, "committed")
		c.ProduceWith(open, "ledger", partition, "open")
	}
	testcluster.Must(t, committed.EndTransaction(c.Ctx, kgo.TryCommit))

	var (
		mu      sync.Mutex
		acked   []*kgo.Record
		writers sync.WaitGroup
	)
	loading, stop := context.WithCancel(c.Ctx)
	producer := c.NewClient()
	for partition := range int32(orderPartitions) {
		writers.Go(func() {
			for i := 0; loading.Err() == nil; i++ {
				r := &kgo.Record{Topic: "orders", Partition: partition, Value: []byte(strconv.Itoa(i))}
				if producer.ProduceSync(loading, r).FirstErr() == nil {
					mu.Lock()
					acked = append(acked, r)
					mu.Unlock()
				}
				time.Sleep(20 * time.Millisecond)
			}
		})
	}
	for range 2 { // the second point continues the first
		time.Sleep(300 * time.Millisecond)
		mu.Lock()
		lost.acked = slices.Clone(acked)
		mu.Unlock()
		c.backUp()
	}

	// The source continues after the point, with new leader epochs and producer ids.
	testcluster.Must(t, open.EndTransaction(c.Ctx, kgo.TryCommit))
	c.Node(3).Kill()
	c.StartAll()
	c.ProduceWith(c.NewClient(), "ledger", 0, "after the point")
	lost.image = c.Image()
	c.PowerLoss()
	stop()
	producer.Close()
	writers.Wait()
	if len(lost.acked) < 10*orderPartitions {
		t.Fatalf("only %d records were acknowledged", len(lost.acked))
	}
	return lost
}

func addUserAndQuota(c *cluster) {
	users, err := c.Admin.AlterUserSCRAMs(c.Ctx, nil, []kadm.UpsertSCRAM{{User: "alice", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "wonderland"}})
	c.Must(errors.Join(err, users.Error()))
	acls, err := c.Admin.CreateACLs(c.Ctx, kadm.NewACLs().Topics("ledger").ResourcePatternType(kadm.ACLPatternLiteral).
		Deny("User:alice").DenyHosts("*").Operations(kadm.OpAll))
	c.Must(err)
	c.Must(acls[0].Err)
	quotas, err := c.Admin.AlterClientQuotas(c.Ctx, []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "user", Name: new("alice")}}, Ops: []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 1 << 20}},
	}})
	c.Must(err)
	c.Must(quotas[0].Err)
}

// wantSchemaID registers a schema under a subject of the same name, unless it exists, and checks its id.
func (c *cluster) wantSchemaID(name string, want int) {
	c.T.Helper()
	if id, _ := c.registerSchema(name, "null"); id != want {
		c.T.Errorf("schema %s has id %d, want %d", name, id, want)
	}
}

func (c *cluster) registerSchema(name, metadata string) (id int, guid string) {
	c.T.Helper()
	schema := fmt.Sprintf(`{"type":"fixed","name":%q,"size":1}`, name)
	var registered struct {
		ID   int
		GUID string
	}
	wait.For(c.T, "the schema registry", func() error {
		req, err := http.NewRequestWithContext(c.Ctx, http.MethodPost, c.Nodes[0].RegistryURL()+"/subjects/"+name+"/versions",
			strings.NewReader(fmt.Sprintf(`{"schema":%q,"metadata":%s}`, schema, metadata)))
		c.Must(err)
		req.SetBasicAuth("admin", "secret")
		req.Header.Set("Content-Type", "application/json")
		resp, err := c.HTTPClient("client").Do(req)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		if resp.StatusCode != http.StatusOK {
			return errors.New(resp.Status)
		}
		return json.NewDecoder(resp.Body).Decode(&registered)
	})
	return registered.ID, registered.GUID
}

// addGroups leaves three groups with a member each. All have consumed the first of two jobs.
func addGroups(c *cluster) {
	c.Produce("jobs", 0, "first")
	for group, opts := range map[string][]kgo.Opt{"classic": nil, "modern": {kgo.ServerSideBalancer()}} {
		k := c.NewClient(append(opts, kgo.ConsumerGroup(group), kgo.ConsumeTopics("jobs"), kgo.DisableAutoCommit(), kgo.SessionTimeout(20*time.Minute))...)
		c.Must(k.CommitRecords(c.Ctx, k.PollFetches(c.Ctx).Records()...))
	}
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "queue",
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "share.auto.offset.reset", Value: new("earliest")}},
	}}
	resp, err := req.RequestWith(c.Ctx, c.Kafka)
	c.Must(err)
	c.Must(kerr.ErrorForCode(resp.Resources[0].ErrorCode))
	k := c.NewClient(kgo.ShareGroup("queue"), kgo.ConsumeTopics("jobs"))
	k.PollFetches(c.Ctx).EachRecord(func(r *kgo.Record) { r.Ack(kgo.AckAccept) })
	c.Must(k.FlushAcks(c.Ctx))
	c.Produce("jobs", 0, "second")
}

func (lost *lostCluster) checkRestore(t *testing.T, s setup) {
	c := newCluster(t, secured(s))
	c.Start()
	checkACLsApplyFirst(c)
	c.StartAll()
	c.awaitRestored()
	lost.checkMetadata(c)
	checkGroups(c)
	c.wantSchemaID("second", 2)
	// The source may have assigned 3, and another restore the first IDs of the next range.
	floor := state.FloorAfterRestore(c.Image().Fingerprint(), 1_000_000, func(floor int32) int32 { return floor })
	c.wantSchemaID("third", int(floor)+1)
	c.wantSchemaID("fourth", int(floor)+2)

	for partition := range int32(orderPartitions) {
		records := c.read("orders", partition)
		for _, want := range lost.acked {
			if want.Partition == partition && (want.Offset >= int64(len(records)) || records[want.Offset].Offset != want.Offset ||
				string(records[want.Offset].Value) != string(want.Value)) {
				t.Fatalf("orders-%d has %d records, and lacks %q at offset %d", partition, len(records), want.Value, want.Offset)
			}
		}
	}
	c.wantKeys("history", 0, lost.history...)
	if start, end := c.offsets("scratch", 0); start != 2 || end != 2 {
		t.Errorf("the excluded topic has offsets %d to %d", start, end)
	}
	// The open transaction would time out after 15 minutes, which is longer than any wait here.
	c.wantKeys("ledger", 1, "committed")
	again := c.begin("open")
	c.ProduceWith(again, "ledger", 0, "restored")
	testcluster.Must(t, again.EndTransaction(c.Ctx, kgo.TryCommit))
	c.wantKeys("ledger", 0, "committed", "restored")
	if id, _, err := c.Kafka.ProducerID(c.Ctx); err != nil || id < lost.image.NextProducerID()+1<<30 {
		t.Errorf("new producer id %d (%v); the source had reached %d", id, err, lost.image.NextProducerID())
	}
	testcluster.Must(t, c.Stop())
}

// checkACLsApplyFirst sends requests from the moment that the nodes start. Without its ACL, the topic is open to all users.
func checkACLsApplyFirst(c *cluster) {
	alice := c.Client("alice", kgo.SASL(scram.Auth{User: "alice", Pass: "wonderland"}.AsSha256Mechanism()))
	defer alice.Close()
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{{Topic: new("ledger")}}
	wait.For(c.T, "the first response", func() error {
		resp, err := req.RequestWith(c.Ctx, alice)
		if errors.Is(err, kerr.SaslAuthenticationFailed) || err == nil && resp.Topics[0].ErrorCode != kerr.TopicAuthorizationFailed.Code {
			c.T.Fatalf("the first response is %+v, %v", resp, err)
		}
		return err
	})
}

func (lost *lostCluster) checkMetadata(c *cluster) {
	t, img, old := c.T, c.Image(), lost.image
	if img.ClusterID() == old.ClusterID() || c.restoredFrom().GetClusterId() != old.ClusterID() {
		t.Errorf("cluster %s has the origin %v, and the source was %s", img.ClusterID(), img.RestoreOrigin(), old.ClusterID())
	}
	if !slices.Equal(img.Features(), old.Features()) || img.TopicCount() != old.TopicCount() {
		t.Errorf("features %v and %d topics, want %v and %d", img.Features(), img.TopicCount(), old.Features(), old.TopicCount())
	}
	if got, want := img.Config(metadata.ResourceBroker, ""), old.Config(metadata.ResourceBroker, ""); !maps.Equal(got, want) {
		t.Errorf("cluster settings %v, want %v", got, want)
	}
	if got := img.Config(metadata.ResourceBroker, "1"); got != nil || img.Config(metadata.ResourceGroup, "queue") == nil {
		t.Errorf("node 1 has the settings %v, and the group %v", got, img.Config(metadata.ResourceGroup, "queue"))
	}
	if quotas := img.ClientQuotas(); len(quotas) != 1 || quotas[0].Values["producer_byte_rate"] != 1<<20 {
		t.Errorf("quotas %v", quotas)
	}
	var lowered, reported []string
	leaders := map[int32]bool{}
	for was := range old.Topics() {
		now, settings := img.TopicByName(was.Name), maps.Clone(was.Configs)
		delete(settings, "leader.replication.throttled.replicas")
		if now.ID != was.ID || len(now.Partitions) != len(was.Partitions) || !maps.Equal(now.Configs, settings) {
			t.Fatalf("topic %+v, want %+v", now, was)
		}
		factor := len(was.Partitions[0].Replicas)
		if factor > len(c.Nodes) {
			factor, lowered = len(c.Nodes), append(lowered, was.Name)
		}
		for i, p := range now.Partitions {
			racks := map[string]bool{}
			for _, id := range p.Replicas {
				racks[img.Broker(id).Rack] = true
			}
			leaders[p.Leader] = true
			if len(p.Replicas) != factor || len(racks) != factor || p.LeaderEpoch < was.Partitions[i].LeaderEpoch+1000 {
				t.Errorf("topic %s has %+v in %d racks; the source had %+v", now.Name, *p, len(racks), *was.Partitions[i])
			}
		}
	}
	for _, l := range c.restoredFrom().GetLowered() {
		reported = append(reported, l.GetTopic())
	}
	if !slices.Equal(reported, lowered) || len(leaders) != len(c.Nodes) {
		t.Errorf("reported lowered factors of %v, want %v; %d nodes lead", reported, lowered, len(leaders))
	}
}

func checkGroups(c *cluster) {
	var listed kadm.ListedGroups
	wait.For(c.T, "the groups", func() (err error) {
		if listed, err = c.Admin.ListGroups(c.Ctx); err == nil && len(listed) != 3 {
			err = fmt.Errorf("only %v", listed.Groups())
		}
		return err
	})
	for _, g := range listed {
		if g.State != "Empty" {
			c.T.Errorf("group %s is %s", g.Group, g.State)
		}
	}
	for _, opts := range [][]kgo.Opt{
		{kgo.ConsumerGroup("classic")}, {kgo.ConsumerGroup("modern"), kgo.ServerSideBalancer()}, {kgo.ShareGroup("queue")},
	} {
		k := c.NewClient(append(opts, kgo.ConsumeTopics("jobs"))...)
		if records := k.PollFetches(c.Ctx).Records(); len(records) != 1 || string(records[0].Value) != "second" {
			c.T.Errorf("a group continues with %d records instead of the second job", len(records))
		}
		k.Close()
	}
}

// Members and transactions that start after a restore must survive the next load of their coordinator.
func TestOnlyTheSourcesMembersAndTransactionsEnd(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		backups := newStore("backups")
		var c *cluster
		var producer *kgo.Client
		for _, s := range []setup{{store: backups}, {from: backups}} {
			if c = start(t, s); s.store != nil {
				c.CreateTopic("t", 1, 1)
				c.Produce("t", 0, "plain")
			}
			c.awaitRestored()
			member := c.NewClient(kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"), kgo.DisableAutoCommit(), kgo.HeartbeatInterval(5*time.Minute),
				kgo.SessionTimeout(20*time.Minute))
			testcluster.Must(t, member.PollFetches(c.Ctx).Err())
			producer = c.begin("id")
			if c.ProduceWith(producer, "t", 0, c.Image().ClusterID()); s.store != nil {
				c.backUp()
				c.Kill()
			}
		}
		c.Kill()
		c.StartAll()
		testcluster.Must(t, producer.EndTransaction(c.Ctx, kgo.TryCommit))
		c.wantKeys("t", 0, "plain", c.Image().ClusterID())
		groups, err := c.Admin.DescribeGroups(c.Ctx, "g")
		if err != nil || len(groups["g"].Members) != 1 {
			t.Errorf("the group is %+v, %v", groups["g"], err)
		}
	})
}

// A commit is decided, but one of its markers cannot commit in the source.
func TestAPreparedTransactionIsFinished(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		backups := newStore("backups")
		c := start(t, setup{store: backups, Options: testcluster.Options{Nodes: 3}})
		c.CreateTopic("strict", 1, 3, "min.insync.replicas=3")
		c.CreateTopic("lenient", 1, 3)
		producer := c.begin("id")
		c.ProduceWith(producer, "strict", 0, "a")
		c.ProduceWith(producer, "lenient", 0, "b")
		c.Node(c.Image().TopicByName("strict").Partitions[0].Replicas[1]).Kill()
		c.AwaitImage("a smaller ISR", func(img *metadata.Image) bool { return len(img.TopicByName("strict").Partitions[0].ISR) == 2 })
		testcluster.Must(t, producer.EndTransaction(c.Ctx, kgo.TryCommit))
		c.backUp()
		var described kadm.DescribedTransactions
		wait.For(t, "a running coordinator", func() (err error) {
			described, err = c.Admin.DescribeTransactions(c.Ctx, "id")
			return err
		})
		if described["id"].State != "PrepareCommit" {
			t.Fatalf("the transaction is %+v", described["id"])
		}
		c.Kill()

		c = start(t, setup{from: backups})
		c.wantKeys("strict", 0, "a")
		c.wantKeys("lenient", 0, "b")
	})
}
