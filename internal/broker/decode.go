package broker

import (
	"errors"
	"fmt"
	"runtime/debug"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/wire"
)

const (
	// decodeFreely is the size of the largest body that is decoded immediately. A larger one must first reserve
	// memory from the account, which may block the connection's reader.
	decodeFreely = 16 << 10
	// responseBytes is the memory that one array element of a request may need in the response, including an
	// error message.
	responseBytes = 320
	// decodeGarbage is how much garbage decoding may create before a collection is forced, if memory is short.
	// The collector alone would wait until the heap has doubled, and small requests can create a lot of garbage
	// very quickly.
	decodeGarbage = 32 << 20
	// collectEvery is the minimum interval between forced collections, each of which delays all requests.
	collectEvery = 5 * time.Second
)

// elementBytes returns the most memory that kmsg allocates for one array element of a request, excluding
// strings.
func elementBytes(key int16) int {
	switch kmsg.Key(key) {
	case kmsg.StreamsGroupHeartbeat, kmsg.StreamsGroupTopologyDescriptionUpdate:
		return 264
	default:
		return 112
	}
}

// errBody closes a connection whose request has a null in a non-nullable field, which wire.CheckBody does not
// detect.
var errBody = errors.New("a non-nullable field is null")

// decoded serves a request that kmsg decodes. It first checks that the body is as long as its arrays claim,
// because kmsg allocates memory for the claimed lengths.
//
// The body is copied, because kmsg's byte fields point into it and the reader reuses the frame.
func (s *session) decoded(body []byte) (func(), error) {
	elements, err := wire.CheckBody(s.call.row.key, s.call.version, body)
	if err != nil {
		return nil, fmt.Errorf("broker: %s version %d: %w", s.call.row.name, s.call.version, err)
	}
	s.call.size, s.call.elements = len(body), elements
	if len(body) <= decodeFreely {
		return s.decode(&s.call, append([]byte(nil), body...))
	}
	c, kept := s.call, s.copyBody(body)
	return func() { s.decodeLarge(&c, kept, elements) }, nil
}

// decodeLarge reserves memory for a large request, and then decodes and serves it on the connection's reader.
func (s *session) decodeLarge(c *call, body []byte, elements int) {
	own := int64(len(body))
	// Reserve the body's size twice: once for the decoded strings, and once because the response may repeat
	// them.
	n := 2*own + int64(elements)*int64(elementBytes(c.row.key)+responseBytes)
	done, err := s.takeMemory(n, own)
	if err != nil {
		s.client.Close(err)
		return
	}
	defer done()
	defer s.broker.opts.Memory.Give(n)
	c.queue = time.Since(c.start)
	then, err := s.decode(c, body)
	switch {
	case err != nil:
		s.client.Close(err)
	case then != nil:
		then()
	}
	s.broker.addGarbage(n)
}

// addGarbage records n bytes of new garbage. It forces a collection if a lot has accumulated while memory is
// short.
func (b *Broker) addGarbage(n int64) {
	if b.garbage.Add(n) < decodeGarbage || !b.opts.Memory.Pressed() {
		return
	}
	now, next := int64(time.Since(b.began)), b.collectAt.Load()
	if now < next || !b.collectAt.CompareAndSwap(next, now+int64(collectEvery)) {
		return
	}
	b.garbage.Store(0)
	debug.FreeOSMemory() // unlike runtime.GC, this returns the freed memory to the OS immediately
}

// decode parses a body that has passed wire.CheckBody, and dispatches the request.
func (s *session) decode(c *call, body []byte) (func(), error) {
	req, err := c.parse(body)
	if err != nil {
		return nil, err
	}
	if err := s.checkCoordinator(c, req); err != nil {
		return nil, err
	}
	return s.dispatch(c, req)
}

// parse decodes a body that has passed wire.CheckBody. The request aliases the body.
func (c *call) parse(body []byte) (kmsg.Request, error) {
	req := kmsg.RequestForKey(c.row.key)
	req.SetVersion(c.version)
	if req.ReadFrom(body) != nil { // report errBody, because kmsg's error text misleadingly mentions a response
		return nil, fmt.Errorf("broker: %s version %d: %w", c.row.name, c.version, errBody)
	}
	return req, nil
}

// dispatch calls the handler in the request's row. For a blocking handler, it returns a function that makes the
// call.
func (s *session) dispatch(c *call, req kmsg.Request) (func(), error) {
	r := c.row
	switch {
	case r.immediate != nil:
		resp := r.immediate(s.broker, c, req)
		if resp == nil {
			return nil, errClosedByHandler
		}
		s.respond(c, resp)
	case r.deferred != nil:
		re := &reply{
			broker: s.broker, slot: s.client.Defer(), row: r, version: c.version, correlationID: c.correlationID, start: c.start, queue: c.queue, quota: c.quota,
		}
		re.local.Store(-1)
		r.deferred(s.broker, c, req, re)
		s.begun = time.Since(c.start)
		re.local.Store(int64(s.begun - c.queue))
	default:
		own := *c
		return func() { s.serveBlocking(&own, req) }, nil
	}
	return nil, nil
}
