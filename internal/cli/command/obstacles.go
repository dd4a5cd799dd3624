package command

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"

	"github.com/chronik-stream/chronik/internal/client/properties"
)

// This file reports why a command cannot authenticate to a node: the command lacks a ticket or a token, or the node
// is undecided or rejects a ticket. The client library may retry these silently and forever. An obstacle does not end
// the command, because kinit or a new keytab removes it, and because the command may not need that node.

// noteAfter is how long an obstacle may last before a running command reports it.
const noteAfter = 2 * time.Second

type obstacles struct {
	mu        sync.Mutex // also serializes the notes, because the library's goroutines write some
	byAddress map[string]*obstacle
}

type obstacle struct {
	cause string
	since time.Time
	noted bool
}

// recordObstacle records why an authentication to a node has failed. nil removes the obstacle.
func (c *Client) recordObstacle(address string, cause error) {
	o := &c.obstacles
	o.mu.Lock()
	defer o.mu.Unlock()
	switch last := o.byAddress[address]; {
	case cause == nil:
		delete(o.byAddress, address)
	case last == nil:
		if o.byAddress == nil {
			o.byAddress = map[string]*obstacle{}
		}
		o.byAddress[address] = &obstacle{cause: cause.Error(), since: time.Now()}
	case !last.noted:
		last.cause = cause.Error()
		if time.Since(last.since) >= noteAfter {
			c.note("chronik-server: " + last.cause)
		}
	}
}

// note writes a line to standard error, and marks the obstacles that it mentions. The caller holds obstacles.mu.
func (c *Client) note(line string) {
	fmt.Fprintln(c.Err, line)
	for _, o := range c.obstacles.byAddress {
		o.noted = o.noted || strings.Contains(line, o.cause)
	}
}

// noteObstacles reports the remaining obstacles, unless the command's error does.
func (c *Client) noteObstacles(result error) {
	if c.security.Kerberos != nil && result != nil {
		if err := c.security.Kerberos.Overdue(); err != nil {
			c.Notef("chronik-server: %v", err)
		}
	}
	o := &c.obstacles
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, address := range slices.Sorted(maps.Keys(o.byAddress)) {
		if last := o.byAddress[address]; !last.noted && !strings.Contains(fmt.Sprint(result), last.cause) {
			c.note("chronik-server: " + last.cause)
		}
	}
	clear(o.byAddress)
}

// observedLogin records a missing ticket or token. No hook of the library sees that in a reauthentication.
type observedLogin struct {
	sasl.Mechanism
	client *Client
}

func (m observedLogin) Authenticate(ctx context.Context, address string) (sasl.Session, []byte, error) {
	session, token, err := m.Mechanism.Authenticate(ctx, address)
	if err != nil && ctx.Err() == nil {
		m.client.recordObstacle(address, err)
	}
	return session, token, err
}

// obstacleHook records the nodes that close the connection during an authentication, or reject a ticket.
type obstacleHook struct{ client *Client }

// OnBrokerRead implements kgo.HookBrokerRead.
func (h obstacleHook) OnBrokerRead(from kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, err error) {
	switch {
	case kmsg.Key(key) != kmsg.SASLAuthenticate:
	case err == nil:
		h.client.recordObstacle(addressOf(from), nil)
	case errors.As(err, new(*properties.RejectedTicketError)):
		h.client.recordObstacle(addressOf(from), err)
	case isHangUp(err):
		_, mechanism := h.client.Login()
		h.client.recordObstacle(addressOf(from), undecidedCause(addressOf(from), mechanism))
	}
}
