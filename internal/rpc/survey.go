package rpc

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync"

	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// ErrVacant means that no other node is at an address: its name does not exist, its port is closed, or it leads to
// this process. After any other error there may be one.
var ErrVacant = errors.New("no other node is there")

// Resolver is a Network that can list the IP addresses of a name.
type Resolver interface {
	LookupNetIP(ctx context.Context, network, host string) ([]netip.Addr, error)
}

// LookupNetIP implements Resolver.
func (TCP) LookupNetIP(ctx context.Context, network, host string) ([]netip.Addr, error) {
	return net.DefaultResolver.LookupNetIP(ctx, network, host)
}

// Survey exchanges Hellos with every node that an address resolves to. A name such as that of a headless
// Kubernetes service resolves to many. With TLS their certificates must be valid for that name.
//
// It returns the Hello of a cluster member if there is one. Otherwise it returns an error if any node failed to
// respond, and else the Hello of any node.
func (p *Peers) Survey(ctx context.Context, address string, hello *clusterv1.Hello) (*clusterv1.Hello, error) {
	host, targets, err := p.resolve(ctx, address)
	if err != nil {
		return nil, p.vacant(ctx, address, err)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	hellos, errs := make([]*clusterv1.Hello, len(targets)), make([]error, len(targets))
	var calls sync.WaitGroup
	for i, target := range targets {
		calls.Go(func() {
			hellos[i], errs[i] = p.meet(ctx, NoNode, host, target, hello)
			if errs[i] != nil {
				errs[i] = p.vacant(ctx, target, errs[i])
			} else if hellos[i].GetState() == clusterv1.NodeState_NODE_STATE_MEMBER {
				cancel()
			}
		})
	}
	calls.Wait()
	var pristine *clusterv1.Hello
	for _, h := range hellos {
		if h.GetState() == clusterv1.NodeState_NODE_STATE_MEMBER {
			return h, nil
		}
		if h != nil {
			pristine = h
		}
	}
	for _, err := range errs {
		if err != nil && !errors.Is(err, ErrVacant) {
			return nil, err
		}
	}
	if pristine == nil {
		return nil, errs[0]
	}
	return pristine, nil
}

// resolve returns the host of an address, and one ip:port target for each IP address of that host.
func (p *Peers) resolve(ctx context.Context, address string) (host string, targets []string, err error) {
	host, port, err := net.SplitHostPort(address)
	resolver, ok := p.opts.Network.(Resolver)
	if err != nil || !ok {
		return host, []string{address}, err
	}
	ips, err := resolver.LookupNetIP(ctx, "ip", host)
	for _, ip := range ips {
		targets = append(targets, net.JoinHostPort(ip.Unmap().String(), port))
	}
	return host, targets, err
}

// vacant wraps the error of a call in ErrVacant if nothing listens at its address. gRPC keeps only the text of a
// dial error, so vacant dials again.
func (p *Peers) vacant(ctx context.Context, address string, cause error) error {
	c, err := p.opts.Network.DialContext(ctx, "tcp", address)
	var name *net.DNSError
	switch {
	case err == nil:
		_ = c.Close()
	case errors.Is(err, errRefused), errors.As(err, &name) && name.IsNotFound:
		return fmt.Errorf("%w: %w", ErrVacant, err)
	}
	return cause
}

// noteClaim records that a member of a cluster has called this node while this node has no cluster. The caller
// is not authenticated, because a new node knows only the hosts of its peers, and a claim merely prevents it
// from bootstrapping. Peers are ignored, because they are queried directly.
func (b *Book) noteClaim(caller Identity) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.self.ClusterID == "" && caller.ClusterID != "" && b.peers[caller.NodeID] == "" {
		b.claimant = caller
	}
}

// Claimant returns the last member of a cluster that has called this node before this node had a cluster, other than
// its peers.
func (b *Book) Claimant() (who Identity, ok bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.claimant, b.claimant.ClusterID != ""
}
