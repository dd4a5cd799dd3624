package broker

import (
	"bytes"
	"encoding/binary"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/listener"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/memory"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/security/acl"
	"github.com/chronik-stream/chronik/internal/wire"
)

// cachedMetadata is the encoded response about all topics. It is cached because many clients ask for it at once, after a
// restart for example, and a hostile client may ask at any time. To make it takes a millisecond of a processor for a thousand
// partitions.
type cachedMetadata struct {
	question metadataQuestion
	sees     []int32 // as session.sees returns it
	body     []byte

	mu    sync.Mutex
	known map[acl.Subject]struct{} // who sees this
	holds int                      // responses with the body that are not sent yet
}

// hold takes the memory of the body for a response that shares it, unless another one has. It returns false if there is none: then each connection gets a copy,
// and one that does not read is closed.
func (e *cachedMetadata) hold(a *memory.Account) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.holds == 0 && !a.TryTake(int64(len(e.body)), 0, memory.Large) {
		return false
	}
	e.holds++
	return true
}

// sent gives the memory back with the last response.
func (e *cachedMetadata) sent(a *memory.Account) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.holds--; e.holds == 0 {
		a.Give(int64(len(e.body)))
	}
}

// maxKnown bounds the clients of a response that are remembered.
const maxKnown = 1000

// isFor reports whether the client is known to see this.
func (e *cachedMetadata) isFor(who acl.Subject) bool {
	if e.sees == nil {
		return true
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	_, ok := e.known[who]
	return ok
}

// note notes that a client sees this.
func (e *cachedMetadata) note(who acl.Subject) {
	if e.sees == nil {
		return
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.known == nil || len(e.known) == maxKnown {
		e.known = map[acl.Subject]struct{}{}
	}
	e.known[who] = struct{}{}
}

// So many responses are cached for each listener, and so many bytes if there is more than one. Users with the same rights share a response.
const (
	keptMetadata      = 8
	keptMetadataBytes = 4 << 20
	// keptAnyway is how many are cached whatever their size: clients of different versions ask in turn.
	keptAnyway = 3
)

// sharedFrom is the size from which connections share a response. After the death of a broker thousands of clients ask, and each that does not take the
// response at once would hold a copy.
const sharedFrom = 64 << 10

// metadataQuestion has all that the response about all topics depends on, but for what the client may see.
type metadataQuestion struct {
	img               *metadata.Image
	listener          string
	version           int16
	clusterOperations int32
	topicOperations   bool
}

// cachedMetadataResponse is the cached response with the throttle time of one client.
type cachedMetadataResponse struct {
	*kmsg.MetadataResponse // without topics
	all                    *cachedMetadata
}

func (e *cachedMetadata) answer() kmsg.Response {
	return cachedMetadataResponse{MetadataResponse: kmsg.NewPtrMetadataResponse(), all: e}
}

// AppendTo implements kmsg.Response. From version 3 on, the body begins with the throttle time.
func (e cachedMetadataResponse) AppendTo(dst []byte) []byte {
	start := len(dst)
	dst = append(dst, e.all.body...)
	if e.all.question.version >= 3 {
		binary.BigEndian.PutUint32(dst[start:], uint32(e.ThrottleMillis))
	}
	return dst
}

// sharedBytes are sent as those of a file are.
type sharedBytes struct {
	vfs.File // nil: only the methods below are called
	text     []byte
}

// ReadAt implements vfs.File.
func (b sharedBytes) ReadAt(p []byte, off int64) (int, error) {
	return bytes.NewReader(b.text).ReadAt(p, off)
}

// SyscallConn implements vfs.File: there is no descriptor.
func (b sharedBytes) SyscallConn() (syscall.RawConn, error) { return nil, vfs.ErrNotSupported }

// respondShared answers a request with a cached response that it does not copy.
func (s *session) respondShared(c *call, resp cachedMetadataResponse) {
	slot := s.client.Defer()
	dst := wire.BeginResponse(slot.Buf, c.row.key, c.version, c.correlationID)
	rest := resp.all.body
	if c.version >= 3 {
		dst, rest = binary.BigEndian.AppendUint32(dst, uint32(resp.ThrottleMillis)), rest[4:]
	}
	wire.EndResponse(dst, 0, len(rest))
	slot.Buf = dst
	slot.AddFile(listener.FileRange{File: sharedBytes{text: rest}, N: len(rest), InMemory: true, Release: func(error) { resp.all.sent(s.b.o.Memory) }})
	s.begun = time.Since(c.start)
	slot.Time(listener.Timing{
		Key: c.row.key, Requests: 1, Bytes: len(dst) + len(rest), Read: c.start, Queue: c.queue, Local: s.begun - c.queue - c.remote, Remote: c.remote,
	})
	slot.Done()
}

// allTopics answers a request for all topics that the client may see: with a cached response if one is up to date, else with a new one.
func (b *Broker) allTopics(c *call, req *kmsg.MetadataRequest) kmsg.Response {
	question := func() metadataQuestion {
		return metadataQuestion{b.ctl.Image(), c.listener(), c.version, c.session.operationsAsked(req), req.IncludeTopicAuthorizedOperations}
	}
	who := c.session.subject
	if e := b.keptMetadata(question(), func(e *cachedMetadata) bool { return e.isFor(who) }); e != nil {
		return e.answer()
	}
	if !c.awaitPlace() {
		return nil
	}
	defer b.largeAnswers.Give(1)
	q := question()
	sees := c.session.sees(q.img, q.topicOperations)
	same := func(e *cachedMetadata) bool { return slices.Equal(e.sees, sees) && (e.sees == nil) == (sees == nil) }
	if e := b.keptMetadata(q, same); e != nil { // also if another request has made it while this one waited
		e.note(who)
		return e.answer()
	}
	v := metadataView{img: q.img, s: c.session, listener: q.listener, version: q.version}
	resp := b.metadataHead(q.img, q.listener, q.clusterOperations)
	n := 0
	for t := range q.img.Topics() {
		operations := topicOperations
		if sees != nil {
			operations = sees[n]
			n++
		}
		if operations == 0 {
			continue
		}
		mt := v.topic(t)
		if q.topicOperations {
			mt.AuthorizedOperations = operations
		}
		resp.Topics = append(resp.Topics, mt)
	}
	resp.SetVersion(q.version)
	e := &cachedMetadata{question: q, sees: sees, body: resp.AppendTo(nil)}
	e.note(who)
	b.keepMetadata(e)
	return e.answer()
}

// sees returns for each topic, in their order, 0 if the client may not see it, else the operations that it may do, or 1 if they do not matter. Nil: it may
// do everything.
func (s *session) sees(img *metadata.Image, operations bool) []int32 {
	a := s.b.authorizer()
	if a == nil {
		return nil
	}
	sees := make([]int32, 0, img.TopicCount())
	for t := range img.Topics() {
		may := int32(0)
		if a.Allowed(s.subject, acl.Describe, acl.Topic, t.Name) {
			if may = 1; operations {
				may = s.operations(acl.Topic, t.Name)
			}
		}
		sees = append(sees, may)
	}
	return sees
}

// keptMetadata returns a cached response to a question that fits, or nil.
func (b *Broker) keptMetadata(q metadataQuestion, fits func(*cachedMetadata) bool) *cachedMetadata {
	kept, _ := b.metadataCache.Load(q.listener)
	list, _ := kept.([]*cachedMetadata)
	for _, e := range list {
		if e.question == q && fits(e) {
			return e
		}
	}
	return nil
}

// keepMetadata puts a response before those that are cached for its listener, without those of earlier images.
func (b *Broker) keepMetadata(e *cachedMetadata) {
	list := []*cachedMetadata{e}
	kept, _ := b.metadataCache.Load(e.question.listener)
	before, _ := kept.([]*cachedMetadata)
	size := len(e.body)
	for _, old := range before {
		size += len(old.body)
		if old.question.img == e.question.img && len(list) < keptMetadata && (size <= keptMetadataBytes || len(list) < keptAnyway) {
			list = append(list, old)
		}
	}
	b.metadataCache.Store(e.question.listener, list)
}
