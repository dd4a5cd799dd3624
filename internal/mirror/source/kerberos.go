package source

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/client/properties"
	"github.com/chronik-stream/chronik/internal/security/kerberos"
)

const (
	checkKeytab = "check in the broker's log whether its keytab has the current key"
	// hangUpMemory is how long a closed connection is reported, because its broker may have left the source.
	hangUpMemory = time.Minute
)

// kerberosState records the Kerberos failures that the errors of requests do not show.
type kerberosState struct {
	client *kerberos.Client // nil with another mechanism

	mu      sync.Mutex
	files   error                      // requests succeed until the current tickets expire
	brokers map[string]*brokerAttempts // by address; the library reports only EOF
}

// brokerAttempts records the authentications to a broker since it last served a request.
type brokerAttempts struct {
	last     time.Time
	accepted bool // the last event was a response to a token
	hungUp   bool // the broker has closed the connection in the last authentication
	// unserved counts the connections that have closed after an authentication, and before their first response. Kafka does
	// that if no rule maps the principal. A broker that shuts down does it only once.
	unserved int
}

func newKerberosState(client *kerberos.Client) *kerberosState {
	return &kerberosState{client: client, brokers: map[string]*brokerAttempts{}}
}

// checkFiles reads the keytab, the ticket cache and krb5.conf, which are not part of a client's fingerprint. It reports
// whether they select another principal, which needs new connections.
func (k *kerberosState) checkFiles() (otherPrincipal bool) {
	if k.client == nil {
		return false
	}
	otherPrincipal, err := k.client.CheckFiles()
	k.mu.Lock()
	defer k.mu.Unlock()
	k.files = err
	return otherPrincipal
}

// OnBrokerRead implements kgo.HookBrokerRead.
func (k *kerberosState) OnBrokerRead(broker kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, err error) {
	api := kmsg.Key(key)
	if k.client == nil || api == kmsg.ApiVersions || api == kmsg.SASLHandshake {
		return
	}
	address, closed := net.JoinHostPort(broker.Host, strconv.Itoa(int(broker.Port))), errors.Is(err, io.EOF)
	k.mu.Lock()
	defer k.mu.Unlock()
	b := cmp.Or(k.brokers[address], &brokerAttempts{})
	switch {
	case api == kmsg.SASLAuthenticate:
		b.last, b.accepted, b.hungUp = time.Now(), err == nil, closed
		k.brokers[address] = b
	case err == nil && !b.hungUp: // otherwise only an older connection works
		delete(k.brokers, address)
	case closed && b.accepted:
		b.accepted = false
		b.unserved++
	}
}

// failures returns the reasons for which requests currently time out or lose their connections.
func (k *kerberosState) failures() []error {
	if k.client == nil {
		return nil
	}
	if err := k.client.Overdue(); err != nil {
		return append(k.hangUps(), err)
	}
	return k.hangUps()
}

// blocked is the timeout or the closed connection of a request, with the Kerberos failure that explains it.
type blocked struct{ cause, err error }

func (e *blocked) Error() string { return e.cause.Error() }

func (e *blocked) Unwrap() []error { return []error{e.err, e.cause} }

// Attribute keeps the error of a request from blaming the source or the network for a current Kerberos failure. Request
// applies it, so it is needed only with the library's other ways to send one.
func (c *Client) Attribute(err error) error {
	if !errors.Is(err, context.DeadlineExceeded) && !errors.Is(err, io.EOF) || is[*blocked](err) {
		return err
	}
	if causes := c.kerberos.failures(); len(causes) > 0 {
		return &blocked{causes[0], err}
	}
	return err
}

// hangUps returns an error for each broker that has recently closed the connection in its last authentication, or after it.
func (k *kerberosState) hangUps() (errs []error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	maps.DeleteFunc(k.brokers, func(_ string, b *brokerAttempts) bool { return time.Since(b.last) > hangUpMemory })
	for _, address := range slices.Sorted(maps.Keys(k.brokers)) {
		const text = "the source's broker %s closed the connection %s the Kerberos authentication"
		switch b := k.brokers[address]; {
		case b.hungUp:
			errs = append(errs, &explained{loginError{fmt.Errorf(text, address, "during")}, checkKeytab})
		case b.unserved > 1:
			errs = append(errs, &explained{fmt.Errorf(text, address, "after"), properties.CheckKerberosRules})
		}
	}
	return errs
}

func (k *kerberosState) problems() []error {
	errs := k.failures()
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.files != nil {
		errs = append(errs, fmt.Errorf("cannot get new Kerberos tickets: %w", k.files))
	}
	return errs
}
