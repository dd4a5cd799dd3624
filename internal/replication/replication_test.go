package replication

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/goleak"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/controller"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/quota"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/rpc"
	"github.com/chronik-stream/chronik/internal/storage"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"
	replicav1 "github.com/chronik-stream/chronik/proto/replica/v1"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// brokers are three brokers with their disks in memory, and the cluster's metadata, which all of them see at once.
type brokers struct {
	t     *testing.T
	clock *clock.Manual // of the logs

	mu    sync.Mutex
	img   *metadata.Image
	index uint64
	rnd   *rand.Rand
	nodes map[int32]*node
	cut   map[int32]bool // brokers that reach no other
	deaf  map[int32]bool // brokers that take nothing from the streams to them
	mute  map[int32]bool // brokers that never answer on them
	slow  bool           // all links take 400 KiB a second
	late  time.Duration  // how long what a leader sends is on its way

	opened map[[2]int32]int // how many streams a follower has opened to a leader

	failsOnce                bool          // logs that are made anew do not fail again
	memory                   int64         // of each broker for records from leaders
	leaderRate, followerRate int64         // of throttled replicas, bytes a second
	isrTime                  time.Duration // that the controller takes for a change of in-sync sets
}

type node struct {
	id       int32
	fs       *vfstest.Mem
	disk     *vfstest.Faults // over fs
	dir      *storage.Directory
	replicas *replica.Manager
	leader   *Leader
	fetchers *Fetchers
	stop     func()
	registry *prometheus.Registry
	conns    map[net.Conn]bool // guarded by brokers.mu
	updates  chan func()       // images, in their order
}

func (n *node) onImage(img *metadata.Image, d *metadata.Delta) {
	n.replicas.OnImage(img, d)
	n.fetchers.OnImage(img, d)
}

func directory(id int32) metadata.ID { return metadata.ID{0: byte(id), 15: 200} }

// threeBrokers runs a test in a bubble.
func threeBrokers(t *testing.T, test func(t *testing.T, b *brokers), change ...func(*brokers)) {
	synctest.Test(t, func(t *testing.T) {
		b := &brokers{t: t, clock: clock.NewManual(1_700_000_000_000), img: metadata.Empty(), rnd: rand.New(rand.NewPCG(1, 2)), nodes: map[int32]*node{}, cut: map[int32]bool{}, deaf: map[int32]bool{}, mute: map[int32]bool{}, opened: map[[2]int32]int{}, memory: 64 << 20, leaderRate: math.MaxInt64, followerRate: math.MaxInt64}
		for _, c := range change {
			c(b)
		}
		b.do(&clusterv1.Command{Kind: &clusterv1.Command_FormCluster{FormCluster: &clusterv1.FormCluster{ClusterId: "cluster", Generation: 1}}})
		b.commit([]*metadatav1.Record{metadata.FeatureRecord(metadata.MetadataVersion, metadata.LevelReplication)})
		for id := int32(1); id <= 3; id++ {
			b.start(id, vfstest.NewMem())
		}
		synctest.Wait()
		test(t, b)
		for _, n := range b.nodes {
			n.stop()
		}
	})
}

func (b *brokers) must(err error) {
	b.t.Helper()
	if err != nil {
		b.t.Fatal(err)
	}
}

// do has the controller decide a command.
func (b *brokers) do(cmd *clusterv1.Command) *clusterv1.Answer {
	b.mu.Lock()
	defer b.mu.Unlock()
	recs, answer := controller.Decide(b.img, cmd, controller.Env{Intn: b.rnd.IntN, Partitions: 1, NewID: func() (id metadata.ID) {
		for i := range id {
			id[i] = byte(b.rnd.Uint32())
		}
		return id
	}})
	b.commitLocked(recs)
	return answer
}

func (b *brokers) commit(recs []*metadatav1.Record) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.commitLocked(recs)
}

func (b *brokers) commitLocked(recs []*metadatav1.Record) {
	if len(recs) == 0 {
		return
	}
	b.index++
	img, delta := b.img.Apply(b.index, recs)
	b.img = img
	for _, n := range b.nodes {
		n.updates <- func() { n.onImage(img, delta) }
	}
}

// start starts a broker on a disk, and registers it.
func (b *brokers) start(id int32, fsys *vfstest.Mem) {
	b.t.Helper()
	n := &node{id: id, fs: fsys, disk: vfstest.NewFaults(fsys), registry: prometheus.NewRegistry(), conns: map[net.Conn]bool{}, updates: make(chan func(), 1000)}
	cfg, err := config.Load(config.Sources{})
	b.must(err)
	logger := slog.New(slog.DiscardHandler)
	n.replicas, err = replica.New(replica.Options{
		NodeID: id, Resolve: cfg.Topic, Logger: logger, Registerer: n.registry,
		Created:    func(_ context.Context, c []replica.Created) error { return b.created(id, c) },
		Follow:     func(p *replica.Partition, leader, epoch int32) { n.fetchers.Follow(p, leader, epoch) },
		ChangeISRs: func(_ context.Context, c []*replica.ISRChange) error { return b.changeISRs(id, c) },
		Failed:     func(_ context.Context, f []replica.FailedLog) error { return b.failed(id, f) },
		Slow:       func() bool { return false },
		Lease:      func() bool { return true },
		MaxLag:     10 * time.Second,
	})
	b.must(err)
	b.must(fsys.MkdirAll("/data"))
	n.dir, err = storage.OpenDirectory(storage.DirectoryOptions{
		Needed: n.replicas.Needed, FS: n.disk, Path: "/data", Clock: b.clock, ID: directory(id), OnFlush: n.replicas.NewOnFlush(), OnFail: n.replicas.OnFail,
	})
	b.must(err)
	b.must(n.dir.Recover(b.t.Context()))
	n.replicas.Open(n.dir.Set())
	throttle := func(rate *int64) *quota.Throttle { return quota.NewThrottle(func() int64 { return *rate }) }
	n.leader = NewLeader(LeaderOptions{NodeID: id, Replicas: n.replicas, Relay: noRelay{}, Throttle: throttle(&b.leaderRate), Logger: logger, Registerer: n.registry})
	n.fetchers = NewFetchers(Options{
		Relay:         noRelay{},
		ReadCommitted: func(context.Context, *replica.Partition, int32, int64) []record.Batch { return nil },
		CopyRate:      func() int64 { return 0 },
		MaxBytes:      4 << 20, MaxPartitionBytes: 1 << 20, Memory: b.memory, Backoff: time.Second, Throttle: throttle(&b.followerRate), Registerer: n.registry,
		NodeID: id, Replicas: n.replicas, Logger: logger, BrokerEpoch: func() int64 { return b.image().Broker(id).Epoch },
		Open: func(ctx context.Context, to int32) (net.Conn, error) { return b.open(ctx, id, to) },
	})
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { _ = n.dir.Run(ctx) })
	running.Go(func() { _ = n.replicas.Run(ctx) })
	running.Go(func() { _ = n.fetchers.Run(ctx) })
	running.Go(func() {
		for {
			select {
			case <-ctx.Done():
				return
			case update := <-n.updates:
				update()
			}
		}
	})
	n.stop = func() {
		b.disconnect(id)
		cancel()
		running.Wait()
		b.must(n.dir.Close(context.Background()))
		synctest.Wait()
	}
	dir := directory(id)
	b.mu.Lock()
	incarnation := []byte{byte(id), 8: byte(b.index), 15: 1}
	b.mu.Unlock()
	b.do(&clusterv1.Command{Kind: &clusterv1.Command_RegisterBroker{RegisterBroker: &clusterv1.RegisterBroker{Request: &clusterv1.RegisterRequest{
		NodeId: id, Incarnation: incarnation, Directories: [][]byte{dir[:]}, ClusterId: "cluster", Generation: 1, BootId: "boot", PreviousBrokerEpoch: -1, Rack: fmt.Sprint("rack", id),
		Listeners: []*clusterv1.Listener{{Host: "h", Port: 1}}, Features: metadata.AnnouncedFeatures(),
	}}}})
	b.mu.Lock()
	b.nodes[id] = n
	img := b.img
	n.updates <- func() { n.onImage(img, metadata.Diff(metadata.Empty(), img)) }
	b.mu.Unlock()
	synctest.Wait()
	b.do(&clusterv1.Command{Kind: &clusterv1.Command_UnfenceBroker{UnfenceBroker: &clusterv1.UnfenceBroker{BrokerId: id, BrokerEpoch: b.image().Broker(id).Epoch}}})
}

// kill ends a broker, and the controller notices it.
func (b *brokers) kill(id int32) *vfstest.Mem {
	n := b.nodes[id]
	b.mu.Lock()
	delete(b.nodes, id)
	b.mu.Unlock()
	n.stop()
	b.do(&clusterv1.Command{Kind: &clusterv1.Command_FenceBroker{FenceBroker: &clusterv1.FenceBroker{BrokerId: id, BrokerEpoch: b.image().Broker(id).Epoch}}})
	return n.fs
}

func (b *brokers) image() *metadata.Image {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.img
}

func (b *brokers) created(id int32, created []replica.Created) error {
	dir := directory(id)
	cmd := &clusterv1.AssignDirectories{BrokerId: id, BrokerEpoch: b.image().Broker(id).Epoch}
	for _, c := range created {
		if p, err := b.nodes[id].replicas.ByID(c.TopicID, c.Partition); err == nil && b.failsOnce && p.Offline() {
			b.t.Errorf("broker %d reports a new log of %s-%d, whose old one has not been replaced yet", id, c.Topic, c.Partition)
		}
		cmd.Assignments = append(cmd.Assignments, &clusterv1.AssignDirectories_Assignment{TopicId: c.TopicID[:], Partition: c.Partition, DirectoryId: dir[:]})
	}
	return metadata.AnswerError(b.do(&clusterv1.Command{Kind: &clusterv1.Command_AssignDirectories{AssignDirectories: cmd}}))
}

func (b *brokers) changeISRs(id int32, changes []*replica.ISRChange) error {
	cmd := &clusterv1.AlterPartition{BrokerId: id, BrokerEpoch: b.image().Broker(id).Epoch}
	for _, c := range changes {
		p := &clusterv1.AlterPartition_Partition{TopicId: c.TopicID[:], Index: c.Partition, LeaderEpoch: c.LeaderEpoch, PartitionEpoch: c.PartitionEpoch, Durable: c.Durable}
		for _, m := range c.ISR {
			p.Isr = append(p.Isr, &clusterv1.AlterPartition_Member{BrokerId: m.Broker, BrokerEpoch: m.BrokerEpoch})
		}
		cmd.Partitions = append(cmd.Partitions, p)
	}
	time.Sleep(b.isrTime)
	answer := b.do(&clusterv1.Command{Kind: &clusterv1.Command_AlterPartition{AlterPartition: cmd}})
	for i, a := range answer.GetAlterPartition().GetPartitions() {
		changes[i].Code, changes[i].NewPartitionEpoch, changes[i].NewISR = int16(a.GetCode()), a.GetPartitionEpoch(), a.GetIsr()
	}
	return metadata.AnswerError(answer)
}

func (b *brokers) failed(id int32, failed []replica.FailedLog) error {
	cmd := &clusterv1.FailReplicas{BrokerId: id, BrokerEpoch: b.image().Broker(id).Epoch}
	for _, f := range failed {
		cmd.Partitions = append(cmd.Partitions, &clusterv1.FailReplicas_Partition{TopicId: f.TopicID[:], Index: f.Partition, LeaderEpoch: f.LeaderEpoch, Usable: f.Usable})
	}
	answer := b.do(&clusterv1.Command{Kind: &clusterv1.Command_FailReplicas{FailReplicas: cmd}})
	for i, code := range answer.GetFailReplicas().GetCodes() {
		failed[i].Code = int16(code)
	}
	return metadata.AnswerError(answer)
}

// open connects two brokers.
func (b *brokers) open(_ context.Context, from, to int32) (net.Conn, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	n := b.nodes[to]
	if n == nil || b.cut[from] || b.cut[to] {
		return nil, errors.New("unreachable")
	}
	b.opened[[2]int32{from, to}]++
	near, far := net.Pipe()
	switch {
	case b.deaf[to]:
		return near, nil
	case b.mute[to]:
		go func() { _, _ = io.Copy(io.Discard, far) }()
		return near, nil
	}
	n.conns[far] = true
	go n.leader.Serve(context.Background(), far, rpc.Caller{Identity: rpc.Identity{NodeID: from}})
	if m := b.nodes[from]; m != nil {
		m.conns[near] = true
	}
	switch {
	case b.slow:
		return slowConn{near}, nil
	case b.late > 0:
		return lateConn{near, b.late}, nil
	}
	return near, nil
}

func (b *brokers) streamsOpened(from, to int32) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.opened[[2]int32{from, to}]
}

// impair puts a broker into deaf or mute, and breaks the streams that were open to it.
func (b *brokers) impair(id int32, set map[int32]bool) {
	b.mu.Lock()
	set[id] = true
	b.mu.Unlock()
	b.disconnect(id)
}

// lead makes a broker the leader of a topic's first partition, in a new leader epoch.
func (b *brokers) lead(id metadata.ID, leader int32) {
	p := *b.image().Partition(id, 0)
	p.Leader, p.LeaderEpoch, p.PartitionEpoch = leader, p.LeaderEpoch+1, p.PartitionEpoch+1
	b.commit([]*metadatav1.Record{metadata.PartitionRecord(id, &p)})
}

type lateConn struct {
	net.Conn
	by time.Duration
}

func (c lateConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	time.Sleep(c.by)
	return n, err
}

type slowConn struct{ net.Conn }

func (c slowConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p[:min(len(p), 40<<10)])
	time.Sleep(time.Duration(n) * time.Second / (400 << 10))
	return n, err
}

func (b *brokers) disconnect(id int32) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, n := range b.nodes {
		if n.id == id {
			for c := range n.conns {
				_ = c.Close()
			}
		}
	}
}

// topic makes a topic of one partition with a replica on each broker; the first leads.
func (b *brokers) topic(name string, configs map[string]string) metadata.ID {
	b.t.Helper()
	id := metadata.ID{0: name[0], 15: byte(200 + len(name))}
	p := &metadata.Partition{Leader: 1, Replicas: []int32{1, 2, 3}, ISR: []int32{1, 2, 3}, Directories: make([]metadata.ID, 3), Durable: true}
	recs := []*metadatav1.Record{metadata.TopicRecord(id, name), metadata.PartitionRecord(id, p)}
	if len(configs) > 0 {
		recs = append(recs, metadata.ConfigRecord(name, configs))
	}
	b.commit(recs)
	time.Sleep(time.Second) // a follower that comes before the leader is ready tries again a little later
	synctest.Wait()
	return id
}

func (b *brokers) partition(id int32, topic string) *replica.Partition {
	b.t.Helper()
	p, err := b.nodes[id].replicas.ByName([]byte(topic), 0)
	b.must(err)
	return p
}

// write appends records at the leader, one a batch.
func (b *brokers) write(leader int32, topic string, values ...string) {
	b.t.Helper()
	p := b.partition(leader, topic)
	for _, v := range values {
		build := record.NewBuilder()
		build.Add(1, nil, []byte(v))
		batch, err := build.Build()
		b.must(err)
		n := new(replica.Notifications)
		appends := []storage.Append{{Batch: batch}}
		b.must(p.AppendLeader(appends, n))
		b.must(appends[0].Err)
		n.Send()
	}
}

// has returns the values in a replica's log.
func (b *brokers) has(id int32, topic string) (values []string) {
	b.t.Helper()
	for _, batch := range b.batches(id, topic) {
		for r, err := range batch.Records(1 << 20) {
			b.must(err)
			values = append(values, string(r.Value))
		}
	}
	return values
}

func (b *brokers) batches(id int32, topic string) (all []record.Batch) {
	b.t.Helper()
	log := b.partition(id, topic).LocalLog()
	for at := log.Start(); at < log.End(); {
		s, err := log.Read(at, log.End(), 1<<20, true)
		b.must(err)
		p, err := s.ReadBytes(nil)
		b.must(err)
		at = s.Next
		s.Release()
		for len(p) > 0 {
			var batch record.Batch
			batch, p, err = record.Next(p)
			b.must(err)
			all = append(all, batch)
		}
	}
	return all
}

func (b *brokers) equal(topic string, want ...string) {
	b.t.Helper()
	for id := range b.nodes {
		if got := b.has(id, topic); !slices.Equal(got, want) {
			b.t.Errorf("broker %d has %q, want %q", id, got, want)
		}
	}
}

func TestRecordsReachAllReplicas(t *testing.T) {
	for _, caching := range []string{"false", "true"} {
		threeBrokers(t, func(t *testing.T, b *brokers) {
			b.topic("orders", map[string]string{"write.caching": caching})
			b.write(1, "orders", "a", "b", "c")
			synctest.Wait()
			time.Sleep(2 * watermarkEvery)
			b.equal("orders", "a", "b", "c")
			for id := int32(1); id <= 3; id++ {
				if hw := b.partition(id, "orders").HighWatermark(); hw != 3 {
					t.Errorf("write.caching=%s: the watermark of broker %d is %d", caching, id, hw)
				}
			}
		})
	}
}

// A broker dies with records that no other has. Another leads, and the log of the first follows it when it is back.
func TestALeaderDiesAndReturns(t *testing.T) {
	threeBrokers(t, func(t *testing.T, b *brokers) {
		id := b.topic("orders", nil)
		b.write(1, "orders", "a", "b")
		time.Sleep(time.Second)
		b.disconnectFor(1)
		b.write(1, "orders", "lost")
		disk := b.kill(1)
		time.Sleep(time.Second)
		p := b.image().Partition(id, 0)
		if p.Leader == 1 || p.Leader == metadata.NoLeader || slices.Contains(p.ISR, 1) {
			t.Fatalf("after the death of broker 1: %+v", p)
		}
		b.write(p.Leader, "orders", "c")
		time.Sleep(time.Second)
		b.equal("orders", "a", "b", "c")
		b.mu.Lock()
		b.cut[1] = false
		b.mu.Unlock()
		b.start(1, disk)
		time.Sleep(5 * time.Second)
		b.equal("orders", "a", "b", "c")
		if p := b.image().Partition(id, 0); len(p.ISR) != 3 {
			t.Errorf("broker 1 is back, and the partition is %+v", p)
		}
	})
}

// disconnectFor cuts a broker off from the others, not from the controller.
func (b *brokers) disconnectFor(id int32) {
	b.mu.Lock()
	b.cut[id] = true
	b.mu.Unlock()
	for other := range b.nodes {
		b.disconnect(other)
	}
	synctest.Wait()
}

// A follower that does not fetch leaves the ISR; until then the watermark waits for it.
func TestAFollowerThatIsCutOffLeavesTheISR(t *testing.T) {
	threeBrokers(t, func(t *testing.T, b *brokers) {
		id := b.topic("orders", nil)
		b.disconnectFor(3)
		b.write(1, "orders", "a")
		time.Sleep(900 * time.Millisecond)
		if hw := b.partition(1, "orders").HighWatermark(); hw != 0 {
			t.Errorf("the watermark is %d, and broker 3 has nothing", hw)
		}
		time.Sleep(time.Minute)
		if p := b.image().Partition(id, 0); !slices.Equal(p.ISR, []int32{1, 2}) {
			t.Errorf("%+v", p)
		}
		if hw := b.partition(1, "orders").HighWatermark(); hw != 1 {
			t.Errorf("the watermark is %d", hw)
		}
		b.mu.Lock()
		b.cut[3] = false
		b.mu.Unlock()
		time.Sleep(time.Minute)
		b.equal("orders", "a")
		if p := b.image().Partition(id, 0); len(p.ISR) != 3 {
			t.Errorf("broker 3 fetches again: %+v", p)
		}
	})
}

// A connection to the leader may be broken without a sign of it.
func TestAFollowerLeavesASilentStream(t *testing.T) {
	threeBrokers(t, func(t *testing.T, b *brokers) {
		b.impair(1, b.mute)
		b.topic("orders", nil)
		b.mu.Lock()
		b.mute[1] = false
		b.mu.Unlock()
		b.write(1, "orders", "a")
		time.Sleep(2 * silence)
		b.equal("orders", "a")
	})
}

// away cuts a broker off from the others until its replicas are out of sync of whatever write writes, and lets it return.
func (b *brokers) away(id int32, write func()) {
	b.t.Helper()
	b.disconnectFor(id)
	write()
	time.Sleep(30 * time.Second)
	b.mu.Lock()
	b.cut[id] = false
	b.mu.Unlock()
}

// untilInSync waits until all replicas of a topic are in sync, and returns how long that took.
func (b *brokers) untilInSync(topic metadata.ID) time.Duration {
	b.t.Helper()
	began := time.Now()
	for len(b.image().Partition(topic, 0).ISR) < 3 {
		if time.Since(began) > time.Hour {
			b.t.Fatalf("out of sync for ever: %+v", b.image().Partition(topic, 0))
		}
		time.Sleep(10 * time.Millisecond)
	}
	synctest.Wait() // the brokers apply the image
	return time.Since(began)
}

// metric returns a gauge or counter of a broker.
func (b *brokers) metric(id int32, name string) float64 {
	b.t.Helper()
	families, err := b.nodes[id].registry.Gather()
	b.must(err)
	for _, f := range families {
		if f.GetName() == name {
			return f.GetMetric()[0].GetGauge().GetValue() + f.GetMetric()[0].GetCounter().GetValue()
		}
	}
	b.t.Fatalf("no metric %s", name)
	return 0
}

// A batch that is larger than a message, and than the memory for records, comes alone, and does not keep what is beside it waiting.
func TestLargeBatches(t *testing.T) {
	threeBrokers(t, func(t *testing.T, b *brokers) {
		large := strings.Repeat("x", 6<<20)
		b.topic("small", nil)
		id := b.topic("large", nil)
		b.away(3, func() {
			b.write(1, "small", "a", "b")
			b.write(1, "large", "c", large, "d", large)
		})
		b.untilInSync(id)
		b.equal("small", "a", "b")
		b.equal("large", "c", large, "d", large)
		if n := b.metric(3, "chronik_replication_received_bytes_total"); n < 12<<20 {
			t.Errorf("broker 3 has received %v bytes", n)
		}
		if n := b.metric(3, "chronik_replication_memory_bytes"); n != 0 {
			t.Errorf("%v bytes are in use, and nothing is on its way", n)
		}
	}, func(b *brokers) { b.memory = 1 << 20 })
}

// A link that takes a quarter of a minute for a batch is slow, and not broken.
func TestALargeBatchOverASlowLink(t *testing.T) {
	threeBrokers(t, func(t *testing.T, b *brokers) {
		large := strings.Repeat("x", 6<<20)
		id := b.topic("large", nil)
		b.away(3, func() { b.write(1, "large", large) })
		if took := b.untilInSync(id); took > time.Minute {
			t.Errorf("6 MiB at 400 KiB a second take %v", took)
		}
		b.equal("large", large)
	}, func(b *brokers) { b.slow = true })
}

// While a disk is full, its broker does not have the same records sent again and again.
func TestAFullDiskLeavesTheNetworkAlone(t *testing.T) {
	threeBrokers(t, func(t *testing.T, b *brokers) {
		id := b.topic("t", nil)
		b.nodes[3].dir.SetSpace(storage.SpaceForNone, fmt.Errorf("the disk: %w", syscall.ENOSPC))
		for range 10 {
			b.write(1, "t", strings.Repeat("x", 1<<20))
		}
		for len(b.image().Partition(id, 0).ISR) == 3 { // till then writes wait for it
			time.Sleep(time.Second)
		}
		time.Sleep(time.Second)
		before := b.metric(3, "chronik_replication_received_bytes_total")
		time.Sleep(time.Minute)
		if n := b.metric(3, "chronik_replication_received_bytes_total") - before; n > 6<<20 {
			t.Errorf("broker 3 has received %v bytes, and thrown them away", n)
		}
		b.nodes[3].dir.SetSpace(storage.SpaceForAll, nil)
		b.untilInSync(id)
	})
}

// Writes may wait for a replica whose disk was full, so it goes on as soon as there is space.
func TestAFollowerGoesOnWhenThereIsSpace(t *testing.T) {
	for _, full := range []time.Duration{3 * time.Second, 8 * time.Second, 20 * time.Second} {
		threeBrokers(t, func(t *testing.T, b *brokers) {
			id := b.topic("t", nil)
			b.nodes[3].dir.SetSpace(storage.SpaceForNone, fmt.Errorf("the disk: %w", syscall.ENOSPC))
			b.write(1, "t", "a")
			for len(b.image().Partition(id, 0).ISR) == 3 {
				time.Sleep(time.Second)
			}
			time.Sleep(full)
			b.nodes[3].dir.SetSpace(storage.SpaceForAll, nil)
			if took := b.untilInSync(id); took > 2*time.Second {
				t.Errorf("after %v without space it is in sync %v later", full, took)
			}
		})
	}
}

// What a replica has to catch up with is throttled where its topic asks for it, and delays no record of a partition that is in sync.
func TestThrottledCatchingUp(t *testing.T) {
	for _, side := range []string{"leader", "follower"} {
		threeBrokers(t, func(t *testing.T, b *brokers) {
			configs := map[string]string{side + ".replication.throttled.replicas": "0:1,0:3"}
			slow, free := b.topic("slow", configs), b.topic("free", nil)
			values := make([]string, 20)
			for i := range values {
				values[i] = strings.Repeat(fmt.Sprint(i%10), 1<<20)
			}
			b.away(3, func() {
				b.write(1, "slow", values...)
				b.write(1, "free", values...)
				b.topic("beside", nil)
			})
			if took := b.untilInSync(free); took > 3*time.Second {
				t.Errorf("%s: a partition that is not throttled takes %v", side, took)
			}
			b.write(1, "beside", "quick")
			time.Sleep(time.Millisecond)
			if hw := b.partition(1, "beside").HighWatermark(); hw != 1 {
				t.Errorf("%s: a partition that is in sync waits for one that is not", side)
			}
			if took := b.untilInSync(slow); took < 15*time.Second || took > 30*time.Second {
				t.Errorf("%s: 20 MiB at 1 MiB a second take %v", side, took)
			}
			b.equal("slow", values...)
		}, func(b *brokers) { b.leaderRate, b.followerRate = 1<<20, 1<<20 })
	}
}

// The records of a partition arrive damaged. It is tried again until they are whole, and others go on meanwhile.
func TestAPartitionThatFailsIsTriedAgain(t *testing.T) {
	threeBrokers(t, func(t *testing.T, b *brokers) {
		id := b.topic("damaged", nil)
		b.topic("well", nil)
		flip := func() {
			f, err := b.nodes[1].fs.OpenReadWrite("/data/damaged-0/00000000000000000000.log")
			b.must(err)
			defer f.Close()
			last := make([]byte, 1)
			_, err = f.ReadAt(last, record.HeaderSize+2)
			b.must(err)
			last[0] ^= 1
			_, err = f.WriteAt(last, record.HeaderSize+2)
			b.must(err)
		}
		b.away(3, func() {
			b.write(1, "damaged", "a")
			flip()
		})
		time.Sleep(20 * time.Second)
		b.write(1, "well", "b")
		time.Sleep(time.Second)
		b.equal("well", "b")
		if got := b.has(3, "damaged"); len(got) > 0 {
			t.Errorf("broker 3 has taken %q", got)
		}
		if n := b.metric(3, "chronik_replication_failing_partitions"); n != 1 {
			t.Errorf("%v partitions fail", n)
		}
		flip()
		b.untilInSync(id)
		b.equal("damaged", "a")
		if n := b.metric(3, "chronik_replication_failing_partitions"); n != 0 {
			t.Errorf("%v partitions fail after all", n)
		}
	})
}

// Metrics tell what is out of sync, and by how much.
func TestMetricsOfReplicas(t *testing.T) {
	threeBrokers(t, func(t *testing.T, b *brokers) {
		id := b.topic("orders", map[string]string{"min.insync.replicas": "3"})
		want := func(when string, under, underMin, lag, shrinks, expands float64) {
			t.Helper()
			for name, v := range map[string]float64{
				"under_replicated": under, "under_min_isr": underMin, "follower_lag": lag, "isr_shrinks_total": shrinks, "isr_expands_total": expands,
			} {
				if got := b.metric(1, "chronik_replica_"+name); got != v {
					t.Errorf("%s: %s is %v, want %v", when, name, got, v)
				}
			}
		}
		want("at first", 0, 0, 0, 0, 0)
		b.disconnectFor(3)
		b.disconnectFor(2)
		b.write(1, "orders", "a", "b")
		time.Sleep(30 * time.Second)
		want("without the followers", 1, 1, 2, 1, 0)
		b.mu.Lock()
		clear(b.cut)
		b.mu.Unlock()
		b.untilInSync(id)
		if got := b.metric(1, "chronik_replica_isr_expands_total"); got < 1 || got > 2 {
			t.Errorf("two replicas have returned in %v steps", got)
		}
		if got := b.metric(1, "chronik_replica_under_replicated"); got != 0 {
			t.Errorf("%v partitions are under-replicated in the end", got)
		}
	})
}

func TestAStopDoesNotWaitForTheLeader(t *testing.T) {
	threeBrokers(t, func(t *testing.T, b *brokers) {
		b.impair(1, b.deaf)
		b.topic("orders", nil)
		began := time.Now()
		b.nodes[2].stop()
		if took := time.Since(began); took >= time.Second {
			t.Errorf("the leader takes nothing, and the stop of a follower takes %v", took)
		}
		delete(b.nodes, 2)
	})
}

func TestMessages(t *testing.T) {
	b, err := appendMessage([]byte("x"), &clusterv1.Founder{NodeId: 7})
	if err != nil {
		t.Fatal(err)
	}
	m := new(clusterv1.Founder)
	if _, err := readMessage(bytes.NewReader(b[1:]), m, nil); err != nil || m.GetNodeId() != 7 {
		t.Errorf("%v: %v", m, err)
	}
	if _, err := readMessage(bytes.NewReader([]byte{255, 0, 0, 0}), m, nil); err == nil {
		t.Error(fmt.Sprint("a message of 4 GB is read: ", m))
	}
}

// What a leader has appended counts as soon as it is flushed, also when another broker leads by then.
func TestAFormerLeaderTellsOfItsFlush(t *testing.T) {
	threeBrokers(t, func(t *testing.T, b *brokers) {
		id := b.topic("orders", nil)
		b.write(1, "orders", "a")
		time.Sleep(time.Second)
		stall := b.nodes[1].disk.Inject(vfstest.Rule{Ops: vfstest.OpSync, Path: "orders-0/*.log", Stall: true})
		b.write(1, "orders", "b")
		time.Sleep(100 * time.Millisecond)
		b.lead(id, 2)
		time.Sleep(2 * time.Second)
		if hw := b.partition(2, "orders").HighWatermark(); hw != 1 {
			t.Errorf("the watermark is %d while the former leader has not flushed", hw)
		}
		stall.Heal()
		time.Sleep(100 * time.Millisecond)
		if hw := b.partition(2, "orders").HighWatermark(); hw != 2 {
			t.Errorf("the watermark is %d after its flush", hw)
		}
	})
}

// What a follower had said on a stream that it has given up may reach the leader after what it says on the next one. Records go on to reach it at once.
func TestALateAnnouncement(t *testing.T) {
	threeBrokers(t, func(t *testing.T, b *brokers) {
		id := b.topic("orders", nil)
		b.write(1, "orders", "a")
		time.Sleep(time.Second)
		old, err := b.open(t.Context(), 2, 1)
		b.must(err)
		late, err := appendMessage(nil, &replicav1.Fetch{BrokerEpoch: b.image().Broker(2).Epoch, Partitions: []*replicav1.Fetch_Partition{
			{Number: 1, TopicId: id[:], LeaderEpoch: b.image().Partition(id, 0).LeaderEpoch, LastEpoch: -1},
		}})
		b.must(err)
		_, err = old.Write(late)
		b.must(err)
		synctest.Wait()
		began := time.Now()
		b.acked(id, "orders", "b")
		if took := time.Since(began); took > time.Second {
			t.Errorf("a write takes %v", took)
		}
		b.equal("orders", "a", "b")
	})
}

// The followers know of a new leader before it does itself. They ask until it has opened the partition, and then writes do not wait for them.
func TestFollowersThatComeBeforeTheirLeader(t *testing.T) {
	threeBrokers(t, func(t *testing.T, b *brokers) {
		id := b.topic("orders", nil)
		b.acked(id, "orders", "a")
		time.Sleep(time.Second)
		b.nodes[2].updates <- func() { time.Sleep(70 * time.Millisecond) }
		b.lead(id, 2)
		for b.partition(2, "orders").CheckLeader(-1) != nil {
			time.Sleep(time.Millisecond)
		}
		began := time.Now()
		b.acked(id, "orders", "b")
		if took := time.Since(began); took > 25*time.Millisecond {
			t.Errorf("the first write takes %v", took)
		}
	})
}

// What a leader had refused in the epoch before says nothing of this one.
func TestARefusalOfAnEarlierEpoch(t *testing.T) {
	threeBrokers(t, func(t *testing.T, b *brokers) {
		id := b.topic("orders", nil)
		b.lead(id, 1)
		time.Sleep(time.Second)
		f := b.nodes[2].fetchers.sources[source{leader: 1}]
		followed := f.parts[b.partition(2, "orders")]
		for epoch, fails := range []bool{false, true} {
			a := &response{parts: make([]part, 1)}
			a.message.Partitions = []*replicav1.Records_Partition{{Number: followed.number, LeaderEpoch: int32(epoch), Refusal: replicav1.Records_REFUSAL_NOT_LEADER}}
			f.take(t.Context(), a)
			if followed.held != fails {
				t.Errorf("a refusal of epoch %d, in epoch 1: the partition is held: %v", epoch, followed.held)
			}
		}
	})
}

// A log that has records which the new leader lacks is cut, which takes its disk long. Writes to other partitions do not wait for that.
func TestWritesDoNotWaitForCuts(t *testing.T) {
	threeBrokers(t, func(t *testing.T, b *brokers) {
		cut, other := b.topic("cut", nil), b.topic("other", nil)
		b.acked(cut, "cut", "a")
		b.acked(other, "other", "a")
		b.disconnectFor(1)
		b.write(1, "cut", "lost")
		time.Sleep(50 * time.Millisecond) // too short for broker 1 to leave the ISR
		for _, id := range []metadata.ID{cut, other} {
			b.lead(id, 2)
		}
		synctest.Wait() // all brokers have applied both changes of leader
		stall := b.nodes[1].disk.Inject(vfstest.Rule{Ops: vfstest.OpTruncate, Path: "cut-0/*.log", Stall: true})
		defer stall.Heal()
		b.rejoin(1)
		<-stall.First()
		began := time.Now()
		b.acked(other, "other", "b")
		if took := time.Since(began); took > time.Second {
			t.Errorf("a write takes %v", took)
		}
		b.disconnect(2)
		began = time.Now()
		b.acked(other, "other", "c")
		if took := time.Since(began); took > time.Second {
			t.Errorf("a write takes %v after the stream has broken", took)
		}
		stall.Heal()
		b.acked(cut, "cut", "b")
		for _, id := range []metadata.ID{cut, other} {
			if isr := b.image().Partition(id, 0).ISR; len(isr) != 3 {
				t.Fatalf("the ISR is %v, so the writes did not depend on broker 1", isr)
			}
		}
		b.equal("cut", "a", "b")
		b.equal("other", "a", "b", "c")
	})
}

// A former leader flushes records while they are cut off, which takes its disk long. What it lacks is sent once, when it can take that.
func TestRecordsAreNotSentToALogThatIsCut(t *testing.T) {
	threeBrokers(t, func(t *testing.T, b *brokers) {
		id := b.topic("orders", nil)
		b.acked(id, "orders", "a")
		time.Sleep(time.Second)
		flush := b.nodes[1].disk.Inject(vfstest.Rule{Ops: vfstest.OpSync, Path: "orders-0/*.log", Stall: true})
		b.disconnectFor(1)
		b.write(1, "orders", "lost")
		b.lead(id, 2)
		synctest.Wait()
		large := strings.Repeat("x", 256<<10)
		b.write(2, "orders", large)
		cut := b.nodes[1].disk.Inject(vfstest.Rule{Ops: vfstest.OpTruncate, Path: "orders-0/*.log", Stall: true})
		b.rejoin(1)
		<-cut.First()
		flush.Heal()
		time.Sleep(100 * time.Millisecond)
		cut.Heal()
		time.Sleep(time.Second)
		b.equal("orders", "a", large)
		if n := b.metric(1, "chronik_replication_received_bytes_total"); n > 300<<10 {
			t.Errorf("%v bytes are sent for a record of 256 KiB", n)
		}
	}, func(b *brokers) { b.late = time.Millisecond })
}

// A log that is being cut is to be cut again: its records are flushed while the leader says so, or another leader says so too. It is not sent records until it can take them.
func TestRecordsAreNotSentToALogThatIsToBeCutTwice(t *testing.T) {
	for _, moves := range []bool{false, true} {
		threeBrokers(t, func(t *testing.T, b *brokers) {
			id := b.topic("orders", nil)
			b.acked(id, "orders", "a")
			time.Sleep(time.Second)
			flush := b.nodes[1].disk.Inject(vfstest.Rule{Ops: vfstest.OpSync, Path: "orders-0/*.log", Stall: true})
			b.disconnectFor(1)
			b.write(1, "orders", "lost")
			lead := func(leader int32) {
				b.lead(id, leader)
				synctest.Wait()
			}
			lead(2)
			large := strings.Repeat("x", 256<<10)
			b.write(2, "orders", large)
			time.Sleep(time.Second)
			cut := b.nodes[1].disk.Inject(vfstest.Rule{Ops: vfstest.OpTruncate, Path: "orders-0/*.log", Stall: true})
			before := b.streamsOpened(1, 2)
			b.rejoin(1)
			for b.streamsOpened(1, 2) == before {
				time.Sleep(time.Millisecond)
			}
			time.Sleep(10 * time.Millisecond) // the leader is asked, and its answer is on its way
			if !moves {
				flush.Heal()
			}
			<-cut.First()
			flush.Heal()
			if moves {
				lead(3)
			}
			time.Sleep(2 * time.Second)
			cut.Heal()
			time.Sleep(2 * time.Second)
			b.equal("orders", "a", large)
			if n := b.metric(1, "chronik_replication_received_bytes_total"); n > 300<<10 {
				t.Errorf("another leader: %v: %v bytes are sent for a record of 256 KiB", moves, n)
			}
		}, func(b *brokers) { b.late = 50 * time.Millisecond })
	}
}

// A leader cannot read the records of one partition while it sends those of several. It does not take the others for unreadable too.
func TestAnUnreadablePartitionIsTheOnlyOne(t *testing.T) {
	threeBrokers(t, func(t *testing.T, b *brokers) {
		for _, topic := range []string{"bad", "good"} {
			b.topic(topic, nil)
		}
		b.disconnectFor(2)
		b.write(1, "bad", "a")
		b.write(1, "good", "a")
		b.nodes[1].disk.Inject(vfstest.Rule{Ops: vfstest.OpRead, Path: "bad-0/*.log", Err: syscall.EIO})
		b.nodes[1].disk.Inject(vfstest.Rule{Ops: vfstest.OpRead, Path: "good-0/*.log", Delay: 10 * time.Millisecond})
		b.rejoin(2)
		for range 2000 {
			time.Sleep(time.Millisecond)
			if err := b.partition(1, "good").Unreadable(); err != nil {
				t.Error(err)
				break
			}
		}
		if b.partition(1, "bad").Unreadable() == nil {
			t.Error("the records could be read: the test tests nothing")
		}
	})
}
