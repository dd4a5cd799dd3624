package sim

import (
	"context"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/node"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
)

// asker asks one broker after the other where leader epochs end, and for records, with leader epochs and topic ids that are right or wrong. It compares the
// answers with what the asked process knows.
type asker struct {
	c    *testcluster.Cluster
	k    *kgo.Client
	rng  *rand.Rand
	open *question // without an answer yet

	topics map[metadata.ID]string // that there ever were
	judged map[string]int         // answers that could be compared, by what they were
}

// question is a request, with what the asked process knew before it.
type question struct {
	node    *testcluster.Node
	process *node.Node
	p       *replica.Partition
	state   replicaState

	current int32 // the leader epoch that the request claims to be the present one
	of      int32 // the epoch whose end is asked for
	gone    bool  // it is for a topic that was deleted

	done    chan struct{} // closed after the request; the rest is its result
	err     error
	fetched bool // it was a fetch
	code    int16
	epoch   int32
	end     int64
	records int
}

type replicaState struct {
	epoch  int32
	leads  bool
	epochs []storage.Epoch
	end    int64
}

func newAsker(c *testcluster.Cluster, seed uint64) *asker {
	return &asker{c: c, k: c.Client(clientHost), rng: rand.New(rand.NewPCG(seed, 3)), topics: map[metadata.ID]string{}, judged: map[string]int{}}
}

func (a *asker) close() {
	if a.open != nil {
		<-a.open.done
	}
	a.k.Close()
}

// check judges the last answer and asks again.
func (a *asker) check(t *testing.T) {
	t.Helper()
	if q := a.open; q != nil {
		select {
		case <-q.done:
			a.open = nil
			a.judge(t, q)
		default:
			return
		}
	}
	n := a.c.Nodes[a.rng.IntN(len(a.c.Nodes))]
	process := n.Node()
	if process == nil {
		return
	}
	var all []*replica.Partition
	process.Replicas().Partitions(func(p *replica.Partition) bool {
		all = append(all, p)
		return true
	})
	for topic := range process.Image().Topics() {
		a.topics[topic.ID] = topic.Name
	}
	if len(all) == 0 {
		return
	}
	q := &question{node: n, process: process, p: all[a.rng.IntN(len(all))], done: make(chan struct{})}
	var settled bool
	if q.state, settled = stateOf(q.p); !settled {
		return
	}
	q.current = max(0, q.state.epoch+a.rng.Int32N(3)-1)
	q.of = a.rng.Int32N(q.state.epoch + 1)
	a.open = q
	go q.ask(a.k, a.request(q))
}

// stateOf returns what a process knows of a partition, and false while that changes.
func stateOf(p *replica.Partition) (s replicaState, settled bool) {
	log := p.LocalLog()
	if log == nil || log.Err() != nil || p.Deleted() || p.Opening() {
		return s, false
	}
	_, s.epoch = p.LeaderEpoch()
	s.leads, s.epochs, s.end = p.CheckLeader(s.epoch) == nil, log.Epochs(), log.End()
	return s, s.epoch >= 0
}

func (a *asker) request(q *question) kmsg.Request {
	if a.rng.IntN(2) == 0 {
		req := kmsg.NewPtrOffsetForLeaderEpochRequest()
		topic, part := kmsg.NewOffsetForLeaderEpochRequestTopic(), kmsg.NewOffsetForLeaderEpochRequestTopicPartition()
		part.Partition, part.CurrentLeaderEpoch, part.LeaderEpoch = q.p.Index, q.current, q.of
		topic.Topic, topic.Partitions = q.p.Topic, append(topic.Partitions, part)
		req.ReplicaID, req.Topics = -1, append(req.Topics, topic)
		return req
	}
	req := kmsg.NewPtrFetchRequest()
	topic, part := kmsg.NewFetchRequestTopic(), kmsg.NewFetchRequestTopicPartition()
	part.Partition, part.CurrentLeaderEpoch, part.PartitionMaxBytes = q.p.Index, q.current, 1000
	topic.Topic, topic.TopicID = q.p.Topic, q.p.TopicID
	for id, name := range a.topics {
		if img := q.process.Image(); name == q.p.Topic && img.TopicByID(id) == nil { // an earlier topic of the same name
			topic.TopicID, q.gone = id, true
		}
	}
	topic.Partitions = append(topic.Partitions, part)
	req.SessionEpoch, req.MaxBytes, req.Topics = -1, 1000, append(req.Topics, topic)
	return req
}

func (q *question) ask(k *kgo.Client, req kmsg.Request) {
	defer close(q.done)
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	resp, err := k.Broker(int(q.node.ID)).Request(ctx, req)
	if q.err = err; err != nil {
		return
	}
	switch r := resp.(type) {
	case *kmsg.OffsetForLeaderEpochResponse:
		p := r.Topics[0].Partitions[0]
		q.code, q.epoch, q.end = p.ErrorCode, p.LeaderEpoch, p.EndOffset
	case *kmsg.FetchResponse:
		if q.code, q.fetched = r.ErrorCode, true; len(r.Topics) > 0 {
			p := r.Topics[0].Partitions[0]
			q.code, q.records = p.ErrorCode, len(p.RecordBatches)
		}
	}
}

// judge compares an answer with what the process knew, if that is what it still knows.
func (a *asker) judge(t *testing.T, q *question) {
	now, settled := stateOf(q.p)
	if q.err != nil || q.node.Node() != q.process || !settled || now.epoch != q.state.epoch || now.leads != q.state.leads || !slices.Equal(now.epochs, q.state.epochs) {
		return
	}
	var want *kerr.Error
	switch {
	case q.gone:
		want = kerr.UnknownTopicID
	case q.current < now.epoch:
		want = kerr.FencedLeaderEpoch
	case q.current > now.epoch:
		want = kerr.UnknownLeaderEpoch
	case !now.leads:
		want = kerr.NotLeaderForPartition
	}
	if want != nil {
		a.judged[want.Message]++
		if q.code != want.Code || q.records > 0 {
			t.Errorf("%s answers a request in leader epoch %d for %s-%d, which is in epoch %d, with code %d and %d bytes of records; want %s",
				q.node.Name, q.current, q.p.Topic, q.p.Index, now.epoch, q.code, q.records, want.Message)
		}
		return
	}
	if q.fetched || q.code != 0 { // records are compared elsewhere; or the broker is not certain to lead
		return
	}
	a.judged["ends of epochs"]++
	epoch, least, most := q.of, q.state.end, now.end
	for _, e := range slices.Backward(now.epochs) {
		if e.Epoch <= q.of {
			epoch = e.Epoch
			break
		}
		least, most = e.Start, e.Start
	}
	if q.epoch != epoch || q.end < least || q.end > most {
		t.Errorf("%s says that epoch %d of %s-%d ends at %d, asked for %d; it is epoch %d, which ends at %d to %d: %v", q.node.Name, q.epoch, q.p.Topic, q.p.Index, q.end, q.of, epoch, least, most, now.epochs)
	}
}
