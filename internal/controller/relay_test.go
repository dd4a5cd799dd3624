package controller

import (
	"testing"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

func TestTheZoneRelayNeedsItsFeatureAndAWritableTopic(t *testing.T) {
	c := formedBy(t, earlierRelease)
	c.release = metadata.SupportedFeatures()
	c.expect(c.register(1, c.release), "")
	c.expect(c.create("orders"), "")
	enable := func() string {
		resources := []*clusterv1.AlterConfigs_Resource{{
			Type: int32(config.KindTopic), Name: "orders",
			Changes: []*clusterv1.AlterConfigs_Change{{Name: metadata.RelaySetting, Value: "true", Op: clusterv1.ConfigOp_CONFIG_OP_SET}},
		}}
		cmd := &clusterv1.Command{Kind: &clusterv1.Command_AlterConfigs{AlterConfigs: &clusterv1.AlterConfigs{Resources: resources}}}
		_, answer := Decide(c.img, cmd, Env{Features: c.release})
		return answer.GetAlterConfigs().GetResources()[0].GetMessage()
	}
	c.expect(enable(), "cluster upgrade")
	c.expect(c.upgrade(metadata.Feature{Name: metadata.RelayVersion, Level: 1}), "")
	c.expect(enable(), "")
	id := c.img.TopicByName("orders").ID
	c.apply(metadata.MirrorTopicRecord(id, &clusterv1.MirrorTopic{Mirror: "dr", State: mirroring}),
		metadata.MirrorPartitionRecord(id, 0, &clusterv1.MirrorPartition{Phase: clusterv1.MirrorPhase_MIRROR_PHASE_COPYING}))
	c.expect(enable(), "after the cutover")
}
