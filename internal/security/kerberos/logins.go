package kerberos

import (
	"crypto/sha256"
	"strings"
	"sync"
	"time"

	"github.com/oiweiwei/gokrb5.fork/v9/types"
	"golang.org/x/sync/singleflight"
)

// A replica of the KDC may not have a new key yet, so rejected keys get further attempts. The delay doubles each time.
const (
	firstLoginDelay = time.Minute
	maxLoginDelay   = time.Hour
)

// logins limits how often a client presents keys that the KDC has rejected. After a few such attempts, a KDC locks the
// principal for all of its users, and also for its correct keys. The zero value has recorded no rejection.
type logins struct {
	requests singleflight.Group // by keys, so that concurrent requests for several hosts count as one attempt

	mu       sync.Mutex
	rejected rejection // the last one
}

type rejection struct {
	keys  [sha256.Size]byte
	err   error
	at    time.Time
	delay time.Duration
}

// login gets a ticket-granting ticket with request, unless the KDC has recently rejected the same keys.
func (l *logins) login(keys []types.EncryptionKey, request func() (*ticket, error)) (*ticket, error) {
	var material []byte
	for _, key := range keys {
		material = append(material, key.KeyValue...)
	}
	digest := sha256.Sum256(material)
	result, err, _ := l.requests.Do(string(digest[:]), func() (any, error) {
		last := l.lastRejection(digest)
		if last.err != nil && time.Since(last.at) < last.delay {
			return nil, last.err
		}
		t, err := request()
		l.mu.Lock()
		defer l.mu.Unlock()
		switch {
		case err == nil:
			l.rejected = rejection{}
		case strings.Contains(err.Error(), wrongKey):
			l.rejected = rejection{digest, err, time.Now(), min(max(2*last.delay, firstLoginDelay), maxLoginDelay)}
		}
		return t, err
	})
	t, _ := result.(*ticket)
	return t, err
}

// lastRejection returns the zero value unless the last rejection was of these keys.
func (l *logins) lastRejection(keys [sha256.Size]byte) rejection {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.rejected.keys != keys {
		return rejection{}
	}
	return l.rejected
}
