package kerberos

import (
	"fmt"
	"strings"

	"github.com/oiweiwei/gokrb5.fork/v9/client"
	"github.com/oiweiwei/gokrb5.fork/v9/config"
	"github.com/oiweiwei/gokrb5.fork/v9/iana/nametype"
	"github.com/oiweiwei/gokrb5.fork/v9/messages"
)

// This file gets service tickets, across realms if necessary. The library cannot go further than one realm, because
// it puts the issuer of the ticket-granting ticket into the authenticator, instead of the client's realm.

// maxRealms bounds a path of trusts, which can have a loop.
const maxRealms = 10

// exchangeFunc presents a ticket-granting ticket to the KDC of a service's realm.
type exchangeFunc func(granting *ticket, service principal) (*ticket, error)

// searchRealms returns a ticket from the first realm that knows a service. It also continues after a failed referral,
// because a KDC refers all hosts of a domain, including those whose services are in a separate realm.
func searchRealms(home string, granting *ticket, service, realms []string, exchange exchangeFunc) (t *ticket, err error) {
	for _, realm := range realms {
		referred := false
		t, err = followTrusts(home, granting, principal{service, realm}, func(t *ticket, wanted principal) (*ticket, error) {
			referred = wanted.realm != realm
			return exchange(t, wanted)
		})
		if err == nil || !referred && !strings.Contains(err.Error(), unknownService) {
			break
		}
	}
	return t, err
}

// followTrusts exchanges the ticket-granting ticket of a realm until it has a ticket for a service. A KDC may respond
// with a ticket-granting ticket for a realm that is closer to the service.
func followTrusts(realm string, t *ticket, service principal, exchange exchangeFunc) (_ *ticket, err error) {
	for range maxRealms {
		wanted, arrived := service, realm == service.realm
		if !arrived {
			wanted = grantingService(service.realm, realm)
		}
		t, err = exchange(t, wanted)
		if err != nil && !arrived && strings.Contains(err.Error(), unknownService) {
			return nil, missingService{fmt.Errorf("the KDC of the realm %s has no trust that leads to the realm %s; if the broker is in that "+
				"realm, create the trust, and otherwise %s", realm, service.realm, checkServiceName)}
		}
		if err != nil {
			return nil, err
		}
		name := t.service.components
		if len(name) != 2 || name[0] != "krbtgt" {
			return t, nil
		}
		realm = name[1]
		if arrived { // a referral
			service.realm = realm
		}
	}
	return nil, fmt.Errorf("the KDCs refer to more than %d realms; check their trusts, and [domain_realm] in krb5.conf", maxRealms)
}

// exchangeTicket presents a ticket-granting ticket to the KDC of a service's realm, and follows no referral.
func (id *identity) exchangeTicket(granting *ticket, service principal) (*ticket, error) {
	return id.callKDC(service.realm, func(kdc *client.Client) (*ticket, error) {
		request, err := id.newTicketRequest(kdc.Config, granting, service)
		if err != nil {
			return nil, err
		}
		// Past its limit of referrals, the library returns the verified reply together with an error.
		const referralsSoFar = 100
		_, reply, err := kdc.TGSExchange(request, service.realm, granting.sealed, granting.key, referralsSoFar)
		if err != nil && !strings.Contains(err.Error(), "maximum number of referrals") {
			return nil, err
		}
		return issuedTicket(&reply.KDCRepFields), nil
	})
}

// newTicketRequest has the library build the authenticator from a ticket with the client's realm, and then restores
// the ticket.
func (id *identity) newTicketRequest(settings *config.Config, granting *ticket, service principal) (messages.TGSReq, error) {
	name := service.name()
	if service.components[0] != "krbtgt" { // MIT's KDC refers the client to the realm of a host only with both settings
		name.NameType, settings.LibDefaults.Canonicalize = nametype.KRB_NT_SRV_HST, true
	}
	relabeled := granting.sealed
	relabeled.Realm = id.principal.realm
	request, err := messages.NewTGSReq(id.principal.name(), service.realm, settings, relabeled, granting.key, name, false)
	if err != nil {
		return request, err
	}
	var proof messages.APReq
	if err := proof.Unmarshal(request.PAData[0].PADataValue); err != nil {
		return request, err
	}
	proof.Ticket = granting.sealed
	request.PAData[0].PADataValue, err = proof.Marshal()
	return request, err
}
