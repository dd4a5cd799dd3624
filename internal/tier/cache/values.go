package cache

import (
	"container/list"
	"context"
	"time"
)

const (
	// valueIdle is how long an unused value stays. It spans the usual intervals between metric scrapes.
	valueIdle = 2 * time.Minute
	// valueOverhead estimates the memory of an entry without its value.
	valueOverhead = 512
)

// Values is a least-recently-used cache of immutable values in memory.
type Values struct {
	*loader
	capacity int64

	entries map[any]*value
	order   list.List // of *value, least recently used first
	used    int64
}

type value struct {
	load
	key, content any
	size         int64
	usedAt       time.Time
	place        *list.Element
}

// LoadFunc returns a value and its approximate size in memory.
type LoadFunc func(ctx context.Context) (content any, size int64, err error)

// NewValues returns a cache of about capacity bytes.
func NewValues(capacity int64) *Values {
	return &Values{loader: newLoader(), capacity: capacity, entries: map[any]*value{}}
}

// Get returns the value for a comparable key without blocking. When a load ends, the cache calls the last notify
// function that was passed for its key. notify may be nil.
func (c *Values) Get(key any, f LoadFunc, notify func()) (any, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	v, err := c.requestLocked(key, f)
	if err != nil {
		return nil, err
	}
	if v.running != nil && notify != nil {
		v.notify = notify
	}
	return v.result()
}

// Wait is Get for a caller that can wait for the load. It returns a cached value even if ctx is done.
func (c *Values) Wait(ctx context.Context, key any, f LoadFunc) (any, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	v, err := c.requestLocked(key, f)
	if err != nil {
		return nil, err
	}
	if running := v.running; running != nil {
		c.mu.Unlock()
		select {
		case <-running:
		case <-ctx.Done():
			err = context.Cause(ctx)
		}
		c.mu.Lock()
	}
	if err != nil {
		return nil, err
	}
	return v.result()
}

func (v *value) result() (any, error) {
	if v.err != nil {
		return nil, v.err
	}
	return v.content, nil
}

func (c *Values) requestLocked(key any, f LoadFunc) (*value, error) {
	v := c.entries[key]
	if v == nil || v.due() {
		if err := c.admitLocked(); err != nil {
			return nil, err
		}
		if v == nil {
			v = &value{load: load{err: ErrPending}, key: key}
			c.entries[key], v.place = v, c.order.PushBack(v)
		}
		c.startLocked(&v.load, func() error { return c.fill(v, f) })
	}
	c.touchLocked(v)
	return v, nil
}

func (c *Values) fill(v *value, f LoadFunc) error {
	content, size, err := f(c.ctx)
	// An oversized value must not evict the others that its reader needs, or that reader would never progress.
	size = min(size+valueOverhead, c.capacity/4)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.used += size - v.size
	v.content, v.size = content, size
	c.touchLocked(v)
	c.evictLocked(func(*value) bool { return c.used > c.capacity })
	return err
}

func (c *Values) touchLocked(v *value) {
	v.usedAt = time.Now()
	c.order.MoveToBack(v.place)
}

// evictLocked removes the least recently used values while a condition holds.
func (c *Values) evictLocked(while func(*value) bool) {
	for e := c.order.Front(); e != nil && while(e.Value.(*value)); {
		v := e.Value.(*value)
		if e = e.Next(); v.running == nil {
			c.order.Remove(v.place)
			delete(c.entries, v.key)
			c.used -= v.size
		}
	}
}

// Expire removes idle values.
func (c *Values) Expire() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.evictLocked(func(v *value) bool { return time.Since(v.usedAt) >= valueIdle })
}

// Size returns the bytes in use.
func (c *Values) Size() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.used
}

// Close cancels the loads and waits for them.
func (c *Values) Close() { c.stop() }
