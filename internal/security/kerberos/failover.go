package kerberos

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oiweiwei/gokrb5.fork/v9/client"
	"github.com/oiweiwei/gokrb5.fork/v9/config"
	"github.com/oiweiwei/gokrb5.fork/v9/krberror"

	"github.com/chronik-stream/chronik/internal/security/kerberos/krb5conf"
)

// This file selects the KDC for a request. The library would pick one at random for each message, and wait five
// seconds for a dead one, so that a few messages exceed a connection's timeout.

const (
	// failoverDelay is how long a KDC may take before the next one receives the request too, as in MIT Kerberos.
	failoverDelay = time.Second
	// maxRounds is how often the KDCs of a realm are tried, as in Java.
	maxRounds = 3
	// overUDP prefixes an address. The library's own fallback from TCP to UDP discards the response.
	overUDP = "udp/"
)

// kdcRequest gets a ticket with a client of the library.
type kdcRequest func(*client.Client) (*ticket, error)

// callKDC sends a request to the KDCs of a realm.
func (id *identity) callKDC(realm string, request kdcRequest) (*ticket, error) {
	addresses := id.config.KDCs[realm]
	if len(addresses) == 0 {
		var err error
		if addresses, err = id.locateKDCs(realm, net.DefaultResolver.LookupSRV); err != nil {
			return nil, fmt.Errorf("cannot find a KDC of the realm %s: %s; add one to [realms] in krb5.conf", realm, rootCause(err))
		}
	}
	addresses = slices.DeleteFunc(slices.Clone(addresses), krb5conf.IsProxy)
	if len(addresses) == 0 {
		return nil, fmt.Errorf("the realm %s has only KDC proxies, which are not supported; add a KDC's host to [realms] in krb5.conf", realm)
	}
	attempts := slices.Clone(addresses) // over TCP first, because tickets often exceed a datagram
	for _, address := range addresses {
		attempts = append(attempts, overUDP+address)
	}
	t, err := id.failover.call(realm, attempts, func(address string) (*ticket, error) { return id.callAt(realm, address, request) })
	if err != nil && isUnreachable(err) {
		return nil, fmt.Errorf("cannot reach a KDC of the realm %s at %s: %s; check that it is running, and [realms] in krb5.conf",
			realm, strings.Join(slices.Sorted(slices.Values(addresses)), ", "), rootCause(err))
	}
	return t, err
}

type srvLookup func(ctx context.Context, service, protocol, name string) (string, []*net.SRV, error)

// locateKDCs returns the KDCs that DNS lists for a realm. Many realms have only the records for UDP.
func (id *identity) locateKDCs(realm string, lookup srvLookup) (addresses []string, err error) {
	if !id.config.DNSLookupKDC {
		return nil, errors.New("lookups in DNS are disabled")
	}
	for _, protocol := range []string{"tcp", "udp"} {
		var records []*net.SRV
		_, records, err = lookup(context.Background(), "kerberos", protocol, realm+".") // the resolver has a timeout
		for _, r := range records {
			if host := strings.TrimSuffix(r.Target, "."); host != "" { // a dot means that there is no such service
				addresses = append(addresses, net.JoinHostPort(host, strconv.Itoa(int(r.Port))))
			}
		}
		if len(addresses) > 0 {
			return addresses, nil
		}
	}
	return nil, cmp.Or(err, errors.New("its DNS records name none"))
}

// failover remembers the KDC of each realm that has issued the last ticket, so that a silent KDC delays only the first
// request. The zero value is empty.
type failover struct {
	last     sync.Map
	timedOut atomic.Pointer[time.Time] // when tryBriefly last abandoned a request
}

// tryBriefly returns nil unless a request succeeds in about the time of one failover. After a timeout it skips further
// requests for a while, so that the delay does not recur for each broker.
func (f *failover) tryBriefly(request func() (*ticket, error)) *ticket {
	if at := f.timedOut.Load(); at != nil && time.Since(*at) < retryInterval {
		return nil
	}
	result := make(chan *ticket, 1)
	go func() {
		defer close(result)
		t, err := request()
		if err == nil {
			result <- t
		}
	}()
	select {
	case t := <-result:
		return t
	case now := <-time.After(failoverDelay * 3 / 2):
		f.timedOut.Store(&now)
		return nil
	}
}

// call starts with the last KDC. After a failure it returns to the listed order, because a replica may have old keys.
func (f *failover) call(realm string, addresses []string, call func(address string) (*ticket, error)) (*ticket, error) {
	last, _ := f.last.Load(realm)
	first := max(slices.IndexFunc(addresses, func(address string) bool { return address == last }), 0)
	t, err := inRounds(slices.Concat(addresses[first:], addresses[:first]), func(address string) (*ticket, error) {
		t, err := call(address)
		if err == nil {
			f.last.Store(realm, address)
		}
		return t, err
	})
	if err != nil {
		f.last.Delete(realm)
	}
	return t, err
}

// inRounds repeats firstResponse if no KDC is available, as after a dropped connection. It does not repeat a slow round,
// because the waiting connections would time out without the cause.
func inRounds(addresses []string, call func(address string) (*ticket, error)) (t *ticket, err error) {
	start := time.Now()
	for range maxRounds {
		if t, err = firstResponse(addresses, call); err == nil || !isUnavailable(err) || time.Since(start) >= failoverDelay {
			break
		}
	}
	return t, err
}

// isUnavailable reports whether a KDC cannot be reached, or cannot serve requests now, as while it starts.
func isUnavailable(err error) bool {
	return isUnreachable(err) || strings.Contains(err.Error(), serviceUnavailable)
}

func isUnreachable(err error) bool { return strings.Contains(err.Error(), krberror.NetworkingError) }

const serviceUnavailable = "KDC_ERR_SVC_UNAVAILABLE"

// firstResponse tries addresses in order, and returns the result of the first KDC that is available. Slower calls end
// with their timeouts.
func firstResponse(addresses []string, call func(address string) (*ticket, error)) (*ticket, error) {
	type result struct {
		ticket *ticket
		err    error
	}
	results := make(chan result, len(addresses))
	var failure error
	for started, failed := 0, 0; failed < len(addresses); {
		var overdue <-chan time.Time
		if started < len(addresses) {
			go func(address string) {
				t, err := call(address)
				results <- result{t, err}
			}(addresses[started])
			started++
			overdue = time.After(failoverDelay)
		}
		select {
		case <-overdue:
		case r := <-results:
			if r.err == nil || !isUnavailable(r.err) {
				return r.ticket, r.err
			}
			if failure == nil || !strings.Contains(failure.Error(), serviceUnavailable) { // a response explains more
				failure = r.err
			}
			failed++
		}
	}
	return nil, failure
}

// callAt sends a request to one KDC. It uses a temporary client of the library, whose renewal in the background would
// neither notice a new keytab nor end with the caller.
func (id *identity) callAt(realm, address string, request kdcRequest) (t *ticket, err error) {
	defer func() {
		if recover() != nil { // see decode
			t, err = nil, errors.New("the KDC has sent a malformed response")
		}
	}()
	settings := id.libraryConfig()
	address, useUDP := strings.CutPrefix(address, overUDP)
	if useUDP {
		settings.LibDefaults.UDPPreferenceLimit = math.MaxUint16
	}
	settings.Realms = []config.Realm{{Realm: realm, KDC: []string{address}}}
	kdc := client.NewWithKeytab(strings.Join(id.principal.components, "/"), id.principal.realm, nil, settings,
		client.Dialer(kdcDialer{}), client.DisablePAFXFAST(true)) // Active Directory lacks FAST
	defer kdc.Destroy()
	kdc.Credentials.WithEncryptionKey(id.keys...)
	return request(kdc)
}

func (id *identity) libraryConfig() *config.Config {
	c := config.New()
	defaults := &c.LibDefaults
	defaults.Clockskew = id.config.ClockSkew
	defaults.UDPPreferenceLimit = 1 // selects TCP
	defaults.DefaultTGSEnctypeIDs = id.permitted
	// The KDC encrypts its reply with the first type that it has a key for, so the keytab's types must come first.
	defaults.DefaultTktEnctypeIDs = nil
	for _, key := range id.keys {
		defaults.DefaultTktEnctypeIDs = appendNew(defaults.DefaultTktEnctypeIDs, key.KeyType)
	}
	defaults.DefaultTktEnctypeIDs = appendNew(defaults.DefaultTktEnctypeIDs, id.permitted...)
	return c
}

func appendNew(list []int32, values ...int32) []int32 {
	for _, value := range values {
		if !slices.Contains(list, value) {
			list = append(list, value)
		}
	}
	return list
}
