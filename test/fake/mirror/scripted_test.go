package mirror_test

import (
	"encoding/binary"
	"io"
	"maps"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
)

// scripted is a broker whose logs a test edits directly, to show what Chronik would never serve.
type scripted struct {
	fetchVersion int16

	mu      sync.Mutex
	cluster string
	topics  map[string]*scriptedLog
	conns   []net.Conn

	fetches   int  // requests so far
	throttles bool // every other fetch exceeds a quota
	redirects bool // to a follower, in the versions of Fetch that can
	slow      bool // the link carries 10 KB per second
}

// scriptedLog is a topic with one partition.
type scriptedLog struct {
	id      [16]byte
	epoch   int32
	start   int64
	batches []record.Batch
	configs map[string]string
	garble  func(*kmsg.FetchResponseTopicPartition) // changes a response that has records
}

// startScripted starts a destination whose mirror reads from a scripted source.
func startScripted(t *testing.T, nodes int, fetchVersion int16) (*scripted, *cluster) {
	s := &scripted{fetchVersion: fetchVersion, cluster: "scripted", topics: map[string]*scriptedLog{}}
	dst := newCluster(t, testcluster.Options{Prefix: "dst", Nodes: nodes})
	listener, err := dst.Net.Host("src").Listen(dst.Ctx, "tcp", ":9092")
	testcluster.Must(t, err)
	var wg sync.WaitGroup
	wg.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			s.edit(func() { s.conns = append(s.conns, conn) })
			wg.Go(func() { s.serve(conn) })
		}
	})
	t.Cleanup(func() {
		listener.Close()
		s.restart(func() {})
		wg.Wait()
	})
	dst.writeFile("/etc/chronik/mirrors/"+mirrorName+".properties", []byte("bootstrap.servers=src:9092"))
	dst.StartAll()
	return s, dst
}

func (s *scripted) edit(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
}

// restart is edit with the loss of all connections.
func (s *scripted) restart(change func()) {
	s.edit(func() {
		for _, conn := range s.conns {
			conn.Close()
		}
		s.conns = nil
		change()
	})
}

func (s *scripted) create(topic string, batches ...record.Batch) *scriptedLog {
	l := &scriptedLog{epoch: 5, batches: batches, configs: map[string]string{"cleanup.policy": "delete"}}
	copy(l.id[:], topic)
	s.edit(func() { s.topics[topic] = l })
	return l
}

func batch(offset int64, epoch int32, values ...string) record.Batch {
	builder := record.NewBuilder()
	for _, v := range values {
		builder.Add(time.Now().UnixMilli(), []byte("key"), []byte(v))
	}
	b, _ := builder.Build()
	b.SetFrame(offset, epoch)
	return b
}

func (l *scriptedLog) end() int64 {
	if len(l.batches) == 0 {
		return l.start
	}
	return l.batches[len(l.batches)-1].LastOffset() + 1
}

func (s *scripted) serve(conn net.Conn) {
	defer conn.Close()
	for {
		var size int32
		if binary.Read(conn, binary.BigEndian, &size) != nil {
			return
		}
		frame := make([]byte, size)
		if _, err := io.ReadFull(conn, frame); err != nil {
			return
		}
		req := kmsg.RequestForKey(int16(binary.BigEndian.Uint16(frame)))
		req.SetVersion(int16(binary.BigEndian.Uint16(frame[2:])))
		body := frame[10+binary.BigEndian.Uint16(frame[8:]):]
		out := append(make([]byte, 4), frame[4:8]...)
		if req.IsFlexible() {
			if body = body[1:]; req.Key() != int16(kmsg.ApiVersions) {
				out = append(out, 0)
			}
		}
		if req.ReadFrom(body) != nil {
			return
		}
		if fetch, ok := req.(*kmsg.FetchRequest); ok {
			time.Sleep(time.Duration(fetch.MaxWaitMillis) * time.Millisecond)
		}
		var slow bool
		s.edit(func() { out, slow = s.respond(req).AppendTo(out), s.slow })
		binary.BigEndian.PutUint32(out, uint32(len(out)-4))
		for ; slow && len(out) > 10_000; out = out[10_000:] {
			if _, err := conn.Write(out[:10_000]); err != nil {
				return
			}
			time.Sleep(time.Second)
		}
		if _, err := conn.Write(out); err != nil {
			return
		}
	}
}

func (s *scripted) respond(req kmsg.Request) kmsg.Response {
	response := req.ResponseKind()
	switch resp := response.(type) {
	case *kmsg.ApiVersionsResponse:
		for key, version := range map[kmsg.Key]int16{
			kmsg.ApiVersions: 3, kmsg.Metadata: 11, kmsg.Fetch: s.fetchVersion, kmsg.ListOffsets: 6, kmsg.OffsetForLeaderEpoch: 4,
			kmsg.DescribeConfigs: 4, kmsg.ListGroups: 4, kmsg.DescribeUserSCRAMCredentials: 0,
		} {
			resp.ApiKeys = append(resp.ApiKeys, kmsg.ApiVersionsResponseApiKey{ApiKey: int16(key), MaxVersion: version})
		}
	case *kmsg.MetadataResponse:
		s.metadata(req.(*kmsg.MetadataRequest), resp)
	case *kmsg.DescribeConfigsResponse:
		for _, r := range req.(*kmsg.DescribeConfigsRequest).Resources {
			described := kmsg.DescribeConfigsResponseResource{ResourceType: r.ResourceType, ResourceName: r.ResourceName}
			for name, value := range s.log(r.ResourceName).configs {
				described.Configs = append(described.Configs, kmsg.DescribeConfigsResponseResourceConfig{
					Name: name, Value: &value, Source: kmsg.ConfigSourceDynamicTopicConfig,
				})
			}
			resp.Resources = append(resp.Resources, described)
		}
	case *kmsg.FetchResponse:
		s.fetches++
		if s.throttles && s.fetches%2 == 0 {
			resp.ThrottleMillis = 1000
			break
		}
		first := true
		for _, t := range req.(*kmsg.FetchRequest).Topics {
			p := s.fetch(t, first)
			if s.redirects && resp.Version >= 11 {
				p.RecordBatches, p.PreferredReadReplica = nil, 2
			}
			first = first && len(p.RecordBatches) == 0
			resp.Topics = append(resp.Topics, kmsg.FetchResponseTopic{Topic: t.Topic, TopicID: t.TopicID, Partitions: []kmsg.FetchResponseTopicPartition{p}})
		}
	case *kmsg.ListOffsetsResponse:
		for _, t := range req.(*kmsg.ListOffsetsRequest).Topics {
			p := kmsg.ListOffsetsResponseTopicPartition{Offset: s.log(t.Topic).end()}
			if t.Partitions[0].Timestamp == -2 {
				p.Offset = s.log(t.Topic).start
			}
			resp.Topics = append(resp.Topics, kmsg.ListOffsetsResponseTopic{Topic: t.Topic, Partitions: []kmsg.ListOffsetsResponseTopicPartition{p}})
		}
	case *kmsg.OffsetForLeaderEpochResponse:
		for _, t := range req.(*kmsg.OffsetForLeaderEpochRequest).Topics {
			resp.Topics = append(resp.Topics, kmsg.OffsetForLeaderEpochResponseTopic{
				Topic: t.Topic, Partitions: []kmsg.OffsetForLeaderEpochResponseTopicPartition{s.log(t.Topic).epochEnd(t.Partitions[0].LeaderEpoch)},
			})
		}
	}
	return response
}

// log returns an empty log for an unknown topic.
func (s *scripted) log(topic string) *scriptedLog {
	if l := s.topics[topic]; l != nil {
		return l
	}
	return &scriptedLog{}
}

func (s *scripted) metadata(req *kmsg.MetadataRequest, resp *kmsg.MetadataResponse) {
	resp.ClusterID, resp.ControllerID = &s.cluster, 1
	resp.Brokers = []kmsg.MetadataResponseBroker{{NodeID: 1, Host: "src", Port: 9092}}
	var names []string
	if req.Topics == nil {
		names = slices.Sorted(maps.Keys(s.topics))
	}
	for _, t := range req.Topics {
		names = append(names, *t.Topic)
	}
	for _, name := range names {
		t := kmsg.MetadataResponseTopic{Topic: &name, ErrorCode: kerr.UnknownTopicOrPartition.Code}
		if l := s.topics[name]; l != nil {
			t.ErrorCode, t.TopicID = 0, l.id
			t.Partitions = []kmsg.MetadataResponseTopicPartition{{Leader: 1, LeaderEpoch: l.epoch, Replicas: []int32{1}, ISR: []int32{1}}}
		}
		resp.Topics = append(resp.Topics, t)
	}
}

// fetch returns whole batches. As in Kafka, only the first batch of a response may exceed the partition's limit.
func (s *scripted) fetch(t kmsg.FetchRequestTopic, first bool) kmsg.FetchResponseTopicPartition {
	l, asked, resp := s.topics[t.Topic], t.Partitions[0], kmsg.NewFetchResponseTopicPartition()
	for _, other := range s.topics {
		if t.Topic == "" && other.id == t.TopicID {
			l = other
		}
	}
	switch {
	case l == nil:
		resp.ErrorCode = kerr.UnknownTopicOrPartition.Code
	case asked.CurrentLeaderEpoch != l.epoch && asked.CurrentLeaderEpoch != -1:
		resp.ErrorCode = kerr.FencedLeaderEpoch.Code
	case asked.FetchOffset < l.start || asked.FetchOffset > l.end():
		resp.ErrorCode = kerr.OffsetOutOfRange.Code
	default:
		resp.HighWatermark, resp.LogStartOffset = l.end(), l.start
		for _, b := range l.batches {
			if b.LastOffset() < asked.FetchOffset {
				continue
			}
			if len(resp.RecordBatches)+len(b) > int(asked.PartitionMaxBytes) && !first {
				break
			}
			resp.RecordBatches, first = append(resp.RecordBatches, b...), false
		}
		if l.garble != nil && len(resp.RecordBatches) > 0 {
			l.garble(&resp)
		}
	}
	return resp
}

func (l *scriptedLog) epochEnd(epoch int32) kmsg.OffsetForLeaderEpochResponseTopicPartition {
	resp := kmsg.OffsetForLeaderEpochResponseTopicPartition{LeaderEpoch: epoch, EndOffset: l.end()}
	for _, b := range l.batches {
		if b.LeaderEpoch() > epoch {
			resp.EndOffset = b.BaseOffset()
			break
		}
		resp.LeaderEpoch = b.LeaderEpoch()
	}
	return resp
}
