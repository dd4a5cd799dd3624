package kafkaconf

import (
	"cmp"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/security/kerberos/krb5conf"
)

// kerberosOptions are Java's system properties for Kerberos, with their equivalents.
var kerberosOptions = []struct{ java, property string }{
	{"java.security.krb5.conf", "kerberos.config.file"},
	{"java.security.krb5.realm", "kerberos.default.realm"},
}

// strictKerberosOptions are the system properties with which Kafka rejects more clients, with what to do instead.
var strictKerberosOptions = []struct{ java, harmless, hint string }{
	{"sun.security.krb5.principal", "", "remove it, and set the principal in the login module"},
	{"sun.security.krb5.rcache", "none", "remove it; the replay cache is kept in memory"},
	{"sun.security.jgss.native", "false", "remove it, and check that the login module names the keytab that the native library used"},
}

// isMisspelledKerberos reports whether a Kerberos property is written with its listener in upper case. Kafka ignores
// such a property, so applying it would change who can connect.
func isMisspelledKerberos(written, property string) bool {
	isKerberos := strings.Contains(property, "sasl.kerberos.") || strings.HasSuffix(property, config.KerberosModule)
	return isKerberos && written != property
}

// preferJAASFile drops a login module without a listener, which Kafka ignores in favor of the JAAS file.
func (s *Set) preferJAASFile() {
	if !s.isOwn(s.inputs[config.KerberosModule]) {
		s.Ignore(config.KerberosModule, "As in Kafka, the JAAS file applies, because the name has no listener")
	}
}

// mechanisms returns the SASL mechanisms of a listener in lower case. The default is GSSAPI.
func (s *Set) mechanisms(listener string) []string {
	in, _ := s.ForListener(listener, "sasl.enabled.mechanisms")
	return config.Items(strings.ToLower(cmp.Or(in.Text, "gssapi")))
}

// readKerberosOptions applies the system properties if a listener uses Kerberos.
func (s *Set) readKerberosOptions(properties config.Inputs) {
	usesKerberos := func(listener string) bool { return slices.Contains(s.mechanisms(listener), "gssapi") }
	if !slices.ContainsFunc(s.SASLListeners(), usesKerberos) {
		return
	}
	for _, option := range kerberosOptions {
		if in, ok := properties[option.java]; ok {
			s.Fill(option.property, in.Text, in.Origin)
			s.Note(config.Note{Name: option.java, Origin: in.Origin})
			s.mark(in.Origin, config.Translated, "")
		}
	}
	for _, option := range strictKerberosOptions {
		if in, ok := properties[option.java]; ok && in.Text != option.harmless {
			s.Fail(&config.Error{
				Place: in.Origin.Place, Name: option.java, Hint: option.hint,
				Why: "is not supported, and ignoring it could admit clients that Kafka rejects",
			})
		}
	}
	if _, err := s.host.FS.Stat(krb5conf.DefaultPath); err == nil { // Java ignores KRB5_CONFIG
		s.Default("kerberos.config.file", krb5conf.DefaultPath)
	}
}
