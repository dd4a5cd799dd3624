package group

import (
	"errors"
	"fmt"
	"maps"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/coordinator/group/membership"
	"github.com/chronik-stream/chronik/internal/coordinator/group/streams"
)

// newStreamsRig returns a rig whose topics fit the topology of its threads: four stateful tasks read "t".
func newStreamsRig(t *testing.T) *rig {
	r := newRig(t)
	maps.Copy(r.view.settings, map[string]string{
		"streams.session.timeout.ms": "45000", "streams.heartbeat.interval.ms": "5000", "streams.max.size": "100000",
		"streams.num.standby.replicas": "1",
	})
	r.view.setTopic("log", 4)
	return r
}

// thread is a member of a streams group. Like Kafka Streams, it reports its tasks after a change or a failure.
type thread struct {
	r        *rig
	req      StreamsRequest
	topology *streams.Topology
	owned    streams.Set
	last     StreamsAnswer

	waiting, reported bool
	lossy             bool // its responses are lost
}

func (r *rig) thread(id, process string) *thread {
	topology, err := streams.NewTopology(0, []streams.Subtopology{
		{ID: "0", Sources: []string{"t"}, Changelogs: []streams.InternalTopic{{Name: "log"}}},
	})
	r.wantErr(err, nil)
	return &thread{r: r, topology: topology, req: StreamsRequest{
		Sender:  Sender{Group: "g", MemberID: id, RebalanceTimeout: 20 * time.Second},
		Process: &process, CanDescribe: true, Authorize: func([]string) error { return nil },
	}}
}

// String returns the numbers of active and standby tasks.
func (c *thread) String() string {
	a := streams.AssignmentOf(c.owned)
	return fmt.Sprintf("%d+%d", len(a.Active), len(a.Standby))
}

func (c *thread) request() StreamsRequest {
	req := c.req
	if !c.reported {
		req.Owned = streams.AssignmentOf(c.owned).Set()
	}
	if req.Epoch == membership.JoinEpoch {
		req.Topology = c.topology
	}
	c.r.wantErr(req.Validate(), nil)
	return req
}

func (c *thread) step() *thread {
	if !c.waiting {
		c.waiting = true
		c.r.do(c.r.m.StreamsHeartbeat(c.r.when(), c.request(), c.accept))
	}
	return c
}

func (c *thread) accept(a StreamsAnswer) {
	c.last, c.waiting, c.reported = a, false, false
	switch {
	case errors.Is(a.Err, ErrUnknownMember), errors.Is(a.Err, ErrGroupNotFound):
		c.req.Epoch, c.owned = membership.JoinEpoch, nil
	case a.Err == nil && !c.lossy:
		c.req.Epoch, c.reported = a.Epoch, a.Assignment == nil || membership.Equal(a.Assignment, c.owned)
		if a.Assignment != nil {
			c.owned = a.Assignment
		}
	}
}

func (c *thread) stop() {
	if c.req.Epoch, c.owned = membership.LeaveEpoch, nil; c.req.InstanceID != nil {
		c.req.Epoch = membership.AwayEpoch
	}
	c.r.do(c.r.m.StreamsHeartbeat(c.r.when(), c.request(), func(StreamsAnswer) {}))
}

func (c *thread) commit(partition int32) error {
	return c.r.consumer(c.req.MemberID).commit(c.req.Epoch, "t", partition)
}

// stream lets time pass, with one heartbeat of each thread per second.
func (r *rig) stream(seconds int, threads ...*thread) []*thread {
	for range seconds {
		r.live(1)
		for _, c := range threads {
			c.step()
		}
	}
	return threads
}
