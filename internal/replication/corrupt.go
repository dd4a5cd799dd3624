package replication

import (
	"context"
	"fmt"

	"github.com/chronik-stream/chronik/internal/platform/problem"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/replica"
	replicav1 "github.com/chronik-stream/chronik/proto/replica/v1"
)

// plausible checks the header fields that the CRC does not cover. It returns the batches before the first doubtful
// one. If two neighbors contradict each other, both are doubtful, unless the first simply continues the log.
//
// sparse and empty describe the local log. A leader of version 0.3.0 does not report whether it has offset gaps.
func plausible(batches []record.Batch, q *replicav1.Records_Partition, sparse, empty bool) ([]record.Batch, error) {
	sparse = sparse || q.GetSparse() || q.GetPurgeOffset() > 0
	next, epoch := q.GetAsked(), int32(record.NoLeaderEpoch)
	for i, b := range batches {
		var after record.Batch
		if i+1 < len(batches) {
			after = batches[i+1]
		}
		base, end, ok := b.BaseOffset(), b.LastOffset()+1, true
		switch {
		case base < next: // either log may start inside a batch
			ok = i == 0 && end > next && (base < q.GetStart() || empty && q.GetStart() < next)
		case base > next && after != nil:
			ok = after.BaseOffset() >= end
		case base > next:
			ok = end <= q.GetEnd() && (sparse || b.Count() <= b.LastOffsetDelta())
		}
		if !ok {
			return batches[:i], fmt.Errorf("%w: the leader sent base offset %d, expected %d", record.ErrCorrupt, base, next)
		}
		if e := b.LeaderEpoch(); e < epoch || e > q.GetLeaderEpoch() || e > epoch && after != nil && after.LeaderEpoch() < e {
			return batches[:i], fmt.Errorf("%w: the leader sent epoch %d out of order at offset %d", record.ErrCorrupt, e, base)
		}
		next, epoch = end, b.LeaderEpoch()
	}
	return batches, nil
}

// bypass gets a stalled replica past records that its leader cannot send, by reading them from another
// follower. The leader usually repairs its log first, but version 0.3.0 cannot. The leader has confirmed that
// the two logs agree up to t.FetchOffset.
func (f *fetcher) bypass(ctx context.Context, p *followed, t replica.Fetched) {
	f.mu.Lock()
	stalled := p.pause >= f.lastPause()
	f.mu.Unlock()
	if !stalled || t.FetchOffset >= t.Leader.Watermark {
		return
	}
	if _, busy := f.all.cut.LoadOrStore(p.Partition, nil); busy {
		return
	}
	f.cutting.Go(func() {
		parts := []*followed{p}
		if t.Batches = f.opts.ReadCommitted(ctx, p.Partition, t.LeaderEpoch, t.FetchOffset); len(t.Batches) > 0 {
			f.opts.Logger.Warn("leader cannot send records; copying them from another replica",
				"topic", p.Topic, "partition", p.Index, "leader", f.leader, "offset", t.FetchOffset)
			f.opts.Replicas.TakeFetched([]replica.Fetched{t}, func() { f.all.acknowledge(parts) })
		}
		f.all.endCut(parts)
	})
}

// Problems implements problem.Source. It reports the replicas that keep failing to copy from their leaders.
func (f *Fetchers) Problems() (list []problem.Problem) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, fetch := range f.sources {
		list = fetch.appendProblems(list)
	}
	return list
}

func (f *fetcher) appendProblems(list []problem.Problem) []problem.Problem {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, p := range f.parts {
		if p.pause < f.lastPause() || p.stall == nil {
			continue
		}
		list = append(list, problem.Problem{
			Kind: problem.Reassignments, Topic: p.Topic, Partition: p.Index,
			Message: fmt.Sprintf("that cannot be copied from node %d to node %d; see the logs of both nodes", f.leader, f.opts.NodeID),
			Detail:  fmt.Sprintf("at offset %d (%v)", p.LocalLog().End(), p.stall),
		})
	}
	return list
}
