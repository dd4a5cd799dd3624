package raftrpc

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/hashicorp/raft"

	"github.com/chronik-stream/chronik/internal/rpc"
)

// ServerID is the id of an initial voter in the Raft configuration: its node id in decimal.
func ServerID(node int32) raft.ServerID {
	return raft.ServerID(strconv.Itoa(int(node)))
}

// JoinedID is the server id of a node that joined later. It includes the data directory, because Raft
// identifies servers only by their ids. A node that receives the log on a new disk would otherwise mistake an
// older configuration, in which its lost disk is a voter, for its own right to vote.
func JoinedID(node int32, directory [16]byte) raft.ServerID {
	return ServerID(node) + "/" + raft.ServerID(rpc.FormatUUID(directory))
}

// IsNode reports whether a server id belongs to node.
func IsNode(id raft.ServerID, node int32) bool {
	n, err := ParseServerID(id)
	return err == nil && n == node
}

// ParseServerID returns the node id in a result of ServerID or JoinedID. On an error it returns rpc.NoNode.
func ParseServerID(id raft.ServerID) (int32, error) {
	number, directory, joined := strings.Cut(string(id), "/")
	n, err := strconv.ParseInt(number, 10, 32)
	if joined && err == nil {
		_, err = rpc.ParseUUID(directory)
	}
	if err != nil || n < 0 {
		return rpc.NoNode, fmt.Errorf("raftrpc: %q is not a node id", id)
	}
	return int32(n), nil
}

// Address is the address of a node in the Raft configuration. It is only a name and is never dialed. It
// includes the data directory, because a vote belongs to a directory: a node whose disk was wiped is not a
// voter, although it has the same node id.
func Address(node int32, directory [16]byte) raft.ServerAddress {
	return raft.ServerAddress("node:" + strconv.Itoa(int(node)) + "/" + rpc.FormatUUID(directory))
}

// ParseAddress is the inverse of Address.
func ParseAddress(a raft.ServerAddress) (node int32, directory [16]byte, err error) {
	rest, ok := strings.CutPrefix(string(a), "node:")
	id, uuid, ok2 := strings.Cut(rest, "/")
	if !ok || !ok2 {
		return rpc.NoNode, directory, fmt.Errorf("raftrpc: %q is not of the form node:<id>/<directory id>", a)
	}
	if node, err = ParseServerID(raft.ServerID(id)); err != nil {
		return rpc.NoNode, directory, err
	}
	if directory, err = rpc.ParseUUID(uuid); err != nil {
		return rpc.NoNode, directory, fmt.Errorf("raftrpc: address %q: %w", a, err)
	}
	return node, directory, nil
}
