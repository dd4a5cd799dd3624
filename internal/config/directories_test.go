package config

import (
	"strings"
	"testing"
)

func TestDataDirAndLogDirs(t *testing.T) {
	for _, c := range []struct{ dataDir, environ, want string }{
		{"/b/", "CHRONIK_LOG_DIRS=/a,/b", ""},
		{"/m", "CHRONIK_LOG_DIRS=/a,/b CHRONIK_METADATA_LOG_DIR=/m", ""},
		{"/c", "CHRONIK_LOG_DIRS=/a,/b", "does not include data.dir"},
		{"/c", "CHRONIK_LOG_DIRS=/a", "does not include data.dir"},
	} {
		cfg, err := Load(Sources{Environ: strings.Fields(c.environ), Flags: []Setting{{Name: "data.dir", Value: c.dataDir, Flag: "--data-dir"}}})
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) || err == nil && cfg.DataDir != "/a" {
			t.Errorf("%s with %s: got %v, want %q", c.dataDir, c.environ, err, c.want)
		}
	}
}
