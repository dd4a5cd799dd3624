package groups

import (
	"context"

	"github.com/twmb/franz-go/pkg/kadm"
)

// AddDivergence marks the partitions whose log has lost records below the committed offset, as in an unclean election.
// New records reuse those offsets, so the lag looks normal once the log has grown past the commit. It needs AddLag, and
// skips the offsets that were committed without a leader epoch.
func (c Client) AddDivergence(ctx context.Context, d *Description) {
	if len(d.commitEpochs) == 0 {
		return
	}
	ends, _ := c.Admin.OffsetForLeaderEpoch(ctx, d.commitEpochs) // the lag already shows which leaders do not respond
	d.setDivergence(ends)
}

func (d *Description) setDivergence(ends kadm.OffsetsForLeaderEpochs) {
	for i := range d.Partitions {
		p := &d.Partitions[i]
		end, ok := ends[p.Topic][p.Partition]
		if !ok || end.Err != nil || end.EndOffset < 0 || end.EndOffset >= *p.Committed {
			continue
		}
		p.DivergedAt = &end.EndOffset
		if p.Condition != PastEnd {
			p.Condition, p.Start = Diverged, nil
		}
	}
}
