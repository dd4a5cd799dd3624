package config

import (
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/security/jaas"
)

// gssapi is the SASL mechanism of Kerberos.
const gssapi = "GSSAPI"

// KerberosModule is the property with the keytab and the principal of a listener.
const KerberosModule = "gssapi.sasl.jaas.config"

// KerberosRules is the property that maps principals to users.
const KerberosRules = "sasl.kerberos.principal.to.local.rules"

func kerberosProperties() []Property {
	return []Property{
		{
			Name: "sasl.kerberos.service.name", Type: String, Unset: true, Change: PerBroker,
			Doc: "The service name that Kerberos clients use, usually kafka. As in Kafka, the principal in " + KerberosModule +
				" decides which tickets are accepted. The node warns if its first component differs from this name.",
		},
		{
			Name: KerberosRules, Type: List, Default: "DEFAULT", Change: PerBroker,
			Doc: "The rules that map a Kerberos principal to a user name: DEFAULT or `RULE:[n:format](filter)s/pattern/replacement/`, " +
				"optionally followed by g, and by /L or /U. The first rule that applies decides, and a principal without one is " +
				"rejected. DEFAULT maps a principal of the default realm to its first component. Only the value " +
				"at startup applies, so a GSSAPI listener rejects a dynamic change.",
		},
		{
			Name: "kerberos.config.file", Type: String, Own: true, Unset: true,
			Doc: "The krb5.conf from which GSSAPI listeners take default_realm, clockskew and permitted_enctypes. If unset, the " +
				"node reads the files in KRB5_CONFIG, or else /etc/krb5.conf if it exists. With Kafka's settings, Java's files come " +
				"first. It replaces Java's java.security.krb5.conf.",
			field: func(s *Settings) any { return &s.KerberosConfigFile },
		},
		{
			Name: "kerberos.default.realm", Type: String, Own: true, Unset: true,
			Doc:   "The default realm, instead of default_realm in krb5.conf. It replaces Java's java.security.krb5.realm.",
			field: func(s *Settings) any { return &s.KerberosDefaultRealm },
		},
	}
}

// AdmitsKerberosUsers reports whether a setting enables GSSAPI or maps its principals.
func AdmitsKerberosUsers(name, value string) bool {
	return strings.HasSuffix(name, KerberosRules) || strings.HasSuffix(name, "sasl.enabled.mechanisms") && slices.Contains(Items(value), gssapi)
}

// EnablesKerberos reports whether a listener offers GSSAPI.
func (c *Config) EnablesKerberos(l *Listener) bool {
	return l.Protocol.SASL() && slices.Contains(Items(c.ForListener(l.Name, "sasl.enabled.mechanisms").Text), gssapi)
}

// KerberosService returns the service principal of a listener, and the path of its keytab.
func (c *Config) KerberosService(listener string) (principal, keytab string) {
	options := jaas.Options(c.ForListener(listener, KerberosModule).Text, jaas.Kerberos)
	return options["principal"], options["keyTab"]
}

// checkKerberos rejects a GSSAPI listener without a keytab. GSSAPI is the default, so the operator may not want it.
func (c *Config) checkKerberos(l *Listener, mechanisms Value) *Error {
	if principal, keytab := c.KerberosService(l.Name); principal != "" && keytab != "" {
		return nil
	}
	hint := "set keyTab and principal of Krb5LoginModule in " + KerberosModule + ", or use one or more of " +
		strings.Join(mechanismsWithoutKerberos, ", ")
	if hasKafkasSettings := slices.ContainsFunc(c.notes, func(n Note) bool { return n.Outcome != Overridden }); hasKafkasSettings {
		hint = "if Kafka has a JAAS file, pass its KAFKA_OPTS, which may also name its krb5.conf; otherwise " + hint
	}
	return &Error{Name: mechanisms.Property.Name, Value: gssapi, Why: "listener " + l.Name + " has no Kerberos keytab and principal", Hint: hint}
}

// isOfKerberos reports whether a property affects only GSSAPI listeners.
func isOfKerberos(p *Property) bool {
	return strings.Contains(p.bareName(), "kerberos.") || strings.HasSuffix(p.Name, KerberosModule)
}

// usedByKerberos reports whether a listener reads such a property. Like Kafka, it ignores sasl.kerberos.* after the
// prefix of a mechanism.
func (c *Config) usedByKerberos(p *Property) bool {
	name := strings.TrimPrefix(p.Name, listenerPrefix+strings.ToLower(p.listener)+".")
	return (name == p.bareName() || name == KerberosModule) && slices.ContainsFunc(c.listeners, func(l Listener) bool {
		return c.EnablesKerberos(&l) && (p.listener == "" || p.listener == l.Name)
	})
}
