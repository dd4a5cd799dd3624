package copier

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/record"
)

const sourceCluster = "primary"

// fakeSource is a Kafka cluster of one broker, with one topic of two partitions. Unlike a real one, it can lose and
// replace records between any two requests.
type fakeSource struct {
	t       *testing.T
	serving sync.WaitGroup

	mu    sync.Mutex
	state sourceState
	conns []net.Conn
}

type sourceState struct {
	cluster      string
	topicID      metadata.ID // zero for a source without topic IDs
	topicErr     int16
	fetchVersion int16 // the highest one
	epoch        int32 // of the leader of both partitions
	logs         [2]sourceLog
	down         bool
	// throttled is the number of fetches that still exceed a quota.
	throttled int
	// admits is the size of the largest response that a quota admits, or 0.
	admits int
	// redirects makes the leader name a follower whenever the version of a fetch allows that.
	redirects bool
	// stalls makes the reads of partition 0 from this offset on time out, like those of a slow object store, unless it is 0.
	// They still use up the response.
	stalls int64
	// brokers is 1 or 2. If hung is set, broker 1 accepts connections and responds to nothing.
	brokers, leader int32
	hung            bool
	// stale, if set, is what broker 1 serves, because it has lost contact with the controller.
	stale   *sourceState
	configs map[string]string
	// tamper changes the results of fetches from partition 0.
	tamper  func(*kmsg.FetchResponseTopicPartition)
	fetches []*kmsg.FetchRequest
}

type sourceLog struct {
	start, end int64
	batches    []record.Batch
	cuts       bool // a response ends with a partial batch, as in Kafka
	skipsEmpty bool // a response does not start with an empty batch, as in Chronik
}

func newFakeSource(t *testing.T) *fakeSource {
	return &fakeSource{t: t, state: sourceState{
		cluster: sourceCluster, topicID: topicID, epoch: 5, fetchVersion: 13, brokers: 1, leader: 1, configs: map[string]string{},
	}}
}

func (f *fakeSource) change(edit func(*sourceState)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	edit(&f.state)
}

// restart changes the source, and closes its connections.
func (f *fakeSource) restart(edit func(*sourceState)) {
	f.change(func(s *sourceState) {
		edit(s)
		for _, conn := range f.conns {
			conn.Close()
		}
		f.conns = nil
	})
}

func (f *fakeSource) close() {
	f.restart(func(s *sourceState) { s.down = true })
	f.serving.Wait()
}

// takeFetches returns the fetches since the last call.
func (f *fakeSource) takeFetches() (fetches []*kmsg.FetchRequest) {
	f.change(func(s *sourceState) { fetches, s.fetches = s.fetches, nil })
	return fetches
}

func (f *fakeSource) produce(index int32, records ...int) {
	f.change(func(s *sourceState) { s.produce(index, records...) })
}

// produce appends one batch for each number of records. Their timestamps tell them from earlier ones.
func (s *sourceState) produce(index int32, records ...int) {
	for _, n := range records {
		s.append(index, record.NewBuilder(), n, 10)
	}
}

func (s *sourceState) append(index int32, builder *record.Builder, records, valueBytes int) {
	for range records {
		builder.Add(time.Now().UnixMilli(), []byte("key"), make([]byte, valueBytes))
	}
	batch, err := builder.Build()
	if err != nil {
		panic(err)
	}
	s.appendBatch(index, batch)
}

func (s *sourceState) appendBatch(index int32, batch record.Batch) {
	log := &s.logs[index]
	batch.SetBaseOffset(log.end)
	batch.SetLeaderEpoch(s.epoch)
	log.batches, log.end = append(log.batches, batch), batch.LastOffset()+1
}

// truncate removes the batches of partition 0 from an offset on.
func (s *sourceState) truncate(end int64) {
	log := &s.logs[0]
	log.batches, log.end = slices.DeleteFunc(log.batches, func(b record.Batch) bool { return b.LastOffset() >= end }), end
}

// compact removes the batches of partition 0 that start at some offsets.
func (s *sourceState) compact(offsets ...int64) {
	log := &s.logs[0]
	log.batches = slices.DeleteFunc(log.batches, func(b record.Batch) bool { return slices.Contains(offsets, b.BaseOffset()) })
}

// expire removes the batches of partition 0 below an offset.
func (s *sourceState) expire(start int64) {
	log := &s.logs[0]
	log.batches, log.start = slices.DeleteFunc(log.batches, func(b record.Batch) bool { return b.LastOffset() < start }), start
}

func (f *fakeSource) dial(_ context.Context, _, address string) (net.Conn, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.state.down {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: errors.New("connection refused")}
	}
	client, server := net.Pipe()
	f.conns = append(f.conns, server)
	f.serving.Go(func() { f.serve(server, address == "source:9092") })
	return client, nil
}

func (f *fakeSource) serve(conn net.Conn, first bool) {
	defer conn.Close()
	for {
		var size uint32
		if binary.Read(conn, binary.BigEndian, &size) != nil {
			return
		}
		frame := make([]byte, size)
		if _, err := io.ReadFull(conn, frame); err != nil {
			return
		}
		var hung bool
		f.change(func(s *sourceState) { hung = s.hung && first })
		if hung {
			continue
		}
		req := kmsg.RequestForKey(int16(binary.BigEndian.Uint16(frame)))
		req.SetVersion(int16(binary.BigEndian.Uint16(frame[2:])))
		correlationID, body := frame[4:8], frame[10+binary.BigEndian.Uint16(frame[8:]):]
		if req.IsFlexible() {
			body = body[1:] // no tagged fields
		}
		if err := req.ReadFrom(body); err != nil {
			f.t.Errorf("the source cannot decode %s: %v", kmsg.NameForKey(req.Key()), err)
			return
		}
		out := append(make([]byte, 4), correlationID...)
		if req.IsFlexible() && req.Key() != kmsg.ApiVersions.Int16() {
			out = append(out, 0)
		}
		out = f.respond(req, first).AppendTo(out)
		binary.BigEndian.PutUint32(out, uint32(len(out)-4))
		if _, err := conn.Write(out); err != nil {
			return
		}
	}
}

func (f *fakeSource) respond(req kmsg.Request, first bool) kmsg.Response {
	f.mu.Lock()
	defer f.mu.Unlock()
	s := &f.state
	if first && s.stale != nil {
		s = s.stale
	}
	switch req := req.(type) {
	case *kmsg.ApiVersionsRequest:
		resp := req.ResponseKind().(*kmsg.ApiVersionsResponse)
		for key, version := range map[kmsg.Key]int16{
			kmsg.Fetch: s.fetchVersion, kmsg.ListOffsets: 7, kmsg.Metadata: 12, kmsg.OffsetForLeaderEpoch: 4, kmsg.DescribeConfigs: 4,
		} {
			resp.ApiKeys = append(resp.ApiKeys, kmsg.ApiVersionsResponseApiKey{ApiKey: key.Int16(), MaxVersion: version})
		}
		return resp
	case *kmsg.MetadataRequest:
		if req.AllowAutoTopicCreation {
			f.t.Error("the mirror lets the source create topics")
		}
		return s.metadata(req)
	case *kmsg.DescribeConfigsRequest:
		described := kmsg.DescribeConfigsResponseResource{ResourceName: topicName}
		for name, value := range s.configs {
			described.Configs = append(described.Configs, kmsg.DescribeConfigsResponseResourceConfig{Name: name, Value: &value})
		}
		return &kmsg.DescribeConfigsResponse{Version: req.Version, Resources: []kmsg.DescribeConfigsResponseResource{described}}
	case *kmsg.DescribeClusterRequest: // like Kafka, it ignores the envelope
		return req.ResponseKind()
	case *kmsg.ListOffsetsRequest:
		return s.listOffsets(req)
	case *kmsg.OffsetForLeaderEpochRequest:
		return s.epochEnds(req)
	case *kmsg.FetchRequest:
		s.fetches = append(s.fetches, req)
		resp, ready := s.fetch(req)
		if !ready {
			f.mu.Unlock()
			time.Sleep(time.Duration(req.MaxWaitMillis) * time.Millisecond)
			f.mu.Lock()
			resp, _ = s.fetch(req)
		}
		return resp
	}
	f.t.Errorf("the mirror sends %s to its source", kmsg.NameForKey(req.Key()))
	return req.ResponseKind()
}

func (s *sourceState) metadata(req *kmsg.MetadataRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.MetadataResponse)
	resp.ClusterID, resp.Brokers = new(s.cluster), []kmsg.MetadataResponseBroker{{NodeID: 1, Host: "source", Port: 9092}, {NodeID: 2, Host: "source", Port: 9093}}[:s.brokers]
	if len(req.Topics) > 0 {
		resp.Topics = []kmsg.MetadataResponseTopic{{Topic: new(topicName), TopicID: s.topicID, ErrorCode: s.topicErr}}
		if s.topicErr == 0 {
			resp.Topics[0].Partitions = []kmsg.MetadataResponseTopicPartition{
				{Partition: 0, Leader: s.leader, LeaderEpoch: s.epoch}, {Partition: 1, Leader: s.leader, LeaderEpoch: s.epoch},
			}
		}
	}
	return resp
}

// check returns the error of a request that names the leader's epoch (KIP-320).
func (s *sourceState) check(epoch int32) int16 {
	switch {
	case s.topicErr != 0, epoch == -1, epoch == s.epoch:
		return s.topicErr
	case epoch < s.epoch:
		return kerr.FencedLeaderEpoch.Code
	}
	return kerr.UnknownLeaderEpoch.Code
}

func (s *sourceState) listOffsets(req *kmsg.ListOffsetsRequest) kmsg.Response {
	topic := kmsg.ListOffsetsResponseTopic{Topic: topicName}
	for _, p := range req.Topics[0].Partitions {
		offset := s.logs[p.Partition].end
		if p.Timestamp == -2 {
			offset = s.logs[p.Partition].start
		}
		topic.Partitions = append(topic.Partitions, kmsg.ListOffsetsResponseTopicPartition{
			Partition: p.Partition, ErrorCode: s.check(p.CurrentLeaderEpoch), Offset: offset,
		})
	}
	resp := req.ResponseKind().(*kmsg.ListOffsetsResponse)
	resp.Topics = append(resp.Topics, topic)
	return resp
}

// epochEnds returns the last epoch that is not above the requested one, and the offset at which the next one starts.
func (s *sourceState) epochEnds(req *kmsg.OffsetForLeaderEpochRequest) kmsg.Response {
	topic := kmsg.OffsetForLeaderEpochResponseTopic{Topic: topicName}
	for _, p := range req.Topics[0].Partitions {
		log := s.logs[p.Partition]
		r := kmsg.OffsetForLeaderEpochResponseTopicPartition{
			Partition: p.Partition, ErrorCode: s.check(p.CurrentLeaderEpoch), LeaderEpoch: p.LeaderEpoch, EndOffset: log.end,
		}
		for _, b := range log.batches {
			if b.LeaderEpoch() > p.LeaderEpoch {
				r.EndOffset = b.BaseOffset()
				break
			}
			r.LeaderEpoch = b.LeaderEpoch()
		}
		topic.Partitions = append(topic.Partitions, r)
	}
	resp := req.ResponseKind().(*kmsg.OffsetForLeaderEpochResponse)
	resp.Topics = append(resp.Topics, topic)
	return resp
}

// fetch fills a response in the order of the request. Only its first batch may exceed the limits (KIP-74).
func (s *sourceState) fetch(req *kmsg.FetchRequest) (resp *kmsg.FetchResponse, ready bool) {
	resp = req.ResponseKind().(*kmsg.FetchResponse)
	if s.throttled > 0 {
		s.throttled--
		resp.ThrottleMillis = 100
		return resp, true
	}
	if len(req.Topics) == 0 {
		return resp, true
	}
	asked, stalled := req.Topics[0], false
	topic, total := kmsg.FetchResponseTopic{Topic: asked.Topic, TopicID: asked.TopicID}, 0
	for _, p := range asked.Partitions {
		log, r := s.logs[p.Partition], kmsg.NewFetchResponseTopicPartition()
		r.Partition, r.ErrorCode, r.HighWatermark, r.LogStartOffset = p.Partition, s.check(p.CurrentLeaderEpoch), log.end, log.start
		switch {
		case req.Version >= 13 && (asked.TopicID != s.topicID || s.topicID == metadata.ID{}):
			r.ErrorCode = kerr.UnknownTopicID.Code
		case r.ErrorCode != 0:
		case p.FetchOffset < log.start || p.FetchOffset > log.end:
			r.ErrorCode = kerr.OffsetOutOfRange.Code
		case s.redirects && req.Version >= 11:
			r.PreferredReadReplica, ready = 2, true
		case stalled:
		case p.Partition == 0 && s.stalls > 0 && p.FetchOffset >= s.stalls:
			stalled = true
		default:
			r.RecordBatches = log.read(p.FetchOffset, min(int(p.PartitionMaxBytes), int(req.MaxBytes)-total), total == 0)
		}
		if s.tamper != nil && p.Partition == 0 {
			s.tamper(&r)
		}
		total += len(r.RecordBatches)
		ready = ready || r.ErrorCode != 0 || total > 0
		topic.Partitions = append(topic.Partitions, r)
	}
	if s.admits > 0 && total > s.admits {
		resp.ThrottleMillis = 500
		return resp, true
	}
	resp.Topics = append(resp.Topics, topic)
	return resp, ready
}

func (l sourceLog) read(offset int64, maxBytes int, minOne bool) (records []byte) {
	for _, b := range l.batches {
		switch {
		case len(records) == 0 && (b.LastOffset() < offset || l.skipsEmpty && b.Count() == 0):
		case len(records)+len(b) <= maxBytes, minOne && len(records) == 0:
			records = append(records, b...)
		case l.cuts && len(records) > 0:
			return append(records, b[:max(maxBytes-len(records), 0)]...)
		default:
			return records
		}
	}
	return records
}
