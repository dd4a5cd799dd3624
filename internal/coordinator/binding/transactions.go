package binding

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/txn"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/logging"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	txnv1 "github.com/chronik-stream/chronik/proto/txn/v1"
)

// TransactionSettings are the properties of transactions.
type TransactionSettings struct {
	MaxTimeout      time.Duration // transaction.max.timeout.ms
	Expiration      time.Duration // transactional.id.expiration.ms
	ExpirationCheck time.Duration // transaction.remove.expired.transaction.cleanup.interval.ms
	MinISR          int32         // transaction.state.log.min.isr; 0 leaves the broker's default

	// Verifies returns transaction.partition.verification.enable.
	Verifies func() bool
	// Bytes bounds the memory of transactional ids and open transactions.
	Bytes int64
}

// Peers sends requests to the Transactions.Serve of other nodes. txnrpc.Client implements it.
type Peers interface {
	// Call returns one result for each partition of the request.
	Call(ctx context.Context, node int32, req *txnv1.Request) ([]*txnv1.Result, error)
	// Retain fails the calls to the nodes that keep rejects.
	Retain(keep func(node int32) bool)
	// Close fails all calls.
	Close()
}

// Transactions is the transaction coordinator of this broker: a Coordinator on __transaction_state that also writes
// the markers of decided transactions (markers.go), and verifies transactions for partition leaders (verify.go).
//
// Each decided transaction has a goroutine until its markers are written. Run waits for them.
type Transactions struct {
	*Coordinator[*txn.Machine]
	groups   *Groups
	peers    Peers
	settings TransactionSettings
	writers  sync.WaitGroup
	resends  resendQueue
	warnings logging.Limiter
	rejected atomic.Pointer[time.Time] // when a request last exceeded the memory limit
}

// NewTransactions returns a transaction coordinator without shards. It writes the markers of __consumer_offsets
// through groups.
func NewTransactions(o Options, s TransactionSettings, groups *Groups, peers Peers) *Transactions {
	t := &Transactions{groups: groups, peers: peers, settings: s}
	machine := txn.Options{
		MaxTimeout:      s.MaxTimeout,
		Expiration:      s.Expiration,
		ExpirationCheck: s.ExpirationCheck,
		MaxEventBytes:   o.Topic.MaxEventBytes(),
		Started:         coordinator.Now{Time: time.Now(), Millis: o.Clock.NowMillis()},
		Usage:           txn.NewUsage(s.Bytes, o.Registerer),
		Logger:          o.Logger,
		WriteMarkers:    t.startMarkers,
		Reversed:        t.reversed,
	}
	t.Coordinator = New(o, txn.Topic, func(int32) *txn.Machine { return txn.New(machine) })
	return t
}

// Run runs the coordinator until ctx is done.
func (t *Transactions) Run(ctx context.Context) error {
	err := t.Coordinator.Run(ctx)
	t.peers.Close()
	t.writers.Wait() // the machines have canceled them
	return err
}

// OnImage implements metadata.Subscriber.
func (t *Transactions) OnImage(img *metadata.Image, d *metadata.Delta) {
	if img.FeatureLevel(metadata.TransactionVersion) == 0 {
		return // a topic with the coordinator's name belongs to a user
	}
	t.Coordinator.OnImage(img, d)
	t.peers.Retain(activeIn(img))
	if truncates(img, d) {
		t.abortReversed()
	}
}

// NewTopic returns the request that creates __transaction_state.
func (t *Transactions) NewTopic() *clusterv1.CreateTopics_Topic {
	// An unclean election could lose a decision after some of its markers are written.
	return t.NewCleanTopic(int(t.settings.MinISR))
}

// Handle serves a request of a producer, and returns the identity for its next request.
//
// The partitions of a txn.Add must be in Image. The coordinator would otherwise take them for deleted, and skip their
// markers.
func (t *Transactions) Handle(ctx context.Context, r txn.Request) (txn.Producer, error) {
	handle := func(m *txn.Machine, now coordinator.Now, done func(txn.Producer, error)) coordinator.Result {
		return m.Handle(now, r, done)
	}
	p, err := Await(ctx, t.SubmitWrite, r.TransactionalID(), handle)
	if unchecked, ok := errors.AsType[txn.UncheckedError](err); ok {
		end := r.(txn.End)
		end.Checked, end.CheckErr = true, t.checkRecords(ctx, end.Transaction, unchecked)
		return t.Handle(ctx, end)
	}
	if errors.Is(err, txn.ErrNoRoom) {
		t.makeRoom(ctx)
		if p, err = Await(ctx, t.SubmitWrite, r.TransactionalID(), handle); errors.Is(err, txn.ErrNoRoom) {
			t.rejected.Store(new(time.Now()))
			const msg = "transaction coordinator is at its memory limit"
			t.warnings.Warn(t.o.Logger, msg, msg, "advice", "raise memory.limit, or use fewer transactional ids")
		}
	}
	return p, err
}

// makeRoom expires idle ids early. The memory limit is that of the broker, so it asks every shard.
func (t *Transactions) makeRoom(ctx context.Context) {
	partitions := t.shards.Partitions()
	results := make(chan error, len(partitions))
	done := func(err error) { results <- err }
	for _, p := range partitions {
		t.shards.Submit(p, coordinator.Event[*txn.Machine]{
			Run:  func(m *txn.Machine, now coordinator.Now) coordinator.Result { return m.MakeRoom(now, done) },
			Fail: done, Writes: true,
		})
	}
	for range partitions {
		select {
		case <-results:
		case <-ctx.Done():
			return
		}
	}
}

// Partitions returns the partitions of a producer's ongoing transaction, according to committed state.
func (t *Transactions) Partitions(ctx context.Context, of txn.Transaction) (txn.Partitions, error) {
	// This counts as a write, because a coordinator that cannot commit could not end the transaction.
	return Await(ctx, t.SubmitWrite, of.ID, func(m *txn.Machine, _ coordinator.Now, done func(txn.Partitions, error)) coordinator.Result {
		return m.Verify(of, done)
	})
}

// Describe returns the committed state of a transactional id.
func (t *Transactions) Describe(ctx context.Context, id string) (txn.Metadata, error) {
	return Await(ctx, t.Submit, id, func(m *txn.Machine, _ coordinator.Now, done func(txn.Metadata, error)) coordinator.Result {
		return m.Describe(id, done)
	})
}

// List returns the transactional ids of this broker that match. It fails while a shard is loading, because clients
// would take a partial list for the whole one.
func (t *Transactions) List(ctx context.Context, match func(*txn.Metadata) bool) ([]txn.Listed, error) {
	var all []txn.Listed
	for _, p := range t.shards.Partitions() {
		list, err := Await(ctx, t.submitTo, p, func(m *txn.Machine, _ coordinator.Now, done func([]txn.Listed, error)) coordinator.Result {
			return m.List(match, done)
		})
		switch {
		case err == nil:
			all = append(all, list...)
		case errors.Is(err, coordinator.ErrUnconfirmed), errors.Is(err, coordinator.ErrLoadFailed): // there may be no other broker that lists them
			return nil, coordinator.ErrUnavailable
		case !errors.Is(err, coordinator.ErrNotCoordinator):
			return nil, err
		}
	}
	return all, nil
}

func (t *Transactions) submitTo(partition int32, run func(*txn.Machine, coordinator.Now) coordinator.Result, fail func(error)) {
	t.shards.Submit(partition, coordinator.Event[*txn.Machine]{Run: run, Fail: fail})
}

// callTimeout bounds a request between a coordinator and a leader, on both sides.
const callTimeout = 5 * time.Second

// Serve serves the request of a coordinator or a partition leader. It is a txnrpc.Handler.
func (t *Transactions) Serve(ctx context.Context, req *txnv1.Request) []*txnv1.Result {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	errs := make([]error, len(req.GetPartitions()))
	switch req.GetKind().(type) {
	case *txnv1.Request_Verify:
		t.serveVerify(ctx, req, errs)
	case *txnv1.Request_WriteMarkers:
		t.serveMarkers(ctx, req, errs)
	case *txnv1.Request_FindRecords:
		for i, at := range req.GetPartitions() {
			errs[i] = t.findRecords(ctx, req, at)
		}
	default:
		fill(errs, errors.ErrUnsupported)
	}
	results := make([]*txnv1.Result, len(errs))
	for i, err := range errs {
		results[i] = resultOf(err)
	}
	return results
}

// call has a node, which may be this one, serve a request. It returns the error of each partition.
func (t *Transactions) call(ctx context.Context, node int32, req *txnv1.Request) []error {
	errs := make([]error, len(req.GetPartitions()))
	var results []*txnv1.Result
	if node == t.o.NodeID {
		results = t.Serve(ctx, req)
	} else {
		ctx, cancel := context.WithTimeout(ctx, callTimeout)
		defer cancel()
		var err error
		if results, err = t.peers.Call(ctx, node, req); err != nil {
			return fill(errs, unavailable(err.Error()))
		}
	}
	for i, r := range results {
		errs[i] = errorOf(r)
	}
	return errs
}
