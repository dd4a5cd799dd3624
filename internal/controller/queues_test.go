package controller

import (
	"testing"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

func TestQueueWaitsNeedTheirFeature(t *testing.T) {
	c := formedBy(t, earlierRelease)
	c.release = metadata.SupportedFeatures()
	c.expect(c.register(1, c.release), "")
	expectAll := func(want string) {
		t.Helper()
		for _, name := range config.ShareWaitSettings() {
			resources := []*clusterv1.AlterConfigs_Resource{{
				Type: int32(config.KindGroup), Name: "workers",
				Changes: []*clusterv1.AlterConfigs_Change{{Name: name, Value: "1000", Op: clusterv1.ConfigOp_CONFIG_OP_SET}},
			}}
			cmd := &clusterv1.Command{Kind: &clusterv1.Command_AlterConfigs{AlterConfigs: &clusterv1.AlterConfigs{Resources: resources}}}
			_, answer := Decide(c.img, cmd, Env{Features: c.release})
			c.expect(answer.GetAlterConfigs().GetResources()[0].GetMessage(), want)
		}
	}
	expectAll("cluster upgrade")
	c.expect(c.upgrade(metadata.Feature{Name: metadata.QueueVersion, Level: 1}), "")
	expectAll("")
}
