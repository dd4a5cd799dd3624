package speed

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/chronik-stream/chronik/test/bench/rig"
)

// minimums reads a backlog with different minimums of a fetch, all larger ones beyond what a partition may return. There are more records than are read: the
// last fetch of a log rightly waits for its minimum.
func minimums(ctx context.Context, r *rig.Rig, rounds int, report *rig.Report) error {
	sizes := []int{1, 1 << 20, 8 << 20}
	for _, segment := range []struct {
		name  string
		bytes int
	}{{"1 segment", 1 << 30}, {"30 segments", 4 << 20}} {
		b, err := r.Chronik(ctx, append(slices.Clone(caching), fmt.Sprintf("log.segment.bytes=%d", segment.bytes))...)
		if err != nil {
			return err
		}
		defer b.Stop()
		if _, err := r.Load(ctx, b, args("-engine raw -topic m -acks 1 -size 1024 -batch-bytes 16384 -count 120000")...); err != nil {
			return err
		}
		took := make([][]float64, len(sizes))
		for range rounds {
			for _, i := range rand.Perm(len(sizes)) {
				res, err := r.Load(ctx, b, args(fmt.Sprintf("-engine raw -topic m -no-create -mode consume -count 100000 -fetch-bytes 1048576 -fetch-min-bytes %d", sizes[i]))...)
				if err != nil {
					return err
				}
				took[i] = append(took[i], 1000*res.Consume.Seconds)
			}
		}
		slices.SortFunc(took, func(a, b []float64) int { return cmp.Compare(rig.Median(a), rig.Median(b)) })
		report.Ratio("Read time with `fetch.min.bytes` from 1 B to 8 MiB, slowest relative to fastest, "+segment.name,
			rig.Ratio{Of: took[len(took)-1], To: took[0], Unit: "ms"})
	}
	return nil
}
