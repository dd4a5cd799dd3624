package certs

import (
	"bytes"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/clock"
)

const (
	// checkInterval is how often the files are read again.
	checkInterval = 10 * time.Second
	// warnBefore is how long before the end of a certificate a warning is logged, and warnEvery how often.
	warnBefore = 14 * 24 * time.Hour
	warnEvery  = 24 * time.Hour
)

// Options are what a Keeper needs.
type Options struct {
	Listener string          // for the log
	Settings func() Settings // those in force
	ReadFile func(name string) ([]byte, error)
	Clock    clock.Clock
	Logger   *slog.Logger
}

// Keeper has the TLS configuration of a listener. Its methods may be called by any goroutine.
type Keeper struct {
	o   Options
	now atomic.Pointer[state]

	mu     sync.Mutex
	wrong  string            // why what is there now cannot be used, "" if it can
	unfit  [sha256.Size]byte // the digest of that, if it could be read
	early  [sha256.Size]byte // the digest of what is not valid yet, and is told
	warned time.Time         // when the last warning was logged that a certificate ends
	broken atomic.Bool       // wrong is not ""

	selfTrusted bool                  // the trust store has accepted the node's own certificate at some time
	rejected    atomic.Pointer[error] // the result of Rejected
}

// New reads the key and trust stores. The error is an *Error if a property is to blame.
func New(o Options) (*Keeper, error) {
	k := &Keeper{o: o}
	next, err := k.load(o.Settings())
	if err != nil {
		return nil, err
	}
	k.now.Store(next)
	k.verifyOwn()
	return k, nil
}

func (k *Keeper) load(s Settings) (*state, error) {
	from, err := s.fetch(k.o.ReadFile)
	if err != nil {
		return nil, err
	}
	return s.state(from)
}

// Server returns the configuration for the next connection of a client. It is another one after each change, so that no session outlives one.
func (k *Keeper) Server() *tls.Config { return k.now.Load().server }

// Client returns the configuration for a connection to a node at host, which has a certificate of the same kind.
func (k *Keeper) Client(host string) *tls.Config {
	s, now := k.o.Settings(), k.now.Load()
	c := &tls.Config{Certificates: now.pairs, MinVersion: now.server.MinVersion, MaxVersion: now.server.MaxVersion, CipherSuites: now.server.CipherSuites}
	s.checkServer(c, now.trusted)
	return ForHost(c, host)
}

// ChecksHost reports whether host name verification is enabled.
func (k *Keeper) ChecksHost() bool { return k.o.Settings().CheckHost }

// Expires returns when the first of the listener's certificates or their intermediate certificates expires.
func (k *Keeper) Expires() time.Time { return k.now.Load().firstToExpire().NotAfter }

// TrustExpires returns when the first of the certificates ends by which clients are known; it is zero if there are none.
func (k *Keeper) TrustExpires() time.Time {
	var first time.Time
	for _, c := range k.now.Load().admitting() {
		if first.IsZero() || c.NotAfter.Before(first) {
			first = c.NotAfter
		}
	}
	return first
}

// Broken reports whether the files or properties are such that the configuration before is still in force.
func (k *Keeper) Broken() bool { return k.broken.Load() }

// Fits returns an error if settings could not take the place of those in force.
func (k *Keeper) Fits(s Settings) error {
	next, err := k.load(s)
	if err != nil {
		return err
	}
	return s.continues(k.now.Load(), next, k.time())
}

// AfterRestart returns a Keeper with the stores that the node would load if it restarted now. It fails if they are
// unusable, or would replace a valid certificate with one outside its validity period.
func (k *Keeper) AfterRestart() (*Keeper, error) {
	s, current := k.o.Settings(), k.now.Load()
	from, err := s.fetch(k.o.ReadFile)
	if err != nil {
		return nil, err
	}
	next := current
	if from.digest != current.digest { // decrypting a key store is expensive
		if next, err = s.state(from); err != nil {
			return nil, err
		}
	}
	if now := k.time(); current.validAt(now) && !next.validAt(now) {
		return nil, &Error{s.keyProperty(), "the new certificate has expired or is not valid yet", "use a current certificate"}
	}
	k.mu.Lock()
	restarted := &Keeper{o: k.o, selfTrusted: k.selfTrusted}
	k.mu.Unlock()
	restarted.now.Store(next)
	restarted.verifyOwn()
	return restarted, nil
}

// Check reads the files, and puts a change in force.
func (k *Keeper) Check() {
	k.mu.Lock()
	defer k.mu.Unlock()
	defer k.warn() // also of a certificate whose successor cannot be used
	defer k.verifyOwn()
	s, now := k.o.Settings(), k.now.Load()
	from, err := s.fetch(k.o.ReadFile)
	if err == nil && from.digest != now.digest {
		if from.digest == k.unfit {
			return // it was looked at before
		}
		var next *state
		if next, err = s.state(from); err == nil {
			err = s.continues(now, next, k.time())
		}
		if err == nil && k.tooEarly(next) {
			k.trust(&s, from)
			if k.early != from.digest {
				k.early = from.digest
				k.o.Logger.Info("new certificate is not valid yet; keeping the current one", "listener", k.o.Listener, "valid_from", next.begins().UTC().Format(time.DateTime))
			}
		} else if err == nil {
			k.now.Store(next)
			k.warned = time.Time{}
			k.o.Logger.Info("reloaded TLS configuration", "listener", k.o.Listener, "expires", k.Expires().UTC().Format(time.DateTime))
		}
	}
	k.unfit = [sha256.Size]byte{}
	if err != nil {
		k.unfit = from.digest
		k.trust(&s, from)
		k.broken.Store(true)
		if err.Error() != k.wrong {
			k.wrong = err.Error()
			k.o.Logger.Error("cannot reload TLS configuration; keeping the current keys", "listener", k.o.Listener, "error", err)
		}
		return
	}
	k.wrong = ""
	k.broken.Store(false)
}

// trust has clients show certificates as the new settings say, beside the keys before, because the new ones cannot be used: an authority that was removed lets
// nobody in.
func (k *Keeper) trust(s *Settings, from stores) {
	now := k.now.Load()
	// The state has no digest, so that the next check loads the files again, even if the earlier ones return.
	next := &state{pairs: now.pairs, joinedCAs: from.joinedCAs}
	var err error
	if next.trusted, err = s.anchors(from.trusted); err != nil {
		return
	}
	if next.server, err = s.configure(next); err != nil {
		return
	}
	if next.server.ClientAuth == now.server.ClientAuth && slices.EqualFunc(next.trusted, now.trusted, (*x509.Certificate).Equal) {
		return
	}
	k.now.Store(next)
	k.warned = time.Time{}
	k.o.Logger.Info("reloaded trust store; keeping the current keys", "listener", k.o.Listener)
}

// tooEarly reports whether clients would refuse a certificate of next, and take those in force.
func (k *Keeper) tooEarly(next *state) bool {
	now := k.time()
	return next.begins().After(now) && k.Expires().After(now)
}

// warn logs which certificates end soon, or have ended: the listener's own, and those by which it knows its clients.
func (k *Keeper) warn() {
	now := k.time()
	if !k.warned.IsZero() && now.Sub(k.warned) < warnEvery {
		return
	}
	log := func(ends time.Time, soon, over string, about ...any) {
		if ends.Sub(now) > warnBefore {
			return
		}
		k.warned = now
		what := soon
		if !ends.After(now) {
			what = over
		}
		k.o.Logger.Warn(what, append([]any{"listener", k.o.Listener, "expires", ends.UTC().Format(time.DateTime)}, about...)...)
	}
	first := k.now.Load().firstToExpire()
	log(first.NotAfter, "listener certificate expires soon", "listener certificate has expired",
		"subject", first.Subject.String(), "advice", "replace the key store file; the node reloads it automatically")
	for _, c := range k.now.Load().admitting() {
		subject, _ := Subject(c)
		log(c.NotAfter, "trusted CA certificate expires soon",
			"trusted CA certificate has expired",
			"subject", subject, "advice", "add the new CA certificate to the trust store, and remove this one when no client depends on it")
	}
}

// Run checks until ctx ends, every ten seconds and whenever there is a token in changed.
func Run(ctx context.Context, keepers []*Keeper, changed <-chan struct{}) error {
	t := time.NewTicker(checkInterval)
	defer t.Stop()
	for {
		for _, k := range keepers {
			k.Check()
		}
		select {
		case <-ctx.Done():
			return nil
		case <-t.C:
		case <-changed:
		}
	}
}

func (k *Keeper) time() time.Time { return time.UnixMilli(k.o.Clock.NowMillis()) }

// continues returns an error if a certificate may not take the place of another one, because its names differ, or it has ended and the other has not:
// somebody may have mixed up files.
func (s *Settings) continues(before, after *state, at time.Time) error {
	if before.digest == after.digest {
		return nil
	}
	property := s.keyProperty()
	if len(before.pairs) != len(after.pairs) {
		return &Error{property, fmt.Sprintf("the new key store has %d keys instead of %d", len(after.pairs), len(before.pairs)), "restart the node"}
	}
	for i := range after.pairs {
		old, next := before.pairs[i].Leaf, after.pairs[i].Leaf
		was, _ := Subject(old)
		is, _ := Subject(next)
		if !s.NewNames && !bytes.Equal(old.RawSubject, next.RawSubject) && !strings.EqualFold(was, is) {
			return &Error{property, fmt.Sprintf("the new certificate has the subject %s instead of %s", is, was), "use the correct file, or set ssl.allow.dn.changes=true"}
		}
		if next.NotAfter.Before(at) && old.NotAfter.After(at) {
			return &Error{property, "the new certificate expired on " + next.NotAfter.UTC().Format(time.DateTime), "use a current certificate"}
		}
		names := alternatives(next)
		for _, name := range alternatives(old) {
			if !s.NewAlternatives && !slices.Contains(names, name) {
				return &Error{property, "the new certificate lacks the subject alternative name " + name, "reissue it with that name, or set ssl.allow.san.changes=true"}
			}
		}
	}
	if s.Nodes && before.verify(at) == nil && isUnknownCA(after.verify(at)) {
		return &Error{
			property, "the trust store lacks the certificate's CA, so nodes would reject each other's new connections",
			"trust both the old and the new CA on all nodes before you change certificates, and include any intermediate certificates in the key store",
		}
	}
	return nil
}

// alternatives lists the alternative names of a certificate.
func alternatives(c *x509.Certificate) []string {
	names := slices.Concat(c.DNSNames, c.EmailAddresses)
	for _, ip := range c.IPAddresses {
		names = append(names, ip.String())
	}
	for _, u := range c.URIs {
		names = append(names, u.String())
	}
	return names
}
