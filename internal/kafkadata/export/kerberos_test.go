package export

import (
	"fmt"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
)

func TestDynamicKerberosRulesAreReported(t *testing.T) {
	cfg, err := config.Load(config.Sources{Flags: []config.Setting{{Name: "node.id", Value: "2", Flag: "-o"}}})
	if err != nil {
		t.Fatal(err)
	}
	image := &kraft.Image{Configs: map[kraft.Resource]map[string]string{
		{Type: int8(config.KindBroker), Name: "1"}: {config.KerberosRules: "RULE:[1:other]"},
		{Type: int8(config.KindBroker), Name: "2"}: {config.KerberosRules: `RULE:[1:$1](a\.b)`},
	}}
	got := fmt.Sprint(StaticSettings(cfg, &Snapshot{Image: image}))
	if !strings.Contains(got, config.KerberosRules+`=RULE:[1:$1](a\\.b) to server.properties`) || strings.Contains(got, "1:other") {
		t.Errorf("the findings are %s", got)
	}
}
