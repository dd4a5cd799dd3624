package node

import (
	"fmt"
	"net"

	"github.com/chronik-stream/chronik/internal/config"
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
	for _, pair := range keeper.Server().Certificates {
		if id, named := authority.NodeID(pair.Leaf); named && id != n.cfg.NodeID {
			return blamed(n.cfg, &port, &certs.Error{
				Property: "ssl.keystore.location", Why: fmt.Sprintf("the certificate is for node %d, and this is node %d, so the others would refuse it", id, n.cfg.NodeID),
				Hint: fmt.Sprintf("take the file that 'chronik-server cert node --id %d' makes", n.cfg.NodeID),
			})
		}
	}
	n.raft = &rpc.Security{TLS: keeper.Server, Optional: n.cfg.RaftTLSOptional, ChecksHost: keeper.ChecksHost}
	return nil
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
	case n.raft == nil && host != "localhost" && (ip == nil || !ip.IsLoopback()):
		n.log.Warn("the Raft port is plaintext: whoever reaches it can do everything", "raft", addr, "do", "keep it in a closed network, or give it TLS; docs/SECURITY.md says how")
	case n.raft == nil:
	case n.raft.Optional:
		n.log.Warn("the Raft port takes nodes without TLS, and so everybody who reaches it", "raft", addr, "do", "take raft.ssl.optional away when every node has TLS")
	}
	if n.raft == nil {
		return
	}
	if !n.raft.ChecksHost() {
		n.log.Warn("host name verification is disabled on the Raft port: any server certificate from its CA can act as a node", "raft", addr,
			"do", "set listener.name.raft.ssl.endpoint.identification.algorithm=https unless the CA issues certificates to nodes only")
	} else if err := wrongHost(n.raft.TLS(), n.raftHost); err != nil {
		n.log.Warn("the certificate of the Raft port is not for the host that other nodes are told; those whose peers do not name another host will refuse this node",
			"host", n.raftHost, "error", err, "do", "have one issued with that name, or tell another host with advertised.listeners")
	}
}
