package properties

import (
	"cmp"
	"crypto/tls"
	"errors"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/chronik-stream/chronik/internal/security/certs"
	"github.com/chronik-stream/chronik/internal/security/jaas"
	"github.com/chronik-stream/chronik/internal/security/kerberos"
)

// Security is how a client connects and logs in.
type Security struct {
	TLS    *tls.Config      // nil: plaintext
	Logins []sasl.Mechanism // those that the client can log in with, the preferred one first; none: it does not log in
	User   string           // who logs in, "" if only the cluster can tell
	Chosen bool             // sasl.mechanism has named the mechanism

	Kerberos *kerberos.Client // nil unless the mechanism is GSSAPI
}

// Mechanisms with which a client can log in.
const (
	byPlain    = "PLAIN"
	byScram256 = "SCRAM-SHA-256"
	byScram512 = "SCRAM-SHA-512"
	ByToken    = "OAUTHBEARER"
	ByKerberos = "GSSAPI"
)

// Security makes what the properties say. ask is called for a password that is missing.
func (p *Properties) Security(ask func(user string) (string, error)) (*Security, error) {
	a, err := p.account()
	if err != nil && !p.excludesSASL() {
		return nil, err
	}
	return p.security(a, ask)
}

// SecurityOf is like Security for the given user in place of the configured one. It fails unless the cluster will
// verify that password.
func (p *Properties) SecurityOf(user, password string) (*Security, error) {
	if p.excludesSASL() {
		return nil, p.wrong("security.protocol", "does not authenticate users by password", "use SASL_SSL or SASL_PLAINTEXT")
	}
	a, err := p.account()
	switch {
	case err != nil:
		return nil, err
	case !a.usesPassword():
		return nil, p.wrong("sasl.mechanism", "does not authenticate users by password", "use SCRAM-SHA-256, SCRAM-SHA-512 or PLAIN")
	case user == "" || password == "":
		return nil, errors.New("a user name and a password are required")
	}
	a.user, a.password = user, password
	return p.security(a, nil)
}

func (p *Properties) security(a *credentials, ask func(user string) (string, error)) (*Security, error) {
	encrypted, login, err := p.protocol(a)
	if err != nil {
		return nil, err
	}
	s := &Security{}
	if encrypted {
		if s.TLS, err = p.TLS(); err != nil {
			return nil, err
		}
	}
	if !login {
		return s, nil
	}
	s.User, s.Chosen = a.user, len(a.mechanisms) == 1
	if a.mechanisms[0] == ByKerberos {
		return s, p.addKerberos(s, a)
	}
	if a.mechanisms[0] == ByToken {
		s.User = ""
		m, err := p.token(a)
		s.Logins = []sasl.Mechanism{m}
		return s, err
	}
	if a.user == "" {
		return nil, p.wrong("sasl.username", "is missing: "+a.mechanisms[0]+" requires a user name", "set it, or set username in sasl.jaas.config")
	}
	if a.password == "" {
		if a.password, err = ask(a.user); err != nil {
			return nil, err
		}
	}
	for _, m := range a.mechanisms {
		switch m {
		case byPlain:
			if encrypted || s.Chosen { // the password itself is sent
				s.Logins = append(s.Logins, plain.Auth{User: a.user, Pass: a.password}.AsMechanism())
			}
		case byScram256:
			s.Logins = append(s.Logins, scram.Auth{User: a.user, Pass: a.password}.AsSha256Mechanism())
		case byScram512:
			s.Logins = append(s.Logins, scram.Auth{User: a.user, Pass: a.password}.AsSha512Mechanism())
		}
	}
	return s, nil
}

// Account returns the user and the password that the properties name, "" if they name none. The id and the secret of a client that logs in with tokens are for its
// identity provider alone.
func (p *Properties) Account() (user, password string, err error) {
	a, err := p.account()
	if err != nil && p.excludesSASL() {
		return "", "", nil
	}
	if err != nil || !a.usesPassword() {
		return "", "", err
	}
	return a.user, a.password, nil
}

// excludesSASL reports whether security.protocol names a protocol without SASL. Like Kafka's clients, commands
// then ignore mistakes in sasl.*.
func (p *Properties) excludesSASL() bool {
	protocol := strings.ToUpper(p.get("security.protocol"))
	return protocol == "PLAINTEXT" || protocol == "SSL"
}

// credentials are what the properties have about the account of a client.
type credentials struct {
	user, password string
	extensions     map[string]string // of a token
	scope          string
	class          string            // of the login module
	options        map[string]string // of the login module
	mechanisms     []string          // those that fit, at least one; a choice of the client's is the only one
}

func (a *credentials) usesPassword() bool {
	return a.mechanisms[0] != ByToken && a.mechanisms[0] != ByKerberos
}

// account gathers what sasl.jaas.config and the properties beside it say.
func (p *Properties) account() (*credentials, error) {
	a := &credentials{user: p.get("sasl.username"), password: p.get("sasl.password"), scope: p.get("sasl.oauthbearer.scope"), extensions: map[string]string{}}
	if text := p.get("sasl.jaas.config"); text != "" {
		modules, err := jaas.Parse(text)
		if err == nil && len(modules) != 1 {
			err = errors.New("must contain exactly one login module")
		}
		if err != nil {
			return nil, p.wrong("sasl.jaas.config", err.Error(), `use the form org.apache.kafka.common.security.scram.ScramLoginModule required username="alice" password="...";`)
		}
		o := modules[0].Options
		a.class, a.options = modules[0].Class, o
		if strings.EqualFold(o["tokenauth"], "true") {
			return nil, p.wrong("sasl.jaas.config", "delegation tokens are not supported", "authenticate with a password")
		}
		a.user = cmp.Or(a.user, o["username"], o["clientId"])
		if theirs := cmp.Or(o["password"], o["clientSecret"]); a.password == "" || theirs != "" && p.values[find("sasl.password")].source <= p.values[find("sasl.jaas.config")].source {
			a.password = theirs
		}
		a.scope = cmp.Or(a.scope, o["scope"])
		for name, text := range o {
			if name, ok := strings.CutPrefix(name, "extension_"); ok {
				a.extensions[name] = text
			}
		}
	}
	a.user = cmp.Or(a.user, p.get(saslClientID))
	switch m := strings.ToUpper(p.get("sasl.mechanism")); {
	case slices.Contains([]string{byPlain, byScram256, byScram512, ByToken, ByKerberos}, m):
		a.mechanisms = []string{m}
	case m != "":
		return nil, p.wrong("sasl.mechanism", "is not supported", "use SCRAM-SHA-256, SCRAM-SHA-512, PLAIN, OAUTHBEARER or GSSAPI")
	case strings.HasSuffix(a.class, ".PlainLoginModule"):
		a.mechanisms = []string{byPlain}
	case strings.HasSuffix(a.class, ".OAuthBearerLoginModule"), p.has(saslEndpoint, saslClientID):
		a.mechanisms = []string{ByToken}
	case a.user == "" && (a.class == jaas.Kerberos || p.has(kerberosService, kerberosKeytab)): // the default of Java and librdkafka
		a.mechanisms = []string{ByKerberos}
	default:
		a.mechanisms = []string{byScram256, byScram512, byPlain}
	}
	return a, nil
}

// protocol reports whether the client uses TLS, and whether it logs in. Without security.protocol both follow from what else is set;
// only then is a used.
func (p *Properties) protocol(a *credentials) (encrypted, login bool, err error) {
	switch text := strings.ToUpper(p.get("security.protocol")); text {
	case "PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL":
		return strings.HasSuffix(text, "SSL"), strings.HasPrefix(text, "SASL_"), nil
	case "":
	default:
		return false, false, p.wrong("security.protocol", "unknown protocol", "use PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL")
	}
	login = a.user != "" || p.has("sasl.mechanism", saslEndpoint)
	switch text := strings.ToLower(p.get("tls.enabled")); text {
	case "true", "false":
		return text == "true", login, nil
	case "":
	default:
		return false, false, p.wrong("tls.enabled", "must be true or false", "")
	}
	for of := range p.values {
		encrypted = encrypted || of.group == keys || of.group == trust || of.group == check
	}
	sendsSecret := login && len(a.mechanisms) == 1 && (a.mechanisms[0] == byPlain || a.mechanisms[0] == ByToken)
	return encrypted || sendsSecret, login, nil
}

// ShowsCertificate reports whether the client has a certificate of its own.
func (p *Properties) ShowsCertificate() bool {
	return p.get("ssl.keystore.location") != "" || p.get("ssl.keystore.certificate.chain") != "" || p.get("ssl.certificate.location") != ""
}

// TLS makes the configuration of connections. Bind it to the host of each one with certs.ForHost.
func (p *Properties) TLS() (*tls.Config, error) {
	s := certs.Read(p.get)
	s.ClientAuth, s.CheckHost = "", true
	if v, set := p.values[find(hostVerification)]; set {
		s.CheckHost = v.text != "" && !strings.EqualFold(v.text, "none")
	}
	if strings.EqualFold(s.TrustStore, "probe") { // librdkafka's word for the system's
		s.TrustStore = ""
	}
	for _, one := range []struct {
		property string
		text     *string
	}{{"ssl.certificate.location", &s.Chain}, {"ssl.key.location", &s.Key}} {
		if name := p.get(one.property); name != "" {
			content, err := p.readText(name)
			if err != nil {
				return nil, p.wrong(one.property, "cannot be read: "+reason(err), "use a PEM file")
			}
			*one.text = content
		}
	}
	if s.Chain != "" && s.Key == "" && s.KeyStore == "" {
		s.Key = s.Chain // one file has both
	}
	c, err := certs.Client(s, p.readStore)
	var e *certs.Error
	if errors.As(err, &e) {
		return nil, p.wrong(e.Property, e.Why, e.Hint)
	}
	if err != nil {
		return nil, err
	}
	if strings.EqualFold(p.get("enable.ssl.certificate.verification"), "false") || strings.EqualFold(p.get("tls.insecure_skip_verify"), "true") {
		c.InsecureSkipVerify, c.VerifyConnection = true, nil
	}
	return c, nil
}
