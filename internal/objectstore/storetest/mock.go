package storetest

import (
	"context"
	"fmt"
	"net"
	"net/http"
)

// Confine makes a transport fail for every address but that of a test's server. Without it, a mistake could make an
// SDK contact a cloud or the machine's metadata service.
func Confine(transport *http.Transport, server net.Addr) {
	transport.Proxy = nil
	transport.DialContext = func(ctx context.Context, network, addr string) (net.Conn, error) {
		if addr != server.String() {
			return nil, fmt.Errorf("the test may not connect to %s", addr)
		}
		return new(net.Dialer).DialContext(ctx, network, addr)
	}
}
