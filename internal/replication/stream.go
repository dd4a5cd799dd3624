package replication

import (
	"bufio"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chronik-stream/chronik/internal/listener"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/chans"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/storage"
	replicav1 "github.com/chronik-stream/chronik/proto/replica/v1"
)

// stream is the leader's end of one follower's stream.
type stream struct {
	leader *Leader
	conn   net.Conn
	out    listener.Conn
	broker int32

	// Other goroutines wake the writer through these.
	wake       chan struct{} // capacity 1
	watermarks *time.Timer   // fires when a watched high watermark must be sent

	brokerEpoch int64 // only the reader uses it

	busy atomic.Bool // the last message with records had more than busyBytes

	// writing is held by the writer or by Send while it composes and writes a message. It is a channel because it is
	// held across I/O.
	writing chan struct{}
	spoken  bool      // a message other than a heartbeat was sent since the last tick
	head    []byte    // the buffer of the last message, for reuse
	rest    *outgoing // what Send has left to the writer

	mu    sync.Mutex
	parts map[uint32]*served // keyed by the numbers that the follower assigned
	due   []*served          // partitions for the writer to check
	ready bool               // the follower has requested another message
	woken bool               // the next message must not wait for another round
	rose  []*served          // partitions whose high watermark or log start the follower may not know
	soon  bool               // the watermarks timer is running

	maxBytes, maxPartitionBytes int // of records, in one message
}

// served is a partition on a stream.
type served struct {
	stream    *stream
	number    uint32
	topic     [16]byte
	index     int32
	partition *replica.Partition // nil while this broker's image lacks it
	sub       replica.Subscription

	// Guarded by the stream's mu.
	epoch     int32
	end       int64 // the follower's log end offset
	rejection replicav1.Records_Refusal
	change    *replica.LeaderLog // the truncation or reset that the follower needs first; nil if its log matches
	watermark int64              // the last high watermark sent
	start     int64              // the last log start offset sent
	hasNews   bool               // there is news besides records
	listed    bool               // in stream.due
	rest      *time.Timer        // while throttled, the timer that queues the partition again
	rose      bool               // in stream.rose
	watched   bool               // the follower needs the high watermark promptly: consumers read there, or the topic is internal
	replaced  bool               // the follower has announced it on another stream
	forgotten bool
}

// Moved implements replica.Reader: the partition's log has grown, or its high watermark has risen.
func (s *stream) Moved(sub *replica.Subscription, bytes int64) bool {
	p := sub.Tag.(*served)
	s.mu.Lock()
	defer s.mu.Unlock()
	if bytes == replica.WatermarkRose {
		s.roseLocked(p)
		return false
	}
	s.listLocked(p)
	return true
}

// roseLocked schedules sending the high watermark. The next records carry it, or else a timer sends it.
func (s *stream) roseLocked(p *served) {
	if !p.rose {
		p.rose = true
		s.rose = append(s.rose, p)
	}
	if p.watched && !s.soon {
		s.soon = true
		s.watermarks.Reset(watermarkSoon)
	}
}

// Wake implements replica.Reader.
func (s *stream) Wake() {
	s.mu.Lock()
	s.woken = true
	ready := s.ready
	s.mu.Unlock()
	if ready {
		chans.Signal(s.wake)
	}
}

func (s *stream) listLocked(p *served) {
	if !p.listed && !p.forgotten {
		p.listed = true
		s.due = append(s.due, p)
	}
}

// read handles the follower's messages until the stream fails.
func (s *stream) read() error {
	in := bufio.NewReaderSize(s.conn, streamBuffer)
	m, n := new(replicav1.Fetch), new(replica.Notifications)
	link := s.leader.opts.Replicas.Link(s.broker)
	var buf []byte
	for {
		var err error
		if buf, err = readMessage(in, m, buf); err != nil {
			return err
		}
		if m.GetReady() || m.GetBusy() { // a follower that hears nothing can still send other messages
			link.Heard()
		}
		if e := m.GetBrokerEpoch(); e != 0 {
			s.brokerEpoch = e
		}
		for _, q := range m.GetPartitions() {
			s.take(q, n)
		}
		n.Send()
		s.mu.Lock()
		if m.GetReady() {
			s.ready = true
			if m.GetMaxBytes() > 0 {
				s.maxBytes, s.maxPartitionBytes = int(min(m.GetMaxBytes(), maxRecords)), int(min(m.GetMaxPartitionBytes(), maxRecords))
			}
		}
		due, woken := s.ready && len(s.due) > 0, s.woken
		s.mu.Unlock()
		if due && (woken || !s.leader.opts.Replicas.WakeWithRound(s)) {
			chans.Signal(s.wake)
		}
	}
}

// take handles one partition of a Fetch message.
func (s *stream) take(q *replicav1.Fetch_Partition, n *replica.Notifications) {
	s.mu.Lock()
	p := s.parts[q.GetNumber()]
	s.mu.Unlock()
	if q.GetRemoved() {
		s.forget(p)
		return
	}
	announced := len(q.GetTopicId()) == 16
	if announced {
		s.forget(p)
		// It counts as listed until the follower's position is known, so that the writer does not serve it yet.
		p = &served{stream: s, number: q.GetNumber(), topic: [16]byte(q.GetTopicId()), index: q.GetIndex(), listed: true}
		p.sub = replica.Subscription{Reader: s, Tag: p}
		s.mu.Lock()
		s.parts[p.number] = p
		s.mu.Unlock()
	}
	if p == nil {
		return // the number was never announced, so it gets no response
	}
	f := replica.FollowerFetch{
		Via: &p.sub, Broker: s.broker, BrokerEpoch: s.brokerEpoch, LeaderEpoch: q.GetLeaderEpoch(),
		End: q.GetEnd(), Flushed: q.GetFlushed(), Start: q.GetStart(), LastEpoch: q.GetLastEpoch(), Corrupt: q.GetDamaged(),
		SkipsTiered: q.GetSkipsTiered(),
	}
	var log replica.LeaderLog
	err, watched := s.find(p), q.GetWatched()
	if err == nil {
		log, err = p.partition.Fetched(&f, n)
		// A coordinator that takes over below the min ISR serves only what is below its high watermark.
		_, internal := metadata.ReservedBy(p.partition.Topic)
		watched = watched || internal
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	p.epoch, p.end, p.rejection, p.change, p.watched = f.LeaderEpoch, f.End, rejection(err), nil, watched
	if p.replaced {
		p.rejection = replicav1.Records_REFUSAL_NOT_LEADER
	}
	if log.Diverges || log.OutOfRange {
		p.change = &log
	}
	// A follower can join the ISR only once it has adopted the leader's log start, so a new one is sent
	// immediately.
	p.hasNews = p.rejection != replicav1.Records_REFUSAL_NONE || p.change != nil || log.Start > f.Start && log.Start != p.start
	p.listed = p.listed && !announced
	if p.rest != nil && p.rest.Stop() { // this fetch may have ended the throttle, by catching up
		p.rest, s.due = nil, append(s.due, p)
	}
	switch {
	case p.hasNews || p.partition.End() > f.End:
		s.listLocked(p)
	case log.Watermark != p.watermark || log.Start != p.start:
		s.roseLocked(p)
	}
}

// find looks a partition up. The image here may be behind the follower's, so it may be found only at a later fetch.
func (s *stream) find(p *served) error {
	if p.partition != nil && !p.partition.Deleted() {
		return nil
	}
	found, err := s.leader.opts.Replicas.ByID(p.topic, p.index)
	if err != nil {
		return err
	}
	if earlier := found.Follow(&p.sub, s.broker); earlier != nil {
		earlier.Tag.(*served).giveWay()
	}
	s.mu.Lock()
	p.partition = found
	s.mu.Unlock()
	return nil
}

// giveWay rejects the partition on its stream, because the follower has announced it on another one. If the
// follower still fetches it here, that announcement arrived late from an abandoned stream. The rejection then
// makes the follower announce the partition here again.
func (p *served) giveWay() {
	s := p.stream
	s.mu.Lock()
	p.replaced, p.rejection, p.hasNews = true, replicav1.Records_REFUSAL_NOT_LEADER, true
	s.listLocked(p)
	s.mu.Unlock()
	s.Wake()
}

func rejection(err error) replicav1.Records_Refusal {
	switch {
	case err == nil:
		return replicav1.Records_REFUSAL_NONE
	case errors.Is(err, replica.ErrNotReplica), errors.Is(err, replica.ErrStaleBroker):
		return replicav1.Records_REFUSAL_NOT_REPLICA
	case errors.Is(err, storage.ErrStorage), errors.Is(err, storage.ErrCorrupt):
		return replicav1.Records_REFUSAL_STORAGE
	default:
		return replicav1.Records_REFUSAL_NOT_LEADER
	}
}

func (s *stream) forget(p *served) {
	if p == nil {
		return
	}
	if p.partition != nil {
		p.partition.Unfollow(&p.sub)
	}
	s.mu.Lock()
	p.forgotten = true
	delete(s.parts, p.number)
	s.mu.Unlock()
}

func (s *stream) leave() {
	for _, p := range s.all() {
		s.forget(p)
	}
}

func (s *stream) all() []*served {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := make([]*served, 0, len(s.parts))
	for _, p := range s.parts {
		all = append(all, p)
	}
	return all
}
