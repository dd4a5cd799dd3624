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

// Logins limits how often clients present keys that the KDC has rejected. After a few such attempts, a KDC locks the
// principal for all of its users, and also for its correct keys. The zero value has recorded no rejection.
type Logins struct {
	requests singleflight.Group // by login, so that concurrent requests for several hosts count as one attempt

	mu       sync.Mutex
	rejected map[loginID]rejection
}

// loginID is a digest of a client's keys, and of where it presents them.
type loginID [sha256.Size]byte

type rejection struct {
	err   error
	at    time.Time
	delay time.Duration
}

// login gets a ticket-granting ticket with request, unless the KDC has recently rejected the same keys. Clients with
// the same scope must be able to use each other's result.
func (l *Logins) login(scope string, keys []types.EncryptionKey, request func() (*ticket, error)) (*ticket, error) {
	material := []byte(scope)
	for _, key := range keys {
		material = append(material, key.KeyValue...)
	}
	id := loginID(sha256.Sum256(material))
	result, err, _ := l.requests.Do(string(id[:]), func() (any, error) {
		last := l.lastRejection(id)
		if last.err != nil && time.Since(last.at) < last.delay {
			return nil, last.err
		}
		t, err := request()
		l.mu.Lock()
		defer l.mu.Unlock()
		switch {
		case err == nil:
			delete(l.rejected, id)
		case strings.Contains(err.Error(), wrongKey):
			if l.rejected == nil {
				l.rejected = map[loginID]rejection{}
			}
			l.rejected[id] = rejection{err, time.Now(), min(max(2*last.delay, firstLoginDelay), maxLoginDelay)}
		}
		return t, err
	})
	t, _ := result.(*ticket)
	return t, err
}

// lastRejection returns the zero value unless the KDC has rejected a login since its last success.
func (l *Logins) lastRejection(id loginID) rejection {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.rejected[id]
}
