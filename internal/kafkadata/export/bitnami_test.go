package export_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/config/kafkaconf"
	"github.com/chronik-stream/chronik/internal/config/kafkaenv"
	"github.com/chronik-stream/chronik/internal/kafkadata/export"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
)

func TestInitialControllersMeanADynamicQuorum(t *testing.T) {
	const (
		base   = "node.id=1\nlog.dirs=/d\nlisteners=PLAINTEXT://:9092,CONTROLLER://:9093\ncontroller.listener.names=CONTROLLER\n"
		voters = "1@a:9093:1aqTIGD6FTwCBreOEJRHvA,2@b:9093:1aqTIGD6FTwCBreOEJRHvQ"
	)
	fsys := vfstest.NewMem()
	check(t, vfs.ReplaceFile(fsys, "/voters", []byte(voters)))
	for _, variable := range []string{"KAFKA_INITIAL_CONTROLLERS=" + voters, "KAFKA_INITIAL_CONTROLLERS_FILE=/voters"} {
		for setting, want := range map[string]bool{
			"controller.quorum.bootstrap.servers=a:9093,b:9093": true,
			"controller.quorum.voters=1@a:9093,2@b:9093":        false,
		} {
			host := kafkaconf.Host{FS: fsys, File: filepath.Join(t.TempDir(), "server.properties"), Environ: []string{variable}}
			check(t, os.WriteFile(host.File, []byte(base+setting), 0o600))
			cfg, err := config.Load(config.Sources{Mode: config.ByPeers, File: host.File, Translator: kafkaenv.Translator(host)})
			check(t, err)
			if export.HasDynamicQuorum(cfg) != want {
				t.Errorf("%s with %s: want %v", variable, setting, want)
			}
		}
	}
}
