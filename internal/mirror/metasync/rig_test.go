package metasync

import (
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/protobuf/proto"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/controller"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/mirror"
	"github.com/chronik-stream/chronik/internal/mirror/source"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"
	mirrorv1 "github.com/chronik-stream/chronik/proto/mirror/v1"
)

// rig runs the passes of mirror "m" against a fake Kafka, with the real controller's decisions. It stands in for the
// partition leaders and the group coordinator.
type rig struct {
	t      *testing.T
	source *kfake.Cluster
	kafka  *kgo.Client
	admin  *kadm.Client
	w      *worker

	mu       sync.Mutex
	requests map[kmsg.Key]int
	before   func(kmsg.Request) kmsg.Response // may replace the source's response
	// behind is how many offsets each local partition lacks, and status may change its status further.
	behind  int64
	status  func(*mirrorv1.PartitionStatus)
	schemas *mirrorv1.SchemaStatus
	copies  []*mirrorv1.CopyRequest
	failure *mirrorv1.CopyResponse_Failure
	groups  []*mirrorv1.ListResponse_Group // with copied offsets

	epochEnds    map[int32]int64 // of each local partition
	allowedStart int64           // the highest one in any partition
}

func onRig(t *testing.T, m *clusterv1.Mirror, test func(*rig), opts ...kfake.Opt) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		r, network, log := &rig{t: t, requests: map[kmsg.Key]int{}}, &kfake.VirtualNetwork{}, slog.New(slog.DiscardHandler)
		r.source = kfake.MustCluster(append([]kfake.Opt{kfake.NumBrokers(1), kfake.Ports(9092), kfake.ClusterID("source"), kfake.ListenFn(network.Listen)}, opts...)...)
		defer r.source.Close()
		r.source.Control(func(req kmsg.Request) (kmsg.Response, error, bool) {
			resp := r.intercept(req)
			return resp, nil, resp != nil
		})
		var err error
		r.kafka, err = kgo.NewClient(kgo.SeedBrokers(r.source.ListenAddrs()...), kgo.Dialer(network.DialContext))
		r.must(err)
		defer r.kafka.Close()
		r.admin = kadm.NewClient(r.kafka)

		sources := source.New(source.Options{
			Locate:   func(string) (string, error) { return "m.properties", nil },
			ReadFile: func(string) ([]byte, error) { return []byte("bootstrap.servers=" + r.source.ListenAddrs()[0]), nil },
			Dial:     network.DialContext, Logger: log,
		})
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { _ = sources.Run(ctx) })
		defer running.Wait()
		defer cancel()

		cfg, err := config.Load(config.Sources{})
		r.must(err)
		m.Name, m.SourceClusterId, m.Topics, m.Groups = "m", "source", []string{".*"}, []string{".*"}
		r.w = newWorker(New(Options{
			NodeID: 1, Client: sources.Client, Nodes: r, Submit: r.submit, EnforcesACLs: true, Clock: clock.Wall{}, Logger: log,
			CheckDeadLetters: func(*metadata.Image, string) error { return nil },
			CheckGroup:       func(map[string]string) error { return nil },
			DescribeTopic:    cfg.DescribeTopic,
		}), m, 1, cancel)
		defer func() { r.w.closeGroupClient() }()
		r.apply(metadata.MirrorRecord(m), metadata.BrokerRecord(&metadata.Broker{
			ID: 1, Epoch: 1, Directories: []metadata.ID{{1}}, Listeners: []metadata.Listener{{Host: "h", Port: 1}},
		}))
		r.apply(controllerRecord(1))
		for _, f := range metadata.SupportedFeatures() {
			r.apply(metadata.FeatureRecord(f.Name, f.Max))
		}
		r.apply(metadata.TopicRecord(metadata.ID{1}, metadata.OffsetsTopic), metadata.PartitionRecord(metadata.ID{1}, &metadata.Partition{
			Leader: 1, Replicas: []int32{1}, ISR: []int32{1}, Directories: []metadata.ID{{1}},
		}))
		test(r)
	})
}

func controllerRecord(term uint64) *metadata.Record {
	return &metadata.Record{Kind: &metadatav1.Record_ControllerActive{ControllerActive: &metadatav1.ControllerActive{Node: 1, Term: term}}}
}

// electController replaces the worker with one that knows only the image.
func (r *rig) electController() {
	r.apply(controllerRecord(r.w.term + 1))
	r.w.closeGroupClient()
	r.w = newWorker(r.w.Syncer, r.image().Mirror("m"), r.w.term+1, r.w.stop)
}

func (r *rig) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *rig) intercept(req kmsg.Request) kmsg.Response {
	r.source.KeepControl()
	r.mu.Lock()
	r.requests[kmsg.Key(req.Key())]++
	before := r.before
	r.mu.Unlock()
	if before == nil {
		return nil
	}
	return before(req)
}

// on calls f for each request of a type. Unless it returns nil, its result is the response.
func on[R kmsg.Request](r *rig, f func(R) kmsg.Response) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.before = func(req kmsg.Request) kmsg.Response {
		if typed, ok := req.(R); ok && f != nil {
			return f(typed)
		}
		return nil
	}
}

func (r *rig) image() *metadata.Image { return r.w.img.Load() }

func (r *rig) apply(records ...*metadata.Record) {
	r.must(metadata.CheckRecords(records))
	r.w.OnImage(r.image().Apply(r.image().Index()+1, records))
}

func (r *rig) submit(_ context.Context, cmd *clusterv1.Command) (*clusterv1.Answer, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	records, answer := controller.Decide(r.image(), cmd, controller.Env{
		NewID: func() (id metadata.ID) { _, _ = rand.Read(id[:]); return id }, Intn: func(int) int { return 0 },
	})
	r.apply(records...)
	return answer, nil
}

func (r *rig) command(cmd *clusterv1.Command) {
	r.t.Helper()
	_, err := r.w.submit(r.t.Context(), cmd)
	r.must(err)
}

func (r *rig) change(action clusterv1.ChangeMirror_Action, topics ...string) {
	r.t.Helper()
	r.command(&clusterv1.Command{Kind: &clusterv1.Command_ChangeMirror{ChangeMirror: &clusterv1.ChangeMirror{Mirror: "m", Action: action, Topics: topics}}})
}

// Status implements Nodes.
func (r *rig) Status(_ context.Context, img *metadata.Image, mirror string) (*mirrorv1.StatusResponse, []int32) {
	resp := &mirrorv1.StatusResponse{Schemas: r.schemas}
	for t := range img.MirrorTopics(mirror) {
		for _, p := range r.source.PartitionInfos(t.Name) {
			end := p.HighWatermark - r.behind
			s := &mirrorv1.PartitionStatus{TopicId: t.ID[:], Index: p.Partition, HighWatermark: end, LastStable: end, LastEpoch: 3, FetchedMs: 1}
			if r.status != nil {
				r.status(s)
			}
			resp.Partitions = append(resp.Partitions, s)
		}
	}
	return resp, nil
}

// CopyOffsets implements Nodes.
func (r *rig) CopyOffsets(_ context.Context, _ int32, req *mirrorv1.CopyRequest) (*mirrorv1.CopyResponse, error) {
	if r.copies = append(r.copies, req); r.failure != nil {
		return &mirrorv1.CopyResponse{Failures: []*mirrorv1.CopyResponse_Failure{r.failure}}, nil
	}
	return &mirrorv1.CopyResponse{}, nil
}

// EpochEnds implements Nodes.
func (r *rig) EpochEnds(_ context.Context, _ int32, req *mirrorv1.EpochEndsRequest) (*mirrorv1.EpochEndsResponse, error) {
	resp := &mirrorv1.EpochEndsResponse{}
	for _, p := range req.GetPartitions() {
		end, known := r.epochEnds[p.GetLeaderEpoch()]
		if !known {
			return nil, context.DeadlineExceeded
		}
		resp.Offsets = append(resp.Offsets, end)
	}
	return resp, nil
}

// FollowStarts implements Nodes.
func (r *rig) FollowStarts(_ context.Context, _ int32, req *mirrorv1.FollowStartsRequest) error {
	for _, p := range req.GetPartitions() {
		r.allowedStart = max(r.allowedStart, p.GetLogStart())
	}
	return nil
}

// ListGroups implements Nodes.
func (r *rig) ListGroups(context.Context, *metadata.Image, string, ...*mirrorv1.Offset) (groups []*mirrorv1.ListResponse_Group) {
	for _, g := range r.groups {
		groups = append(groups, proto.CloneOf(g))
	}
	return groups
}

// pass runs one pass, and returns its notes as lines.
func (r *rig) pass() string {
	r.copies = nil
	p := &pass{worker: r.w, mirror: r.image().Mirror("m")}
	p.run(r.t.Context())
	p.publish(r.w.o.Clock.NowMillis())
	return r.notes()
}

// notes returns the current notes as lines.
func (r *rig) notes() string {
	var b strings.Builder
	for _, n := range r.w.status().GetNotes() {
		fmt.Fprintf(&b, "%s %s%s: %s\n", strings.TrimPrefix(n.GetKind().String(), "KIND_"), n.GetTopic(), n.GetGroup(), n.GetMessage())
	}
	return b.String()
}

// passes runs passes for twice the quiet period, calls each before every one, and returns the last notes.
func (r *rig) passes(each ...func()) (notes string) {
	for range 10 {
		for _, f := range each {
			f()
		}
		notes = r.pass()
		time.Sleep(time.Second)
	}
	return notes
}

// copied returns the offsets of the last pass.
func (r *rig) copied() string {
	var list []string
	for _, req := range r.copies {
		for _, g := range req.GetGroups() {
			for _, o := range g.GetOffsets() {
				t := r.image().TopicByID(metadata.ID(o.GetTopicId()))
				list = append(list, fmt.Sprintf("%s %s-%d=%d epoch %d %q", g.GetId(), t.Name, o.GetPartition(), o.GetOffset(), o.GetLeaderEpoch(), o.GetMetadata()))
			}
		}
	}
	slices.Sort(list)
	return strings.Join(slices.Compact(list), "; ")
}

func (r *rig) produce(topic string, records int) {
	r.t.Helper()
	for range records {
		r.must(r.kafka.ProduceSync(r.t.Context(), &kgo.Record{Topic: topic}).FirstErr())
	}
}

func (r *rig) commit(group, topic string, offset int64) {
	r.t.Helper()
	r.must(r.admin.CommitAllOffsets(r.t.Context(), group, kadm.Offsets{topic: {0: {Topic: topic, At: offset, LeaderEpoch: 7, Metadata: "note"}}}))
}

func (r *rig) state(topic string) clusterv1.MirrorState {
	return r.image().TopicByName(topic).Mirror.GetState()
}

func (r *rig) want(got any, want string) {
	r.t.Helper()
	if fmt.Sprint(got) != want {
		r.t.Errorf("got %q, want %q", fmt.Sprint(got), want)
	}
}

func (r *rig) wantNote(notes, want string) {
	r.t.Helper()
	if !strings.Contains(notes, want) {
		r.t.Errorf("the notes lack %q:\n%s", want, notes)
	}
}

func (r *rig) wantNoNote(notes, unwanted string) {
	r.t.Helper()
	if strings.Contains(notes, unwanted) {
		r.t.Errorf("the notes have %q:\n%s", unwanted, notes)
	}
}

func sleepQuietPeriod() { time.Sleep(mirror.QuietPeriod) }

// interfering calls do within a reading, after a number of undisturbed ones.
type interfering struct {
	*rig
	after int
	do    func()
}

// Status implements Nodes.
func (n *interfering) Status(ctx context.Context, img *metadata.Image, mirror string) (*mirrorv1.StatusResponse, []int32) {
	n.after--
	if n.after == -1 {
		n.do()
	}
	return n.rig.Status(ctx, img, mirror)
}
