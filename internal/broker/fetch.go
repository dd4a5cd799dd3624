package broker

import (
	"errors"
	"time"

	"github.com/chronik-stream/chronik/internal/listener"
	"github.com/chronik-stream/chronik/internal/quota"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/security/acl"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/wire"
)

// Fetch (1), versions 4 to 18.
//   - 5: log start offset.
//   - 6: KAFKA_STORAGE_ERROR, for which earlier versions get NOT_LEADER_OR_FOLLOWER.
//   - 7: fetch sessions (KIP-227, fetch_session.go).
//   - 9: leader epochs (KIP-320).
//   - 11: rack and preferred read replica.
//   - 12: flexible; diverging epoch.
//   - 13: topic ids instead of names.
//   - 15: the replica id moves into a tagged field.
//   - 16: the leader's endpoint with NOT_LEADER_OR_FOLLOWER (KIP-951).
//   - 17, 18: tagged fields for followers.
//
// If replica.selector.class is set, a consumer that sends its rack is redirected to a replica in that rack.
// Followers serve any consumer whose rack has a broker, while other consumers read from the leader. All
// consumers read below the high watermark. A request with a non-negative replica id is rejected with
// TOPIC_AUTHORIZATION_FAILED, because brokers replicate over another protocol (package replication).
//
// A read_committed consumer reads below the last stable offset, and gets the aborted transactions that overlap
// its records. For read_uncommitted that list is null.
//
// Records are ranges of segment files that the listener sends; only small ranges are copied. A waiting fetch is
// completed by the goroutine that advances a high watermark, unless that needs I/O (fetch_wait.go). A partition
// whose records are being downloaded from the object store is treated like one without new records.

const (
	fetchKey = 1
	// copyBelow is the length below which a range is copied into the response and not sent from its file
	// (measured by BenchmarkFileRange in listener). Copying and sending from the file both take two system
	// calls, but a copied range can share its write with others.
	copyBelow = 16 << 10
	// copyMost is the response size from which no more ranges are copied. A response may have to wait, and
	// holds its memory meanwhile.
	copyMost = 1 << 20
	// maxFetchWait is the longest time that a fetch waits for records. No client needs more: it is the maximum
	// of librdkafka's fetch.wait.max.ms, and other clients time out long before.
	maxFetchWait = 5 * time.Minute
)

// fetchPart is one partition of a fetch, or of a fetch session.
type fetchPart struct {
	topic string
	id    [16]byte
	index int32

	partition *replica.Partition // nil if the lookup failed with err
	err       error
	want      wire.FetchPartition

	result  wire.FetchResult
	records storage.Slice
	bytes   int  // the length of records, in bytes
	more    bool // the log has more records after these
	pending bool // the records need I/O, which the current goroutine must not wait for
	cold    bool // the records are in the object store, and their download is running or has failed

	forbidden bool         // the client may not read the partition
	decided   *acl.Edition // the ACL edition that forbidden is based on; nil if undecided

	// The following fields are used only while the fetch waits for records, or in a fetch session.
	sub        replica.Subscription
	marked     bool  // the part is in fetchSet.marks; guarded by fetchSet.mu
	bytesSince int64 // bytes appended since the last read; guarded by fetchSet.mu

	// The following fields are used only in a fetch session.
	listed                        bool  // the part is in fetchSet.toRead
	forgotten                     bool  // the client has removed the partition from the session
	sent                          bool  // a response has included this partition
	sentHW, sentStable, sentStart int64 // the high watermark, last stable offset and log start offset last sent
}

// fetchCall is the part of a request that its response needs.
type fetchCall struct {
	version       int16
	correlationID int32
	start         time.Time
	queue         time.Duration // from start until the handler ran
	local         time.Duration // handler time before the wait for records; negative until the wait starts
	maxBytes      int
	minBytes      int
	committed     bool   // the isolation level is read_committed
	rack          string // the consumer's rack; "" if it sent none, or one without brokers
	endpoint      *listener.Endpoint
	sessionID     int32
	memoryTaken   int64 // bytes of the memory account to release with the response
	quota         *quota.Client
	throttled     int32  // the response's throttle time in milliseconds
	runner        runner // the kind of goroutine that is trying to respond
}

// fetch serves one request: it responds immediately, or leaves the request waiting for records.
func (s *session) fetch(c *call, body []byte) (func(), error) {
	s.recordIsolation()
	q := &s.fetching
	if err := q.Decode(body, c.version); err != nil {
		return nil, err
	}
	if !s.hasWaited && s.broker.opts.Replicas.Busy() {
		if opening := s.fetchOpening(q); len(opening) > 0 {
			q.Forget()
			return s.afterOpening(opening, c, body, (*session).fetch), nil
		}
	}
	if n := len(q.Partitions) + len(q.ForgottenIdx); n > manyPartitions && s.memoryTaken == 0 && !s.hasWaited {
		q.Forget()
		return s.withMemory(c, body, n, (*session).fetch), nil
	}
	fc := fetchCall{
		version: c.version, correlationID: c.correlationID, start: c.start, queue: c.queue, local: -1,
		maxBytes: min(int(max(q.MaxBytes, 0)), s.broker.settings.FetchMaxBytes), minBytes: int(q.MinBytes), committed: q.Isolation == 1, quota: c.quota,
		rack: s.broker.rackOf(q), endpoint: s.client.Endpoint(),
	}
	if c.quota != nil {
		// Limit the response to the remaining quota, but allow one second's worth. The client is throttled for
		// the excess.
		if left, rate, limited := c.quota.Left(quota.Fetch); limited {
			fc.maxBytes = int(min(float64(fc.maxBytes), max(left, rate)))
		}
	}
	fc.minBytes = min(fc.minBytes, fc.maxBytes)
	wait := min(time.Duration(q.MaxWaitMillis)*time.Millisecond, maxFetchWait)
	set, code := s.broker.sessions.open(s, q)
	q.Forget()
	slot := s.client.Defer()
	s.begun = -1
	if code != codeNone {
		s.broker.metrics.error(fetchKey, code)
		slot.Buf = encodeFetchError(slot.Buf, &fc, code)
		fc.time(slot, len(slot.Buf))
		slot.Done()
		return nil, nil
	}
	fc.sessionID = set.id
	fc.memoryTaken, s.memoryTaken = s.memoryTaken, 0
	if fc.memoryTaken > 0 {
		wait = min(wait, manyWait)
	}
	if s.overdrawn {
		wait = 0 // respond immediately: other large requests are waiting for this request's memory
	}
	set.serve(s, slot, fc, wait)
	return nil, nil
}

// rackOf returns the rack that a request names, "" if there is no broker in it.
func (b *Broker) rackOf(q *wire.Fetch) string {
	if len(q.Rack) == 0 {
		return ""
	}
	for _, br := range b.ctl.Image().Brokers() {
		if br.Rack == string(q.Rack) {
			return br.Rack
		}
	}
	return ""
}

// fetchOpening returns the partitions of the request that are being opened.
func (s *session) fetchOpening(q *wire.Fetch) (opening []*replica.Partition) {
	for i := range q.Topics {
		t := &q.Topics[i]
		for j := t.From; j < t.To; j++ {
			if p, err := s.lookup(q.Version >= 13, t.Name, t.ID, q.Partitions[j].Index); err == nil && p.Opening() {
				opening = append(opening, p)
			}
		}
	}
	return opening
}

// minZstdFetch is the first version whose clients are guaranteed to support zstd (KIP-110).
const minZstdFetch = 10

var errZstdTopic = errors.New("the topic has compression.type=zstd, which requires Fetch version 10 or later; upgrade the client")

// read fills result and records, and returns the bytes of the records. It releases the records of an earlier read.
func (f *fetchPart) read(b *Broker, fc *fetchCall, maxBytes int, minOne bool) int {
	f.release()
	f.result = wire.FetchResult{
		Index: f.index, HighWatermark: -1, LastStable: -1, LogStart: -1,
		NullAborted: !fc.committed, Preferred: -1, Leader: wire.NoLeaderHint, DivergingEpoch: -1, DivergingEnd: -1,
	}
	f.more, f.pending, f.cold = false, false, false
	err := f.err
	if f.forbidden {
		err = errForbidden
	}
	if err == nil {
		var r replica.ReadResult
		noWait := fc.runner == sharedRunner
		r, err = f.readRecords(b, fc, replica.ReadRequest{
			Offset: f.want.Offset, LeaderEpoch: f.want.CurrentLeaderEpoch, LastFetchedEpoch: f.want.LastFetchedEpoch,
			MaxBytes: min(max(int(f.want.MaxBytes), 0), max(maxBytes, 0)), MinOne: minOne, Committed: fc.committed,
			NoWait: noWait,
		})
		f.pending = r.Pending || noWait && r.Records.Len >= copyBelow
		f.records, f.more, f.cold, f.result.Aborted = r.Records, r.More, r.Cold, r.Aborted
		f.result.HighWatermark, f.result.LastStable, f.result.LogStart = r.HighWatermark, r.LastStable, r.LogStart
		f.result.DivergingEpoch, f.result.DivergingEnd = r.DivergingEpoch, r.DivergingEnd
	}
	if err == nil && fc.version < minZstdFetch && f.partition.Config().CompressionType == "zstd" {
		f.release()
		err = errZstdTopic
	}
	if err != nil {
		f.reject(b, fc, err)
	}
	f.bytes = f.records.Len
	return f.bytes
}

// errForbidden is the result for a fetched partition whose topic the client may not read.
var errForbidden = errors.New("the client needs READ permission on the topic")

// readRecords reads as the leader or, for a consumer that sends its rack, also as a follower. If it redirects
// the consumer to a replica in that rack, it returns no records.
func (f *fetchPart) readRecords(b *Broker, fc *fetchCall, q replica.ReadRequest) (replica.ReadResult, error) {
	if fc.rack == "" {
		return f.partition.ReadLeader(q)
	}
	if b.settings.ReadInRack && f.partition.CheckLeader(q.LeaderEpoch) == nil {
		f.result.Preferred = f.partition.Nearest(fc.rack, q.Offset)
		if br := b.ctl.Image().Broker(f.result.Preferred); br == nil || br.Listener(fc.endpoint.Name) == nil {
			f.result.Preferred = -1 // the preferred replica has no address on the consumer's listener
		}
		if f.result.Preferred >= 0 {
			q.MaxBytes, q.MinOne = 0, false
		}
	}
	r, err := f.partition.ReadLeader(q)
	if errors.Is(err, replica.ErrNotLeader) {
		r, err = f.partition.ReadReplica(q)
	}
	return r, err
}

// full reports whether this many additional bytes would exceed the partition's size limit in a response.
func (f *fetchPart) full(fc *fetchCall, bytes int64) bool {
	return int64(f.bytes)+bytes > int64(min(int(f.want.MaxBytes), fc.maxBytes))
}

// reject sets the result to an error.
func (f *fetchPart) reject(b *Broker, fc *fetchCall, err error) {
	f.result.Code = fetchCode(fc.version, err)
	f.result.HighWatermark, f.result.LastStable, f.result.LogStart, f.result.Preferred = -1, -1, -1, -1
	f.result.NullAborted = f.result.NullAborted && !f.unknown()
	if fc.rack != "" && f.result.Code == codeOffsetOutOfRange && f.partition.CheckLeader(-1) != nil {
		f.result.LogStart = f.partition.LogStart() // franz-go returns to the leader immediately if its fetch offset is below this
	}
	if fc.rack != "" && f.partition != nil && (f.result.Code == codeNotLeaderOrFollower || f.result.Code == codeKafkaStorageError) {
		// Java, sarama and librdkafka 2.1+ leave a follower on these errors. franz-go and older librdkafka stay
		// on the follower until its preferred-replica period expires, but they honor a preferred replica before
		// they look at the error.
		if leader, _ := f.partition.LeaderEpoch(); leader != b.opts.NodeID {
			f.result.Preferred = leader
		}
	}
	if fc.version >= 12 && (f.result.Code == codeNotLeaderOrFollower || f.result.Code == codeFencedLeaderEpoch) {
		f.result.Leader = b.leaderHint([]byte(f.topic), f.id, f.id != [16]byte{}, f.index)
	}
}

// fetchCode is like code, for a version of Fetch. Clients before version 6 may not know KAFKA_STORAGE_ERROR,
// and would not look for another leader.
func fetchCode(version int16, err error) int16 {
	if c := code(err); c != codeKafkaStorageError || version >= 6 {
		return c
	}
	return codeNotLeaderOrFollower
}

// unknown reports whether the partition does not exist, or is hidden from the client.
func (f *fetchPart) unknown() bool {
	c := f.result.Code
	return c == codeUnknownTopicOrPartition || c == codeUnknownTopicID || c == codeTopicAuthorizationFailed
}

// release releases records that were read and not sent.
func (f *fetchPart) release() {
	if f.records.Len > 0 {
		f.records.Release()
	}
	f.records, f.result.Aborted = storage.Slice{}, nil
}

// encodeFetch encodes the response for parts into the slot, which takes ownership of their records.
func encodeFetch(b *Broker, slot *listener.Slot, fc *fetchCall, parts []*fetchPart) {
	topics := 0
	for i, f := range parts {
		if i == 0 || !f.sameTopic(parts[i-1]) {
			topics++
		}
	}
	dst := wire.BeginResponse(slot.Buf, fetchKey, fc.version, fc.correlationID)
	dst = wire.AppendFetchHead(dst, fc.version, fc.throttled, codeNone, fc.sessionID, topics)
	var endpoints []wire.Endpoint
	beyond := 0
	for i := 0; i < len(parts); {
		n := i + 1
		for n < len(parts) && parts[n].sameTopic(parts[i]) {
			n++
		}
		dst = wire.AppendFetchTopic(dst, fc.version, parts[i].topic, parts[i].id, n-i)
		for ; i < n; i++ {
			f := parts[i]
			if f.result.Code != codeNone {
				b.metrics.error(fetchKey, f.result.Code)
				endpoints = b.addEndpoint(endpoints, f.result.Leader.Node, fc.endpoint.Name)
			}
			slot.Buf = dst
			beyond += f.encode(slot, fc)
			dst = wire.AppendFetchPartitionEnd(slot.Buf, fc.version, &f.result)
		}
		dst = wire.AppendFetchTopicEnd(dst, fc.version)
	}
	dst = wire.AppendFetchEnd(dst, fc.version, endpoints)
	wire.EndResponse(dst, 0, beyond)
	slot.Buf = dst
	fc.time(slot, len(dst)+beyond)
}

// time records the timing of a request whose response is complete.
func (fc *fetchCall) time(slot *listener.Slot, bytes int) {
	served := time.Since(fc.start) - fc.queue
	local := fc.local
	if local < 0 {
		local = served
	}
	slot.Time(listener.Timing{
		Key: fetchKey, Requests: 1, Bytes: bytes, Read: fc.start, Queue: fc.queue, Local: local, Remote: served - local,
	})
}

// localTime returns how long the request has been served so far, without its wait for records.
func (fc *fetchCall) localTime() time.Duration {
	if fc.local < 0 {
		return time.Since(fc.start) - fc.queue
	}
	return fc.local
}

// encode appends a partition with its records. It returns how many bytes of them are sent from the file, and so are not in
// the slot's buffer.
func (f *fetchPart) encode(slot *listener.Slot, fc *fetchCall) (beyond int) {
	n, at, version := f.records.Len, len(slot.Buf), fc.version
	switch small := n > 0 && n < copyBelow && at < copyMost; {
	case small && fc.runner == sharedRunner:
		if buf, ok := f.records.AppendCached(wire.AppendFetchPartition(slot.Buf, version, &f.result, n)); ok {
			f.release()
			slot.Buf = buf
			return 0
		}
		// The records have just left the cache, and this goroutine must not wait for the disk. They are added
		// as a file range below, which the listener sends from another goroutine.
	case small:
		buf, err := f.records.ReadBytes(wire.AppendFetchPartition(slot.Buf, version, &f.result, n))
		f.release()
		if err == nil {
			slot.Buf = buf
			return 0
		}
		slot.Buf = buf[:at]
		f.result.Code, f.result.HighWatermark, f.result.LastStable, f.result.LogStart = fetchCode(version, err), -1, -1, -1
		n = 0
	}
	slot.Buf = wire.AppendFetchPartition(slot.Buf, version, &f.result, n)
	if n == 0 {
		return 0
	}
	slot.AddFile(listener.FileRange{File: f.records.File, Off: f.records.Off, N: n, Release: f.records.Sent})
	f.records, f.result.Aborted = storage.Slice{}, nil
	return n
}

func (f *fetchPart) sameTopic(g *fetchPart) bool { return f.topic == g.topic && f.id == g.id }

// encodeFetchError appends a response with a top-level error.
func encodeFetchError(dst []byte, fc *fetchCall, code int16) []byte {
	start := len(dst)
	dst = wire.BeginResponse(dst, fetchKey, fc.version, fc.correlationID)
	dst = wire.AppendFetchHead(dst, fc.version, 0, code, 0, 0)
	dst = wire.AppendFetchEnd(dst, fc.version, nil)
	wire.EndResponse(dst, start, 0)
	return dst
}
