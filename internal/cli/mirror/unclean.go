package mirror

import (
	"context"
	"fmt"
	"time"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/health"
	"github.com/chronik-stream/chronik/internal/client/mirrors"
)

const (
	// electionsTimeout keeps a hung broker from delaying a failover.
	electionsTimeout = 2 * time.Second
	// electionTolerance covers the rounding of both times to seconds, and a small offset between clocks.
	electionTolerance = 5 * time.Second
)

// findCutCopies returns a line about the copies that an unclean election may have cut.
func (c *connection) findCutCopies(ctx context.Context, m mirrors.Mirror) []string {
	ctx, cancel := context.WithTimeout(ctx, electionsTimeout)
	defer cancel()
	return cutCopies(m, health.UncleanElections(ctx, c.Kafka), time.Now())
}

// cutCopies names the partitions that have not been complete since their last unclean election. The stored group offsets have
// waited for the records that it has removed. A new leader knows only the stored progress, so the lag can omit those records.
func cutCopies(m mirrors.Mirror, elections map[string]time.Time, now time.Time) []string {
	var cut []string
	for _, t := range m.Topics {
		lagEnd := now
		if t.In(mirrors.FailedOver, mirrors.Opening) {
			lagEnd = t.Since
		}
		for _, p := range t.Partitions {
			name := fmt.Sprintf("%s-%d", t.Name, p.Partition)
			elected, found := elections[name]
			refilled := p.Seconds != nil && lagEnd.Sub(elected) > time.Duration(*p.Seconds)*time.Second+electionTolerance
			if found && !refilled && t.State != mirrors.Promoted {
				cut = append(cut, name)
			}
		}
	}
	if len(cut) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("an unclean election in this cluster may have removed copied records from %s, which the lag can omit; "+
		"applications that write there skip the input of those results, so reset their groups to a time before the last remaining record", client.Some(cut))}
}
