package properties

import (
	"cmp"
	"context"
	"net"
	"strings"

	"github.com/twmb/franz-go/pkg/sasl"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/security/jaas"
	"github.com/chronik-stream/chronik/internal/security/kerberos"
	"github.com/chronik-stream/chronik/internal/security/kerberos/krb5conf"
)

const (
	kerberosService   = "sasl.kerberos.service.name"
	kerberosPrincipal = "sasl.kerberos.principal"
	kerberosKeytab    = "sasl.kerberos.keytab"
	kerberosConfig    = "kerberos.config.file"
)

// CheckKerberosRules is the remedy if a broker accepts a ticket, and then closes the connection at the first request.
const CheckKerberosRules = "check in the broker's log whether sasl.kerberos.principal.to.local.rules maps the principal to a user"

// kerberosOptions combines librdkafka's properties with the options of Java's login module.
func (p *Properties) kerberosOptions(a *credentials) kerberos.ClientOptions {
	o := kerberos.ClientOptions{
		Service:     cmp.Or(p.get(kerberosService), a.options["serviceName"], "kafka"),
		Principal:   a.options["principal"],
		Keytab:      p.overModule(a, kerberosKeytab),
		TicketCache: cmp.Or(a.options["ticketCache"], p.getenv("KRB5CCNAME")),
		ConfigFiles: cmp.Or(p.get(kerberosConfig), p.getenv(krb5conf.Variable)),
		FS:          vfs.OS{},
		Logins:      p.KerberosLogins,
	}
	principal := cmp.Or(p.overModule(a, kerberosPrincipal), o.Principal)
	usesCache := strings.EqualFold(a.options["useTicketCache"], "true")
	switch {
	case o.Keytab != "" || !strings.EqualFold(a.options["useKeyTab"], "true"):
	case !usesCache || principal != "": // otherwise Java authenticates as the cache's owner
		o.Keytab, o.UseKeytab, o.MayUseCache = a.options["keyTab"], true, usesCache
	}
	if o.Keytab != "" || o.UseKeytab { // librdkafka uses its principal only to get a ticket with the keytab
		o.Principal = principal
	}
	return o
}

// overModule returns a property of librdkafka, unless a login module in the same or a later source replaces it. Java
// ignores these properties, and librdkafka rejects a file with a login module.
func (p *Properties) overModule(a *credentials, name string) string {
	if a.class == jaas.Kerberos && !p.isLater(name, "sasl.jaas.config") {
		return ""
	}
	return p.get(name)
}

func (p *Properties) getenv(name string) string {
	for _, entry := range p.environ {
		if text, ok := strings.CutPrefix(entry, name+"="); ok {
			return text
		}
	}
	return ""
}

// addKerberos completes s for GSSAPI.
func (p *Properties) addKerberos(s *Security, a *credentials) error {
	if p.has("sasl.username") && p.isLater("sasl.username", "sasl.mechanism") { // it has also replaced any login module
		return p.wrong("sasl.username", "does not select the principal for GSSAPI", "remove it, or also set another sasl.mechanism")
	}
	client, err := kerberos.NewClient(p.kerberosOptions(a))
	if err != nil {
		return p.wrong("sasl.mechanism", err.Error(), "")
	}
	s.User = "" // the cluster's rules decide the user name
	s.Logins, s.Kerberos = []sasl.Mechanism{gssapi{client}}, client
	return nil
}

// gssapi adapts a Kerberos client to sasl.Mechanism.
type gssapi struct{ client *kerberos.Client }

func (gssapi) Name() string { return ByKerberos }

func (g gssapi) Authenticate(ctx context.Context, address string) (sasl.Session, []byte, error) {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return nil, nil, err
	}
	session, token, err := g.client.Begin(ctx, host)
	if kerberos.IsMissingService(err) {
		err = skippable{err}
	}
	return gssapiSession{session}, token, err
}

// skippable has the client library try another broker if any broker can serve the request, also in its internal lookups of
// leaders and coordinators. It does that only after a net.OpError.
type skippable struct{ error }

func (e skippable) Unwrap() error { return &net.OpError{Op: "authenticate", Err: e.error} }

type gssapiSession struct{ *kerberos.Session }

func (s gssapiSession) Challenge(token []byte) (done bool, last []byte, err error) {
	last, err = s.Finish(token)
	return true, last, err
}
