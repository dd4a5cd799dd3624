package storetest

import (
	"cmp"
	"context"
	"errors"
	"io"
	"iter"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
)

// NewMem returns an empty directory store on a file system in memory.
func NewMem() objectstore.Store { return objectstore.NewDir(vfstest.NewMem(), "/") }

// ErrInjected is the default error of a rule.
var ErrInjected = errors.New("injected store failure")

// Op is a set of request types.
type Op uint8

// The request types.
const (
	Put Op = 1 << iota
	Get
	List
	Delete
	All = Put | Get | List | Delete
)

// Mode is what a rule does to a request.
type Mode uint8

// The modes.
const (
	Slow         Mode = iota // the request succeeds after the delay
	Fail                     // it fails after the delay, without effect
	Hang                     // it waits until the rule is healed, and then succeeds
	LoseResponse             // it takes effect after the delay, and fails
	Late                     // it fails immediately, and takes effect after a delay that is not 0, or when the rule is healed
	Corrupt                  // a download has a wrong first byte, but the object stays intact
)

// Rule selects requests and their fault. The first matching rule applies.
type Rule struct {
	Ops   Op          // 0 means All
	Key   string      // a substring of the key or prefix
	When  func() bool // an optional further condition; calls are serialized, and must not use the store
	Times int         // the number of requests to affect; 0 means no limit
	Delay time.Duration
	Mode  Mode
	Err   error // nil means ErrInjected
}

// CorruptDownload returns a rule that corrupts one download, after skipping some.
func CorruptDownload(skip int64) Rule {
	return Rule{Ops: Get, Mode: Corrupt, Times: 1, When: func() bool {
		skip--
		return skip < 0
	}}
}

type injection struct {
	Rule
	fired  int
	healed chan struct{}
	late   sync.WaitGroup
}

// Faults wraps a store, counts its requests, and applies rules to them.
type Faults struct {
	store   objectstore.Store
	waiting atomic.Int64

	mu       sync.Mutex
	rules    []*injection
	requests map[Op]int64
	bytes    map[Op]int64
}

// NewFaults wraps a store. Without rules it only counts.
func NewFaults(store objectstore.Store) *Faults {
	return &Faults{store: store, requests: map[Op]int64{}, bytes: map[Op]int64{}}
}

// Inject adds a rule. The returned function removes it, releases the requests that it holds, and waits for its late
// requests to take effect.
func (f *Faults) Inject(r Rule) (heal func()) {
	r.Ops, r.Err = cmp.Or(r.Ops, All), cmp.Or(r.Err, ErrInjected)
	in := &injection{Rule: r, healed: make(chan struct{})}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.rules = append(f.rules, in)
	return func() { f.heal(in) }
}

// Heal heals all rules.
func (f *Faults) Heal() {
	f.mu.Lock()
	rules := slices.Clone(f.rules)
	f.mu.Unlock()
	for _, in := range rules {
		f.heal(in)
	}
}

func (f *Faults) heal(in *injection) {
	f.mu.Lock()
	if i := slices.Index(f.rules, in); i >= 0 {
		f.rules = slices.Delete(f.rules, i, i+1)
		close(in.healed)
	}
	f.mu.Unlock()
	in.late.Wait()
}

// Count returns the number of requests of these types, including failed requests.
func (f *Faults) Count(ops Op) int64 { return f.sum(f.requests, ops) }

// Bytes returns the bytes that Put has stored and that were read from Get.
func (f *Faults) Bytes(ops Op) int64 { return f.sum(f.bytes, ops) }

// Waiting returns the number of requests that rules currently hold.
func (f *Faults) Waiting() int { return int(f.waiting.Load()) }

func (f *Faults) sum(counts map[Op]int64, ops Op) (total int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for op, n := range counts {
		if op&ops != 0 {
			total += n
		}
	}
	return total
}

func (f *Faults) addBytes(op Op, n int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.bytes[op] += n
}

// match counts a request and returns its rule, or nil. The caller must pass the rule to apply.
func (f *Faults) match(op Op, key string) *injection {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.requests[op]++
	for _, in := range f.rules {
		if in.Ops&op != 0 && strings.Contains(key, in.Key) && (in.Times == 0 || in.fired < in.Times) && (in.When == nil || in.When()) {
			in.fired++
			if in.Mode == Late {
				in.late.Add(1)
			}
			return in
		}
	}
	return nil
}

func (f *Faults) apply(ctx context.Context, in *injection, effect func(context.Context) error) error {
	if in == nil {
		return effect(ctx)
	}
	if in.Mode == Late {
		go func() {
			defer in.late.Done()
			detached := context.WithoutCancel(ctx)
			f.hold(detached, in)
			_ = effect(detached) // the caller is gone
		}()
		return in.Err
	}
	f.hold(ctx, in)
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case in.Mode == Fail:
		return in.Err
	case in.Mode == LoseResponse:
		return cmp.Or(effect(ctx), in.Err)
	}
	return effect(ctx)
}

func (f *Faults) hold(ctx context.Context, in *injection) {
	f.waiting.Add(1)
	defer f.waiting.Add(-1)
	var elapsed <-chan time.Time
	if untilHealed := in.Mode == Hang || in.Mode == Late && in.Delay == 0; !untilHealed {
		elapsed = time.After(in.Delay)
	}
	select {
	case <-elapsed:
	case <-in.healed:
	case <-ctx.Done():
	}
}

func noEffect(context.Context) error { return nil }

// Put implements objectstore.Store.
func (f *Faults) Put(ctx context.Context, key string, src io.ReaderAt, size int64) error {
	in := f.match(Put, key)
	if in != nil && in.Mode == Late {
		var sent strings.Builder
		_, _ = io.Copy(&sent, io.NewSectionReader(src, 0, size)) // the store rejects a short source
		src = strings.NewReader(sent.String())
	}
	return f.apply(ctx, in, func(ctx context.Context) error {
		err := f.store.Put(ctx, key, src, size)
		if err == nil {
			f.addBytes(Put, size)
		}
		return err
	})
}

// Get implements objectstore.Store.
func (f *Faults) Get(ctx context.Context, key string, off, length int64) (io.ReadCloser, error) {
	in := f.match(Get, key)
	if err := f.apply(ctx, in, noEffect); err != nil {
		return nil, err
	}
	body, err := f.store.Get(ctx, key, off, length)
	if err != nil {
		return nil, err
	}
	if in != nil && in.Mode == Corrupt {
		body = &corruptBody{ReadCloser: body}
	}
	return countedBody{body, f}, nil
}

type corruptBody struct {
	io.ReadCloser
	changed bool
}

func (b *corruptBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if n > 0 && !b.changed {
		p[0], b.changed = p[0]^1, true
	}
	return n, err
}

type countedBody struct {
	io.ReadCloser
	faults *Faults
}

func (b countedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	b.faults.addBytes(Get, int64(n))
	return n, err
}

// List implements objectstore.Store.
func (f *Faults) List(ctx context.Context, prefix string) iter.Seq2[objectstore.Info, error] {
	return func(yield func(objectstore.Info, error) bool) {
		if err := f.apply(ctx, f.match(List, prefix), noEffect); err != nil {
			yield(objectstore.Info{}, err)
			return
		}
		f.store.List(ctx, prefix)(yield)
	}
}

// Delete implements objectstore.Store.
func (f *Faults) Delete(ctx context.Context, key string) error {
	return f.apply(ctx, f.match(Delete, key), func(ctx context.Context) error { return f.store.Delete(ctx, key) })
}
