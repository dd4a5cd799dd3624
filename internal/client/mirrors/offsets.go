package mirrors

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/client"
)

// BelowStart returns the sorted consumer groups that have committed an offset below a log start offset of the topics, and
// the topics in which they have. With an error, both lists may be incomplete.
func BelowStart(ctx context.Context, kafka *kgo.Client, topics []string) (groups, affected []string, _ error) {
	if len(topics) == 0 { // kadm would list every topic
		return nil, nil, nil
	}
	admin := kadm.NewClient(kafka)
	starts, err := admin.ListStartOffsets(ctx, topics...)
	err = cmp.Or(err, starts.Error())
	trimmed := false
	starts.Each(func(o kadm.ListedOffset) { trimmed = trimmed || o.Offset > 0 })
	if !trimmed {
		return nil, nil, err
	}
	listed, listErr := client.ListGroups(ctx, kafka)
	err = cmp.Or(err, listErr)
	for name, r := range admin.FetchManyOffsets(ctx, listed.Groups()...) {
		if !errors.Is(r.Err, kerr.GroupIDNotFound) { // a share group continues at the log start offset
			err = cmp.Or(err, r.Err, r.Fetched.Error())
		}
		r.Fetched.Each(func(o kadm.OffsetResponse) {
			if start, found := starts.Lookup(o.Topic, o.Partition); found && o.At >= 0 && o.At < start.Offset {
				groups, affected = append(groups, name), append(affected, o.Topic)
			}
		})
	}
	slices.Sort(groups)
	slices.Sort(affected)
	return slices.Compact(groups), slices.Compact(affected), err
}

// Incomplete returns the partitions of a read-only topic that have not caught up since they were created or truncated. A valid
// offset can be past their end.
func (t Topic) Incomplete() []Partition {
	return slices.DeleteFunc(slices.Clone(t.Partitions), func(p Partition) bool { return t.Writable() || p.Seconds != nil })
}
