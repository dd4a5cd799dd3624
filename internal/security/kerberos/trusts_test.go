package kerberos

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/oiweiwei/gokrb5.fork/v9/config"
	"github.com/oiweiwei/gokrb5.fork/v9/iana/flags"
	"github.com/oiweiwei/gokrb5.fork/v9/iana/nametype"
	"github.com/oiweiwei/gokrb5.fork/v9/messages"
)

func TestFollowTrusts(t *testing.T) {
	for _, tt := range []struct {
		realm    string            // in which the client looks for the service
		next     map[string]string // where each KDC sends the client; the others have the service
		requests string
	}{
		{"A", nil, "kafka/b1@A"},
		{"C", map[string]string{"A": "B", "B": "C"}, "krbtgt/C@A krbtgt/C@B kafka/b1@C"},
		{"A", map[string]string{"A": "B", "B": "C"}, "kafka/b1@A kafka/b1@B kafka/b1@C"},
	} {
		var requests []string
		got, err := followTrusts("A", &ticket{}, principal{broker.components, tt.realm}, func(_ *ticket, wanted principal) (*ticket, error) {
			requests = append(requests, wanted.String())
			if next := tt.next[wanted.realm]; next != "" {
				wanted = grantingService(next, wanted.realm)
			}
			return &ticket{service: wanted}, nil
		})
		check(t, err)
		if strings.Join(requests, " ") != tt.requests || got.service.String() != requests[len(requests)-1] {
			t.Errorf("got %s after %v, want %s", got.service, requests, tt.requests)
		}
	}

	_, err := followTrusts("A", &ticket{}, broker, func(*ticket, principal) (*ticket, error) {
		return &ticket{service: grantingService("A", "A")}, nil
	})
	wantError(t, err, fmt.Sprint("more than ", maxRealms, " realms"))
}

func TestTicketRequestNamesTheClientsRealm(t *testing.T) {
	f := newFixture(t, newEntry(broker, 1, aes256))
	a := f.attempt(alice)
	a.entry = newEntry(grantingService("THIRD.COM", "SECOND.COM"), 1, aes256)
	granting := &ticket{sealed: f.sealTicket(a), key: a.ticket.Key}

	request, err := (&identity{principal: alice}).newTicketRequest(config.New(), granting, principal{broker.components, "THIRD.COM"})
	check(t, err)
	var proof messages.APReq
	check(t, proof.Unmarshal(request.PAData[0].PADataValue))
	check(t, proof.DecryptAuthenticator(granting.key))
	if proof.Authenticator.CRealm != realm || proof.Ticket.Realm != "SECOND.COM" {
		t.Errorf("the authenticator has the realm %s, and the ticket %s", proof.Authenticator.CRealm, proof.Ticket.Realm)
	}
}

func TestTicketRequestAllowsAReferral(t *testing.T) {
	f := newFixture(t, newEntry(broker, 1, aes256))
	a := f.attempt(alice)
	granting := &ticket{sealed: f.sealTicket(a), key: a.ticket.Key}
	request, err := (&identity{principal: alice}).newTicketRequest(config.New(), granting, broker)
	check(t, err)
	if body := request.ReqBody; body.KDCOptions.At(flags.Canonicalize) != 1 || body.SName.NameType != nametype.KRB_NT_SRV_HST {
		t.Errorf("the request has the options %x and the name type %d", body.KDCOptions.Bytes, body.SName.NameType)
	}
}

func TestMissingTrustIsNamed(t *testing.T) {
	for target, want := range map[string]string{
		"A": "the KDC does not know this service",
		"B": "the KDC of the realm A has no trust that leads to the realm B",
	} {
		_, err := followTrusts("A", &ticket{}, principal{broker.components, target}, func(*ticket, principal) (*ticket, error) {
			return nil, errors.New(unknownService)
		})
		err = explainKDCError(err)
		wantError(t, err, want)
		if !IsMissingService(err) {
			t.Errorf("not a missing service: %v", err)
		}
	}
}

func TestOnlyErrorsOfTheServiceCountAsMissing(t *testing.T) {
	for code, want := range map[string]bool{unknownService: true, expiredService: true, wrongKey: false, serviceUnavailable: false} {
		if got := IsMissingService(explainKDCError(errors.New(code))); got != want {
			t.Errorf("%s: got %t, want %t", code, got, want)
		}
	}
}

func TestFailedReferralDoesNotHideTheDefaultRealm(t *testing.T) {
	got, err := searchRealms("A", &ticket{}, broker.components, []string{"A", "C"}, func(_ *ticket, wanted principal) (*ticket, error) {
		switch wanted.String() {
		case "kafka/b1@A":
			wanted = grantingService("B", "A")
		case "kafka/b1@B":
			return nil, errors.New("cannot find a KDC")
		}
		return &ticket{service: wanted}, nil
	})
	check(t, err)
	if got.service.String() != "kafka/b1@C" {
		t.Errorf("got %s", got.service)
	}
}
