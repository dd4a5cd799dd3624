package metasync

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/chronik-stream/chronik/internal/platform/clock"
)

// A Kafka broker that has lost its controller still serves its old ACLs, quotas and configurations, and no response shows
// which version is the latest. This file therefore confirms each change with all brokers of the source that respond.

const (
	// confirmTimeout bounds the delay that a hung broker of the source adds to a pass.
	confirmTimeout = 3 * time.Second
	// propagationTime is how long an ordinary change may take to reach all brokers.
	propagationTime = time.Second
	// maxConfirmations bounds the responses that are in memory together.
	maxConfirmations = 8

	staleRemedy = "if this persists, restart the broker that has lost its controller"
)

// listing is one broker's view of a kind of metadata.
type listing[K comparable, V any] struct {
	values map[K]V
	// read requests the same view from a broker.
	read  func(ctx context.Context, from kmsg.Requestor) (map[K]V, error)
	equal func(a, b V) bool
	// partial is set if a missing key is unknown. Otherwise it does not exist.
	partial bool
}

// differences returns the keys on which two views disagree.
func (l listing[K, V]) differences(a, b map[K]V) (keys []K) {
	for key, value := range a {
		if other, ok := b[key]; ok && !l.equal(value, other) || !ok && !l.partial {
			keys = append(keys, key)
		}
	}
	for key := range b {
		if _, ok := a[key]; !ok && !l.partial {
			keys = append(keys, key)
		}
	}
	return keys
}

// disputes has the keys of a listing that another broker contradicts. The value is false if the brokers have agreed after
// propagationTime, so that the next pass can copy the change.
type disputes[K comparable] map[K]bool

func (d disputes[K]) has(key K) bool {
	_, ok := d[key]
	return ok
}

func (d disputes[K]) lasting() bool { return slices.Contains(slices.Collect(maps.Values(d)), true) }

// agreement has the values on which the source's brokers have last agreed. The zero value has none.
type agreement[K comparable, V any] struct{ values map[K]V }

// confirm returns the disputes about a listing. Unless always is set, it sends no request for an unchanged listing.
func (a *agreement[K, V]) confirm(ctx context.Context, p *pass, l listing[K, V], always bool) disputes[K] {
	if l.partial && len(l.values) == 0 || !always && a.covers(l) {
		return nil
	}
	found := disputes[K]{}
	readAtBrokers(ctx, p, l.read, func(other map[K]V) {
		for _, key := range l.differences(l.values, other) {
			found[key] = false
		}
	})
	if len(found) > 0 && clock.Sleep(ctx, propagationTime) == nil {
		var seen map[K]V
		readAtBrokers(ctx, p, l.read, func(other map[K]V) {
			if seen == nil {
				seen = other
			}
			for _, key := range l.differences(seen, other) {
				if found.has(key) {
					found[key] = true
				}
			}
			maps.Copy(seen, other) // the first broker may not know a key on which later ones differ
		})
	}
	a.record(l, found)
	return found
}

func (a *agreement[K, V]) covers(l listing[K, V]) bool {
	for key := range l.values {
		if _, ok := a.values[key]; !ok {
			return false
		}
	}
	return a.values != nil && len(l.differences(l.values, a.values)) == 0
}

func (a *agreement[K, V]) record(l listing[K, V], found disputes[K]) {
	if a.values == nil || !l.partial {
		a.values = map[K]V{}
	}
	maps.Copy(a.values, l.values)
	a.forget(found.has)
	if len(found) > 0 && !l.partial { // a forgotten key would look like an agreed deletion
		a.values = nil
	}
}

func (a *agreement[K, V]) forget(obsolete func(K) bool) {
	maps.DeleteFunc(a.values, func(key K, _ V) bool { return obsolete(key) })
}

// readAtBrokers calls use with the result of each broker that responds, one at a time. It skips the brokers that have hung
// in this pass.
func readAtBrokers[T any](ctx context.Context, p *pass, read func(context.Context, kmsg.Requestor) (T, error), use func(T)) {
	var mu sync.Mutex
	var calls errgroup.Group
	calls.SetLimit(maxConfirmations)
	for _, broker := range slices.DeleteFunc(p.client.DiscoveredBrokers(), func(b *kgo.Broker) bool { return slices.Contains(p.hung, *b) }) {
		calls.Go(func() error {
			ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
			defer cancel()
			result, err := read(ctx, broker)
			mu.Lock()
			defer mu.Unlock()
			if err == nil {
				use(result)
				return nil
			}
			if ctx.Err() != nil {
				p.hung = append(p.hung, *broker)
			}
			p.log.Debug("cannot confirm the source's metadata at a broker", "error", err)
			return nil
		})
	}
	_ = calls.Wait() // no call returns an error
}

// confirmEntries is confirm for ACLs, quotas or group configurations. A promotion ends their copy, so it waits for all
// disputes, and does not rely on a listing that only looks unchanged. difference completes "the source's brokers list".
func confirmEntries[K comparable, V any](ctx context.Context, p *pass, a *agreement[K, V], l listing[K, V], difference string) disputes[K] {
	found := a.confirm(ctx, p, l, len(p.topics(statePromoting)) > 0)
	why := "the source's brokers list " + difference + "; " + staleRemedy
	if len(found) > 0 {
		p.entryFailures = append(p.entryFailures, why)
	}
	if found.lasting() {
		p.noteOutdatedEntries(why)
	}
	return found
}
