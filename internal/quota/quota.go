// Package quota tracks client usage and computes the throttle time of a client that exceeds its quota (KIP-13,
// 124, 546, 599).
//
// # Quota precedence
//
// A client is a user with a client id. For each Kind, the first of these quotas that is set applies:
//
//  1. the user with this client id, the user with the default client id, the user;
//  2. the same three for the default user;
//  3. this client id, the default client id.
//
// All clients of a user share a user quota, and all clients with one client id share a client id quota.
//
// # Usage accounting
//
// Each quota has a token bucket. The bucket fills at the quota's rate, and usage removes tokens. Its capacity
// is what the quota allows over all sample windows except the current one, so a client that was idle that long
// may use it in one burst. A client that uses more must wait until the bucket has refilled to zero. Kafka
// instead measures the rate over the same windows. Both allow the same usage, but Kafka forgets excess usage
// when its window expires, and a bucket does not.
//
// # State
//
// The quotas are immutable, behind an atomic pointer that is nil if there are none. Each account has its own
// mutex. The set of accounts has another, which a sweep holds while it visits each account. All are held
// briefly. The package starts no goroutines.
package quota

import (
	"crypto/sha256"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/rate"
)

// Kind is the kind of usage that a quota bounds.
type Kind uint8

// The kinds of quotas.
const (
	Produce  Kind = iota // bytes a second, in Produce requests
	Fetch                // bytes a second, in responses to Fetch
	Request              // time, in percent of one core
	Mutation             // partitions a second, created and deleted
	Kinds
)

// String returns Kafka's name of the quota.
func (k Kind) String() string {
	return [Kinds]string{"producer_byte_rate", "consumer_byte_rate", "request_percentage", "controller_mutation_rate"}[k]
}

// Options are the windows, which decide how much a bucket holds. Zero values stand for the defaults.
type Options struct {
	Windows int           // quota.window.num; default 11
	Window  time.Duration // quota.window.size.seconds; default 1 s

	MutationWindows int           // controller.quota.window.num; default 11
	MutationWindow  time.Duration // controller.quota.window.size.seconds; default 1 s
}

// maxAccounts bounds the accounts, because clients choose their client ids. When so many are in use, further clients share one
// account of each kind.
const maxAccounts = 100_000

// Quotas holds the quotas and the usage of clients. It implements metadata.Subscriber.
type Quotas struct {
	o     Options
	began time.Time
	set   atomic.Pointer[table]

	mu       sync.Mutex
	accounts map[accountKey]*rate.Bucket
	swept    time.Time
}

// table has the quotas that are set. When it is replaced, also by a copy, every Client looks up its accounts again.
type table struct {
	rates [Kinds]map[metadata.QuotaEntity]float64
}

// accountKey names an account. The user or client id is empty if the quota does not depend on it.
type accountKey struct {
	kind           Kind
	user, clientID string
	other          bool // the account of clients beyond maxAccounts
}

// New returns Quotas without any quota.
func New(o Options) *Quotas {
	setDefault(&o.Windows, 11)
	setDefault(&o.Window, time.Second)
	setDefault(&o.MutationWindows, 11)
	setDefault(&o.MutationWindow, time.Second)
	return &Quotas{o: o, began: time.Now(), accounts: map[accountKey]*rate.Bucket{}}
}

func setDefault[T int | time.Duration](p *T, v T) {
	if *p <= 0 {
		*p = v
	}
}

// OnImage implements metadata.Subscriber.
func (q *Quotas) OnImage(img *metadata.Image, d *metadata.Delta) {
	if d.ClientQuotas {
		q.Set(img.ClientQuotas())
	}
}

// Set replaces all quotas. The usage of clients stays.
func (q *Quotas) Set(list []*metadata.ClientQuota) {
	t := &table{}
	empty := true
	for k := range Kinds {
		for _, of := range list {
			rate, ok := of.Values[k.String()]
			if !ok {
				continue
			}
			if t.rates[k] == nil {
				t.rates[k] = map[metadata.QuotaEntity]float64{}
			}
			t.rates[k][of.Entity], empty = rate, false
		}
	}
	if empty {
		t = nil
	}
	q.set.Store(t)
}

// Client returns the quotas of a user with a client id, nil if there are no quotas. was is the last result for the caller, which
// gets it again if it is still valid.
func (q *Quotas) Client(was *Client, user, clientID string) *Client {
	t := q.set.Load()
	if t == nil {
		return nil
	}
	if was != nil && was.table == t && was.clientID == clientID && was.user == user {
		return was
	}
	return q.resolve(user, clientID)
}

func (q *Quotas) resolve(user, clientID string) *Client {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.accounts) >= maxAccounts {
		q.sweepLocked()
	}
	t := q.set.Load()
	if t == nil {
		return nil
	}
	c := &Client{q: q, table: t, user: user, clientID: clientID}
	for k := range Kinds {
		if rate, key, ok := t.find(k, user, clientID); ok {
			c.limits[k] = limit{rate, q.accountLocked(key)}
		}
	}
	return c
}

// find returns the quota of a client and the account that it is charged to.
func (t *table) find(k Kind, user, clientID string) (float64, accountKey, bool) {
	rates := t.rates[k]
	if len(rates) == 0 {
		return 0, accountKey{}, false
	}
	var none, other metadata.QuotaName
	other.Set = true
	u, c := metadata.QuotaName{Set: true, Name: user}, metadata.QuotaName{Set: true, Name: clientID}
	for _, e := range [...]metadata.QuotaEntity{
		{User: u, ClientID: c},
		{User: u, ClientID: other},
		{User: u},
		{User: other, ClientID: c},
		{User: other, ClientID: other},
		{User: other},
		{User: none, ClientID: c},
		{User: none, ClientID: other},
	} {
		if e.ClientID.Set && clientID == "" {
			continue // a client without an id has no quota for client ids
		}
		if rate, ok := rates[e]; ok {
			key := accountKey{kind: k}
			if e.User.Set {
				key.user = short(user)
			}
			if e.ClientID.Set {
				key.clientID = short(clientID)
			}
			return rate, key, true
		}
	}
	return 0, accountKey{}, false
}

// short returns a name for a key: a digest in place of a long one, because clients choose their names, and an account outlives its client.
func short(name string) string {
	if len(name) <= 2*sha256.Size {
		return name
	}
	digest := sha256.Sum256([]byte(name))
	return string(digest[:])
}

func (q *Quotas) accountLocked(key accountKey) *rate.Bucket {
	a := q.accounts[key]
	if a == nil && len(q.accounts) >= maxAccounts {
		key = accountKey{kind: key.kind, other: true}
		a = q.accounts[key]
	}
	if a == nil {
		a = &rate.Bucket{}
		q.accounts[key] = a
	}
	return a
}

// sweepLocked removes accounts whose buckets are full, which are the same as new ones. It does so at most once in a window,
// because it looks at every account.
func (q *Quotas) sweepLocked() {
	now := time.Now()
	if now.Sub(q.swept) < q.o.Window {
		return
	}
	q.swept = now
	if t := q.set.Load(); t != nil { // a copy makes every Client look up its accounts again
		again := *t
		q.set.CompareAndSwap(t, &again)
	}
	for key, a := range q.accounts {
		if a.Full(now.Sub(q.began)) {
			delete(q.accounts, key)
		}
	}
}
