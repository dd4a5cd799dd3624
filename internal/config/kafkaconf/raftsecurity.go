package kafkaconf

import (
	"fmt"
	"strings"

	"github.com/chronik-stream/chronik/internal/config"
)

// secureRaft protects the Raft port at least as well as Kafka protects the two listeners whose traffic it carries: the
// controller listener and the inter-broker listener. If the port must stay closed, it returns the reason.
func (s *Set) secureRaft(controller string) (closed string) {
	mayClose := !s.Has("raft.addr") && s.host.Mode != config.RaftCluster
	if mayClose && s.Text("peers") == "" && s.Text("join") == "" {
		return "A single node needs no Raft port"
	}
	model := controller // the listener whose protection the port needs
	if s.protocol(controller) == config.Plaintext && s.hasRole(config.RoleBroker) {
		model = s.InterBroker()
	}
	protocol, explicit := config.ProtocolOf(s.Text(protocolMap), config.RaftListener)
	if !explicit && s.protocol(model) != config.Plaintext {
		self, others := s.voters()
		alone := mayClose && self.Host != "" && len(others) == 0 && s.Text("join") == "" && s.hasRole(config.RoleBroker)
		obstacle := s.tlsObstacle(model, controller)
		if alone && (obstacle != "" || model != controller) {
			return "The only voter runs as a single node, without a Raft port that would bypass listener " + model
		}
		if obstacle != "" {
			s.Fail(&config.Error{
				Place: s.inputs[protocolMap].Origin.Place, Name: protocolMap,
				Why:  fmt.Sprintf("the Raft port carries the traffic between nodes and cannot match the %s of listener %s: %s", s.protocol(model), model, obstacle),
				Hint: s.raftHint(),
			})
			return ""
		}
		protocol = config.SSL
		s.mapProtocol(config.RaftListener, protocol)
	}
	if protocol.TLS() {
		s.preferOwnStores(config.RaftListener)
		for _, name := range s.copyTLS(model, config.RaftListener) {
			if model == controller {
				s.mark(s.inputs[name].Origin, config.Translated, "")
				delete(s.inputs, name) // the copy reports a missing reference
			}
		}
	}
	return ""
}

// RenameAdvice is the remedy for a listener of Kafka that has the name of the Raft port.
const RenameAdvice = "on all nodes, give Chronik a copy of the configuration, and rename the listener there"

// checkRaftName covers a controller listener that is named like the Raft port. secureRaft takes its protocol for the operator's
// choice. If that is too weak, only an import is blocked, because an existing cluster cannot change its protocol in an upgrade.
func (s *Set) checkRaftName(controller string, origin config.Origin) {
	if controller != config.RaftListener {
		return
	}
	const clash = "the controller listener has the name of the Raft port, "
	var weakens string
	switch protocol := s.protocol(controller); {
	case protocol.SASL():
		s.Fail(&config.Error{Place: origin.Place, Name: controllerListeners, Why: clash + "which does not support SASL", Hint: RenameAdvice})
	case protocol.TLS() && s.tlsObstacle(controller, controller) != "":
		weakens = clash + "which would use its TLS settings, but " + s.tlsObstacle(controller, controller)
	case !protocol.TLS() && s.hasRole(config.RoleBroker) && s.protocol(s.InterBroker()) != config.Plaintext:
		weakens = clash + "which would replicate in plaintext and without authentication, unlike listener " + s.InterBroker()
	}
	if i, ok := s.noteAt[origin]; ok {
		s.notes[i].Weakens = weakens
	}
}

// SecureAdvice is the remedy for a node with Kafka's data whose Raft port lacks suitable certificates.
const SecureAdvice = "on one node, run 'chronik-server kafka secure --dir DIR' with the same configuration, " +
	"which creates certificates for all nodes and prints the settings"

func (s *Set) raftHint() string {
	const plaintext = "RAFT:PLAINTEXT to accept an unprotected port on a private network"
	if s.fromKafka() {
		return SecureAdvice + "; or, on all nodes, extend this map with " + plaintext
	}
	return "on all nodes, add RAFT:SSL to this map for mutual TLS (see docs/operations/security.md), or " + plaintext
}

// checkMapped rejects a controller listener without a protocol in a secured configuration: its entry may be misspelled.
func (s *Set) checkMapped(controller string) {
	mappings := strings.ToUpper(s.Text(protocolMap))
	if _, ok := config.ProtocolOf(mappings, controller); !ok && (strings.Contains(mappings, "SSL") || strings.Contains(mappings, "SASL")) {
		s.Fail(&config.Error{
			Place: s.inputs[protocolMap].Origin.Place, Name: protocolMap, Why: "has no entry for the controller listener",
			Hint: "add " + controller + ":SSL or " + controller + ":PLAINTEXT",
		})
	}
}

// tlsObstacle returns why mutual TLS with the keys of a listener cannot replace that listener's protection, or "".
func (s *Set) tlsObstacle(listener, controller string) string {
	store, _ := s.ForListener(listener, "ssl.truststore.location")
	certificates, _ := s.ForListener(listener, "ssl.truststore.certificates")
	algorithm, hasAlgorithm := s.ForListener(listener, "ssl.endpoint.identification.algorithm")
	switch protocol := s.protocol(listener); {
	case !protocol.TLS():
		return "nodes do not use SASL with each other"
	case listener != controller && !s.hasRole(config.RoleController):
		return "the controllers use plaintext"
	case store.Text == "" && certificates.Text == "":
		return "the listener has no trust store"
	case hasAlgorithm && algorithm.Text == "" && (protocol.SASL() || s.Text("authorizer.class.name") != ""):
		return "without host name verification, a client's certificate could act as a node"
	}
	return ""
}

// inlineStores has the properties that are the alternative to each store file.
var inlineStores = map[string][]string{
	"ssl.keystore.location":   {"ssl.keystore.key", "ssl.keystore.certificate.chain"},
	"ssl.truststore.location": {"ssl.truststore.certificates"},
}

// preferOwnStores keeps a listener that has store files from inheriting inline keys, which would conflict with them.
func (s *Set) preferOwnStores(listener string) {
	for file, alternatives := range inlineStores {
		if s.Text(Scoped(listener, file)) == "" {
			continue
		}
		for _, name := range alternatives {
			s.Default(Scoped(listener, name), "")
		}
	}
}

// copyTLS gives a listener the TLS settings of another, and returns the names of the originals.
func (s *Set) copyTLS(from, to string) (copied []string) {
	for _, name := range s.names() {
		rest, ok := strings.CutPrefix(name, Scoped(from, "ssl."))
		if target := Scoped(to, "ssl."+rest); ok && rest != "client.auth" && config.Lookup(name) != nil && !s.Has(target) {
			s.inputs[target] = s.inputs[name]
			copied = append(copied, name)
		}
	}
	return copied
}
