package export_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/config/kafkaconf"
	"github.com/chronik-stream/chronik/internal/kafkadata/export"
	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
)

func TestADynamicQuorumNeedsVotersInTheSnapshot(t *testing.T) {
	const properties = "node.id=1\nprocess.roles=broker,controller\nlog.dirs=/d\nlisteners=PLAINTEXT://a:9092,CONTROLLER://a:9093\n" +
		"controller.listener.names=CONTROLLER\ncontroller.quorum.bootstrap.servers=a:9093\n"
	file := filepath.Join(t.TempDir(), "server.properties")
	check(t, os.WriteFile(file, []byte(properties), 0o600))
	cfg, err := config.Load(config.Sources{Mode: config.ByPeers, File: file, Translator: kafkaconf.Translator(kafkaconf.Host{FS: vfstest.NewMem()})})
	check(t, err)
	s := translate(t)
	for _, s.Image.Voters = range [][]kraft.Voter{nil, {{Endpoints: []kraft.VoterEndpoint{{Name: "CONTROLLER"}}}}} {
		findings := fmt.Sprint(export.StaticSettings(cfg, s))
		if strings.Contains(findings, "has no voters") != (s.Image.Voters == nil) {
			t.Errorf("voters %v: findings %s", s.Image.Voters, findings)
		}
	}
}
