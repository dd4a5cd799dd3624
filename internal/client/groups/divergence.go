package groups

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/health"
	"github.com/chronik-stream/chronik/internal/client/mirrors"
)

// AddDivergence marks the partitions whose log has lost records below the committed offset, as in an unclean election.
// New records reuse those offsets, so the lag looks normal once the log has grown past the commit. It needs AddLag, and
// skips the offsets that were committed without a leader epoch.
func (c Client) AddDivergence(ctx context.Context, d *Description) {
	if len(d.commitEpochs) > 0 {
		ends, _ := c.Admin.OffsetForLeaderEpoch(ctx, d.commitEpochs) // the lag already shows which leaders do not respond
		d.setDivergence(ends)
	}
	lagging := c.findLaggingCopies(ctx)
	for i := range d.Partitions {
		if p := &d.Partitions[i]; p.Condition == PastEnd && lagging().has(key{p.Topic, p.Partition}) {
			p.DivergedAt, p.AwaitsCopy = nil, true
		}
	}
}

// laggingCopies has the end offsets of the partitions whose missing records a mirror will still copy. A reset of a later
// offset would discard a valid position, and stop the group from following the source.
type laggingCopies map[key]int64

func (l laggingCopies) has(k key) bool {
	_, found := l[k]
	return found
}

func (l laggingCopies) endsBelow(k key, offset int64) bool { return l.has(k) && l[k] < offset }

// findLaggingCopies returns a lazy lookup. It includes the copies that were complete before, because an unclean election can
// have cut them.
func (c Client) findLaggingCopies(ctx context.Context) func() laggingCopies {
	return sync.OnceValue(func() laggingCopies {
		list, err := health.DescribeMirrors(ctx, c.Kafka, "")
		if err != nil { // the broker may be Kafka, or the user may lack DESCRIBE on the cluster
			return nil
		}
		lagging := laggingCopies{}
		for _, d := range list {
			for _, t := range mirrors.Of(d).Topics {
				if t.Writable() || t.State == mirrors.Stopped {
					continue
				}
				for _, p := range t.Partitions {
					if p.Seconds == nil || *p.Seconds > 0 {
						lagging[key{t.Name, p.Partition}] = *cmp.Or(p.End, new(int64))
					}
				}
			}
		}
		return lagging
	})
}

func (d *Description) setDivergence(ends kadm.OffsetsForLeaderEpochs) {
	for i := range d.Partitions {
		p := &d.Partitions[i]
		end, ok := ends[p.Topic][p.Partition]
		if !ok || !endsBelow(end, *p.Committed) {
			continue
		}
		p.DivergedAt = &end.EndOffset
		if p.Condition != PastEnd {
			p.Condition, p.Start = Diverged, nil
		}
	}
}

// ListDiverged returns the sorted names of the groups that AddDivergence would mark. With an error, the list may be
// incomplete. It skips what the user may not describe, and what has been deleted.
func (c Client) ListDiverged(ctx context.Context) ([]string, error) {
	listed, err := client.ListGroups(ctx, c.Kafka)
	failure := unexpected(err)
	commits := map[key]map[int32][]groupOffset{} // by leader epoch
	for name, group := range c.FetchCommitted(ctx, client.DescribableGroups(ctx, c.Kafka, listed.Groups())...) {
		failure = cmp.Or(failure, unexpected(group.Err))
		group.Fetched.Each(func(o kadm.OffsetResponse) {
			failure = cmp.Or(failure, unexpected(o.Err))
			if o.Err != nil || o.LeaderEpoch < 0 {
				return
			}
			k := key{o.Topic, o.Partition}
			if commits[k] == nil {
				commits[k] = map[int32][]groupOffset{}
			}
			commits[k][o.LeaderEpoch] = append(commits[k][o.LeaderEpoch], groupOffset{name, o.At})
		})
	}
	var diverged []string
	lagging := c.findLaggingCopies(ctx)
	for _, req := range epochRequests(commits) {
		ends, err := c.Admin.OffsetForLeaderEpoch(ctx, req)
		failure = cmp.Or(failure, unexpected(err))
		for topic, partitions := range ends {
			for partition, end := range partitions {
				failure = cmp.Or(failure, unexpected(end.Err))
				for _, commit := range commits[key{topic, partition}][req[topic][partition]] {
					if endsBelow(end, commit.offset) && !lagging().endsBelow(key{topic, partition}, commit.offset) {
						diverged = append(diverged, commit.group)
					}
				}
			}
		}
	}
	slices.Sort(diverged)
	return slices.Compact(diverged), failure
}

// unexpected returns nil for the errors of groups and topics that are hidden or deleted.
func unexpected(err error) error {
	for _, skipped := range []error{kerr.GroupAuthorizationFailed, kerr.TopicAuthorizationFailed, kerr.GroupIDNotFound, kerr.UnknownTopicOrPartition} {
		if errors.Is(err, skipped) {
			return nil
		}
	}
	return err
}

type groupOffset struct {
	group  string
	offset int64
}

// epochRequests distributes the epochs over the fewest requests. A request has one epoch for each partition.
func epochRequests(commits map[key]map[int32][]groupOffset) (requests []kadm.OffsetForLeaderEpochRequest) {
	for k, epochs := range commits {
		next := 0
		for epoch := range epochs {
			if next == len(requests) {
				requests = append(requests, nil)
			}
			requests[next].Add(k.topic, k.partition, epoch)
			next++
		}
	}
	return requests
}

func endsBelow(end kadm.OffsetForLeaderEpoch, offset int64) bool {
	return end.Err == nil && end.EndOffset >= 0 && end.EndOffset < offset
}
