package controller

import (
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

func TestValidationNeedsARegistry(t *testing.T) {
	c := formedBy(t, earlierRelease)
	c.release = metadata.SupportedFeatures()
	c.expect(c.register(1, c.release), "")
	c.expect(c.create("old"), "")
	serve := func(on bool) {
		b := *c.img.Broker(1)
		b.Registry = on
		c.apply(metadata.BrokerRecord(&b))
	}
	create := func(name, value string) string {
		topics := []*clusterv1.CreateTopics_Topic{{
			Name: "new", NumPartitions: 1, ReplicationFactor: 1, Configs: []*clusterv1.ConfigEntry{{Name: name, Value: value}},
		}}
		return c.do(&clusterv1.Command{Kind: &clusterv1.Command_CreateTopics{CreateTopics: &clusterv1.CreateTopics{Topics: topics, ValidateOnly: true}}})
	}
	alter := func(name, value string) string {
		resources := []*clusterv1.AlterConfigs_Resource{{
			Type: int32(config.KindTopic), Name: "old",
			Changes: []*clusterv1.AlterConfigs_Change{{Name: name, Value: value, Op: clusterv1.ConfigOp_CONFIG_OP_SET}},
		}}
		cmd := &clusterv1.Command{Kind: &clusterv1.Command_AlterConfigs{AlterConfigs: &clusterv1.AlterConfigs{Resources: resources}}}
		records, answer := Decide(c.img, cmd, Env{Features: c.release})
		c.apply(records...)
		return answer.GetAlterConfigs().GetResources()[0].GetMessage()
	}
	// expectAll sets each setting to its default or to another value.
	expectAll := func(defaults bool, want string) {
		t.Helper()
		for _, name := range validationSettings {
			value := "TRUE"
			if defaults {
				value = config.TopicProperty(name).Default
			} else if strings.HasSuffix(name, "strategy") {
				value = "RecordNameStrategy"
			}
			c.expect(create(name, value), want)
			c.expect(alter(name, value), want)
		}
	}

	expectAll(true, "cluster upgrade") // an earlier release does not know the names
	expectAll(false, "cluster upgrade")
	c.expect(c.upgrade(metadata.Feature{Name: metadata.RegistryVersion, Level: 1}), "")
	expectAll(true, "")
	expectAll(false, "set registry.listeners")
	serve(true)
	expectAll(false, "")
	serve(false)
	c.expect(alter("retention.ms", "1000"), "")
	expectAll(true, "")
}
