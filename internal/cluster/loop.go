package cluster

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/chronik-stream/chronik/internal/controller"
	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"
)

const (
	// activationRetry is how long a leader waits before it tries again to become the
	// controller, after its barrier or its first entry has failed.
	activationRetry = 10 * time.Millisecond
	// inFlightTimeout bounds how long the stop of a raft instance waits for the entry in flight.
	inFlightTimeout = time.Second
	// maxReportDelay bounds how long a broker's report waits to share an entry with other commands.
	maxReportDelay = 2 * time.Second
)

// leadership is a term that this node leads.
type leadership struct {
	inst *instance
	term uint64
}

// loop is the controller, and the only caller of raft.Apply. While this node leads, it
// takes the queued commands, decides each of them on the image plus the records decided so
// far, proposes all records as one entry, and answers the commands when the FSM has applied
// the entry. Only one entry is in flight, so that every decision is made on the exact
// state; commands that arrive meanwhile go into the next entry.
//
// The goroutine of run owns entryTook, entryEnded, elected and active. The rest of the
// changing state is under mu: member.watch sets the leadership, readers wait for a proof of it.
type loop struct {
	o        *Options
	log      *slog.Logger
	m        *metrics
	queue    *queue
	sessions *sessions
	logEnds  *logEnds
	identity func() Identity
	// met reports whether a process of a node was heard here, and no later one.
	met       func(node int32, incarnation metadata.ID) bool
	absentees absentees

	changed chan struct{} // one token: lead or readers have changed

	mu         sync.Mutex
	lead       *leadership
	inFlight   chan struct{} // not nil while raft works on an entry or a barrier of this loop; closed at its end
	readers    []chan error  // callers of read
	changes    []memberChange
	stopped    bool
	startImage *metadata.Image // the image when lead became active, nil before that

	// Duration and end of the last entry, for reportDelay.
	entryTook  time.Duration
	entryEnded time.Time

	elected *leadership // the last leadership whose barrier has passed
	active  *leadership // the leadership in which this loop is the active controller
}

func newLoop(o *Options, m *metrics, q *queue, s *sessions, identity func() Identity) *loop {
	l := &loop{
		o: o, log: o.Logger, m: m, queue: q, sessions: s, identity: identity, changed: make(chan struct{}, 1),
		logEnds: newLogEnds(q, o.Timing.LogEnds), met: func(int32, metadata.ID) bool { return true },
		absentees: absentees{epochs: map[int32]int64{}, wake: make(chan struct{}, 1)},
	}
	l.logEnds.image = l.image
	return l
}

// beginTerm notes that this node leads term.
func (l *loop) beginTerm(inst *instance, term uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.stopped {
		return
	}
	l.lead, l.startImage = &leadership{inst, term}, nil
	signal(l.changed)
}

// endTerm ends the leadership of an instance, whatever its term. Waiting commands are
// refused at once, so that their senders can try the next leader.
func (l *loop) endTerm(inst *instance) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.lead != nil && l.lead.inst == inst {
		l.refuseAll(errNotController)
		l.lead = nil
	}
}

// refuseAll refuses the waiting commands and readers with err, and closes the queue. The
// caller holds mu.
func (l *loop) refuseAll(err error) {
	l.queue.close(err)
	l.sessions.end()
	for _, r := range l.readers {
		r <- err
	}
	for _, c := range l.changes {
		c.done <- err
	}
	l.readers, l.changes = nil, nil
	l.m.active.Set(0)
}

// endTermAndWait ends the leadership of an instance that is about to stop, and waits for
// the entry in flight: raft never answers the future of an entry that is committed while
// raft shuts down.
func (l *loop) endTermAndWait(inst *instance) {
	l.endTerm(inst)
	l.mu.Lock()
	inFlight := l.inFlight
	l.mu.Unlock()
	if inFlight == nil {
		return
	}
	t := time.NewTimer(inFlightTimeout)
	defer t.Stop()
	select {
	case <-inFlight:
	case <-t.C:
	}
}

func (l *loop) current() *leadership {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.lead
}

// imageAtStart returns the image with which this node became the controller, nil if it is
// not the controller.
func (l *loop) imageAtStart() *metadata.Image {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.lead == nil {
		return nil
	}
	return l.startImage
}

// image returns the newest image of the controller, nil if this node is not the controller.
func (l *loop) image() *metadata.Image {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.lead == nil || l.startImage == nil {
		return nil
	}
	return l.lead.inst.fsm.image.Load()
}

// run is the controller's goroutine. It runs for all terms, and ends with ctx, after raft.
func (l *loop) run(ctx context.Context) {
	defer func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.stopped, l.lead = true, nil
		l.refuseAll(ErrStopped)
	}()
	for ctx.Err() == nil {
		lead := l.current()
		if lead != l.active {
			l.active = nil
		}
		switch {
		case lead == nil:
			select {
			case <-ctx.Done():
			case <-l.changed:
			case <-l.queue.wake:
			}
		case l.active == nil:
			if l.activate(lead) {
				l.active = lead
				continue
			}
			select {
			case <-ctx.Done():
			case <-time.After(activationRetry):
			}
		default:
			var due <-chan time.Time
			if delay := l.reportDelay(); delay > 0 {
				due = time.After(delay)
			} else if l.step(lead) {
				continue
			}
			select {
			case <-ctx.Done():
			case <-l.changed:
			case <-l.queue.wake:
			case <-due:
			}
		}
	}
}

// reportDelay returns how long the queued commands can still wait; 0 unless all of them are
// brokers' reports about their logs. No client waits for such a report. On a slow disk a
// report is delayed by the time of one entry, so that it can share an entry with the next
// command of a client, which would otherwise have to wait for the report's own entry.
func (l *loop) reportDelay() time.Duration {
	l.mu.Lock()
	readers := len(l.readers) + len(l.changes)
	l.mu.Unlock()
	if readers > 0 || !l.queue.onlyReports() {
		return 0
	}
	return min(l.entryTook, maxReportDelay) - time.Since(l.entryEnded)
}

// activate makes this loop the active controller of a term. A barrier makes sure that the
// image holds everything committed before; then an entry announces the new controller.
func (l *loop) activate(lead *leadership) bool {
	start := time.Now()
	if err := l.barrier(lead); err != nil {
		l.log.Debug("The new leader's barrier did not pass", "term", lead.term, "error", err)
		return false
	}
	if l.elected != lead {
		l.elected = lead
		l.log.Info("Elected as Raft leader", "node", l.o.NodeID, "term", lead.term, "barrier", time.Since(start))
	}

	img := lead.inst.fsm.image.Load()
	env := l.env()
	var records []*metadatav1.Record
	if id := l.identity(); img.ClusterID() != id.ClusterID { // it has none, or that of the cluster it was forked from
		form := &clusterv1.FormCluster{ClusterId: id.ClusterID, Generation: id.Generation, Founders: founderMessages(id.Founders), ForkedFrom: img.ClusterID()}
		recs, ans := controller.Decide(img, &clusterv1.Command{Kind: &clusterv1.Command_FormCluster{FormCluster: form}}, env)
		if ans.GetCode() != 0 {
			l.log.Error("The cluster cannot be formed", "error", ans.GetMessage())
			return false
		}
		records = append(records, recs...)
	}
	act := &clusterv1.ActivateController{Node: l.o.NodeID, Term: lead.term}
	recs, ans := controller.Decide(img, &clusterv1.Command{Kind: &clusterv1.Command_ActivateController{ActivateController: act}}, env)
	if ans.GetCode() != 0 {
		l.log.Error("The controller cannot become active", "term", lead.term, "error", ans.GetMessage())
		return false
	}
	img, err := l.propose(lead, append(records, recs...))
	if err != nil {
		l.log.Debug("The new controller's first entry was not applied", "term", lead.term, "error", err)
		return false
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	if l.lead != lead {
		return false
	}
	l.sessions.begin(lead, img)
	l.startImage = img
	l.queue.open()
	// First finish what an earlier controller has left half done.
	l.queue.repair()
	l.sessions.tick(time.Now()) // brokers whose processes are gone need not wait for the next one
	l.m.active.Set(1)
	l.log.Info("The controller is active", "node", l.o.NodeID, "term", lead.term, "index", img.Index(), "took", time.Since(start))
	return true
}

// step proposes one entry, or has the other voters confirm the leadership if there are only readers and
// commands without records. It returns false if there was nothing to do.
func (l *loop) step(lead *leadership) bool {
	if c := l.takeChange(); c != nil {
		c.done <- outcome(l.await(lead, func() raft.Future { return c.do(lead.inst.raft, l.o.Timing.DiskStall) }))
		return true
	}
	readers := l.takeReaders()
	b := l.gather(lead)
	if len(b.jobs) == 0 && len(readers) == 0 {
		return false
	}
	// An answer without records rests on the present image, which must be the newest one
	// in the cluster. It is if this node still leads, and only a majority of the voters can
	// tell. The only voter needs no proof. Nothing is written: refused commands may come again
	// and again.
	img, err := lead.inst.fsm.image.Load(), error(nil)
	conf := lead.inst.raft.GetConfiguration().Configuration()
	single := onlyVoter(conf, l.o.NodeID)
	switch {
	case len(b.records) > 0:
		if img, err = l.propose(lead, b.records); err == nil {
			l.reportUnclean(b.records, img)
		}
	case !single:
		if err = lead.inst.rpc.Confirm(lead.term, img.Index()); err != nil {
			err = errors.Join(errNotController, err)
		}
	}
	l.answer(b, img, err)
	for _, r := range readers {
		r <- err
	}
	switch {
	case err != nil:
		l.failed(lead, err)
	case len(b.records) > 0 && len(conf.Servers) > 1:
		lead.inst.rpc.AnnounceCommit(lead.term, img.Index())
	}
	return true
}

// failed refuses all commands after an entry that has failed. If this node still leads, run
// activates the controller again.
func (l *loop) failed(lead *leadership, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.active = nil
	if l.lead == lead {
		l.log.Debug("An entry of the controller did not go through", "term", lead.term, "error", err)
		l.refuseAll(errNotController)
	}
}

// propose has raft apply records as one entry, and returns the image after it.
func (l *loop) propose(lead *leadership, records []*metadatav1.Record) (*metadata.Image, error) {
	e := &metadatav1.Envelope{
		Term:    lead.term,
		NowMs:   max(l.o.Clock.NowMillis(), lead.inst.fsm.image.Load().NowMillis()),
		Records: records,
	}
	data, err := metadata.Encode(e)
	if err != nil {
		// A decision whose records no node could read is a bug. It is refused, because a
		// retry would fail in the same way for ever.
		return nil, metadata.Errorf(metadata.CodeUnknownServerError, "the entry cannot be written: %v", err)
	}
	start := time.Now()
	var f raft.ApplyFuture
	err = l.await(lead, func() raft.Future {
		f = lead.inst.raft.Apply(data, l.o.Timing.DiskStall)
		return f
	})
	if err != nil {
		return nil, outcome(err)
	}
	l.entryEnded = time.Now()
	l.entryTook = l.entryEnded.Sub(start)
	l.m.applySeconds.Observe(l.entryTook.Seconds())
	l.m.entryBytes.Observe(float64(len(data)))
	a := f.Response().(applied)
	return a.image, a.err
}

// barrier returns when everything committed before is in the image.
func (l *loop) barrier(lead *leadership) error {
	return outcome(l.await(lead, func() raft.Future {
		return lead.inst.raft.Barrier(l.o.Timing.DiskStall)
	}))
}

// await sends a request to raft and waits for its future. It also returns when the instance
// has stopped, because a raft that shuts down may leave a future unanswered.
func (l *loop) await(lead *leadership, ask func() raft.Future) error {
	l.mu.Lock()
	if l.lead != lead {
		l.mu.Unlock()
		return errNotController
	}
	inFlight := make(chan struct{})
	l.inFlight = inFlight
	l.mu.Unlock()
	defer func() {
		l.mu.Lock()
		l.inFlight = nil
		l.mu.Unlock()
		close(inFlight)
	}()
	done := make(chan error, 1)
	f := ask()
	go func() { done <- f.Error() }() // ends with raft's answer
	select {
	case err := <-done:
		return err
	case <-lead.inst.stopped:
		return errUnknownOutcome
	}
}

// outcome divides raft's errors into two kinds: after errNotController nothing was
// proposed; after errUnknownOutcome the next leader may still commit the entry.
func outcome(err error) error {
	switch {
	case err == nil, errors.Is(err, errNotController), errors.Is(err, errUnknownOutcome):
		return err
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrEnqueueTimeout),
		errors.Is(err, raft.ErrLeadershipTransferInProgress):
		return errors.Join(errNotController, err)
	default: // ErrLeadershipLost, ErrRaftShutdown, ErrAbortedByRestore, a failed StoreLogs
		return errors.Join(errUnknownOutcome, err)
	}
}

// read returns nil when it is certain that this node was still the leader after the call.
func (l *loop) read(ctx context.Context) error {
	r := make(chan error, 1)
	l.mu.Lock()
	if l.lead == nil {
		l.mu.Unlock()
		return errNotController
	}
	l.readers = append(l.readers, r)
	l.mu.Unlock()
	signal(l.changed)
	select {
	case err := <-r:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (l *loop) takeReaders() []chan error {
	l.mu.Lock()
	defer l.mu.Unlock()
	r := l.readers
	l.readers = nil
	return r
}

func (l *loop) env() controller.Env {
	return controller.Env{
		NewID: l.o.NewID, Intn: l.o.Intn, Partitions: l.o.Limits.DefaultPartitions, ReplicationFactor: l.o.ReplicationFactor,
		UncleanElection: l.o.UncleanElection, MinInsyncReplicas: l.o.MinInsyncReplicas,
		LogEnds: l.logEnds.find, Limits: controller.Limits{EntryBytes: l.o.Limits.EntryBytes},
	}
}
