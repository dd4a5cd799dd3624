package broker

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/broker/telemetry"
	"github.com/chronik-stream/chronik/internal/config"
	decisions "github.com/chronik-stream/chronik/internal/controller"
	"github.com/chronik-stream/chronik/internal/coordinator/binding"
	"github.com/chronik-stream/chronik/internal/coordinator/group"
	"github.com/chronik-stream/chronik/internal/coordinator/sharerpc"
	"github.com/chronik-stream/chronik/internal/listener"
	"github.com/chronik-stream/chronik/internal/logdirs"
	"github.com/chronik-stream/chronik/internal/logdirs/moves"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/platform/logging"
	"github.com/chronik-stream/chronik/internal/platform/memory"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/quota"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/security/acl"
	"github.com/chronik-stream/chronik/internal/security/audit"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
	"github.com/chronik-stream/chronik/internal/testutil/vnet"
	"github.com/chronik-stream/chronik/internal/wire"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// box is a broker alone in a bubble: the real listener, replicas and storage over
// memory files and a virtual network, and a controller that decides at once. It can be stopped and started again.
type box struct {
	t       testing.TB
	net     *vnet.Network
	fs      *vfstest.Mem
	disk    *vfstest.Faults // fs, as the broker sees it
	flush   time.Duration   // how long a flush of it takes; see mount
	clock   *clock.Manual
	ctl     *boxController
	set     Settings
	group   binding.GroupSettings
	offsets binding.TopicSettings // also those of __transaction_state
	txns    binding.TransactionSettings
	flags   []config.Setting   // of the configuration that requests show and change
	logins  *Authentication    // how clients must log in, but for those of OUTSIDE; nil: they need not
	rights  *acl.Settings      // of the authorizer; nil: there is none
	at      *listener.Endpoint // of boxPort; nil: plaintext
	loggers *logging.Loggers
	tails   int64 // the size of the tail cache

	// Outside of a bubble: a real port, and files of the operating system in this directory.
	tcp  net.Listener
	path string

	broker *Broker
	reg    *prometheus.Registry // of the life that runs
	end    func()
	lives  byte

	exported [][]byte // the metrics that clients have pushed

	superseded bool // another broker may lead what this one leads
	cutOff     bool // the result of Options.CutOff
	audit      *audit.Log
	shareStore *faultyShareStore
}

// boxPort is the port of the listener PLAINTEXT, outsidePort that of OUTSIDE, which the brokers in boxController.outside have too.
const boxPort, outsidePort = 9092, 9093

// inBox runs a test in a bubble, with the bubble's own t, and a box that has been started.
func inBox(t *testing.T, test func(t *testing.T, b *box), change ...func(b *box)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		b := newBox(t)
		for _, c := range change {
			c(b)
		}
		b.start()
		defer func() { // also after a Fatal
			b.stop()
			b.net.Close()
		}()
		test(t, b)
	})
}

// overTCP is a box on a real port and real files, outside of a bubble. It is stopped when the test ends.
func overTCP(t testing.TB, change ...func(b *box)) *box {
	t.Helper()
	b := newBox(t)
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	b.must(err)
	b.tcp, b.path, b.disk = ln, t.TempDir(), vfstest.NewFaults(vfs.OS{})
	for _, c := range change {
		c(b)
	}
	b.start()
	t.Cleanup(b.stop)
	return b
}

// settle waits until everything has come to rest.
func (b *box) settle() {
	if b.tcp == nil {
		synctest.Wait()
		return
	}
	b.must(b.broker.opts.Replicas.Wait(context.Background()))
}

// connect dials the broker.
func (b *box) connect(ctx context.Context, network, address string) (net.Conn, error) {
	if b.tcp != nil {
		return (&net.Dialer{}).DialContext(ctx, network, b.tcp.Addr().String())
	}
	return b.net.Host("client").DialContext(ctx, network, address)
}

func newBox(t testing.TB) *box {
	b := &box{
		t: t, net: vnet.New(nil), path: "/data", fs: vfstest.NewMem(), clock: clock.NewManual(1_700_000_000_000),
		set: Settings{
			AutoCreateTopics: true, DeleteTopics: true, NumPartitions: 2, DefaultReplicationFactor: 1,
			RequestMaxBytes: 100 << 20, FetchMaxBytes: 55 << 20, FetchSessions: 1000, DescribedPartitions: 2000,
		},
		group: binding.GroupSettings{
			MinSessionTimeout: 6 * time.Second, MaxSessionTimeout: 30 * time.Minute, InitialRebalanceDelay: time.Second,
			MaxSize: 1000, MaxOffsetMetadata: 4096, OffsetsRetention: 7 * 24 * time.Hour, OffsetsRetentionCheck: 10 * time.Minute,
			MemberBytes: listener.DefaultMemory,
		},
		txns: binding.TransactionSettings{
			MaxTimeout: 15 * time.Minute, Expiration: 7 * 24 * time.Hour, ExpirationCheck: time.Hour, Bytes: listener.DefaultMemory,
			Verifies: func() bool { return true },
		},
		offsets: binding.TopicSettings{Partitions: 5, ReplicationFactor: 1, SegmentBytes: 100 << 20, WriteTimeout: 5 * time.Second},
	}
	b.loggers = logging.New(slog.DiscardHandler, slog.LevelInfo)
	b.disk = vfstest.NewFaults(b.fs)
	b.must(b.fs.MkdirAll("/data"))
	b.must(b.fs.SyncDir("/"))
	b.ctl = newBoxController(t)
	return b
}

// start runs a life of the broker process.
func (b *box) start() {
	b.t.Helper()
	b.lives++
	log, reg := slog.New(slog.DiscardHandler), prometheus.NewRegistry()
	b.reg = reg
	cfg, err := config.Load(config.Sources{Flags: b.flags})
	b.must(err)
	live := config.NewLive(cfg)
	directory := metadata.ID{15: 200}
	replicas, err := replica.New(replica.Options{
		NodeID: 1, Resolve: live.Topic, Created: b.ctl.created, Logger: log, Registerer: reg,
		MaxLag: 10 * time.Second, Follow: func(*replica.Partition, int32, int32) {}, ChangeISRs: func(context.Context, []*replica.ISRChange) error { return nil },
		Failed: func(context.Context, []replica.FailedLog) error { return nil }, Slow: func() bool { return false }, Lease: func() bool { return !b.superseded },
	})
	b.must(err)
	dir, err := storage.OpenDirectory(storage.DirectoryOptions{
		FS: b.disk, Path: b.path, Clock: b.clock, Logger: log, Registerer: reg, ID: directory, OnFlush: replicas.NewOnFlush(), OnFail: replicas.OnFail,
		TailBytes: b.tails,
	})
	b.must(err)
	b.must(dir.Recover(b.t.Context()))
	replicas.Open(dir.Set())
	coordinators := binding.Options{NodeID: 1, Replicas: replicas, Clock: b.clock, Logger: log, Registerer: reg, Topic: b.offsets}
	shareState := binding.NewShareState(coordinators, 0, new(memory.Budget), b.ctl, sharerpc.NewStateClient(nil))
	b.group.Config, b.group.Authorizer, b.group.ShareState = live.Config, b.rights, shareState
	groups := binding.NewGroups(coordinators, b.group)
	txns := binding.NewTransactions(coordinators, b.txns, groups, noPeers{})
	account := memory.New(listener.DefaultMemory)
	shares := b.newShares(live, replicas, shareState)
	quotas := quota.New(quota.Options{})
	b.broker, err = New(Options{
		NodeID: 1, Controller: b.ctl, Groups: groups, Replicas: replicas, Clock: b.clock, Logger: log, Registerer: reg, Memory: account, Quotas: quotas,
		Directories:    func() []logdirs.Status { return []logdirs.Status{{Path: datadir.Absolute(b.path), Logs: dir}} },
		CutOff:         func() bool { return b.cutOff },
		Mover:          moves.New(moves.Options{NodeID: 1, Replicas: replicas, Logger: log}),
		TxnCoordinator: txns, Transactions: txns, ShareState: shareState, Shares: shares, ShareLag: localShareLag(shareState, replicas, log),
		Configs: live, Loggers: b.loggers, Audit: b.audit, Settings: b.set, Authorizer: b.rights, Authentication: func(c *listener.Client) *Authentication {
			if c.Endpoint().Name == "OUTSIDE" {
				return nil
			}
			return b.logins
		},
	})
	b.must(err)
	b.broker.opts.Telemetry = telemetry.NewReceiver(telemetry.Options{
		NodeID: 1, MaxBytes: int(cfg.TelemetryMaxBytes), Delta: cfg.TelemetryDelta, Logger: log, Registerer: reg,
		Export: func(request []byte) { b.exported = append(b.exported, request) },
	})
	ln := b.tcp
	if ln == nil {
		ln, err = b.net.Host("b1").Listen(b.t.Context(), "tcp", fmt.Sprint(":", boxPort))
		b.must(err)
	}
	ports := []listener.Port{{Listener: ln, Endpoint: b.at}}
	if slices.Contains(b.ctl.outside, 1) {
		second, err := b.net.Host("b1").Listen(b.t.Context(), "tcp", fmt.Sprint(":", outsidePort))
		b.must(err)
		ports = append(ports, listener.Port{Listener: second, Endpoint: &listener.Endpoint{Name: "OUTSIDE"}})
	}
	l, err := listener.New(listener.Options{Handler: b.broker, Logger: log, Registerer: reg, Memory: account}, ports...)
	b.must(err)

	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	for name, run := range map[string]func(context.Context) error{"storage": dir.Run, "replicas": replicas.Run, "groups": groups.Run, "txns": txns.Run, "share state": shareState.Run, "shares": shares.Run, "listener": l.Run} {
		running.Go(func() {
			if err := run(ctx); err != nil && !errors.Is(err, context.Canceled) {
				b.t.Errorf("%s ended: %v", name, err)
			}
		})
	}
	b.ctl.register(1, b.lives, directory)
	b.ctl.subscribe(boxReconfigurer{live, replicas}, quotas, replicas, shareState, groups, txns, b.broker, b.broker.opts.Telemetry)
	b.ctl.unfence(1)
	b.end = func() {
		b.ctl.subscribe()
		b.broker.Close()
		cancel()
		running.Wait()
		b.must(dir.Close(context.Background()))
	}
	b.settle()
}

// boxReconfigurer applies new defaults of topics, as that of package node does.
type boxReconfigurer struct {
	live     *config.Live
	replicas *replica.Manager
}

func (r boxReconfigurer) OnImage(img *metadata.Image, d *metadata.Delta) {
	if !d.HasResource(metadata.ResourceBroker, "") && !d.HasResource(metadata.ResourceBroker, "1") {
		return
	}
	_ = r.live.Set(config.Dynamic{ClusterDefault: img.Config(metadata.ResourceBroker, ""), Broker: img.Config(metadata.ResourceBroker, "1")})
	r.replicas.Reconfigure()
}

// mount gives the next life of the broker a disk.
func (b *box) mount(fs *vfstest.Mem) {
	b.fs, b.disk = fs, vfstest.NewFaults(fs)
	if b.flush > 0 {
		b.disk.Inject(vfstest.Rule{Ops: vfstest.OpSync, Delay: b.flush})
	}
}

// stop ends the process in order; the broker's session ends with it.
func (b *box) stop() {
	b.end()
	b.ctl.fence(1)
}

func (b *box) must(err error) {
	b.t.Helper()
	if err != nil {
		b.t.Fatal(err)
	}
}

// client is a kgo client; it is closed when the test's function ends.
func (b *box) client(opts ...kgo.Opt) *kgo.Client {
	b.t.Helper()
	cl, err := kgo.NewClient(append([]kgo.Opt{
		kgo.SeedBrokers("b1:9092"), kgo.Dialer(b.connect), kgo.RequestRetries(100),
		kgo.MetadataMinAge(50 * time.Millisecond),
	}, opts...)...)
	b.must(err)
	return cl
}

// wire is a connection that sends requests in exact versions, and reads the responses in their order.
type rawConn struct {
	t    testing.TB
	conn net.Conn
	next int32
	id   string // of the client
}

func (b *box) dial() *rawConn {
	b.t.Helper()
	conn, err := b.connect(b.t.Context(), "tcp", "b1:9092")
	b.must(err)
	b.t.Cleanup(func() { conn.Close() })
	return &rawConn{t: b.t, conn: conn, id: "raw"}
}

// dialAs is dial of a client with another id.
func (b *box) dialAs(clientID string) *rawConn {
	c := b.dial()
	c.id = clientID
	return c
}

// send writes a request and returns the function that reads its response.
func (c *rawConn) send(req kmsg.Request, version int16) (read func() kmsg.Response) {
	c.t.Helper()
	c.next++
	id := c.next
	req.SetVersion(version)
	frame := kmsg.NewRequestFormatter(kmsg.FormatterClientID(c.id)).AppendRequest(nil, req, id)
	if _, err := c.conn.Write(frame); err != nil {
		c.t.Fatal(err)
	}
	return func() kmsg.Response {
		c.t.Helper()
		resp, err := c.read(req, version, id)
		if err != nil {
			c.t.Fatalf("%s version %d: %v", kmsg.NameForKey(req.Key()), version, err)
		}
		return resp
	}
}

// read reads the response to a request.
func (c *rawConn) read(req kmsg.Request, version int16, id int32) (kmsg.Response, error) {
	size := make([]byte, 4)
	if _, err := io.ReadFull(c.conn, size); err != nil {
		return nil, err
	}
	body := make([]byte, int(size[0])<<24|int(size[1])<<16|int(size[2])<<8|int(size[3]))
	if _, err := io.ReadFull(c.conn, body); err != nil {
		return nil, err
	}
	if got := int32(body[0])<<24 | int32(body[1])<<16 | int32(body[2])<<8 | int32(body[3]); got != id {
		return nil, fmt.Errorf("correlation id %d, want %d", got, id)
	}
	body = body[4:]
	if req.Key() != 18 && wire.Flexible(req.Key(), version) {
		if body[0] != 0 {
			return nil, fmt.Errorf("tags in the response header: %x", body[:8])
		}
		body = body[1:]
	}
	resp := req.ResponseKind()
	if err := resp.ReadFrom(body); err != nil {
		return nil, err
	}
	// The decoded response must be complete: encoded again it is the same.
	if again := resp.AppendTo(nil); !bytes.Equal(again, body) {
		return nil, fmt.Errorf("the response is %x, decoded and encoded again %x", body, again)
	}
	return resp, nil
}

// do sends a request and waits for its response.
func do[R kmsg.Response](c *rawConn, req kmsg.Request, version int16) R {
	c.t.Helper()
	return c.send(req, version)().(R)
}

// boxController is the controller of a cluster of one process: it decides and publishes at once.
type boxController struct {
	t testing.TB

	img atomic.Pointer[metadata.Image] // brokers look at it while they are told of the next

	mu    sync.Mutex
	index uint64
	subs  []metadata.Subscriber
	lost  error // Submit and Quorum fail
	tried bool  // as Unregister returns it
	rnd   *rand.Rand
	asked []*clusterv1.Command
	at    *clusterv1.Listener // the address that brokers advertise; nil: their name and boxPort

	outside []int32 // brokers that have the listener OUTSIDE, which they advertise as out<id> with outsidePort
}

func newBoxController(t testing.TB) *boxController {
	c := &boxController{t: t, rnd: rand.New(rand.NewPCG(1, 1))}
	c.img.Store(metadata.Empty())
	// As in a real cluster, the first term skips no producer ids.
	c.do(&clusterv1.Command{Kind: &clusterv1.Command_ActivateController{ActivateController: &clusterv1.ActivateController{Node: 1, Term: 1}}})
	c.do(&clusterv1.Command{Kind: &clusterv1.Command_FormCluster{FormCluster: &clusterv1.FormCluster{ClusterId: "box-cluster-000000000"}}})
	return c
}

func (c *boxController) env() decisions.Env {
	return decisions.Env{
		NewID: func() (id metadata.ID) {
			for i := range id {
				id[i] = byte(c.rnd.Uint32())
			}
			return id
		},
		Intn: c.rnd.IntN, Partitions: 2,
	}
}

// Unregister implements Controller.
func (c *boxController) Unregister(ctx context.Context, node int32) (*clusterv1.Answer, bool, error) {
	a, err := c.Submit(ctx, &clusterv1.Command{Kind: &clusterv1.Command_UnregisterBroker{UnregisterBroker: &clusterv1.UnregisterBroker{BrokerId: node}}})
	return a, c.tried, err
}

func (c *boxController) do(cmd *clusterv1.Command) *clusterv1.Answer {
	c.mu.Lock()
	defer c.mu.Unlock()
	for {
		recs, answer := decisions.Decide(c.img.Load(), cmd, c.env())
		if len(recs) > 0 {
			c.index++
			img, delta := c.img.Load().Apply(c.index, recs)
			c.img.Store(img)
			for _, s := range c.subs {
				s.OnImage(img, delta)
			}
		}
		if !answer.GetMore() {
			return answer
		}
	}
}

func (c *boxController) mustDo(cmd *clusterv1.Command) *clusterv1.Answer {
	c.t.Helper()
	a := c.do(cmd)
	if err := metadata.AnswerError(a); err != nil {
		c.t.Fatal(err)
	}
	return a
}

// Image implements Controller.
func (c *boxController) Image() *metadata.Image {
	return c.img.Load()
}

// Submit implements Controller.
func (c *boxController) Submit(ctx context.Context, cmd *clusterv1.Command) (*clusterv1.Answer, error) {
	c.mu.Lock()
	lost := c.lost
	c.asked = append(c.asked, cmd)
	c.mu.Unlock()
	if lost != nil {
		<-ctx.Done()
		return nil, lost
	}
	return c.do(cmd), nil
}

// Quorum implements Controller.
func (c *boxController) Quorum(context.Context) (Quorum, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.lost != nil {
		return Quorum{}, c.lost
	}
	return Quorum{
		LeaderID: 1, LeaderEpoch: 7, HighWatermark: 42,
		Voters: []QuorumReplica{
			{ID: 1, DirectoryID: [16]byte{1}, LogEndOffset: 42, LastFetchMillis: -1, LastCaughtUpMilli: -1, Host: "b1", Port: 5001},
			{ID: 2, DirectoryID: [16]byte{2}, LogEndOffset: 40, LastFetchMillis: 1000, LastCaughtUpMilli: 900, Host: "b2", Port: 5002},
		},
	}, nil
}

func (c *boxController) setLost(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lost = err
}

// subscribe replaces the subscribers; each gets the image as a whole first.
func (c *boxController) subscribe(subs ...metadata.Subscriber) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.subs = subs
	for _, s := range subs {
		s.OnImage(c.img.Load(), metadata.Diff(metadata.Empty(), c.img.Load()))
	}
}

// register makes a process of a broker known; it stays fenced.
func (c *boxController) register(id int32, life byte, directory metadata.ID) {
	c.t.Helper()
	at := c.at
	if at == nil {
		at = &clusterv1.Listener{Name: "PLAINTEXT", Host: fmt.Sprint("b", id), Port: boxPort}
	}
	all := []*clusterv1.Listener{at}
	if slices.Contains(c.outside, id) {
		all = append(all, &clusterv1.Listener{Name: "OUTSIDE", Host: fmt.Sprint("out", id), Port: outsidePort})
	}
	c.mustDo(&clusterv1.Command{Kind: &clusterv1.Command_RegisterBroker{RegisterBroker: &clusterv1.RegisterBroker{
		Request: &clusterv1.RegisterRequest{
			NodeId: id, Incarnation: []byte{byte(id), life, 15: 1}, Directories: [][]byte{directory[:]}, ClusterId: "box-cluster-000000000",
			Listeners:   all,
			RaftAddress: fmt.Sprint("b", id, ":5001"), BootId: "boot", PreviousBrokerEpoch: -1,
			Features: metadata.AnnouncedFeatures(),
		},
	}}})
}

func (c *boxController) unfence(id int32) {
	c.t.Helper()
	c.mustDo(&clusterv1.Command{Kind: &clusterv1.Command_UnfenceBroker{UnfenceBroker: &clusterv1.UnfenceBroker{BrokerId: id, BrokerEpoch: c.Image().Broker(id).Epoch}}})
}

func (c *boxController) fence(id int32) {
	c.t.Helper()
	c.mustDo(&clusterv1.Command{Kind: &clusterv1.Command_FenceBroker{FenceBroker: &clusterv1.FenceBroker{BrokerId: id, BrokerEpoch: c.Image().Broker(id).Epoch}}})
}

// addBroker registers a broker that does not run.
func (c *boxController) addBroker(id int32) {
	c.t.Helper()
	c.register(id, 1, metadata.ID{0: byte(id), 15: 200})
	c.unfence(id)
}

// created implements replica.Options.Created for broker 1.
func (c *boxController) created(_ context.Context, created []replica.Created) error {
	cmd := &clusterv1.AssignDirectories{BrokerId: 1, BrokerEpoch: c.Image().Broker(1).Epoch}
	for _, p := range created {
		cmd.Assignments = append(cmd.Assignments, &clusterv1.AssignDirectories_Assignment{
			TopicId: p.TopicID[:], Partition: p.Partition, DirectoryId: append(make([]byte, 15), 200),
		})
	}
	return metadata.AnswerError(c.do(&clusterv1.Command{Kind: &clusterv1.Command_AssignDirectories{AssignDirectories: cmd}}))
}

// topic creates a topic as a client would, and returns its id; configs are "name=value".
func (b *box) topic(name string, partitions int32, configs ...string) metadata.ID {
	b.t.Helper()
	var entries []*clusterv1.ConfigEntry
	for _, c := range configs {
		n, v, _ := strings.Cut(c, "=")
		entries = append(entries, &clusterv1.ConfigEntry{Name: n, Value: v})
	}
	a := b.ctl.mustDo(&clusterv1.Command{Kind: &clusterv1.Command_CreateTopics{CreateTopics: &clusterv1.CreateTopics{
		Topics: []*clusterv1.CreateTopics_Topic{{Name: name, NumPartitions: partitions, ReplicationFactor: 1, Configs: entries}},
	}}})
	for _, t := range a.GetCreateTopics().GetTopics() {
		if t.GetCode() != 0 {
			b.t.Fatal(t.GetMessage())
		}
	}
	b.settle()
	return b.ctl.Image().TopicByName(name).ID
}

// groupTopic creates __consumer_offsets, so that the shards are there when the test goes on.
func (b *box) groupTopic() {
	b.t.Helper()
	if _, err := b.broker.internalTopic(b.t.Context(), group.Topic); err != nil {
		b.t.Fatal(err)
	}
	synctest.Wait()
	if n := len(b.ctl.Image().TopicByName(group.Topic).Partitions); n != 5 {
		b.t.Fatalf("%s has %d partitions", group.Topic, n)
	}
}
