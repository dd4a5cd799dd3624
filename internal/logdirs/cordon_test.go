package logdirs

import (
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/storage"
)

func TestCordonBeforeTheClusterUpgrade(t *testing.T) {
	const before, after = metadata.LevelDirectories - 1, metadata.LevelDirectories
	for name, tc := range map[string]struct {
		level        int32
		directories  int
		stored, next string
		accepted     bool
	}{
		"the new directory":              {before, 2, "", "/new", false},
		"the new directory, afterward":   {after, 2, "", "/new", true},
		"the directory in use":           {before, 2, "", "/old", true},
		"all":                            {before, 2, "", "*", true},
		"none":                           {before, 2, "/new", "", true},
		"unchanged":                      {before, 2, "/new", "/new", true},
		"any value, with only one there": {before, 1, "", "/new", true},
	} {
		draft := metadata.NewDraft(metadata.Empty())
		draft.Apply([]*metadata.Record{metadata.FeatureRecord(metadata.StorageVersion, tc.level)})
		stored := new(config.Config)
		stored.CordonedLogDirs = config.Items(tc.stored)
		m := &Manager{
			o:       Options{Image: draft.Image, Config: func() *config.Config { return stored }},
			set:     storage.NewDirectories(tc.directories, prometheus.NewRegistry()),
			primary: &disk{path: "/old", logs: new(storage.Directory)},
		}
		if err := m.CheckCordon(config.Items(tc.next)); (err == nil) != tc.accepted {
			t.Errorf("%s: %v", name, err)
		}
	}
}
