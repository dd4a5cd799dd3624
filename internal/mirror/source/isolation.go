package source

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const isolationInterval = 5 * time.Second

// isolation notices that all listed brokers have lost their controller. They never list a broker that returns and takes over,
// so only a bootstrap server can reveal it.
type isolation struct {
	mu         sync.Mutex
	checkedAt  time.Time
	successors []string // the addresses of the brokers that have taken over, or nil
	checks     sync.WaitGroup
	closed     bool
}

// startIfDue runs a check in the background. The first call only starts the interval.
func (i *isolation) startIfDue(check func()) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.closed || time.Since(i.checkedAt) < isolationInterval {
		return
	}
	if !i.checkedAt.IsZero() {
		i.checks.Go(check)
	}
	i.checkedAt = time.Now()
}

// close waits for the running checks.
func (i *isolation) close() {
	i.mu.Lock()
	i.closed = true
	i.mu.Unlock()
	i.checks.Wait()
}

func (i *isolation) found() []string {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.successors
}

// checkIsolation starts a comparison with a bootstrap server if a response omits a broker that could take over a partition.
func (c *Client) checkIsolation(resp *kmsg.MetadataResponse) {
	if c.origin != nil || resp.ClusterID == nil { // a dedicated client is replaced with its origin
		return
	}
	listed := map[int32]bool{}
	for _, b := range resp.Brokers {
		listed[b.NodeID] = true
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if listed[p.Leader] && slices.ContainsFunc(p.Replicas, func(id int32) bool { return !listed[id] }) {
				c.isolation.startIfDue(func() { c.findSuccessors(*resp.ClusterID, listed, t, p) })
				return
			}
		}
	}
}

// findSuccessors records the brokers of a bootstrap server that lists none of the known ones, and has a later epoch of a partition.
func (c *Client) findSuccessors(clusterID string, known map[int32]bool, t kmsg.MetadataResponseTopic, p kmsg.MetadataResponseTopicPartition) {
	resp, err := c.requestAtBootstrap(&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: t.Topic}}})
	if err != nil { // expected while a broker is down; the check recurs
		return
	}
	same := resp.ClusterID != nil && *resp.ClusterID == clusterID && len(resp.Topics) == 1 && resp.Topics[0].TopicID == t.TopicID
	if !same || slices.ContainsFunc(resp.Brokers, func(b kmsg.MetadataResponseBroker) bool { return known[b.NodeID] }) {
		return
	}
	if slices.ContainsFunc(resp.Topics[0].Partitions, func(q kmsg.MetadataResponseTopicPartition) bool {
		return q.Partition == p.Partition && q.LeaderEpoch > max(p.LeaderEpoch, 0)
	}) {
		c.isolation.mu.Lock()
		defer c.isolation.mu.Unlock()
		c.isolation.successors = addressesOf(resp.Brokers)
	}
}

// requestAtBootstrap uses a separate client, because the library would adopt the brokers of any response.
func (c *Client) requestAtBootstrap(req *kmsg.MetadataRequest) (*kmsg.MetadataResponse, error) {
	fresh, err := c.clone(nil, &reached{})
	if err != nil {
		return nil, err
	}
	defer fresh.Close()
	ctx, cancel := context.WithTimeout(c.Context(), connectTimeout)
	defer cancel()
	return req.RequestWith(ctx, fresh.Client)
}
