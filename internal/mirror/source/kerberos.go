package source

import (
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

	mu       sync.Mutex
	files    error                // requests succeed until the current tickets expire
	closedAt map[string]time.Time // by broker; the library reports only EOF
}

func newKerberosState(client *kerberos.Client) *kerberosState {
	return &kerberosState{client: client, closedAt: map[string]time.Time{}}
}

// checkFiles reads the keytab, the ticket cache and krb5.conf, which are not part of a client's fingerprint.
func (k *kerberosState) checkFiles() {
	if k.client == nil {
		return
	}
	err := k.client.CheckFiles()
	k.mu.Lock()
	defer k.mu.Unlock()
	k.files = err
}

// OnBrokerRead implements kgo.HookBrokerRead.
func (k *kerberosState) OnBrokerRead(broker kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, err error) {
	if k.client == nil || kmsg.Key(key) != kmsg.SASLAuthenticate {
		return
	}
	address := net.JoinHostPort(broker.Host, strconv.Itoa(int(broker.Port)))
	k.mu.Lock()
	defer k.mu.Unlock()
	delete(k.closedAt, address)
	if errors.Is(err, io.EOF) {
		k.closedAt[address] = time.Now()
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

// hangUps returns an error for each broker that has recently closed the connection in its last authentication.
func (k *kerberosState) hangUps() (errs []error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	maps.DeleteFunc(k.closedAt, func(_ string, at time.Time) bool { return time.Since(at) > hangUpMemory })
	for _, address := range slices.Sorted(maps.Keys(k.closedAt)) {
		errs = append(errs, &explained{fmt.Errorf("the source's broker %s closed the connection during the Kerberos authentication", address), checkKeytab})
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
