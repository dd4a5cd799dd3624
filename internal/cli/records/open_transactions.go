package records

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/chronik-stream/chronik/internal/client"
)

// highWatermarks returns nil unless consume ends at the last stable offsets. Those must be listed afterward, so that new
// records do not look like an open transaction.
func (c *connection) highWatermarks(ctx context.Context, s *consuming) kadm.ListedOffsets {
	if !s.committed || s.follow {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	watermarks, _ := c.Admin.ListEndOffsets(ctx, s.topics...) // the listing of the last stable offsets reports failures
	return watermarks
}

// openTransactions returns the first offset of each partition's oldest open transaction.
func openTransactions(stable, watermarks kadm.ListedOffsets) (open []kadm.ListedOffset) {
	stable.Each(func(o kadm.ListedOffset) {
		if end, ok := watermarks.Lookup(o.Topic, o.Partition); ok && o.Err == nil && end.Err == nil && o.Offset < end.Offset {
			open = append(open, o)
		}
	})
	return open
}

// warnOfOpenTransactions names the partitions whose output an open transaction has ended, and not a flag.
func (c *connection) warnOfOpenTransactions(s *consuming, open []kadm.ListedOffset, bounds kadm.ListedOffsets) {
	var places []string
	for _, o := range open {
		_, read := s.begin[o.Topic][o.Partition]
		if bound, _ := bounds.Lookup(o.Topic, o.Partition); read && bound.Offset == o.Offset {
			places = append(places, fmt.Sprintf("%s-%d from offset %d", o.Topic, o.Partition, o.Offset))
		}
	}
	if len(places) > 0 && s.remaining != 0 {
		slices.Sort(places)
		c.Warn("an open transaction hides the records of " + client.Some(places) + "; 'chronik-server txn list --state ongoing' shows its producer")
	}
}
