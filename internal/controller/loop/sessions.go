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
	// sessionTick is how often watch looks for sessions that have ended, where one has, or is about to; else it does so at every longestTick.
	sessionTick = 25 * time.Millisecond
	longestTick = 100 * time.Millisecond
	// lateTick is how late a tick may be. A later one means that this whole process was
	// paused, and could not receive heartbeats.
	lateTick = 100 * time.Millisecond
	// warnLate is how late a tick must be for a warning: on any busy machine, ticks are late by less now and then.
	warnLate = 500 * time.Millisecond
)

// sessions is what the controller knows of the brokers' heartbeats. It lasts for one term. Time
// is the monotonic clock of this process, at the arrival of a heartbeat.
//
// Stream handlers record heartbeats, watch ends sessions, and the loop begins and ends
// terms. The commands that follow from heartbeats and from ended sessions go through the
// controller's queue.
type sessions struct {
	o     *Options
	log   *slog.Logger
	m     *metrics
	queue *queue

	mu       sync.Mutex
	lead     *leadership // nil while this node is not the controller
	byBroker map[int32]*session
	began    chan struct{} // one token: there is a term
	due      time.Time     // of the next tick
	mismatch bool          // the images of two nodes were found to differ in this term
}

// session is the session of one broker.
type session struct {
	broker      int32
	epoch       int64
	incarnation metadata.ID

	controllerOnly bool // the node has no broker role

	heard    time.Time // the last heartbeat; zero if this controller heard none
	ends     time.Time
	extended bool           // given one more heartbeat because too many ended at once
	late     clock.Lateness // of the heartbeats
	job      *job           // the last command about the broker

	index           uint64 // of the broker's image
	agrees          agreement
	caughtUp        time.Time // when the broker last had every entry that this node had
	controllerIndex uint64    // this node's index at the last heartbeat
	fencedIndex     uint64    // index at which the broker was fenced for its controlled shutdown; 0 before that

	heardMillis, caughtUpMillis int64 // heard and caughtUp on the wall clock, for DescribeQuorum

	flush   time.Duration // how long the broker's disk takes, by the last heartbeat
	flushes flushHistory
	well    time.Time // since when that is as it should be, after it was slow; zero if it is not, or has not been slow
}

func newSessions(o *Options, m *metrics, q *queue) *sessions {
	return &sessions{o: o, log: o.Logger, m: m, queue: q, byBroker: make(map[int32]*session), began: make(chan struct{}, 1)}
}

// begin opens the sessions of a term, one for every unfenced broker. It is as long as if this node had been the
// controller when it last heard the broker, in whatever matter, but at least half a session: the broker may not have
// had a reason to call. The session of a broker whose process is gone is over.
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

// gone ends the session of a process that has ended.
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

// fenceGone fences a broker whose process has ended. If that must wait for another command, the next tick does it.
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

// beat records a heartbeat and answers it. The error is ErrNotController, or a
// *DivergedError if the broker's image differs from the majority's.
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

// sessionOf returns the session of a registration. It makes a new one if there is none, or
// only that of an earlier process.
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
	// A broker that shows this node's present index is caught up. If it shows the index
	// that this node had at the heartbeat before, it was caught up then.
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

// queueRequest queues the command that a heartbeat asks for.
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
		b.GetImageIndex() >= uint64(reg.Epoch) && !s.o.Nodes.Gone(x.broker, x.incarnation): // its last heartbeats may be read late
		s.queueCommand(x, &clusterv1.Command{Kind: &clusterv1.Command_UnfenceBroker{
			UnfenceBroker: &clusterv1.UnfenceBroker{BrokerId: x.broker, BrokerEpoch: x.epoch},
		}})
	case !reg.Fenced:
		s.noteStorage(x, reg, b)
	}
}

// shutdown makes the next step of a controlled shutdown. First the broker's leaderships move
// to brokers that can take them. Then it is fenced: its remaining partitions show no leader,
// so that clients notice before their connections close.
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
	if s.queueCommand(x, &clusterv1.Command{Kind: &clusterv1.Command_FenceBroker{
		FenceBroker: &clusterv1.FenceBroker{BrokerId: x.broker, BrokerEpoch: x.epoch, Cause: cause},
	}}) {
		s.m.fenced.WithLabelValues(causeLabel(cause)).Inc()
	}
}

// queueCommand queues a command about a broker, unless the last one is not done yet. If the
// command cannot be queued, the next heartbeat or tick leads to another try.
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
// If the request names a data directory of the registered process, the new process holds
// the lock of that directory, and the registered one must have ended, unless the disk was
// cloned. So the new process need not wait until the session ends, but only until two
// heartbeats are missing.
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
		if copy(id[:], d); id != (metadata.ID{}) && reg.Online(id) {
			return true
		}
	}
	return false
}

// watch ends sessions until ctx ends. It needs a goroutine of its own: on the loop's, an
// entry in flight would look like a pause of the process.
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

// tick fences the brokers whose sessions have ended, unless it is more likely that this
// process was paused or cut off from the network.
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
		busy := x.busy() // read before the image, which then has the effect of a command that is done
		reg := s.lead.log.Image().Broker(id)
		if reg == nil || reg.Epoch != x.epoch {
			delete(s.byBroker, id) // registered anew by another process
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

// expire fences the brokers whose sessions have ended. If these are more than half of all
// brokers at once, each gets the time of one more heartbeat: the fault may be with this
// node's network.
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

// silence tells for the log how long a broker has not been heard.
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
