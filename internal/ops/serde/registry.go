package serde

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/chronik-stream/chronik/internal/ops"
	"github.com/chronik-stream/chronik/internal/schema"
	"github.com/chronik-stream/chronik/internal/schema/protobuf"
)

const (
	lookupTimeout = 5 * time.Second
	// retryAfter is how long failures are remembered, so that a search does not wait for the registry at each record.
	retryAfter = 30 * time.Second
	// maxFailures bounds the failed lookups of one origin within retryAfter. Binary data may look like any number of
	// schema ids, and must not stop the lookups for other data.
	maxFailures = 200
	maxSchemas  = 1000
)

// Registry is a caching client of a schema registry.
type Registry struct {
	client *sr.Client
	host   string

	lookups sync.Mutex // held during a lookup, which therefore does not delay cached schemas

	mu       sync.Mutex
	schemas  map[schema.Key]*Schema
	failures map[schema.Key]error
	misses   map[origin]int
	down     error     // applies to all ids that are not cached
	retryAt  time.Time // when failures, misses and down expire
}

// NewRegistry returns a client for a URL, which may contain a user and a password. Errors never quote those.
func NewRegistry(address string) (*Registry, error) {
	u, err := url.Parse(address)
	if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" || strings.Contains(u.Path+u.RawQuery+u.Fragment, "@") {
		return nil, errors.New("expected a URL such as http://localhost:8081, with special characters in a password percent-encoded")
	}
	opts := []sr.ClientOpt{sr.UserAgent("chronik-server")}
	if u.User != nil {
		password, _ := u.User.Password()
		opts = append(opts, sr.BasicAuth(u.User.Username(), password))
		u.User = nil
	}
	client, err := sr.NewClient(append(opts, sr.URLs(strings.TrimRight(u.String(), "/")))...)
	return &Registry{
		client: client, host: u.Host, schemas: map[schema.Key]*Schema{}, failures: map[schema.Key]error{}, misses: map[origin]int{},
	}, err
}

func (r *Registry) schema(ctx context.Context, id schema.Key, from origin) (*Schema, error) {
	if s, err := r.cached(id, from); s != nil || err != nil {
		return s, err
	}
	r.lookups.Lock()
	defer r.lookups.Unlock()
	if s, err := r.cached(id, from); s != nil || err != nil {
		return s, err
	}
	// The result is shared, so one caller's cancellation must not be remembered as a failure.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lookupTimeout)
	defer cancel()
	s, err := r.fetch(ctx, id)

	r.mu.Lock()
	defer r.mu.Unlock()
	if err != nil {
		r.misses[from]++
		return nil, r.recordFailure(id, err)
	}
	if len(r.schemas) >= maxSchemas {
		clear(r.schemas)
	}
	r.schemas[id] = s
	return s, nil
}

// cached returns neither a schema nor an error if the id needs a lookup.
func (r *Registry) cached(id schema.Key, from origin) (*Schema, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if s := r.schemas[id]; s != nil {
		return s, nil
	}
	if time.Now().After(r.retryAt) {
		clear(r.failures)
		clear(r.misses)
		r.down = nil
	}
	if r.misses[from] >= maxFailures && r.failures[id] == nil {
		return nil, fmt.Errorf("schema %v was not requested from the registry, after %d failed lookups for similar data within %v", id, maxFailures, retryAfter)
	}
	return nil, cmp.Or(r.failures[id], r.down)
}

func (r *Registry) recordFailure(id schema.Key, err error) error {
	if len(r.failures) == 0 {
		r.retryAt = time.Now().Add(retryAfter)
	}
	if unreachable, ok := errors.AsType[*url.Error](err); ok {
		r.down = fmt.Errorf("cannot reach the schema registry at %s: %w; check that it is running", r.host, ops.Cause(unreachable.Err))
		return r.down
	}
	if response, ok := errors.AsType[*sr.ResponseError](err); ok { // its text may be a proxy's whole page
		err = fmt.Errorf("HTTP %d %s", response.StatusCode, cmp.Or(response.Message, http.StatusText(response.StatusCode)))
	}
	r.failures[id] = fmt.Errorf("cannot load schema %v from the registry at %s: %w", id, r.host, err)
	return r.failures[id]
}

func (r *Registry) lookup(ctx context.Context, key schema.Key) (sr.Schema, error) {
	if key.ID != 0 {
		return r.client.SchemaByID(ctx, int(key.ID))
	}
	found, err := r.client.SchemaByGUID(ctx, key.GUID.String())
	return found.Schema, err
}

func (r *Registry) fetch(ctx context.Context, id schema.Key) (*Schema, error) {
	stored, err := r.lookup(ctx, id)
	if err != nil {
		return nil, err
	}
	s := &Schema{Name: "schema " + id.String(), Source: stored.Schema}
	if stored.Type == sr.TypeJSON {
		s.Format, s.decode = JSONSchema, decodeJSON
		return s, nil
	}
	references, err := r.dependencies(ctx, stored)
	if err != nil {
		return nil, err
	}
	if stored.Type == sr.TypeAvro {
		return s, s.compileAvro(references)
	}
	return s, s.compileProtobuf("", protobuf.Imports(references))
}

func (r *Registry) dependencies(ctx context.Context, s sr.Schema) ([]schema.Dependency, error) {
	return schema.Resolve(referencesOf(s), func(subject string, version int) (string, []schema.Reference, error) {
		// Old records may need a version that has since been soft-deleted.
		used, err := r.client.SchemaByVersion(sr.WithParams(ctx, sr.ShowDeleted), subject, version)
		return used.Schema.Schema, referencesOf(used.Schema), err
	})
}

func referencesOf(s sr.Schema) (list []schema.Reference) {
	for _, ref := range s.References {
		list = append(list, schema.Reference(ref))
	}
	return list
}
