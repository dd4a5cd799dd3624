package kafkatools

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/sasl"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
)

func TestFormatStoresNoPassword(t *testing.T) {
	var nodes [2]config.Config
	for i := range nodes {
		cfg := &nodes[i]
		cfg.MetadataDir = t.TempDir()
		run(t, t.Output(), "kafka-storage format -t id -c "+writeFile(t, "log.dirs="+filepath.ToSlash(cfg.MetadataDir))+
			` --add-scram SCRAM-SHA-512=[name="a,b",password=secret,iterations=5000]`)
		path := filepath.Join(cfg.MetadataDir, formatFile)
		if content, err := os.ReadFile(path); err != nil || bytes.Contains(content, []byte("secret")) {
			t.Fatalf("the file contains %s, error %v", content, err)
		}
		if info, err := os.Stat(path); err != nil || runtime.GOOS != "windows" && info.Mode() != 0o600 {
			t.Errorf("got %v, error %v; want mode 0600", info, err)
		}
		if _, err := ApplyFormat(vfs.OS{}, cfg, slog.New(slog.DiscardHandler)); err != nil {
			t.Fatal(err)
		}
	}
	users, err := config.ParseInitialUsers(nodes[0].InitialUsers)
	if err != nil || len(users) != 1 || nodes[0].InitialUsers != nodes[1].InitialUsers {
		t.Fatalf("got %s and %s, error %v; want the same user", nodes[0].InitialUsers, nodes[1].InitialUsers, err)
	}
	u := users[0]
	if u.Name != "a,b" || u.Iterations != 5000 || !bytes.Equal(u.SaltedPassword, sasl.Salted(metadata.ScramSHA512, "secret", u.Salt, 5000)) {
		t.Errorf("wrong credential: %+v", u)
	}
}

func TestFormatAppliesToTheFirstStart(t *testing.T) {
	const user = `SCRAM-SHA-256=[name="alice",iterations=4096,salt=c2FsdA==,saltedpassword=a2V5]`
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
		cfg.MetadataDir, cfg.ClusterID = dir, configured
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

func TestFormatSeveralDirectories(t *testing.T) {
	root := filepath.ToSlash(t.TempDir())
	file := writeFile(t, "log.dirs="+root+"/a,"+root+"/b\nmetadata.log.dir="+root+"/b")
	run(t, t.Output(), "kafka-storage format -t first -c "+file)
	if _, err := os.Stat(filepath.Join(root, "b", formatFile)); err != nil {
		t.Errorf("the metadata directory was not formatted: %v", err)
	}
	if code, _ := run(t, t.Output(), "kafka-storage format -t second -c "+writeFile(t, "log.dirs="+root+"/new,"+root+"/b")); code == 0 {
		t.Error("a node that gains a directory was formatted again")
	}
}
