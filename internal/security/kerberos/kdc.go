package kerberos

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/oiweiwei/gokrb5.fork/v9/client"
	"github.com/oiweiwei/gokrb5.fork/v9/messages"
)

// serviceTicket returns a ticket for a service on a host, from the KDC or else from the cache.
func (id *identity) serviceTicket(name, host string) (*ticket, error) {
	t, err := id.findTicket(name, host)
	if err != nil {
		return nil, explainKDCError(err)
	}
	return t, id.permitted.check("session key", t.key.KeyType)
}

// realmsOf returns the realms in which Java and MIT Kerberos look for a service on a host.
func (id *identity) realmsOf(host string) []string {
	if realm := id.config.RealmOf(host); realm != "" {
		return []string{realm}
	}
	home := id.principal.realm
	return slices.Compact([]string{home, cmp.Or(id.config.DefaultRealm, home)})
}

// findTicket returns a ticket from the first realm that knows a service. Like Java, it prefers a new ticket to a cached
// one, whose key the broker may have lost.
func (id *identity) findTicket(name, host string) (*ticket, error) {
	service, realms := []string{name, host}, id.realmsOf(host)
	cached := id.cachedServiceTicket(service, host)
	granting, err := id.grantingTicket()
	request := func() (*ticket, error) {
		return searchRealms(id.principal.realm, granting, service, realms, id.exchangeTicket)
	}
	switch {
	case cached != nil && err != nil:
		return cached, nil
	case cached != nil:
		return cmp.Or(id.failover.tryBriefly(request), cached), nil
	case err != nil:
		return nil, err
	}
	return request()
}

// cachedServiceTicket returns nil unless the cache has a usable ticket for a service on a host.
func (id *identity) cachedServiceTicket(service []string, host string) *ticket {
	// Without an entry in [domain_realm], MIT Kerberos stores the ticket under the empty realm.
	for _, realm := range append(id.realmsOf(host), id.config.RealmOf(host)) {
		if t := id.cachedTicket(principal{service, realm}); id.permits(t) { // other programs may permit other types
			return t
		}
	}
	return nil
}

// grantingService returns the principal with which the KDC of issuer grants access to a realm.
func grantingService(realm, issuer string) principal {
	return principal{[]string{"krbtgt", realm}, issuer}
}

// grantingTicket returns the ticket-granting ticket of the client's realm.
func (id *identity) grantingTicket() (*ticket, error) {
	home := id.principal.realm
	if len(id.keys) == 0 {
		if t := id.cachedTicket(grantingService(home, home)); t != nil {
			return t, nil
		}
		return nil, errors.New("the ticket cache has no unexpired ticket-granting ticket; run kinit")
	}
	scope := fmt.Sprint(id.principal, id.config.KDCs[home], id.permitted)
	return id.logins.login(scope, id.keys, id.requestGrantingTicket)
}

func (id *identity) requestGrantingTicket() (*ticket, error) {
	home := id.principal.realm
	return id.callKDC(home, func(kdc *client.Client) (*ticket, error) {
		request, err := messages.NewASReqForTGT(home, kdc.Config, id.principal.name())
		if err != nil {
			return nil, err
		}
		reply, err := kdc.ASExchange(home, request, 0)
		return issuedTicket(&reply.KDCRepFields), err
	})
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

const (
	unknownService   = "KDC_ERR_S_PRINCIPAL_UNKNOWN"
	expiredService   = "KDC_ERR_SERVICE_EXP"
	wrongKey         = "KDC_ERR_PREAUTH_FAILED"
	clocksDiffer     = "the clocks of the client and the KDC differ; synchronize them"
	checkServiceName = "check sasl.kerberos.service.name and [domain_realm] in krb5.conf, and connect with the host name in the broker's principal"
)

// missingService is the error for a broker whose principal is unknown or has expired, or that lacks a ticket while
// other brokers have one.
type missingService struct{ error }

// IsMissingService reports whether an error concerns only one broker, so that tickets for others may be available.
func IsMissingService(err error) bool {
	_, ok := errors.AsType[missingService](err)
	return ok
}

// explainKDCError adds a remedy. The library reports its errors only as text, with the root cause at the end.
func explainKDCError(err error) error {
	text := err.Error()
	if strings.Contains(text, unknownService) {
		return missingService{errors.New("the KDC does not know this service; " + checkServiceName)}
	}
	if strings.Contains(text, expiredService) {
		return missingService{errors.New("the broker's principal has expired; extend it in the KDC")}
	}
	for _, known := range []struct{ marker, explanation string }{
		{"KDC_ERR_C_PRINCIPAL_UNKNOWN", "the KDC does not know the client's principal; check its name and realm"},
		{wrongKey, "the KDC rejects the client's key; export the keytab again, to a new file"},
		{"KDC_ERR_CLIENT_REVOKED", "the KDC has locked or disabled the client's principal; replace any outdated keytabs, and then unlock the principal"},
		{"Decrypting_Error", "the client and the KDC have different keys; export the keytab again, to a new file"},
		{"KRB_AP_ERR_SKEW", clocksDiffer},
		{"clock skew with KDC", clocksDiffer}, // without preauthentication, only the client notices
		{"unsupported EType", "the KDC has selected an unsupported encryption type; enable AES in the KDC and in krb5.conf, and get a new ticket"},
	} {
		if strings.Contains(text, known.marker) {
			return errors.New(known.explanation)
		}
	}
	if _, code, found := strings.Cut(text, "KRB Error: "); found {
		return fmt.Errorf("the KDC rejects the request: %s", code)
	}
	return err
}

// rootCause returns the end of a network error. The rest has the local port, which would make every attempt of a mirror
// a separate problem in "cluster status".
func rootCause(err error) string {
	text := strings.TrimRight(err.Error(), ")")
	if at := strings.LastIndex(text, ": "); at >= 0 {
		return text[at+len(": "):]
	}
	return text
}
