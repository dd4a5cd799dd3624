package rpc

import (
	"context"
	"fmt"
	"strconv"

	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"

	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	raftv1 "github.com/chronik-stream/chronik/proto/raft/v1"
)

// isHandshake reports whether a method is the handshake, in which nodes learn each other's identity. A node of
// another cluster, directory or generation may call it, and detects the mismatch in the response. The call must
// still be addressed to this node, or to no particular node.
func isHandshake(method string) bool {
	return method == clusterv1.Cluster_Handshake_FullMethodName
}

// isIdentify reports whether a method only queries the server's identity. It is checked like a handshake.
func isIdentify(method string) bool {
	return method == clusterv1.Cluster_Identify_FullMethodName
}

// fromAnyDirectory reports whether a node may call a method from a directory other than its known one. A
// joining node may. So may a Raft leader: other nodes have elected it, and its entries may be the first news
// that its disk was replaced. A candidate that requests votes may not.
func fromAnyDirectory(method string) bool {
	switch method {
	case clusterv1.Cluster_Join_FullMethodName, raftv1.Raft_AppendEntries_FullMethodName, raftv1.Raft_Pipeline_FullMethodName,
		raftv1.Raft_InstallSnapshot_FullMethodName:
		return true
	}
	return false
}

// Caller is the calling node, as identified by the call's metadata. The server has verified it.
type Caller struct {
	Identity
	RemoteAddr string // of the connection
}

type callerKey struct{}

// CallerFrom returns the caller of the call that ctx belongs to.
func CallerFrom(ctx context.Context) (Caller, bool) {
	c, ok := ctx.Value(callerKey{}).(Caller)
	return c, ok
}

// checkCall checks the identities in the metadata of an incoming call, and returns the caller.
func (b *Book) checkCall(ctx context.Context, method string) (Caller, error) {
	md, _ := metadata.FromIncomingContext(ctx)
	self := b.Self()
	reject := func(node int32, reason raftv1.Refusal_Reason, want, got string) error {
		return &RejectedError{Peer: node, By: self.NodeID, Reason: reason, Want: want, Got: got}
	}
	id, err := parseIdentity(md)
	if err != nil {
		return Caller{Identity: Identity{NodeID: NoNode}}, reject(NoNode, raftv1.Refusal_REASON_NO_IDENTITY, "", err.Error())
	}
	if first(md, keyToNode) == strconv.Itoa(int(self.NodeID)) {
		b.noteClaim(id)
	}
	c := Caller{Identity: id}
	var who *proof
	if p, ok := peer.FromContext(ctx); ok {
		c.RemoteAddr = p.Addr.String()
		who, _ = p.AuthInfo.(*proof)
	}
	if who != nil && id.NodeID != self.NodeID { // a caller with this node's id is rejected below, with a more helpful error
		if err := who.check(id.NodeID, method); err != nil {
			return c, err
		}
	}
	switch protocol := first(md, keyProtocol); {
	case !supportsProtocol(protocol):
		return c, reject(id.NodeID, raftv1.Refusal_REASON_PROTOCOL, fmt.Sprintf("%d-%d", ProtocolMin, ProtocolMax), protocol)
	case id.NodeID == self.NodeID:
		return c, reject(id.NodeID, raftv1.Refusal_REASON_OWN_NODE_ID, "", fmt.Sprintf("%d, incarnation %s", id.NodeID, FormatUUID(id.Incarnation)))
	case isHandshake(method) && first(md, keyToNode) == "": // the caller knows only an address
		return c, nil
	case first(md, keyToNode) != strconv.Itoa(int(self.NodeID)):
		return c, reject(id.NodeID, raftv1.Refusal_REASON_WRONG_NODE, fmt.Sprintf("node %d", self.NodeID), "node "+first(md, keyToNode))
	case isHandshake(method), isIdentify(method):
		return c, nil
	case self.foreign(id):
		return c, reject(id.NodeID, raftv1.Refusal_REASON_WRONG_CLUSTER, self.ClusterID, id.ClusterID)
	}
	if want, known := b.Directory(id.NodeID); known && want != id.DirectoryID && !fromAnyDirectory(method) {
		return c, reject(id.NodeID, raftv1.Refusal_REASON_UNKNOWN_DIRECTORY, FormatUUID(want), FormatUUID(id.DirectoryID))
	}
	if to := first(md, keyToDirectory); to != "" && to != FormatUUID(self.DirectoryID) {
		return c, reject(id.NodeID, raftv1.Refusal_REASON_WRONG_NODE, fmt.Sprintf("directory %s of node %d", FormatUUID(self.DirectoryID), self.NodeID), "directory "+to)
	}
	if id.Generation < self.Generation && id.ClusterID != "" {
		return c, reject(id.NodeID, raftv1.Refusal_REASON_OLD_GENERATION, strconv.FormatUint(self.Generation, 10), strconv.FormatUint(id.Generation, 10))
	}
	return c, nil
}

// checkResponse checks the identity in the header of a response. The call was addressed to node id on directory.
// A zero directory matches any.
func checkResponse(self Identity, id int32, directory [16]byte, header metadata.MD) error {
	reject := func(want, got string) error {
		return &RejectedError{Peer: id, By: self.NodeID, Reason: raftv1.Refusal_REASON_WRONG_NODE, Want: got, Got: want}
	}
	got, err := parseIdentity(header)
	if err != nil {
		return reject(fmt.Sprintf("node %d", id), "a server without a node identity ("+err.Error()+")")
	}
	if got.NodeID != id {
		return reject(fmt.Sprintf("node %d", id), fmt.Sprintf("node %d", got.NodeID))
	}
	if directory != ([16]byte{}) && got.DirectoryID != directory {
		return reject("directory "+FormatUUID(directory), fmt.Sprintf("directory %s of node %d", FormatUUID(got.DirectoryID), id))
	}
	return nil
}
