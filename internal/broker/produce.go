package broker

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/platform/invariant"
	"github.com/chronik-stream/chronik/internal/quota"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/registry/validation"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/security/acl"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/storage/producers"
	"github.com/chronik-stream/chronik/internal/wire"
)

// Produce (0), versions 0 to 13. As in Kafka, versions 0 to 2 are advertised, because old clients infer the
// broker's capabilities from them, but a request with such a version closes the connection.
//   - 3: record batches v2, and the transactional id.
//   - 5: log start offset.
//   - 7: zstd.
//   - 8: error message.
//   - 9: flexible.
//   - 10: the leader's id, epoch and endpoint with NOT_LEADER_OR_FOLLOWER (KIP-951).
//   - 11: TRANSACTION_ABORTABLE.
//   - 12: transaction version 2: the first batch adds the partition to the transaction (produce_txn.go).
//   - 13: topic ids.
//
// Requests are validated as they arrive, and appended when the connection's reader has no complete request
// left. All batches that arrived together for one partition then share one lock and one write. With
// write.caching the records are acknowledged at that point, and the reader writes the responses. Otherwise the
// goroutine that advances the flushed offset or the high watermark writes them.

const (
	produceKey = 0
	// minProduce is the first version with record batches v2.
	minProduce = 3
	// maxGroups bounds the linear search for a batch's appendGroup. Reaching that many groups triggers the
	// append.
	maxGroups = 16
	// maxMessages limits error messages: a request with more partitions than this gets error codes only.
	maxMessages = 100
	// maxPending bounds the requests that are appended together.
	maxPending = 128
	// maxRebuilt bounds the bytes of recompressed batches that are waiting to be appended, because a small
	// request can expand to many bytes.
	maxRebuilt = 4 << 20
)

const (
	acksNone   int16 = 0
	acksLeader int16 = 1
	acksAll    int16 = -1
)

// pendingProduce holds a session's Produce requests that are not appended yet. It is pooled together with its
// slices, so that idle connections hold none.
type pendingProduce struct {
	requests    []produceRequest // the first numRequests are pending; the rest are kept for reuse
	numRequests int
	groups      []appendGroup // the first numGroups are in use, one for each partition
	numGroups   int
	held        []*heldGroups // the groups of the pending requests that wait for the zone relay
	notify      replica.Notifications
	bytes       int           // total size of the pending requests' bodies
	rebuilt     int           // bytes of recompressed batches, reserved from the memory account
	start       time.Time     // when the requests were read
	queue       time.Duration // time from start until the first request was served
	local       time.Duration // processing time, from the end of queue until the batches were appended
	remote      time.Duration // time waiting for a coordinator, the schema registry or held batches; not in local
	awaited     bool          // the producer sends nothing more until it has the response to the last request
	verify      bool          // the only pending request opens a transaction, so verifyGroups must run
	responded   int           // requests that got an immediate response and are not in the metrics yet
	out         int           // bytes of the responses that responded counts
}

var pendingProduces = sync.Pool{New: func() any { return new(pendingProduce) }}

// produceRequest is a decoded request and its results.
type produceRequest struct {
	correlationID int32
	size          int
	quota         *quota.Client
	throttle      int32 // the response's throttle time in milliseconds
	timestamps    timestamps

	body      wire.Produce
	results   []wire.ProduceResult // parallel to body.Partitions
	targets   []target             // offsets for which the response waits
	endpoints []wire.Endpoint
	rejected  error // with acks=0: why the connection is closed
	schemas   validation.Request
	reserved  int64 // bytes of the zone relay's memory that the request has until its response is complete
}

// target is an offset that must be acknowledged before the response is sent. position is the partition's index
// in the request.
type target struct {
	partition *replica.Partition
	offset    int64
	position  int
	tenure    replica.Tenure
	commit    *commitWatch // nil unless the request waits for held batches of other partitions
}

// appendGroup holds the batches that are appended to one partition together.
type appendGroup struct {
	partition *replica.Partition
	appends   []storage.Append
	origins   []origin       // parallel to appends
	tenure    replica.Tenure // taken before the append
}

// origin identifies the request of an append, and the partition's index in it.
type origin struct{ request, position int }

// produce decodes and checks one request, and leaves its batches to be appended by settleProduce.
func (s *session) produce(c *call, body []byte) (func(), error) {
	if c.version < minProduce {
		return nil, fmt.Errorf("broker: Produce version %d uses an unsupported message format; the minimum version is %d", c.version, minProduce)
	}
	if s.pending == nil {
		s.pending = pendingProduces.Get().(*pendingProduce)
	}
	p := s.pending
	if p.numRequests == len(p.requests) {
		p.requests = append(p.requests, produceRequest{})
	}
	r := &p.requests[p.numRequests]
	if err := r.body.Decode(body, c.version); err != nil {
		r.body.Forget()
		return nil, err
	}
	if !s.hasWaited && s.broker.opts.Replicas.Busy() {
		if opening := s.opening(r); len(opening) > 0 {
			r.body.Forget()
			return s.afterOpening(opening, c, body, (*session).produce), nil
		}
	}
	if n := len(r.body.Partitions); n > manyPartitions && s.memoryTaken == 0 && !s.hasWaited {
		r.body.Forget()
		return s.withMemory(c, body, n, (*session).produce), nil
	}
	if repeats(&r.body) { // must follow withMemory, because the check allocates memory per partition
		dropRepeated(&r.body)
	}
	var rejected error
	if r.body.TransactionalID != nil {
		var verify bool
		verify, rejected = s.admitTransaction(r)
		if verify && !s.hasWaited && s.memoryTaken == 0 {
			r.body.Forget()
			// Verification blocks, so serve the request again on its own. There is no partition to wait for.
			return s.afterOpening(nil, c, body, (*session).produce), nil
		}
		p.verify = verify
	}
	r.begin(c)
	r.size = len(body)
	if p.numRequests > 0 && len(r.body.Partitions) > maxGroups-p.numGroups {
		k := p.numRequests
		s.settleProduce()
		p.requests[0], p.requests[k] = p.requests[k], p.requests[0]
		r = &p.requests[0]
	}
	if p.numRequests == 0 {
		p.start, p.queue = c.start, s.begun
	}
	p.numRequests++
	p.bytes += len(body)
	for i := range r.body.Topics {
		s.check(r, &r.body.Topics[i], rejected)
	}
	r.schemas = validation.Request{} // schema lookups apply to one request only
	if p.numRequests == maxPending || p.numGroups >= maxGroups {
		s.settleProduce()
	}
	return nil, nil
}

var noResult = wire.ProduceResult{BaseOffset: -1, LogAppendTime: -1, LogStart: -1, Leader: wire.NoLeaderHint}

// begin prepares the results of a request that was decoded.
func (r *produceRequest) begin(c *call) {
	r.correlationID, r.quota = c.correlationID, c.quota
	r.results = r.results[:0]
	r.targets = r.targets[:0]
	r.endpoints = r.endpoints[:0]
	r.rejected, r.timestamps = nil, noTimestamps
	for range r.body.Partitions {
		r.results = append(r.results, noResult)
	}
}

// opening returns the partitions of the request that are being opened.
func (s *session) opening(r *produceRequest) (opening []*replica.Partition) {
	for i := range r.body.Topics {
		t := &r.body.Topics[i]
		for j := t.From; j < t.To; j++ {
			if p, err := s.lookup(r.body.Version >= 13, t.Name, t.ID, r.body.Partitions[j].Index); err == nil && p.Opening() {
				opening = append(opening, p)
			}
		}
	}
	return opening
}

// lookup finds a partition by the topic's name or id.
func (s *session) lookup(byID bool, name []byte, id [16]byte, index int32) (*replica.Partition, error) {
	if byID {
		return s.broker.opts.Replicas.ByID(id, index)
	}
	return s.broker.opts.Replicas.ByName(name, index)
}

// partitionFor finds the partition to append to. It first tries the previous partition, which stays valid until
// it is deleted.
func (s *session) partitionFor(byID bool, t *wire.ProduceTopic, index int32) (*replica.Partition, error) {
	if p := s.lastPartition; p != nil && p.Index == index && !p.Deleted() &&
		(byID && p.TopicID == t.ID || !byID && p.Topic == string(t.Name)) {
		return p, nil
	}
	p, err := s.lookup(byID, t.Name, t.ID, index)
	s.lastPartition = p
	return p, err
}

// check checks every batch for one topic and adds the valid ones to their partitions' append groups. If
// rejected is set, it rejects them all.
func (s *session) check(r *produceRequest, t *wire.ProduceTopic, rejected error) {
	if a := s.broker.authorizer(); a != nil && rejected == nil {
		rejected = s.authorizeTopic(a, acl.Write, &s.writes, r.body.Version >= 13, t.Name, t.ID)
	}
	for j := t.From; j < t.To; j++ {
		part := &r.body.Partitions[j]
		p, err := s.partitionFor(r.body.Version >= 13, t, part.Index)
		if rejected != nil {
			err = rejected
		}
		batch := record.Batch(part.Records)
		if err == nil {
			batch, err = s.checkBatch(r, p, batch)
		}
		if err != nil && errors.Is(err, validation.ErrLookup) {
			batch, err = s.checkAfterLookup(r, p, part.Records)
		}
		if err != nil {
			if errors.Is(err, validation.ErrUnavailable) {
				reserveSequence(p, part.Records)
			}
			s.reject(r, j, p, s.broker.gaps.rejection(p, part.Records, err))
			continue
		}
		r.timestamps.add(batch)
		s.addToGroup(p, storage.Append{Batch: batch, Rules: producers.Rules{Version2: r.body.Version >= minVersion2Produce}}, origin{s.pending.numRequests - 1, j})
		if s.pending.rebuilt > maxRebuilt {
			s.appendGroups()
		}
	}
}

var (
	errAcks     = errors.New("acks must be 0, 1 or -1 (all)")
	errInternal = errors.New("cannot produce to an internal topic; only its coordinators write to it")
)

// checkBatch returns the batch to append to p, which is b itself unless the topic requires another compression
// type. It returns an error if this request may not append b.
func (s *session) checkBatch(r *produceRequest, p *replica.Partition, b record.Batch) (record.Batch, error) {
	if s.broker.ctl.Image().IsInternalTopic(p.Topic) {
		return nil, errInternal
	}
	err := s.checkLeader(p, r.body.Acks)
	if errors.Is(err, replica.ErrNotLeader) && p.AwaitMove(s.broker.ctx, b, &s.pending.notify) {
		err = s.checkLeader(p, r.body.Acks)
	}
	if err != nil {
		return nil, err
	}
	t := p.Config()
	l := s.limits(t, r.body.Version)
	if err := b.CheckProduced(l); err != nil {
		return nil, err
	}
	if b.BaseOffset() != 0 {
		return nil, fmt.Errorf("%w: the base offset is %d, but producers must send 0", record.ErrInvalidRecord, b.BaseOffset())
	}
	if b.IsTransactional() && r.body.TransactionalID == nil {
		return nil, errNoTransactionalID
	}
	return s.checkRecords(r, p.Topic, t, l, b)
}

// checkLeader returns an error unless this broker can append to p now, and acknowledge the records as requested.
func (s *session) checkLeader(p *replica.Partition, acks int16) error {
	if err := p.CheckWritable(); err != nil {
		invariant.Sometimes(p.Shared(), "a broker that does not lead any more refuses records")
		return err
	}
	switch {
	case acks != acksNone && acks != acksLeader && acks != acksAll:
		return errAcks
	case acks == acksAll && !p.InSync():
		return replica.ErrNotEnoughReplicas
	case acks != acksAll && p.Shared() && s.broker.opts.CutOff():
		return replica.ErrNotLeader // another broker may be the leader, and no follower would confirm these records
	}
	return nil
}

// limits returns the topic's rules for batches. The clock is read only if they depend on it.
func (s *session) limits(t *config.Topic, version int16) record.Limits {
	// MaxBytes is at least 1, because 0 would mean no limit.
	l := record.Limits{MaxBytes: max(int(t.MaxMessageBytes), 1), NoZstd: version < 7, NoLogAppendTime: t.LogAppendTime()}
	if t.LogAppendTime() || t.TimestampBeforeMaxMillis == config.NoLimit && t.TimestampAfterMaxMillis == config.NoLimit {
		return l
	}
	now := s.wallMillis()
	if t.TimestampBeforeMaxMillis < now {
		l.MinTimestamp = now - t.TimestampBeforeMaxMillis
	}
	if t.TimestampAfterMaxMillis < config.NoLimit-now {
		l.MaxTimestamp = now + t.TimestampAfterMaxMillis
	}
	return l
}

// wallMillis returns the wall clock, which is read once for all requests that are settled together.
func (s *session) wallMillis() int64 {
	if s.wall == 0 {
		s.wall = s.broker.opts.Clock.NowMillis()
	}
	return s.wall
}

// addToGroup adds a batch to the group of its partition.
func (s *session) addToGroup(part *replica.Partition, a storage.Append, at origin) {
	p := s.pending
	var g *appendGroup
	for i := p.numGroups - 1; i >= 0 && i >= p.numGroups-maxGroups; i-- {
		if p.groups[i].partition == part {
			g = &p.groups[i]
			break
		}
	}
	if g == nil {
		if p.numGroups == len(p.groups) {
			p.groups = append(p.groups, appendGroup{})
		}
		g = &p.groups[p.numGroups]
		p.numGroups++
		g.partition, g.appends, g.origins = part, g.appends[:0], g.origins[:0]
	}
	g.appends = append(g.appends, a)
	g.origins = append(g.origins, at)
}

// reject sets the result of one partition of a request to an error.
func (s *session) reject(r *produceRequest, position int, p *replica.Partition, err error) {
	res := &r.results[position]
	res.Code = code(err)
	s.broker.metrics.error(produceKey, res.Code)
	s.recordIsolation()
	if res.Code != codeNotLeaderOrFollower && len(r.results) <= maxMessages {
		res.Message = err.Error()
		res.Records = recordErrors(err)
	}
	if r.body.Acks == acksNone && r.rejected == nil {
		r.rejected = err
	}
	if res.Code == codeNotLeaderOrFollower && r.body.Version >= 10 {
		res.Leader = s.hint(r, position, p)
	}
}

// hint returns the leader to which the client should retry, and adds its endpoint to the response.
func (s *session) hint(r *produceRequest, position int, p *replica.Partition) wire.LeaderHint {
	for i := range r.body.Topics {
		if t := &r.body.Topics[i]; position >= t.From && position < t.To {
			h := s.broker.leaderHint(t.Name, t.ID, r.body.Version >= 13, r.body.Partitions[position].Index)
			r.endpoints = s.broker.addEndpoint(r.endpoints, h.Node, s.client.Endpoint().Name)
			return h
		}
	}
	return wire.NoLeaderHint
}

// settleProduce appends the pending requests and responds to them.
func (s *session) settleProduce() {
	p := s.pending
	if p == nil || p.numRequests == 0 {
		return
	}
	s.appendGroups()
	s.begun = time.Since(p.start) // the pending requests arrived in one read, so they share a start time
	p.local = s.begun - p.queue - p.remote
	s.throttleProduce(p.requests[:p.numRequests])
	switch {
	case len(p.held) > 0:
		s.respondAfterHeld(p.requests[:p.numRequests])
	case s.delayed.queue.Busy():
		s.respondBehindHeld(p.requests[:p.numRequests])
	default:
		s.respondToProduce(p.requests[:p.numRequests])
	}
	s.broker.metrics.arrived(produceKey, p.bytes)
	p.bytes, p.remote, p.verify = 0, 0, false
	for i := range p.requests[:p.numRequests] {
		r := &p.requests[i]
		r.body.Forget()
		r.quota = nil
		clear(r.targets) // the pool must not keep closed partitions alive
		if len(r.results) > maxPending {
			r.results, r.targets = nil, nil
		}
	}
	p.numRequests = 0
}

// appendGroups appends the batches of all groups.
func (s *session) appendGroups() {
	p := s.pending
	if p.verify {
		s.verifyGroups()
	}
	done := s.holdGroups()
	for i := range p.groups[:p.numGroups] {
		s.appendGroup(&p.groups[i])
	}
	if done != nil {
		done()
	}
	if p.rebuilt > 0 {
		s.broker.opts.Memory.Give(int64(p.rebuilt))
	}
	p.numGroups, p.rebuilt = 0, 0
}

// appendGroup appends a group and writes the results into the requests.
func (s *session) appendGroup(g *appendGroup) {
	var err error
	if len(g.appends) > 0 {
		g.tenure = g.partition.Tenure()
		err = g.partition.AppendAcrossMove(s.broker.ctx, g.appends, &s.pending.notify)
	}
	s.recordResults(s.pending.requests, g, err)
}

// recordResults writes the results of a group into its requests, and empties it. err applies to the batches without an
// error of their own.
func (s *session) recordResults(requests []produceRequest, g *appendGroup, err error) {
	for i := range g.appends {
		a := &g.appends[i]
		r := &requests[g.origins[i].request]
		position := g.origins[i].position
		switch {
		case a.Err != nil:
			s.reject(r, position, g.partition, s.broker.gaps.rejection(g.partition, a.Batch, a.Err))
		case err != nil:
			s.reject(r, position, g.partition, s.broker.gaps.rejection(g.partition, a.Batch, err))
		default:
			res := &r.results[position]
			res.BaseOffset, res.LogAppendTime, res.LogStart = a.BaseOffset, a.LogAppendTime, a.LogStart
			if r.body.Acks != acksNone {
				r.targets = append(r.targets, target{partition: g.partition, offset: replica.NextOffset(a), position: position, tenure: g.tenure})
			}
		}
	}
	clear(g.appends)
	g.partition, g.tenure = nil, replica.Tenure{}
}
