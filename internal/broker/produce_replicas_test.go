package broker

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/replica"
	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"
)

// apply publishes records without a decision.
func (c *boxController) apply(recs ...*metadatav1.Record) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.index++
	img, delta := c.img.Load().Apply(c.index, recs)
	c.img.Store(img)
	for _, s := range c.subs {
		s.OnImage(img, delta)
	}
}

// replicated is a topic that broker 1 leads and broker 2 follows, which the test plays.
type replicated struct {
	topicRef
	b *box
	p *replica.Partition
}

func (b *box) replicated(name string) *replicated {
	b.t.Helper()
	b.ctl.register(2, b.lives, metadata.ID{15: 202})
	b.ctl.unfence(2)
	id := metadata.ID{15: 77}
	b.ctl.apply(metadata.TopicRecord(id, name), metadata.ConfigRecord(name, map[string]string{"min.insync.replicas": "2"}),
		metadata.PartitionRecord(id, &metadata.Partition{Leader: 1, Replicas: []int32{1, 2}, ISR: []int32{1, 2}, Directories: make([]metadata.ID, 2)}))
	b.settle()
	p, err := b.broker.opts.Replicas.ByID(id, 0)
	b.must(err)
	return &replicated{topicRef{name, id}, b, p}
}

// fetched has the follower say that it has all below end. What follows from that is in n.
func (r *replicated) fetched(end int64, n *replica.Notifications) {
	r.b.t.Helper()
	last := int32(0)
	if end == 0 {
		last = -1
	}
	_, err := r.p.Fetched(&replica.FollowerFetch{Broker: 2, BrokerEpoch: r.b.ctl.Image().Broker(2).Epoch, End: end, Flushed: end, LastEpoch: last}, n)
	r.b.must(err)
}

func (r *replicated) setISR(isr ...int32) {
	epoch := r.b.ctl.Image().Partition(r.id, 0).PartitionEpoch + 1
	r.b.ctl.apply(&metadatav1.Record{Kind: &metadatav1.Record_PartitionChange{PartitionChange: &metadatav1.PartitionChange{
		TopicId: r.id[:], PartitionEpoch: &epoch, Isr: &metadatav1.PartitionChange_Nodes{Ids: isr}, Elr: &metadatav1.PartitionChange_Nodes{},
	}}})
	r.b.settle()
}

func TestAcksAllWithTooFewReplicas(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		r := b.replicated("orders")
		c := b.dial()
		result := func(resp kmsg.Response) []any {
			p := resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0]
			return []any{p.ErrorCode, p.BaseOffset}
		}
		send := func() func() kmsg.Response { return c.send(produceOf(r.topicRef, acksAll, batchOf(t, nil, "x")), 9) }
		n := new(replica.Notifications)
		answer := send()
		b.settle()
		r.fetched(1, n)
		n.Send()
		wantEqual(t, "both replicas have it", result(answer()), []any{0, 0})

		answer = send()
		b.settle()
		r.fetched(2, n) // enough have it, and then one leaves before the answer is made
		b.ctl.fence(2)
		b.settle()
		n.Send()
		wantEqual(t, "a replica has left since the append", result(answer()), []any{codeNotEnoughReplicasAfter, -1})
		wantEqual(t, "a replica is missing", result(send()()), []any{codeNotEnoughReplicas, -1})
		wantEqual(t, "the log's end", r.p.LocalLog().End(), 2)

		b.ctl.unfence(2)
		r.setISR(1, 2)
		began := time.Now()
		wantEqual(t, "the follower does not fetch", result(send()()), []any{codeRequestTimedOut, -1})
		wantEqual(t, "the time that the client has given", time.Since(began), 30*time.Second)
		wantEqual(t, "the log's end", r.p.LocalLog().End(), 3)
	})
}

// A write that waits for other replicas when another broker becomes the leader is told which one, with its address, and so is the next one.
func TestWaitingWritesAreToldOfTheNewLeader(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		r := b.replicated("orders")
		for version := int16(9); version <= 13; version++ {
			c := b.dial()
			first, second := c.send(produceOf(r.topicRef, acksAll, batchOf(t, nil, "a")), version), c.send(produceOf(r.topicRef, acksAll, batchOf(t, nil, "b")), version)
			b.settle()
			epoch := r.lead(2)
			for _, answer := range []func() kmsg.Response{first, second, c.send(produceOf(r.topicRef, acksAll, batchOf(t, nil, "c")), version)} {
				resp := answer().(*kmsg.ProduceResponse)
				p := resp.Topics[0].Partitions[0]
				got := []any{p.ErrorCode, p.CurrentLeader.LeaderID, p.CurrentLeader.LeaderEpoch, len(resp.Brokers)}
				want := []any{codeNotLeaderOrFollower, 2, epoch, 1}
				if version < 10 {
					want = []any{codeNotLeaderOrFollower, -1, -1, 0}
				}
				wantEqual(t, fmt.Sprint("version ", version), got, want)
			}
			r.lead(1)
		}
	})
}

// A partition without a leader is in the same request, before the one that moves.
func TestTheNewLeaderIsThatOfItsOwnPartition(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		r, lost := b.replicated("orders"), topicRef{"lost", metadata.ID{15: 78}}
		b.ctl.apply(metadata.TopicRecord(lost.id, lost.name), metadata.PartitionRecord(lost.id, &metadata.Partition{
			Leader: metadata.NoLeader, Replicas: []int32{2}, ISR: []int32{2}, Directories: make([]metadata.ID, 1),
		}))
		b.settle()
		req := produceOf(lost, acksAll, batchOf(t, nil, "a"))
		req.Topics = append(req.Topics, produceOf(r.topicRef, acksAll, batchOf(t, nil, "b")).Topics...)
		answer := b.dial().send(req, 12)
		b.settle()
		epoch := r.lead(2)
		var got []any
		for _, rt := range answer().(*kmsg.ProduceResponse).Topics {
			p := rt.Partitions[0]
			got = append(got, rt.Topic, p.ErrorCode, p.CurrentLeader.LeaderID, p.CurrentLeader.LeaderEpoch)
		}
		wantEqual(t, "the leaders", got, []any{"lost", codeNotLeaderOrFollower, -1, -1, "orders", codeNotLeaderOrFollower, 2, epoch})
	})
}

// lead makes a broker the leader, and returns the leader epoch.
func (r *replicated) lead(broker int32) int32 {
	was := r.b.ctl.Image().Partition(r.id, 0)
	partition, epoch := was.PartitionEpoch+1, was.LeaderEpoch+1
	r.b.ctl.apply(&metadatav1.Record{Kind: &metadatav1.Record_PartitionChange{PartitionChange: &metadatav1.PartitionChange{
		TopicId: r.id[:], PartitionEpoch: &partition, LeaderEpoch: &epoch, Leader: &broker,
	}}})
	r.b.settle()
	return epoch
}
