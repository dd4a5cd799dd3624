// Package subjects is a client of the Confluent Schema Registry API, for the commands and the web console. It works with
// any registry that implements that API, and passes metadata, rule sets and settings through unchanged.
package subjects

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/chronik-stream/chronik/internal/ops"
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

// Client sends requests to one registry. It is safe for concurrent use.
type Client struct {
	api  *sr.Client
	host string
}

// ParseURL checks the address of a registry, which may contain a user and a password. Its error does not quote them.
func ParseURL(address string) (*url.URL, error) {
	u, err := url.Parse(address)
	if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" || strings.Contains(u.Path+u.RawQuery+u.Fragment, "@") {
		return nil, errors.New("expected a URL such as http://localhost:8081, with special characters in a password percent-encoded")
	}
	return u, nil
}

// New returns a client without contacting the registry. Credentials in the URL replace those of access.
func New(address string, access Access) (*Client, error) {
	u, err := ParseURL(address)
	if err != nil {
		return nil, err
	}
	if u.User != nil {
		access.User, access.Token = u.User.Username(), nil
		access.Password, _ = u.User.Password()
		u.User = nil
	}
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.TLSClientConfig, transport.MaxIdleConnsPerHost = access.TLS, Parallelism
	api, err := sr.NewClient(
		sr.URLs(strings.TrimRight(u.String(), "/")), sr.UserAgent("chronik-server"), sr.PreReq(access.authenticate),
		sr.HTTPClient(&http.Client{Transport: boundedTransport{transport}, CheckRedirect: checkRedirect, Timeout: access.Timeout}))
	return &Client{api, u.Host}, err
}

// Host returns the host and port of the registry.
func (c *Client) Host() string { return c.host }

// Close closes the idle connections. The client remains usable.
func (c *Client) Close() { c.api.OptValue(sr.HTTPClient).(*http.Client).CloseIdleConnections() }

func (a Access) authenticate(r *http.Request) error {
	if a.Token != nil {
		token, err := a.Token(r.Context())
		r.Header.Set("Authorization", "Bearer "+token)
		return err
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

// do sends a request. The query holds names and values in turns.
func (c *Client) do(ctx context.Context, method, path string, body, result any, query ...string) error {
	values := url.Values{}
	for i := 0; i < len(query); i += 2 {
		values.Set(query[i], query[i+1])
	}
	err := c.api.Do(sr.WithParams(ctx, sr.RawParams(values)), method, path, body, result)
	if response, ok := errors.AsType[*sr.ResponseError](err); ok { // its own text may be a proxy's whole page
		return &Error{response.StatusCode, response.ErrorCode, response.Message}
	}
	if failed, ok := errors.AsType[*url.Error](err); ok {
		return &UnreachableError{c.host, ops.Cause(failed.Err)}
	}
	return err
}

// subjectPath returns the path of a subject below a collection. Escaping dots keeps "." and ".." from being resolved.
func subjectPath(collection, subject string) string {
	if subject == "." || subject == ".." {
		return collection + "/" + strings.Repeat("%2E", len(subject))
	}
	return strings.TrimSuffix(collection+"/"+url.PathEscape(subject), "/")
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

// IsNotFound reports whether a subject, version, schema or setting does not exist. A plain 404, as for a wrong URL, does
// not count.
func IsNotFound(err error) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && e.Code/100 == http.StatusNotFound
}

// UnreachableError reports a request without a response.
type UnreachableError struct {
	Host  string
	Cause error
}

func (e *UnreachableError) Error() string {
	return fmt.Sprintf("cannot reach the schema registry at %s: %v", e.Host, e.Cause)
}

func (e *UnreachableError) Unwrap() error { return e.Cause }
