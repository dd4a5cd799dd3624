package history

import (
	"context"
	"encoding/binary"
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

type dialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// delayingProxy holds back some EndTxn and Produce requests of one transactional id, and delivers them during
// a later transaction. It does so only for version 2 of the protocol: version 1 cannot detect a late request.
type delayingProxy struct {
	dial dialFunc

	mu   sync.Mutex
	held []heldRequest
}

type heldRequest struct {
	event   string // lateEndTxn or lateProduce
	address string
	frame   []byte
}

// holdOneIn is the inverse of the share of requests that are held back.
const holdOneIn = 8

// dialer returns the dial function for one client. The connection of a held request breaks, and the client
// retries on a new one. After some Produce requests the proxy calls crash instead, so that the held request is
// the only one with its records.
func (p *delayingProxy) dialer(crash func()) dialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := p.dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return &proxiedConn{Conn: conn, proxy: p, address: address, crash: crash}, nil
	}
}

type proxiedConn struct {
	net.Conn
	proxy   *delayingProxy
	address string
	crash   func()
}

// Write relies on franz-go writing each request in one call.
func (c *proxiedConn) Write(frame []byte) (int, error) {
	event := delayable(frame)
	if event == "" || rand.IntN(holdOneIn) > 0 {
		return c.Conn.Write(frame)
	}
	c.proxy.mu.Lock()
	c.proxy.held = append(c.proxy.held, heldRequest{event, c.address, slices.Clone(frame)})
	c.proxy.mu.Unlock()
	if event == lateProduce && rand.IntN(4) == 0 {
		c.crash()
		return len(frame), nil
	}
	_ = c.Close()
	return 0, net.ErrClosed
}

// delayable returns the event of delivering a request late, or "" if the request must not be delayed.
func delayable(frame []byte) string {
	key, version := kmsg.Key(binary.BigEndian.Uint16(frame[4:])), binary.BigEndian.Uint16(frame[6:])
	switch {
	case key == kmsg.EndTxn && version >= 5:
		return lateEndTxn
	case key == kmsg.Produce && version >= 12:
		return lateProduce
	}
	return ""
}

// take removes and returns the requests that are held.
func (p *delayingProxy) take() []heldRequest {
	p.mu.Lock()
	defer p.mu.Unlock()
	held := p.held
	p.held = nil
	return held
}

// deliver sends a held request on a new connection and waits for the start of the response. The checker judges
// the request's effect, so the response does not matter.
func (p *delayingProxy) deliver(ctx context.Context, r heldRequest) error {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	conn, err := p.dial(ctx, "tcp", r.address)
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	if _, err := conn.Write(r.frame); err != nil {
		return err
	}
	_, err = io.ReadFull(conn, make([]byte, 4))
	return err
}
