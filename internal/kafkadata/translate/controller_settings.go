package translate

import (
	"strings"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/kafkadata"
)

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
