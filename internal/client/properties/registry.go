package properties

import (
	"cmp"
	"context"
	"crypto/tls"
	"maps"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/security/certs"
)

// The properties of Confluent's clients for a schema registry.
const (
	registryURL    = "schema.registry.url"
	registrySource = "basic.auth.credentials.source"
	registryUser   = "basic.auth.user.info"
	registryToken  = "bearer.auth.token"
	bearerSource   = "bearer.auth.credentials.source"
	bearerEndpoint = "bearer.auth.issuer.endpoint.url"
	bearerID       = "bearer.auth.client.id"
	bearerSecret   = "bearer.auth.client.secret"
	bearerScope    = "bearer.auth.scope"
)

// registryPrefix is optional before the credentials of Confluent's Java client, and required before its ssl.* properties.
const registryPrefix = "schema.registry."

// registryTLSFamilies has the TLS properties that the prefix can override. A password belongs to its store, so a family is
// replaced as a whole.
var registryTLSFamilies = [][]string{
	{"ssl.truststore.location", "ssl.truststore.certificates", "ssl.truststore.password"},
	{
		"ssl.keystore.location", "ssl.keystore.certificate.chain", "ssl.keystore.key", "ssl.certificate.location", "ssl.key.location",
		"ssl.keystore.password", "ssl.key.password",
	},
	{hostVerification},
}

// withRegistryNames adds the names with registryPrefix to a list.
func withRegistryNames(list []property) []property {
	for i, p := range slices.Clone(list) {
		switch {
		case strings.HasPrefix(p.name, "basic.auth.") || strings.HasPrefix(p.name, "bearer.auth."):
			list[i].also = append(p.also, registryPrefix+p.name)
		case slices.Contains(slices.Concat(registryTLSFamilies...), p.name):
			prefixed := property{name: registryPrefix + p.name, secret: p.secret}
			if p.group != "" {
				prefixed.group = registryPrefix + p.group
			}
			list = append(list, prefixed)
		}
	}
	return list
}

// forRegistry returns a copy in which the prefixed TLS properties replace the others, unless those come from a later source.
func (p *Properties) forRegistry() *Properties {
	own := *p
	own.values = maps.Clone(p.values)
	for _, family := range registryTLSFamilies {
		var plain, prefixed int // the latest sources; a password alone selects no store
		for _, name := range family {
			if !strings.HasSuffix(name, ".password") {
				plain = max(plain, p.values[find(name)].source)
				prefixed = max(prefixed, p.values[find(registryPrefix+name)].source)
			}
		}
		if prefixed == 0 || prefixed < plain {
			continue
		}
		for _, name := range family {
			delete(own.values, find(name))
			if v, set := p.values[find(registryPrefix+name)]; set {
				own.values[find(name)] = v
			}
		}
	}
	return &own
}

// RegistryURL returns the addresses in schema.registry.url, or "".
func (p *Properties) RegistryURL() string { return p.get(registryURL) }

// RegistryInheritsSASL reports whether the registry gets the credentials of the Kafka client. That needs the user's
// consent, because a third party may run the registry.
func (p *Properties) RegistryInheritsSASL() bool {
	return strings.EqualFold(p.get(registrySource), "SASL_INHERIT")
}

// RegistryTLS returns the TLS configuration for a registry. It trusts the system's CAs beside the configured ones,
// because a cluster with a private CA may use a hosted registry.
func (p *Properties) RegistryTLS(host string) (*tls.Config, error) {
	base, err := p.forRegistry().TLS()
	if err != nil {
		return nil, err
	}
	c := certs.ForHost(base, host)
	if configured := c.VerifyConnection; configured != nil && c.RootCAs != nil {
		system := certs.ForHost(&tls.Config{}, host).VerifyConnection
		c.VerifyConnection = func(state tls.ConnectionState) error {
			if err := configured(state); err != nil && system(state) != nil {
				return err
			}
			return nil
		}
	}
	return c, nil
}

// Credentials are a user and a password, or a token. The zero value is anonymous.
type Credentials struct {
	User, Password string
	Token          func(context.Context) (string, error)
}

// RegistryCredentials returns the user and password, or the token, for a registry. ask is called for a missing password.
func (p *Properties) RegistryCredentials(ask func(user string) (string, error)) (access Credentials, err error) {
	switch source := strings.ToUpper(p.get(registrySource)); {
	case p.RegistryInheritsSASL():
		return p.inheritedCredentials(ask)
	case source != "" && source != "URL" && source != "USER_INFO":
		return access, p.wrong(registrySource, "is not supported", "use URL, USER_INFO or SASL_INHERIT")
	case p.has(registryToken) && !p.selectsOther(registryToken):
		access.Token = func(context.Context) (string, error) { return p.get(registryToken), nil }
	case source != "URL" && p.has(registryUser) && !p.selectsOther(registryUser):
		var ok bool
		if access.User, access.Password, ok = strings.Cut(p.get(registryUser), ":"); !ok {
			err = p.wrong(registryUser, "has no password", "use the form user:password")
		}
	case p.has(bearerSource):
		access.Token, err = p.bearerTokens()
	}
	return access, err
}

// selectsOther reports whether a credentials source selects other credentials than registryToken or registryUser. Confluent's
// clients then ignore that property. It still applies if it comes from a later source, such as the command line.
func (p *Properties) selectsOther(name string) bool {
	basic, bearer := strings.ToUpper(p.get(registrySource)), strings.ToUpper(p.get(bearerSource))
	switch {
	case name == registryUser:
		return basic == "" && bearer != "" && !p.isLater(name, bearerSource)
	case bearer == "":
		return basic == "USER_INFO" && p.has(registryUser) && !p.isLater(name, registrySource)
	}
	return (bearer == "OAUTHBEARER" || bearer == "SASL_OAUTHBEARER_INHERIT") && !p.isLater(name, bearerSource)
}

// bearerTokens returns the tokens that bearer.auth.credentials.source selects. As in Confluent's clients, each bearer.auth
// property overrides its SASL counterpart.
func (p *Properties) bearerTokens() (func(context.Context) (string, error), error) {
	from := issuer{endpoint: bearerEndpoint}
	switch strings.ToUpper(p.get(bearerSource)) {
	case "OAUTHBEARER":
	case "SASL_OAUTHBEARER_INHERIT":
		a, err := p.account()
		if err != nil {
			return nil, err
		}
		if a.mechanisms[0] == ByToken { // a SCRAM password must not reach the identity provider
			from = p.saslIssuer(a)
		}
	case "STATIC_TOKEN":
		return nil, p.wrong(registryToken, "is missing: STATIC_TOKEN requires a token", "set it, or remove "+bearerSource)
	default:
		return nil, p.wrong(bearerSource, "is not supported", "use STATIC_TOKEN, OAUTHBEARER or SASL_OAUTHBEARER_INHERIT")
	}
	if p.has(bearerEndpoint) {
		from.endpoint = bearerEndpoint
	}
	from.id, from.secret, from.scope = cmp.Or(p.get(bearerID), from.id), cmp.Or(p.get(bearerSecret), from.secret), cmp.Or(p.get(bearerScope), from.scope)
	from.incomplete = p.wrong(bearerID, "the client id or client secret is missing", "set it and "+bearerSecret)
	return p.issuerTokens(from, &issuedToken{})
}

func (p *Properties) inheritedCredentials(ask func(user string) (string, error)) (access Credentials, _ error) {
	a, err := p.account()
	switch {
	case err != nil:
	case a.mechanisms[0] == ByToken:
		access.Token, err = p.tokenSource(a, &issuedToken{})
	case a.mechanisms[0] == ByKerberos:
		err = p.wrong(registrySource, "cannot pass Kerberos credentials to a registry", "use USER_INFO with "+registryUser)
	case a.user == "":
		err = p.wrong("sasl.username", "is missing: SASL_INHERIT requires a user name", "set it, or set username in sasl.jaas.config")
	default:
		if access.User, access.Password = a.user, a.password; a.password == "" {
			access.Password, err = ask(a.user)
		}
	}
	return access, err
}
