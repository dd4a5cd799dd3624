package kafkaconf

import (
	"cmp"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/config"
)

// kerberosOptions are Java's system properties for Kerberos, with their equivalents.
var kerberosOptions = []struct{ java, property string }{
	{"java.security.krb5.conf", "kerberos.config.file"},
	{"java.security.krb5.realm", "kerberos.default.realm"},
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
}
