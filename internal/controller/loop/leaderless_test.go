package loop

import (
	"slices"
	"testing"

	"github.com/chronik-stream/chronik/internal/metadata"
)

func TestAPartitionAwaitsAnOfflineDirectory(t *testing.T) {
	online, offline := metadata.ID{1}, metadata.ID{2}
	img, _ := metadata.Empty().Apply(1, []*metadata.Record{metadata.BrokerRecord(&metadata.Broker{
		ID: 1, Epoch: 1, Incarnation: metadata.ID{3}, Directories: []metadata.ID{online}, MetadataDirectory: online,
		Listeners: []metadata.Listener{{Host: "h", Port: 1}},
	})})
	for dir, want := range map[metadata.ID][]int32{online: {2}, offline: {1, 2}} {
		p := &metadata.Partition{Replicas: []int32{1, 2}, Directories: []metadata.ID{dir, {}}, ELR: []int32{1, 2}}
		if got := awaited(img, p); !slices.Equal(got, want) {
			t.Errorf("in directory %v, the partition waits for %v, want %v", dir, got, want)
		}
	}
}
