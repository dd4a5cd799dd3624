package sim

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
)

// The topic appears after the registry's first use, on another node than its leader, and then grows.
func TestTheRegistryAvoidsTheIDsOfAnExternalOne(t *testing.T) {
	withRegistryNodes(t, 3, func(r registryNodes) {
		ctx, n, k := r.t.Context(), r.Nodes[0], r.Client(clientHost)
		defer k.Close()
		r.want(n, registerFixed("own", "1"), `"id":1,`)
		r.recover()
		_, holder := r.roles()
		q := &jobQueue{r.t, ctx, r.Cluster, k}
		q.create("_schemas", []int32{holder.ID}, "cleanup.policy=compact")
		external := func(subject string, id int, text string) {
			key := fmt.Sprintf(`{"keytype":"SCHEMA","subject":%q,"version":1,"magic":1}`, subject)
			value := fmt.Sprintf(`{"subject":%q,"version":1,"id":%d,"schema":%s,"deleted":false}`, subject, id, strconv.Quote(text))
			if err := k.ProduceSync(ctx, &kgo.Record{Topic: "_schemas", Key: []byte(key), Value: []byte(value)}).FirstErr(); err != nil {
				r.t.Fatal(err)
			}
		}
		awaitWarning := func(want string) {
			r.t.Helper()
			wait.For(r.t, "the status", func() error {
				status, err := q.status()
				if err != nil {
					return err
				}
				if got := strings.Join(status.Warnings, "\n"); !strings.Contains(got, want) || (want != "") != strings.Contains(got, "_schemas") {
					return fmt.Errorf("the warnings are %q, want %q", got, want)
				}
				return nil
			})
		}

		external("a", 2, `"int"`)
		r.want(n, registerFixed("a", "2"), "schema copy --from-topic _schemas")
		r.want(n, registerFixed("b", "2"), `"id":100001,`)
		awaitWarning("lacks ID 2 of topic _schemas")

		r.want(n, `PUT /mode/a {"mode":"IMPORT"}`, "200 ")
		r.want(n, `POST /subjects/a/versions {"id":2,"schema":"{\"type\":\"int\"}"}`, "200 ")
		awaitWarning("")

		external(":.eu:twin", 2, `"float"`)
		r.want(n, "GET /schemas/ids/2?subject=twin", "40403")
		r.want(n, "GET /schemas/ids/2?subject=renamed", "200 ")
		awaitWarning("named context in topic _schemas have different schemas for ID 2;")

		external("c", 195_000, `"long"`)
		r.want(n, registerFixed("d", "3"), `"id":300001,`)
		external("own", 1, `"string"`)
		awaitWarning("different schemas for ID 1,")

		holder.Kill()
		leader, _ := r.roles()
		r.want(leader, registerFixed("e", "4"), `"id":300002,`)
		r.recover()
		if _, err := kadm.NewClient(k).DeleteTopic(ctx, "_schemas"); err != nil {
			r.t.Fatal(err)
		}
		awaitWarning("")
	})
}

// A new leader's high watermark can be below committed records until enough replicas have fetched from it.
func TestTheRegistryAvoidsTheIDsAboveTheHighWatermark(t *testing.T) {
	withRegistryNodes(t, 3, func(r registryNodes) {
		ctx, k := r.t.Context(), r.Client(clientHost, kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
		defer k.Close()
		r.want(r.Nodes[0], registerFixed("own", "1"), `"id":1,`)
		r.recover()
		leader, follower := r.roles()
		q := &jobQueue{r.t, ctx, r.Cluster, k}
		q.create("_schemas", []int32{leader.ID, follower.ID}, "min.insync.replicas=2")
		follower.Kill()
		above := kgo.KeyStringRecord(`{"keytype":"SCHEMA","subject":"a","version":1}`, `{"id":100001,"schema":"\"int\""}`)
		above.Topic = "_schemas"
		if err := k.ProduceSync(ctx, above).FirstErr(); err != nil {
			r.t.Fatal(err)
		}
		r.want(leader, registerFixed("b", "2"), `"id":200001,`)
		r.want(leader, registerFixed("a", "2"), "schema copy --from-topic _schemas")
	})
}

// No copy can read a record that retention has removed, so its subject must not wait for one. Its ID stays taken.
func TestASubjectDoesNotWaitForRemovedSchemas(t *testing.T) {
	withRegistryNodes(t, 3, func(r registryNodes) {
		ctx, n, k := r.t.Context(), r.Nodes[0], r.Client(clientHost)
		defer k.Close()
		r.want(n, registerFixed("own", "2"), `"id":1,`) // from then on, the registry keeps its leader
		r.recover()
		q := &jobQueue{r.t, ctx, r.Cluster, k}
		q.create("_schemas", []int32{n.ID})
		lost := kgo.KeyStringRecord(`{"keytype":"SCHEMA","subject":"a","version":1}`, `{"id":150000,"schema":"\"int\""}`)
		lost.Topic = "_schemas"
		if err := k.ProduceSync(ctx, lost).FirstErr(); err != nil {
			r.t.Fatal(err)
		}
		r.want(n, registerFixed("a", "1"), "schema copy --from-topic _schemas")

		var before kadm.Offsets
		before.AddOffset("_schemas", 0, 1, -1)
		if _, err := kadm.NewClient(k).DeleteRecords(ctx, before); err != nil {
			r.t.Fatal(err)
		}
		wait.For(r.t, "the warning", func() error {
			status, err := q.status()
			if err == nil && !strings.Contains(strings.Join(status.Warnings, "\n"), "_schemas does not start at offset 0") {
				err = fmt.Errorf("the warnings are %q", status.Warnings)
			}
			return err
		})
		r.want(n, registerFixed("a", "1"), `"id":200001,`)
	})
}

// watchJobs restarts a node with a registry whose external topic is jobs.
func (q *coldTopic) watchJobs(n *testcluster.Node) registryNodes {
	n.Stop()
	n.Properties = map[string]string{"registry.listeners": testcluster.RegistryListener, "registry.external.topic": jobs}
	n.Start()
	awaitAll(q.t, q.c, "the restart")
	return registryNodes{q.c, q.t}
}

// writeExternalSchema writes the ID 100001, and enough further records to close its segment.
func (q *coldTopic) writeExternalSchema() {
	first := kgo.KeyStringRecord(`{"keytype":"SCHEMA","subject":"a","version":1}`, `{"id":100001,"schema":"\"int\""}`)
	first.Topic = jobs
	q.must(q.k.ProduceSync(q.ctx, first).FirstErr())
	for range 4 {
		q.write(`{"keytype":"NOOP"}`, time.Now())
	}
}

func TestTheRegistryAvoidsTheIDsInTieredStorage(t *testing.T) {
	withTieredCluster(t, 1, func(q *coldTopic) {
		q.create(jobs, []int32{1}, "remote.storage.enable=true", "segment.bytes=1048576", "local.retention.bytes=1")
		q.writeExternalSchema()
		q.await("4", func() (any, error) { return q.list(-4).Offset, nil })
		n := q.c.Node(1)
		r := q.watchJobs(n)
		r.want(n, registerFixed("b", "1"), `"id":200001,`)
		r.want(n, registerFixed("a", "2"), "schema copy --from-topic")
	})
}

func TestTheRegistryAssignsNoIDWhileItsExternalTopicIsCorrupt(t *testing.T) {
	withTieredCluster(t, 1, func(q *coldTopic) {
		q.create(jobs, []int32{1}, "segment.bytes=1048576")
		q.writeExternalSchema()
		q.flip(testcluster.DataDir+"/jobs-0/00000000000000000000.log", 80, 1)
		n := q.c.Node(1)
		q.watchJobs(n).want(n, registerFixed("b", "1"), "cannot read the schema IDs")
		wait.For(q.t, "the advice", func() error {
			status, err := q.status()
			if err == nil && !strings.Contains(fmt.Sprint(status.Problems), "Save a running registry") {
				err = fmt.Errorf("the problems are %q", status.Problems)
			}
			return err
		})
	})
}

// The registry has no topic yet, so only the memory of the nodes has the IDs.
func TestTheIDsOfADeletedExternalTopicStayReserved(t *testing.T) {
	withRegistryNodes(t, 3, func(r registryNodes) {
		ctx, n, k := r.t.Context(), r.Nodes[0], r.Client(clientHost)
		defer k.Close()
		q := &jobQueue{r.t, ctx, r.Cluster, k}
		q.create("_schemas", []int32{n.ID})
		record := kgo.KeyStringRecord(`{"keytype":"SCHEMA","subject":"a","version":1}`, `{"id":1,"schema":"\"int\""}`)
		record.Topic = "_schemas"
		if err := k.ProduceSync(ctx, record).FirstErr(); err != nil {
			r.t.Fatal(err)
		}
		for _, n := range r.Nodes {
			r.want(n, registerFixed("a", "1"), "schema copy --from-topic _schemas")
		}
		if _, err := kadm.NewClient(k).DeleteTopic(ctx, "_schemas"); err != nil {
			r.t.Fatal(err)
		}
		time.Sleep(10 * time.Second) // for the reservation, on the fake clock
		for _, n := range r.Nodes {
			n.Kill()
		}
		r.Start()
		awaitAll(r.t, r.Cluster, "the restart")
		r.want(n, registerFixed("b", "1"), `"id":100001,`)
	})
}

func TestTheIDsOfADeletedExternalTopicStayReservedBelowTheMinISR(t *testing.T) {
	withRegistryNodes(t, 3, func(r registryNodes) {
		ctx, n, k := r.t.Context(), r.Nodes[0], r.Client(clientHost)
		defer k.Close()
		q, admin := &jobQueue{r.t, ctx, r.Cluster, k}, kadm.NewClient(k)
		r.want(n, registerFixed("own", "own"), `"id":1,`)
		q.create("_schemas", []int32{n.ID})
		record := kgo.KeyStringRecord(`{"keytype":"SCHEMA","subject":"a","version":1}`, `{"id":2,"schema":"\"int\""}`)
		record.Topic = "_schemas"
		if err := k.ProduceSync(ctx, record).FirstErr(); err != nil {
			r.t.Fatal(err)
		}
		minISR := []kadm.AlterConfig{{Name: "min.insync.replicas", Value: new("3")}}
		if _, err := admin.AlterTopicConfigs(ctx, minISR, "__schema_registry"); err != nil {
			r.t.Fatal(err)
		}
		r.Nodes[2].Kill()
		time.Sleep(time.Minute) // for the ISR to shrink, on the fake clock
		r.want(n, registerFixed("a", "1"), "schema copy --from-topic _schemas")
		if _, err := admin.DeleteTopic(ctx, "_schemas"); err != nil {
			r.t.Fatal(err)
		}
		time.Sleep(15 * time.Second)
		r.Nodes[0].Kill()
		r.Nodes[1].Kill()
		r.Start()
		awaitAll(r.t, r.Cluster, "the restart")
		r.want(n, registerFixed("b", "1"), `"id":1000001,`)
	})
}
