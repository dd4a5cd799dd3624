package binding

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/sharerpc"
	"github.com/chronik-stream/chronik/internal/coordinator/sharestate"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/memory"
	"github.com/chronik-stream/chronik/internal/platform/problem"
	"github.com/chronik-stream/chronik/internal/storage/compaction"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	sharev1 "github.com/chronik-stream/chronik/proto/share/v1"
)

// ShareState is the share coordinator of this broker, a Coordinator on __share_group_state. It is also this broker's
// client of all share coordinators (share_state_client.go).
type ShareState struct {
	*Coordinator[*sharestate.Machine]
	ctl    Controller
	peers  *sharerpc.Client
	minISR int
	budget *memory.Budget
	resume func(sharestate.Key)
	waits  WaitsFunc
	groups *Groups // set by NewGroups

	sequence  atomic.Uint64  // of the last write
	creating  chan struct{}  // has a token while a call creates the topic
	reminders sync.WaitGroup // the goroutines of remind; Run waits for them
}

// NewShareState returns a share coordinator without shards. A minISR of 0 leaves the broker's default for its topic.
func NewShareState(o Options, minISR int, budget *memory.Budget, ctl Controller, peers *sharerpc.Client) *ShareState {
	s := &ShareState{
		ctl: ctl, peers: peers, minISR: minISR, budget: budget, resume: func(sharestate.Key) {}, creating: make(chan struct{}, 1),
	}
	machine := sharestate.Options{
		Exists: func(key sharestate.Key) bool { return s.Image().Partition(key.Topic, key.Partition) != nil },
		Resume: s.remind,
		Mirror: func(key sharestate.Key) (sharestate.Mirror, bool) { return shareMirror(s.Image(), key) },
		Budget: budget,
	}
	// A read stores the whole state again. That state may have grown under a larger segment size, here or at its leader.
	o.Topic.oversized = true
	s.Coordinator = New(o, sharestate.Topic, func(int32) *sharestate.Machine { return sharestate.New(machine) })
	s.deltas = compaction.ShareUpdates
	return s
}

// OnResume sets the function that loads a share partition of this broker that has unwritten dead letters. It must not
// block. Call OnResume before Run and Serve.
func (s *ShareState) OnResume(resume func(sharestate.Key)) { s.resume = resume }

// Run runs the coordinator until ctx is done.
func (s *ShareState) Run(ctx context.Context) error {
	err := s.Coordinator.Run(ctx)
	s.peers.Close()
	s.reminders.Wait()
	return err
}

// OnImage implements metadata.Subscriber.
func (s *ShareState) OnImage(img *metadata.Image, d *metadata.Delta) {
	if img.FeatureLevel(metadata.ShareVersion) == 0 {
		return // a topic with the coordinator's name belongs to a user
	}
	s.Coordinator.OnImage(img, d)
	s.peers.Retain(activeIn(img))
	if slices.ContainsFunc(d.Topics(), func(td *metadata.TopicDelta) bool { return img.TopicByID(td.ID) == nil }) {
		for _, p := range s.shards.Partitions() {
			// A shard that misses the event removes the state with its next sweep.
			s.shards.Submit(p, coordinator.Event[*sharestate.Machine]{Run: (*sharestate.Machine).TopicsDeleted, Fail: func(error) {}})
		}
	}
}

// NewTopic returns the request that creates __share_group_state. An unclean election would bring accepted records back.
func (s *ShareState) NewTopic() *clusterv1.CreateTopics_Topic { return s.NewCleanTopic(s.minISR) }

// Problems implements problem.Source.
func (s *ShareState) Problems() []problem.Problem {
	problems := s.Coordinator.Problems()
	if !s.budget.Exhausted() {
		return problems
	}
	return append(problems, problem.Problem{
		Kind: problem.Queues, Warning: true,
		Message: fmt.Sprintf("node %d has no memory for more share group state, so new subscriptions are not assigned; "+
			"raise memory.limit, or delete unused share groups", s.o.NodeID),
	})
}

// remind notifies the leader of a share partition of its unwritten dead letters.
func (s *ShareState) remind(key sharestate.Key) {
	p := s.Image().Partition(key.Topic, key.Partition)
	if p == nil || p.Leader == metadata.NoLeader {
		return
	}
	s.reminders.Go(func() {
		ctx, cancel := context.WithTimeout(context.Background(), sharestate.SweepInterval)
		defer cancel()
		_, _ = s.send(ctx, p.Leader, &shareRequest{op: sharev1.Operation_OPERATION_RESUME, key: key}) // the next sweep repeats it
	})
}

// Serve serves the request of another node. It is a sharerpc.Handler.
func (s *ShareState) Serve(ctx context.Context, req *sharev1.Request) *sharev1.Response {
	return s.serve(ctx, decodeShareRequest(req))
}

// serve needs no timeout: a shard fails the events that it cannot commit in time.
func (s *ShareState) serve(ctx context.Context, r *shareRequest) *sharev1.Response {
	switch r.op {
	case sharev1.Operation_OPERATION_RESUME:
		s.resume(r.key)
		return r.response(sharestate.State{}, nil)
	case sharev1.Operation_OPERATION_EPOCH_END:
		return s.epochEnd(r)
	case sharev1.Operation_OPERATION_WAITS:
		return s.serveWaits(ctx, r)
	case sharev1.Operation_OPERATION_RESTORE:
		return r.response(sharestate.State{}, s.groups.restoreShareState(ctx, r.key))
	case sharev1.Operation_OPERATION_READ:
		// The read of an undo's truncation must find that undo in this node's metadata.
		if mirror, mirrored := shareMirror(s.Image(), r.key); mirrored && mirror.LeaderEpoch < r.fence.LeaderEpoch {
			return r.response(sharestate.State{}, shareUnavailable("the coordinator's metadata is older than the leader's"))
		}
	}
	submit := s.SubmitWrite
	if r.op == sharev1.Operation_OPERATION_SUMMARY {
		submit = s.Submit
	}
	return r.response(Await(ctx, submit, r.key.String(), r.run))
}

func (r *shareRequest) run(m *sharestate.Machine, now coordinator.Now, done sharestate.Done) coordinator.Result {
	switch r.op {
	case sharev1.Operation_OPERATION_WRITE:
		return m.Write(now, r.key, r.fence, r.snapshot, done)
	case sharev1.Operation_OPERATION_UPDATE:
		return m.Amend(r.key, r.fence, r.snapshot, done)
	case sharev1.Operation_OPERATION_READ:
		return m.Read(now, r.key, r.fence.LeaderEpoch, done)
	case sharev1.Operation_OPERATION_SUMMARY:
		return m.Describe(r.key, done)
	case sharev1.Operation_OPERATION_INITIALIZE:
		return m.Initialize(now, r.key, r.fence.StateEpoch, r.snapshot, done)
	case sharev1.Operation_OPERATION_DELETE:
		return m.Delete(r.key, r.fence.StateEpoch, done)
	default:
		done(sharestate.State{}, errors.ErrUnsupported)
		return coordinator.Result{}
	}
}
