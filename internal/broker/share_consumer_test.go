package broker

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/coordinator/binding"
	"github.com/chronik-stream/chronik/internal/coordinator/sharerpc"
	"github.com/chronik-stream/chronik/internal/coordinator/sharestate"
	"github.com/chronik-stream/chronik/internal/coordinator/sharestate/delivery"
	"github.com/chronik-stream/chronik/internal/listener"
	"github.com/chronik-stream/chronik/internal/platform/memory"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/share/deadletter"
	"github.com/chronik-stream/chronik/internal/share/fetch"
)

// faultyShareStore is the real share coordinator, whose writes a test can delay or fail.
type faultyShareStore struct {
	*binding.ShareState
	fault atomic.Pointer[func() error]
}

func (s *faultyShareStore) Write(ctx context.Context, key sharestate.Key, leaderEpoch, stateEpoch int32, w delivery.Write) error {
	if fault := s.fault.Load(); fault != nil {
		if err := (*fault)(); err != nil {
			return err
		}
	}
	return s.ShareState.Write(ctx, key, leaderEpoch, stateEpoch, w)
}

func (s *faultyShareStore) fail() {
	s.fault.Store(new(func() error { return sharestate.ErrUnavailable }))
}
func (s *faultyShareStore) heal() { s.fault.Store(nil) }

func (b *box) newShares(live *config.Live, replicas *replica.Manager, state *binding.ShareState) *fetch.Manager {
	log := slog.New(slog.DiscardHandler)
	b.shareStore = &faultyShareStore{ShareState: state}
	m := fetch.New(fetch.Options{
		NodeID: 1, Replicas: replicas, Store: b.shareStore, Image: b.ctl.Image, Settings: live.Config().ShareGroup,
		MaxSessions: int(live.Config().ShareMaxSessions), Clock: b.clock, Logger: log, Registerer: b.reg,
		Budget: &memory.Budget{Limit: live.Config().MemoryLimit / 4},
		DeadLetters: deadletter.New(deadletter.Options{
			NodeID: 1, Image: b.ctl.Image, Config: live.Config, Replicas: replicas, Memory: memory.New(listener.DefaultMemory),
			Peers: sharerpc.NewDeadLetterClient(nil), Clock: b.clock, Logger: log,
		}),
	})
	state.OnResume(m.Resume)
	return m
}

// shareConsumer sends single ShareFetch and ShareAcknowledge requests. It describes a response by its errors and
// its acquired ranges, as in "ack 121, 0-4#2", where 2 is the delivery count.
type shareConsumer struct {
	*rawConn
	group, member string
	topic         topicRef
	version       int16
	epoch         int32
	last          *kmsg.ShareFetchResponse
}

type shareOption = func(*kmsg.ShareFetchRequest)

func ackOf(first, last int64, types ...delivery.AckType) ackBatch {
	return ackBatch{FirstOffset: first, LastOffset: last, AcknowledgeTypes: types}
}

func acking(first, last int64, types ...delivery.AckType) shareOption {
	return func(r *kmsg.ShareFetchRequest) {
		p := &r.Topics[0].Partitions[0]
		p.AcknowledgementBatches = append(p.AcknowledgementBatches, fetchAckBatch(ackOf(first, last, types...)))
	}
}

func aboutRecords(n int32) shareOption { return func(r *kmsg.ShareFetchRequest) { r.MaxRecords = n } }

func exactRecords(n int32) shareOption {
	return func(r *kmsg.ShareFetchRequest) { r.MaxRecords, r.ShareAcquireMode = n, acquireRecordLimit }
}

func atSessionEpoch(e int32) shareOption {
	return func(r *kmsg.ShareFetchRequest) { r.ShareSessionEpoch = e }
}

func withPartition(index int32) shareOption {
	return func(r *kmsg.ShareFetchRequest) {
		r.Topics[0].Partitions = append(r.Topics[0].Partitions, kmsg.ShareFetchRequestTopicPartition{Partition: index})
	}
}

func longPoll(r *kmsg.ShareFetchRequest) { r.MaxWaitMillis = 120_000 }

func renewing(r *kmsg.ShareFetchRequest) {
	r.IsRenewAck, r.MaxWaitMillis, r.MinBytes, r.MaxBytes, r.MaxRecords = true, 0, 0, 0, 0
}

func forgetting(r *kmsg.ShareFetchRequest) {
	r.ForgottenTopicsData = []kmsg.ShareFetchRequestForgottenTopicsData{{TopicID: r.Topics[0].TopicID, Partitions: []int32{0}}}
}

func (c *shareConsumer) peer(conn *rawConn, member string) *shareConsumer {
	return &shareConsumer{rawConn: conn, group: c.group, member: member, topic: c.topic, version: c.version}
}

func (c *shareConsumer) fetch(options ...shareOption) string { return c.beginFetch(options...)() }

func (c *shareConsumer) beginFetch(options ...shareOption) (result func() string) {
	req := &kmsg.ShareFetchRequest{
		GroupID: &c.group, MemberID: &c.member, ShareSessionEpoch: c.epoch,
		MaxWaitMillis: 1000, MinBytes: 1, MaxBytes: 50 << 20, MaxRecords: 500, BatchSize: 500,
		Topics: []kmsg.ShareFetchRequestTopic{{TopicID: c.topic.id, Partitions: []kmsg.ShareFetchRequestTopicPartition{{}}}},
	}
	for _, o := range options {
		o(req)
	}
	read := c.send(req, c.version)
	return func() string {
		if c.last = read().(*kmsg.ShareFetchResponse); c.last.ErrorCode != codeNone {
			return fmt.Sprint("request ", c.last.ErrorCode)
		}
		c.epoch = req.ShareSessionEpoch + 1
		var parts []string
		for _, t := range c.last.Topics {
			for _, p := range t.Partitions {
				parts = append(parts, describeShareFetch(p)...)
			}
		}
		if parts == nil {
			return "none"
		}
		return strings.Join(parts, ", ")
	}
}

func describeShareFetch(p kmsg.ShareFetchResponseTopicPartition) (parts []string) {
	if p.AcknowledgeErrorCode != codeNone {
		parts = append(parts, fmt.Sprint("ack ", p.AcknowledgeErrorCode))
	}
	if p.ErrorCode != codeNone {
		parts = append(parts, fmt.Sprint("fetch ", p.ErrorCode))
	}
	for _, r := range p.AcquiredRecords {
		parts = append(parts, fmt.Sprintf("%d-%d#%d", r.FirstOffset, r.LastOffset, r.DeliveryCount))
	}
	if p.Partition != 0 && parts != nil {
		parts[0] = fmt.Sprintf("p%d %s", p.Partition, parts[0])
	}
	return parts
}

// batches returns the base offsets of the batches in the last response.
func (c *shareConsumer) batches() string {
	return fmt.Sprint(offsetsOf(c.t.(*testing.T), c.last.Topics[0].Partitions[0].Records))
}

func (c *shareConsumer) ack(first, last int64, types ...delivery.AckType) string {
	return c.beginAck(c.epoch, ackOf(first, last, types...))()
}

func (c *shareConsumer) beginAck(epoch int32, batches ...ackBatch) (result func() string) {
	read := c.send(&kmsg.ShareAcknowledgeRequest{
		GroupID: &c.group, MemberID: &c.member, ShareSessionEpoch: epoch,
		Topics: []kmsg.ShareAcknowledgeRequestTopic{{
			TopicID: c.topic.id, Partitions: []kmsg.ShareAcknowledgeRequestTopicPartition{{AcknowledgementBatches: batches}},
		}},
	}, c.version)
	return func() string {
		resp := read().(*kmsg.ShareAcknowledgeResponse)
		if resp.ErrorCode != codeNone {
			return fmt.Sprint("request ", resp.ErrorCode)
		}
		c.epoch = epoch + 1
		if code := one(c.t, one(c.t, resp.Topics).Partitions).ErrorCode; code != codeNone {
			return fmt.Sprint("ack ", code)
		}
		return "ok"
	}
}

// produceBatches appends batches with the given numbers of records to partition 0.
func produceBatches(c *rawConn, topic topicRef, sizes ...int) {
	for _, n := range sizes {
		p := one(c.t, produceTo(c, 11, produceOf(topic, acksAll, batchOf(c.t, nil, make([]string, n)...))))
		if p.ErrorCode != codeNone {
			c.t.Fatalf("produce: code %d", p.ErrorCode)
		}
	}
}
