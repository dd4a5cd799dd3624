package loop

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/clock"
)

const (
	// leaderlessCheck is the interval between checks for leaderless partitions. A partition is reported if two
	// consecutive checks find it in the same leader epoch.
	leaderlessCheck = 10 * time.Second
	// leaderlessEvery is the minimum interval between two warnings.
	leaderlessEvery = 5 * time.Minute
)

// watchLeaderless logs which nodes the leaderless partitions are waiting for, until ctx ends. The warning may be
// the only explanation of why their clients stall.
func (l *Loop) watchLeaderless(ctx context.Context) {
	before := map[partitionKey]int32{} // leader epochs of the leaderless partitions at the previous check
	var lastWarning time.Time
	for clock.Sleep(ctx, leaderlessCheck) == nil {
		now, waiting, nodes, example := map[partitionKey]int32{}, 0, []int32{}, ""
		img := l.Image()
		if img == nil {
			continue
		}
		for t := range img.Topics() {
			for _, p := range t.Partitions {
				if p.Leader != metadata.NoLeader {
					continue
				}
				key := partitionKey{t.ID, p.Index}
				now[key] = p.LeaderEpoch
				if epoch, ok := before[key]; !ok || epoch != p.LeaderEpoch {
					continue
				}
				waiting++
				if example == "" {
					example = fmt.Sprintf("%s-%d", t.Name, p.Index)
				}
				nodes = append(nodes, awaited(img, p)...)
			}
		}
		before = now
		nodes = slices.Compact(slices.Sorted(slices.Values(nodes)))
		if waiting == 0 || len(nodes) == 0 || time.Since(lastWarning) < leaderlessEvery {
			continue
		}
		lastWarning = time.Now()
		l.log.Warn("partitions have no leader; waiting for nodes that may have the only copy of some records",
			"partitions", waiting, "example", example, "waiting_for", strings.ReplaceAll(strings.Trim(fmt.Sprint(nodes), "[]"), " ", ", "),
			"advice", "run 'chronik-server cluster status' to see the options")
	}
}

// awaited returns the nodes that are down or whose directories are offline, one of which must return for p to get a leader.
func awaited(img *metadata.Image, p *metadata.Partition) []int32 {
	complete := slices.Concat(p.ISR, p.ELR)
	if len(complete) == 0 {
		complete = p.LastKnownELR
	}
	return slices.DeleteFunc(slices.Clone(complete), func(id int32) bool {
		dir, _ := p.Directory(id)
		return img.Live(id, dir) && img.Broker(id).Active()
	})
}
