package kerberos

import (
	"crypto/sha256"
	"sync"
	"time"
)

// maxReplayEntries bounds a Replays to about 20 MB.
const maxReplayEntries = 100_000

// Replays remembers accepted authenticators until the clock skew check rejects them. A node needs one for all of its
// listeners. The zero value is empty.
//
// It identifies an authenticator by its ciphertext, because concurrent connections of a client can share a timestamp.
//
// When it is full, it forgets the oldest entry, and from then on rejects that client's authenticators unless they are
// newer. A flood therefore neither enables a replay nor locks out other clients.
type Replays struct {
	mu    sync.Mutex
	seen  map[[sha256.Size]byte]struct{}
	queue []replayEntry // in the order of arrival

	forgotten      map[string]time.Time // by client, the latest expiry among the entries that were evicted early
	forgottenUntil time.Time            // the latest of these times
}

type replayEntry struct {
	digest  [sha256.Size]byte
	client  string
	expires time.Time
}

// add records an authenticator, and reports whether it is certain to be new.
func (r *Replays) add(ciphertext []byte, client string, expires, now time.Time) bool {
	digest := sha256.Sum256(ciphertext)
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, replayed := r.seen[digest]; replayed || !expires.After(r.forgotten[client]) {
		return false
	}
	r.evict(now)
	if r.seen == nil {
		r.seen = map[[sha256.Size]byte]struct{}{}
	}
	r.seen[digest] = struct{}{}
	r.queue = append(r.queue, replayEntry{digest, client, expires})
	return true
}

// evict removes expired entries, and makes room for a new one.
func (r *Replays) evict(now time.Time) {
	if now.After(r.forgottenUntil) {
		r.forgotten = nil
	}
	for len(r.queue) > 0 {
		oldest := r.queue[0]
		if !now.After(oldest.expires) {
			if len(r.queue) < maxReplayEntries {
				return
			}
			r.forget(oldest)
		}
		delete(r.seen, oldest.digest)
		r.queue = r.queue[1:]
	}
}

func (r *Replays) forget(e replayEntry) {
	if r.forgotten == nil {
		r.forgotten = map[string]time.Time{}
	}
	if e.expires.After(r.forgotten[e.client]) {
		r.forgotten[e.client] = e.expires
	}
	if e.expires.After(r.forgottenUntil) {
		r.forgottenUntil = e.expires
	}
}
