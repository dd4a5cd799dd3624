package kerberos

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/oiweiwei/gokrb5.fork/v9/client"
	"github.com/oiweiwei/gokrb5.fork/v9/config"
	"github.com/oiweiwei/gokrb5.fork/v9/messages"
)

const kdcDialTimeout = 5 * time.Second

// serviceTicket returns a ticket for a service on a host, from the cache or else from the KDC.
func (id *identity) serviceTicket(name, host string) (*ticket, error) {
	service := principal{[]string{name, host}, cmp.Or(id.config.RealmOf(host), id.principal.realm)}
	t := id.cachedTicket(service)
	if t == nil {
		var err error
		if t, err = id.requestTicket(service); err != nil {
			return nil, explainKDCError(err)
		}
	}
	return t, id.permitted.check("session key", t.key.KeyType)
}

// requestTicket gets a ticket from the KDC. It uses a temporary client of the library, whose renewal in the background
// would neither notice a new keytab nor end with the caller.
func (id *identity) requestTicket(service principal) (t *ticket, err error) {
	defer func() {
		if recover() != nil { // see decode
			t, err = nil, errors.New("the KDC has sent a malformed response")
		}
	}()
	home := id.principal.realm
	kdc := client.NewWithKeytab(strings.Join(id.principal.components, "/"), home, nil, id.libraryConfig(),
		client.Dialer(&net.Dialer{Timeout: kdcDialTimeout}), client.DisablePAFXFAST(true)) // Active Directory lacks FAST
	defer kdc.Destroy()
	kdc.Credentials.WithEncryptionKey(id.keys...)
	t, err = id.grantingTicket(kdc)
	if err == nil && service.realm != home {
		t, err = exchangeTicket(kdc, t, grantingService(service.realm, home))
	}
	if err != nil {
		return nil, err
	}
	return exchangeTicket(kdc, t, service)
}

// grantingService returns the principal with which the KDC of issuer grants access to a realm.
func grantingService(realm, issuer string) principal {
	return principal{[]string{"krbtgt", realm}, issuer}
}

// grantingTicket returns the ticket-granting ticket of the client's realm.
func (id *identity) grantingTicket(kdc *client.Client) (*ticket, error) {
	home := id.principal.realm
	if len(id.keys) == 0 {
		if t := id.cachedTicket(grantingService(home, home)); t != nil {
			return t, nil
		}
		return nil, errors.New("the ticket cache has no unexpired ticket-granting ticket; run kinit")
	}
	request, err := messages.NewASReqForTGT(home, kdc.Config, id.principal.name())
	if err != nil {
		return nil, err
	}
	reply, err := kdc.ASExchange(home, request, 0)
	return issuedTicket(&reply.KDCRepFields), err
}

// exchangeTicket presents a ticket-granting ticket to the KDC of a service's realm.
func exchangeTicket(kdc *client.Client, granting *ticket, service principal) (*ticket, error) {
	_, reply, err := kdc.TGSREQGenerateAndExchange(service.name(), service.realm, granting.sealed, granting.key, false)
	return issuedTicket(&reply.KDCRepFields), err
}

func issuedTicket(reply *messages.KDCRepFields) *ticket {
	return &ticket{
		client:  principal{reply.CName.NameString, reply.CRealm},
		service: principal{reply.Ticket.SName.NameString, reply.Ticket.Realm},
		sealed:  reply.Ticket,
		key:     reply.DecryptedEncPart.Key,
		expires: reply.DecryptedEncPart.EndTime,
	}
}

func (id *identity) libraryConfig() *config.Config {
	c := config.New()
	for realm, addresses := range id.config.KDCs {
		c.Realms = append(c.Realms, config.Realm{Realm: realm, KDC: slices.Clone(addresses)}) // the library shuffles them
	}
	defaults := &c.LibDefaults
	defaults.DNSLookupKDC, defaults.Clockskew = id.config.DNSLookupKDC, id.config.ClockSkew
	defaults.UDPPreferenceLimit = 0 // try TCP first, because tickets often exceed a datagram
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

// explainKDCError adds a remedy. The library reports its errors only as text, with the root cause at the end.
func explainKDCError(err error) error {
	text := err.Error()
	for _, known := range []struct{ marker, explanation string }{
		{"KDC_ERR_S_PRINCIPAL_UNKNOWN", "the KDC does not know this service; check sasl.kerberos.service.name, and connect with the host name in the broker's principal"},
		{"KDC_ERR_C_PRINCIPAL_UNKNOWN", "the KDC does not know the client's principal; check its name and realm"},
		{"KDC_ERR_PREAUTH_FAILED", "the KDC rejects the client's key; export the keytab again"},
		{"Decrypting_Error", "the client and the KDC have different keys; export the keytab again"},
		{"KRB_AP_ERR_SKEW", "the clocks of the client and the KDC differ; synchronize them"},
	} {
		if strings.Contains(text, known.marker) {
			return errors.New(known.explanation)
		}
	}
	if _, code, found := strings.Cut(text, "KRB Error: "); found {
		return fmt.Errorf("the KDC rejects the request: %s", code)
	}
	if _, cause, found := strings.Cut(text, "to KDC: "); found {
		return fmt.Errorf("cannot reach the KDC: %s; check [realms] in krb5.conf", cause)
	}
	return err
}
