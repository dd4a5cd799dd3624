package cluster

import (
	"bytes"
	"io"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/chronik-stream/chronik/internal/metadata"
)

func TestANodeExitsAtAFeatureLevelOfALaterRelease(t *testing.T) {
	records := []*metadata.Record{
		metadata.FeatureRecord(metadata.MetadataVersion, metadata.LevelFeatures), metadata.FeatureRecord("chronik.later.version", 1),
	}
	img, _ := metadata.Empty().Apply(5, records)
	var snapshot bytes.Buffer
	if err := metadata.WriteSnapshot(&snapshot, img); err != nil {
		t.Fatal(err)
	}
	for source, load := range map[string]func(f *fsm){
		"entry":    func(f *fsm) { f.Apply(entry(t, 5, 3, 3, records...)) },
		"snapshot": func(f *fsm) { _ = f.Restore(io.NopCloser(&snapshot)) },
	} {
		var fatal error
		f := newFSM(newImages(), newMetrics(prometheus.NewRegistry()), func(err error) { fatal = err }, nil)
		load(f)
		if fatal == nil || !strings.Contains(fatal.Error(), "chronik.later.version=1") || f.image.Load().Index() != 0 {
			t.Errorf("%s: the image is at index %d; fatal error: %v", source, f.image.Load().Index(), fatal)
		}
	}
}
