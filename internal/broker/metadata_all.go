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

// cachedMetadata is an encoded response about all topics. It is cached because many clients request it
// simultaneously, for example after a restart, and a hostile client may request it at any rate. Building it
// takes a millisecond of CPU time per thousand partitions.
type cachedMetadata struct {
	question metadataQuestion
	sees     []int32 // the per-topic permissions that the response was built for; see session.sees
	body     []byte

	mu    sync.Mutex
	known map[acl.Subject]struct{} // the clients known to get this response
	holds int                      // unsent responses that share body
}

// hold lets a response share the body. The first holder reserves the body's memory. If the memory is not
// available, hold returns false. Each connection then gets a copy, and is closed if its client does not read
// the copy.
func (e *cachedMetadata) hold(a *memory.Account) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.holds == 0 && !a.TryTake(int64(len(e.body)), 0, memory.Large) {
		return false
	}
	e.holds++
	return true
}

// sent undoes hold. The last holder releases the memory.
func (e *cachedMetadata) sent(a *memory.Account) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.holds--
	if e.holds == 0 {
		a.Give(int64(len(e.body)))
	}
}

// maxKnown bounds the size of cachedMetadata.known.
const maxKnown = 1000

// isFor reports whether this response is known to match the client's permissions.
func (e *cachedMetadata) isFor(who acl.Subject) bool {
	if e.sees == nil {
		return true
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	_, ok := e.known[who]
	return ok
}

// note records that this response matches a client's permissions.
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

// The limits of the cache per listener: the number of responses, and their total size. Users with the same
// permissions share a response.
const (
	keptMetadata      = 8
	keptMetadataBytes = 4 << 20
	// keptAnyway is how many responses are cached regardless of their size, because clients of different
	// versions alternate.
	keptAnyway = 3
)

// sharedFrom is the size above which connections share a response. After a broker fails, thousands of clients
// request metadata, and each one that does not read its response immediately would otherwise hold a copy.
const sharedFrom = 64 << 10

// metadataQuestion is the cache key: everything that the all-topics response depends on, except which topics
// the client may see.
type metadataQuestion struct {
	img               *metadata.Image
	listener          string
	version           int16
	clusterOperations int32
	topicOperations   bool
}

// cachedMetadataResponse is the cached response with the throttle time of one client.
type cachedMetadataResponse struct {
	*kmsg.MetadataResponse // holds only the throttle time; the encoded body is in all
	all                    *cachedMetadata
}

func (e *cachedMetadata) respond() kmsg.Response {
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

// sharedBytes presents a byte slice as a file, so that the listener can send it as a file range.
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

// respondShared sends a cached response without copying it.
func (s *session) respondShared(c *call, resp cachedMetadataResponse) {
	slot := s.client.Defer()
	dst := wire.BeginResponse(slot.Buf, c.row.key, c.version, c.correlationID)
	rest := resp.all.body
	if c.version >= 3 {
		dst, rest = binary.BigEndian.AppendUint32(dst, uint32(resp.ThrottleMillis)), rest[4:]
	}
	wire.EndResponse(dst, 0, len(rest))
	slot.Buf = dst
	slot.AddFile(listener.FileRange{File: sharedBytes{text: rest}, N: len(rest), InMemory: true, Release: func(error) { resp.all.sent(s.broker.opts.Memory) }})
	s.begun = time.Since(c.start)
	slot.Time(listener.Timing{
		Key: c.row.key, Requests: 1, Bytes: len(dst) + len(rest), Read: c.start, Queue: c.queue, Local: s.begun - c.queue - c.remote, Remote: c.remote,
	})
	slot.Done()
}

// allTopics serves a request for all topics that the client may see. It uses a cached response if one is up to
// date.
func (b *Broker) allTopics(c *call, req *kmsg.MetadataRequest) kmsg.Response {
	question := func() metadataQuestion {
		return metadataQuestion{b.ctl.Image(), c.listener(), c.version, c.session.operationsAsked(req), req.IncludeTopicAuthorizedOperations}
	}
	who := c.session.subject
	if e := b.keptMetadata(question(), func(e *cachedMetadata) bool { return e.isFor(who) }); e != nil {
		return e.respond()
	}
	if !c.awaitPlace() {
		return nil
	}
	defer b.largeResponses.Give(1)
	q := question()
	sees := c.session.sees(q.img, q.topicOperations)
	same := func(e *cachedMetadata) bool { return slices.Equal(e.sees, sees) && (e.sees == nil) == (sees == nil) }
	if e := b.keptMetadata(q, same); e != nil { // another request may also have built it while this one waited
		e.note(who)
		return e.respond()
	}
	v := metadataView{img: q.img, session: c.session, listener: q.listener, version: q.version}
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
	return e.respond()
}

// sees returns one value per topic, in the order of img.Topics. The value is 0 if the client may not describe
// the topic. Otherwise it is the authorized operations if operations is set, and 1 if not. The result is nil
// without an authorizer.
func (s *session) sees(img *metadata.Image, operations bool) []int32 {
	a := s.broker.authorizer()
	if a == nil {
		return nil
	}
	sees := make([]int32, 0, img.TopicCount())
	for t := range img.Topics() {
		may := int32(0)
		if a.Allowed(s.subject, acl.Describe, acl.Topic, t.Name) {
			may = 1
			if operations {
				may = s.operations(acl.Topic, t.Name)
			}
		}
		sees = append(sees, may)
	}
	return sees
}

// keptMetadata returns the first cached response for q for which fits returns true, or nil.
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

// keepMetadata adds a response at the front of its listener's cache. It evicts responses for other images, and
// those over the limits.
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
