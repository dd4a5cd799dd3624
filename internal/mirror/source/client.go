package source

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/client/properties"
	"github.com/chronik-stream/chronik/internal/security/certs"
)

const (
	// ClientID identifies a mirror in the logs and quotas of its source.
	ClientID = "chronik-mirror"

	connectTimeout = 10 * time.Second // including the TLS handshake
	retryTimeout   = 5 * time.Second
	// maxResponse is the library's maximum. A source returns the first batch of a fetch whatever its size.
	maxResponse = 1 << 30
)

type dialer = func(ctx context.Context, network, address string) (net.Conn, error)

// Client sends requests to one source. It neither produces nor joins a group, and never creates a topic.
type Client struct {
	*kgo.Client
	*observer
	*reconnects
	options  []kgo.Opt // without the seeds
	kerberos *kerberosState
	expires  time.Time // of the client certificate, or zero
	seeds    seeds
	reached  *reached

	isolation isolation

	// A dedicated client has started at the brokers that its origin listed then.
	origin    *Client
	inherited []string
}

func newClient(p *properties.Properties, path string, dial dialer) (*Client, error) {
	servers, property, _ := p.Servers()
	if servers == "" {
		return nil, fmt.Errorf("%s does not set bootstrap.servers; add the addresses of the source's brokers", path)
	}
	addresses, err := properties.ParseServers(path+": "+property, servers)
	if err != nil {
		return nil, err
	}
	security, err := p.Security(func(string) (string, error) {
		return "", fmt.Errorf("%s sets a user but no password; set sasl.password, or password in sasl.jaas.config", path)
	})
	if err != nil {
		return nil, err
	}
	for i, login := range security.Logins {
		security.Logins[i] = markedLogin{login}
	}
	c := &Client{observer: &observer{}, kerberos: newKerberosState(security.Kerberos)}
	c.expires, c.seeds.configured = certs.ClientExpires(security.TLS), addresses
	c.options = []kgo.Opt{
		kgo.ClientID(ClientID),
		kgo.Dialer(watchFetches(security.WatchTickets(secured(dial, security.TLS)))),
		kgo.SASL(security.Logins...),
		kgo.WithHooks(hooks{c.observer}, c.kerberos),
		kgo.BrokerMaxReadBytes(maxResponse),
		kgo.RetryTimeout(retryTimeout),
		kgo.AlwaysRetryEOF(), // a gateway can close a new connection, which the library otherwise takes for missing TLS or SASL
		kgo.MetadataMinAge(100 * time.Millisecond),
		kgo.MetadataMaxAge(time.Hour), // callers request metadata themselves, and an unused client must fall idle
		kgo.DisableClientMetrics(),
	}
	c, err = c.clone(nil, &reached{})
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return c, nil
}

// Close closes the connections, and ends the client's background requests.
func (c *Client) Close() {
	c.Client.Close()
	c.isolation.close()
}

// Retrying returns a broker whose requests are repeated after a connection has failed.
func (c *Client) Retrying(broker int32) kmsg.Requestor { return retrying{c.Broker(int(broker))} }

type retrying struct{ broker *kgo.Broker }

func (r retrying) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	return r.broker.RetriableRequest(ctx, req)
}

// Dedicated returns a client with the same settings and separate connections, whose fetches do not wait behind the long
// polls of c. The caller closes it.
func (c *Client) Dedicated() (*Client, error) {
	listed := c.seeds.lastListed()
	d, err := c.clone(listed, c.reached)
	if err != nil {
		return nil, err
	}
	d.origin, d.inherited = c, listed
	return d, nil
}

// Follows reports whether c is a dedicated client of shared that is worth reusing. An idle client misses changes of the
// source's addresses, and would wait for each former one. c may be nil.
func (c *Client) Follows(shared *Client) bool {
	return c != nil && c.origin == shared && slices.Equal(c.inherited, shared.seeds.lastListed())
}

// clone returns a client that starts at the listed brokers or, without any, at the bootstrap servers.
func (c *Client) clone(listed []string, r *reached) (*Client, error) {
	counts := &reconnects{byBroker: map[int32]uint64{}}
	client, err := kgo.NewClient(append(slices.Clone(c.options), kgo.SeedBrokers(c.seeds.orConfigured(listed)...), kgo.WithHooks(reconnectHook{counts}))...)
	if err != nil {
		return nil, err
	}
	return &Client{
		Client: client, observer: c.observer, reconnects: counts, options: c.options, kerberos: c.kerberos, expires: c.expires,
		seeds: seeds{configured: c.seeds.configured, listed: listed}, reached: r,
	}, nil
}

// secured adds a timeout to dial and, unless config is nil, TLS.
func secured(dial dialer, config *tls.Config) dialer {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, connectTimeout)
		defer cancel()
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		conn = &proxiedConn{Conn: &patientConn{Conn: conn}}
		if config == nil {
			return &plaintextConn{Conn: conn}, nil
		}
		host, _, _ := net.SplitHostPort(address)
		encrypted := tls.Client(conn, certs.ForHost(config, host))
		if err := encrypted.HandshakeContext(ctx); err != nil {
			conn.Close()
			return nil, &handshakeError{address, err}
		}
		return &proxiedConn{Conn: encrypted}, nil // a proxy may terminate TLS
	}
}

// ClusterID requests the source's cluster ID. Its errors are explained.
func (c *Client) ClusterID(ctx context.Context) (string, error) {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{} // nil would list all topics
	resp, err := req.RequestWith(ctx, c)
	if failure := c.failure.Load(); errors.Is(err, context.DeadlineExceeded) && failure != nil {
		err = *failure // the library was still retrying it
	}
	if causes := c.kerberos.failures(); err != nil && len(causes) > 0 {
		err = causes[0]
	}
	if err != nil {
		return "", Explain(err)
	}
	if resp.ClusterID == nil || *resp.ClusterID == "" {
		return "", errors.New("the source reports no cluster ID; mirroring requires Kafka 2.8 or later")
	}
	return *resp.ClusterID, nil
}

// observer records what the connections of a client do.
type observer struct {
	worked  atomic.Bool           // the source has returned metadata
	active  atomic.Bool           // a response has arrived since Sources last looked
	failure atomic.Pointer[error] // of the last connection attempt

	throttledUntil atomic.Int64 // in Unix milliseconds
}

// hooks keeps the library's callbacks out of the methods of Client.
type hooks struct{ *observer }

// OnBrokerConnect implements kgo.HookBrokerConnect.
func (h hooks) OnBrokerConnect(broker kgo.BrokerMetadata, _ time.Duration, _ net.Conn, err error) {
	if err != nil {
		err = fmt.Errorf("broker %s: %w", net.JoinHostPort(broker.Host, strconv.Itoa(int(broker.Port))), err)
		h.failure.Store(&err)
		return
	}
	h.failure.Store(nil)
}

// OnBrokerThrottle implements kgo.HookBrokerThrottle.
func (h hooks) OnBrokerThrottle(_ kgo.BrokerMetadata, interval time.Duration, _ bool) {
	h.throttledUntil.Store(max(h.throttledUntil.Load(), time.Now().Add(interval).UnixMilli()))
}

// OnBrokerRead implements kgo.HookBrokerRead.
func (h hooks) OnBrokerRead(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, err error) {
	h.active.Store(true)
	if err == nil && kmsg.Key(key) == kmsg.Metadata {
		h.worked.Store(true)
	}
}
