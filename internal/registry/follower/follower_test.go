package follower

import (
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

func TestAFailureNamesTheMirrorThatReadsTheSchemas(t *testing.T) {
	img, _ := metadata.Empty().Apply(1, []*metadata.Record{
		metadata.FeatureRecord(metadata.MirrorVersion, metadata.LevelStandby),
		metadata.FeatureRecord(metadata.RegistryVersion, metadata.LevelUnparsedSchemas),
		metadata.MirrorRecord(&clusterv1.Mirror{Name: "a", SourceClusterId: "source"}),
		metadata.MirrorRecord(&clusterv1.Mirror{Name: "b", SourceClusterId: "source"}),
	})
	f := New(Options{NodeID: 1, Node: func(*metadata.Image) int32 { return 1 }, Selects: func(*clusterv1.Mirror) bool { return true }})
	f.image.Store(img)
	f.workers["source"] = &worker{mirror: img.Mirror("a")}
	f.workers["source"].progress.Store(&progress{failure: "denied"})
	for name, want := range map[string]bool{"a": false, "b": true} {
		if reason := string(f.Status(name).GetReason()); strings.Contains(reason, "mirror a reads") != want {
			t.Errorf("mirror %s has the reason %q", name, reason)
		}
	}
}
