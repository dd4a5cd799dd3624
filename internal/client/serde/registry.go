package serde

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/chronik-stream/chronik/internal/client/subjects"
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
	// maxTextBytes bounds the texts of the cached schemas, each with its references. A compiled schema takes about 25 times as much.
	// The largest key schema and the largest value schema of the built-in registry fit together.
	maxTextBytes = 8 << 20
)

// Registry is a caching client of a schema registry.
type Registry struct {
	client *subjects.Client

	lookups  sync.Mutex    // held during a lookup, which therefore does not delay cached schemas
	patience time.Duration // see WaitFor
	minPause time.Duration // between a failed lookup and recheckAt
	failing  bool          // the last lookup has ended with a temporary error

	mu        sync.Mutex
	schemas   map[cacheKey]*Schema
	textBytes int // the sum of the schemas' textBytes
	failures  map[cacheKey]error
	misses    map[origin]int
	retryAt   time.Time // when failures and misses expire
	down      error     // applies to all ids that are not cached
	recheckAt time.Time // when down expires, and failed lookups are repeated until one fails again
	// turns delays the next lookup of an id that is still missing. A frequent one would otherwise take every recheck.
	turns map[cacheKey]time.Time
}

// cacheKey identifies a schema. Unlike a GUID, an ID can have another meaning for each subject.
type cacheKey struct {
	id      schema.Key
	subject string
}

// NewRegistry returns an empty cache of a client's schemas.
func NewRegistry(client *subjects.Client) *Registry {
	return &Registry{
		client: client, minPause: time.Second,
		schemas: map[cacheKey]*Schema{}, failures: map[cacheKey]error{}, misses: map[origin]int{}, turns: map[cacheKey]time.Time{},
	}
}

// Client returns the client that fills the cache.
func (r *Registry) Client() *subjects.Client { return r.client }

// WaitFor makes the first lookup of each outage wait for the registry. It suits a single reader that cannot return to a record.
// The client must have no other user.
func (r *Registry) WaitFor(patience time.Duration) { r.patience = patience }

func (r *Registry) schema(ctx context.Context, id schema.Key, from origin) (*Schema, error) {
	key := cacheKey{id: id}
	if id.ID != 0 {
		key.subject = from.subject()
	}
	if s, err := r.cached(key, from); s != nil || err != nil {
		return s, err
	}
	r.lookups.Lock()
	defer r.lookups.Unlock()
	if s, err := r.cached(key, from); s != nil || err != nil {
		return s, err
	}
	start := time.Now()
	// The result is shared, so one caller's cancellation must not be remembered as a failure.
	s, err := r.fetchWithin(context.WithoutCancel(ctx), key, lookupTimeout)
	cost := time.Since(start)
	lacksRoute := r.patience > 0 && subjects.MayLackRoute(err)
	if r.patience > 0 && (subjects.IsTemporary(err) || lacksRoute) && !r.hasWaitedFor(key) {
		r.client.RetryFor(r.patience)
		s, err = r.fetchWithin(ctx, key, r.patience+lookupTimeout)
		r.client.RetryFor(0)
	}
	r.failing = subjects.IsTemporary(err) || lacksRoute && err != nil && !subjects.IsNotFound(err)

	r.mu.Lock()
	defer r.mu.Unlock()
	if err != nil {
		pause := max(min(10*cost, retryAfter), r.minPause) // an immediate failure is cheap to repeat
		r.recheckAt = time.Now().Add(pause)
		if !r.failing && r.failures[key] != nil {
			r.turns[key] = time.Now().Add(time.Duration(len(r.failures)) * pause)
		}
		return nil, r.recordFailure(key, from, err)
	}
	delete(r.failures, key)
	clear(r.turns) // the missing ids may have arrived too
	r.store(key, s)
	return s, nil
}

// store caches a schema, and evicts arbitrary others to make room. The caller holds mu.
func (r *Registry) store(key cacheKey, s *Schema) {
	r.textBytes += s.textBytes
	for evicted, old := range r.schemas {
		if len(r.schemas) < maxSchemas && r.textBytes <= maxTextBytes {
			break
		}
		r.textBytes -= old.textBytes
		delete(r.schemas, evicted)
	}
	r.schemas[key] = s
}

// hasWaitedFor reports whether a temporary error continues an outage, of the registry or of one schema.
func (r *Registry) hasWaitedFor(key cacheKey) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.failing || subjects.IsTemporary(r.failures[key])
}

// cached returns neither a schema nor an error if the id needs a lookup.
func (r *Registry) cached(key cacheKey, from origin) (*Schema, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if s := r.schemas[key]; s != nil {
		return s, nil
	}
	if time.Now().After(r.retryAt) {
		clear(r.failures)
		clear(r.misses)
		clear(r.turns)
	}
	if r.misses[from] >= maxFailures && r.failures[key] == nil {
		return nil, fmt.Errorf("schema %v was not requested from the registry, after %d failed lookups for similar data within %v",
			key.id, maxFailures, retryAfter)
	}
	if time.Now().After(r.recheckAt) && time.Now().After(r.turns[key]) {
		r.down = nil
		return nil, nil
	}
	return nil, cmp.Or(r.failures[key], r.down)
}

func (r *Registry) recordFailure(key cacheKey, from origin, err error) error {
	if unreachable, ok := errors.AsType[*subjects.UnreachableError](err); ok {
		remedy := "check that it is running"
		if unreachable.InHandshake() {
			remedy = "check the ssl.* client properties, and the registry's certificate"
		}
		r.down = fmt.Errorf("%w; %s", unreachable, remedy)
		return r.down
	}
	if len(r.misses) == 0 {
		r.retryAt = time.Now().Add(retryAfter)
	}
	if r.failures[key] == nil {
		r.misses[from]++
	}
	if subjects.MayNeedTLS(err) {
		err = fmt.Errorf("%w; if the registry uses TLS, start its URL with https://", err)
	}
	r.failures[key] = fmt.Errorf("cannot load schema %v from the registry at %s: %w", key.id, r.client.Host(), err)
	return r.failures[key]
}

// IsLookupFailure reports whether a payload's error is from a request that does not show whether its schema exists.
func IsLookupFailure(err error) bool {
	return errors.As(err, new(*subjects.UnreachableError)) || errors.As(err, new(requestError)) && !subjects.IsNotFound(err)
}

// requestError marks the error of a request, as opposed to an error in the schema that it has returned.
type requestError struct{ error }

func (e requestError) Unwrap() error { return e.error }

// LookupFailure returns why the registry has not served a schema of the record, which may therefore match a filter once it does.
func (d *Decoded) LookupFailure() error {
	for _, err := range []error{d.Value.Err, d.Key.Err} {
		if IsLookupFailure(err) {
			return err
		}
	}
	return nil
}

func (r *Registry) lookup(ctx context.Context, key cacheKey) (subjects.Version, error) {
	if key.id.ID != 0 {
		return r.client.ByIDIn(ctx, int(key.id.ID), key.subject)
	}
	return r.client.ByGUID(ctx, key.id.GUID.String())
}

func (r *Registry) fetchWithin(ctx context.Context, key cacheKey, timeout time.Duration) (*Schema, error) {
	lookupCtx, cancelLookup := context.WithTimeout(ctx, timeout)
	defer cancelLookup()
	stored, err := r.lookup(lookupCtx, key)
	if err != nil {
		return nil, requestError{err}
	}
	s, kind := &Schema{Name: "schema " + key.id.String(), Source: stored.Text, textBytes: len(stored.Text)}, schema.Type(stored.Type)
	s.onlyForValues = sync.OnceValue(func() bool { return r.isOnlyForValues(key) })
	if kind == schema.JSON {
		s.Format, s.decode = JSONSchema, decodeJSON
		return s, nil
	}
	used, conflict, err := dependenciesWithin(ctx, stored, r.client.Version, timeout)
	for _, d := range used {
		s.textBytes += len(d.Text)
	}
	if conflict != "" {
		s.doubt = fmt.Errorf("%w: in %s, %s; decode them with the writer's schema, with --value-schema or --key-schema",
			ErrDoubtful, s.Name, conflict)
	}
	switch {
	case err != nil:
		return nil, err
	case kind == schema.Avro:
		return s, s.compileAvro(used)
	case kind == schema.Protobuf:
		return s, s.compileProtobuf("", protobuf.Imports(used))
	}
	return nil, fmt.Errorf("its type %.40q is not supported", kind)
}

// isOnlyForValues reports whether all subjects of an ID are named for the values of a topic. It is false if they are unknown.
func (r *Registry) isOnlyForValues(key cacheKey) bool {
	r.lookups.Lock()
	defer r.lookups.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), lookupTimeout)
	defer cancel()
	names, err := r.client.SubjectsOf(ctx, int(key.id.ID), key.subject)
	return err == nil && len(names) > 0 && !slices.ContainsFunc(names, func(name string) bool { return !strings.HasSuffix(name, "-value") })
}
