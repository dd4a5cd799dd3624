package rpc

import (
	"crypto/x509"
	"slices"

	"github.com/chronik-stream/chronik/internal/platform/chans"
	"github.com/chronik-stream/chronik/internal/security/certs/authority"
	raftv1 "github.com/chronik-stream/chronik/proto/raft/v1"
)

// A certificate without an extended key usage is valid for every purpose. If the cluster's CA issues such a
// certificate to a client on a node's host, only the URI distinguishes it from the node's own. So a node that
// has presented its URI once must always present it.

// RequireURI makes the book reject certificates for a node that lack its URI, even on open connections.
func (b *Book) RequireURI(id int32) {
	b.mu.Lock()
	defer b.mu.Unlock()
	at, found := slices.BinarySearch(b.named, id)
	if found {
		return
	}
	b.named = slices.Insert(b.named, at, id)
	b.hostsVersion.Add(1)
	chans.Signal(b.namedChanged)
}

// Named returns the nodes whose certificates must have their URIs.
func (b *Book) Named() []int32 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.named)
}

// NamedChanged returns a channel that receives after the result of Named has changed. It is for one receiver.
func (b *Book) NamedChanged() <-chan struct{} { return b.namedChanged }

// checkURI rejects a certificate without a node URI if node id is required to present one.
func (b *Book) checkURI(c *x509.Certificate, id int32) *RejectedError {
	if _, named := authority.NodeID(c); named || !slices.Contains(b.Named(), id) {
		return nil
	}
	return &RejectedError{
		Peer: id, By: b.Self().NodeID, Reason: raftv1.Refusal_REASON_URI_MISSING, Want: authority.NodeURI(id).String(), Got: names(c),
	}
}
