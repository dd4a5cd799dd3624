package loop

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/chans"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

const (
	// watch checks the sessions at intervals of longestTick, or at intervals as short as sessionTick while a
	// session has expired or is about to expire.
	sessionTick = 25 * time.Millisecond
	longestTick = 100 * time.Millisecond
	// lateTick is how late a tick may be. A longer delay means that this whole process was paused, and could not
	// receive heartbeats.
	lateTick = 100 * time.Millisecond
	// warnLate is the delay of a tick that causes a warning. Shorter delays are normal on a busy machine.
	warnLate = 500 * time.Millisecond
)

// sessions tracks the brokers' heartbeats during one term. A heartbeat is timed on arrival, by the monotonic
// clock of this process.
//
// Stream handlers record heartbeats, watch expires sessions, and the loop begins and ends terms. The commands
// that result from heartbeats and expired sessions go through the controller's queue.
type sessions struct {
	opts    *Options
	log     *slog.Logger
	metrics *metrics
	queue   *queue

	mu       sync.Mutex
	lead     *leadership // nil while this node is not the controller
	byBroker map[int32]*session
	began    chan struct{} // capacity 1; signals that a term has begun
	due      time.Time     // when the next tick is due
	mismatch bool          // some broker's image is known to differ from this node's
}

// session is the session of one broker.
type session struct {
	broker      int32
	epoch       int64
	incarnation metadata.ID

	controllerOnly bool // the node has no broker role

	heard    time.Time // the last heartbeat; zero if this controller heard none
	expires  time.Time
	extended bool           // already got its one extension in expire, or must get none
	late     clock.Lateness // recent delay of the heartbeats
	job      *job           // the last command about the broker

	index           uint64 // index of the broker's image
	agreement       agreement
	caughtUp        time.Time // when the broker last had every entry that this node had
	controllerIndex uint64    // this node's index at the last heartbeat
	fencedIndex     uint64    // index at which the broker was fenced for its controlled shutdown; 0 before that

	heardMillis, caughtUpMillis int64 // heard and caughtUp on the wall clock, for DescribeQuorum

	flush        time.Duration // the disk's flush latency, as of the last heartbeat
	flushes      flushHistory
	healthySince time.Time // when the disk recovered from being slow; zero if it is slow or never was
}

func newSessions(o *Options, m *metrics, q *queue) *sessions {
	return &sessions{opts: o, log: o.Logger, metrics: m, queue: q, byBroker: make(map[int32]*session), began: make(chan struct{}, 1)}
}

// begin opens a session for every unfenced broker at the start of a term. Each session runs from the last time
// that this node heard from the broker, by any message. It lasts at least half a timeout from now, because the
// broker may have had no reason to contact this node. The session of a process that has exited is already
// expired.
func (s *sessions) begin(lead *leadership, img *metadata.Image) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	s.lead, s.due, s.mismatch = lead, now.Add(longestTick), false
	s.byBroker = make(map[int32]*session)
	for _, b := range img.Brokers() {
		if b.Fenced {
			continue
		}
		sess := &session{broker: b.ID, epoch: b.Epoch, incarnation: b.Incarnation, controllerOnly: b.ControllerOnly()}
		sess.late.Note(lead.log.Lateness(now), now)
		full := sess.late.Timeout(s.opts.Session, now)
		sess.expires = now.Add(full / 2)
		if heard := s.opts.Nodes.Heard(b.ID).Add(full); heard.After(sess.expires) {
			sess.expires = heard
		}
		if s.opts.Nodes.Gone(b.ID, b.Incarnation) {
			sess.expires, sess.extended = now, true
		}
		s.byBroker[b.ID] = sess
	}
	chans.Signal(s.began)
}

// gone expires the session of a process that has exited, and fences its broker.
func (s *sessions) gone(node int32, incarnation metadata.ID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	sess := s.byBroker[node]
	if s.lead == nil || sess == nil || sess.incarnation != incarnation {
		return
	}
	sess.heard, sess.expires, sess.extended = time.Time{}, time.Now(), true
	s.fenceGone(sess)
}

// fenceGone fences a broker whose process has exited. If another command about the broker is pending, a later
// tick does it.
func (s *sessions) fenceGone(sess *session) {
	if reg := s.lead.log.Image().Broker(sess.broker); reg == nil || reg.Epoch != sess.epoch || reg.Fenced {
		return
	}
	s.log.Warn("fencing broker: its process exited", "broker", sess.broker, "epoch", sess.epoch)
	s.fence(sess, clusterv1.FenceCause_FENCE_CAUSE_CONFIRMED_DEAD)
}

// end forgets all sessions.
func (s *sessions) end() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lead = nil
	s.byBroker = nil
}

// beat records a heartbeat, and returns the reply. The error is ErrNotController, or a *DivergedError if the
// broker's image differs from the majority's.
func (s *sessions) beat(b *clusterv1.Beat) (*clusterv1.BeatReply, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.lead == nil {
		return nil, ErrNotController
	}
	img := s.lead.log.Image()
	reply := &clusterv1.BeatReply{Term: s.lead.term, ImageIndex: img.Index()}
	reg := img.Broker(b.GetBrokerId())
	switch {
	case reg == nil:
		reply.Code, reply.Message = int32(metadata.CodeBrokerIDNotRegistered), "this node id is not registered"
		return reply, nil
	case reg.Epoch != b.GetBrokerEpoch() || string(reg.Incarnation[:]) != string(b.GetIncarnation()):
		reply.Code, reply.Message = int32(metadata.CodeStaleBrokerEpoch), "another process is registered with this node id at "+reg.RaftAddr
		return reply, nil
	}
	sess := s.sessionOf(reg)
	s.recordBeat(sess, b, img)
	if err := s.compare(sess, b); err != nil {
		return nil, err
	}
	s.queueRequest(sess, reg, b)
	reply.Fenced = reg.Fenced
	reply.MayShutdown = b.GetWant() == clusterv1.Want_WANT_SHUTDOWN && reg.Fenced && s.allKnowFenced(sess)
	return reply, nil
}

// sessionOf returns the session of a registration. It creates one if there is none for this broker epoch.
func (s *sessions) sessionOf(reg *metadata.Broker) *session {
	sess := s.byBroker[reg.ID]
	if sess == nil || sess.epoch != reg.Epoch {
		sess = &session{broker: reg.ID, epoch: reg.Epoch, incarnation: reg.Incarnation, controllerOnly: reg.ControllerOnly()}
		s.byBroker[reg.ID] = sess
	}
	return sess
}

// recordBeat updates a session with a heartbeat.
func (s *sessions) recordBeat(sess *session, b *clusterv1.Beat, img *metadata.Image) {
	now := time.Now()
	wall := s.opts.Clock.NowMillis()
	// A broker that reports this node's current index is caught up. If it reports the index that this node had
	// at the previous heartbeat, it counts as caught up at that time.
	if sess.heard.IsZero() || b.GetImageIndex() >= img.Index() {
		sess.caughtUp, sess.caughtUpMillis = now, wall
	} else if b.GetImageIndex() >= sess.controllerIndex {
		sess.caughtUp, sess.caughtUpMillis = sess.heard, sess.heardMillis
	}
	if !sess.heard.IsZero() && now.Before(sess.expires) {
		sess.late.Note(now.Sub(sess.heard)-s.opts.Beat, now)
	}
	sess.heard, sess.heardMillis = now, wall
	sess.controllerIndex = img.Index()
	sess.index = max(sess.index, b.GetImageIndex())
	sess.expires = now.Add(sess.late.Timeout(s.opts.Session, now))
	sess.extended = false
	sess.flush = time.Duration(b.GetFlushMs()) * time.Millisecond
	sess.flushes.record(sess.flush, now)
}

// queueRequest queues the command that a heartbeat calls for, if any.
func (s *sessions) queueRequest(sess *session, reg *metadata.Broker, b *clusterv1.Beat) {
	switch {
	case b.GetGoodbye():
		// The session stays until the next tick: a command in flight may be about to unfence the broker.
		sess.heard, sess.expires, sess.extended = time.Time{}, time.Now(), true
		if !reg.Fenced {
			s.fence(sess, clusterv1.FenceCause_FENCE_CAUSE_GOODBYE)
		}
	case b.GetStorage() == clusterv1.Storage_STORAGE_FAILED:
		if !reg.Fenced {
			s.fence(sess, clusterv1.FenceCause_FENCE_CAUSE_STORAGE_FAILED)
		}
	case b.GetWant() == clusterv1.Want_WANT_SHUTDOWN:
		s.shutdown(sess, reg)
	case b.GetWant() == clusterv1.Want_WANT_UNFENCE && reg.Fenced && !reg.InControlledShutdown &&
		b.GetImageIndex() >= uint64(reg.Epoch) && !s.opts.Nodes.Gone(sess.broker, sess.incarnation): // heartbeats can arrive after the exit
		s.queueCommand(sess, &clusterv1.Command{Kind: &clusterv1.Command_UnfenceBroker{
			UnfenceBroker: &clusterv1.UnfenceBroker{BrokerId: sess.broker, BrokerEpoch: sess.epoch},
		}})
	case !reg.Fenced:
		s.updateStorage(sess, reg, b)
	}
}

// shutdown performs the next step of a controlled shutdown. First the broker's leaderships move to other brokers
// where possible. Then the broker is fenced: its remaining partitions have no leader, so that clients notice
// before their connections close.
func (s *sessions) shutdown(sess *session, reg *metadata.Broker) {
	switch {
	case !reg.InControlledShutdown:
		s.queueCommand(sess, &clusterv1.Command{Kind: &clusterv1.Command_ShutdownBroker{
			ShutdownBroker: &clusterv1.ShutdownBroker{BrokerId: sess.broker, BrokerEpoch: sess.epoch},
		}})
	case !reg.Fenced:
		s.fence(sess, clusterv1.FenceCause_FENCE_CAUSE_GOODBYE)
	case sess.fencedIndex == 0:
		sess.fencedIndex = s.lead.log.Image().Index()
	}
}

// allKnowFenced reports whether every broker with a session has an image in which sess is
// fenced. Brokers that have stopped sending heartbeats do not count.
func (s *sessions) allKnowFenced(sess *session) bool {
	for _, other := range s.byBroker {
		if other != sess && !other.heard.IsZero() && other.index < sess.fencedIndex {
			return false
		}
	}
	return sess.fencedIndex != 0
}

// fence queues the command that fences a broker.
func (s *sessions) fence(sess *session, cause clusterv1.FenceCause) {
	queued := s.queueCommand(sess, &clusterv1.Command{Kind: &clusterv1.Command_FenceBroker{
		FenceBroker: &clusterv1.FenceBroker{BrokerId: sess.broker, BrokerEpoch: sess.epoch, Cause: cause},
	}})
	if queued {
		s.metrics.fenced.WithLabelValues(causeLabel(cause)).Inc()
	}
}

// queueCommand queues a command about a broker, unless the previous one is still pending. It reports whether it
// did. If not, the next heartbeat or tick tries again.
func (s *sessions) queueCommand(sess *session, cmd *clusterv1.Command) bool {
	if sess.busy() {
		return false
	}
	j, err := s.queue.put(cmd)
	if err == nil {
		sess.job = j
	}
	return err == nil
}

// busy reports whether the last command about the broker is not done yet.
func (sess *session) busy() bool {
	if sess.job == nil {
		return false
	}
	select {
	case <-sess.job.done:
		return false
	default:
		return true
	}
}

// fillSessionAlive fills in the field of a registration that only the controller knows:
// whether the process that is registered under the node id is alive.
func (s *sessions) fillSessionAlive(cmd *clusterv1.Command) {
	r, ok := cmd.Kind.(*clusterv1.Command_RegisterBroker)
	if !ok {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	r.RegisterBroker.SessionAlive = s.otherProcessAlive(r.RegisterBroker.GetRequest())
}

// otherProcessAlive reports whether another process of the node has a valid session.
//
// If the request names a data directory of the registered process, the new process holds the lock on that
// directory. The registered process must then have exited, unless the disk was cloned. So the new process need
// not wait for the session to expire, but only for two missed heartbeats.
func (s *sessions) otherProcessAlive(req *clusterv1.RegisterRequest) bool {
	sess := s.byBroker[req.GetNodeId()]
	if sess == nil || string(sess.incarnation[:]) == string(req.GetIncarnation()) {
		return false
	}
	now := time.Now()
	if s.lead != nil && s.sharesDirectory(req) {
		return now.Sub(sess.heard) < 2*s.opts.Beat+s.opts.Beat/2
	}
	return now.Before(sess.expires)
}

func (s *sessions) sharesDirectory(req *clusterv1.RegisterRequest) bool {
	reg := s.lead.log.Image().Broker(req.GetNodeId())
	if reg == nil {
		return false
	}
	for _, d := range req.GetDirectories() {
		var id metadata.ID
		copy(id[:], d)
		if id != (metadata.ID{}) && reg.Online(id) {
			return true
		}
	}
	return false
}

// watch expires sessions until ctx ends. It needs a dedicated goroutine: on the loop's goroutine, an entry in
// flight would look like a pause of the process.
func (s *sessions) watch(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.began:
		}
		for wait := s.untilTick(); wait > 0; wait = s.untilTick() {
			if clock.Sleep(ctx, wait) != nil {
				return
			}
			s.tick(time.Now())
		}
	}
}

// untilTick returns how long to wait for the next tick; 0 if this node is not the controller.
func (s *sessions) untilTick() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.lead == nil {
		return 0
	}
	now, wait := time.Now(), clock.UntilTick(longestTick)
	for _, sess := range s.byBroker {
		wait = min(wait, max(sess.expires.Sub(now), sessionTick))
	}
	s.due = now.Add(wait)
	return wait
}

// tick fences the brokers whose sessions have expired, unless it is more likely that this process was paused or
// cut off from the network.
func (s *sessions) tick(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	late := now.Sub(s.due)
	s.due = now.Add(sessionTick)
	if s.lead == nil {
		return
	}
	if late > lateTick {
		level := slog.LevelDebug
		if late > warnLate {
			level = slog.LevelWarn
		}
		s.log.Log(context.Background(), level, "process was paused; extending all broker sessions", "late", late)
		s.metrics.lateness.Observe(late.Seconds())
		for _, sess := range s.byBroker {
			sess.expires = sess.expires.Add(late)
		}
	}
	unfenced := 0
	var ended []*session
	for id, sess := range s.byBroker {
		busy := sess.busy() // read before the image, so that the image includes a finished command
		reg := s.lead.log.Image().Broker(id)
		if reg == nil || reg.Epoch != sess.epoch {
			delete(s.byBroker, id) // the broker was removed, or another process has registered
			continue
		}
		over := !now.Before(sess.expires)
		switch {
		case reg.Fenced && over && !busy: // a command in flight may unfence it, and it then needs this session
			delete(s.byBroker, id)
		case !reg.Fenced:
			unfenced++
			if over && !busy {
				ended = append(ended, sess)
			}
		}
	}
	s.expire(ended, unfenced, now)
}

// expire fences the brokers whose sessions have expired. If they are more than half of the unfenced brokers,
// each first gets one more heartbeat interval, because the fault may be in this node's network.
func (s *sessions) expire(ended []*session, unfenced int, now time.Time) {
	for _, sess := range ended {
		if 2*len(ended) > unfenced && !sess.extended {
			sess.extended = true
			sess.expires = now.Add(s.opts.Beat)
			continue
		}
		if s.opts.Nodes.Gone(sess.broker, sess.incarnation) {
			s.fenceGone(sess)
			continue
		}
		s.log.Warn("fencing broker: its session expired", "broker", sess.broker, "epoch", sess.epoch,
			"silent", s.silence(sess, now), "timeout", sess.late.Timeout(s.opts.Session, now).Round(time.Millisecond))
		s.fence(sess, clusterv1.FenceCause_FENCE_CAUSE_SESSION_EXPIRED)
	}
}

// silence returns how long a broker has been silent, as a value for the log.
func (s *sessions) silence(sess *session, now time.Time) any {
	heard := sess.heard
	if heard.IsZero() {
		heard = s.opts.Nodes.Heard(sess.broker)
	}
	if heard.IsZero() {
		return "since this node started"
	}
	return now.Sub(heard).Round(time.Millisecond)
}

func causeLabel(c clusterv1.FenceCause) string {
	switch c {
	case clusterv1.FenceCause_FENCE_CAUSE_SESSION_EXPIRED:
		return "expired"
	case clusterv1.FenceCause_FENCE_CAUSE_CONFIRMED_DEAD:
		return "gone"
	case clusterv1.FenceCause_FENCE_CAUSE_STORAGE_FAILED:
		return "storage"
	case clusterv1.FenceCause_FENCE_CAUSE_GOODBYE:
		return "goodbye"
	default:
		return "other"
	}
}
