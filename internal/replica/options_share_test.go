package replica

import (
	"testing"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/storage/compaction"
)

func TestOnlyTheShareStateHasDeltas(t *testing.T) {
	m := &Manager{}
	m.img.Store(metadata.Empty())
	for topic, deltas := range map[string]compaction.Deltas{metadata.ShareGroupStateTopic: compaction.ShareUpdates, metadata.OffsetsTopic: {}} {
		if got := m.logOptions(topic, &want{topic: &config.Topic{}, state: &metadata.Partition{}}).Deltas; got != deltas {
			t.Errorf("%s has deltas %q, want %q", topic, got, deltas)
		}
	}
}
