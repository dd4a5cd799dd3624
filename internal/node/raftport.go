package node

import (
	"crypto/tls"
	"fmt"
	"net"
	"slices"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/platform/problem"
	"github.com/chronik-stream/chronik/internal/rpc"
	"github.com/chronik-stream/chronik/internal/security/certs"
	"github.com/chronik-stream/chronik/internal/security/certs/authority"
)

// secureRaft gives the Raft port TLS if its protocol is SSL.
func (n *Node) secureRaft() error {
	protocol := n.cfg.PortProtocol(config.RaftListener)
	if !protocol.TLS() || n.cfg.RaftListenAddr() == "" {
		return nil
	}
	port := config.Listener{Name: config.RaftListener, Protocol: protocol}
	keeper, err := n.secure(port)
	if err != nil {
		return err
	}
	if err := n.checkCertificateOwner(keeper); err != nil {
		return blamed(n.cfg, &port, err)
	}
	n.net.raft = &rpc.Security{TLS: keeper.Server, Optional: n.cfg.RaftTLSOptional, ChecksHost: keeper.ChecksHost}
	n.net.raftAtStart = keeper.Server()
	return nil
}

// checkCertificateOwner rejects a certificate that names another node.
func (n *Node) checkCertificateOwner(keeper *certs.Keeper) error {
	for _, pair := range keeper.Server().Certificates {
		if id, named := authority.NodeID(pair.Leaf); named && id != n.cfg.NodeID {
			return &certs.Error{
				Property: "ssl.keystore.location", Why: fmt.Sprintf("the certificate is for node %d, but this is node %d, so the other nodes would reject it", id, n.cfg.NodeID),
				Hint: fmt.Sprintf("use the file that 'chronik-server cert node --id %d' creates", n.cfg.NodeID),
			}
		}
	}
	return nil
}

// checkNamesKept rejects a certificate that drops a name by which other nodes authenticate this one.
func (n *Node) checkNamesKept(before, after *tls.Config) error {
	_, wasNamed := authority.NodeID(before.Certificates[0].Leaf)
	if _, named := authority.NodeID(after.Certificates[0].Leaf); wasNamed && !named {
		return fmt.Errorf("the new certificate lacks the URI %s, which the other nodes require", authority.NodeURI(n.cfg.NodeID))
	}
	if n.net.raft.ChecksHost() && wrongHost(before, n.net.raftHost) == nil {
		return wrongHost(after, n.net.raftHost)
	}
	return nil
}

// raftPortProblems reports a certificate with which this node can open no more connections to other nodes.
func (n *Node) raftPortProblems() []problem.Problem {
	at := slices.IndexFunc(n.net.secured, func(p securedPort) bool { return p.Name == config.RaftListener })
	if at < 0 || n.cfg.RaftTLSOptional {
		return nil
	}
	err := n.net.secured[at].Rejected()
	if err == nil {
		return n.untrustedPeerProblems()
	}
	return []problem.Problem{{Kind: problem.Links, Message: fmt.Sprintf(
		"node %d cannot open new connections to other nodes, because the certificate of its Raft port is invalid (%v); "+
			"correct its key store or trust store before you restart any node", n.cfg.NodeID, err)}}
}

func (n *Node) untrustedPeerProblems() (problems []problem.Problem) {
	for _, peer := range n.cluster.UntrustedPeers() {
		problems = append(problems, problem.Problem{Kind: problem.Links, Message: fmt.Sprintf(
			"node %d rejects new connections of node %d, because its trust store lacks the CA of that node's certificate; "+
				"add the CA, or replace the certificate, before you restart any node", n.cfg.NodeID, peer)})
	}
	return problems
}

// logRaftPort says what an operator has to know about the security of the Raft port.
func (n *Node) logRaftPort() {
	addr := n.cfg.RaftListenAddr()
	if addr == "" {
		return
	}
	host, _, _ := net.SplitHostPort(addr)
	ip := net.ParseIP(host)
	switch {
	case n.net.raft == nil && host != "localhost" && (ip == nil || !ip.IsLoopback()):
		n.log.Warn("plaintext Raft port; anyone who can reach it has full control of the cluster", "raft", addr,
			"advice", "keep it on a private network, or enable TLS; see docs/operations/security.md")
	case n.net.raft == nil:
	case n.net.raft.Optional:
		n.log.Warn("optional TLS on the Raft port; anyone who can reach it can act as a node", "raft", addr,
			"advice", "remove raft.ssl.optional when every node uses TLS")
	}
	if n.net.raft == nil {
		return
	}
	if !n.net.raft.ChecksHost() {
		n.log.Warn("host name verification is disabled on the Raft port; any server certificate from its CA can act as a node", "raft", addr,
			"advice", "set listener.name.raft.ssl.endpoint.identification.algorithm=https unless the CA issues certificates to nodes only")
	} else if err := wrongHost(n.net.raft.TLS(), n.net.raftHost); err != nil {
		n.log.Warn("certificate of the Raft port does not match the advertised host",
			"host", n.net.raftHost, "error", err, "advice", "issue a certificate for that host, or advertise another host in advertised.listeners; "+
				"otherwise nodes reject this one unless their peers list a host that the certificate covers")
	}
}
