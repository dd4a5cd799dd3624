package translate

import (
	"fmt"
	"strings"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/kafkadata"
	"github.com/chronik-stream/chronik/internal/metadata"
)

// controllerReplicas blocks the import of a dedicated controller that has replicas, because it could not register. Kafka keeps
// assigning replicas to a node that has lost the broker role, until the operator unregisters it.
func (r *report) controllerReplicas(cfg *config.Config, image *metadata.Image) {
	if n := image.BrokerPartitionCount(cfg.NodeID, metadata.RoleReplica); n > 0 && !cfg.HasRole(config.RoleBroker) {
		r.block("process.roles", fmt.Sprintf("this node is only a controller, but Kafka's metadata assigns it replicas of %d partitions", n),
			fmt.Sprintf("reassign them in Kafka, and run kafka-cluster unregister --id %d; or give the node its broker role again", cfg.NodeID))
	}
}

// controllerSettings reports the settings that Kafka reads on the controller, but Chronik on the broker that receives a
// request. A node does not know the configuration of the others, so the operator has to compare them.
func (r *report) controllerSettings(cfg *config.Config) {
	broker, controller := cfg.HasRole(config.RoleBroker), cfg.HasRole(config.RoleController)
	switch {
	case cfg.DeleteTopic:
	case !broker:
		r.add(kafkadata.Kept, "delete.topic.enable", "false: no topic can be deleted while this node is the active controller")
	default:
		r.add(kafkadata.Changed, "delete.topic.enable", "false applies to the clients of this broker, whereas Kafka reads it on the "+
			"active controller; set it on all brokers")
	}
	if broker && controller {
		return
	}
	if rights := cfg.Rights(); rights != nil {
		r.add(kafkadata.Changed, "authorizer.class.name", "brokers authorize all requests, whereas Kafka authorizes most "+
			"admin requests on the controller; all nodes need the same authorizer, super.users (here %q) and "+
			"allow.everyone.if.no.acl.found (here %t)", strings.Join(rights.SuperUsers, ";"), rights.AllowIfNoACL)
	}
	if controller && cfg.NumPartitions > 1 {
		r.add(kafkadata.Changed, "num.partitions", "%d does not apply to automatically created topics, whereas Kafka 4.4 uses it "+
			"for brokers that do not set it; set it on the brokers too", cfg.NumPartitions)
	}
}

// controllerMinISR reports a dedicated controller whose static minimum ISR becomes the cluster-wide default. In Kafka, each leader
// enforces its own value, so a lower one on the controller goes unnoticed.
func (r *report) controllerMinISR(cfg *config.Config, image *metadata.Image) {
	const name = "min.insync.replicas"
	if !cfg.HasRole(config.RoleBroker) && cfg.Given(name) && image.Config(metadata.ResourceBroker, "")[name] == "" {
		r.add(kafkadata.Changed, name, "%d becomes the cluster-wide default and overrides the brokers' value, which Kafka enforces; "+
			"if they differ, set the brokers' value on all controllers", cfg.MinInsyncReplicas)
	}
}

// brokerSettings reports the static settings that Kafka reads only on the brokers, but Chronik also on the controller.
func (r *report) brokerSettings(cfg *config.Config) {
	if cfg.HasRole(config.RoleController) {
		return
	}
	const standardFactor = 3
	for _, s := range []struct {
		name   string
		factor int
	}{
		{"offsets.topic.replication.factor", int(cfg.OffsetsTopicReplicationFactor)},
		{"transaction.state.log.replication.factor", int(cfg.TransactionTopicReplicationFactor)},
		{"share.coordinator.state.topic.replication.factor", int(cfg.ShareTopicReplicationFactor)},
	} {
		if 0 < s.factor && s.factor < standardFactor {
			r.add(kafkadata.Changed, s.name, "a controller without this setting raises the topic to as many as %d replicas; "+
				"to keep %d, set it on the controllers too", standardFactor, s.factor)
		}
	}
	if defaults := cfg.Topic(nil); defaults.Compacted() {
		r.add(kafkadata.Changed, "log.cleanup.policy", "a controller without this setting accepts remote.storage.enable for topics "+
			"that are compacted by default, which stops their compaction; set it on the controllers too")
	}
}
