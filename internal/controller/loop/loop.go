package loop

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/chronik-stream/chronik/internal/controller"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/chans"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"
)

const (
	// activationRetry is how long a leader waits before it tries again to become the controller, after its
	// barrier or its first entry has failed.
	activationRetry = 10 * time.Millisecond
	// inFlightTimeout bounds how long EndAndWait waits for the entry in flight.
	inFlightTimeout = time.Second
	// maxReportDelay bounds how long a broker's report waits to share an entry with other commands.
	maxReportDelay = 2 * time.Second
)

// leadership is a term that this node leads.
type leadership struct {
	log  Log
	term uint64
}

// Loop is the controller, and the only writer of the metadata log. While this node leads, the loop takes the
// queued commands and decides each on the image plus the records decided so far. It proposes all records as one
// entry, and responds when the FSM has applied that entry. Only one entry is in flight, so that every decision
// is made on the exact state. Commands that arrive meanwhile go into the next entry.
//
// The goroutine of run owns entryTook, entryEnded, elected and active. mu guards the other mutable fields.
type Loop struct {
	opts      Options
	log       *slog.Logger
	metrics   *metrics
	queue     *queue
	sessions  *sessions
	logEnds   *logEnds
	absentees absentees

	changed chan struct{} // capacity 1; signals a change of lead, readers or changes

	mu         sync.Mutex
	lead       *leadership
	inFlight   chan struct{} // set while an entry, barrier or change is in progress; closed at its end
	readers    []chan error  // callers of Confirm
	changes    []change      // pending calls of Exclusive
	stopped    bool
	startImage *metadata.Image // the image when lead became active, nil before that

	// Duration and end of the last entry, for reportDelay.
	entryTook  time.Duration
	entryEnded time.Time

	elected *leadership // the last leadership whose barrier has passed
	active  *leadership // the leadership in which this loop is the active controller
}

// New returns a loop that does not lead. It starts nothing.
func New(o Options) *Loop {
	l := &Loop{
		opts: o, log: o.Logger, metrics: newMetrics(o.Registerer), queue: newQueue(), changed: make(chan struct{}, 1),
		absentees: absentees{epochs: map[int32]int64{}, wake: make(chan struct{}, 1)},
	}
	l.sessions = newSessions(&l.opts, l.metrics, l.queue)
	l.logEnds = newLogEnds(l.queue, o.LogEndsWait, l.Image, l.askLogEnds)
	return l
}

// Run runs the controller for all terms, until ctx ends. Commands that are still waiting then fail with
// ErrStopped.
func (l *Loop) Run(ctx context.Context) {
	var tasks sync.WaitGroup
	for _, task := range []func(context.Context){
		l.sessions.watch, l.logEnds.run, l.watchAbsent, l.watchLeaders, l.watchInternal, l.watchLeaderless,
	} {
		tasks.Go(func() { task(ctx) })
	}
	l.run(ctx)
	tasks.Wait()
}

// Begin records that this node leads a log in a term. The loop then becomes the active controller.
func (l *Loop) Begin(log Log, term uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.stopped {
		return
	}
	l.lead, l.startImage = &leadership{log, term}, nil
	chans.Signal(l.changed)
}

// End ends the leadership of a log, whatever its term. Waiting commands are rejected immediately, so that their
// senders can try the next leader.
func (l *Loop) End(log Log) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.lead != nil && l.lead.log == log {
		l.rejectAll(ErrNotController)
		l.lead = nil
	}
}

// rejectAll fails the waiting commands, readers and changes with err, closes the queue, and drops the sessions.
// The caller holds mu.
func (l *Loop) rejectAll(err error) {
	l.queue.close(err)
	l.sessions.end()
	for _, r := range l.readers {
		r <- err
	}
	for _, c := range l.changes {
		c.done <- err
	}
	l.readers, l.changes = nil, nil
	l.metrics.active.Set(0)
}

// EndAndWait ends the leadership of a log that is about to stop, and waits for the entry in flight. Raft never
// resolves the future of an entry that is committed while Raft shuts down.
func (l *Loop) EndAndWait(log Log) {
	l.End(log)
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

// Leads reports whether a leadership has begun and not ended. The controller may not be active yet.
func (l *Loop) Leads() bool { return l.current() != nil }

func (l *Loop) current() *leadership {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.lead
}

// ImageAtStart returns the image with which this node became the controller, nil if it is
// not the controller.
func (l *Loop) ImageAtStart() *metadata.Image {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.lead == nil {
		return nil
	}
	return l.startImage
}

// Image returns the newest image of the controller, nil if this node is not the controller.
func (l *Loop) Image() *metadata.Image {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.lead == nil || l.startImage == nil {
		return nil
	}
	return l.lead.log.Image()
}

// run is the controller's goroutine. It runs for all terms, until ctx ends, which must happen after Raft stops.
func (l *Loop) run(ctx context.Context) {
	defer func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.stopped, l.lead = true, nil
		l.rejectAll(ErrStopped)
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

// reportDelay returns how much longer the queued commands can wait. The result is positive only if all of them
// are AssignDirectories reports, for which no client waits. A report is delayed by the duration of the last
// entry, so that it can share an entry with the next client command. On a slow disk, that command would
// otherwise have to wait for the report's own entry.
func (l *Loop) reportDelay() time.Duration {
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
func (l *Loop) activate(lead *leadership) bool {
	start := time.Now()
	if err := l.await(lead, lead.log.Barrier); err != nil {
		l.log.Debug("barrier of new Raft leader failed", "term", lead.term, "error", err)
		return false
	}
	if l.elected != lead {
		l.elected = lead
		l.log.Info("Elected as Raft leader", "node", l.opts.NodeID, "term", lead.term, "barrier", time.Since(start))
	}

	img := lead.log.Image()
	env := l.env()
	var records []*metadatav1.Record
	// The image has no cluster id yet, or still has the id of the cluster that it was forked from.
	if form := l.opts.Host.Formation(); img.ClusterID() != form.GetClusterId() {
		form.ForkedFrom = img.ClusterID()
		seed := l.initialSeed(img)
		if seed != nil {
			env.Features = seed.Features()
		}
		recs, response := controller.Decide(img, &clusterv1.Command{Kind: &clusterv1.Command_FormCluster{FormCluster: form}}, env)
		if response.GetCode() != 0 {
			l.log.Error("cannot bootstrap cluster", "error", response.GetMessage())
			return false
		}
		records = recs
		if seed != nil {
			records = append(records, seed.Start().Record())
		}
	}
	act := &clusterv1.ActivateController{Node: l.opts.NodeID, Term: lead.term}
	recs, response := controller.Decide(img, &clusterv1.Command{Kind: &clusterv1.Command_ActivateController{ActivateController: act}}, env)
	if response.GetCode() != 0 {
		l.log.Error("cannot activate controller", "term", lead.term, "error", response.GetMessage())
		return false
	}
	if len(records) > 0 { // the formation has moved the producer ids further than the image of the activation knows
		recs = slices.DeleteFunc(recs, func(r *metadatav1.Record) bool { return r.GetProducerIds() != nil })
	}
	img, err := l.propose(lead, append(records, recs...))
	if err == nil {
		img, err = l.loadSeed(lead, img)
	}
	if err != nil {
		l.log.Debug("first entry of new controller was not applied", "term", lead.term, "error", err)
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
	// First complete the elections that an earlier controller has left unfinished.
	l.queue.repair()
	l.sessions.tick(time.Now()) // fences the brokers that are known to have exited, without waiting for a tick
	l.metrics.active.Set(1)
	level := slog.LevelInfo
	if len(img.Brokers()) <= 1 {
		level = slog.LevelDebug // no other broker was waiting for a controller
	}
	l.log.Log(context.Background(), level, "controller is active", "node", l.opts.NodeID, "term", lead.term, "index", img.Index(), "took", time.Since(start))
	return true
}

// step proposes one entry, or has the other voters confirm the leadership if there are only readers and
// commands without records. It returns false if there was nothing to do.
func (l *Loop) step(lead *leadership) bool {
	if c := l.takeChange(); c != nil {
		c.done <- l.await(lead, c.do)
		return true
	}
	readers := l.takeReaders()
	b := l.gather(lead)
	if len(b.jobs) == 0 && len(readers) == 0 {
		return false
	}
	// A response without records is based on the current image, which must be the newest in the cluster. That
	// holds if this node is still the leader, which only a majority of the voters can confirm. The confirmation
	// writes nothing, because rejected commands may be repeated indefinitely.
	img, err := lead.log.Image(), error(nil)
	if len(b.records) == 0 {
		err = lead.log.Confirm(lead.term, img.Index())
	} else {
		img, err = l.propose(lead, b.records)
		if err == nil {
			l.reportUnclean(b.records, img)
		}
	}
	l.respond(b, img, err)
	for _, r := range readers {
		r <- err
	}
	switch {
	case err != nil:
		l.failed(lead, err)
	case len(b.records) > 0:
		lead.log.AnnounceCommit(lead.term, img.Index())
	}
	return true
}

// failed rejects all waiting commands after an entry has failed. If this node still leads, run activates the
// controller again.
func (l *Loop) failed(lead *leadership, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.active = nil
	if l.lead == lead {
		l.log.Debug("controller entry was not committed", "term", lead.term, "error", err)
		l.rejectAll(ErrNotController)
	}
}

// propose appends records as one entry, and returns the image after it.
func (l *Loop) propose(lead *leadership, records []*metadatav1.Record) (*metadata.Image, error) {
	e := &metadatav1.Envelope{
		Term:    lead.term,
		NowMs:   max(l.opts.Clock.NowMillis(), lead.log.Image().NowMillis()),
		Records: records,
	}
	data, err := metadata.Encode(e)
	if err != nil {
		// Records that no node could read are a bug. Return a rejection, because a retry would fail in the same
		// way.
		return nil, metadata.Errorf(metadata.CodeUnknownServerError, "cannot write the metadata log entry: %v", err)
	}
	start := time.Now()
	var img *metadata.Image
	err = l.await(lead, func() (err error) {
		img, err = lead.log.Append(data)
		return err
	})
	if err != nil {
		return nil, err
	}
	l.entryEnded = time.Now()
	l.entryTook = l.entryEnded.Sub(start)
	l.metrics.applySeconds.Observe(l.entryTook.Seconds())
	l.metrics.entryBytes.Observe(float64(len(data)))
	return img, nil
}

// await calls write, unless the leadership has ended. EndAndWait waits for the call to return.
func (l *Loop) await(lead *leadership, write func() error) error {
	l.mu.Lock()
	if l.lead != lead {
		l.mu.Unlock()
		return ErrNotController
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
	return write()
}

func (l *Loop) takeReaders() []chan error {
	l.mu.Lock()
	defer l.mu.Unlock()
	r := l.readers
	l.readers = nil
	return r
}

// takeChange removes and returns the oldest pending change, or nil.
func (l *Loop) takeChange() *change {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.changes) == 0 {
		return nil
	}
	c := l.changes[0]
	l.changes = l.changes[1:]
	return &c
}

func (l *Loop) env() controller.Env {
	env := l.opts.Env
	env.LogEnds = l.logEnds.find
	return env
}
