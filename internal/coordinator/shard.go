package coordinator

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/platform/invariant"
)

// shard is one partition of the internal topic on the broker that leads it. The fields below life belong to the goroutine of
// run.
type shard[M Machine] struct {
	r         *Runtime[M]
	partition int32
	epoch     int32
	log       Log
	logger    *slog.Logger
	mail      *mailbox[M]

	predecessor <-chan struct{} // closed when the shard that this one replaces has ended; nil: there is none
	ended       chan struct{}   // closed when this one has ended

	stuck atomic.Pointer[error] // why the shard keeps failing to load; see Runtime.LoadError

	life struct {
		sync.Mutex
		cancel  context.CancelFunc // nil until started
		stopped bool
	}

	machine     M
	loaded      bool   // machine is loaded
	loadFailed  bool   // at the last attempt
	lastFailure string // the last reason why the machine was dropped
	commits     int    // since the last audit
	events      []Event[M]
	timers      *timers
	jobs        *jobs
	proofs      proofs
	// batches holds the batches that are not committed, in the order of the log. The first inFlight of them were
	// appended. The last takes more records unless it is in flight.
	batches  []*batch
	inFlight int
	// lastBatch has, for every key with records in batches, the last batch with some. Records without a key may concern any
	// key; keyless is the last batch with such records.
	lastBatch map[string]*batch
	keyless   *batch
	position  Position // of the last batch
	// appended gets the results of the appends in flight, and has room for all. Each machine has its own, so that it does
	// not get the result of an append of the machine before.
	appended chan appendResult
	// refused is when the log last took none of the first batch, because too few replicas are in sync; zero: it did not.
	refused time.Time

	// tail stands for the records that were loaded and may not be committed, nil when they are. It has the replies that wait for them.
	// tailCommitted gets the result.
	tail          *batch
	tailCommitted chan error
}

// batch holds records for one append, and the replies that wait for it.
type batch struct {
	position Position
	records  []Record
	size     int
	keys     []string
	replies  []waitingReply
	sent     time.Time // when it was appended
	done     bool      // its append has succeeded
}

type appendResult struct {
	batch *batch
	err   error
}

type waitingReply struct {
	reply    Reply
	deadline time.Time
	reads    bool // see Result.Reads
}

// maxBatches is the number of batches from which the shard leaves further events in its mailbox, which is bounded.
const maxBatches = 8

// Delays between attempts to load a shard again.
const (
	firstRetry = 10 * time.Millisecond
	lastRetry  = time.Second
)

// refusedRetry is the pause before it is looked again whether the log commits.
const refusedRetry = 100 * time.Millisecond

func newShard[M Machine](r *Runtime[M], partition, epoch int32, log Log) *shard[M] {
	s := &shard[M]{
		r: r, partition: partition, epoch: epoch, log: log,
		logger: r.o.Logger.With("topic", r.o.Topic, "partition", partition, "epoch", epoch),
		ended:  make(chan struct{}),
		mail:   newMailbox[M](r.o.QueueLimit),
	}
	s.mail.close(ErrLoading)
	return s
}

// start notes how to end the goroutine that is about to start.
func (s *shard[M]) start(cancel context.CancelFunc) {
	s.life.Lock()
	defer s.life.Unlock()
	s.life.cancel = cancel
	if s.life.stopped {
		cancel()
	}
}

// stop ends the shard and does not wait for it. A shard that was never started ends at once.
func (s *shard[M]) stop() {
	s.life.Lock()
	defer s.life.Unlock()
	if s.life.stopped {
		return
	}
	s.life.stopped = true
	if s.life.cancel != nil {
		s.life.cancel()
		return
	}
	s.mail.close(ErrNotCoordinator)
	close(s.ended)
}

// run is the goroutine of a shard. It alone uses the machine: it loads it, serves events, and loads a new one after a failure.
// It ends with ctx.
func (s *shard[M]) run(ctx context.Context) {
	defer close(s.ended)
	if s.predecessor != nil {
		<-s.predecessor
	}
	defer s.noteLoad(false)
	for retry := firstRetry; ; retry = min(2*retry, lastRetry) {
		err, closed := s.load(ctx), ErrLoadFailed
		s.noteLoad(err != nil)
		if err != nil && retry == lastRetry {
			s.stuck.Store(new(err))
		}
		if err == nil {
			s.stuck.Store(nil)
			s.lastFailure = ""
			s.r.metrics.active.Inc()
			began := time.Now()
			err = s.serve(ctx)
			s.r.metrics.active.Dec()
			if time.Since(began) > lastRetry {
				retry = firstRetry
			}
			if closed = ErrLoading; errors.Is(err, ErrNotCoordinator) {
				closed = ErrNotCoordinator
			}
		}
		if ctx.Err() != nil {
			s.fail(ErrNotCoordinator, ErrNotCoordinator)
			return
		}
		s.fail(err, closed)
		s.logFailure(err, retry)
		if clock.Sleep(ctx, retry) != nil {
			s.mail.close(ErrNotCoordinator)
			return
		}
	}
}

// noteLoad counts the shard among those that could not load, or not any more.
func (s *shard[M]) noteLoad(failed bool) {
	switch {
	case failed && !s.loadFailed:
		s.r.metrics.failed.Inc()
	case !failed && s.loadFailed:
		s.r.metrics.failed.Dec()
	}
	s.loadFailed = failed
}

// logFailure logs why the shard loads again. A cause that stays, a failed disk for example, is a warning only the first time.
func (s *shard[M]) logFailure(err error, retry time.Duration) {
	level := slog.LevelWarn
	if err.Error() == s.lastFailure {
		level = slog.LevelDebug
	}
	s.lastFailure = err.Error()
	s.logger.Log(context.Background(), level, "coordinator unavailable, reloading its state", "cause", err, "retry_in", retry)
}

// load makes a new machine and applies the log to it.
func (s *shard[M]) load(ctx context.Context) error {
	select {
	case s.r.loads <- struct{}{}:
		defer func() { <-s.r.loads }()
	case <-ctx.Done():
		return ctx.Err()
	}
	s.r.metrics.loading.Inc()
	defer s.r.metrics.loading.Dec()
	began := time.Now()
	m, n := s.r.o.Machine(s.partition), 0
	tail := make(chan error, 1)
	err := s.log.Load(ctx, s.epoch, func(rec Record) error {
		n++
		return m.Apply(rec)
	}, func(err error) { tail <- err })
	if err != nil {
		return fmt.Errorf("loading coordinator state: %w", err)
	}
	s.machine, s.loaded = m, true
	s.timers = newTimers()
	s.lastBatch = map[string]*batch{}
	s.appended = make(chan appendResult, maxInFlight+maxBatches)
	s.refused = time.Time{}
	s.position = Inherited
	s.tail, s.tailCommitted = &batch{position: Inherited}, tail
	select {
	case err := <-tail:
		if err != nil {
			return fmt.Errorf("loading coordinator state: %w", err)
		}
		s.commitTail()
	default:
		if !s.log.Commits() {
			s.logger.Warn("coordinator loaded uncommitted records below the min ISR; reads that depend on them fail",
				"advice", "bring back a replica, or lower min.insync.replicas")
		}
	}
	took := time.Since(began)
	s.r.metrics.loadSeconds.Observe(took.Seconds())
	s.logger.Debug("loaded coordinator state", "records", n, "took", took)
	return nil
}

// serve handles events until ctx is done or an append fails, and returns the cause.
func (s *shard[M]) serve(ctx context.Context) error {
	defer s.timers.stop()
	s.jobs = newJobs(ctx, s.r.jobs)
	defer s.jobs.stop()
	s.proofs.result = make(chan error, 1)
	now := s.now()
	if err := s.carryOut(now, s.machine.Loaded(now)); err != nil {
		return err
	}
	s.mail.open()
	for {
		if err := s.append(); err != nil {
			return err
		}
		s.prove()
		armed := time.Now()
		s.timers.arm(armed, s.nextDeadline(armed))
		select {
		case <-ctx.Done():
			return ctx.Err()
		case r := <-s.appended:
			if r.err != nil {
				return r.err
			}
			for r.batch.done = true; len(s.batches) > 0 && s.batches[0].done; {
				s.commit()
			}
		case err := <-s.tailCommitted:
			if err != nil {
				return err
			}
			s.commitTail()
		case step := <-s.finishedJobs():
			now := s.now()
			if err := s.carryOut(now, step(now)); err != nil {
				return err
			}
		case err := <-s.proofs.result:
			s.proofs.finish(err)
		case <-s.mail.ready:
		case <-s.timers.next.C:
		}
		if err := s.advance(); err != nil {
			return err
		}
		if invariant.Enabled {
			s.audit(ctx)
		}
	}
}

// full reports whether events and timers must wait for a batch to commit. The batches in flight count as one.
func (s *shard[M]) full() bool {
	return len(s.batches)-max(s.inFlight-1, 0) >= maxBatches || s.inFlight >= maxInFlight
}

// advance handles the timers that have fired and the events that wait.
func (s *shard[M]) advance() error {
	now := s.now()
	if now.Stalled {
		s.releaseIfIsolated()
	}
	s.expireReplies(now.Time)
	for s.timers.due(now.Time) {
		if !s.log.Commits() || s.full() { // events wait too, and may be what a timer waits for
			s.timers.hold(now.Time.Add(refusedRetry))
			break
		}
		if err := s.carryOut(now, s.machine.Expire(now, s.timers.take())); err != nil {
			return err
		}
	}
	for taken := false; ; {
		if s.full() {
			if !s.log.Commits() {
				return fmt.Errorf("%w, and too many writes are queued", ErrUnavailable)
			}
			return nil
		}
		if len(s.events) == 0 {
			if taken {
				return nil // appends, timers and late replies have their turn, however many events come meanwhile
			}
			taken = true
			if s.events = s.mail.take(); len(s.events) == 0 {
				return nil
			}
		}
		ev := s.events[0]
		s.events[0] = Event[M]{}
		s.events = s.events[1:]
		s.r.metrics.events.Inc()
		if ev.Writes && !s.log.Commits() {
			ev.Fail(ErrUnavailable)
			continue
		}
		if err := s.carryOut(now, ev.Run(s.machine, now)); err != nil {
			return err
		}
	}
}

// record applies the records of a result, adds them to a batch, sets the timers, and calls the replies or lets them wait.
func (s *shard[M]) record(now Now, res Result) error {
	for _, tm := range res.Timers {
		s.timers.set(now.Time, tm)
	}
	if size := Size(res.Records); size > s.r.o.MaxBatchBytes {
		release(res.Replies, ErrTooLarge)
		return nil
	}
	b, err := s.addToBatch(res)
	if err != nil {
		release(res.Replies, err)
		if errors.Is(err, ErrUnavailable) || errors.Is(err, ErrRejected) {
			return nil
		}
		return err
	}
	for i, rec := range res.Records {
		rec.Position = b.position
		if err := s.machine.Apply(rec); err != nil {
			err = fmt.Errorf("applying a record that this coordinator created: %w", err)
			invariant.Check(false, "state-follows-log", "%v", err)
			release(res.Replies, err)
			s.logger.Error("coordinator cannot apply its own record", "record", i, "error", err)
			return err
		}
	}
	res.Replies = s.withProof(res)
	switch {
	case b == nil || res.NoWait:
		release(res.Replies, nil)
		return nil
	case res.Reads && !s.log.Commits():
		release(res.Replies, ErrUncommitted)
		return nil
	}
	deadline := now.Time.Add(s.r.o.WriteTimeout)
	for _, reply := range res.Replies {
		b.replies = append(b.replies, waitingReply{reply, deadline, res.Reads})
	}
	return nil
}

// addToBatch adds the records of a result to the last batch, or to a new one. It returns the batch for which the replies wait,
// nil if they need not wait.
func (s *shard[M]) addToBatch(res Result) (*batch, error) {
	switch {
	case len(res.Records) == 0:
		return s.batchOf(res.Key), nil
	case res.Records[0].Transaction != nil:
		return s.appendTransactional(res)
	}
	size := Size(res.Records)
	if b := s.replace(res, size); b != nil {
		return b, nil
	}
	n := len(s.batches)
	if n == s.inFlight || s.batches[n-1].size+size > s.r.o.GatherBytes {
		s.position++
		s.batches = append(s.batches, &batch{position: s.position})
		n++
	}
	b := s.batches[n-1]
	b.records = append(b.records, res.Records...)
	b.size += size
	s.index(res.Key, b)
	return b, nil
}

// index notes that b is the last batch with records about a key.
func (s *shard[M]) index(key string, b *batch) {
	switch {
	case key == "":
		s.keyless = b
	case s.lastBatch[key] != b:
		s.lastBatch[key] = b
		b.keys = append(b.keys, key)
	}
}

// replace puts a record in the place of an earlier one that it makes useless and that fills a batch, and returns that batch, nil if there is none. A group of
// thousands of members has such a record. It is written again for each member that comes back, and the other groups would wait for all these batches.
func (s *shard[M]) replace(res Result, size int) *batch {
	b := s.lastBatch[res.Key]
	switch {
	case b == nil, b.size <= s.r.o.GatherBytes, len(b.records) != 1, len(res.Records) != 1, !bytes.Equal(b.records[0].Key, res.Records[0].Key),
		!b.sent.IsZero(), s.keyless != nil && s.keyless.position >= b.position:
		return nil
	}
	b.records[0], b.size = res.Records[0], size
	return b
}

// batchOf returns the last batch that may have records about a key, nil if there is none. An empty key stands for all keys.
func (s *shard[M]) batchOf(key string) *batch {
	var b *batch
	if key != "" {
		b = s.lastBatch[key]
		if s.keyless != nil && (b == nil || b.position < s.keyless.position) {
			b = s.keyless
		}
	} else if n := len(s.batches); n > 0 {
		b = s.batches[n-1]
	}
	if b == nil {
		return s.tail
	}
	return b
}

// append appends the first batch, unless one is in flight.
func (s *shard[M]) append() error {
	if s.inFlight > 0 || len(s.batches) == 0 || time.Since(s.refused) < refusedRetry {
		return nil
	}
	err := s.send(s.batches[0])
	if errors.Is(err, ErrUnavailable) {
		s.refused = time.Now()
		return nil
	}
	return err
}

// send appends the batch that follows those in flight.
func (s *shard[M]) send(b *batch) error {
	began, appended := time.Now(), s.appended
	if err := s.log.Append(s.epoch, b.records, func(err error) { appended <- appendResult{b, err} }); err != nil {
		return err
	}
	b.sent = began
	s.inFlight++
	return nil
}

// commitTail notes that all records that were loaded are committed, and calls the replies that have waited for that.
func (s *shard[M]) commitTail() {
	tail := s.tail
	s.tail, s.tailCommitted = nil, nil
	if tail != nil {
		s.machine.Committed(Inherited)
		tail.release(nil)
	}
}

// release calls the replies that wait for the batch.
func (b *batch) release(err error) {
	for _, wait := range b.replies {
		wait.reply(err)
	}
	b.replies = nil
}

// uncommitted calls f with what replies can wait for, in the order of the log.
func (s *shard[M]) uncommitted(f func(*batch) bool) {
	if s.tail != nil && !f(s.tail) {
		return
	}
	for _, b := range s.batches {
		if !f(b) {
			return
		}
	}
}

// commit removes the batch that was committed, and calls the replies that have waited for it.
func (s *shard[M]) commit() {
	s.commitTail() // the records before this batch are committed too
	b := s.batches[0]
	s.batches = slices.Delete(s.batches, 0, 1)
	s.inFlight--
	s.commits++
	s.machine.Committed(b.position)
	for _, key := range b.keys {
		if s.lastBatch[key] == b {
			delete(s.lastBatch, key)
		}
	}
	if s.keyless == b {
		s.keyless = nil
	}
	s.refused = time.Time{}
	s.r.metrics.appends.Inc()
	s.r.metrics.records.Add(float64(len(b.records)))
	s.r.metrics.commitSeconds.Observe(time.Since(b.sent).Seconds())
	b.release(nil)
}

// fail calls all replies and events that wait with err, drops the machine, and has the mailbox refuse events with closed.
func (s *shard[M]) fail(err, closed error) {
	events := append(s.events, s.mail.close(closed)...)
	s.events = nil
	for b := range s.uncommitted {
		b.release(err)
	}
	s.proofs.fail(err)
	s.batches, s.inFlight, s.lastBatch, s.keyless, s.tail, s.tailCommitted = nil, 0, nil, nil, nil, nil
	if s.loaded {
		release(s.machine.Unload(), err)
		var none M
		s.machine, s.loaded = none, false
	}
	for _, ev := range events {
		ev.Fail(err)
	}
}

func (s *shard[M]) now() Now {
	return Now{Time: time.Now(), Millis: s.r.o.Clock.NowMillis(), Epoch: s.epoch, Stalled: !s.log.Commits()}
}

func release(replies []Reply, err error) {
	for _, reply := range replies {
		reply(err)
	}
}
