package node

import (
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
