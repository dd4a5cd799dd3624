// Package subjects is a client of the Confluent Schema Registry API, for the commands and the web console. It works with
// any registry that implements that API, and passes metadata, rule sets and settings through unchanged.
package subjects

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/platform/text"
)

const (
	// Parallelism is the number of concurrent requests with which callers read many subjects.
	Parallelism      = 8
	maxResponseBytes = 256 << 20
	maxRedirects     = 5
)

// Access is how a client connects and authenticates. The zero value is anonymous, and trusts the system's CAs.
type Access struct {
	TLS            *tls.Config
	User, Password string
	Token          func(context.Context) (string, error) // returns a bearer token
	Timeout        time.Duration                         // of each request; 0 leaves it to the context
}

// Client sends requests to the nodes of one registry. It is safe for concurrent use.
type Client struct {
	nodes   []node
	current atomic.Int32 // the index of the node that responded last
	// patience is how long a request is repeated after temporary errors, once the registry has responded.
	patience  time.Duration
	responded atomic.Bool
}

type node struct {
	api  *sr.Client
	host string
}

// New returns a client for a list of URLs without contacting the registry. Credentials in a URL replace those of access.
func New(urls string, access Access) (*Client, error) {
	parsed, err := ParseURLs(urls)
	if err != nil {
		return nil, err
	}
	return NewFunc(parsed, func(*url.URL) (Access, error) { return access, nil })
}

// NewFunc is New with separate settings for each URL, as the verification of host names requires.
func NewFunc(urls []*url.URL, accessTo func(*url.URL) (Access, error)) (*Client, error) {
	c := new(Client)
	for _, u := range urls {
		access, err := accessTo(u)
		if err != nil {
			return nil, err
		}
		n, err := newNode(*u, access)
		if err != nil {
			return nil, err
		}
		c.nodes = append(c.nodes, n)
	}
	return c, nil
}

func newNode(u url.URL, access Access) (node, error) {
	if u.User != nil {
		access.User, access.Token = u.User.Username(), nil
		access.Password, _ = u.User.Password()
		u.User = nil
	}
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.TLSClientConfig, transport.MaxIdleConnsPerHost = access.TLS, Parallelism
	// HTTP/2 would reuse a connection after a timeout, hide TLS alerts, and report a truncated response with a private error type.
	transport.Protocols = new(http.Protocols)
	transport.Protocols.SetHTTP1(true)
	prepare := func(r *http.Request) error { return cmp.Or(access.authenticate(r), unescapeHTML(r)) }
	api, err := sr.NewClient(
		sr.URLs(strings.TrimRight(u.String(), "/")), sr.UserAgent("chronik-server"), sr.PreReq(prepare),
		sr.HTTPClient(&http.Client{Transport: boundedTransport{transport}, CheckRedirect: checkRedirect, Timeout: access.Timeout}))
	return node{api, u.Host}, err
}

// Host returns the host and port of the node that responded last, or else of the first node.
func (c *Client) Host() string { return c.nodes[c.current.Load()].host }

// Close closes the idle connections. The client remains usable.
func (c *Client) Close() {
	for _, n := range c.nodes {
		n.closeIdle()
	}
}

func (n node) closeIdle() { n.api.OptValue(sr.HTTPClient).(*http.Client).CloseIdleConnections() }

// tokenError lets node.do remove the prefix that package sr adds to an error of Access.Token.
type tokenError struct{ error }

func (a Access) authenticate(r *http.Request) error {
	if a.Token != nil {
		token, err := a.Token(r.Context())
		if err != nil {
			return tokenError{err}
		}
		r.Header.Set("Authorization", "Bearer "+token)
		return nil
	}
	if a.User != "" || a.Password != "" {
		r.SetBasicAuth(a.User, a.Password)
	}
	return nil
}

// checkRedirect rejects a redirect that turns a write into a GET, whose success would pass for that of the write.
func checkRedirect(next *http.Request, via []*http.Request) error {
	if next.Method != via[0].Method || len(via) > maxRedirects {
		return http.ErrUseLastResponse
	}
	return nil
}

type boundedTransport struct{ *http.Transport }

func (t boundedTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := t.Transport.RoundTrip(r)
	if err == nil {
		response.Body = http.MaxBytesReader(nil, response.Body, maxResponseBytes)
	}
	return response, err
}

func (n node) do(ctx context.Context, method, path string, body, result any, query []string) error {
	values := url.Values{}
	for i := 0; i < len(query); i += 2 {
		values.Set(query[i], query[i+1])
	}
	var content []byte
	err := n.api.Do(sr.WithParams(ctx, sr.RawParams(values)), method, path, body, &content)
	failedToken, lacksToken := errors.AsType[tokenError](err)
	if lacksToken {
		err = failedToken.error
	}
	if response, ok := errors.AsType[*sr.ResponseError](err); ok { // its own text may be a proxy's whole page
		return &Error{response.StatusCode, response.ErrorCode, response.Message}
	}
	if failed, ok := errors.AsType[*url.Error](err); ok {
		return &UnreachableError{Host: n.host, Cause: networkCause(failed.Err)}
	}
	if _, isNetwork := errors.AsType[net.Error](err); isNetwork || errors.Is(err, io.ErrUnexpectedEOF) { // within the response
		return &UnreachableError{Host: n.host, Cause: networkCause(cmp.Or(errors.Unwrap(err), err))}
	}
	if bytes.HasPrefix(bytes.TrimSpace(content), []byte("<")) { // a gateway's page can have status 200 too
		return unexpectedResponse(n.host, method, path, errors.New("it is a web page"))
	}
	if err != nil || result == nil {
		return err
	}
	if err := json.Unmarshal(content, result); err != nil {
		return unexpectedResponse(n.host, method, path, err)
	}
	return nil
}

// recognized decodes a response only if it has one of some members. Otherwise, a gateway's JSON object would pass for an empty result.
type recognized struct {
	result     any
	members    []string
	mayBeEmpty bool
}

func withMember(result any, members ...string) *recognized {
	return &recognized{result: result, members: members}
}

// UnmarshalJSON implements json.Unmarshaler.
func (r *recognized) UnmarshalJSON(content []byte) error {
	var object map[string]json.RawMessage
	if err := json.Unmarshal(content, &object); err != nil {
		return err
	}
	if object != nil && len(object) == 0 && r.mayBeEmpty {
		return nil
	}
	for _, name := range r.members {
		if object[name] != nil {
			return json.Unmarshal(content, r.result)
		}
	}
	return fmt.Errorf("it lacks the member %q", r.members[0])
}

func unexpectedResponse(host, method, path string, cause error) error {
	return fmt.Errorf("unexpected response from %s to %s %s: %w; check that the URL is that of a schema registry, "+
		"and that no gateway intercepts the request", host, method, path, cause)
}

// networkCause removes the addresses from an error. A TLS alert stays whole, because only its wrapper identifies it.
func networkCause(err error) error {
	if alert := tlsAlert(err); alert != nil {
		return alert
	}
	return client.Cause(err)
}

func tlsAlert(err error) error {
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Op == "remote error" {
		return op
	}
	return nil
}

// subjectPath returns the path of a subject below a collection. Escaping dots keeps "." and ".." from being resolved.
func subjectPath(collection, subject string) string {
	if subject == "." || subject == ".." {
		return collection + "/" + strings.Repeat("%2E", len(subject))
	}
	escaped := strings.ReplaceAll(url.PathEscape(subject), "+", "%2B") // Karapace decodes a plus sign as a space
	return strings.TrimSuffix(collection+"/"+escaped, "/")
}

// Error is a registry's rejection of a request.
type Error struct {
	Status  int // of HTTP
	Code    int // the registry's error_code, or 0
	Message string
}

func (e *Error) Error() string {
	if e.Code == 0 {
		return fmt.Sprintf("HTTP %d %s", e.Status, http.StatusText(e.Status))
	}
	message := strings.Join(strings.Fields(cmp.Or(e.Message, http.StatusText(e.Status))), " ")
	return fmt.Sprintf("%.4000s (HTTP %d, error %d)", text.Printable(message), e.Status, e.Code)
}

// Status returns the HTTP status with which a registry has rejected a request, or 0.
func Status(err error) int {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Status
	}
	return 0
}

// MayNeedTLS reports whether an error looks like the response of an HTTPS port to plain HTTP.
func MayNeedTLS(err error) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && e.Status == http.StatusBadRequest && e.Code == 0
}

// IsNotFound reports whether a subject, version, schema or setting does not exist. A plain 404, as for a wrong URL, does
// not count.
func IsNotFound(err error) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && e.Code/100 == http.StatusNotFound
}

// UnreachableError reports a request without a response.
type UnreachableError struct {
	Host    string
	Cause   error
	Earlier []*UnreachableError // of the other nodes in the list
}

func (e *UnreachableError) Error() string {
	var earlier strings.Builder
	for _, other := range e.Earlier {
		fmt.Fprintf(&earlier, "%s (%v) or ", other.Host, other.Cause)
	}
	return fmt.Sprintf("cannot reach the schema registry at %s%s: %v", &earlier, e.Host, e.Cause)
}

func (e *UnreachableError) Unwrap() error { return e.Cause }

// InHandshake reports whether the registry is running, but the client or the registry has rejected the TLS handshake.
func (e *UnreachableError) InHandshake() bool {
	return tlsAlert(e) != nil || errors.As(e, new(x509.UnknownAuthorityError)) || errors.As(e, new(x509.HostnameError)) ||
		errors.As(e, new(x509.CertificateInvalidError))
}
