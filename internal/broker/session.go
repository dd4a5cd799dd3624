package broker

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/broker/telemetry"
	"github.com/chronik-stream/chronik/internal/listener"
	"github.com/chronik-stream/chronik/internal/platform/memory"
	"github.com/chronik-stream/chronik/internal/quota"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/security/acl"
	"github.com/chronik-stream/chronik/internal/share/fetch"
	"github.com/chronik-stream/chronik/internal/wire"
)

// session is the broker's part of one connection. It belongs to the connection's reader.
type session struct {
	broker   *Broker
	client   *listener.Client
	host     string
	user     string        // from SASL or the client certificate, or anonymous
	subject  acl.Subject   // the user and the client's address, for authorization
	auth     *authState    // nil on a listener without SASL
	clientID string        // the last request's client id; cached to avoid an allocation, because it rarely changes
	quota    *quota.Client // the quotas that applied to the last request; nil if there are none
	read     time.Time     // when the requests that are being served were read
	begun    time.Duration // time from read until the next request is served; negative if unknown
	wall     int64         // the wall clock for all requests that are settled together; 0 until it is needed

	servedMetadata atomic.Bool
	stranded       atomic.Bool // the client produced or fetched while this broker was isolated; see mustMove

	softwareName, softwareVersion string             // from ApiVersions
	misrouted                     bool               // the client expects another cluster or node; see errMisrouted
	wrongCoordinator              wrongCoordinator   // see checkCoordinator
	telemetry                     *telemetry.Session // nil until the first telemetry request

	// The following fields describe the request that is being served.
	call        call  // a blocking handler gets a copy
	hasWaited   bool  // the request is being served again by afterOpening's function, and may block
	memoryTaken int64 // bytes reserved for the request from the memory account
	overdrawn   bool  // the reservation exceeded the account, so other large requests wait for this one

	pending          *pendingProduce    // nil while there is nothing to append
	lastPartition    *replica.Partition // the target of the last append, which the next request is likely to share
	delayed          delayed            // the batches that wait for the zone relay
	cadence          cadence            // estimates the producer's linger time
	writes, reads    grantCache         // the topics that the client may write and read
	transactionalIDs grantCache         // the transactional ids that the client may write with
	producer         struct {           // the cached result of authorizeProducer
		by      *acl.Edition
		allowed bool
	}
	fetching wire.Fetch
	plain    *fetchSet   // reused by fetches that have no fetch session
	shares   *fetch.Conn // nil until the first request of a share consumer

	mu        sync.Mutex
	waiting   map[*fetchSet]struct{} // this connection's waiting fetches
	freeWaits []*produceWait         // finished waits, for reuse
}

// Connect implements listener.Handler.
func (b *Broker) Connect(c *listener.Client) listener.Session {
	s := &session{broker: b, client: c, host: c.Host()}
	s.subject.Address, _ = netip.ParseAddr(s.host)
	s.setUser(cmp.Or(c.User(), anonymous))
	if b.opts.Authentication != nil {
		if l := b.opts.Authentication(c); l != nil {
			s.auth = &authState{Authentication: l, state: l.Server.Begin()}
		}
	}
	return s
}

// setUser sets the client's user name and principal.
func (s *session) setUser(user string) { s.user, s.subject.Principal = user, "User:"+user }

// FrameLimit implements listener.Session.
func (s *session) FrameLimit(key, _ int16) int {
	if s.auth != nil && s.auth.state.User() == "" {
		return s.auth.frameLimit(key)
	}
	if key == produceKey {
		return s.broker.settings.RequestMaxBytes
	}
	if key >= 0 && int(key) < len(s.broker.rows) && s.broker.rows[key] != nil {
		return min(s.broker.settings.RequestMaxBytes, max(int(s.broker.opts.Memory.Limit()/decodeShare), notServedFrame))
	}
	if _, known := wire.LookupAPI(key); known {
		return min(notServedFrame, s.broker.settings.RequestMaxBytes)
	}
	return 0
}

// decodeShare limits every request except Produce to the memory account's size divided by decodeShare. Together
// with its copy, its strings and a response that repeats them, a request uses several times its size, and
// takeMemory always admits one large request, however much memory other requests hold.
const decodeShare = 2

// notServedFrame is the largest frame that is read for an unsupported API. Reading it lets Serve report what is
// wrong.
const notServedFrame = 1 << 20

// Serve implements listener.Session.
func (s *session) Serve(frame []byte) (func(), error) {
	if s.auth != nil && s.auth.bare {
		return s.token(frame), nil
	}
	h, err := wire.Prefix(frame)
	if err != nil {
		return nil, err
	}
	if s.auth != nil {
		if err := s.admit(h.Key); err != nil {
			return nil, err
		}
	}
	var r *row
	if h.Key >= 0 && int(h.Key) < len(s.broker.rows) {
		r = s.broker.rows[h.Key]
	}
	switch {
	case r == nil:
		name := "unknown"
		if api, known := wire.LookupAPI(h.Key); known {
			name = api.Name
		}
		return nil, fmt.Errorf("broker: API key %d (%s) is not supported, and ApiVersions does not list it", h.Key, name)
	case h.Version < r.min || h.Version > r.max:
		if h.Key == apiVersionsKey {
			s.rejectApiVersions(h)
			return nil, nil
		}
		hint := ""
		if h.Version < r.min { // many clients have a protocol version setting with an old default
			hint = "; set the client's Kafka version to 2.1 or later"
		}
		return nil, fmt.Errorf("broker: %s version %d is not supported; supported versions are %d to %d%s", r.name, h.Version, r.min, r.max, hint)
	}
	body, err := wire.ParseHeader(frame, &h)
	if err != nil {
		return nil, err
	}
	if h.Key != produceKey {
		s.settleProduce() // the requests of a connection are served in order
	}
	s.beginRequest()
	if h.Key != produceKey && s.awaitHeld() { // after beginRequest, so that the wait is queue time and uses no quota
		s.begun = time.Since(s.read)
	}
	if string(h.ClientID) != s.clientID {
		s.clientID = string(h.ClientID)
	}
	if h.Key != produceKey { // settleProduce counts the bytes of Produce requests
		s.broker.metrics.arrived(r.key, len(frame))
	}
	if s.auth == nil || s.auth.state.User() != "" { // an unauthenticated client could use another client's id to consume its quota
		s.quota = s.broker.opts.Quotas.Client(s.quota, s.user, s.clientID)
	}
	s.call = call{
		row: r, version: h.Version, correlationID: h.CorrelationID, clientID: s.clientID, session: s, start: s.read, queue: s.begun, quota: s.quota,
	}
	if r.raw != nil {
		return r.raw(s, &s.call, body)
	}
	return s.decoded(body)
}

// beginRequest sets the time at which the next request starts to be served. That is the time of the read for
// the first request in it, and otherwise the end of the previous request. The clock is read only if neither is
// known.
func (s *session) beginRequest() {
	switch at := s.client.ReadAt(); {
	case at != s.read:
		s.read, s.begun = at, 0
	case s.begun < 0:
		s.begun = time.Since(s.read)
	}
}

// blockingTimeout bounds a blocking handler. A request's own timeout can only shorten it.
const blockingTimeout = 30 * time.Second

// serveBlocking runs a handler that may block, on the connection's reader.
func (s *session) serveBlocking(c *call, req kmsg.Request) {
	ctx, cancel := context.WithTimeout(s.broker.ctx, blockingTimeout)
	defer cancel()
	c.ctx, c.queue = ctx, time.Since(c.start)
	resp := c.row.blocking(s.broker, c, req)
	if resp == nil {
		s.client.Close(errClosedByHandler)
		return
	}
	s.respond(c, resp)
}

// respond appends the response that an immediate or blocking handler has returned.
func (s *session) respond(c *call, resp kmsg.Response) {
	if c.quota != nil || c.throttle > 0 {
		s.broker.charge(s.client, c.quota, time.Since(c.start)-c.queue-c.remote, c.throttle, resp)
	}
	if all, ok := resp.(cachedMetadataResponse); ok && len(all.all.body) > sharedFrom && all.all.hold(s.broker.opts.Memory) {
		s.respondShared(c, all)
		return
	}
	resp.SetVersion(c.version)
	out := s.client.Out()
	n := len(out)
	out = encode(out, c.row.key, c.version, c.correlationID, resp)
	s.client.SetOut(out)
	s.begun = time.Since(c.start)
	s.client.Time(listener.Timing{
		Key: c.row.key, Requests: 1, Bytes: len(out) - n, Read: c.start, Queue: c.queue, Local: s.begun - c.queue - c.remote, Remote: c.remote,
	})
}

// openWait is how long a request waits for partitions that are being opened.
const openWait = time.Second

// afterOpening returns a function that blocks until partitions are open, and then serves a raw request. It
// copies the body, because the frame is no longer valid when the function runs.
func (s *session) afterOpening(opening []*replica.Partition, c *call, body []byte, serve func(*session, *call, []byte) (func(), error)) func() {
	again, kept := *c, s.copyBody(body)
	return func() {
		defer s.broker.opts.Memory.Give(int64(len(kept)))
		ctx, cancel := context.WithTimeout(s.broker.ctx, openWait)
		defer cancel()
		for _, p := range opening {
			_ = p.WaitOpen(ctx) // after a timeout, the response makes the client retry
		}
		s.hasWaited, s.begun = true, time.Since(again.start)
		again.queue = s.begun
		defer func() { s.hasWaited = false }()
		if _, err := serve(s, &again, kept); err != nil {
			s.client.Close(err)
		}
		s.settleProduce() // the pending records alias kept
	}
}

const (
	// manyPartitions is the number of partitions above which a Produce or Fetch reserves partitionBytes per
	// partition from the memory account, for the partition's state and its part of the response.
	manyPartitions = 1000
	partitionBytes = 768
	// manyWait is the longest that a fetch with more than manyPartitions partitions waits for records, because
	// other requests may be waiting for its memory.
	manyWait = time.Second
)

// copyBody copies a body for use after its frame has been released. The caller must release the copy's memory.
// That memory is reserved even if the account is exhausted, and before the frame's buffer is released, or
// another request could be granted the same memory.
func (s *session) copyBody(body []byte) []byte {
	s.broker.opts.Memory.Force(int64(len(body)))
	return append([]byte(nil), body...)
}

// withMemory returns a function that reserves memory for n partitions, which may block, and then serves a raw
// request. It releases the memory afterward, unless serve has passed it to a fetch.
func (s *session) withMemory(c *call, body []byte, n int, serve func(*session, *call, []byte) (func(), error)) func() {
	again, kept := *c, s.copyBody(body)
	return func() {
		done, err := s.takeMemory(int64(n)*partitionBytes, int64(len(kept)))
		if err != nil {
			s.client.Close(err)
			return
		}
		defer done()
		s.memoryTaken, s.begun = int64(n)*partitionBytes, time.Since(again.start)
		again.queue = s.begun
		then, err := serve(s, &again, kept)
		if err != nil {
			s.client.Close(err)
		}
		s.settleProduce() // the pending records alias kept
		s.broker.opts.Memory.Give(s.memoryTaken)
		s.memoryTaken = 0
		if then != nil {
			then()
		}
	}
}

// takeMemory reserves n bytes for a request whose body already holds own bytes from copyBody. On success the
// caller releases the n bytes and calls done, which releases the own bytes. On an error, the own bytes are
// already released.
//
// A request that waited for memory would keep holding its own bytes, and a few dozen such requests would
// deadlock. So while the account is exhausted, requests overdraw it, one at a time.
func (s *session) takeMemory(n, own int64) (done func(), err error) {
	account, overdraft := s.broker.opts.Memory, s.broker.overdraft
	if account.TryTake(n, own, memory.Large) {
		return func() { account.Give(own) }, nil
	}
	ctx, stop := s.client.UntilStopped()
	defer stop()
	if err := overdraft.Take(ctx, 1, 0, memory.Small); err != nil {
		account.Give(own)
		return nil, err
	}
	if account.TryTake(n, own, memory.Large) { // other requests have released memory meanwhile
		overdraft.Give(1)
		return func() { account.Give(own) }, nil
	}
	account.Force(n)
	s.overdrawn = true
	return func() {
		s.overdrawn = false
		account.Give(own)
		overdraft.Give(1)
	}, nil
}

// Settle implements listener.Session.
func (s *session) Settle() {
	s.settleProduce()
	s.begun, s.wall = -1, 0
}

// Waits implements listener.Session. It sends the pending notifications, so that consumers and followers are
// not delayed while this connection waits for its client.
func (s *session) Waits() {
	if p := s.pending; p != nil {
		p.notify.Send()
	}
}

// Written implements listener.Session. It notifies the requests that wait for the appended records, after the producer has
// its response.
func (s *session) Written() {
	if p := s.pending; p != nil {
		if p.awaited {
			p.notify.SendInline()
		} else {
			p.notify.Send()
		}
		p.awaited, s.pending = false, nil
		pendingProduces.Put(p)
	}
	if s.auth != nil && s.auth.failed != nil {
		s.client.Close(s.auth.failed)
	}
	if s.misrouted {
		s.client.Close(errMisrouted)
	}
}

// Close implements listener.Session. It waits for the held batches, and completes the waiting fetches with whatever
// records are available.
func (s *session) Close() {
	s.delayed.closed.Store(true)
	s.delayed.queue.Wait()
	if s.telemetry != nil {
		s.telemetry.Close()
	}
	if s.auth != nil {
		s.broker.userSessions.remove(s)
	}
	if s.shares != nil {
		s.broker.opts.Shares.Disconnect(s.shares)
	}
	s.mu.Lock()
	sets := slices.Collect(maps.Keys(s.waiting))
	s.mu.Unlock()
	for _, set := range sets {
		set.force(dedicatedRunner)
	}
}

// beginWait records that a fetch of this connection is waiting.
func (s *session) beginWait(set *fetchSet) {
	s.mu.Lock()
	if s.waiting == nil {
		s.waiting = map[*fetchSet]struct{}{}
	}
	s.waiting[set] = struct{}{}
	s.mu.Unlock()
}

// endWait records that a waiting fetch of this connection has completed.
func (s *session) endWait(set *fetchSet) {
	s.mu.Lock()
	delete(s.waiting, set)
	s.mu.Unlock()
}

func (s *session) isJava() bool { return s.softwareName == "apache-kafka-java" }
