package sim

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/registry/loss"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/vnet"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
)

// registryNodes are three nodes, of which the first ones serve the schema registry.
type registryNodes struct {
	*testcluster.Cluster
	t *testing.T
}

func withRegistryNodes(t *testing.T, serving int, test func(registryNodes)) {
	testcluster.RunLong(t, func(t *testing.T) {
		c := testcluster.New(t, testcluster.Options{
			Nodes: 3, Rand: rand.New(rand.NewPCG(1, 58)), Flush: time.Millisecond,
			Properties: map[string]string{"log.cleaner.backoff.ms": "200"},
		})
		defer c.Close()
		for _, n := range c.Nodes[:serving] {
			n.Properties = map[string]string{"registry.listeners": testcluster.RegistryListener}
		}
		c.Start()
		awaitAll(t, c, "the start")
		test(registryNodes{c, t})
	})
}

// send takes a request as "METHOD /path body", and returns the response as "status body".
func (r registryNodes) send(n *testcluster.Node, request string) string {
	ctx, cancel := context.WithTimeout(r.t.Context(), time.Minute)
	defer cancel()
	method, rest, _ := strings.Cut(request, " ")
	path, body, _ := strings.Cut(rest, " ")
	req, err := http.NewRequestWithContext(ctx, method, n.RegistryURL()+path, strings.NewReader(body))
	if err != nil {
		return err.Error()
	}
	resp, err := r.HTTPClient("client").Do(req)
	if err != nil {
		return err.Error()
	}
	defer resp.Body.Close()
	text, _ := io.ReadAll(resp.Body)
	return fmt.Sprintf("%d %s", resp.StatusCode, text)
}

func (r registryNodes) want(n *testcluster.Node, request, part string) {
	r.t.Helper()
	if got := r.send(n, request); !strings.Contains(got, part) {
		r.t.Fatalf("%.100s at %s: got %.300s, want %s", request, n.Name, got, part)
	}
}

// roles returns the leader of the registry and another node, as a running node knows them.
func (r registryNodes) roles() (leader, other *testcluster.Node) {
	running := r.Nodes[slices.IndexFunc(r.Nodes, (*testcluster.Node).Ready)]
	id := running.Node().Image().TopicByName(metadata.SchemaRegistryTopic).Partitions[0].Leader
	return r.Node(id), r.Node(id%3 + 1)
}

func (r registryNodes) recover() {
	r.Heal()
	r.Start()
	awaitAll(r.t, r.Cluster, "the fault")
	wait.For(r.t, "a full ISR", func() error {
		for _, n := range r.Nodes {
			if t := n.Node().Image().TopicByName(metadata.SchemaRegistryTopic); t == nil || len(t.Partitions[0].ISR) < 3 {
				return fmt.Errorf("%s sees %+v", n.Name, t)
			}
		}
		return nil
	})
}

// deleteTopic deletes the registry's topic, which requires that no node has a listener.
func (r registryNodes) deleteTopic() {
	restart := func(properties map[string]string) {
		for _, n := range r.Nodes {
			n.Kill()
			n.Properties = properties
		}
		r.Start()
		awaitAll(r.t, r.Cluster, "the restart")
	}
	restart(nil)
	k := r.Client("client")
	defer k.Close()
	if _, err := kadm.NewClient(k).DeleteTopic(r.t.Context(), metadata.SchemaRegistryTopic); err != nil {
		r.t.Fatal(err)
	}
	restart(map[string]string{"registry.listeners": testcluster.RegistryListener})
}

// cutOff separates a node from the others, but not from its clients.
func (r registryNodes) cutOff(n *testcluster.Node) {
	for _, other := range r.Nodes {
		if other != n {
			r.Net.Between(n.Name, other.Name, vnet.Cut)
		}
	}
}

func registerFixed(subject, doc string) string {
	return `POST /subjects/` + subject + `/versions {"schema":"{\"type\":\"fixed\",\"name\":\"F\",\"size\":1,\"doc\":\"` + doc + `\"}"}`
}

func TestRegistryRequestsWaitOutAFailover(t *testing.T) {
	withRegistryNodes(t, 3, func(r registryNodes) {
		r.want(r.Nodes[0], registerFixed("a", "first"), `"id":1,`)
		for i, fail := range []func(*testcluster.Node){(*testcluster.Node).PowerLoss, r.cutOff} {
			r.recover()
			leader, other := r.roles()
			fail(leader)
			var requests sync.WaitGroup
			for request, want := range map[string]string{
				"GET /schemas/ids/1":                                 "200 ",
				registerFixed("b", fmt.Sprint(i)):                    fmt.Sprintf(`"id":%d,`, i+2),
				fmt.Sprintf("DELETE /subjects/a/versions/%d", 1+9*i): []string{"200 1", "40402"}[i],
			} {
				requests.Go(func() {
					if got := r.send(other, request); !strings.Contains(got, want) {
						r.t.Errorf("%s: got %s, want %s", request, got, want)
					}
				})
			}
			requests.Wait()
		}
		r.recover()
		for i, writer := range r.Nodes {
			r.want(writer, registerFixed("c", writer.Name), "200 ")
			for _, reader := range r.Nodes {
				r.want(reader, "GET /subjects/c/versions/latest", fmt.Sprintf(`"version":%d,`, i+1))
			}
		}
	})
}

func TestAnIsolatedRegistryIsUnavailable(t *testing.T) {
	withRegistryNodes(t, 3, func(r registryNodes) {
		unaware := r.Nodes[2] // of the topic
		r.cutOff(unaware)
		time.Sleep(5 * time.Second)
		wait.For(r.t, "the first registration", func() error {
			if got := r.send(r.Nodes[0], registerFixed("a", "1")); !strings.HasPrefix(got, "200 ") {
				return errors.New(got)
			}
			return nil
		})
		r.want(unaware, "GET /schemas/ids/1", `503 {"error_code":50301`)
		r.want(unaware, "GET /associations", `404 {"error_code":404`)

		r.recover()
		deposed, other := r.roles()
		r.cutOff(deposed)
		r.want(other, registerFixed("a", "2"), `"id":2,`)
		for _, request := range []string{"GET /schemas/ids/2", "DELETE /subjects/a/versions/2", registerFixed("a", "3")} {
			r.want(deposed, request, "503 ")
		}

		r.Kill()
		r.Heal()
		other.Start() // without a quorum, it cannot load
		time.Sleep(time.Second)
		r.want(other, "GET /schemas/ids/2", "503 ")
	})
}

func TestSchemaIDsSurviveCompactionAndFailover(t *testing.T) {
	withRegistryNodes(t, 3, func(r registryNodes) {
		n := r.Nodes[0]
		for _, doc := range []string{"1", "2"} { // enough for the cleaner to take the active segment
			r.want(n, registerFixed("a", doc+strings.Repeat("x", 600_000)), `"id":`+doc)
		}
		r.want(n, "DELETE /subjects/a", "[1,2]")
		r.want(n, "DELETE /subjects/a?permanent=true", "[1,2]")
		k := r.Client("client")
		defer k.Close()
		adm := kadm.NewClient(k)
		short := "100"
		if _, err := adm.AlterTopicConfigs(r.t.Context(), []kadm.AlterConfig{{Name: "segment.ms", Value: &short}}, metadata.SchemaRegistryTopic); err != nil {
			r.t.Fatal(err)
		}
		wait.For(r.t, "the compaction of all replicas", func() (err error) {
			r.want(n, `PUT /config {"compatibility":"FULL"}`, "200 ") // rolls the segment
			time.Sleep(time.Second)
			dirs, err := adm.DescribeAllLogDirs(r.t.Context(), nil)
			dirs.Each(func(d kadm.DescribedLogDir) {
				if d.Size() > 100_000 {
					err = fmt.Errorf("node %d has %d bytes", d.Broker, d.Size())
				}
			})
			return err
		})
		leader, other := r.roles()
		leader.PowerLoss()
		r.want(other, registerFixed("a", "3"), `"version":1,"id":3,`)
		r.want(other, "GET /schemas/ids/2", "40403")
	})
}

func TestAnUncleanElectionReusesNoSchemaID(t *testing.T) {
	withRegistryNodes(t, 3, func(r registryNodes) {
		r.want(r.Nodes[0], registerFixed("a", "1"), `"id":1,`)
		r.recover()
		leader, behind := r.roles()
		third := r.Node(behind.ID%3 + 1)
		behind.Kill()
		r.want(leader, registerFixed("b", "2"), `"id":2,`)
		leader.Kill()
		third.Kill()
		third.LoseLog(metadata.SchemaRegistryTopic, 0)
		behind.Start()
		third.Start()

		k := r.Client("client", kgo.SeedBrokers(behind.Addr()))
		defer k.Close()
		wait.For(r.t, "the unclean election", func() error {
			_, err := kadm.NewClient(k).ElectLeaders(r.t.Context(), kadm.ElectLiveReplica, kadm.TopicsSet{metadata.SchemaRegistryTopic: {0: {}}})
			if got := r.send(behind, "GET /schemas/ids/2"); !strings.Contains(got, "40403") {
				return fmt.Errorf("the lost schema is %s: %v", got, err)
			}
			return nil
		})
		r.want(behind, "GET /chronik/id-floor", `"idFloor":1000000}`)
		r.want(behind, registerFixed("c", "3"), `"id":1000001,`)
	})
}

// loseQuorum recovers the cluster from its first node, which has missed a request.
func (r registryNodes) loseQuorum(request string) {
	survivor, lost := r.Nodes[0], r.Nodes[1:]
	r.cutOff(survivor)
	wait.For(r.t, "a registration without the survivor", func() error {
		if got := r.send(lost[0], request); !strings.HasPrefix(got, "200 ") {
			return errors.New(got)
		}
		return nil
	})
	for _, n := range lost {
		n.Kill()
		n.LoseDisk()
	}
	if err := survivor.Stop(); err != nil {
		r.t.Fatal(err)
	}
	survivor.RecoverCluster()
	r.Heal()
	r.Start()
	awaitAll(r.t, r.Cluster, "the recovery")
}

func TestAQuorumRecoveryReusesNoSchemaID(t *testing.T) {
	for name, hasTopic := range map[string]bool{"the survivor lacks a schema": true, "the survivor lacks the topic": false} {
		t.Run(name, func(t *testing.T) {
			withRegistryNodes(t, 3, func(r registryNodes) {
				survivor := r.Nodes[0]
				if hasTopic {
					r.want(survivor, registerFixed("a", "1"), `"id":1,`)
					r.recover()
				}
				r.loseQuorum(registerFixed("b", "2"))
				r.registerInMillion(survivor, registerFixed("c", "3"), 1)
			})
		})
	}
}

func TestRepeatedQuorumRecoveriesReuseNoSchemaID(t *testing.T) {
	withRegistryNodes(t, 3, func(r registryNodes) {
		r.loseQuorum(registerFixed("a", "1"))
		if err := r.Nodes[0].Stop(); err != nil {
			r.t.Fatal(err)
		}
		r.Nodes[0].RecoverCluster() // the other nodes may have assigned 1000001
		for _, n := range r.Nodes[1:] {
			n.Kill()
			n.LoseDisk()
		}
		r.Start()
		awaitAll(r.t, r.Cluster, "the second recovery")
		r.registerInMillion(r.Nodes[0], registerFixed("a", "2"), 2)
		r.deleteTopic()
		r.registerInMillion(r.Nodes[0], registerFixed("a", "3"), 3)
	})
}

func TestQuorumRecoveriesFromTwoSurvivorsAssignDifferentIDs(t *testing.T) {
	withRegistryNodes(t, 3, func(r registryNodes) {
		recoverFrom := func(survivor *testcluster.Node, doc string) (id int) {
			survivor.RecoverCluster()
			r.Start()
			awaitAll(r.t, r.Cluster, "the recovery")
			defer r.Kill()
			return r.registerInMillion(survivor, registerFixed("a", doc), 1)
		}
		r.want(r.Nodes[0], registerFixed("a", "0"), `"id":1,`)
		r.recover()
		r.Kill()
		regainDisk := r.Nodes[1].LoseDisk()
		r.Nodes[2].LoseDisk()
		first := recoverFrom(r.Nodes[0], "1")

		regainDisk()
		r.Nodes[0].LoseDisk()
		r.Nodes[2].LoseDisk()
		if second := recoverFrom(r.Nodes[1], "2"); second == first {
			r.t.Errorf("two schemas have the ID %d", first)
		}
	})
}

// registerInMillion returns the ID of a new schema, which must be in some million.
func (r registryNodes) registerInMillion(n *testcluster.Node, request string, million int) int {
	r.t.Helper()
	got := r.send(n, request)
	var version struct{ ID int }
	if err := json.Unmarshal([]byte(strings.TrimPrefix(got, "200 ")), &version); err != nil || version.ID/1_000_000 != million {
		r.t.Fatalf("got %s, want an ID in million %d", got, million)
	}
	return version.ID
}

func TestTheRegistryIsFlushedDespiteWriteCaching(t *testing.T) {
	withRegistryNodes(t, 3, func(r registryNodes) {
		r.want(r.Nodes[0], registerFixed("a", "1"), `"id":1,`)
		k := r.Client("client")
		defer k.Close()
		caching := []kadm.AlterConfig{{Name: "write.caching", Value: new("true")}}
		altered, err := kadm.NewClient(k).AlterTopicConfigs(r.t.Context(), caching, metadata.SchemaRegistryTopic)
		if err != nil || altered[0].Err != nil {
			r.t.Fatal(err, altered)
		}
		r.recover()
		for id := 2; id < 6; id++ { // a power loss keeps a random part of the unflushed data
			r.want(r.Nodes[0], registerFixed("a", strconv.Itoa(id)), fmt.Sprintf(`"id":%d,`, id))
			r.PowerLoss()
			r.recover()
			r.want(r.Nodes[0], fmt.Sprint("GET /schemas/ids/", id), "200 ")
		}
	})
}

func TestAnAcceptedLossSkipsSchemaIDsOnce(t *testing.T) {
	withRegistryNodes(t, 3, func(r registryNodes) {
		r.want(r.Nodes[0], registerFixed("a", "1"), `"id":1,`)
		r.recover()
		leader, repaired := r.roles()
		repaired.Kill()
		if err := loss.Mark(repaired.Files(), "/data"); err != nil {
			r.t.Fatal(err)
		}
		r.recover()
		if loss.Marked(repaired.Files(), "/data") {
			r.t.Error("the node keeps the marker, and would skip IDs after each start")
		}
		r.want(leader, registerFixed("b", "2"), `"id":1000001,`)
		leader.Kill()
		r.want(repaired, registerFixed("c", "3"), `"id":1000002,`)
	})
}

func TestABackupFromBeforeTheFirstSchemaReusesNoID(t *testing.T) {
	withRegistryNodes(t, 3, func(r registryNodes) {
		for _, n := range r.Nodes {
			n.Kill()
		}
		if err := loss.Mark(r.Nodes[0].Files(), "/data"); err != nil {
			r.t.Fatal(err)
		}
		r.Start()
		awaitAll(r.t, r.Cluster, "the restore")
		r.want(r.Nodes[0], registerFixed("a", "1"), `"id":1000001,`)
		r.deleteTopic() // the next loss must not lead to the same IDs
		r.want(r.Nodes[0], registerFixed("a", "2"), `"id":2000001,`)
	})
}

func TestADeletedRegistryTopicReusesNoSchemaID(t *testing.T) {
	withRegistryNodes(t, 3, func(r registryNodes) {
		r.want(r.Nodes[0], registerFixed("a", "1"), `"id":1,`)
		r.deleteTopic()
		r.want(r.Nodes[0], registerFixed("a", "2"), `"id":1000001,`)
		r.deleteTopic()
		r.want(r.Nodes[0], registerFixed("a", "3"), `"id":2000001,`)

		r.want(r.Nodes[0], `PUT /mode/b {"mode":"IMPORT"}`, "200 ")
		r.want(r.Nodes[0], `POST /subjects/b/versions {"id":3000001,"schema":"\"int\""}`, "200 ")
		r.deleteTopic() // the only log that has the imported ID
		r.want(r.Nodes[0], registerFixed("a", "4"), `"id":4000001,`)
	})
}

func TestRegistryTopicIsProtected(t *testing.T) {
	withRegistryNodes(t, 3, func(r registryNodes) {
		const name = metadata.SchemaRegistryTopic
		k := r.Client("client", kgo.AllowAutoTopicCreation())
		defer k.Close()
		ctx, adm, n := r.t.Context(), kadm.NewClient(k), r.Nodes[0]
		if _, err := adm.CreateTopic(ctx, 1, 1, nil, name); !errors.Is(err, kerr.InvalidTopicException) {
			r.t.Errorf("creating the topic: %v", err)
		}
		if err := k.ProduceSync(ctx, &kgo.Record{Topic: name}).FirstErr(); err == nil {
			r.t.Error("a client wrote to the absent topic")
		}
		r.want(n, "GET /subjects", "200 []")
		r.want(n, "DELETE /subjects/a", "40401")
		r.want(n, `POST /subjects/a/versions {"schema":"?"}`, "42201")
		if n.Node().Image().TopicByName(name) != nil {
			r.t.Fatal("the topic exists before the first write")
		}

		r.want(n, registerFixed("a", ""), "200 ")
		topics, err := adm.ListTopicsWithInternal(ctx)
		if t := topics[name]; err != nil || !t.IsInternal || len(t.Partitions) != 1 || len(t.Partitions[0].Replicas) != 3 {
			r.t.Errorf("the topic is %+v: %v", t, err)
		}
		if err := k.ProduceSync(ctx, &kgo.Record{Topic: name, Key: []byte("counter/0/")}).FirstErr(); err == nil {
			r.t.Error("a client wrote to the topic")
		}
		if _, err := adm.DeleteTopic(ctx, name); !errors.Is(err, kerr.PolicyViolation) {
			r.t.Errorf("deleting the topic: %v", err)
		}
		policy := "delete"
		altered, err := adm.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: "cleanup.policy", Value: &policy}}, name)
		if err != nil || !errors.Is(altered[0].Err, kerr.InvalidConfig) {
			r.t.Errorf("enabling retention: %+v, %v", altered, err)
		}
	})
}

func TestALeaderWithoutRegistryListeners(t *testing.T) {
	withRegistryNodes(t, 1, func(r registryNodes) {
		front := r.Nodes[0]
		r.want(front, registerFixed("a", "1"), "200 ")
		r.recover()
		front.Kill() // it may be the leader
		time.Sleep(5 * time.Second)
		r.recover()
		leader, _ := r.roles()
		r.want(leader, "GET /subjects", "refused")
		r.want(front, registerFixed("a", "2"), `"id":2,`)

		front.Kill()
		front.Properties["registry.external.topic"] = "schemas"
		front.Properties["registry.compatibility.level"] = "backward" // the default
		r.recover()
		k := r.Client(clientHost)
		defer k.Close()
		wait.For(r.t, "the warning", func() error {
			const want = `registry.external.topic is "_schemas" on nodes 2, 3 and "schemas" on node 1,`
			status, err := (&jobQueue{r.t, r.t.Context(), r.Cluster, k}).status()
			if err != nil {
				return err
			}
			if got := strings.Join(status.Warnings, "\n"); !strings.Contains(got, want) || strings.Contains(got, "compatibility") {
				return fmt.Errorf("the warnings are %q, want %q", got, want)
			}
			return nil
		})
	})
}

func TestAPreferredElectionKeepsTheLastCopyOfTheSchemas(t *testing.T) {
	withRegistryNodes(t, 3, func(r registryNodes) {
		r.want(r.Nodes[0], registerFixed("a", "1"), `"id":1,`)
		r.want(r.Nodes[0], registerFixed("b", "2"), `"id":2,`)
		r.recover()
		preferred, other := r.roles()
		for _, n := range r.Nodes {
			if n != preferred { // the next leader must not serve the consumer from its cache
				testcluster.Must(r.t, n.Stop())
				r.recover()
			}
		}
		testcluster.Must(r.t, preferred.Stop())
		r.want(other, "GET /schemas/ids/1", "200 ")
		for _, n := range r.Nodes {
			f, err := n.Files().OpenReadWrite(testcluster.DataDir + "/" + metadata.SchemaRegistryTopic + "-0/00000000000000000000.log")
			testcluster.Must(r.t, err)
			_, err = f.WriteAt([]byte("corrupt"), 80)
			testcluster.Must(r.t, errors.Join(err, f.Close()))
		}
		k := r.Client(clientHost, kgo.ConsumeTopics(metadata.SchemaRegistryTopic))
		defer k.Close()
		q := &jobQueue{r.t, r.t.Context(), r.Cluster, k}
		wait.For(r.t, "the consumer to meet the corruption", func() error {
			status, err := q.status()
			if err == nil && !strings.Contains(fmt.Sprint(status.Problems), "corrupt records") {
				err = fmt.Errorf("the problems are %q", status.Problems)
			}
			return err
		})
		leader, _ := r.roles()

		r.recover()
		time.Sleep(time.Minute) // for several elections, on the fake clock
		if now, _ := r.roles(); now != leader || leader == preferred {
			r.t.Fatalf("%s leads, want %s instead of the preferred %s", now.Name, leader.Name, preferred.Name)
		}
		r.want(other, "GET /schemas/ids/1", "200 ")
	})
}

func TestTheRegistryReturnsToItsPreferredLeader(t *testing.T) {
	withRegistryNodes(t, 3, func(r registryNodes) {
		r.want(r.Nodes[0], registerFixed("a", "1"), `"id":1,`)
		r.recover()
		preferred, _ := r.roles()
		testcluster.Must(r.t, preferred.Stop())
		r.recover()
		wait.For(r.t, "the preferred election", func() error {
			if leader, _ := r.roles(); leader != preferred {
				return fmt.Errorf("%s leads", leader.Name)
			}
			return nil
		})
	})
}

// failBelowTheMinISR leaves a request in the log of the leader, which it returns, without a commit.
func (r registryNodes) failBelowTheMinISR(request string) *testcluster.Node {
	r.recover()
	k := r.Client("client")
	defer k.Close()
	all := []kadm.AlterConfig{{Name: "min.insync.replicas", Value: new("3")}}
	if _, err := kadm.NewClient(k).AlterTopicConfigs(r.t.Context(), all, metadata.SchemaRegistryTopic); err != nil {
		r.t.Fatal(err)
	}
	leader, follower := r.roles()
	r.cutOff(follower) // the leader appends the record before the ISR shrinks
	r.want(leader, request, "503 ")
	return leader
}

func TestRegistryReadsBelowTheMinISR(t *testing.T) {
	withRegistryNodes(t, 3, func(r registryNodes) {
		r.want(r.Nodes[0], registerFixed("a", "1"), "200 ")
		leader := r.failBelowTheMinISR(registerFixed("a", "2"))
		r.want(leader, "GET /subjects/a/versions", "200 [1]")
		r.want(leader, registerFixed("a", "1"), `"id":1,`) // what a serializer sends when it starts

		testcluster.Must(r.t, leader.Stop()) // any leader then inherits the uncommitted registration
		leader.Start()
		r.want(leader, "GET /schemas/ids/1", "200 ")
		r.want(leader, registerFixed("a", "1"), `"id":1,`)
		r.want(leader, "GET /schemas/ids/3", "404 ")
		r.want(leader, "GET /config/a", "404 ")
		r.want(leader, `POST /subjects/a/versions {"schema":"{"}`, "422 ")
		r.want(leader, "GET /subjects/a/versions", "503 ")
		r.want(leader, "GET /schemas/ids/2", "503 ")
		r.want(leader, registerFixed("b", "3"), "503 ")
		r.recover()
		r.want(leader, "GET /subjects/a/versions", "200 [1,2]")
	})
}

func TestASchemaIsServedWhileAFurtherSubjectCannotCommit(t *testing.T) {
	withRegistryNodes(t, 3, func(r registryNodes) {
		const text = `/versions {"schema":"\"int\""}`
		r.want(r.Nodes[0], "POST /subjects/b"+text, `"id":1,`)
		leader := r.failBelowTheMinISR("POST /subjects/a" + text)
		testcluster.Must(r.t, leader.Stop())
		leader.Start()
		r.want(leader, "GET /schemas/ids/1", `200 {"subject":"b"`)
		r.want(leader, "GET /schemas/ids/1/subjects", "503 ")
	})
}

func TestFailingRegistrationsDoNotBlockSerializers(t *testing.T) {
	withRegistryNodes(t, 3, func(r registryNodes) {
		r.want(r.Nodes[0], registerFixed("a", "1"), "200 ")
		leader := r.failBelowTheMinISR(registerFixed("a", "2"))
		var failing sync.WaitGroup
		var failed atomic.Int32
		for i := range 80 {
			failing.Go(func() {
				r.send(leader, registerFixed(fmt.Sprint("new", i), "3"))
				failed.Add(1)
			})
		}
		time.Sleep(time.Second) // simulated; the registrations have arrived
		r.want(leader, registerFixed("a", "1"), `"id":1,`)
		if n := failed.Load(); n > 0 {
			r.t.Errorf("the serializer has waited until %d registrations timed out", n)
		}
		failing.Wait()
	})
}
