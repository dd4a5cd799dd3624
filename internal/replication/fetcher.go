package replication

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/chans"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/replica"
	replicav1 "github.com/chronik-stream/chronik/proto/replica/v1"
)

const (
	// firstPause is the first backoff after a stream or a partition fails. It doubles up to Options.Backoff.
	firstPause = 20 * time.Millisecond
	// openingPause is the first backoff after a leader rejects a partition that it may be about to open. Writes
	// are waiting, so for openingTime after the leader epoch starts, this backoff doubles only up to
	// firstPause.
	openingPause = 2 * time.Millisecond
	openingTime  = time.Second
	// fullPause is the longest backoff for a partition whose disk is full. It is long because each attempt
	// transfers records only to reject them. It ends within spaceCheck once there is space, because writes may
	// be waiting for the replica if the ISR is too small.
	fullPause  = 15 * time.Second
	spaceCheck = 250 * time.Millisecond
	// throttleCheck is the longest wait before a throttled partition is checked again, because its quota may
	// have been raised.
	throttleCheck = time.Second
)

// source identifies a stream: the leader that it fetches from, and its kind. Replicas that are catching up use
// a separate stream, so that their backlog never delays the records that producers wait for. Each data directory
// has separate streams too, because a write to a blocked disk stops its stream.
type source struct {
	leader  int32
	catchUp bool
	dir     [16]byte // zero for the node's first directory
}

// ofKind returns the source with the same leader and directory for replicas that are catching up, or for the others.
func (s source) ofKind(catchUp bool) source {
	s.catchUp = catchUp
	return s
}

// fetcher follows the partitions of one source.
type fetcher struct {
	source
	opts *Options
	all  *Fetchers
	wake chan struct{} // capacity 1: changed is not empty, or the result of wanted may have changed
	news chan struct{} // capacity 1: a partition was added or standby was set, so the leader may be back

	mu       sync.Mutex
	parts    map[*replica.Partition]*followed
	numbers  map[uint32]*followed
	changed  []*followed // partitions for the next Fetch message
	next     uint32      // the last partition number assigned
	applying bool        // a response is being applied and a Fetch will follow, so sendUpdates need not be woken
	settled  int         // how many partitions in parts are not joining
	standby  bool        // the stream stays open without partitions

	sending   chan struct{} // a mutex, locked by sending, that serializes messages to the leader
	message   []byte        // the buffer of the last message, for reuse
	fetchSent atomic.Bool   // a fetch was sent since the last tick of sendUpdates

	pace    pace           // of the current stream
	cutting sync.WaitGroup // goroutines that truncate logs or bypass the leader
}

// followed is a partition that is being fetched. The fetcher's mu guards it.
type followed struct {
	*replica.Partition
	number    uint32
	epoch     int32
	since     time.Time // when this broker started to follow in the epoch
	announced bool      // the leader knows its number on the current stream
	missed    bool      // a response was dropped; announce it again, because the leader sends each watermark and log start only once
	listed    bool      // in fetcher.changed
	dropped   bool
	held      bool          // paused after a failure, or for exceeding its quota
	corrupt   bool          // the last records were corrupt, which the next fetch must report
	joining   bool          // a reassignment is adding the replica
	early     bool          // it has caught up, but is not in the image's ISR yet; see place
	leaderEnd int64         // the leader's log end in the last response; 0 before the first
	behind    time.Time     // since when an early replica has been behind; zero if it is not
	stall     error         // the last failure, unless an election or a full disk explains it
	pause     time.Duration // the backoff after the last failure; 0 while healthy
}

func newFetcher(all *Fetchers, from source) *fetcher {
	return &fetcher{
		source: from, opts: &all.opts, all: all, wake: make(chan struct{}, 1), news: make(chan struct{}, 1), sending: make(chan struct{}, 1),
		parts: map[*replica.Partition]*followed{}, numbers: map[uint32]*followed{},
	}
}

func (f *fetcher) listLocked(p *followed) {
	if !p.listed {
		p.listed = true
		f.changed = append(f.changed, p)
	}
}

func (f *fetcher) add(p *replica.Partition, epoch int32, early bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	part := f.parts[p]
	if part == nil {
		f.next++
		part = &followed{Partition: p, number: f.next, joining: true}
		f.parts[p], f.numbers[part.number] = part, part
		if len(f.parts) == 1 {
			f.all.streams.Add(1)
		}
	}
	f.joinLocked(part, p.Joining())
	if part.since.IsZero() || part.epoch != epoch {
		p.SetStalled(false)
		part.since, part.missed = time.Now(), true // a response for the previous epoch may be in flight, and will be dropped
	}
	part.epoch, part.early, part.held, part.corrupt, part.pause = epoch, early, false, false, 0
	f.listLocked(part)
	chans.Signal(f.wake)
	chans.Signal(f.news)
}

func (f *fetcher) drop(p *replica.Partition) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if part := f.parts[p]; part != nil {
		f.joinLocked(part, true)
		part.dropped = true
		delete(f.parts, p)
		delete(f.numbers, part.number)
		if len(f.parts) == 0 {
			f.all.streams.Add(-1)
		}
		f.listLocked(part)
		chans.Signal(f.wake)
	}
}

// standBy sets whether the stream stays open without partitions.
func (f *fetcher) standBy(on bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.standby == on {
		return
	}
	f.standby = on
	chans.Signal(f.wake)
	if on {
		chans.Signal(f.news)
	}
}

// in reports whether a partition is being fetched in a leader epoch.
func (f *fetcher) in(p *replica.Partition, epoch int32) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.parts[p] != nil && f.parts[p].epoch == epoch
}

func (f *fetcher) early(p *replica.Partition) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.parts[p] != nil && f.parts[p].early
}

// run keeps a stream open while one is wanted.
func (f *fetcher) run(ctx context.Context) {
	defer f.cutting.Wait() // only here, not after each stream: the next stream must fetch the other partitions meanwhile
	pause := firstPause
	for ctx.Err() == nil {
		if !f.wanted() {
			select {
			case <-ctx.Done():
			case <-f.wake:
			}
			continue
		}
		began := time.Now()
		err := f.stream(ctx)
		if err == nil {
			continue
		}
		if time.Since(began) > f.lastPause() {
			pause = firstPause
		}
		f.opts.Logger.Debug("replication stream to leader closed; reconnecting", "leader", f.leader, "catch_up", f.catchUp, "error", err, "retry_in", pause)
		select {
		case <-ctx.Done():
		case <-f.news:
		case <-time.After(pause):
		}
		pause = min(2*pause, f.lastPause())
	}
}

func (f *fetcher) lastPause() time.Duration { return max(f.opts.Backoff, firstPause) }

func (f *fetcher) wanted() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.parts) > 0 || f.standby
}

func (f *fetcher) idle() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.parts) == 0
}

// stream fetches on one stream until it breaks or ctx ends. It returns nil if the stream is no longer wanted.
func (f *fetcher) stream(ctx context.Context) error {
	c, err := f.opts.Open(ctx, f.leader)
	if err != nil {
		return err
	}
	defer context.AfterFunc(ctx, func() { _ = c.Close() })() // a leader that does not read must not delay a shutdown
	f.begin()
	f.pace = newPace(f.opts.MaxBytes, time.Now())
	updates, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	defer c.Close() // first: the other goroutine may be writing
	r := newReader(c, f.all.buffers, func(quiet time.Duration) { f.probe(c, quiet) })
	r.redeem = func(t *replicav1.Ticket, payload []byte) bool { return f.opts.Relay.Redeem(f.leader, t, payload) }
	running.Go(func() { f.sendUpdates(updates, c, r) })

	for err = f.sendFetch(c, true); err == nil; err = f.sendFetch(c, true) {
		var a *response
		if a, err = r.next(ctx, f.all.share()); err != nil {
			break
		}
		began := time.Now()
		f.take(ctx, a)
		now, bytes := time.Now(), a.bytes
		r.release(a)
		rest := time.Duration(0)
		if bytes > 0 && f.catchUp && f.joining() {
			if rate := f.opts.CopyRate(); rate > 0 {
				rest = f.all.joining.atRate(bytes, rate, now)
			} else {
				rest = f.all.joining.took(bytes, now.Sub(began), f.all.written(), now)
			}
		}
		f.pace.most = f.opts.MaxBytes
		if rest > 0 {
			f.pace.most = min(joiningBytes, f.opts.MaxBytes)
		}
		f.pace.took(bytes, now.Sub(began), now)
		if rest > 0 {
			select {
			case <-ctx.Done():
			case <-time.After(rest):
			}
		}
	}
	if !f.wanted() {
		return nil
	}
	return err
}

// joining reports whether all replicas on the stream are being added by reassignments.
func (f *fetcher) joining() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.settled == 0
}

// joinLocked records whether a reassignment is adding a replica.
func (f *fetcher) joinLocked(p *followed, joining bool) {
	switch {
	case p.joining && !joining:
		f.settled++
	case !p.joining && joining:
		f.settled--
	}
	p.joining = joining
}

// sendUpdates sends the leader the changes that occur while the stream waits for a response, until ctx ends. It
// closes the stream when that is no longer wanted.
//
// While a slow link or a slow disk delays the next fetch, it also reports that the follower is busy. Otherwise
// the leader would consider the link broken.
func (f *fetcher) sendUpdates(ctx context.Context, c net.Conn, r *reader) {
	tick := time.NewTimer(clock.UntilTick(watermarkEvery))
	defer tick.Stop()
	var reads uint64
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			tick.Reset(clock.UntilTick(watermarkEvery))
			if asked := f.fetchSent.Swap(false); r.busy(&reads) && !asked {
				f.ping(c, true)
			}
			continue
		case <-f.wake:
		}
		if !f.wanted() || f.sendFetch(c, false) != nil {
			_ = c.Close()
			return
		}
	}
}

// begin prepares a new stream, on which every partition must be announced again.
func (f *fetcher) begin() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.changed, f.applying = f.changed[:0], false
	for _, p := range f.parts {
		p.announced, p.listed = false, false
		f.listLocked(p)
	}
}

// sendFetch sends the leader the changed partitions. With ready, it also requests the next response.
func (f *fetcher) sendFetch(c net.Conn, ready bool) error {
	f.sending <- struct{}{}
	defer func() { <-f.sending }()
	m := &replicav1.Fetch{BrokerEpoch: f.opts.BrokerEpoch(), Ready: ready}
	if ready {
		f.fetchSent.Store(true)
		m.MaxBytes, m.MaxPartitionBytes = uint32(f.share()), uint32(max(f.opts.MaxPartitionBytes, 1))
	}
	f.mu.Lock()
	if ready {
		f.applying = false
	}
	m.Partitions = make([]*replicav1.Fetch_Partition, 0, len(f.changed))
	for _, p := range f.changed {
		p.listed = false
		_, cut := f.all.cut.Load(p.Partition)
		if q := p.fetch(cut); q != nil {
			m.Partitions = append(m.Partitions, q)
		}
	}
	clear(f.changed)
	f.changed = f.changed[:0]
	f.mu.Unlock()
	if !ready && len(m.Partitions) == 0 {
		return nil
	}
	b, err := appendMessage(f.message[:0], m)
	if err != nil {
		return err
	}
	f.message = kept(b)
	_ = c.SetWriteDeadline(time.Now().Add(writeTimeout))
	_, err = c.Write(b)
	return err
}

// share returns how many bytes of records the next response may have.
func (f *fetcher) share() int {
	if f.catchUp {
		return min(f.pace.bytes, f.all.share())
	}
	return f.all.share()
}

// probe sends a quiet leader an empty message. A stream without partitions is closed after the second quiet
// interval instead: it has nothing to lose, and partitions added to it would wait for the next TCP
// retransmission.
func (f *fetcher) probe(c net.Conn, quiet time.Duration) {
	if quiet > probeAfter && f.idle() {
		_ = c.Close()
		return
	}
	f.ping(c, false)
}

// ping sends a message without partitions, unless another one is being sent.
func (f *fetcher) ping(c net.Conn, busy bool) {
	select {
	case f.sending <- struct{}{}:
	default:
		return
	}
	defer func() { <-f.sending }()
	if b, err := appendMessage(nil, &replicav1.Fetch{BrokerEpoch: f.opts.BrokerEpoch(), Busy: busy}); err == nil {
		_ = c.SetWriteDeadline(time.Now().Add(writeTimeout))
		_, _ = c.Write(b) // the reader notices a broken connection
	}
}

// fetch returns the partition's entry for the next Fetch message, or nil if it needs none. cut means that its
// log is being truncated.
func (p *followed) fetch(cut bool) *replicav1.Fetch_Partition {
	if p.dropped || p.held {
		if !p.announced {
			return nil
		}
		p.announced = false
		return &replicav1.Fetch_Partition{Number: p.number, Removed: true}
	}
	if cut {
		return nil // the leader would resend the same response; endCut lists the partition again
	}
	at, ok := p.Position(p.epoch)
	if !ok {
		return nil // the newest image has another leader: Follow will be called
	}
	q := &replicav1.Fetch_Partition{
		Number: p.number, LeaderEpoch: p.epoch, End: at.End, LastEpoch: at.LastEpoch, Flushed: at.Flushed, Start: at.Start, Watched: at.Watched, Damaged: p.corrupt,
		SkipsTiered: at.SkipsTiered,
	}
	p.corrupt = false
	if !p.announced || p.missed {
		q.TopicId, q.Index, p.announced, p.missed = p.TopicID[:], p.Index, true, false
	}
	return q
}

// listNew adds a partition to the next Fetch message, if it is still being fetched.
func (f *fetcher) listNew(p *replica.Partition) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if part := f.parts[p]; part != nil {
		f.listLocked(part)
		if !f.applying {
			chans.Signal(f.wake)
		}
	}
}

// succeeded ends a partition's backoff after a response, and applies the throttle. bytes is the size of the
// response's records. missed means that the response was not applied, because the log changed after the fetch.
func (f *fetcher) succeeded(p *followed, bytes int, missed bool) {
	wait := time.Duration(0)
	if bytes > 0 && p.Config().FollowerThrottled(p.Index, f.opts.NodeID) {
		if f.catchUp {
			wait = f.opts.Throttle.Charge(bytes)
		} else {
			f.opts.Throttle.Use(bytes)
		}
	}
	f.mu.Lock()
	before := p.pause
	p.pause, p.missed = 0, p.missed || missed
	if wait > 0 && !p.held {
		p.held = true
		time.AfterFunc(min(wait, throttleCheck), func() { f.endThrottle(p) })
	}
	if !p.dropped {
		f.listLocked(p)
	}
	f.mu.Unlock()
	if before >= f.lastPause() {
		f.opts.Logger.Info("partition is replicating from its leader again", "topic", p.Topic, "partition", p.Index, "leader", f.leader)
	}
}

// endThrottle resumes a throttled partition once it is within its quota.
func (f *fetcher) endThrottle(p *followed) {
	if p.Config().FollowerThrottled(p.Index, f.opts.NodeID) {
		if wait := f.opts.Throttle.Charge(0); wait > 0 {
			time.AfterFunc(min(wait, throttleCheck), func() { f.endThrottle(p) })
			return
		}
	}
	f.release(p)
}

// release resumes fetching a held partition.
func (f *fetcher) release(p *followed) {
	f.mu.Lock()
	defer f.mu.Unlock()
	p.held = false
	if !p.dropped {
		f.listLocked(p)
	}
	if !f.applying {
		chans.Signal(f.wake)
	}
}

// failed holds a partition for a backoff, without delaying the others. corrupt means that its records arrived
// corrupt.
func (f *fetcher) failed(p *followed, err error, corrupt bool) {
	f.mu.Lock()
	p.corrupt, p.stall = corrupt, err
	if errors.Is(err, errNotLeader) || vfs.OutOfSpace(err) {
		p.stall = nil
	}
	before := p.pause
	first, longest := firstPause, f.lastPause()
	if errors.Is(err, errNotLeader) && time.Since(p.since) < openingTime {
		first, longest = openingPause, firstPause
	}
	p.pause = min(max(2*p.pause, first), longest)
	last := p.pause == f.lastPause() && before < p.pause
	pause := p.pause
	full := vfs.OutOfSpace(err) && !p.InISR(f.opts.NodeID) // an ISR member retries sooner, because writes wait for it
	p.held = true
	f.listLocked(p) // tells the leader to stop sending it
	f.mu.Unlock()
	if last { // only at the maximum backoff, so that an election logs no warning
		f.opts.Logger.Warn("cannot replicate partition from its leader; retrying", "topic", p.Topic, "partition", p.Index, "leader", f.leader, "error", err)
	}
	if full {
		time.AfterFunc(pause, func() { f.awaitSpace(p, fullPause-pause) })
		return
	}
	time.AfterFunc(pause, func() { f.release(p) })
}

// awaitSpace resumes a partition when the disk has room for its records, or at the latest after most.
func (f *fetcher) awaitSpace(p *followed, most time.Duration) {
	if log := p.LocalLog(); log != nil && most > 0 && !log.HasRoomToFollow() {
		time.AfterFunc(spaceCheck, func() { f.awaitSpace(p, most-spaceCheck) })
		return
	}
	f.release(p)
}

// failing returns how many partitions failed their last fetch.
func (f *fetcher) failing() (n int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, p := range f.parts {
		if p.pause > 0 {
			n++
		}
	}
	return n
}
