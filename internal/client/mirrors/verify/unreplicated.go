package verify

import (
	"context"
	"fmt"
	"time"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

// replicationTime is how long a high watermark may stall. Under load, some records are always above it.
const replicationTime = 3 * time.Second

// findStalled reports the records that stay above the source's high watermarks. Producers with acks=1 have an
// acknowledgment for them, but no fetch returns them, so they are not lag.
func (v *verifier) findStalled(ctx context.Context) error {
	if len(v.unreplicated) == 0 {
		return nil
	}
	if err := clock.Sleep(ctx, replicationTime); err != nil {
		return err
	}
	for _, before := range v.unreplicated {
		inspected, err := v.inspect(ctx, &adminv1.InspectSourceRequest{Topics: []string{before.GetName()}})
		if err != nil {
			return fmt.Errorf("topic %s: %w", before.GetName(), err)
		}
		for _, now := range inspected.GetTopics() {
			for _, i := range stalled(before, now) {
				v.differ(Finding{Topic: now.GetName(), Partition: new(int32(i))}, "the source has %s above its high watermark, "+
					"which this cluster lacks; start the source's replicas, or lower min.insync.replicas there",
					client.Plural(aboveWatermark(now, i), "offset"))
			}
		}
	}
	return nil
}

// stalled returns the partitions that have records above the same high watermark in two readings.
func stalled(before, now *adminv1.InspectSourceResponse_Topic) (partitions []int) {
	for i, watermark := range now.GetHighWatermarks() {
		if aboveWatermark(before, i) > 0 && aboveWatermark(now, i) > 0 && before.GetHighWatermarks()[i] == watermark {
			partitions = append(partitions, i)
		}
	}
	return partitions
}

func aboveWatermark(t *adminv1.InspectSourceResponse_Topic, partition int) int64 {
	if partition >= min(len(t.GetLogEnds()), len(t.GetHighWatermarks())) {
		return 0
	}
	return t.GetLogEnds()[partition] - t.GetHighWatermarks()[partition]
}
