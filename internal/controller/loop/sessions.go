package loop

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

const (
	// watch checks the sessions at every longestTick, and as often as every sessionTick while one has expired or
	// is about to.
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
	o     *Options
	log   *slog.Logger
	m     *metrics
	queue *queue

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
	ends     time.Time
	extended bool           // already got its one extension in expire, or must get none
	late     clock.Lateness // recent delay of the heartbeats
	job      *job           // the last command about the broker

	index           uint64 // index of the broker's image
	agrees          agreement
	caughtUp        time.Time // when the broker last had every entry that this node had
	controllerIndex uint64    // this node's index at the last heartbeat
	fencedIndex     uint64    // index at which the broker was fenced for its controlled shutdown; 0 before that

	heardMillis, caughtUpMillis int64 // heard and caughtUp on the wall clock, for DescribeQuorum

	flush   time.Duration // the disk's flush latency, as of the last heartbeat
	flushes flushHistory
	well    time.Time // when the disk recovered from being slow; zero if it is slow or never was
}

func newSessions(o *Options, m *metrics, q *queue) *sessions {
	return &sessions{o: o, log: o.Logger, m: m, queue: q, byBroker: make(map[int32]*session), began: make(chan struct{}, 1)}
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
		x := &session{broker: b.ID, epoch: b.Epoch, incarnation: b.Incarnation, controllerOnly: b.ControllerOnly()}
		x.late.Note(lead.log.Lateness(now), now)
		full := x.late.Timeout(s.o.Session, now)
		x.ends = now.Add(full / 2)
		if heard := s.o.Nodes.Heard(b.ID).Add(full); heard.After(x.ends) {
			x.ends = heard
		}
		if s.o.Nodes.Gone(b.ID, b.Incarnation) {
			x.ends, x.extended = now, true
		}
		s.byBroker[b.ID] = x
	}
	signal(s.began)
}

// gone expires the session of a process that has exited, and fences its broker.
func (s *sessions) gone(node int32, incarnation metadata.ID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	x := s.byBroker[node]
	if s.lead == nil || x == nil || x.incarnation != incarnation {
		return
	}
	x.heard, x.ends, x.extended = time.Time{}, time.Now(), true
	s.fenceGone(x)
}

// fenceGone fences a broker whose process has exited. If another command about the broker is pending, a later
// tick does it.
func (s *sessions) fenceGone(x *session) {
	if reg := s.lead.log.Image().Broker(x.broker); reg == nil || reg.Epoch != x.epoch || reg.Fenced {
		return
	}
	s.log.Warn("fencing broker: its process exited", "broker", x.broker, "epoch", x.epoch)
	s.fence(x, clusterv1.FenceCause_FENCE_CAUSE_CONFIRMED_DEAD)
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
	x := s.sessionOf(reg)
	s.recordBeat(x, b, img)
	if err := s.compare(x, b); err != nil {
		return nil, err
	}
	s.queueRequest(x, reg, b)
	reply.Fenced = reg.Fenced
	reply.MayShutdown = b.GetWant() == clusterv1.Want_WANT_SHUTDOWN && reg.Fenced && s.allKnowFenced(x)
	return reply, nil
}

// sessionOf returns the session of a registration. It creates one if there is none for this broker epoch.
func (s *sessions) sessionOf(reg *metadata.Broker) *session {
	x := s.byBroker[reg.ID]
	if x == nil || x.epoch != reg.Epoch {
		x = &session{broker: reg.ID, epoch: reg.Epoch, incarnation: reg.Incarnation, controllerOnly: reg.ControllerOnly()}
		s.byBroker[reg.ID] = x
	}
	return x
}

// recordBeat updates a session with a heartbeat.
func (s *sessions) recordBeat(x *session, b *clusterv1.Beat, img *metadata.Image) {
	now := time.Now()
	wall := s.o.Clock.NowMillis()
	// A broker that reports this node's current index is caught up. If it reports the index that this node had
	// at the previous heartbeat, it counts as caught up at that time.
	if x.heard.IsZero() || b.GetImageIndex() >= img.Index() {
		x.caughtUp, x.caughtUpMillis = now, wall
	} else if b.GetImageIndex() >= x.controllerIndex {
		x.caughtUp, x.caughtUpMillis = x.heard, x.heardMillis
	}
	if !x.heard.IsZero() && now.Before(x.ends) {
		x.late.Note(now.Sub(x.heard)-s.o.Beat, now)
	}
	x.heard, x.heardMillis = now, wall
	x.controllerIndex = img.Index()
	x.index = max(x.index, b.GetImageIndex())
	x.ends = now.Add(x.late.Timeout(s.o.Session, now))
	x.extended = false
	x.flush = time.Duration(b.GetFlushMs()) * time.Millisecond
	x.flushes.note(x.flush, now)
}

// queueRequest queues the command that a heartbeat calls for, if any.
func (s *sessions) queueRequest(x *session, reg *metadata.Broker, b *clusterv1.Beat) {
	switch {
	case b.GetGoodbye():
		// The session stays until the next tick: a command in flight may be about to unfence the broker.
		x.heard, x.ends, x.extended = time.Time{}, time.Now(), true
		if !reg.Fenced {
			s.fence(x, clusterv1.FenceCause_FENCE_CAUSE_GOODBYE)
		}
	case b.GetStorage() == clusterv1.Storage_STORAGE_FAILED:
		if !reg.Fenced {
			s.fence(x, clusterv1.FenceCause_FENCE_CAUSE_STORAGE_FAILED)
		}
	case b.GetWant() == clusterv1.Want_WANT_SHUTDOWN:
		s.shutdown(x, reg)
	case b.GetWant() == clusterv1.Want_WANT_UNFENCE && reg.Fenced && !reg.InControlledShutdown &&
		b.GetImageIndex() >= uint64(reg.Epoch) && !s.o.Nodes.Gone(x.broker, x.incarnation): // heartbeats can arrive after the exit
		s.queueCommand(x, &clusterv1.Command{Kind: &clusterv1.Command_UnfenceBroker{
			UnfenceBroker: &clusterv1.UnfenceBroker{BrokerId: x.broker, BrokerEpoch: x.epoch},
		}})
	case !reg.Fenced:
		s.noteStorage(x, reg, b)
	}
}

// shutdown performs the next step of a controlled shutdown. First the broker's leaderships move to other brokers
// where possible. Then the broker is fenced: its remaining partitions have no leader, so that clients notice
// before their connections close.
func (s *sessions) shutdown(x *session, reg *metadata.Broker) {
	switch {
	case !reg.InControlledShutdown:
		s.queueCommand(x, &clusterv1.Command{Kind: &clusterv1.Command_ShutdownBroker{
			ShutdownBroker: &clusterv1.ShutdownBroker{BrokerId: x.broker, BrokerEpoch: x.epoch},
		}})
	case !reg.Fenced:
		s.fence(x, clusterv1.FenceCause_FENCE_CAUSE_GOODBYE)
	case x.fencedIndex == 0:
		x.fencedIndex = s.lead.log.Image().Index()
	}
}

// allKnowFenced reports whether every broker with a session has an image in which x is
// fenced. Brokers that have stopped sending heartbeats do not count.
func (s *sessions) allKnowFenced(x *session) bool {
	for _, other := range s.byBroker {
		if other != x && !other.heard.IsZero() && other.index < x.fencedIndex {
			return false
		}
	}
	return x.fencedIndex != 0
}

// fence queues the command that fences a broker.
func (s *sessions) fence(x *session, cause clusterv1.FenceCause) {
	queued := s.queueCommand(x, &clusterv1.Command{Kind: &clusterv1.Command_FenceBroker{
		FenceBroker: &clusterv1.FenceBroker{BrokerId: x.broker, BrokerEpoch: x.epoch, Cause: cause},
	}})
	if queued {
		s.m.fenced.WithLabelValues(causeLabel(cause)).Inc()
	}
}

// queueCommand queues a command about a broker, unless the previous one is still pending. It reports whether it
// did. If not, the next heartbeat or tick tries again.
func (s *sessions) queueCommand(x *session, cmd *clusterv1.Command) bool {
	if x.busy() {
		return false
	}
	j, err := s.queue.put(cmd)
	if err == nil {
		x.job = j
	}
	return err == nil
}

// busy reports whether the last command about the broker is not done yet.
func (x *session) busy() bool {
	if x.job == nil {
		return false
	}
	select {
	case <-x.job.done:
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
	x := s.byBroker[req.GetNodeId()]
	if x == nil || string(x.incarnation[:]) == string(req.GetIncarnation()) {
		return false
	}
	now := time.Now()
	if s.lead != nil && s.sharesDirectory(req) {
		return now.Sub(x.heard) < 2*s.o.Beat+s.o.Beat/2
	}
	return now.Before(x.ends)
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
	for _, x := range s.byBroker {
		wait = min(wait, max(x.ends.Sub(now), sessionTick))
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
		s.m.lateness.Observe(late.Seconds())
		for _, x := range s.byBroker {
			x.ends = x.ends.Add(late)
		}
	}
	unfenced := 0
	var ended []*session
	for id, x := range s.byBroker {
		busy := x.busy() // read before the image, so that the image includes a finished command
		reg := s.lead.log.Image().Broker(id)
		if reg == nil || reg.Epoch != x.epoch {
			delete(s.byBroker, id) // the broker was removed, or another process has registered
			continue
		}
		over := !now.Before(x.ends)
		switch {
		case reg.Fenced && over && !busy: // a command in flight may unfence it, and it then needs this session
			delete(s.byBroker, id)
		case !reg.Fenced:
			unfenced++
			if over && !busy {
				ended = append(ended, x)
			}
		}
	}
	s.expire(ended, unfenced, now)
}

// expire fences the brokers whose sessions have expired. If they are more than half of the unfenced brokers,
// each first gets one more heartbeat interval, because the fault may be in this node's network.
func (s *sessions) expire(ended []*session, unfenced int, now time.Time) {
	for _, x := range ended {
		if 2*len(ended) > unfenced && !x.extended {
			x.extended = true
			x.ends = now.Add(s.o.Beat)
			continue
		}
		if s.o.Nodes.Gone(x.broker, x.incarnation) {
			s.fenceGone(x)
			continue
		}
		s.log.Warn("fencing broker: its session expired", "broker", x.broker, "epoch", x.epoch,
			"silent", s.silence(x, now), "timeout", x.late.Timeout(s.o.Session, now).Round(time.Millisecond))
		s.fence(x, clusterv1.FenceCause_FENCE_CAUSE_SESSION_EXPIRED)
	}
}

// silence returns how long a broker has been silent, as a value for the log.
func (s *sessions) silence(x *session, now time.Time) any {
	heard := x.heard
	if heard.IsZero() {
		heard = s.o.Nodes.Heard(x.broker)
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
