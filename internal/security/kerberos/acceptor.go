package kerberos

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/oiweiwei/gokrb5.fork/v9/iana"
	"github.com/oiweiwei/gokrb5.fork/v9/iana/flags"
	"github.com/oiweiwei/gokrb5.fork/v9/iana/keyusage"
	"github.com/oiweiwei/gokrb5.fork/v9/keytab"
	"github.com/oiweiwei/gokrb5.fork/v9/messages"
	"github.com/oiweiwei/gokrb5.fork/v9/types"

	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/security/kerberos/krb5conf"
)

// AcceptorOptions are the settings and dependencies of an Acceptor.
type AcceptorOptions struct {
	Principal string // of the service; tickets for other principals in the keytab are rejected
	Keytab    string // its path
	Rules     Rules
	Config    *krb5conf.Config
	Replays   *Replays
	FS        vfs.FS
	Clock     clock.Clock
	Logger    *slog.Logger
}

// Acceptor authenticates the clients of one service principal.
type Acceptor struct {
	options   AcceptorOptions
	service   principal
	permitted enctypes // for subkeys
	sessions  enctypes // the permitted types that session keys may have
	keys      *keyring
}

// NewAcceptor returns an error unless the keytab has a usable key for the principal.
func NewAcceptor(o AcceptorOptions) (*Acceptor, error) {
	service, err := parsePrincipal(o.Principal, o.Config.DefaultRealm)
	if err != nil {
		return nil, err
	}
	if err := checkService(service, o.Config); err != nil {
		return nil, err
	}
	permitted, sessions := permittedEnctypes(o.Config.PermittedEnctypes), sessionEnctypes(o.Config.PermittedEnctypes)
	if len(sessions) == 0 {
		return nil, fmt.Errorf("permitted_enctypes in krb5.conf names no supported encryption type; %s", enctypesAdvice)
	}
	keys := &keyring{fs: o.FS, path: o.Keytab, service: service, log: o.Logger, turn: make(chan struct{}, 1)}
	if err := keys.load(); err != nil {
		return nil, err
	}
	return &Acceptor{options: o, service: service, permitted: permitted, sessions: sessions, keys: keys}, nil
}

// checkService rejects a principal with which Kafka authenticates no client. Java looks for the keys under the host
// in lower case, and in the realm that krb5.conf gives that host.
func checkService(service principal, config *krb5conf.Config) error {
	if len(service.components) == 1 {
		return nil
	}
	host := service.components[1]
	if len(service.components) > 2 || host != strings.ToLower(host) || strings.HasSuffix(host, ".") {
		return fmt.Errorf("clients cannot request a ticket for %s; use service/host@REALM with the host in lower case and without a final dot", service)
	}
	if realm := cmp.Or(config.RealmOf(host), config.DefaultRealm); realm != service.realm {
		return fmt.Errorf("the principal is %s, but the Kerberos configuration puts its host in the realm %q; set the default "+
			"realm to %s, or add \"%s = %[3]s\" to [domain_realm] in krb5.conf", service, realm, service.realm, host)
	}
	return nil
}

// ServiceName returns what clients must set as sasl.kerberos.service.name.
func (a *Acceptor) ServiceName() string { return a.service.components[0] }

// maxMicroseconds bounds the fraction of a second in an authenticator.
const maxMicroseconds = 999_999

// retriable is a rejection that a later attempt of the same client may avoid.
type retriable struct{ error }

// IsRetriable reports whether the broker should close the connection without a response. Clients then retry, whereas
// most of them give up after an authentication error.
func IsRetriable(err error) bool {
	_, ok := errors.AsType[retriable](err)
	return ok
}

// openTicket decrypts a ticket for this service. If no key has the ticket's version, it tries every key of the ticket's
// type, because keytabs for Active Directory often have version 0.
func (a *Acceptor) openTicket(ticket *messages.Ticket) (*messages.EncTicketPart, error) {
	if service := (principal{ticket.SName.NameString, ticket.Realm}); !service.equal(a.service) {
		return nil, fmt.Errorf("the ticket is for the service %.100q, but this listener is %s", service, a.service)
	}
	sealed := ticket.EncPart
	if err := allEnctypes().check("ticket", sealed.EType); err != nil {
		return nil, err
	}
	keys, err := a.keys.current()
	if err != nil {
		return nil, retriable{err} // the operator may be replacing the file
	}
	version, hasKey := uint32(sealed.KVNO), false
	hasVersion := slices.ContainsFunc(keys, func(e keytab.Entry) bool { return e.Key.KeyType == sealed.EType && e.KVNO == version })
	for _, entry := range keys {
		if entry.Key.KeyType != sealed.EType || hasVersion && version != 0 && entry.KVNO != version {
			continue
		}
		var plaintext []byte
		if decrypt(sealed, entry.Key, keyusage.KDC_REP_TICKET, func(p []byte) error { plaintext = p; return nil }) == nil {
			return parseTicket(plaintext)
		}
		hasKey = hasKey || entry.KVNO == version || entry.KVNO == 0
	}
	if hasKey {
		return nil, errors.New("the ticket cannot be decrypted: it was altered, or the keytab and the KDC have different keys")
	}
	advice := "export the current keys from the KDC"
	if version < keys[0].KVNO { // another export would create new keys, and could invalidate more tickets
		advice = "the ticket is older than the keytab, so the client needs a new ticket"
	}
	missing := fmt.Errorf("the keytab has no %s key with version %d; %s", enctypeName(sealed.EType), version, advice)
	if version > keys[0].KVNO { // a rotation has reached the KDC, but not yet this node
		return nil, retriable{missing}
	}
	return nil, missing
}

func parseTicket(plaintext []byte) (*messages.EncTicketPart, error) {
	var content messages.EncTicketPart
	if decode(ticketContentLayout.before(content.Unmarshal), plaintext) != nil {
		return nil, errors.New("the content of the ticket is malformed; check that the client's principal has no empty component")
	}
	return &content, nil
}

// authenticate verifies that a ticket is valid now, and that the client has just used its session key.
func (a *Acceptor) authenticate(ticket *messages.EncTicketPart, sealed types.EncryptedData) (*types.Authenticator, error) {
	if err := a.sessions.check("session key", ticket.Key.KeyType); err != nil {
		return nil, err
	}
	var proof types.Authenticator
	parse := authenticatorLayout.before(proof.Unmarshal)
	if sealed.EType != ticket.Key.KeyType || decrypt(sealed, ticket.Key, keyusage.AP_REQ_AUTHENTICATOR, parse) != nil {
		return nil, errors.New("the authenticator cannot be decrypted: it is malformed, was altered, or belongs to another ticket")
	}
	client := principal{ticket.CName.NameString, ticket.CRealm}
	now, skew := time.UnixMilli(a.options.Clock.NowMillis()), a.options.Config.ClockSkew
	sent := proof.CTime.Add(time.Duration(proof.Cusec) * time.Microsecond)
	switch offset := now.Sub(sent).Abs(); {
	case proof.AVNO != iana.PVNO || proof.Cusec < 0 || proof.Cusec > maxMicroseconds:
		return nil, errMalformed
	case !client.equal(principal{proof.CName.NameString, proof.CRealm}):
		return nil, errors.New("the authenticator names another client than the ticket")
	case offset > skew:
		return nil, fmt.Errorf("clock skew: the client's clock differs by %s, and the limit is %s; synchronize the clocks", offset.Round(time.Second), skew)
	case now.Sub(ticket.EndTime) > skew:
		return nil, fmt.Errorf("the ticket expired at %s; the client must renew it", ticket.EndTime.UTC().Format(time.RFC3339))
	case !a.options.Replays.add(sealed.Cipher, client.String(), sent.Add(skew), now): // also if the ticket is valid only later
		return nil, retriable{errors.New("the authenticator is a replay of an earlier one")}
	case ticket.StartTime.Sub(now) > skew || ticket.Flags.At(flags.Invalid) == 1:
		return nil, retriable{errors.New("the ticket is not valid yet; check the clock of the KDC")}
	}
	return &proof, nil
}
