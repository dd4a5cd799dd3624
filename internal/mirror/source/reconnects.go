package source

import (
	"context"
	"encoding/binary"
	"net"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// reconnects counts the connections that have carried the fetches of one client. The library has separate ones for other
// requests, and closes them when they are idle. That says nothing about the broker that serves the fetches.
type reconnects struct {
	mu       sync.Mutex
	byBroker map[int32]uint64
}

// Connects returns how many connections have been used for fetches from a broker of the source. It rises before a new
// connection carries a fetch, so a caller that reads it before a fetch and after the response notices every reconnect.
func (r *reconnects) Connects(broker int32) uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.byBroker[broker]
}

// reconnectHook keeps the library's callback out of the methods of Client.
type reconnectHook struct{ *reconnects }

// OnBrokerConnect implements kgo.HookBrokerConnect.
func (h reconnectHook) OnBrokerConnect(broker kgo.BrokerMetadata, _ time.Duration, conn net.Conn, _ error) {
	if watched, connected := conn.(*watchedConn); connected {
		watched.onFetch = sync.OnceFunc(func() {
			h.mu.Lock()
			defer h.mu.Unlock()
			h.byBroker[broker.NodeID]++
		})
	}
}

func watchFetches(dial dialer) dialer {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return &watchedConn{Conn: conn}, nil
	}
}

// watchedConn reports its fetches. The library writes each request in one piece.
type watchedConn struct {
	net.Conn
	onFetch func() // nil until the connection is authenticated
}

// Write implements net.Conn.
func (c *watchedConn) Write(p []byte) (int, error) {
	const keyAt = 4 // after the length of the frame
	if c.onFetch != nil && len(p) >= keyAt+2 && kmsg.Key(binary.BigEndian.Uint16(p[keyAt:])) == kmsg.Fetch {
		c.onFetch()
	}
	return c.Conn.Write(p)
}
