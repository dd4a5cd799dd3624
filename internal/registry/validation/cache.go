package validation

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chronik-stream/chronik/internal/registry/state"
	"github.com/chronik-stream/chronik/internal/schema"
)

const (
	// cacheBytes bounds the texts and subjects of the cached schemas.
	cacheBytes = 16 << 20
	// entryBytes and subjectBytes are charged in addition to the texts.
	entryBytes, subjectBytes = 1024, 48
)

// compiledFactors has the approximate memory of a compiled schema for each byte of its text, as measured for many short fields.
var compiledFactors = map[schema.Type]int64{schema.Avro: 16, schema.JSON: 24, schema.Protobuf: 64}

// definition is the content of a schema. The definition of an ID changes only if the registry's topic is
// deleted.
type definition struct {
	kind         schema.Type
	text         string
	dependencies []schema.Dependency
	compiled     atomic.Pointer[compiled] // nil until a topic needs a record name or decodes a payload
	charged      int64                    // the memory of compiled, once the cache has counted it; guarded by cache.mu
}

type compiled struct {
	schema *schema.Schema
	err    error
}

func (d *definition) equals(other *definition) bool {
	return d.kind == other.kind && d.text == other.text && slices.Equal(d.dependencies, other.dependencies)
}

func (d *definition) textBytes() int {
	size := len(d.text)
	for _, dependency := range d.dependencies {
		size += len(dependency.Text)
	}
	return size
}

func (d *definition) compile() {
	if d.compiled.Load() == nil {
		s, err := schema.Parse(d.kind, d.text, d.dependencies)
		d.compiled.Store(&compiled{s, err})
	}
}

// entry is the result of one lookup. A refresh replaces it.
type entry struct {
	*definition
	subjects   map[string]struct{} // those in which the schema has an undeleted version
	fetched    time.Time           // the start of the lookup
	size       int
	refreshing atomic.Bool
}

// cache keeps schemas without a time limit, so that they still pass in a later outage.
type cache struct {
	limit         int
	compiledLimit int64 // 0 for none

	mu           sync.RWMutex
	entries      map[schema.Key]*entry
	size         int
	compiledSize int64
}

func (c *cache) get(key schema.Key) *entry {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.entries[key]
}

func (c *cache) len() int {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return len(c.entries)
}

// put returns the entry for the result of a lookup, and caches it unless a later lookup has overtaken it.
func (c *cache) put(key schema.Key, r *state.Resolved, fetched time.Time) *entry {
	e := &entry{
		definition: &definition{kind: r.Type, text: r.Text, dependencies: r.Dependencies},
		subjects:   map[string]struct{}{}, fetched: fetched,
	}
	e.size = entryBytes + e.textBytes()
	for _, m := range r.Subjects {
		if !m.Deleted {
			e.subjects[m.Subject] = struct{}{}
			e.size += subjectBytes + len(m.Subject)
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if old := c.entries[key]; old != nil {
		if old.equals(e.definition) {
			e.definition = old.definition // keep its compiled form
		}
		if old.fetched.After(fetched) {
			return e
		}
	}
	c.removeLocked(key)
	for c.size+e.size > c.limit && len(c.entries) > 0 {
		c.removeLocked(c.victimLocked(func(*entry) bool { return true }))
	}
	c.entries[key] = e
	c.size += e.size
	c.compiledSize += e.charged
	return e
}

// charge counts the compiled form of a cached definition, and evicts other compiled schemas to make room for it.
func (c *cache) charge(key schema.Key, d *definition) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e := c.entries[key]; e == nil || e.definition != d || d.charged > 0 {
		return
	}
	size := compiledFactors[d.kind] * int64(d.textBytes())
	for c.compiledLimit > 0 && c.compiledSize+size > c.compiledLimit && c.compiledSize > 0 {
		c.removeLocked(c.victimLocked(func(e *entry) bool { return e.charged > 0 }))
	}
	d.charged = size
	c.compiledSize += size
}

// victimLocked returns the oldest of a few arbitrary eligible entries. Those in use are refreshed, so they are young.
func (c *cache) victimLocked(eligible func(*entry) bool) (victim schema.Key) {
	const samples = 16
	var oldest *entry
	seen := 0
	for key, e := range c.entries {
		if !eligible(e) {
			continue
		}
		if oldest == nil || e.fetched.Before(oldest.fetched) {
			victim, oldest = key, e
		}
		seen++
		if seen == samples {
			break
		}
	}
	return victim
}

func (c *cache) remove(key schema.Key) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.removeLocked(key)
}

func (c *cache) removeLocked(key schema.Key) {
	if e := c.entries[key]; e != nil {
		c.size -= e.size
		c.compiledSize -= e.charged
		delete(c.entries, key)
	}
}
