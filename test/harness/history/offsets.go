package history

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// offsetHistory checks that a committed offset never goes back. One client commits the offsets 1, 2, 3... of one
// partition and never sends an offset twice. Other clients poll it.
//
// A commit without a response may be applied after later ones. That does not count as going back.
type offsetHistory struct {
	mu       sync.Mutex
	lastSent int64
	highest  int64 // that any broker has returned or acknowledged
	// unacknowledged maps offsets that were sent and not acknowledged to the value of lastSent when a poll first
	// returned them, or to 0. They were applied before all later offsets.
	unacknowledged map[int64]int64
	polls          int
	wrong          []string
}

func newOffsetHistory() *offsetHistory {
	return &offsetHistory{highest: -1, unacknowledged: map[int64]int64{}}
}

// next returns the offset to commit next.
func (h *offsetHistory) next() int64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.lastSent++
	h.unacknowledged[h.lastSent] = 0
	return h.lastSent
}

// acknowledged records a successful commit.
func (h *offsetHistory) acknowledged(offset int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.unacknowledged, offset)
	h.highest = max(h.highest, offset)
}

// floor returns the lowest offset that any broker may return to a request that is sent from now on.
func (h *offsetHistory) floor() int64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.highest
}

// polled records a response. floor is the floor from before the request was sent.
func (h *offsetHistory) polled(source string, floor, offset int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.polls++
	if seenAt, ok := h.unacknowledged[offset]; ok && seenAt == 0 {
		h.unacknowledged[offset] = h.lastSent
	}
	if offset < floor && h.unacknowledged[offset] < floor && len(h.wrong) < wrongLimit {
		h.wrong = append(h.wrong, fmt.Sprintf("the committed offset went back from %d to %d on %s at %s",
			floor, offset, source, time.Now().Format("04:05.000")))
	}
	h.highest = max(h.highest, offset)
}

// pollTimeout is longer than offsets.commit.timeout.ms, for which a coordinator may hold a request.
const pollTimeout = 7 * time.Second

// offsetClient talks to one broker, whether or not it is the group's coordinator.
type offsetClient struct {
	broker       *kgo.Broker
	node         int32
	group, topic string
	topicID      [16]byte
	partition    int32
}

func findCoordinator(ctx context.Context, k *kgo.Client, group string) (int32, error) {
	req := kmsg.NewPtrFindCoordinatorRequest()
	req.CoordinatorKey = group
	resp, err := req.RequestWith(ctx, k)
	if err != nil {
		return 0, err
	}
	return resp.NodeID, kerr.ErrorForCode(resp.ErrorCode)
}

func (c *offsetClient) commit(ctx context.Context, offset int64) error {
	p := kmsg.NewOffsetCommitRequestTopicPartition()
	p.Partition, p.Offset = c.partition, offset
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group = c.group
	req.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: c.topic, TopicID: c.topicID, Partitions: []kmsg.OffsetCommitRequestTopicPartition{p}}}
	resp, err := req.RequestWith(ctx, c.broker)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
}

func (c *offsetClient) fetch(ctx context.Context) (int64, error) {
	g := kmsg.NewOffsetFetchRequestGroup()
	g.Group = c.group
	g.Topics = []kmsg.OffsetFetchRequestGroupTopic{{Topic: c.topic, TopicID: c.topicID, Partitions: []int32{c.partition}}}
	req := kmsg.NewPtrOffsetFetchRequest()
	req.Groups = append(req.Groups, g)
	resp, err := req.RequestWith(ctx, c.broker)
	if err == nil {
		err = kerr.ErrorForCode(resp.Groups[0].ErrorCode)
	}
	if err != nil {
		return 0, err
	}
	p := resp.Groups[0].Topics[0].Partitions[0]
	return p.Offset, kerr.ErrorForCode(p.ErrorCode)
}

// PolledGroup returns the group whose offset PollOffsets commits and polls.
func (w *Workload) PolledGroup() string { return "polled-" + w.Run }

func (w *Workload) offsetClient(k *kgo.Client, node int32) *offsetClient {
	c := &offsetClient{broker: k.Broker(int(node)), node: node, group: w.PolledGroup(), topic: w.topics[0]}
	w.mu.Lock()
	defer w.mu.Unlock()
	c.topicID = w.created[c.topic]
	return c
}

func (w *Workload) offsetPace() time.Duration { return max(w.Pace, 10*time.Millisecond) }

// commitAndPoll commits until ctx ends, and starts a poller for each broker that it learns of.
func (w *Workload) commitAndPoll(ctx context.Context) {
	k := w.Clients(nil)
	defer k.Close()
	var pollers sync.WaitGroup
	defer pollers.Wait()
	polled := map[int32]bool{}
	for ; ctx.Err() == nil; w.pause(ctx, w.offsetPace()) {
		leader, err := findCoordinator(ctx, k, w.PolledGroup())
		if err != nil {
			continue
		}
		brokers, _ := kadm.NewClient(k).ListBrokers(ctx) // after an error, the next round adds the others
		for _, node := range append(brokers.NodeIDs(), leader) {
			if !polled[node] {
				polled[node] = true
				pollers.Go(func() { w.poll(ctx, node) })
			}
		}
		for c := w.offsetClient(k, leader); w.commitOnce(ctx, c) == nil; {
			w.pause(ctx, w.offsetPace())
		}
		w.pause(ctx, 10*w.offsetPace()) // the next commit would hide an offset that has gone back
	}
}

func (w *Workload) commitOnce(ctx context.Context, c *offsetClient) error {
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	offset := w.offsets.next()
	if err := c.commit(ctx, offset); err != nil {
		return err
	}
	w.told(func() { w.offsets.acknowledged(offset) })
	return nil
}

// poll polls one broker until ctx ends. It has its own client, so that it does not queue behind a stalled commit.
func (w *Workload) poll(ctx context.Context, node int32) {
	k := w.Clients(nil)
	defer k.Close()
	for c := w.offsetClient(k, node); ctx.Err() == nil; w.pause(ctx, 2*w.offsetPace()) {
		w.pollOnce(ctx, c)
	}
}

func (w *Workload) pollOnce(ctx context.Context, c *offsetClient) {
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	floor := w.offsets.floor()
	if offset, err := c.fetch(ctx); err == nil {
		w.told(func() { w.offsets.polled(fmt.Sprint("node ", c.node), floor, offset) })
	}
}

// checkPolls compares the offset in the healed cluster with everything that was returned or acknowledged before.
func (w *Workload) checkPolls(ctx context.Context, s *Summary) error {
	h := w.offsets
	if s.Polls = h.polls; h.lastSent == 0 {
		return nil
	}
	offsets, err := w.fetchOffsets(ctx, w.PolledGroup())
	if err != nil {
		return err
	}
	final, ok := offsets.Lookup(w.topics[0], 0)
	if !ok {
		final.At = -1
	}
	h.polled("the healed cluster", h.floor(), final.At)
	for _, line := range h.wrong {
		s.wrong("%s", line)
	}
	return nil
}

// fetchOffsets returns the offsets of a group, and retries until ctx ends.
func (w *Workload) fetchOffsets(ctx context.Context, group string) (kadm.OffsetResponses, error) {
	k := w.Clients(nil)
	defer k.Close()
	for {
		offsets, err := kadm.NewClient(k).FetchOffsets(ctx, group)
		if err == nil {
			return offsets, nil
		}
		if w.pause(ctx, 50*time.Millisecond); ctx.Err() != nil {
			return nil, fmt.Errorf("offsets of group %s: %w", group, err)
		}
	}
}
