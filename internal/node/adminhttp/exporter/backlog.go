package exporter

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/replica"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

const (
	// backlogTimeout is how long a scrape waits for the leaders.
	backlogTimeout = 500 * time.Millisecond
	// ageBudget is how long a leader reads timestamps for one request. On a slow disk it still reports the number of
	// records in time.
	ageBudget = 200 * time.Millisecond
	// maxPositions bounds the size of one request.
	maxPositions = 20_000
)

// position is the offset that a group has committed for a partition, or -1.
type position struct {
	topic  *metadata.Topic
	index  int32
	offset int64
}

// AnswerBacklogs is the leader's side of a request for backlogs.
func AnswerBacklogs(replicas *replica.Manager, wall clock.Clock, req *clusterv1.BacklogsRequest) *clusterv1.BacklogsResponse {
	resp, began := &clusterv1.BacklogsResponse{}, time.Now()
	// The first pass only starts the lookups in the object store, so that they overlap and delay no local partition.
	noWait, cancel := context.WithCancel(context.Background())
	cancel()
	remote := map[int]*replica.Partition{}
	for i, at := range req.GetPositions() {
		b := &clusterv1.BacklogsResponse_Backlog{Records: -1, AgeMs: -1}
		resp.Backlogs = append(resp.Backlogs, b)
		var topic metadata.ID
		copy(topic[:], at.GetTopicId())
		p, err := replicas.ByID(topic, at.GetIndex())
		if err == nil {
			b.Records, err = p.Backlog(at.GetOffset())
		}
		if err == nil && (b.Records == 0 || time.Since(began) < ageBudget) {
			b.AgeMs = p.BacklogAge(noWait, at.GetOffset(), wall.NowMillis())
			if b.AgeMs < 0 && p.HasRemote() {
				remote[i] = p
			}
		}
	}
	ctx, cancel := context.WithDeadline(context.Background(), began.Add(ageBudget))
	defer cancel()
	for i, p := range remote {
		resp.Backlogs[i].AgeMs = p.BacklogAge(ctx, req.GetPositions()[i].GetOffset(), wall.NowMillis())
	}
	return resp
}

type backlogs map[position]*clusterv1.BacklogsResponse_Backlog

// requestBacklogs sends concurrent requests to the leaders, which may include this broker. The returned function waits
// for the responses and returns the backlogs that arrived in time.
func (e *Exporter) requestBacklogs(groups []consumer) (wait func() backlogs) {
	byLeader, seen := map[int32][]position{}, map[position]bool{}
	for i := range groups {
		for _, at := range groups[i].positions {
			if leader := at.topic.Partitions[at.index].Leader; leader >= 0 && !seen[at] {
				seen[at], byLeader[leader] = true, append(byLeader[leader], at)
			}
		}
	}
	ctx, cancel := context.WithTimeout(e.ctx, backlogTimeout)
	responses := make(chan backlogs, len(byLeader)) // buffered: a read from a stalled disk outlasts the scrape
	for leader, positions := range byLeader {
		go func() { responses <- e.askLeader(ctx, leader, positions) }()
	}
	return func() backlogs {
		defer cancel()
		all := backlogs{}
		for range byLeader {
			var some backlogs
			select {
			case some = <-responses:
			case <-ctx.Done():
				if len(responses) == 0 {
					return all
				}
				some = <-responses
			}
			maps.Copy(all, some)
		}
		return all
	}
}

// askLeader returns the backlogs that a leader knows. The caller counts the others as unknown.
func (e *Exporter) askLeader(ctx context.Context, leader int32, positions []position) backlogs {
	known := backlogs{}
	for chunk := range slices.Chunk(positions, maxPositions) {
		req := &clusterv1.BacklogsRequest{}
		for _, at := range chunk {
			req.Positions = append(req.Positions, &clusterv1.BacklogsRequest_Position{TopicId: at.topic.ID[:], Index: at.index, Offset: at.offset})
		}
		resp, err := e.o.Backlogs(ctx, leader, req)
		if err != nil || len(resp.GetBacklogs()) != len(chunk) {
			break
		}
		for i, b := range resp.GetBacklogs() {
			if b.GetRecords() >= 0 {
				known[chunk[i]] = b
			}
		}
	}
	return known
}
