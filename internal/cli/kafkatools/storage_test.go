package kafkatools

import (
	"log/slog"
	"path/filepath"
	"testing"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
)

func TestFormatAppliesToTheFirstStart(t *testing.T) {
	const user = "SCRAM-SHA-256=[name=alice,password=secret]"
	dir := filepath.Join(t.TempDir(), "data")
	file := writeFile(t, "log.dirs="+filepath.ToSlash(dir))
	format := func(options string, succeeds bool) {
		t.Helper()
		if code, _ := run(t, t.Output(), "kafka-storage format -c "+file+" "+options); (code == 0) != succeeds {
			t.Fatalf("%s: exit code %d", options, code)
		}
	}
	start := func(configured, wantID, wantUsers string) (done func()) {
		t.Helper()
		var cfg config.Config
		cfg.DataDir, cfg.ClusterID = dir, configured
		done, err := ApplyFormat(vfs.OS{}, &cfg, slog.New(slog.DiscardHandler))
		if err != nil || cfg.ClusterID != wantID || cfg.InitialUsers != wantUsers {
			t.Fatalf("got %q, %q, error %v; want %q, %q", cfg.ClusterID, cfg.InitialUsers, err, wantID, wantUsers)
		}
		return done
	}

	format("-t $UNEXPANDED", false)
	format("-t first --add-scram alice", false)
	format("-t first --add-scram "+user, true)
	format("-t second", false)
	format("-t second --ignore-formatted", true)
	start("configured", "configured", user) // it exits before it is ready
	done := start("", "first", user)
	if err := datadir.SaveMeta(vfs.OS{}, dir, &datadir.Meta{NodeID: 1, ClusterID: "first", DirectoryID: [16]byte{1}}); err != nil {
		t.Fatal(err)
	}
	done()

	// Start scripts format with a new random ID at every restart.
	format("-t third --ignore-formatted", true)
	start("", "", "")
}
