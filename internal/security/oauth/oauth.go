// Package oauth validates the signed tokens of an identity provider (JWT, RFC 7519) against its published keys (JWKS,
// RFC 7517).
//
// A Checker fetches the keys when it starts, periodically, and at most every ten seconds when a token has an unknown
// key. If a fetch fails, the previous keys stay in use. Only public-key signatures are accepted: unsigned tokens and
// tokens signed with a shared secret are rejected.
//
// A Checker has one goroutine, Run. A mutex guards its keys and is not held during a fetch.
package oauth

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/chans"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// Options say where the keys are and what a token must say.
type Options struct {
	URL          string                 // http:, https: or file:
	Allowed      func(url string) error // whether keys may come from there; asked for redirections too
	Issuer       string                 // "": any
	Audience     []string               // one of them; none: any
	SubjectClaim string                 // which claim names the user
	Skew         time.Duration          // how far clocks may differ

	Refresh            time.Duration // how often the keys are fetched
	Retry, LongestWait time.Duration // pauses after a failure: the first, which doubles, and the longest

	Transport http.RoundTripper // for http: and https:
	Clock     clock.Clock
	FS        vfs.FS
	Logger    *slog.Logger
}

const (
	fetchTimeout = 10 * time.Second
	// askEvery is the shortest time between two fetches for the sake of unknown keys.
	askEvery = 10 * time.Second
	maxKeys  = 1 << 20 // bytes
)

// Checker checks tokens.
type Checker struct {
	o      Options
	client http.Client
	wake   chan struct{} // has a token when an unknown key is asked for

	reported string // the last warning about skipped keys; only Run uses it

	mu      sync.Mutex
	keys    keySet
	fetches int           // that have ended
	running chan struct{} // closed when the fetch under way has ended; nil without one
	next    chan struct{} // closed when the next fetch that begins has ended
	asked   time.Time     // when an unknown key was last asked for
	pending bool          // and no fetch has begun since
	failure error         // of the last fetch; newer keys may then be unknown
}

// New returns a Checker without keys.
func New(o Options) *Checker {
	c := &Checker{o: o, wake: make(chan struct{}, 1), next: make(chan struct{})}
	c.client = http.Client{Transport: o.Transport, Timeout: fetchTimeout, CheckRedirect: func(r *http.Request, via []*http.Request) error {
		if len(via) > 3 {
			return errors.New("too many redirects")
		}
		return o.Allowed(r.URL.String())
	}}
	return c
}

// ErrUndecided: a token could not be checked, because this node has no keys yet, or no time. It may be good.
var ErrUndecided = errors.New("oauth: cannot validate the token now")

// Check returns what a token says, or why it is refused. It may wait for keys. inTurn, if not nil, calls a function that occupies a processor.
func (c *Checker) Check(ctx context.Context, token string, inTurn func(func()) error) (Token, error) {
	var claims []byte
	var err error
	// Keys that came while the token was checked may have the missing one; then there is still a fetch to ask for.
	for range 3 {
		c.mu.Lock()
		keys, fetches := c.keys, c.fetches
		c.mu.Unlock()
		look := func() { claims, err = verify(token, keys) }
		if inTurn == nil {
			look()
		} else if err := inTurn(look); err != nil {
			return Token{}, fmt.Errorf("%w: %w", ErrUndecided, err)
		}
		if err == nil {
			return c.o.check(claims, c.o.Clock.NowMillis())
		}
		if !errors.Is(err, errNoKey) {
			return Token{}, err
		}
		newer := c.newer(fetches)
		if newer == nil {
			return Token{}, c.unknownKey(err)
		}
		select {
		case <-newer:
		case <-ctx.Done():
			return Token{}, fmt.Errorf("%w: %w", ErrUndecided, ctx.Err())
		}
	}
	return Token{}, c.unknownKey(err)
}

// unknownKey is the error of a token whose key is not among those that this node has. The provider may have others, if they could not be fetched.
func (c *Checker) unknownKey(err error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.failure != nil || len(c.keys.usable) == 0 {
		return fmt.Errorf("%w: the JWKS has not been fetched", ErrUndecided)
	}
	return err
}

var closed = func() chan struct{} {
	c := make(chan struct{})
	close(c)
	return c
}()

// newer returns what is closed when there may be other keys than after that many fetches, and has them fetched for it. It is nil if they were a moment ago.
func (c *Checker) newer(fetches int) <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.fetches != fetches:
		return closed
	case c.pending:
		return c.next
	case !c.asked.IsZero() && time.Since(c.asked) < askEvery:
		return c.running
	}
	c.asked, c.pending = time.Now(), true
	chans.Signal(c.wake)
	return c.next
}

// Run fetches the keys until ctx ends.
func (c *Checker) Run(ctx context.Context) error {
	pause := time.Duration(0)
	for {
		wait := max(c.o.Refresh, time.Second)
		if err := c.fetch(ctx); err != nil && ctx.Err() == nil {
			if pause == 0 {
				from, _ := url.Parse(c.o.URL)
				c.o.Logger.Warn("cannot fetch JWKS; keeping the current keys", "url", from.Redacted(), "error", err)
			}
			pause = min(max(2*pause, c.o.Retry, time.Millisecond), max(c.o.LongestWait, time.Millisecond))
			wait = pause
		} else {
			pause = 0
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-c.wake:
		case <-time.After(wait):
		}
	}
}

// fetch replaces the keys, and wakes who waits for them also after a failure.
func (c *Checker) fetch(ctx context.Context) error {
	c.mu.Lock()
	ended := c.next
	c.running, c.next, c.pending = ended, make(chan struct{}), false
	c.mu.Unlock()
	keys, err := c.read(ctx)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.failure = err
	if err == nil {
		c.keys = keys
	}
	c.fetches++
	c.running = nil
	close(ended)
	return err
}

// Probe reports whether the provider has usable keys. It must not run concurrently with Run.
func (c *Checker) Probe(ctx context.Context) error {
	_, err := c.read(ctx)
	return err
}

func (c *Checker) read(ctx context.Context) (keySet, error) {
	content, err := c.content(ctx)
	if err != nil {
		return keySet{}, err
	}
	set, err := parseKeys(content)
	if err == nil {
		c.report(set.skipped)
	}
	return set, err
}

// report logs the first signing key that cannot be used, unless the previous fetch has logged the same.
func (c *Checker) report(skipped []skippedKey) {
	skipped = slices.DeleteFunc(slices.Clone(skipped), func(k skippedKey) bool { return errors.Is(k.why, errOtherUse) })
	previous := c.reported
	if c.reported = ""; len(skipped) == 0 {
		return
	}
	if c.reported = skipped[0].Error(); c.reported != previous {
		c.o.Logger.Warn("skipped unusable JWKS keys", "count", len(skipped), "error", c.reported)
	}
}

func (c *Checker) content(ctx context.Context) ([]byte, error) {
	u, err := url.Parse(c.o.URL)
	if err != nil {
		return nil, errors.New("invalid JWKS URL") // err has its text, and so perhaps a password
	}
	if u.Scheme == "file" {
		return vfs.ReadNamed(c.o.FS, u.Path, maxKeys)
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, c.o.URL, nil)
	if err != nil {
		return nil, err
	}
	resp, err := c.client.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("unexpected HTTP status %s", resp.Status)
	}
	content, err := io.ReadAll(io.LimitReader(resp.Body, maxKeys+1))
	if err == nil && len(content) > maxKeys {
		err = errors.New("the response exceeds 1 MiB")
	}
	return content, err
}
