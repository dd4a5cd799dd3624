package offline

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/cluster"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/raftrpc"
	"github.com/chronik-stream/chronik/internal/raftstore"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"
)

// secondDirectory has the first replica of each partition in leftNode.
var secondDirectory = [16]byte{9}

// leftNode makes the working directory that of node 1 of three. It has one partition in sync, an older copy of another one, and none of a third. The others are
// known by these addresses.
func leftNode(t *testing.T, addresses ...string) {
	t.Helper()
	t.Chdir(t.TempDir())
	formed := &metadatav1.ClusterFormed{ClusterId: "abc", Generation: 1}
	var members raft.Configuration
	for id := range int32(3) {
		dir := [16]byte{byte(id + 1)}
		formed.Founders = append(formed.Founders, &clusterv1.Founder{NodeId: id + 1, DirectoryId: dir[:]})
		members.Servers = append(members.Servers, raft.Server{ID: raftrpc.ServerID(id + 1), Address: raftrpc.Address(id+1, dir)})
	}
	topic := []byte("0123456789abcdef")
	records := []*metadatav1.Record{
		{Kind: &metadatav1.Record_ClusterFormed{ClusterFormed: formed}},
		{Kind: &metadatav1.Record_Topic{Topic: &metadatav1.Topic{Id: topic, Name: "orders"}}},
	}
	for i, p := range []*metadatav1.Partition{{Replicas: []int32{1, 2}, Isr: []int32{2, 1}}, {Replicas: []int32{1, 2}, Isr: []int32{2}}, {Replicas: []int32{2, 3}, Isr: []int32{2, 3}}} {
		p.TopicId, p.Index, p.Leader = topic, int32(i), metadata.NoLeader
		p.Directories = [][]byte{secondDirectory[:], make([]byte, 16)}
		records = append(records, &metadatav1.Record{Kind: &metadatav1.Record_Partition{Partition: p}})
	}
	for i, address := range addresses {
		records = append(records, &metadatav1.Record{Kind: &metadatav1.Record_Broker{Broker: &metadatav1.Broker{
			Id: int32(i + 2), Incarnation: topic, RaftAddress: address, Listeners: []*clusterv1.Listener{{Name: "PLAINTEXT", Host: "localhost", Port: 9092}},
		}}})
	}
	data, err := metadata.Encode(&metadatav1.Envelope{Term: 7, NowMs: second, Records: records})
	if err != nil {
		t.Fatal(err)
	}
	stores, err := raftstore.OpenBolt(raftstore.Options{FS: vfs.OS{}, Dir: metadataDir, WriteDeadline: time.Minute, HardDeadline: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	err = errors.Join(
		datadir.SaveMeta(vfs.OS{}, ".", &datadir.Meta{NodeID: 1, ClusterID: "abc", DirectoryID: [16]byte{1}}),
		stores.Stable.SetUint64([]byte("CurrentTerm"), 7),
		stores.Log.StoreLogs([]*raft.Log{
			{Index: 1, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(members)},
			{Index: 2, Term: 7, Type: raft.LogCommand, Data: data},
		}),
		stores.Close(),
	)
	if err != nil {
		t.Fatal(err)
	}
}

func TestRecoverClusterCountsAMissingDirectoryAsAbsent(t *testing.T) {
	leftNode(t)
	second := t.TempDir()
	if err := datadir.SaveMembers(vfs.OS{}, ".", []datadir.Member{{ID: [16]byte{1}, Path: "/remounted"}, {ID: secondDirectory, Path: second}}); err != nil {
		t.Fatal(err)
	}
	if _, out, _ := run("recover-cluster", ".", "--dry-run"); !strings.Contains(out, "inSync=0 behind=0 absent=3 missingDirectories=") {
		t.Errorf("without the disk: %s", out)
	}
	if err := datadir.SaveMeta(vfs.OS{}, second, &datadir.Meta{NodeID: 1, ClusterID: "abc", DirectoryID: secondDirectory, Owner: [16]byte{1}}); err != nil {
		t.Fatal(err)
	}
	if _, out, _ := run("recover-cluster", ".", "--dry-run"); !strings.HasSuffix(out, "inSync=1 behind=1 absent=1\n") {
		t.Errorf("with the disk: %s", out)
	}
}

func TestRecoverCluster(t *testing.T) {
	leftNode(t)
	const before = `node id=1 cluster=abc generation=1 voters="[1 2 3]" lastTerm=7 lastIndex=2 lastChange=2025-11-24T16:00:00.000Z inSync=1 behind=1 absent=1` + "\n"
	golden(t, 0, before, "recover-cluster", ".", "--dry-run")
	if code, out, log := run("recover-cluster", "."); code != command.ExitUsage || out != before || !strings.Contains(log, "confirm with --yes") {
		t.Errorf("nobody can be asked: exit code %d, %s%s", code, out, log)
	}
	golden(t, 0, "1\n", "recover-cluster", ".", "--dry-run", "--format", "name")

	if code, out, log := run("recover-cluster", ".", "--yes"); code != 0 || out != before || !strings.Contains(log, "node 1 is now the only voter; start it") {
		t.Errorf("exit code %d, %s%s", code, out, log)
	}
	meta, err := datadir.LoadMeta(vfs.OS{}, ".")
	if err != nil || meta.Generation < 1_700_000_000_000 {
		t.Fatalf("%+v, %v", meta, err)
	}
	code, after, log := run("recover-cluster", ".", "--yes")
	if want := fmt.Sprintf(`node id=1 cluster=abc generation=%d voters=[1] lastTerm=8 lastIndex=4 lastChange=`, meta.Generation); code != 0 || !strings.HasPrefix(after, want) || !strings.Contains(log, "already the only voter") {
		t.Errorf("once more: exit code %d, %s%s", code, after, log)
	}

	lock, err := datadir.Lock(vfs.OS{}, ".")
	if err != nil {
		t.Fatal(err)
	}
	defer lock.Close()
	if code, _, log := run("recover-cluster", ".", "--yes"); code == 0 || !strings.Contains(log, "stop the node") {
		t.Errorf("a directory in use: exit code %d, %s", code, log)
	}
}

// Where another node runs, a majority may be left.
func TestRecoverClusterBesideOthers(t *testing.T) {
	var addresses []string
	var ports []net.Listener
	for range 2 {
		port, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer port.Close()
		ports, addresses = append(ports, port), append(addresses, port.Addr().String())
	}
	leftNode(t, addresses...)
	ports[0].Close()
	code, _, log := run("recover-cluster", ".", "--yes")
	if code == 0 || !strings.Contains(log, "node 3 is running at "+addresses[1]) || strings.Contains(log, "node 2 is running") || !strings.Contains(log, "--force") {
		t.Errorf("exit code %d, %s", code, log)
	}
	if meta, err := datadir.LoadMeta(vfs.OS{}, "."); err != nil || meta.Generation != 0 {
		t.Errorf("after the refusal: %+v, %v", meta, err)
	}
	if code, _, log := run("recover-cluster", ".", "--yes", "--force"); code != 0 {
		t.Errorf("with --force: exit code %d, %s", code, log)
	}
}

// names is a name server that knows no host, and does not answer about some.
type names struct{ silent string }

func (n names) LookupNetIP(ctx context.Context, _, host string) ([]netip.Addr, error) {
	if host != n.silent {
		return nil, &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}
	}
	<-ctx.Done()
	return nil, &net.DNSError{Err: "i/o timeout", Name: host, IsTimeout: true}
}

// A node that nobody can ask about may run. One whose name does not exist does not.
func TestRecoverClusterWithoutAnAnswer(t *testing.T) {
	leftNode(t, "node-2.example.com:5001", "node-3.example.com:5001")
	for silent, want := range map[string]string{"": "", "node-3.example.com": "node 3 may be running at node-3.example.com:5001, which cannot be resolved (lookup node-3.example.com: i/o timeout): "} {
		synctest.Test(t, func(t *testing.T) {
			search := func(ctx context.Context, s *cluster.Survivor) []string { return running(ctx, s, names{silent}) }
			asked := errors.New("asked")
			_, err := recoverCluster(t.Context(), &dump{out: new(strings.Builder)}, vfs.OS{}, ".", false, search, func(context.Context, string) error { return asked })
			if want == "" && !errors.Is(err, asked) || want != "" && !strings.HasPrefix(err.Error(), want) {
				t.Errorf("%q does not answer: %v", silent, err)
			}
		})
	}
}

// The question names what is given up.
func TestRecoverClusterAsks(t *testing.T) {
	leftNode(t)
	asked := ""
	refuse := errors.New("no")
	nobody := func(context.Context, *cluster.Survivor) []string { return nil }
	_, err := recoverCluster(t.Context(), &dump{out: new(strings.Builder)}, vfs.OS{}, ".", false, nobody, func(_ context.Context, question string) error {
		asked = question
		return refuse
	})
	if !errors.Is(err, refuse) {
		t.Errorf("a refusal: %v", err)
	}
	for _, text := range []string{"of the voters 1, 2, 3 ", "Node 1 will be the only voter", "records of 2 partitions", "their old disks: 2, 3.", "--replace-disk", "higher lastTerm", "Recover the cluster on node 1?"} {
		if !strings.Contains(asked, text) {
			t.Errorf("the question does not say %q: %s", text, asked)
		}
	}
	if meta, err := datadir.LoadMeta(vfs.OS{}, "."); err != nil || meta.Generation != 0 {
		t.Errorf("after a refusal: %+v, %v", meta, err)
	}
}
