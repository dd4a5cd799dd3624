package client

import (
	"context"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

// TierUsage is the size of a tiered partition on its leader. Uploaded segments that are still on disk count twice.
type TierUsage struct {
	LocalBytes  int64 `json:"localBytes"`
	RemoteBytes int64 `json:"remoteBytes"`
	LagBytes    int64 `json:"uploadLagBytes"` // in sealed segments
	LocalStart  int64 `json:"localStart"`
	TieredEnd   int64 `json:"tieredEnd"`
}

// IsTiered reports whether a topic is known to use tiered storage. Unlike DescribeTier, it needs no permission on the cluster.
func IsTiered(ctx context.Context, admin *kadm.Client, topic string) bool {
	described, err := admin.DescribeTopicConfigs(ctx, topic)
	return err == nil && len(described) == 1 && slices.ContainsFunc(described[0].Configs, func(c kadm.Config) bool {
		return c.Key == "remote.storage.enable" && strings.EqualFold(strings.TrimSpace(c.MaybeValue()), "true")
	})
}

// DescribeTier asks the leaders of a topic for the usage of its partitions. A partition is missing if it is not tiered, or
// if its leader has not reported it. After an error, the result has the partitions of the other leaders.
func DescribeTier(ctx context.Context, cl *kgo.Client, topic kadm.TopicDetail) (map[int32]TierUsage, error) {
	req := &adminv1.Request{Operation: &adminv1.Request_DescribeTier{DescribeTier: &adminv1.DescribeTierRequest{Topics: []string{topic.Topic}}}}
	usage, asked := map[int32]TierUsage{}, map[int32]bool{}
	var mu sync.Mutex
	var requests errgroup.Group
	for _, p := range topic.Partitions {
		if p.Leader < 0 || asked[p.Leader] {
			continue
		}
		asked[p.Leader] = true
		requests.Go(func() error {
			resp, err := Call(ctx, cl.Broker(int(p.Leader)), req)
			mu.Lock()
			defer mu.Unlock()
			for _, u := range resp.GetDescribeTier().GetPartitions() {
				usage[u.GetPartition()] = TierUsage{
					LocalBytes: u.GetLocalBytes(), RemoteBytes: u.GetRemoteBytes(), LagBytes: u.GetLagBytes(),
					LocalStart: u.GetLocalStart(), TieredEnd: u.GetTieredEnd(),
				}
			}
			return err
		})
	}
	return usage, requests.Wait()
}
