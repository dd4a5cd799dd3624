// Package properties reads the connection and authentication properties of a Kafka client, and builds the TLS
// configuration and SASL mechanisms that they describe.
//
// It accepts the property names of the Java client, librdkafka and rpk. Values come from files, the environment and
// the command line; a source that is read later overrides an earlier one. Unrelated properties in a file are ignored,
// because such files are shared with applications.
//
// Errors name the property and where it was set. They never quote a secret.
package properties

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/security/kerberos"
)

// property is one that has an effect here.
type property struct {
	name   string   // Kafka's, else librdkafka's
	also   []string // librdkafka's and rpk's names
	secret bool
	group  string // of properties that say the same in different ways: a later source replaces all of an earlier one
}

const (
	keys    = "keys"
	trust   = "trust"
	account = "account"
	encrypt = "encrypt"
	check   = "check"
)

// hostVerification is the one property whose empty value differs from no value: it disables the verification.
const hostVerification = "ssl.endpoint.identification.algorithm"

var known = withRegistryNames([]property{
	{name: "bootstrap.servers", also: []string{"metadata.broker.list", "brokers"}},
	{name: "security.protocol", group: encrypt},
	{name: "tls.enabled", group: encrypt},

	{name: "ssl.truststore.location", also: []string{"ssl.ca.location", "tls.ca"}, group: trust},
	{name: "ssl.truststore.certificates", also: []string{"ssl.ca.pem"}, group: trust},
	{name: "ssl.truststore.password", secret: true},
	{name: "ssl.keystore.location", group: keys},
	{name: "ssl.keystore.certificate.chain", also: []string{"ssl.certificate.pem"}, group: keys},
	{name: "ssl.keystore.key", also: []string{"ssl.key.pem"}, secret: true, group: keys},
	{name: "ssl.certificate.location", also: []string{"tls.cert"}, group: keys},
	{name: "ssl.key.location", also: []string{"tls.key"}, group: keys},
	{name: "ssl.keystore.password", secret: true},
	{name: "ssl.key.password", secret: true},
	{name: "ssl.enabled.protocols"},
	{name: "ssl.cipher.suites"},
	{name: hostVerification},
	{name: "enable.ssl.certificate.verification", group: check},
	{name: "tls.insecure_skip_verify", group: check},

	{name: "sasl.mechanism", also: []string{"sasl.mechanisms"}},
	{name: "sasl.jaas.config", secret: true, group: account},
	{name: "sasl.username", also: []string{"user"}, group: account},
	{name: "sasl.password", also: []string{"pass"}, secret: true},
	{name: saslEndpoint},
	{name: saslClientID, also: []string{"sasl.oauthbearer.client.id"}, group: account},
	{name: "sasl.oauthbearer.client.credentials.client.secret", also: []string{"sasl.oauthbearer.client.secret"}, secret: true},
	{name: "sasl.oauthbearer.scope"},
	{name: "sasl.oauthbearer.extensions"},
	{name: kerberosService},
	{name: kerberosPrincipal},
	{name: kerberosKeytab},
	{name: kerberosConfig},

	{name: registryURL, secret: true},
	{name: registrySource},
	{name: registryUser, secret: true},
	{name: registryToken, secret: true},
	{name: bearerSource},
	{name: bearerEndpoint},
	{name: bearerID},
	{name: bearerSecret, secret: true},
	{name: bearerScope},
})

// find returns the property that a name stands for, nil if it has no effect here.
func find(name string) *property {
	for i := range known {
		if known[i].name == name || slices.Contains(known[i].also, name) {
			return &known[i]
		}
	}
	return nil
}

// others are names that clients have for the security of connections, that nodes do not have, and that have no effect here.
var others = []string{
	"ssl.curves.list", "ssl.sigalgs.list", "ssl.ca.certificate.stores", "ssl.engine.location", "ssl.engine.id", "ssl.providers",
	"sasl.oauthbearer.method", "sasl.oauthbearer.config", "sasl.oauthbearer.grant.type",
	"sasl.oauthbearer.header.urlencode",
}

// revocationList is librdkafka's property for a list of revoked certificates. It is refused, for who sets it relies on a check that there is not.
const revocationList = "ssl.crl.location"

func noRevocationLists(place, name string) error {
	return &config.Error{Place: place, Name: name, Why: "certificate revocation lists are not supported", Hint: "remove it"}
}

// IsSecurity reports whether a name is, or was meant to be, about the security of connections.
func IsSecurity(name string) bool {
	return slices.ContainsFunc([]string{"ssl.", "sasl.", "security.", "tls."}, func(begin string) bool { return strings.HasPrefix(name, begin) })
}

// elsewhere reports whether a name means something to clients or nodes, and nothing here.
func elsewhere(name string) bool {
	name = strings.TrimPrefix(name, registryPrefix)
	return IsSecurity(name) && config.Lookup(name) != nil || slices.Contains(others, name)
}

// Names lists all names that have an effect.
func Names() []string {
	var list []string
	for _, p := range known {
		list = append(append(list, p.name), p.also...)
	}
	return list
}

// value is what a property was set to.
type value struct {
	text   string
	given  string // the name that was used
	place  string // a file and its line, "" for the command line and the environment, where the name says it
	source int    // later ones are greater
	typed  bool   // it was named on the command line
}

// Properties are those of one client.
type Properties struct {
	// ReadFile, if not nil, reads the properties file and the stores and tokens that it names.
	ReadFile func(name string) ([]byte, error)
	// KerberosLogins, if not nil, is shared with other clients, so that an outdated keytab does not lock its principal.
	KerberosLogins *kerberos.Logins

	values  map[*property]value
	source  int
	typed   bool
	environ []string // for the variables of Kerberos
}

// next begins a source that goes before those that were read already.
func (p *Properties) next(typed bool) {
	if p.typed = typed; p.values == nil {
		p.values = map[*property]value{}
	}
	p.source++
}

func (p *Properties) set(of *property, v value) error {
	if err := config.CheckNoSecret(v.text); err != nil && !of.secret {
		return &config.Error{Place: v.place, Name: v.given, Why: err.Error()}
	}
	v.source, v.typed = p.source, p.typed
	if of.group != "" {
		maps.DeleteFunc(p.values, func(other *property, earlier value) bool { return other.group == of.group && earlier.source < p.source })
	}
	p.values[of] = v
	return nil
}

// Options reads what the command line has as key=value.
func (p *Properties) Options(flag string, options []string) error {
	p.next(true)
	for _, option := range options {
		name, text, ok := strings.Cut(option, "=")
		if name = strings.TrimSpace(name); !ok || name == "" {
			return &config.Error{Why: flag + " requires key=value", Hint: "as in " + flag + " security.protocol=SSL"}
		}
		if name == revocationList {
			return noRevocationLists("", flag+" "+name)
		}
		of := find(name)
		if of == nil && elsewhere(name) {
			continue
		}
		if of == nil {
			return &config.Error{Name: flag + " " + config.ShownName(name), Why: "is not a connection or authentication property", Hint: cmp.Or(meant(name), "use properties such as security.protocol, ssl.ca.location and sasl.username")}
		}
		if !of.secret {
			text = config.Unquoted(text)
		}
		if err := p.set(of, value{text: text, given: flag + " " + name}); err != nil {
			return err
		}
	}
	return nil
}

func meant(name string) string {
	if near := config.Nearest(name, Names()); near != "" {
		return "did you mean " + near + "?"
	}
	return ""
}

// variable is the environment variable of a property.
func variable(name string) string {
	return config.ClientVariables + strings.ToUpper(strings.ReplaceAll(name, ".", "_"))
}

// Environment reads the variables of the environment that begin with config.ClientVariables. One that ends in _FILE names the file that has
// the value.
func (p *Properties) Environment(environ []string) error {
	p.next(false)
	p.environ = environ
	names := map[string]string{}
	for _, name := range Names() {
		names[variable(name)] = name
	}
	for _, entry := range environ {
		given, text, _ := strings.Cut(entry, "=")
		name, text := names[given], config.Unquoted(text)
		if !strings.HasPrefix(given, config.ClientVariables) || text == "" && name != hostVerification {
			continue // a composed environment often has empty variables
		}
		if of, inFile := strings.CutSuffix(given, "_FILE"); inFile && name == "" && names[of] != "" {
			content, err := p.readText(text)
			if err != nil {
				return &config.Error{Name: given, Value: config.Redacted(text), Why: "cannot be read: " + reason(err)}
			}
			name, text = names[of], content
		}
		switch {
		case name != "":
			if err := p.set(find(name), value{text: text, given: given}); err != nil {
				return err
			}
		case !config.IsVariable(given) && !config.IsServiceLink(given): // for a Service named chronik-client
			e := &config.Error{Name: given, Why: "unknown client property"}
			if near := config.Nearest(given, slices.Sorted(maps.Keys(names))); near != "" {
				e.Hint = "did you mean " + near + "?"
			}
			return e
		}
	}
	return nil
}

// get returns the value of a property, "" if it is not set.
func (p *Properties) get(name string) string { return p.values[find(name)].text }

func (p *Properties) has(names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool { return p.get(name) != "" })
}

// isLater reports whether a property comes from a source that overrides the source of another.
func (p *Properties) isLater(name, other string) bool {
	return p.values[find(name)].source > p.values[find(other)].source
}

// Servers returns the addresses to begin with, what has named them, and whether that was on the command line.
func (p *Properties) Servers() (text, from string, typed bool) {
	v := p.values[find("bootstrap.servers")]
	return v.text, v.given, v.typed
}

// wrong makes an error about the value of a property.
func (p *Properties) wrong(name, why, hint string) error {
	of := find(name)
	v, set := p.values[of]
	e := &config.Error{Place: v.place, Name: cmp.Or(v.given, name), Value: v.text, Why: why, Hint: hint}
	switch {
	case !set || of.secret || strings.Contains(v.text, "="): // it may end in another property of a shared file
		e.Value = ""
	case strings.HasSuffix(name, ".url"):
		e.Value = config.WithoutPassword(v.text)
	}
	return e
}
