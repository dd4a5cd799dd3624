package upgrade

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/test/harness/proctest"
)

// fixture is a set of data directories that a release has written.
type fixture struct {
	release
	name     string
	nodes    int
	replicas int16
	secured  bool // it has users and ACLs
}

func (d fixture) hasWorkInFlight() bool { return d.release != v010 && d.release != v020 }

// TestEarlierData opens data directories of earlier releases and checks that clients see what they saw then. The
// cluster then takes writes, gets the newest features and, with three nodes, three replicas, and each node dies once.
func TestEarlierData(t *testing.T) {
	for _, d := range []fixture{
		{v010, "one-killed", 1, 1, false},
		{v010, "three-stopped", 3, 1, false},
		{v020, "one-killed", 1, 1, false},
		{v020, "three-replicated", 3, 3, true},
		{v030, "one-power-cut", 1, 1, false},
		{v030, "three-replicated", 3, 3, true},
		{v040, "one-power-cut", 1, 1, false},
		{v040, "three-replicated", 3, 3, true},
	} {
		t.Run(d.version+"/"+d.name, func(t *testing.T) {
			base := filepath.Join("testdata", d.version, d.name)
			archive, saw := base+".tar.gz", base+".txt"
			if *update {
				writeEarlierData(t, d, archive, saw)
			}
			dir := unpack(t, archive)
			synctest.Test(t, func(t *testing.T) { openEarlierData(t, d, dir, loadView(t, saw)) })
		})
	}
}

// openEarlierData runs this version on data directories, on the day on which they were written: nothing in them has expired.
func openEarlierData(t *testing.T, d fixture, dir string, saw savedView) {
	time.Sleep(time.Until(saw.at))
	ctx, cancel := context.WithTimeout(context.Background(), time.Hour)
	defer cancel()
	options := testcluster.Options{Nodes: d.nodes, Rand: rand.New(rand.NewPCG(1, 1)), Flush: time.Millisecond, RaftWrite: time.Millisecond}
	common := []kgo.Opt{kgo.WithDecompressor(decompressor{})}
	if d.secured {
		options.Properties, common = securedProperties, append(common, asAdmin)
	}
	c := testcluster.New(t, options)
	defer c.Close()
	for i, n := range c.Nodes {
		if err := n.Load(filepath.Join(dir, fmt.Sprintf("node-%d", i+1))); err != nil {
			t.Fatal(err)
		}
	}
	start := func() {
		t.Helper()
		c.Start()
		if err := c.AwaitReady(ctx); err != nil {
			t.Fatal(err)
		}
	}
	new := func(opts ...kgo.Opt) *kgo.Client {
		return c.Client("client", slices.Concat(common, opts)...)
	}
	look := func() []string {
		t.Helper()
		lines, err := view(ctx, new)
		for end := time.Now().Add(time.Minute); err != nil && time.Now().Before(end); lines, err = view(ctx, new) {
			time.Sleep(50 * time.Millisecond) // a node has died, and its partitions get other leaders
		}
		if err != nil {
			t.Fatal(err)
		}
		return lines
	}
	start()
	compare(t, "earlier data", saw.lines, look())

	k := new()
	defer k.Close()
	adm := kadm.NewClient(k)
	awaitInSync(ctx, t, adm, int(d.replicas))
	if d.secured {
		checkAccess(ctx, t, d, func(opts ...kgo.Opt) *kgo.Client { return c.Client("client", opts...) })
	}
	if d.hasWorkInFlight() {
		f := newInFlight(ctx, t, new)
		defer f.k.Close()
		f.finish()
	}
	checkSequences(ctx, t, k)
	for topic, partitions := range map[string]int32{orders: 3, prices: 1} {
		for p := range partitions {
			b := newProducer(ctx, t, k).batch()
			b.Add(time.Now().UnixMilli(), []byte("key"), []byte("written by this version"))
			if _, err := send(ctx, k, topic, p, b); err != nil {
				t.Fatal(err)
			}
		}
	}
	var offsets kadm.Offsets
	offsets.Add(kadm.Offset{Topic: orders, Partition: 2, At: 31, LeaderEpoch: -1, Metadata: "by this version"})
	if err := adm.CommitAllOffsets(ctx, "nightly", offsets); err != nil {
		t.Fatal(err)
	}
	want := settled(look())

	upgradeFeatures(ctx, t, adm)
	later := new() // a connection knows the APIs that there were at its start
	defer later.Close()
	adm = kadm.NewClient(later)
	user := kadm.UpsertSCRAM{User: "alice", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "secret"}
	if users, err := adm.AlterUserSCRAMs(ctx, nil, []kadm.UpsertSCRAM{user}); err != nil || users.Error() != nil {
		t.Fatal(err, users.Error())
	}
	replicas := 1
	if d.nodes == 3 {
		replicas = 3
		replicate(ctx, t, adm)
		awaitInSync(ctx, t, adm, replicas)
	}
	for _, n := range c.Nodes {
		n.Kill()
		if replicas > 1 { // the others have everything
			compare(t, fmt.Sprintf("without %s", n.Name), want, settled(look()))
		}
		start()
		awaitInSync(ctx, t, adm, replicas)
		compare(t, fmt.Sprintf("%s is back", n.Name), want, settled(look()))
		if users, err := adm.DescribeUserSCRAMs(ctx); err != nil || len(users[user.User].CredInfos) != 1 {
			t.Fatalf("%s is back: users %v, %v", n.Name, users, err)
		}
	}
}

// decompressor is for clients in fake time: the one of kgo closes channels when its memory is freed, which may be after the end of that time.
type decompressor struct{}

func (decompressor) Decompress(p []byte, codec kgo.CompressionCodecType) ([]byte, error) {
	return record.Decompress(record.Codec(codec), p, 1<<20)
}

// settled leaves out what ends by itself: the sessions of members.
func settled(lines []string) []string {
	return slices.DeleteFunc(lines, func(line string) bool { return strings.HasPrefix(line, "group ") })
}

// compare names the lines in which two views differ.
func compare(t *testing.T, when string, want, got []string) {
	t.Helper()
	less := func(all, without []string) (left []string) {
		for _, line := range all {
			if !slices.Contains(without, line) {
				left = append(left, line)
			}
		}
		return left
	}
	if slices.Equal(want, got) {
		return
	}
	t.Fatalf("%s: clients saw %d lines and see %d now.\nNo longer there:\n%s\nNew:\n%s", when, len(want), len(got),
		strings.Join(less(want, got), "\n"), strings.Join(less(got, want), "\n"))
}

// checkSequences has the producer of the topic single go on: its last batches are known, the next one is taken, a gap is refused.
func checkSequences(ctx context.Context, t *testing.T, k *kgo.Client) {
	t.Helper()
	var set kadm.TopicsSet
	set.Add(single, 0)
	known, err := kadm.NewClient(k).DescribeProducers(ctx, set)
	if err != nil {
		t.Fatal(err)
	}
	was := known.SortedProducers()[0]
	p := &producer{id: was.ProducerID, epoch: was.ProducerEpoch}
	ends := was.LastSequence + 1
	at := time.Now().UnixMilli()
	for p.sequence < ends+sequencedBatch {
		want := int64(p.sequence)
		if got, err := p.send(ctx, k, at); err != nil || got != want {
			t.Fatalf("sequence %d of a producer that had written up to %d is at offset %d: %v", want, ends-1, got, err)
		}
	}
	p.sequence += sequencedBatch
	if _, err := p.send(ctx, k, at); !errors.Is(err, kerr.OutOfOrderSequenceNumber) {
		t.Fatalf("a gap in the sequence: %v", err)
	}
}

// upgradeFeatures gives the cluster the newest level of every feature, as "cluster upgrade" does.
func upgradeFeatures(ctx context.Context, t *testing.T, adm *kadm.Client) {
	t.Helper()
	var updates []kadm.FeatureUpdate
	for _, f := range metadata.SupportedFeatures() {
		updates = append(updates, kadm.FeatureUpdate{Feature: f.Name, MaxVersionLevel: int16(f.Max), UpgradeType: 1})
	}
	answers, err := adm.UpdateFeatures(ctx, false, updates...)
	if err == nil {
		err = answers.Error()
	}
	if err != nil {
		t.Fatal(err)
	}
}

// replicate gives every partition a replica on each of three nodes.
func replicate(ctx context.Context, t *testing.T, adm *kadm.Client) {
	t.Helper()
	topics, err := adm.ListTopicsWithInternal(ctx)
	if err != nil {
		t.Fatal(err)
	}
	var req kadm.AlterPartitionAssignmentsReq
	topics.EachPartition(func(p kadm.PartitionDetail) {
		first := p.Replicas[0]
		req.Assign(p.Topic, p.Partition, []int32{first, first%3 + 1, (first+1)%3 + 1})
	})
	answers, err := adm.AlterPartitionAssignments(ctx, req)
	if err == nil {
		err = answers.Error()
	}
	if err != nil {
		t.Fatal(err)
	}
}

// awaitInSync waits until every partition has a leader and all of its replicas, at least so many, in sync.
func awaitInSync(ctx context.Context, t *testing.T, adm *kadm.Client, replicas int) {
	t.Helper()
	for {
		topics, err := adm.ListTopicsWithInternal(ctx)
		behind := ""
		topics.EachPartition(func(p kadm.PartitionDetail) {
			if p.Leader < 0 || len(p.ISR) < max(len(p.Replicas), replicas) {
				behind = fmt.Sprintf("%s-%d: leader %d, replicas %v, in sync %v", p.Topic, p.Partition, p.Leader, p.Replicas, p.ISR)
			}
		})
		if err == nil && behind == "" {
			return
		}
		if ctx.Err() != nil {
			t.Fatalf("%s (%v)", behind, err)
		}
		time.Sleep(50 * time.Millisecond)
	}
}

// writeEarlierData has a release fill data directories, and writes down what its clients see. One node is killed then, three are stopped.
func writeEarlierData(t *testing.T, d fixture, archive, saw string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 2*proctest.Patience)
	defer cancel()
	args := []string{"-o", "offsets.topic.num.partitions=3", "-o", "log.cleaner.backoff.ms=100", "-o", "log.retention.check.interval.ms=100"}
	if d.nodes > 1 { // the metadata lie in a snapshot and in the log after it
		args = append(args, "-o", "raft.snapshot.threshold=10", "-o", "raft.snapshot.interval.ms=100", "-o", "raft.trailing.logs=5")
	}
	if d.secured {
		args = append(args, "-o", "authorizer.class.name="+config.StandardAuthorizer, "-o", "super.users=User:ANONYMOUS")
	}
	if d.hasWorkInFlight() {
		args = append(args, "-o", "transaction.state.log.num.partitions=3", "-o", "share.coordinator.state.topic.num.partitions=3")
	}
	dir := t.TempDir()
	cl := proctest.Run(t, proctest.Config{Bin: d.binary(t), Dir: dir, Nodes: d.nodes, Args: args})
	new := clientsOf(t, cl)
	member := fill(ctx, t, new, d)
	defer member.Close()
	cutPower := func() {}
	if d.hasWorkInFlight() {
		f := newInFlight(ctx, t, new)
		defer f.k.Close()
		f.start(d.replicas)
		if d.nodes == 1 {
			cutPower = f.writeAhead(cl.Nodes[0].DataDir)
		}
	}
	lines, err := view(ctx, new)
	if err != nil {
		t.Fatal(err)
	}
	saveView(t, saw, lines)
	if d.nodes == 1 {
		cl.Kill()
		cutPower()
	} else {
		for _, n := range cl.Nodes {
			n.Signal(syscall.SIGTERM)
		}
		for _, n := range cl.Nodes {
			if err := n.Wait(); err != nil {
				t.Fatalf("node %d: %v", n.ID, err)
			}
		}
	}
	pack(t, dir, archive)
}
