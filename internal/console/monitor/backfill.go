package monitor

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/console/series"
)

const (
	// The second sample reconstructs the past from record timestamps, in steps, for at most backfillBudget.
	backfillStep   = time.Minute
	backfillBudget = 3 * time.Second
)

// backfill returns the sample that a monitor would hold if it had been running, so that charts are not empty at first.
func (s sampler) backfill(ctx context.Context, details kadm.TopicDetails, current []client.Offsets, now time.Time) *Topics {
	var past [][]client.Offsets // the newest first
	for ago := backfillStep; ago <= series.Window && time.Since(now) < backfillBudget; ago += backfillStep {
		then := s.offsetsAt(ctx, current, now.Add(-ago))
		past = append(past, then)
		if !slices.ContainsFunc(then, func(o client.Offsets) bool { return *o.End > *o.Start }) {
			break
		}
	}
	sample := &Topics{}
	for i, offsets := range slices.Backward(past) {
		sample = summarize(details, offsets, sample, now.Add(-time.Duration(i+1)*backfillStep))
	}
	return sample
}

// includeNew adds topics that have just appeared to the previous sample, so that their first records count as written.
// They cannot be assumed to have been empty: an old topic appears when an ACL is granted.
func (s sampler) includeNew(ctx context.Context, details kadm.TopicDetails, current []client.Offsets, previous *Topics) *Topics {
	added := slices.DeleteFunc(slices.Clone(current), func(o client.Offsets) bool { return previous.byName[o.Topic] != nil })
	if len(added) == 0 {
		return previous
	}
	sample := summarize(details, s.offsetsAt(ctx, added, previous.at), &Topics{}, previous.at)
	maps.Copy(sample.byName, previous.byName)
	sample.Total = previous.Total
	return sample
}

// offsetsAt returns the partitions with their end offsets at an earlier time, judging by record timestamps.
func (s sampler) offsetsAt(ctx context.Context, current []client.Offsets, at time.Time) (then []client.Offsets) {
	var topics kadm.TopicsSet
	for _, o := range current {
		if o.Records != nil && *o.Records > 0 {
			topics.Add(o.Topic, o.Partition)
		}
	}
	if len(topics) == 0 {
		return nil
	}
	listed, _ := s.admin.ListOffsetsAfterMilli(ctx, at.UnixMilli(), topics.Topics()...)
	for _, o := range current {
		if found, ok := listed.Lookup(o.Topic, o.Partition); ok && found.Err == nil && found.Offset >= 0 && o.Records != nil {
			o.End = new(min(found.Offset, *o.End))
			then = append(then, o)
		}
	}
	return then
}
