package subjects

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/clock"
)

const (
	shortestPause, longestPause = 50 * time.Millisecond, 2 * time.Second
	// codeCorruptStore has status 500, but lasts until an operator recovers the schemas.
	codeCorruptStore = 50001
	// routeChecks is how often a request is repeated after a status 404 that may be from a gateway.
	routeChecks = 2
)

// nextURL matches the start of a further URL in a list. A comma alone may be part of a password.
var nextURL = regexp.MustCompile(`(?i),\s*https?://`)

// ParseURLs checks the addresses of a registry's nodes, which are separated by commas. Each may contain a user and a
// password, which the error does not quote.
func ParseURLs(list string) ([]*url.URL, error) {
	var urls []*url.URL
	list = strings.TrimRight(list, ", \t\r\n")
	for {
		address, rest := list, ""
		if at := nextURL.FindStringIndex(list); at != nil {
			address, rest = list[:at[0]], list[at[0]+1:]
		}
		u, err := url.Parse(strings.TrimSpace(address))
		if err != nil || u.Host == "" || strings.Contains(u.Host, ",") || u.Scheme != "http" && u.Scheme != "https" ||
			strings.Contains(u.Path+u.RawQuery+u.Fragment, "@") {
			return nil, errors.New("expected a URL such as http://localhost:8081, or several separated by commas, " +
				"with special characters in a password percent-encoded")
		}
		urls, list = append(urls, u), rest
		if list == "" {
			return urls, nil
		}
	}
}

// RetryFor makes the client repeat each request for some time after a temporary error, such as a rate limit. That includes
// deletions, so the caller must not delete the version Latest. It must not be called concurrently with requests.
func (c *Client) RetryFor(patience time.Duration) { c.patience = patience }

// do sends a request. The query holds names and values in turns.
func (c *Client) do(ctx context.Context, method, path string, body, result any, query ...string) error {
	send := func() error { return c.tryNodes(ctx, method, path, body, result, query) }
	err := c.retry(ctx, IsTemporary, send)
	if !c.responded.Load() { // a wrong URL fails immediately
		return err
	}
	return c.confirmMissingPath(ctx, path, err, send)
}

// doOptional is do for a path that a registry may lack. Its status 404 is a result, so even that of the first request is confirmed.
func (c *Client) doOptional(ctx context.Context, method, path string, body, result any, query ...string) error {
	send := func() error {
		err := c.tryNodes(ctx, method, path, body, result, query)
		if method == http.MethodGet && strings.HasPrefix(path, "/chronik/") && isBlocked(err) {
			return &Error{Status: http.StatusNotFound}
		}
		return err
	}
	return c.confirmMissingPath(ctx, path, c.retry(ctx, IsTemporary, send), send)
}

// isBlocked reports a rejection without a registry's error code, as from a gateway that allows only some paths.
func isBlocked(err error) bool {
	rejection, ok := errors.AsType[*Error](err)
	return ok && rejection.Code == 0 &&
		slices.Contains([]int{http.StatusBadRequest, http.StatusUnauthorized, http.StatusForbidden}, rejection.Status)
}

// retry repeats a request after temporary errors, if the registry has ever responded.
func (c *Client) retry(ctx context.Context, isTemporary func(error) bool, send func() error) error {
	var failedAt time.Time // not the start of the request, because a timeout would exhaust the patience
	for {
		err := send()
		if isFromRegistry(err) || !IsTemporary(err) && !MayLackRoute(err) {
			c.responded.Store(true)
		}
		if !isTemporary(err) {
			return err
		}
		failedAt = cmp.Or(failedAt, time.Now())
		failingFor := time.Since(failedAt)
		if !c.responded.Load() || failingFor >= c.patience {
			return err
		}
		if clock.Sleep(ctx, clock.Backoff(failingFor, shortestPause, longestPause)) != nil {
			return err
		}
	}
}

// confirmMissingPath returns the final result of a request that has returned err. A gateway without a route responds with status 404,
// but only for some time or for some requests. After RetryFor, the client accepts that status only if it recurs while a common path works.
func (c *Client) confirmMissingPath(ctx context.Context, path string, err error, send func() error) error {
	mayPass := func(err error) bool { return IsTemporary(err) || MayLackRoute(err) }
	for range routeChecks {
		if c.patience == 0 || !MayLackRoute(err) {
			break
		}
		err = c.retry(ctx, mayPass, func() error { return c.tryNodes(ctx, http.MethodGet, "/config", nil, nil, nil) })
		if err != nil { // without its status, which would mean that the path is unsupported
			return fmt.Errorf("cannot check whether the registry has the path %s: %v", path, err)
		}
		err = c.retry(ctx, IsTemporary, send)
	}
	return err
}

// MayLackRoute reports status 404 without a registry's error code.
func MayLackRoute(err error) bool {
	rejection, ok := errors.AsType[*Error](err)
	return ok && rejection.Status == http.StatusNotFound && rejection.Code == 0
}

// isFromRegistry reports whether a temporary error shows that the URL is right, which a proxy's error page does not.
func isFromRegistry(err error) bool {
	rejection, ok := errors.AsType[*Error](err)
	return ok && (rejection.Code != 0 || rejection.Status == http.StatusTooManyRequests)
}

// IsTemporary reports whether a request can succeed if it is repeated.
func IsTemporary(err error) bool {
	if rejection, ok := errors.AsType[*Error](err); ok {
		return isUnavailable(err) && rejection.Code != codeCorruptStore
	}
	return errors.As(err, new(*UnreachableError))
}

// tryNodes sends a request to the node that responded last, and to the other nodes if that node is unavailable.
func (c *Client) tryNodes(ctx context.Context, method, path string, body, result any, query []string) error {
	first := int(c.current.Load())
	// Other requests have the same effect if they are repeated, but a second deletion can delete another version.
	// The caller of RetryFor has ruled that out.
	isRepeatable := method != http.MethodDelete || c.patience > 0
	var rejected error
	var unreachable []*UnreachableError
	for attempt := range c.nodes {
		index := (first + attempt) % len(c.nodes)
		var connected atomic.Bool
		nodeCtx := httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }})
		cancel := func() {}
		if deadline, ok := ctx.Deadline(); ok && isRepeatable { // a node that hangs must leave time for the others
			nodeCtx, cancel = context.WithTimeout(nodeCtx, time.Until(deadline)/time.Duration(len(c.nodes)-attempt))
		}
		err := c.nodes[index].do(nodeCtx, method, path, body, result, query)
		cancel()
		if failure, ok := errors.AsType[*UnreachableError](err); ok {
			unreachable = append(unreachable, failure)
			c.nodes[index].closeIdle() // its other connections may be dead too, and each would cost another timeout
		} else if isUnavailable(err) {
			rejected = err
		} else {
			c.current.Store(int32(index))
			return err
		}
		if ctx.Err() != nil || !isRepeatable && connected.Load() {
			return err
		}
	}
	if rejected != nil {
		return rejected
	}
	last := unreachable[len(unreachable)-1]
	last.Earlier = unreachable[:len(unreachable)-1]
	return last
}

// isUnavailable reports the statuses after which Confluent's clients try the next node.
func isUnavailable(err error) bool {
	return slices.Contains([]int{
		http.StatusRequestTimeout, http.StatusTooManyRequests,
		http.StatusInternalServerError, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout,
	}, Status(err))
}
