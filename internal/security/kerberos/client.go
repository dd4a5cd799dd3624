package kerberos

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oiweiwei/gokrb5.fork/v9/messages"
	"github.com/oiweiwei/gokrb5.fork/v9/types"
	"golang.org/x/sync/singleflight"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// ClientOptions are the settings of a Client. It reads the files again whenever it needs a new ticket.
type ClientOptions struct {
	Service     string // the first component of the brokers' principals
	Principal   string // of the client; the default is the first one in the keytab or the cache
	Keytab      string // its path; if empty, TicketCache applies
	UseKeytab   bool   // an empty Keytab selects Java's default keytab instead
	TicketCache string // its path; if empty, the user's default cache
	MayUseCache bool   // the keytab applies only if TicketCache has no ticket-granting ticket; it requires Principal
	ConfigFiles string // as for krb5conf.Load
	FS          vfs.FS
	Logins      *Logins // optional; the mirrors of a node share one, because they may share a keytab
}

// Client authenticates to brokers. It keeps a ticket for each host, and replaces it on demand before it expires.
type Client struct {
	options  ClientOptions
	initial  principal          // that the files selected when the client was created
	requests singleflight.Group // by host
	kdcs     failover
	slow     atomic.Bool

	mu      sync.Mutex
	tickets map[string]*heldTicket // by host
	pending map[string]time.Time   // by host, when the running request for a ticket started
	stalled map[string]bool        // by host, whether the last request has failed after a long wait
}

type heldTicket struct {
	*ticket
	renewAt time.Time
	// unconfirmed is when the ticket was first sent after a broker last accepted it. It is zero if it was not.
	unconfirmed time.Time
	accepted    bool      // by its broker, which has not rejected it since
	discarded   time.Time // when the broker last rejected a ticket that it had accepted before
}

const (
	// renewalPoint is the fraction of its remaining lifetime after which a new ticket is replaced.
	renewalPoint = 0.8
	// retryInterval is how long a ticket stays in use although its broker rejects it, or its renewal has failed.
	retryInterval = 30 * time.Second
	// slowRequest is the wait for a ticket that may exhaust the shortest timeouts of requests to brokers.
	slowRequest = 500 * time.Millisecond
	// rejectionWindow is how long after a rejection other connections may still report one for the same ticket.
	rejectionWindow = 2 * time.Second
)

// NewClient checks the files, but does not contact the KDC.
func NewClient(o ClientOptions) (*Client, error) {
	o.Logins = cmp.Or(o.Logins, &Logins{})
	c := &Client{options: o, tickets: map[string]*heldTicket{}, pending: map[string]time.Time{}, stalled: map[string]bool{}}
	identity, err := loadIdentity(o, &c.kdcs)
	if err != nil {
		return nil, err
	}
	c.initial = identity.principal
	return c, nil
}

// CheckFiles returns an error if the client could not get a new ticket with its files. Otherwise it reports whether they
// now select another principal, whose tickets the client would use only after the current ones.
func (c *Client) CheckFiles() (otherPrincipal bool, _ error) {
	identity, err := loadIdentity(c.options, &c.kdcs)
	return err == nil && !identity.principal.equal(c.initial), err
}

// Begin starts an authentication to the broker on a host, and returns the first token.
func (c *Client) Begin(ctx context.Context, host string) (*Session, []byte, error) {
	host = canonicalHost(host)
	held, err := c.awaitTicket(ctx, host)
	if err != nil {
		return nil, nil, c.noTicket(host, err)
	}
	proof, err := types.NewAuthenticator(held.client.realm, held.client.name())
	if err != nil {
		return nil, nil, err
	}
	proof.Cksum = (flagIntegrity | flagSequence).checksum() // the signed offer of layers authenticates the broker
	request, err := messages.NewAPReq(held.sealed, held.key, proof)
	if err != nil {
		return nil, nil, err
	}
	message, err := request.Marshal()
	return &Session{client: c, held: held, sequence: uint32(proof.SeqNumber)}, frame(requestToken, message), err
}

// awaitTicket waits for the ticket of a host. A slow renewal continues in the background while the previous ticket is valid.
func (c *Client) awaitTicket(ctx context.Context, host string) (*heldTicket, error) {
	results, slow := c.requests.DoChan(host, func() (any, error) { return c.ticketFor(host) }), time.After(slowRequest)
	for {
		select {
		case result := <-results:
			if result.Err != nil && len(c.workingTickets()) > 0 {
				return nil, missingService{result.Err}
			}
			return result.Val.(*heldTicket), result.Err
		case <-slow:
			c.slow.Store(true)
			if held := c.workingTickets()[host]; held != nil {
				return held, nil
			}
		case <-ctx.Done():
			return nil, fmt.Errorf("the KDC has not responded: %w", ctx.Err())
		}
	}
}

// workingTickets returns, by host, the unexpired tickets that their brokers have accepted.
func (c *Client) workingTickets() map[string]*heldTicket {
	c.mu.Lock()
	defer c.mu.Unlock()
	working := maps.Clone(c.tickets)
	maps.DeleteFunc(working, func(_ string, t *heldTicket) bool { return !t.accepted || !time.Now().Before(t.expires) })
	return working
}

// Slow reports whether a connection has had to wait noticeably for its ticket.
func (c *Client) Slow() bool { return c.slow.Load() }

// Prefetch gets the ticket for a host. If that fails, the next authentication tries again, and reports the error.
func (c *Client) Prefetch(ctx context.Context, host string) {
	_, _ = c.awaitTicket(ctx, canonicalHost(host))
}

func canonicalHost(host string) string { return strings.ToLower(strings.TrimSuffix(host, ".")) }

// Rejected records that the broker on a host has rejected a ticket, and reports whether an immediate retry may succeed. If
// the broker has accepted the ticket before, it may have lost the key, so the next authentication requests a new ticket.
func (c *Client) Rejected(host string) (retry bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	held, now := c.tickets[canonicalHost(host)], time.Now()
	if held == nil {
		return false
	}
	if held.accepted {
		held.accepted, held.renewAt, held.discarded = false, now, now
	}
	return now.Sub(held.discarded) < rejectionWindow
}

func (c *Client) noTicket(host string, cause error) error {
	return fmt.Errorf("cannot get a Kerberos ticket for %s/%s: %w", c.options.Service, host, cause)
}

// Overdue returns an error while the client waits for a silent KDC. A request to a broker may time out before that wait
// ends, and its error would then blame the broker.
func (c *Client) Overdue() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, host := range slices.Sorted(maps.Keys(c.pending)) {
		if c.stalled[host] || time.Since(c.pending[host]) >= failoverDelay {
			return c.noTicket(host, errors.New("the KDC has not responded; check that it is running, and [realms] in krb5.conf"))
		}
	}
	return nil
}

// request gets a new ticket for a host.
func (c *Client) request(host string) (*ticket, error) {
	identity, err := loadIdentity(c.options, &c.kdcs)
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	c.pending[host] = time.Now()
	c.mu.Unlock()
	t, err := identity.serviceTicket(c.options.Service, host)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stalled[host] = err != nil && time.Since(c.pending[host]) >= failoverDelay
	delete(c.pending, host)
	return t, err
}

// ticketFor returns the ticket to send to a host. If the KDC is unavailable, the previous ticket serves until it expires.
func (c *Client) ticketFor(host string) (*heldTicket, error) {
	held, due := c.held(host)
	if !due {
		return held, nil
	}
	fresh, err := c.request(host)
	now := time.Now()
	switch {
	case err == nil:
		held = &heldTicket{ticket: fresh, renewAt: now.Add(time.Duration(renewalPoint * float64(fresh.expires.Sub(now))))}
	case held != nil && now.Before(held.expires):
		held = &heldTicket{ticket: held.ticket, renewAt: now.Add(min(retryInterval, held.expires.Sub(now)))}
	default:
		return nil, err
	}
	held.unconfirmed = now
	c.mu.Lock()
	defer c.mu.Unlock()
	if previous := c.tickets[host]; previous != nil {
		held.discarded, held.accepted = previous.discarded, previous.accepted && previous.ticket == held.ticket
	}
	c.tickets[host] = held
	return held, nil
}

// held returns the current ticket for a host, if any, and whether it must be replaced. A broker rejects a valid ticket
// after it has lost the ticket's key.
func (c *Client) held(host string) (_ *heldTicket, due bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	held, now := c.tickets[host], time.Now()
	if held == nil {
		return nil, true
	}
	if held.unconfirmed.IsZero() {
		held.unconfirmed = now
	}
	return held, !now.Before(held.renewAt) || now.Sub(held.unconfirmed) >= retryInterval
}

// Session is the client's side of one authentication.
type Session struct {
	client   *Client
	held     *heldTicket
	sequence uint32
}

// Finish verifies the broker's token, and returns the client's last token.
func (s *Session) Finish(token []byte) ([]byte, error) {
	offer, _, err := fromBroker.unwrap(s.held.key, token)
	if err != nil {
		return nil, fmt.Errorf("the broker has not proved its Kerberos identity: %w", err)
	}
	s.client.mu.Lock()
	s.held.unconfirmed, s.held.accepted = time.Time{}, true
	s.client.mu.Unlock()
	if offer[0]&layerNone == 0 {
		return nil, errors.New("the broker requires a SASL security layer, which is not supported")
	}
	return fromClient.wrap(s.held.key, s.sequence, []byte(onlyNoLayer))
}
