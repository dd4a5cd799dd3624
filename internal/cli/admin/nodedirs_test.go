package admin

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/metadata"
)

func TestADirectoryIsCordonedOnlyAfterTheClusterUpgrade(t *testing.T) {
	for level := range metadata.LevelDirectories + 2 {
		err := checkDirectoriesEnabled(&kmsg.ApiVersionsResponse{FinalizedFeatures: []kmsg.ApiVersionsResponseFinalizedFeature{
			{Name: metadata.MetadataVersion, MaxVersionLevel: 30}, {Name: metadata.StorageVersion, MaxVersionLevel: int16(level)},
		}})
		if (err == nil) != (level >= metadata.LevelDirectories) {
			t.Errorf("at level %d: %v", level, err)
		}
	}
}
