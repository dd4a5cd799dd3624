// Package memory accounts for the memory that clients can make the broker hold: read buffers, decoded requests, unread
// responses and decompressed records. All of it is reserved from one Account, and a reservation waits while the Account
// is exhausted, so a single limit bounds the sum.
//
// # State and goroutines
//
// An Account is an atomic counter. Its mutex guards the queues of waiters and is held briefly. The package starts no
// goroutine.
package memory

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
)

// Class is the use of memory.
type Class int

// The classes. Small may take all of the account. Large must leave a quarter of it, so that small requests do not wait for large
// ones. First is like Small, but has a quarter of the account in any case, even if others have taken more than the account
// holds. Memory that was taken as First is given back with GiveFirst.
const (
	First Class = iota
	Small
	Large
	classes
)

// Account is a number of bytes that may be taken.
type Account struct {
	limit int64 // without aside
	aside int64
	used  atomic.Int64
	first atomic.Int64 // the part of used that was taken as First
	spare atomic.Int64 // free memory that its owner keeps to use it again; see Keep
	drop  atomic.Pointer[func()]

	waiting [classes]atomic.Int32 // the callers of Take in each queue
	late    [classes]atomic.Bool  // the first of the queue came before the last Tick
	mu      sync.Mutex
	queues  [classes][]*waiter // in the order in which they came
	held    int64              // what those who wait hold meanwhile
	ticks   int                // calls of Tick
}

type waiter struct {
	n, own int64
	class  Class
	came   int           // the ticks at that time
	given  chan struct{} // closed when the waiter has got its bytes
}

// New returns an account of limit bytes.
func New(limit int64) *Account { return &Account{limit: limit} }

// Limit returns the size of the account.
func (a *Account) Limit() int64 { return a.limit + a.aside }

// SetAside permanently dedicates n bytes of the account to a buffer of fixed size. It must precede any other use.
func (a *Account) SetAside(n int64) { a.limit, a.aside = a.limit-n, a.aside+n }

// Used returns how many bytes are taken.
func (a *Account) Used() int64 { return a.used.Load() }

// Waiting returns how many callers of Take wait.
func (a *Account) Waiting() (n int) {
	for c := range a.waiting {
		n += int(a.waiting[c].Load())
	}
	return n
}

// Pressed reports whether more than half of the account is taken, so that memory should be saved.
func (a *Account) Pressed() bool { return a.used.Load() > a.limit/2 }

// fits reports whether n more bytes may be taken by a caller that holds own of the used ones. More than a quarter of the account
// may be taken while others use less than half, and any number while others use none. So a request of every allowed size is
// served in the end, one such at a time.
func (a *Account) fits(used, n, own int64, c Class) bool {
	others := used - own
	switch {
	case others <= 0, n > a.limit/4 && others <= a.limit/2, c == First && a.Assured(n):
		return true
	case c == Large:
		return used+n <= a.limit-a.limit/4
	default:
		return used+n <= a.limit
	}
}

// Assured reports whether First has n more bytes in its own quarter. Concurrent callers may exceed the quarter a little.
func (a *Account) Assured(n int64) bool { return a.first.Load()+n <= a.limit/4 }

// Spacious reports whether more is left than the quarter that Large must leave.
func (a *Account) Spacious() bool { return a.used.Load() <= a.limit-a.limit/4 }

// TryTake takes n bytes if they are there, also if others wait for some. It is for callers that would not wait. own is how many bytes the caller holds and
// gives back when it has the new ones. While somebody is late who waits for Large, First has no more than its quarter: many small requests would never leave
// enough for a large one.
func (a *Account) TryTake(n, own int64, c Class) bool {
	for {
		used := a.used.Load()
		if !a.fits(used, n, own, c) || c == First && a.late[Large].Load() && !a.Assured(n) {
			return false
		}
		if a.used.CompareAndSwap(used, used+n) {
			if c == First {
				a.first.Add(n)
			}
			a.fit()
			return true
		}
	}
}

// TryTurn is TryTake for callers that call Take if it fails: it takes nothing while others of the class wait. Else many small requests, none of which waits
// for long, could keep a large one waiting for ever.
func (a *Account) TryTurn(n, own int64, c Class) bool {
	return a.waiting[c].Load() == 0 && a.TryTake(n, own, c)
}

// TryPass is TryTake for callers that call Take if it fails, and may pass others of the class who need more. They do not pass one who is late.
func (a *Account) TryPass(n, own int64, c Class) bool {
	return !a.late[c].Load() && a.TryTake(n, own, c)
}

// Tick is called now and then. Who has waited since before the last call is late.
func (a *Account) Tick() {
	a.mu.Lock()
	a.ticks++
	for c := range a.queues {
		a.noteLateLocked(Class(c))
	}
	a.mu.Unlock()
}

func (a *Account) noteLateLocked(c Class) {
	a.late[c].Store(len(a.queues[c]) > 0 && a.queues[c][0].came < a.ticks)
}

// Stuck reports whether all who wait in a queue wait for what others hold who wait too, so that none of them would ever go on.
func (a *Account) Stuck() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.ContainsFunc(a.queues[:], func(q []*waiter) bool {
		return len(q) > 0 && !slices.ContainsFunc(q, a.goesOnLocked)
	})
}

// goesOnLocked reports whether a waiter gets its bytes once those who do not wait have given back theirs.
func (a *Account) goesOnLocked(w *waiter) bool { return a.fits(a.held, w.n, w.own, w.class) }

// fit has spare memory freed if it does not fit into the account beside what is taken.
func (a *Account) fit() {
	if a.spare.Load() > 0 && a.Over() > a.limit/16 {
		if drop := a.drop.Load(); drop != nil {
			(*drop)()
		}
	}
}

// Force takes n bytes even if they are not there. It is for memory that is in use already.
func (a *Account) Force(n int64) {
	a.used.Add(n)
	a.fit()
}

// Take is TryTurn, but waits until the bytes are there and those who came before have theirs. It returns the cause of ctx if that ends first.
func (a *Account) Take(ctx context.Context, n, own int64, c Class) error {
	if a.TryTurn(n, own, c) {
		return nil
	}
	w := &waiter{n: n, own: own, class: c, given: make(chan struct{})}
	a.mu.Lock()
	w.came = a.ticks
	a.queues[c] = append(a.queues[c], w)
	a.held += own
	a.waiting[c].Add(1) // before the queue is looked at: a later Give sees the count, and looks at the queue too
	a.grantLocked()
	a.mu.Unlock()
	select {
	case <-w.given:
		return nil
	case <-ctx.Done():
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	select {
	case <-w.given:
		return nil
	default:
		a.leaveLocked(slices.Index(a.queues[c], w), w)
		a.grantLocked() // the next one may fit where this one did not
		return context.Cause(ctx)
	}
}

// GiveFirst returns n bytes that were taken as First.
func (a *Account) GiveFirst(n int64) {
	a.first.Add(-n)
	a.Give(n)
}

// Give returns n bytes.
func (a *Account) Give(n int64) {
	a.used.Add(-n)
	if a.Waiting() > 0 {
		a.mu.Lock()
		a.grantLocked()
		a.mu.Unlock()
	}
}

// grantLocked gives the first waiters of each queue their bytes, as far as these are there. Those behind them have to wait, unless it is what they hold
// themselves that the first ones wait for: then nobody would ever go on.
func (a *Account) grantLocked() {
	for c := range a.queues {
		for i := 0; i < len(a.queues[c]); {
			w := a.queues[c][i]
			switch {
			case a.TryTake(w.n, w.own, w.class):
				a.leaveLocked(i, w)
				close(w.given)
			case a.goesOnLocked(w):
				i = len(a.queues[c])
			default:
				i++
			}
		}
	}
}

// leaveLocked takes a waiter, the i-th of its queue, out of it.
func (a *Account) leaveLocked(i int, w *waiter) {
	q := a.queues[w.class]
	copy(q[1:], q[:i]) // most often there is none before it
	q[0] = nil
	a.queues[w.class] = q[1:]
	a.held -= w.own
	a.waiting[w.class].Add(-1)
	a.noteLateLocked(w.class)
}

// Keep adds n, which may be negative, to the spare memory: free memory that its owner keeps to use it again. The owner frees it
// in the function that it gives to OnShort.
func (a *Account) Keep(n int64) { a.spare.Add(n) }

// Over returns by how much taken and spare memory together exceed the account. It is negative if they do not.
func (a *Account) Over() int64 { return a.used.Load() + a.spare.Load() - a.limit }

// OnShort sets the function that frees spare memory. It is called, by the goroutine that takes memory, when taken and spare
// memory exceed the account by a sixteenth. It may call Keep.
func (a *Account) OnShort(drop func()) { a.drop.Store(&drop) }
