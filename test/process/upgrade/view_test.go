package upgrade

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// clients makes a client of the cluster under test.
type clients func(...kgo.Opt) *kgo.Client

// view is what clients see of a cluster, a line each: settings, topics, every record with its offset, producers, groups and their offsets.
func view(ctx context.Context, new clients) ([]string, error) {
	k := new()
	defer k.Close()
	v := &viewer{adm: kadm.NewClient(k)}
	for _, look := range []func(context.Context) error{v.settings, v.topics, v.producers, v.groups} {
		if err := look(ctx); err != nil {
			return nil, err
		}
	}
	if err := v.records(ctx, new); err != nil {
		return nil, err
	}
	slices.Sort(v.lines)
	return v.lines, nil
}

type viewer struct {
	adm   *kadm.Client
	set   kadm.TopicsSet // the topics of clients
	lines []string
}

func (v *viewer) add(format string, args ...any) {
	v.lines = append(v.lines, fmt.Sprintf(format, args...))
}

func (v *viewer) settings(ctx context.Context) error {
	configs, err := v.adm.DescribeBrokerConfigs(ctx)
	if err != nil {
		return err
	}
	for _, r := range configs {
		for _, c := range r.Configs {
			if c.Source == kmsg.ConfigSourceDynamicDefaultBrokerConfig {
				v.add("setting %s=%s", c.Key, c.MaybeValue())
			}
		}
	}
	quotas, err := v.adm.DescribeClientQuotas(ctx, true, []kadm.DescribeClientQuotaComponent{{Type: "client-id", MatchType: kmsg.QuotasMatchTypeAny}})
	for _, q := range quotas {
		v.add("quota %s %v", q.Entity, q.Values)
	}
	return err
}

func (v *viewer) topics(ctx context.Context) error {
	topics, err := v.adm.ListTopics(ctx)
	if err != nil {
		return err
	}
	v.set = topics.TopicsSet()
	configs, err := v.adm.DescribeTopicConfigs(ctx, topics.Names()...)
	if err != nil {
		return err
	}
	for _, r := range configs {
		line := fmt.Sprintf("topic %s %s, %d partitions", r.Name, topics[r.Name].ID, len(topics[r.Name].Partitions))
		for _, c := range r.Configs {
			if c.Source == kmsg.ConfigSourceDynamicTopicConfig {
				line += " " + c.Key + "=" + c.MaybeValue()
			}
		}
		v.add("%s", line)
	}
	return nil
}

func (v *viewer) producers(ctx context.Context) error {
	described, err := v.adm.DescribeProducers(ctx, v.set)
	if err != nil {
		return err
	}
	for _, p := range described.SortedProducers() {
		v.add("producer %s-%d id %d epoch %d: last sequence %d, at %s", p.Topic, p.Partition, p.ProducerID, p.ProducerEpoch, p.LastSequence, moment(p.LastTimestamp))
	}
	return nil
}

func (v *viewer) groups(ctx context.Context) error {
	groups, err := v.adm.DescribeGroups(ctx)
	if err != nil {
		return err
	}
	for _, g := range groups.Sorted() {
		line := fmt.Sprintf("group %s %s %s %s", g.Group, g.State, g.ProtocolType, g.Protocol)
		for _, m := range g.Members {
			line += fmt.Sprintf(", member %s of client %s has", *m.InstanceID, m.ClientID)
			assigned, _ := m.Assigned.AsConsumer()
			for _, t := range assigned.Topics {
				line += fmt.Sprintf(" %s %v", t.Topic, t.Partitions)
			}
		}
		v.add("%s", line)
		offsets, err := v.adm.FetchOffsets(ctx, g.Group)
		if err != nil {
			return err
		}
		for _, o := range offsets.Sorted() {
			v.add("commit %s %s-%d at %d, epoch %d, %q", g.Group, o.Topic, o.Partition, o.At, o.LeaderEpoch, o.Metadata)
		}
	}
	return nil
}

// records reads everything from the first to the last offset.
func (v *viewer) records(ctx context.Context, new clients) error {
	names := slices.Sorted(maps.Keys(v.set))
	starts, err := v.adm.ListStartOffsets(ctx, names...)
	if err == nil {
		err = starts.Error()
	}
	if err != nil {
		return err
	}
	ends, err := v.adm.ListEndOffsets(ctx, names...)
	if err == nil {
		err = ends.Error()
	}
	if err != nil {
		return err
	}
	left := 0
	from := map[string]map[int32]kgo.Offset{}
	ends.Each(func(end kadm.ListedOffset) {
		start, _ := starts.Lookup(end.Topic, end.Partition)
		v.add("offsets %s-%d from %d to %d", end.Topic, end.Partition, start.Offset, end.Offset)
		if start.Offset == end.Offset {
			return
		}
		if from[end.Topic] == nil {
			from[end.Topic] = map[int32]kgo.Offset{}
		}
		from[end.Topic][end.Partition] = kgo.NewOffset().At(start.Offset)
		left++
	})
	k := new(kgo.ConsumePartitions(from), kgo.KeepControlRecords())
	defer k.Close()
	for left > 0 {
		fetches := k.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return fmt.Errorf("%d partitions not read to their ends: %w", left, err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			v.add("record %s-%d %06d %s", r.Topic, r.Partition, r.Offset, recordText(r))
			if end, _ := ends.Lookup(r.Topic, r.Partition); r.Offset == end.Offset-1 {
				left--
			}
		})
	}
	return nil
}

func recordText(r *kgo.Record) string {
	text := func(p []byte) string {
		if p == nil {
			return "nothing"
		}
		return fmt.Sprintf("%q", p)
	}
	var b strings.Builder
	fmt.Fprintf(&b, "epoch %d, codec %d, producer %d/%d, %s: %s = %s", r.LeaderEpoch, r.Attrs.CompressionType(), r.ProducerID, r.ProducerEpoch,
		moment(r.Timestamp.UnixMilli()), text(r.Key), text(r.Value))
	for _, h := range r.Headers {
		fmt.Fprintf(&b, ", %s: %s", h.Key, text(h.Value))
	}
	return b.String()
}

func moment(millis int64) string {
	return time.UnixMilli(millis).UTC().Format("2006-01-02T15:04:05.000Z")
}
