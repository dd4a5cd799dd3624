package rpc

import (
	"context"
	"crypto/x509"
	"errors"
	"slices"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/clock"
)

// trustInterval is the pause between the checks of two nodes, so the cost does not grow with the cluster.
const trustInterval = 5 * time.Second

// WatchTrust checks the certificates of the nodes in turn, until ctx ends. A connection outlives the certificates
// with which it was opened, so a trust store that lacks a node's new CA would otherwise show only at the next restart.
// It returns immediately unless TLS is required.
func (p *Peers) WatchTrust(ctx context.Context, nodes func() []int32) {
	if p.opts.Security == nil || p.opts.Security.Optional {
		return
	}
	for turn := 0; clock.Sleep(ctx, trustInterval) == nil; turn++ {
		var untrusted []int32
		all := nodes()
		for i, id := range all {
			due := i == turn%len(all) || slices.Contains(p.Untrusted(), id)
			if due && p.hasUnknownCA(ctx, id) {
				untrusted = append(untrusted, id)
			}
		}
		p.mu.Lock()
		p.untrusted = untrusted
		p.mu.Unlock()
	}
}

// Untrusted returns the nodes for whose current certificates this node has no CA. The caller must not change the list.
func (p *Peers) Untrusted() []int32 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.untrusted
}

// hasUnknownCA performs a TLS handshake with a node. An unreachable node gives false.
func (p *Peers) hasUnknownCA(ctx context.Context, id int32) bool {
	names, err := p.opts.Book.Addresses(id)
	if err != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	// Unlike connect, this loop abandons no handshake, which the node would log as a rejected caller.
	for _, r := range p.link(linkKey{id: id}).routes.order(names) {
		c, err := p.open(ctx, r.address, nil, func(*x509.Certificate) error { return nil })
		if err == nil {
			_ = c.Close() // nothing was sent
			return false
		}
		if errors.As(err, new(x509.UnknownAuthorityError)) {
			return true
		}
	}
	return false
}
