package s3

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"golang.org/x/sync/singleflight"

	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/objectstore/httpstore"
)

const (
	retrieveTimeout = 10 * time.Second
	retryInterval   = 10 * time.Second // after a failed renewal of credentials that are still valid
	rereadInterval  = time.Minute      // for credentials that do not expire, so that a changed file takes effect
)

// identity caches the credentials of a source. Requests call refresh first, and the client only reads the cache,
// because it would retrieve credentials under a mutex and without a deadline.
type identity struct {
	source    source
	transport http.RoundTripper
	renewals  singleflight.Group
	current   atomic.Pointer[lease]
}

type lease struct {
	credentials.Value
	renewAt time.Time
}

func newIdentity(s source, transport http.RoundTripper) *identity {
	id := &identity{source: s, transport: transport}
	id.current.Store(new(lease))
	return id
}

// refresh returns nil if the cache has valid credentials. It waits for a renewal only if they have expired.
func (id *identity) refresh(ctx context.Context) error {
	current := id.current.Load()
	if time.Now().Before(current.renewAt) {
		return nil
	}
	renewed := id.renewals.DoChan("", func() (any, error) { return nil, id.renew() })
	if time.Until(current.Expiration) > retryInterval {
		return nil
	}
	var err error
	select {
	case result := <-renewed:
		err = result.Err
	case <-ctx.Done():
		err = ctx.Err()
	}
	if err == nil {
		return nil
	}
	_, transient := errors.AsType[*objectstore.TransientError](err)
	err = fmt.Errorf("cannot get credentials from %s: %w; fix that, or set remote.storage.access.key.id and remote.storage.secret.key", id.source.name, err)
	if transient {
		return objectstore.Transient(err)
	}
	return err
}

// distrust schedules an early renewal after a denied request, because the credentials may have been revoked. The delay
// limits the load on their source if a permission is missing.
func (id *identity) distrust() {
	current, soon := id.current.Load(), time.Now().Add(retryInterval)
	if current.renewAt.After(soon) {
		id.current.CompareAndSwap(current, &lease{current.Value, soon})
	}
}

// issuer is the transport of one renewal. It detects a service that is briefly unavailable, which the client's errors
// do not reveal. A service that cannot be reached at all is usually absent, so that is reported immediately.
type issuer struct {
	next        http.RoundTripper
	unavailable atomic.Bool
}

// RoundTrip implements http.RoundTripper.
func (t *issuer) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := t.next.RoundTrip(r)
	if errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) || err == nil && httpstore.IsTransient(response.StatusCode) {
		t.unavailable.Store(true)
	}
	return response, err
}

func (id *identity) renew() error {
	service := &issuer{next: id.transport}
	value, err := id.source.retrieve(&credentials.CredContext{Client: &http.Client{Transport: service, Timeout: retrieveTimeout}})
	if err != nil && service.unavailable.Load() {
		err = objectstore.Transient(err)
	}
	isBearerToken := value.SignerType.IsAnonymous() && value.SessionToken != ""
	if err == nil && !isBearerToken && (value.AccessKeyID == "" || value.SecretAccessKey == "") {
		err = errors.New("the access key ID or its secret is missing")
	}
	now := time.Now()
	switch previous := id.current.Load(); {
	case err == nil && value.Expiration.IsZero():
		id.current.Store(&lease{value, now.Add(rereadInterval)})
	case err == nil:
		id.current.Store(&lease{value, now.Add(value.Expiration.Sub(now) / 2)})
	case previous.Expiration.Sub(now) > retryInterval:
		id.current.Store(&lease{previous.Value, now.Add(retryInterval)})
	}
	return err
}

// describe returns the code and message of an error response, without the credentials.
func (id *identity) describe(response minio.ErrorResponse) string {
	return id.redact(response.Code + ": " + strings.TrimSuffix(response.Error(), "."))
}

func (id *identity) redact(text string) string {
	current := id.current.Load()
	return objectstore.Redact(text, current.SecretAccessKey, current.SessionToken)
}

// Retrieve implements credentials.Provider.
func (id *identity) Retrieve() (credentials.Value, error) { return id.current.Load().Value, nil }

// RetrieveWithCredContext implements credentials.Provider.
func (id *identity) RetrieveWithCredContext(*credentials.CredContext) (credentials.Value, error) {
	return id.Retrieve()
}

// IsExpired implements credentials.Provider. It disables the client's cache.
func (*identity) IsExpired() bool { return true }
