package migration

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/chronik-stream/chronik/internal/client/health"
	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/security/certs/certstest"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
)

// troubled writes a cluster in which broker a has crashed and controller 1 was deposed. It returns the acknowledged
// records.
func (r *rig) troubled() map[string][]string {
	a, b, c := r.a, r.b, r.c
	r.Must(r.Node(a).Files().Remove(cleanMarker))
	r.log = slices.Concat(r.log,
		topic("divergent", kraft.Partition{Replicas: []int32{a, b, c}, ISR: []int32{c, b}, Leader: b}),
		topic("unflushed", inSync(a, b, c)),
		topic("missing", inSync(b, c), inSync(c, b)),
		topic("moving", kraft.Partition{
			Replicas: []int32{a, c, b}, ISR: []int32{b, c}, Leader: b, AddingReplicas: []int32{a}, RemovingReplicas: []int32{b},
		}),
		topic("eligible", kraft.Partition{Replicas: []int32{b, c}, Leader: -1, EligibleLeaderReplicas: []int32{c}, LastKnownELR: []int32{c}}),
	)
	r.writeLog("divergent", 0, "abXYZ", a)
	r.writeLog("divergent", 0, "ab/c", b, c)
	r.writeLog("unflushed", 0, "a", a)
	r.writeLog("unflushed", 0, "abc", b, c)
	r.writeLog("missing", 0, "abc", c)
	r.writeLog("missing", 1, "abc", b)
	r.writeLog("moving", 0, "abc", b, c)
	r.writeLog("eligible", 0, "a", b)
	r.writeLog("eligible", 0, "abc", c)
	r.writeLog("late", 0, "abc", b)

	r.writeMetadata(2, r.log, r.Nodes...)
	r.writeMetadata(1, slices.Concat(r.log, topic("uncommitted", inSync(a), inSync(a), inSync(a))), r.Node(1))
	r.writeMetadata(2, slices.Concat(r.log, topic("late", inSync(b))), r.Node(2))
	all := []string{"abc"}
	return map[string][]string{"divergent": all, "unflushed": all, "missing": {"abc", "abc"}, "moving": all, "eligible": all, "late": all}
}

// healthy writes a cluster with one replicated partition, and returns its records.
func (r *rig) healthy() map[string][]string {
	r.log = append(r.log, topic("orders", inSync(r.a, r.b, r.c))...)
	r.writeMetadata(1, r.log, r.Nodes...)
	r.writeLog("orders", 0, "abc", r.a, r.b, r.c)
	return map[string][]string{"orders": {"abc"}}
}

func TestAnyStartOrder(t *testing.T) {
	for _, order := range [][]int32{
		{1, 2, 3},
		{1, 3, 2},
		{2, 1, 3},
		{2, 3, 1},
		{3, 1, 2},
		{3, 2, 1},
		{1, 2, 3, 4, 5, 6},
		{6, 5, 4, 3, 2, 1},
		{3, 1, 2, 5, 4, 6},
		{6, 2, 3, 1, 4, 5},
	} {
		t.Run(fmt.Sprint(order), func(t *testing.T) {
			if !slices.Equal(order, []int32{3, 1, 2, 5, 4, 6}) {
				testcluster.SkipShort(t)
			}
			testcluster.Run(t, func(t *testing.T) {
				r := newRig(t, len(order))
				want := r.troubled()
				r.start(order...)
				r.expect(want)
			})
		})
	}
}

// Without that report, "systemctl start" does not return, and a script never reaches the other nodes.
func TestWaitingNodesReportTheMissingQuorum(t *testing.T) {
	run(t, dedicated, func(r *rig) {
		want := r.healthy()
		for _, id := range []int32{r.a, 1} {
			r.Node(id).Start()
			wait.For(r.T, fmt.Sprint("the report of node ", id), func() error {
				if got := r.Node(id).NoQuorumReports(); got != 1 {
					return fmt.Errorf("%d reports", got)
				}
				return nil
			})
		}
		r.start(2, 3, r.b, r.c)
		r.expect(want)
	})
}

func TestPowerLossDuringTheFirstStart(t *testing.T) {
	run(t, combined, func(r *rig) {
		want := r.troubled()
		for uptime := time.Millisecond; !r.Node(1).Ready() && uptime < 5*time.Second; uptime += uptime/8 + time.Millisecond {
			r.PowerLoss()
			r.Start()
			time.Sleep(uptime)
		}
		r.start()
		r.expect(want)
	})
}

// A marker of an earlier registration proves nothing about the last one.
func TestCrashedBrokersDoNotLead(t *testing.T) {
	for _, lastClean := range []bool{true, false} {
		t.Run(fmt.Sprint(lastClean), func(t *testing.T) {
			run(t, dedicated, func(r *rig) {
				want := r.healthy()
				r.Must(r.Node(r.a).Files().Remove(cleanMarker))
				r.write(r.b, cleanMarker, `{"version":0,"brokerEpoch":-1}`)
				r.writeLog("orders", 0, "a", r.a, r.b)
				if !lastClean {
					r.Must(r.Node(r.c).Files().Remove(cleanMarker))
				}
				r.start(1, 2, 3, r.a, r.b)
				r.awaitStatus("broker 6 has not arrived", 1)
				r.start(r.c)
				r.awaitStatus("has not arrived", 0)
				r.expect(want)
			})
		})
	}
}

func TestMissingOnlyReplicaIsLost(t *testing.T) {
	run(t, combined, func(r *rig) {
		r.writeMetadata(1, append(r.log, topic("gone", inSync(r.b))...), r.Nodes...)
		r.start(1, 2, 3)
		if r.exists(r.b, "gone-0") {
			r.T.Error("an empty log hides the loss")
		}
		r.awaitStatus("gone-0", 1)
	})
}

func (r *rig) exists(node int32, name string) bool {
	found, err := vfs.Exists(r.Node(node).Files(), testcluster.DataDir+"/"+name)
	r.Must(err)
	return found
}

// The configuration is what controller.quorum.bootstrap.servers yields, with which node 1 alone would bootstrap.
func TestDynamicQuorum(t *testing.T) {
	run(t, dedicated, func(r *rig) {
		var voters kraft.Voters
		for _, n := range r.Nodes {
			n.Properties["peers"], n.Properties["join"] = "", "node1:5001"
			if n.ID <= 3 {
				voters.Voters = append(voters.Voters, kraft.Voter{VoterID: n.ID, Endpoints: []kraft.VoterEndpoint{
					{Name: "OTHER", Host: n.Name, Port: 1}, {Name: "CONTROLLER", Host: n.Name, Port: 5001},
				}})
			}
		}
		r.Node(1).Properties["peers"], r.Node(1).Properties["join"] = "1@node1:5001", "node2:5001,node3:5001"
		r.log = append(r.log, voters)
		want := r.troubled()
		r.start(1, 4, 5, 6, 3, 2)
		r.Must(r.Stop())
		r.Start()
		r.start()
		r.expect(want)
	})
}

func TestLostController(t *testing.T) {
	run(t, combined, func(r *rig) {
		want := r.healthy()
		r.Must(r.Node(1).Files().RemoveAll(testcluster.DataDir))
		r.Node(2).Properties["peers"] = "2@node2:5001"
		r.expectExit(2, "no majority")
		if r.exists(2, "kafka.original") {
			r.T.Fatal("a blocked import has moved files")
		}

		delete(r.Node(2).Properties, "peers")
		r.Node(1).Start()
		r.expectExit(2, "initial voter 1 has an empty data directory")
		r.Kill()

		for _, n := range r.Nodes {
			n.Properties["peers"] = "2@node2:5001,3@node3:5001"
		}
		r.Node(1).Properties["replace.disk"] = "true"
		r.start(1, 2, 3)
		r.expect(want)
	})
}

func (r *rig) expectAControllerToExit(text string) {
	wait.For(r.T, "a controller to exit", func() error {
		for _, n := range r.Nodes[:3] {
			select {
			case <-n.Ended():
				r.expectExit(n.ID, text)
				return nil
			default:
			}
		}
		return errors.New("all are running")
	})
}

func TestBrokerWithNewerMetadata(t *testing.T) {
	const newer = "node 4 has newer Kafka metadata"
	for _, early := range []bool{true, false} {
		t.Run(fmt.Sprint(early), func(t *testing.T) {
			run(t, dedicated, func(r *rig) {
				r.healthy()
				r.writeMetadata(1, append(r.log, topic("late", inSync(r.a))...), r.Node(r.a))
				before := r.files(r.a, testcluster.DataDir)
				defer func() {
					if after := r.files(r.a, testcluster.DataDir); after != before {
						r.T.Errorf("the rejected broker has changed its files to %q", after)
					}
				}()
				if !early {
					r.start(1, 2, 3, r.b)
					r.expectExit(r.a, newer)
					r.awaitStatus("the imported metadata is stale: "+newer, atLeastOnce)
					return
				}
				r.Start()
				r.expectAControllerToExit(newer)
			})
		})
	}
}

// files returns the names and contents of the files in a tree, except for the lock.
func (r *rig) files(node int32, dir string) (all string) {
	entries, err := r.Node(node).Files().ReadDir(dir)
	r.Must(err)
	for _, e := range entries {
		if name := dir + "/" + e.Name; e.IsDir {
			all += name + r.files(node, name)
		} else if e.Name != ".lock" {
			data, err := vfs.ReadFile(r.Node(node).Files(), name)
			r.Must(err)
			all += name + string(data)
		}
	}
	return all
}

func TestControllersWithoutTheirVolumes(t *testing.T) {
	run(t, dedicated, func(r *rig) {
		r.healthy()
		for _, n := range r.Nodes[:3] {
			r.Must(n.Files().RemoveAll(testcluster.DataDir))
			n.Properties["cluster.id"] = clusterID
		}
		r.start(1, 2, 3)
		r.expectExit(r.a, "bootstrapped without Kafka's metadata")
	})
}

func TestEmptyControllersWithANewClusterID(t *testing.T) {
	run(t, dedicated, func(r *rig) {
		r.healthy()
		for _, n := range r.Nodes[:3] {
			r.Must(n.Files().RemoveAll(testcluster.DataDir))
		}
		r.start(1, 2, 3)
		r.expectExit(r.a, "if the controllers have started without Kafka's data")
	})
}

func TestBrokersProvideTheMinISR(t *testing.T) {
	run(t, dedicated, func(r *rig) {
		r.healthy()
		r.Node(r.a).Properties["min.insync.replicas"] = "3"
		r.start(1, 2, 3, r.a)
		if got := r.Node(r.a).Node().Image().Config(metadata.ResourceBroker, "")["min.insync.replicas"]; got != "3" {
			r.T.Errorf("min.insync.replicas=%q", got)
		}
	})
}

// The certificates name only hosts, and no configuration lists the brokers.
func TestBrokersJoinOverTLS(t *testing.T) {
	run(t, dedicated, func(r *rig) {
		want, ca := r.healthy(), certstest.New(r.T, "ca")
		for _, n := range r.Nodes {
			own := ca.Server(n.Name)
			r.write(n.ID, "/keys/node.pem", string(own.Key)+string(own.Cert))
			r.write(n.ID, "/keys/ca.pem", string(ca.PEM))
			n.Properties["listener.security.protocol.map"] = "RAFT:SSL"
			n.Properties["listener.name.raft.ssl.keystore.location"], n.Properties["ssl.truststore.location"] = "/keys/node.pem", "/keys/ca.pem"
		}
		r.start(4, 1, 2, 3, 5, 6)
		r.expect(want)
	})
}

// Java's hash of "g" is 103. Modulo the default of 50 partitions, it would select partition 3.
func TestCoordinatorsKeepTheirPartitionCount(t *testing.T) {
	run(t, combined, func(r *rig) {
		r.writeMetadata(1, append(r.log, topic(metadata.OffsetsTopic, inSync(1), inSync(3), inSync(1), inSync(1), inSync(1), inSync(1))...), r.Nodes...)
		r.writeLog(metadata.OffsetsTopic, 1, "", 3)
		r.start(1, 2, 3)
		k := r.client()
		defer k.Close()
		if got := kadm.NewClient(k).FindGroupCoordinators(r.T.Context(), "g")["g"]; got.Err != nil || got.NodeID != 3 {
			r.T.Errorf("coordinator %+v", got)
		}
	})
}

// Only the first controller has the newest copy of Kafka's metadata, and it fails for good between two entries.
func TestLargeImportResumes(t *testing.T) {
	const topics, partitions = 50, 1000
	run(t, dedicated, func(r *rig) {
		r.writeMetadata(1, r.log, r.Nodes...)
		for i := range topics {
			r.log = append(r.log, topic(fmt.Sprint("topic", i), slices.Repeat([]kraft.Partition{inSync(r.a, r.b, r.c)}, partitions)...)...)
		}
		r.writeMetadata(1, r.log, r.Node(1))
		// Gathering metrics every millisecond is costly, and there is no entry before the first write.
		var written atomic.Bool
		r.Node(1).OnRaftWrite(func() error {
			written.Store(true)
			return nil
		})
		for _, n := range r.Nodes[:3] {
			n.Start()
		}
		for began := time.Now(); !written.Load() || r.entries(1) < 2; time.Sleep(time.Millisecond) {
			if time.Since(began) > 10*time.Second {
				r.T.Fatal("node 1 does not load the metadata")
			}
		}
		r.Node(1).Kill()
		r.start()
		img := r.Image()
		if leader, _ := img.Controller(); r.entries(leader) < 4 {
			r.T.Errorf("the new controller wrote only %d entries", r.entries(leader))
		}
		if img.PartitionCount() != topics*partitions || img.NextProducerID() <= 1<<50 {
			r.T.Errorf("%d partitions, next producer id %d", img.PartitionCount(), img.NextProducerID())
		}
		r.awaitRemoved(2, "__raft_metadata-0/seed")
	})
}

// entries returns how many entries a node has committed as the controller.
func (r *rig) entries(node int32) uint64 {
	families, err := r.Node(node).Series().Gather()
	r.Must(err)
	for _, f := range families {
		if strings.HasSuffix(f.GetName(), "_entry_bytes") {
			return f.GetMetric()[0].GetHistogram().GetSampleCount()
		}
	}
	return 0
}

func (r *rig) awaitRemoved(node int32, name string) {
	r.T.Helper()
	wait.For(r.T, "the removal of "+name, func() error {
		if r.exists(node, name) {
			return fmt.Errorf("node %d has it", node)
		}
		return nil
	})
}

func TestFinish(t *testing.T) {
	const originals = "of Kafka's original files"
	run(t, dedicated, func(r *rig) {
		finish := func() error {
			k := r.client()
			defer k.Close()
			return health.FinishImport(r.T.Context(), k)
		}
		want := r.healthy()
		r.start(1, 2, 3, r.a, r.b)
		if err := finish(); err == nil || !strings.Contains(err.Error(), "broker 6 has not arrived") {
			r.T.Fatalf("finishing too early: %v", err)
		}
		r.start(r.c)
		r.awaitStatus(originals, dedicated)

		r.Must(r.Node(r.c).Stop())
		r.Must(finish())
		r.start(r.c)
		for _, n := range r.Nodes {
			r.awaitRemoved(n.ID, "kafka.original")
		}
		r.awaitStatus(originals, 0)
		r.expect(want)
	})
}

func TestAShutdownInterruptsTheRemovalOfTheOriginals(t *testing.T) {
	run(t, combined, func(r *rig) {
		want := r.healthy()
		r.start(r.a, r.b, r.c)
		r.awaitStatus("of Kafka's original files", combined)
		n := r.Node(r.a)
		for _, path := range []string{"kafka.original", "kafka.original/*", "kafka.original/*/*"} {
			n.Disk().Inject(vfstest.Rule{Ops: vfstest.OpRemove, Path: path, Delay: 10 * time.Second})
		}
		k := r.client()
		defer k.Close()
		r.Must(health.FinishImport(r.T.Context(), k))
		r.awaitStatus(fmt.Sprintf("node %d is removing Kafka's original files", n.ID), 1)
		r.Must(n.Stop())
		if !r.exists(n.ID, "kafka.original") {
			r.T.Fatal("the shutdown has waited for the removal")
		}
		r.start(n.ID)
		r.awaitRemoved(n.ID, "kafka.original")
		r.awaitStatus("Kafka's original files", 0)
		r.expect(want)
	})
}

// After a power loss, a broker's copy of the metadata can be older than its logs.
func TestTopicsThatACrashedBrokerHasUnderAnotherID(t *testing.T) {
	run(t, dedicated, func(r *rig) {
		outdated := slices.Clone(r.log)
		for i, name := range []string{"later", "earlier"} {
			id := kraft.UUID{byte(i + 1)}
			outdated = append(outdated, kraft.Topic{Name: name, TopicID: id}, kraft.Partition{TopicID: id, Replicas: []int32{r.a}, ISR: []int32{r.a}})
		}
		r.log = slices.Concat(r.log, topic("later", inSync(r.a)), topic("earlier", kraft.Partition{Replicas: []int32{r.b, r.a}, ISR: []int32{r.b}}))
		r.writeMetadata(2, r.log, r.Nodes...)
		r.writeMetadata(1, outdated, r.Node(r.a))
		r.writeLog("later", 0, "new", r.a)
		r.writeLog("earlier", 0, "new", r.b)
		r.writeLog("earlier", 0, "deleted", r.a)
		r.write(r.a, testcluster.DataDir+"/earlier-0/partition.metadata", "version: 0\ntopic_id: "+kraft.UUID{9}.String())
		r.Must(r.Node(r.a).Files().Remove(cleanMarker))
		r.start(1, 2, 3, 4, 5, 6)
		r.expect(map[string][]string{"later": {"new"}, "earlier": {"new"}})
	})
}

func TestLostLogOfTheLastInSyncReplicaNamesTheElection(t *testing.T) {
	run(t, combined, func(r *rig) {
		r.log = append(r.log, topic("orders", kraft.Partition{Replicas: []int32{r.a, r.b}, ISR: []int32{r.b}})...)
		r.writeMetadata(1, r.log, r.Nodes...)
		r.writeLog("orders", 0, "abc", r.a)
		r.start(1, 2, 3)
		const advice = "stop this node and run 'chronik-server partition elect --unclean orders:0'"
		r.Await("the advice", func() bool { return strings.Contains(r.RecentLogs(), advice) })
	})
}
