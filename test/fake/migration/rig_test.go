package migration

import (
	"context"
	"encoding/binary"
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/client/health"
	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/objectstore/storetest"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
)

const (
	clusterID   = "MkU3OEVBNTcwNTJENDM2Qg"
	brokerEpoch = 70
	cleanMarker = testcluster.DataDir + "/.kafka_cleanshutdown"
)

// The layouts, by their number of nodes. Nodes 1 to 3 are controllers, and the last three are brokers.
const (
	combined  = 3
	dedicated = 6
)

// rig is a cluster whose disks hold the directories of a cleanly stopped Kafka.
type rig struct {
	*testcluster.Fixture
	store   objectstore.Store
	a, b, c int32 // the brokers
	log     []any // the records of Kafka's metadata log
}

// run runs a test that is skipped with -short.
func run(t *testing.T, layout int, test func(*rig)) {
	testcluster.RunLong(t, func(t *testing.T) { test(newRig(t, layout)) })
}

func newRig(t *testing.T, layout int) *rig {
	last := int32(layout)
	r := &rig{a: last - 2, b: last - 1, c: last, store: storetest.NewMem()}
	r.Fixture = testcluster.NewFixture(t, testcluster.Options{
		Nodes: layout, InitialVoters: 3, Flush: time.Millisecond, RaftWrite: time.Millisecond, Store: r.store,
		Properties: map[string]string{
			"kafka.import": "true", "peers": "1@node1:5001,2@node2:5001,3@node3:5001", "join": "", "log.retention.check.interval.ms": "100",
		},
	})
	r.log = []any{
		kraft.FeatureLevel{Name: metadata.MetadataVersion, FeatureLevel: 33},
		kraft.FeatureLevel{Name: metadata.ELRVersion, FeatureLevel: 1},
		kraft.Config{ResourceType: 4, Name: "log.retention.ms", Value: new("-1")}, // all records are decades old
		kraft.ProducerIDs{NextProducerID: 1 << 50},
	}
	for _, n := range r.Nodes {
		r.format(n)
	}
	return r
}

func (r *rig) format(n *testcluster.Node) {
	var roles []string
	if n.ID <= 3 {
		roles = append(roles, "controller")
	}
	if n.ID >= r.a {
		roles = append(roles, "broker")
		r.log = append(r.log, kraft.RegisterBroker{
			BrokerID: n.ID, BrokerEpoch: brokerEpoch, EndPoints: []kraft.Listener{{Name: "PLAINTEXT", Host: n.Name, Port: 9092}},
		})
		r.write(n.ID, cleanMarker, fmt.Sprintf(`{"version":0,"brokerEpoch":%d}`, brokerEpoch))
	}
	n.Properties = map[string]string{"process.roles": strings.Join(roles, ",")}
	if n.ID == r.c {
		n.Properties["kafka.metadata.dir"] = r.metadataDir(n.ID)
	}
	for _, dir := range []string{testcluster.DataDir, r.metadataDir(n.ID)} {
		r.write(n.ID, dir+"/meta.properties", fmt.Sprintf("version=1\nnode.id=%d\ncluster.id=%s\n", n.ID, clusterID))
	}
	r.write(n.ID, r.metadataDir(n.ID)+"/__cluster_metadata-0/quorum-state", `{"currentVoters":[{"voterId":1},{"voterId":2},{"voterId":3}]}`)
}

func (r *rig) metadataDir(node int32) string {
	if node == r.c {
		return "/metadata"
	}
	return testcluster.DataDir
}

func (r *rig) write(node int32, name, content string) {
	r.Must(vfs.MkdirAllDurable(r.Node(node).Files(), path.Dir(name)))
	r.Must(vfs.ReplaceFileDurable(r.Node(node).Files(), name, []byte(content)))
}

func topicID(name string) (id kraft.UUID) {
	copy(id[:], name)
	return id
}

// topic returns the records of a topic whose partitions are in leader epoch 1.
func topic(name string, partitions ...kraft.Partition) []any {
	records := []any{kraft.Topic{Name: name, TopicID: topicID(name)}}
	for i, p := range partitions {
		p.TopicID, p.PartitionID, p.LeaderEpoch = topicID(name), int32(i), 1
		records = append(records, p)
	}
	return records
}

func inSync(replicas ...int32) kraft.Partition {
	return kraft.Partition{Replicas: replicas, ISR: replicas, Leader: replicas[0]}
}

// writeMetadata gives some nodes a metadata log that ends in an epoch.
func (r *rig) writeMetadata(epoch int32, records []any, nodes ...*testcluster.Node) {
	var segment []byte
	for offset, data := range records {
		next := kraft.Record{Data: data}
		if _, ok := data.(kraft.Partition); ok {
			next.Version = 2
		}
		key, value, err := next.Encode()
		r.Must(err)
		b := record.NewBuilder()
		b.BaseOffset, b.LeaderEpoch, b.Control = int64(offset), epoch, next.IsControl()
		b.Add(0, key, value)
		batch, err := b.Build()
		r.Must(err)
		segment = append(segment, batch...)
	}
	for _, n := range nodes {
		r.write(n.ID, r.metadataDir(n.ID)+"/__cluster_metadata-0/00000000000000000000.log", string(segment))
	}
}

// writeLog writes replicas with a record of producer 0 for each letter. A slash starts the next leader epoch.
func (r *rig) writeLog(topic string, partition int, letters string, nodes ...int32) {
	var segment []byte
	offset, epochs := 0, strings.Split(letters, "/")
	checkpoint := fmt.Sprintf("0\n%d\n", len(epochs))
	for epoch, values := range epochs {
		checkpoint += fmt.Sprintln(epoch, offset)
		for _, value := range []byte(values) {
			b := record.NewBuilder()
			b.BaseOffset, b.LeaderEpoch, b.ProducerID, b.ProducerEpoch, b.BaseSequence = int64(offset), int32(epoch), 0, 0, int32(offset)
			b.Add(1000, nil, []byte{value})
			batch, err := b.Build()
			r.Must(err)
			segment, offset = append(segment, batch...), offset+1
		}
	}
	r.writeSegment(topic, partition, segment, checkpoint, nodes...)
}

func (r *rig) writeSegment(topic string, partition int, segment []byte, checkpoint string, nodes ...int32) {
	dir := fmt.Sprintf("%s/%s-%d/", testcluster.DataDir, topic, partition)
	for _, node := range nodes {
		r.write(node, dir+"00000000000000000000.log", string(segment))
		r.write(node, dir+"leader-epoch-checkpoint", checkpoint)
		r.write(node, dir+"partition.metadata", fmt.Sprintf("version: 0\ntopic_id: %s", topicID(topic)))
	}
}

// letters returns the values in the segment files of a replica.
func (r *rig) letters(node int32, topic string, partition int32) (letters string) {
	disk, dir := r.Node(node).Files(), fmt.Sprintf("%s/%s-%d/", testcluster.DataDir, topic, partition)
	files, err := disk.ReadDir(dir)
	r.Must(err)
	for _, f := range slices.DeleteFunc(files, func(f vfs.FileInfo) bool { return path.Ext(f.Name) != ".log" }) {
		data, err := vfs.ReadFile(disk, dir+f.Name)
		r.Must(err)
		for len(data) > 0 {
			size := 12 + binary.BigEndian.Uint32(data[8:]) // the offset and the length precede what it counts
			r.Must(record.Batch(data[:size]).Walk(record.MaxDecompressed, func(rec record.Record) error {
				letters += string(rec.Value)
				return nil
			}))
			data = data[size:]
		}
	}
	return letters
}

// start starts nodes a second apart, and waits until all running nodes are ready.
func (r *rig) start(nodes ...int32) {
	r.T.Helper()
	for _, id := range nodes {
		r.Node(id).Start()
		time.Sleep(time.Second)
	}
	ctx, cancel := context.WithTimeout(r.T.Context(), time.Minute)
	defer cancel()
	r.Must(r.AwaitReady(ctx))
}

// client returns a client whose seed is a broker, because a dedicated controller has no Kafka port.
func (r *rig) client() *kgo.Client { return r.NewClient(kgo.SeedBrokers(r.Node(r.b).Addr())) }

// expect appends "!" to every partition, stops the cluster, and compares all replicas with the wanted letters.
func (r *rig) expect(want map[string][]string) {
	r.T.Helper()
	k := r.client()
	defer k.Close()
	for name, partitions := range want {
		for i := range int32(len(partitions)) {
			wait.For(r.T, "all replicas of "+name, func() error {
				p := r.Image().Partition(topicID(name), i)
				if p == nil || p.Leader < 0 || len(p.ISR) < len(p.Replicas) || len(p.Adding) > 0 || slices.Contains(p.Directories, metadata.ImportedDirectory) {
					return fmt.Errorf("%+v", p)
				}
				return nil
			})
			r.Must(k.ProduceSync(r.T.Context(), &kgo.Record{Topic: name, Partition: i, Value: []byte("!")}).FirstErr())
		}
	}
	img := r.Image()
	if img.ClusterID() != clusterID || img.TopicCount() != len(want) || img.Balancer().AutoByDefault {
		r.T.Errorf("cluster %s has %d topics, balancer %+v", img.ClusterID(), img.TopicCount(), img.Balancer())
	}
	r.Must(r.Stop())
	for name, partitions := range want {
		for i, p := range img.TopicByName(name).Partitions {
			for _, node := range p.Replicas {
				if got := r.letters(node, name, p.Index); got != partitions[i]+"!" {
					r.T.Errorf("%s-%d on node %d has %q, want %q", name, i, node, got, partitions[i]+"!")
				}
			}
		}
	}
}

// expectExit starts a node unless it is running, and waits until it fails with a text.
func (r *rig) expectExit(node int32, text string) {
	r.T.Helper()
	n := r.Node(node)
	n.Start()
	select {
	case <-n.Ended():
	case <-time.After(10 * time.Second):
		r.T.Fatalf("node %d is still running", node)
	}
	if err := n.Stop(); err == nil || !strings.Contains(err.Error(), text) {
		r.T.Fatalf("node %d exited with %v, want %q", node, err, text)
	}
}

const atLeastOnce = -1

// awaitStatus waits until a text appears so many times in the problems and warnings of "cluster status".
func (r *rig) awaitStatus(text string, times int) {
	r.T.Helper()
	wait.For(r.T, fmt.Sprintf("%q %d times", text, times), func() error {
		k := r.client()
		defer k.Close()
		s, err := health.CheckOver(r.T.Context(), r.Net.Host("client"), k, k.SeedBrokers(), time.Second)
		if err != nil {
			return err
		}
		if n := strings.Count(fmt.Sprint(s.Problems, s.Warnings), text); n != times && (times != atLeastOnce || n == 0) {
			return fmt.Errorf("problems %q, warnings %q", s.Problems, s.Warnings)
		}
		return nil
	})
}
