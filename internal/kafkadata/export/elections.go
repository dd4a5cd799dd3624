package export

import (
	"maps"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/kafkadata"
	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
)

const uncleanElection = "unclean.leader.election.enable"

// suspendUncleanElections disables the setting wherever it applies to a replicated topic. Kafka starts with the last leader as
// the whole ISR. It would elect any follower that starts earlier, and the last leader would then truncate its log.
func (t *translation) suspendUncleanElections() {
	for _, name := range slices.Sorted(maps.Keys(t.to.TopicIDs)) {
		owner, subject := kraft.Resource{Type: int8(config.KindTopic), Name: name}, "topic "+name
		if t.to.Configs[owner][uncleanElection] == "" {
			owner, subject = kraft.Resource{Type: int8(config.KindBroker)}, "broker defaults"
		}
		enabled := strings.EqualFold(strings.TrimSpace(t.to.Configs[owner][uncleanElection]), "true")
		if !enabled || !replicated(t.to.Topics[t.to.TopicIDs[name]]) {
			continue
		}
		t.apply(kraft.Config{ResourceType: owner.Type, ResourceName: owner.Name, Name: uncleanElection, Value: new("false")})
		t.add(kafkadata.Changed, subject, uncleanElection+" becomes false, because Kafka would elect a stale follower that starts first",
			"when all replicas are in sync, enable it again for "+subject)
	}
}

// staticUncleanElections blocks the export if Kafka would get the setting from a node's configuration. Chronik reads it there
// only when it bootstraps a cluster.
func (r *report) staticUncleanElections(c *config.Config, image *kraft.Image) {
	if !c.UncleanLeaderElection || image.Configs[kraft.Resource{Type: int8(config.KindBroker)}][uncleanElection] != "" {
		return
	}
	for _, topic := range image.Topics {
		if replicated(topic) && image.Configs[kraft.Resource{Type: int8(config.KindTopic), Name: topic.Name}][uncleanElection] == "" {
			r.block("static settings", uncleanElection+"=true has no effect in this cluster, but Kafka would elect a stale follower that starts first",
				"remove it from the configuration of all nodes")
			return
		}
	}
}

func replicated(topic kraft.TopicImage) bool {
	for _, p := range topic.Partitions {
		if len(p.Replicas) > 1 {
			return true
		}
	}
	return false
}
