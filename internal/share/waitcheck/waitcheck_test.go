package waitcheck

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/coordinator/sharestate"
	"github.com/chronik-stream/chronik/internal/metadata"
)

func TestWaitsBeyondTheRetentionAreReported(t *testing.T) {
	cfg, err := config.Load(config.Sources{})
	if err != nil {
		t.Fatal(err)
	}
	type settings = map[string]string
	delayed, short := settings{config.ShareDelay: "60000"}, settings{"retention.ms": "60000"}
	for name, tc := range map[string]struct {
		group, topic settings
		want         string
	}{
		"a delay":             {delayed, short, "during the 1m0s"},
		"a shorter delay":     {settings{config.ShareDelay: "59999"}, short, ""},
		"backoffs and jitter": {settings{config.ShareBackoff: "3800"}, short, "during the 1m2.7s"},
		"no waits":            {settings{"share.delivery.count.limit": "3"}, settings{"retention.ms": "0"}, ""},
		"no retention":        {delayed, settings{"retention.ms": "-1"}, ""},
		"only compaction":     {delayed, settings{"retention.ms": "1", "cleanup.policy": "compact"}, ""},
	} {
		group, topic := metadata.Resource{Configs: tc.group}, metadata.Resource{Configs: tc.topic}
		group.Type, group.Name, topic.Type, topic.Name = metadata.ResourceGroup, "workers", metadata.ResourceTopic, "jobs"
		img, _ := metadata.Empty().Apply(1, []*metadata.Record{
			metadata.TopicRecord(metadata.ID{1}, "jobs"),
			metadata.PartitionRecord(metadata.ID{1}, &metadata.Partition{
				Leader: metadata.NoLeader, Replicas: []int32{1}, ISR: []int32{1}, Directories: make([]metadata.ID, 1),
			}),
			group.Record(), topic.Record(),
		})
		c := New(Options{
			Image: func() *metadata.Image { return img }, Group: cfg.ShareGroup, Topic: cfg.Topic,
			Keys: func(context.Context, map[string]bool) []sharestate.Key {
				return []sharestate.Key{{Group: "workers", Topic: metadata.ID{1}}, {Group: "workers", Topic: metadata.ID{2}}}
			},
		})
		synctest.Test(t, func(t *testing.T) {
			go func() { _ = c.Run(t.Context()) }()
			time.Sleep(interval)
			synctest.Wait()
			got := c.Problems()
			if len(got) != min(len(tc.want), 1) || !strings.Contains(fmt.Sprint(got), tc.want) {
				t.Errorf("%s: got %v, want %q", name, got, tc.want)
			}
		})
	}
}
