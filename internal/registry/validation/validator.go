// Package validation checks produced records against the schema registry.
//
// Check never blocks, because its caller holds a decompressed batch. If the cache cannot decide, Check returns ErrLookup.
// The caller then releases the batch, calls Lookup, and repeats Check.
//
// The cache can accept a record, but cannot reject one for its subject: the producer may have registered the schema a moment
// ago. Such a rejection needs a lookup that started after the request had arrived.
//
// One mutex guards the cache. Run refreshes the schemas that are in use, and probes the registry during an outage.
package validation

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/chronik-stream/chronik/internal/registry/state"
	"github.com/chronik-stream/chronik/internal/schema"
)

const (
	// refreshAfter is the age at which the use of a cached schema starts a refresh in the background.
	refreshAfter = 2 * time.Second
	// maxAge is the age at which a cached schema needs a lookup before its next use, except during an outage.
	maxAge = 5 * time.Second
	// lookupTimeout bounds the wait for one lookup, during which a connection serves nothing else. Most failovers take less.
	lookupTimeout = 2 * time.Second
	// requestTimeout bounds all lookups of one request.
	requestTimeout = 5 * time.Second
	// probeInterval is the pause between lookups during an outage.
	probeInterval = 200 * time.Millisecond
	// maxRefreshes bounds the refresh queue. If it is full, a schema is not refreshed and expires.
	maxRefreshes = 1024
)

var (
	// ErrLookup reports that Check needs a call of Lookup.
	ErrLookup = errors.New("the batch has schemas that need a lookup")
	// ErrUnavailable reports that a batch is neither accepted nor rejected. The producer should send it again.
	ErrUnavailable = errors.New("cannot validate the records because the schema registry is unavailable")
)

// Registry resolves schemas. Its results must be linearizable, including schemas.ErrNotFound.
type Registry interface {
	Resolve(ctx context.Context, key schema.Key) (*state.Resolved, error)
}

// Validator checks the batches of one broker. It is safe for concurrent use.
type Validator struct {
	registry Registry
	log      *slog.Logger
	metrics  *metrics
	cache    cache

	outage    atomic.Pointer[error] // the cause; nil while lookups succeed
	failed    chan struct{}         // signals that an outage has started
	refreshes chan schema.Key
	compiling chan struct{} // a mutex: one schema is compiled at a time, which bounds the memory

	payloadTimeout time.Duration // for the JSON payloads of a batch
}

// New creates a validator. It starts nothing. compiledBytes bounds the memory of the cached schemas' compiled forms, unless it
// is 0.
func New(registry Registry, compiledBytes int64, log *slog.Logger, reg prometheus.Registerer) *Validator {
	v := &Validator{
		registry: registry, log: log, cache: cache{limit: cacheBytes, compiledLimit: compiledBytes, entries: map[schema.Key]*entry{}},
		failed: make(chan struct{}, 1), refreshes: make(chan schema.Key, maxRefreshes), compiling: make(chan struct{}, 1),
		payloadTimeout: 5 * time.Second,
	}
	v.metrics = newMetrics(reg, v)
	return v
}

// Run refreshes cached schemas and detects the end of outages, until ctx ends.
func (v *Validator) Run(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case key := <-v.refreshes:
			v.resolve(ctx, key)
		case <-v.failed:
			v.awaitRegistry(ctx)
		}
	}
}

// awaitRegistry probes the registry until the outage is over. It does not repeat the failed lookup, whose cause
// may concern only that schema.
func (v *Validator) awaitRegistry(ctx context.Context) {
	for {
		if _, err := v.fetch(ctx, schema.Key{ID: math.MaxInt32}); err == nil {
			v.outage.Store(nil)
			v.log.Info("schema registry is available again for validation")
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(probeInterval):
		}
	}
}

// result is what is known about a schema.
type result struct {
	entry     *entry // nil: unknown, or not registered
	confirmed bool   // the registry reported this after the request had arrived
	err       error  // why the lookup failed; entry is then the cached one
}

// cached returns the cache's entry for a schema, unless it has expired.
func (v *Validator) cached(key schema.Key) *entry {
	e := v.cache.get(key)
	if e == nil {
		return nil
	}
	age := time.Since(e.fetched)
	if age < refreshAfter || v.outage.Load() != nil {
		return e
	}
	if age >= maxAge {
		return nil
	}
	if e.refreshing.CompareAndSwap(false, true) {
		select {
		case v.refreshes <- key:
		default:
		}
	}
	return e
}

// resolve queries the registry and updates the cache. During an outage it fails immediately, because a wait
// would also delay the connection's requests for other topics.
func (v *Validator) resolve(ctx context.Context, key schema.Key) result {
	if cause := v.outage.Load(); cause != nil {
		return result{entry: v.cache.get(key), err: *cause}
	}
	began := time.Now()
	resolved, err := v.fetch(ctx, key)
	switch {
	case err != nil:
		if ctx.Err() == nil && v.outage.CompareAndSwap(nil, &err) {
			v.log.Warn("schema registry is unavailable; only cached schemas pass validation", "error", err)
			v.failed <- struct{}{} // cannot block: Run took the previous token before it cleared outage
		}
		return result{entry: v.cache.get(key), err: err}
	case resolved == nil:
		v.cache.remove(key)
		return result{confirmed: true}
	}
	return result{entry: v.cache.put(key, resolved, began), confirmed: true}
}

// fetch returns nil for a schema that does not exist.
func (v *Validator) fetch(ctx context.Context, key schema.Key) (*state.Resolved, error) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	resolved, err := v.registry.Resolve(ctx, key)
	switch {
	case errors.Is(err, state.ErrNotFound):
		v.metrics.notFound.Inc()
		return nil, nil
	case err != nil:
		v.metrics.failed.Inc()
		return nil, err
	}
	v.metrics.found.Inc()
	return resolved, nil
}

// Request holds the lookups of one Produce request. The zero value is ready to use. It must not outlive the request.
type Request struct {
	results  map[schema.Key]result
	deadline time.Time

	missing  []schema.Key // for the next Lookup
	compile  bool         // the missing schemas must also be compiled
	repeated bool         // the current batch has had a Lookup
}

// Lookup resolves the schemas for which Check has returned ErrLookup. It blocks. Its errors match ErrUnavailable.
func (v *Validator) Lookup(ctx context.Context, r *Request) error {
	if r.results == nil {
		r.results, r.deadline = map[schema.Key]result{}, time.Now().Add(requestTimeout)
	}
	for _, key := range r.missing {
		if time.Now().After(r.deadline) {
			v.metrics.unavailable.Inc()
			return fmt.Errorf("%w: the lookups for the request took more than %v", ErrUnavailable, requestTimeout)
		}
		found := v.resolve(ctx, key)
		r.results[key] = found
		if found.entry != nil && r.compile && found.entry.compiled.Load() == nil {
			v.compiling <- struct{}{}
			found.entry.compile()
			v.cache.charge(key, found.entry.definition)
			<-v.compiling
		}
	}
	r.repeated = true
	return nil
}
