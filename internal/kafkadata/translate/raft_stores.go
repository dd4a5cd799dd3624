package translate

import (
	"fmt"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/config/kafkaconf"
	"github.com/chronik-stream/chronik/internal/kafkadata"
	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
)

// RaftStores blocks the import of a node whose Raft port would use a store that kafka-configs has replaced. The port inherits only
// the static settings of Kafka's listeners, so it would trust a retired CA, or serve a retired certificate.
func RaftStores(cfg *config.Config, log *kraft.Log) kafkadata.Findings {
	if cfg.RaftListenAddr() == "" || !cfg.PortProtocol(config.RaftListener).TLS() {
		return nil
	}
	var r report
	of := kraft.Resource{Type: int8(config.KindBroker), Name: fmt.Sprint(cfg.NodeID)}
	dynamic := log.Image.Configs[of]
	for _, store := range []string{"ssl.keystore.location", "ssl.truststore.location"} {
		own := kafkaconf.Scoped(config.RaftListener, store)
		for _, name := range sortedKeys(dynamic) {
			listener := strings.TrimSuffix(strings.TrimPrefix(name, "listener.name."), "."+store)
			isReplaced := name == kafkaconf.Scoped(listener, store) && dynamic[name] != cfg.ForListener(config.RaftListener, store).Text
			if isReplaced && dynamic[own] == "" && raftInherits(cfg, listener, store) {
				r.block("broker "+of.Name, fmt.Sprintf("%s is set dynamically, but the Raft port would use the static store that it replaces", name),
					fmt.Sprintf("add %s=%s to this node's configuration, and give the other nodes' Raft ports matching stores; or, %s",
						own, dynamic[name], kafkaconf.SecureAdvice))
			}
		}
	}
	return r.findings
}

// raftInherits reports whether the Raft port carries the traffic of one of Kafka's listeners, and has its static value of a property.
func raftInherits(cfg *config.Config, listener, property string) bool {
	value := cfg.ForListener(config.RaftListener, property)
	if value.Property.Name != property {
		name := kafkaconf.Scoped(listener, property)
		return slices.ContainsFunc(cfg.Notes(), func(n config.Note) bool { return n.Origin == value.Origin && strings.EqualFold(n.Name, name) })
	}
	isNamed := func(l config.Listener) bool { return strings.EqualFold(l.Name, listener) }
	if !slices.ContainsFunc(cfg.Listeners(), isNamed) { // the translation has removed the controller listener
		return true
	}
	return isNamed(cfg.InterBroker()) && cfg.ForListener(listener, property).Text == value.Text
}
