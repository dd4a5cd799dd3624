package kafkaconf

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/chronik-stream/chronik/internal/config"
)

const (
	controllerListeners = "controller.listener.names"
	quorumVoters        = "controller.quorum.voters"
	quorumServers       = "controller.quorum.bootstrap.servers"
	advertisedRaftPort  = "raft.advertised.port"

	// raftOffset is the distance from the inter-broker port to the Raft port of a node without a controller listener.
	// Unlike a fixed port, it lets several brokers share a machine.
	raftOffset = 1000
)

// translateQuorum turns the controller quorum into peers or join, and the controller listener into the Raft port.
func (s *Set) translateQuorum() {
	names := s.controllerNames()
	from, _ := s.take(controllerListeners)
	origin := cmp.Or(from.Origin, s.inputs[quorumVoters].Origin, s.inputs[quorumServers].Origin, s.inputs[zooKeeper].Origin)
	if origin.Kind == config.FromDefault {
		return
	}
	if len(names) == 0 {
		names = []string{"CONTROLLER"}
	} else {
		s.checkMapped(names[0])
	}
	controller := names[0]
	s.translateVoters(controller)
	s.checkRaftName(controller, from.Origin)
	if closed := s.secureRaft(controller); closed != "" {
		s.Ignore("peers", closed)
		s.mark(from.Origin, config.Translated, closed)
	} else {
		s.placeRaft(controller, origin)
	}
	bound, isBound := s.listener(listeners, controller)
	isController := func(name string) bool { return slices.Contains(names, name) }
	s.removeItems(listeners, isController)
	s.removeItems(advertisedListeners, isController)
	if isBound && !s.Has(listeners) {
		s.addLocalListener(bound)
	}
}

func (s *Set) translateVoters(controller string) {
	if s.Text(quorumVoters) == "" {
		s.Ignore(quorumVoters, "It is empty")
		s.translateServers(controller)
		return
	}
	s.Ignore(quorumServers, quorumVoters+" takes precedence")
	// Java connects to the local machine if the host is empty or a wildcard.
	s.replace(quorumVoters, strings.NewReplacer("@:", "@localhost:", "@0.0.0.0:", "@localhost:").Replace(s.Text(quorumVoters)))
	s.rename(quorumVoters, "peers")
	self, _ := s.voters()
	s.advertiseMappedPort(controller, []string{self.Addr()}, s.inputs["peers"].Origin)
}

// advertiseMappedPort adopts the advertised port of the controller listener if it is among the addresses that the other nodes
// call. Without that evidence, or with an explicit Raft address, the cluster may depend on the bound port.
func (s *Set) advertiseMappedPort(controller string, called []string, origin config.Origin) {
	bound, isBound := s.listener(listeners, controller)
	advertised, _ := s.listener(advertisedListeners, controller)
	isCalled := slices.ContainsFunc(called, func(addr string) bool { return strings.EqualFold(addr, advertised.Addr()) })
	explicit := s.Has("raft.addr") || s.Has("raft.advertised.host")
	if isBound && isCalled && !explicit && advertised.Port != 0 && advertised.Port != bound.Port {
		s.Fill(advertisedRaftPort, strconv.Itoa(int(advertised.Port)), origin)
	}
}

// translateServers handles a dynamic quorum, whose initial voters are arguments of kafka-storage and thus unknown. The
// controller with the lowest address bootstraps the cluster, and all other nodes join it.
func (s *Set) translateServers(controller string) {
	in, _ := s.take(quorumServers)
	servers := config.Items(in.Text)
	if len(servers) == 0 {
		return
	}
	for i, server := range servers {
		if _, addr, ok := strings.Cut(server, "://"); ok {
			servers[i] = addr
		}
	}
	slices.Sort(servers)
	s.advertiseMappedPort(controller, servers, in.Origin)
	servers = s.mergeOwnServers(controller, servers)
	isSelf := func(addr string) bool { return s.isControllerAddr(controller, addr) }
	if i := slices.IndexFunc(servers, isSelf); i == 0 && !s.Has("peers") {
		s.Fill("peers", cmp.Or(s.Text("node.id"), "1")+"@"+servers[0], in.Origin)
		if len(servers) > 1 { // with a lost disk, it must not bootstrap again while the others are down
			s.Fill("join.await.all", "true", in.Origin)
		}
	} else if i > 0 {
		host, _, _ := net.SplitHostPort(servers[i])
		s.Fill("raft.advertised.host", host, in.Origin)
	}
	if others := slices.DeleteFunc(servers, isSelf); len(others) > 0 {
		s.Fill("join", strings.Join(others, ","), in.Origin)
	}
}

// mergeOwnServers returns only the outer address of a controller with a mapped port, if all servers lead to that controller.
// It would otherwise wait for itself at the bound port. Any other list must stay, because all controllers sort it alike.
func (s *Set) mergeOwnServers(controller string, servers []string) []string {
	bound, isBound := s.listener(listeners, controller)
	advertised, _ := s.listener(advertisedListeners, controller)
	mapped := strings.TrimSpace(s.Text(advertisedRaftPort))
	if !isBound || mapped == "" || advertised.Port != 0 && mapped != strconv.Itoa(int(advertised.Port)) {
		return servers
	}
	outerHost := advertised.Host
	for _, addr := range servers {
		host, port, err := net.SplitHostPort(addr)
		isInner := err == nil && port == strconv.Itoa(int(bound.Port)) && reachesBoundHost(host, bound)
		if !isInner && !s.isControllerAddr(controller, addr) {
			return servers
		}
		outerHost = cmp.Or(outerHost, host)
	}
	return []string{net.JoinHostPort(outerHost, mapped)}
}

// reachesBoundHost reports whether a connection from this node to host arrives at the interface of one of its listeners.
func reachesBoundHost(host string, bound config.Listener) bool {
	return strings.EqualFold(bound.Host, host) ||
		config.IsLoopback(host) && (config.IsWildcard(bound.Host) || host == "localhost" || bound.Host == "localhost")
}

// isControllerAddr reports whether an address is that of this node's controller listener.
func (s *Set) isControllerAddr(controller, addr string) bool {
	host, port, _ := net.SplitHostPort(addr)
	bound, ok := s.listener(listeners, controller)
	if !ok || port != cmp.Or(strings.TrimSpace(s.Text(advertisedRaftPort)), strconv.Itoa(int(bound.Port))) {
		return false
	}
	same := func(own string) bool { return strings.EqualFold(own, host) }
	if reachesBoundHost(host, bound) {
		return true
	}
	if advertised, _ := s.listener(advertisedListeners, controller); advertised.Host != "" {
		return same(advertised.Host)
	}
	interBroker, _ := s.listener(advertisedListeners, s.InterBroker())
	label, _, _ := strings.Cut(host, ".")
	return same(interBroker.Host) || same(s.host.Name) || strings.EqualFold(label, s.host.Name)
}

// voters returns this node's entry in peers, if any, and the other entries.
func (s *Set) voters() (self config.Peer, others []config.Peer) {
	peers, _ := config.ParsePeers(config.Items(s.Text("peers"))) // package config reports the error
	for _, p := range peers {
		if strconv.Itoa(int(p.ID)) == s.Text("node.id") {
			self = p
		} else {
			others = append(others, p)
		}
	}
	return self, others
}

// placeRaft sets the address that the Raft port binds to, and the host at which the other nodes reach it.
func (s *Set) placeRaft(controller string, origin config.Origin) {
	self, others := s.voters()
	bound, ok := s.listener(listeners, controller)
	if !ok && self.Host == "" && (s.isOwn(s.inputs["peers"]) || s.isOwn(s.inputs["join"])) {
		return // these addresses were chosen for Chronik's default port
	}
	if !ok {
		bound, _ = s.listener(listeners, s.InterBroker())
		bound.Port = cmp.Or(self.Port, nearbyPort(cmp.Or(bound.Port, 9092), raftOffset))
		if self.Host != "" && !config.IsLoopback(self.Host) {
			bound.Host = ""
		}
	}
	s.Fill("raft.addr", bound.Addr(), origin)

	remote := slices.ContainsFunc(others, func(p config.Peer) bool { return !config.IsLoopback(p.Host) })
	advertised, _ := s.listener(advertisedListeners, controller)
	hosts := []string{self.Host, advertised.Host}
	if ok {
		hosts = append(hosts, bound.Host)
	}
	if !s.hasRole(config.RoleBroker) {
		hosts = append(hosts, s.host.Name)
	}
	for _, host := range hosts {
		if !config.IsWildcard(host) && (!remote || !config.IsLoopback(host)) {
			s.Fill("raft.advertised.host", host, origin)
		}
	}
}

func nearbyPort(port, offset int32) int32 {
	if port+offset > 65535 {
		return port - offset
	}
	return port + offset
}

// addLocalListener gives a dedicated controller a client listener on loopback, protected like its Raft port.
func (s *Set) addLocalListener(controller config.Listener) {
	if s.hasRole(config.RoleBroker) {
		s.Reject(listeners, "has only controller listeners, but this node is a broker", "add a client listener, or set process.roles=controller")
		return
	}
	for _, name := range []string{advertisedListeners, "inter.broker.listener.name", "security.inter.broker.protocol"} {
		s.Ignore(name, "A dedicated controller is not advertised to clients")
	}
	s.Default(listeners, config.LocalListener+"://127.0.0.1:0")
	s.Default("admin.addr", fmt.Sprintf("127.0.0.1:%d", nearbyPort(controller.Port, config.AdminOffset)))
	protocol := s.protocol(config.RaftListener)
	s.mapProtocol(config.LocalListener, protocol)
	if protocol.TLS() {
		s.copyTLS(config.RaftListener, config.LocalListener)
		s.Default(Scoped(config.LocalListener, "ssl.client.auth"), "required")
		if controller.Protocol.SASL() { // in Kafka, no certificate replaces a password or a ticket
			s.Default("local.listener.only.own.certificate", "true")
		}
	}
}
