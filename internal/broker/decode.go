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
	// decodeFreely is the longest body that is decoded at once. A longer one first takes memory from the account, and may wait
	// for it on the connection's reader.
	decodeFreely = 16 << 10
	// answerBytes is how much memory an element of a request's arrays may take in the response, with a message.
	answerBytes = 320
	// decodeGarbage is how many bytes of garbage decoding may leave before the garbage collector is called, if memory is short.
	// By itself the collector waits until the heap has doubled, and small requests can make much garbage in no time.
	decodeGarbage = 32 << 20
	// collectEvery is the least time between two such calls. Each collection delays all requests.
	collectEvery = 5 * time.Second
)

// elementBytes returns the most memory that kmsg takes for an element of a request's arrays, without its strings.
func elementBytes(key int16) int {
	switch kmsg.Key(key) {
	case kmsg.StreamsGroupHeartbeat, kmsg.StreamsGroupTopologyDescriptionUpdate:
		return 264
	default:
		return 112
	}
}

// errBody ends a connection whose request has a null string where there must be one. CheckBody does not find that.
var errBody = errors.New("a non-nullable field is null")

// decoded serves a request that kmsg decodes. First it checks that the body is as long as its arrays claim, because kmsg
// allocates memory for all that they claim. The body is copied: kmsg's byte fields point into it, and the frame is gone when
// the reader goes on.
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

// decodeLarge decodes and serves a request on the connection's reader, within the account.
func (s *session) decodeLarge(c *call, body []byte, elements int) {
	own := int64(len(body))
	n := 2*own + int64(elements)*int64(elementBytes(c.row.key)+answerBytes) // its strings, which the answer may repeat
	done, err := s.takeMemory(n, own)
	if err != nil {
		s.client.Close(err)
		return
	}
	defer done()
	defer s.b.o.Memory.Give(n)
	c.queue = time.Since(c.start)
	then, err := s.decode(c, body)
	switch {
	case err != nil:
		s.client.Close(err)
	case then != nil:
		then()
	}
	s.b.noteGarbage(n)
}

// noteGarbage notes that n bytes are left to the garbage collector. It runs the collector if there are many while memory is
// short.
func (b *Broker) noteGarbage(n int64) {
	if b.garbage.Add(n) < decodeGarbage || !b.o.Memory.Pressed() {
		return
	}
	now, next := int64(time.Since(b.began)), b.collectAt.Load()
	if now < next || !b.collectAt.CompareAndSwap(next, now+int64(collectEvery)) {
		return
	}
	b.garbage.Store(0)
	debug.FreeOSMemory() // it collects first; without it the process would keep the freed memory for minutes
}

// decode decodes a body whose shape is right and serves the request as its row says.
func (s *session) decode(c *call, body []byte) (func(), error) {
	req, err := c.parse(body)
	if err != nil {
		return nil, err
	}
	return s.dispatch(c, req)
}

// parse decodes a body whose shape is right. The request keeps the body.
func (c *call) parse(body []byte) (kmsg.Request, error) {
	req := kmsg.RequestForKey(c.row.key)
	req.SetVersion(c.version)
	if req.ReadFrom(body) != nil { // kmsg has one error, which speaks of a response
		return nil, fmt.Errorf("broker: %s version %d: %w", c.row.name, c.version, errBody)
	}
	return req, nil
}

// dispatch serves a request as its row says.
func (s *session) dispatch(c *call, req kmsg.Request) (func(), error) {
	r := c.row
	switch {
	case r.immediate != nil:
		resp := r.immediate(s.b, c, req)
		if resp == nil {
			return nil, errClosedByHandler
		}
		s.respond(c, resp)
	case r.deferred != nil:
		re := &reply{
			b: s.b, slot: s.client.Defer(), row: r, version: c.version, correlationID: c.correlationID, start: c.start, queue: c.queue, quota: c.quota,
		}
		re.local.Store(-1)
		r.deferred(s.b, c, req, re)
		s.begun = time.Since(c.start)
		re.local.Store(int64(s.begun - c.queue))
	default:
		own := *c
		return func() { s.serveBlocking(&own, req) }, nil
	}
	return nil, nil
}
