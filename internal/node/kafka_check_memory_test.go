package node

import (
	"fmt"
	"testing"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/metadata"
)

func TestImportedStateAboveItsMemoryLimitIsReported(t *testing.T) {
	for _, c := range []struct {
		topic        string
		limit, bytes int64
		want         int
	}{
		{metadata.TransactionStateTopic, 1 << 30, 48 << 20, 0},
		{metadata.TransactionStateTopic, 1 << 30, 49 << 20, 1},
		{metadata.ShareGroupStateTopic, 1 << 30, 64 << 20, 0},
		{metadata.ShareGroupStateTopic, 1 << 30, 65 << 20, 1},
		{metadata.ShareGroupStateTopic, -1, 1 << 30, 0},
	} {
		var cfg config.Config
		cfg.MemoryLimit, cfg.QueuedMaxRequestBytes = c.limit, 16<<20
		findings := stateAboveLimit(&cfg, map[string]int64{c.topic: c.bytes})
		if len(findings) != c.want {
			t.Errorf("%+v: findings %v", c, findings)
		}
	}
}

func TestMetadataAboveTheMemoryLimitIsReported(t *testing.T) {
	var records []*metadata.Record
	for i := range 1000 {
		records = append(records, metadata.TopicRecord(metadata.ID{1, byte(i >> 8), byte(i)}, fmt.Sprint("t", i)))
	}
	img, _ := metadata.Empty().Apply(1, records)
	for limit, want := range map[int64]int{0: 0, 1 << 20: 1, 4 << 20: 0} {
		var cfg config.Config
		cfg.MemoryLimit = limit
		if findings := metadataAboveLimit(&cfg, img); len(findings) != want {
			t.Errorf("limit %d: findings %v", limit, findings)
		}
	}
}

func TestProducersAboveTheMemoryLimitAreReported(t *testing.T) {
	for limit, want := range map[int64]int{0: 0, 256 << 20: 1, 2 << 30: 0} {
		var cfg config.Config
		cfg.MemoryLimit = limit
		if findings := producersAboveLimit(&cfg, 2_000_000); len(findings) != want || findings.Err() != nil {
			t.Errorf("limit %d: findings %v", limit, findings)
		}
	}
}
