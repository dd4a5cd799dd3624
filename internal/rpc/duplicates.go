package rpc

import (
	"context"
	"crypto/x509"
	"fmt"
	"net"
	"strconv"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"

	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	raftv1 "github.com/chronik-stream/chronik/proto/raft/v1"
)

// A cloned VM or volume has the cluster id, node id and directory id of its original. Only the incarnation
// differs, as it does after every restart. So before a new incarnation of a node is admitted, this node probes
// all addresses that it knows for that node. If another process responds, the new one is a duplicate and is
// rejected, unless the metadata shows it as the registered broker. If none responds, the node was restarted or
// has moved.

// sighting is a process of a node, and the address at which it has responded.
type sighting struct {
	Identity
	remote string // IP address and port; empty if the process has only called this node
}

// admitCaller returns nil if the calling process may act as its node.
func (p *Peers) admitCaller(ctx context.Context, who Identity) error {
	rival, err := p.admit(ctx, sighting{Identity: who})
	if rival == nil {
		return err
	}
	return &RejectedError{
		Peer: who.NodeID, By: p.opts.Book.Self().NodeID, Reason: raftv1.Refusal_REASON_DUPLICATE_PROCESS,
		Want: rival.remote, Got: strconv.FormatInt(p.opts.Book.epochOf(rival.Identity), 10),
	}
}

// admitResponder returns nil if the process that sent header from remote may act as its node.
func (p *Peers) admitResponder(ctx context.Context, header metadata.MD, remote string) error {
	who, err := parseIdentity(header)
	if err != nil {
		return err
	}
	rival, err := p.admit(ctx, sighting{who, remote})
	if rival == nil {
		return err
	}
	return &RejectedError{
		Peer: who.NodeID, By: p.opts.Book.Self().NodeID, Reason: raftv1.Refusal_REASON_WRONG_NODE,
		Want: fmt.Sprintf("a copy of node %d", who.NodeID), Got: "the process at " + rival.remote,
	}
}

// admit decides whether a process may act as its node. If not, it returns the live process that has that role.
func (p *Peers) admit(ctx context.Context, who sighting) (rival *sighting, err error) {
	if !p.opts.Book.isMember(who.Identity) {
		return nil, nil // checkCall limits what it can do
	}
	for {
		wait, outcome := p.beginAdmission(who)
		if wait == nil {
			return nil, nil
		}
		select {
		case <-wait:
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-p.processes.ctx.Done():
			return nil, ErrClosed
		}
		if outcome != nil {
			return <-outcome, nil
		}
	}
}

// beginAdmission returns a nil wait channel if a process is admitted without a search. Otherwise wait is closed
// when the running search completes. If that search was started for this process, outcome delivers its rival,
// or nil.
//
// The search outlives the call that started it, because calls time out sooner than a search for a silent node.
func (p *Peers) beginAdmission(who sighting) (wait <-chan struct{}, outcome <-chan *sighting) {
	s := p.processes
	s.mu.Lock()
	defer s.mu.Unlock()
	x := s.of(who.NodeID)
	last := x.admitted
	switch {
	case last.Incarnation == who.Incarnation && who.remote == "":
		return nil, nil
	case last.Incarnation == who.Incarnation, last.replacedBy(who):
		x.admitted = who
		return nil, nil
	case x.searching != nil:
		return x.searching, nil
	case s.closed:
		return make(chan struct{}), nil
	}
	done, result := make(chan struct{}), make(chan *sighting, 1)
	x.searching = done
	s.examines.Go(func() {
		defer close(done)
		found := p.search(s.ctx, who, last)
		if found.duplicates(who.Identity) && p.opts.Book.epochOf(who.Identity) != 0 {
			found = who // the other process was replaced while it was unreachable
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		x.admitted, x.searching = found, nil
		if found.duplicates(who.Identity) {
			result <- &found
		} else {
			result <- nil
		}
	})
	return done, result
}

// replacedBy reports whether next has responded at the address of s, which implies that s has exited. If no
// process was admitted yet, any process that responds at a known address qualifies.
func (s sighting) replacedBy(next sighting) bool {
	return next.remote != "" && (next.remote == s.remote || s == sighting{})
}

// search identifies the process at each known address of a node. It returns a duplicate of who if one responds,
// and otherwise who itself. last is the previously admitted process.
func (p *Peers) search(ctx context.Context, who, last sighting) sighting {
	addresses, _ := p.opts.Book.Addresses(who.NodeID)
	if last.remote != "" {
		addresses = append(addresses, last.remote) // its name may be slow to resolve, or point elsewhere by now
	}
	ctx, cancel := context.WithCancel(ctx)
	results := make(chan sighting)
	running := len(addresses)
	defer func() {
		cancel()
		for ; running > 0; running-- {
			<-results
		}
	}()
	proves := p.link(linkKey{id: who.NodeID}).proves
	for _, address := range addresses {
		go func() { results <- p.identify(ctx, who.NodeID, address, proves) }()
	}
	for running > 0 {
		found := <-results
		running--
		switch {
		case found.duplicates(who.Identity):
			return found
		case found.Incarnation != who.Incarnation:
		case last.replacedBy(found):
			return found
		default:
			who = found
		}
	}
	return who
}

// DuplicateAt reports whether another process with this node's identity responds at an address.
func (p *Peers) DuplicateAt(ctx context.Context, address string) bool {
	self := p.opts.Book.Self()
	host, _, _ := net.SplitHostPort(address)
	found := p.identify(ctx, self.NodeID, address, func(c *x509.Certificate) error { return p.opts.Security.verifyHost(c, host) })
	return found.duplicates(self)
}

// identify returns the process that responds at an address within responseTimeout, or the zero value if none
// does.
func (p *Peers) identify(ctx context.Context, node int32, address string, verify func(*x509.Certificate) error) sighting {
	ctx, cancel := context.WithTimeout(ctx, responseTimeout)
	defer cancel()
	cc, err := p.temporaryClient(address, verify)
	if err != nil {
		return sighting{}
	}
	defer cc.Close()
	var header metadata.MD
	var at peer.Peer
	ctx = metadata.NewOutgoingContext(ctx, p.opts.Book.Self().metadata(node, [16]byte{}))
	// The error is irrelevant: a rejection has the identity header too.
	_, _ = clusterv1.NewClusterClient(cc).Identify(ctx, &clusterv1.IdentifyRequest{}, grpc.Header(&header), grpc.Peer(&at))
	who, err := parseIdentity(header)
	if err != nil || at.Addr == nil {
		return sighting{}
	}
	return sighting{who, at.Addr.String()}
}
