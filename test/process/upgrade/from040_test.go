//go:build upgrade

package upgrade

import (
	"context"
	"fmt"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/chronik-stream/chronik/internal/client/backups"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
	"github.com/chronik-stream/chronik/test/harness/history"
	"github.com/chronik-stream/chronik/test/harness/proctest"
)

// TestRollingUpgradeFrom040 upgrades a cluster that tiers, backs up, serves schemas and mirrors another cluster
// throughout. Mirrored topics keep their IDs, and only those created after "cluster upgrade" get their source's.
// Unless the test is short, each node also dies while the versions are mixed, and the whole cluster is rolled back
// after crashes. In the end, this version restores points of the earlier, the mixed and the upgraded cluster.
func TestRollingUpgradeFrom040(t *testing.T) {
	t.Parallel()
	u := startServices(t, v040)
	stopFeeding := u.feed(u.source)
	var points []*backups.Point
	u.load(u.workload, func() {
		u.settle()
		points = append(points, createPoint(t, u.connect))
		if !testing.Short() {
			u.upgradeAndRollBack()
			points = append(points, createPoint(t, u.connect))
		}
		for i, n := range u.Nodes {
			u.restart(n, u.latest)
			u.settle()
			if i == 0 {
				points = append(points, createPoint(t, u.connect))
			}
		}
		u.mirrorNewTopic("before-the-upgrade", false) // a rollback is still possible
		u.done("cluster", "upgrade")
		u.mirrorNewTopic("after-the-upgrade", true)
		if !testing.Short() {
			u.restart(u.source.Node, u.latest)
			u.killInTurn()
			u.settle()
		}
		evolveSchemas(t, registryClient(t, "http://"+u.registries["node-1"]))
		points = append(points, createPoint(t, u.connect))
	})

	stopFeeding()
	awaitCopy(t, u.source.clients, u.connect)
	u.compareMirror()
	u.compareTopicIDs()
	u.Kill()
	for _, point := range points {
		u.restore(point)
	}
}

// serviceUpgrade is a rolling upgrade of a cluster with an object store, a schema registry and a mirror.
type serviceUpgrade struct {
	*rolling
	workload   *history.Workload
	source     *mirrorSource
	store      string                  // a directory
	registries map[string]string       // the addresses, by node name
	schemas    []string                // as the earlier release returned them
	topicIDs   map[string]kadm.TopicID // of the mirrored topics, when they were created

	lastSchemaID int // that awaitRegistration has seen
}

func startServices(t *testing.T, from release) *serviceUpgrade {
	u := &serviceUpgrade{rolling: newRolling(t, from), store: t.TempDir(), registries: map[string]string{}}
	u.source = startSource(t, u.earlier, t.TempDir())
	registry := &history.Registry{Pace: time.Second, Dial: u.dialRegistry}
	places := make([]proctest.Place, 3)
	for i := range places {
		name := fmt.Sprint("node-", i+1)
		places[i].Args, u.registries[name] = newRegistry(t)
		registry.Hosts = append(registry.Hosts, name)
	}
	args := slices.Concat(storeFlags(u.store), u.source.flags, []string{
		"-o", "backup.enable=true", "-o", "backup.interval.ms=2000", // it also limits the pause after a failed attempt
		"-o", "offsets.topic.num.partitions=3", "-o", "transaction.state.log.num.partitions=3",
	})
	u.run(proctest.Config{Nodes: len(places), Places: places, Args: args}, 3)
	u.done(createMirror...)
	u.topicIDs = map[string]kadm.TopicID{mirrored: awaitTopicID(t, u.connect, mirrored)}
	client := registryClient(t, "http://"+u.registries["node-1"])
	fillRegistry(t, client)
	u.schemas, u.lastSchemaID = viewSchemas(t, client), highestSchemaID
	u.workload = &history.Workload{
		Run: "services", Pace: 40 * time.Millisecond, TopicPace: 5 * time.Second, Partitions: 3, Tails: 1, Members: 1,
		Kinds: []history.Kind{{Replicas: 3, Tiered: true}, {Replicas: 3}}, Transactions: true, Registry: registry,
	}
	return u
}

// dialRegistry connects to the registry of a node. The workload expects one port, but the nodes share a host.
func (u *serviceUpgrade) dialRegistry(ctx context.Context, network, address string) (net.Conn, error) {
	name, _, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	return new(net.Dialer).DialContext(ctx, network, u.registries[name])
}

func (u *serviceUpgrade) connect(opts ...kgo.Opt) *kgo.Client { return u.client(nil, opts...) }

// settle waits until the cluster is healthy, and until transactions, the registry, the mirror and tiering have
// handled new writes.
func (u *serviceUpgrade) settle() {
	t := u.t
	t.Helper()
	u.done("cluster", "status", "--exit-when-healthy", "--timeout", "1m")
	u.awaitCommit(u.workload)
	tieredTopic := u.workload.DataTopics()[0]
	u.awaitWrites(tieredTopic)
	for name, addr := range u.registries {
		compare(t, "the schemas on "+name, u.schemas, viewSchemas(t, registryClient(t, "http://"+addr)))
	}
	u.awaitRegistration()
	produce(t, u.source.clients, mirrored, "after a restart")
	awaitCopy(t, u.source.clients, u.connect)
	u.compareTopicIDs()
	awaitEviction(t, u.connect, tieredTopic)
}

// awaitWrites waits until each partition of a topic has received a record.
func (u *serviceUpgrade) awaitWrites(topic string) {
	k := u.connect()
	defer k.Close()
	marks := endOffsets(u.t, k, topic)
	for partition, mark := range marks[topic] {
		mark.Offset++
		marks[topic][partition] = mark
	}
	wait.For(u.t, "new records in "+topic, func() error { return reached(endOffsets(u.t, k, topic), marks) })
}

// awaitRegistration registers a new schema through each node. Its ID must be higher than all IDs before.
func (u *serviceUpgrade) awaitRegistration() {
	for name, addr := range u.registries {
		subject := fmt.Sprint("after-", u.lastSchemaID)
		schema := sr.Schema{Schema: fmt.Sprintf(`{"type":"fixed","name":"Padding","size":%d}`, u.lastSchemaID)}
		id := register(u.t, registryClient(u.t, "http://"+addr), subject, schema)
		if id <= u.lastSchemaID {
			u.t.Fatalf("%s assigns the ID %d after %d", name, id, u.lastSchemaID)
		}
		u.lastSchemaID = id
	}
}

// upgradeAndRollBack kills each node in both mixes of versions, and then rolls the cluster back after crashes.
func (u *serviceUpgrade) upgradeAndRollBack() {
	for i, n := range u.Nodes {
		u.restart(n, u.latest)
		if i < len(u.Nodes)-1 {
			awaitInSync(u.ctx, u.t, u.adm, 1)
			u.killInTurn()
		}
		u.settle()
	}
	for _, n := range u.Nodes {
		n.Kill9()
		n.Use(u.earlier)
		u.start(n)
		u.settle()
	}
}

// compareMirror checks that the mirror has exactly the records of its source.
func (u *serviceUpgrade) compareMirror() {
	t := u.t
	k := u.connect()
	defer k.Close()
	copied := &viewer{adm: kadm.NewClient(k)}
	copied.set.Add(mirrored, 0)
	must(t, copied.records(u.ctx, u.connect))
	want := recordsOf(t, awaitView(t, u.source.clients), mirrored)
	compare(t, "the mirror", want, recordsOf(t, copied.lines, mirrored))
	t.Logf("compared %d mirrored records", len(want))
}

// mirrorNewTopic adds a topic to the source and to the mirror, and checks whether its copy has the source's ID.
func (u *serviceUpgrade) mirrorNewTopic(suffix string, wantSameID bool) {
	t, topic := u.t, mirrored+"-"+suffix
	k := u.source.clients()
	defer k.Close()
	created, err := kadm.NewClient(k).CreateTopic(u.ctx, 1, 1, nil, topic)
	must(t, err)
	u.done("mirror", "alter", mirrored, "--topics", mirrored+".*")
	u.topicIDs[topic] = awaitTopicID(t, u.connect, topic)
	if same := u.topicIDs[topic] == created.ID; same != wantSameID {
		t.Errorf("the copy of %s has the ID %v, and its source %v", topic, u.topicIDs[topic], created.ID)
	}
}

// compareTopicIDs checks that no mirrored topic has changed its ID, which its readers in this cluster rely on.
func (u *serviceUpgrade) compareTopicIDs() {
	for topic, want := range u.topicIDs {
		if got := awaitTopicID(u.t, u.connect, topic); got != want {
			u.t.Errorf("the ID of %s has changed from %v to %v", topic, want, got)
		}
	}
}

func awaitTopicID(t *testing.T, connect clients, topic string) (id kadm.TopicID) {
	t.Helper()
	wait.For(t, "the ID of "+topic, func() error {
		k := connect() // a client caches the metadata
		defer k.Close()
		listed, err := kadm.NewClient(k).ListTopics(t.Context(), topic)
		id = listed[topic].ID
		if err == nil && id == (kadm.TopicID{}) {
			return fmt.Errorf("the topic has no ID: %v", listed[topic].Err)
		}
		return err
	})
	return id
}

// restore restores a point onto one node of this version, and compares it with the history of the workload.
func (u *serviceUpgrade) restore(point *backups.Point) {
	t := u.t
	flags, addr := newRegistry(t)
	args := slices.Concat(flags, []string{
		"-o", "remote.storage.url=" + storeURL(t.TempDir()),
		"-o", "restore.from=" + storeURL(u.store), "-o", fmt.Sprint("restore.point=", point.ID),
	})
	restored := proctest.Run(t, proctest.Config{Bin: u.latest, Nodes: 1, Args: args})
	defer restored.Kill()
	connect := func(_ []string, opts ...kgo.Opt) *kgo.Client { return u.client(restored.Bootstrap(), opts...) }
	summary, err := u.workload.CheckRestored(u.ctx, connect, point.Time)
	t.Logf("restored point %d: %v", point.ID, summary)
	must(t, err)
	for _, wrong := range summary.Wrong {
		t.Errorf("point %d: %s", point.ID, wrong)
	}
	if summary.Records == 0 || summary.Copies == 0 {
		t.Errorf("point %d has too little to show anything", point.ID)
	}
	compare(t, "the restored schemas", u.schemas, viewSchemas(t, registryClient(t, "http://"+addr)))
}
