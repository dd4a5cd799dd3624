package monitor

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/console/series"
)

// Topics is a sample of the topics that the user may describe.
type Topics struct {
	Index[Topic]
	Count int   // without internal topics
	Total Topic // sums, without internal topics

	InternalPartitions int

	at     time.Time
	number int // counts samples from 1
}

// Topic is the summary of a topic.
type Topic struct {
	Name                        string
	Internal                    bool
	Partitions, Replicas        int
	Leaderless, UnderReplicated int
	Records                     int64         // an upper bound, because offsets have gaps
	Partial                     bool          // Records lacks some partitions
	Size                        int64         // of one replica; -1 if unknown
	Unmeasured                  bool          // Size lacks some partitions, or all
	Written                     series.Series // counts records
	Rate                        float64       // records per second

	ends []int64 // last known end offsets by partition; -1 if never known
}

func (s sampler) topics(ctx context.Context, previous *Topics) (*Topics, error) {
	details, err := s.admin.ListTopicsWithInternal(ctx)
	if err != nil {
		return nil, err
	}
	details, _ = client.WithoutAddingReplicas(ctx, s.kafka, details) // after an error, moving partitions count as under-replicated
	offsets, err := s.offsets(ctx, details)
	if err != nil {
		return nil, err
	}
	now, number := time.Now(), previous.number+1
	switch previous.number {
	case 0: // the first page is waiting
	case 1:
		previous = s.backfill(ctx, details, offsets, now)
	default:
		previous = s.includeNew(ctx, details, offsets, previous)
	}
	sample := summarize(details, offsets, previous, now)
	sample.number = number
	return sample, nil
}

// offsets returns the offsets and sizes of all partitions, as far as they are known.
func (s sampler) offsets(ctx context.Context, details kadm.TopicDetails) ([]client.Offsets, error) {
	allowed, err := client.MayDescribeCluster(ctx, s.kafka)
	if err != nil || len(details) == 0 {
		return nil, err
	}
	cl := client.Topics{Admin: s.admin, AllowPartial: client.IgnoreFailures, SkipSizes: !allowed}
	return cl.Offsets(ctx, details, details.Names(), nil, -1)
}

func summarize(details kadm.TopicDetails, offsets []client.Offsets, previous *Topics, now time.Time) *Topics {
	rows := make(map[string]*Topic, len(details))
	for name, d := range details {
		rows[name] = newTopic(d, previous.Find(name))
	}
	written := map[string]float64{}
	for _, o := range offsets {
		written[o.Topic] += float64(rows[o.Topic].add(o))
	}
	all, total := &Topics{at: now, Total: Topic{Size: -1}}, 0.0
	for name, t := range rows {
		t.count(previous.Find(name).Written, written[name], now)
		if t.Internal {
			all.InternalPartitions += t.Partitions
		} else {
			all.Total.Partial = all.Total.Partial || t.Partial
			all.Total.Unmeasured = all.Total.Unmeasured || t.Unmeasured
			all.Count++
			all.Total.Partitions += t.Partitions
			all.Total.Records += t.Records
			all.Total.addSize(t.Size)
			total += written[name]
		}
	}
	all.Total.count(previous.Total.Written, total, now)
	all.Index = newIndex(rows, map[string]func(a, b *Topic) int{
		"partitions": func(a, b *Topic) int { return cmp.Compare(b.Partitions, a.Partitions) },
		"records":    func(a, b *Topic) int { return cmp.Compare(b.Records, a.Records) },
		"size":       func(a, b *Topic) int { return cmp.Compare(b.Size, a.Size) },
		"rate":       func(a, b *Topic) int { return cmp.Or(cmp.Compare(b.Rate, a.Rate), cmp.Compare(b.Records, a.Records)) },
	})
	return all
}

func newTopic(d kadm.TopicDetail, previous *Topic) *Topic {
	t := &Topic{
		Name: d.Topic, Internal: d.IsInternal, Partitions: len(d.Partitions), Replicas: len(d.Partitions[0].Replicas), Size: -1,
		ends: slices.Repeat([]int64{-1}, len(d.Partitions)),
	}
	copy(t.ends, previous.ends)
	for _, p := range d.Partitions {
		if p.Leader < 0 {
			t.Leaderless++
		} else if len(p.ISR) < len(p.Replicas) {
			t.UnderReplicated++
		}
	}
	return t
}

// add includes a partition, and returns the number of records written to it since the previous sample.
func (t *Topic) add(o client.Offsets) (written int64) {
	if o.Size != nil {
		t.addSize(*o.Size)
	} else {
		t.Unmeasured = true
	}
	if o.Records == nil || int(o.Partition) >= len(t.ends) {
		t.Partial = true
		return 0
	}
	t.Records += *o.Records
	if before := t.ends[o.Partition]; before >= 0 {
		written = max(0, *o.End-before)
	}
	t.ends[o.Partition] = *o.End
	return written
}

// PartialSize reports whether Size is only a lower bound.
func (t Topic) PartialSize() bool { return t.Unmeasured && t.Size >= 0 }

func (t *Topic) addSize(size int64) {
	if size >= 0 {
		t.Size = max(t.Size, 0) + size
	}
}

func (t *Topic) count(history series.Series, written float64, now time.Time) {
	t.Written = history.Add(now, history.Last()+written)
	t.Rate = t.Written.Slope(rateWindow)
}
