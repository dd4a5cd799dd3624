package node

import (
	"cmp"
	"context"
	"net"
	"slices"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/listener"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/security/kerberos"
	"github.com/chronik-stream/chronik/internal/security/oauth"
)

// clientPort is one of the listeners for clients, bound.
type clientPort struct {
	config.Listener
	bound    net.Listener
	early    *listener.Early // holds connections until the node is ready
	endpoint *listener.Endpoint
	tokens   *oauth.Checker     // nil: the listener knows no identity provider
	kerberos *kerberos.Acceptor // nil: the listener has started without GSSAPI

	told   config.Endpoint // the address that its clients are told
	public bool            // they are told one
}

// bindClients binds the listeners for clients.
func (n *Node) bindClients(ctx context.Context) error {
	for _, l := range n.cfg.Listeners() {
		tokens, err := n.newTokens(&l)
		if err != nil {
			return err
		}
		acceptor, err := n.newAcceptor(&l)
		if err != nil {
			return err
		}
		bound, err := n.listen(ctx, "tcp", l.Addr())
		if err != nil {
			host, port := "--bind-addr", "--kafka-port"
			if n.cfg.NamesListeners() {
				host, port = "listeners", "listeners"
			}
			return bindError("Kafka", l.Addr(), host, port, err)
		}
		port := &clientPort{Listener: l, bound: bound, early: listener.NewEarly(bound), endpoint: n.endpoint(&l), tokens: tokens, kerberos: acceptor}
		n.net.ports = append(n.net.ports, port)
	}
	return nil
}

// advertise finds out which address the clients of each listener are told. It may have to wait for name servers.
func (n *Node) advertise(ctx context.Context) {
	machine := *n.env.Machine
	machine.Resolves = once(machine.Resolves)
	own, raft := n.cfg.InterBroker(), n.cfg.RaftHost()
	for _, p := range n.net.ports {
		port := p.Port
		if a, ok := p.bound.Addr().(*net.TCPAddr); ok {
			port = int32(a.Port)
		}
		p.told, p.public = p.Advertised(ctx, machine, port)
		if p.Name == own.Name {
			n.net.advertised = p.told
		}
		if p.Name == raft.Name {
			n.net.raftHost = cmp.Or(n.cfg.RaftAdvertisedHost, p.told.Host)
		}
	}
}

// once returns a function that asks about one host name, and gives the first answer again: a name server that is down would cost the same
// time for each listener.
func once(resolves func(context.Context, string) bool) func(context.Context, string) bool {
	var answer *bool
	return func(ctx context.Context, host string) bool {
		if answer == nil {
			yes := resolves(ctx, host)
			answer = &yes
		}
		return *answer
	}
}

// endpoint describes a listener to those who serve its connections.
func (n *Node) endpoint(l *config.Listener) *listener.Endpoint {
	return &listener.Endpoint{
		Name: l.Name, SASL: l.Protocol.SASL(),
		Setting: func(property string) string { return n.live.Config().ForListener(l.Name, property).Text },
	}
}

// logPorts says for each listener where it listens and which address its clients are told.
func (n *Node) logPorts() {
	for _, p := range n.net.ports {
		about := []any{"listener", p.Name, "protocol", p.Protocol.String(), "listening", p.bound.Addr().String()}
		if !p.public {
			n.log.Warn("listener is missing from advertised.listeners; its clients will find no broker", about...)
			continue
		}
		n.log.Info("advertising listener", append([]any{"kafka", p.told.Addr(), "reason", p.told.Why}, about...)...)
		if p.endpoint.TLS == nil || n.cfg.HasOnlyLocalListener() { // that listener has the certificate of the Raft port
			continue
		}
		if err := wrongHost(p.endpoint.TLS(), p.told.Host); err != nil {
			n.log.Warn("listener certificate does not match the advertised host; clients will reject this node", "listener", p.Name,
				"host", p.told.Host, "error", err, "advice", "issue a certificate for that host, or advertise another host in advertised.listeners")
		}
	}
}

// registeredListeners lists what clients are told. Nodes of earlier versions tell all clients the first, and speak plaintext only.
func (n *Node) registeredListeners() []metadata.Listener {
	if n.roles() == metadata.ControllerOnly {
		return nil // its ports still serve administrators, and direct other clients to the brokers
	}
	var list []metadata.Listener
	for _, p := range n.net.ports {
		if p.public {
			list = append(list, metadata.Listener{Name: p.Name, Host: p.told.Host, Port: p.told.Port, SecurityProtocol: int16(p.Protocol)})
		}
	}
	slices.SortStableFunc(list, func(a, b metadata.Listener) int { return forOld(b) - forOld(a) })
	return list
}

// forOld tells how well a listener suits the clients of nodes of earlier versions.
func forOld(l metadata.Listener) int {
	switch {
	case l.Name == config.Plaintext.String():
		return 2
	case l.SecurityProtocol == int16(config.Plaintext):
		return 1
	}
	return 0
}
