package kafkaconf

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/security/jaas"
)

// A node reads Kafka's settings more leniently than Kafka does. That could activate a setting that Kafka never applied,
// so a node with a Kerberos listener rejects the leniency wherever it decides about access.

const (
	enabledMechanisms = "sasl.enabled.mechanisms"
	superUsers        = "super.users"
)

// accessProperties decide which clients a Kerberos listener admits, as which user, for how long, and what they may do.
var accessProperties = []string{
	enabledMechanisms, config.KerberosModule, config.KerberosRules, kerberosReauth, "connections.max.reauth.ms",
	"sasl.server.max.receive.size", "authorizer.class.name", superUsers, "allow.everyone.if.no.acl.found", listeners, protocolMap,
}

// tlsAccessProperties do the same if the listener uses TLS.
var tlsAccessProperties = []string{
	"ssl.client.auth", "ssl.truststore.location", "ssl.truststore.certificates", "ssl.enabled.protocols", "ssl.cipher.suites",
}

// Difference describes how Kafka reads a setting differently from a node, and the remedy.
type Difference struct{ Why, Hint string }

var (
	inUpperCase = Difference{"Kafka ignores a listener's name in upper case", "remove the setting, or write the name in lower case to apply it"}
	beyondASCII = Difference{
		"Kafka reads characters outside ASCII as ISO-8859-1, and trims none of them",
		`remove no-break spaces and a byte order mark, and write other such characters as escapes, such as \u00fc`,
	}
	brokenList = Difference{"Kafka does not separate items at line breaks", "separate rules and mechanisms with commas, and users with semicolons"}
	unresolved = Difference{
		"Kafka resolves a reference only if config.providers lists its provider, and the provider allows it",
		"replace the reference with its value, or declare the provider without restrictions",
	}
	bareSlash   = Difference{"in Krb5LoginModule, Java takes a slash outside quotes for the start of a comment", "put values in quotes, and start comments with a space and //"}
	trimmedFile = Difference{
		"Kafka keeps the byte order mark, the final line break or the trailing spaces in a file that the value refers to",
		"remove them from the file, and check that you want the resulting value",
	}
	emptyVariable = Difference{"Kafka applies an empty variable", "give the variable a value, or remove it to apply the value that it overrides"}
)

// leniency records where a node has read Kafka's settings differently from Kafka.
type leniency struct {
	differences map[config.Origin]Difference
	written     map[config.Origin]string // the values before their references are resolved
	empty       map[string]config.Origin // the ignored empty variables, by property
}

// Differs records that Kafka reads a setting differently. It is an error if the setting affects Kerberos clients.
func (s *Set) Differs(setting config.Origin, d Difference) {
	s.lenient.differences[setting] = cmp.Or(s.lenient.differences[setting], d)
}

// IgnoreEmpty records an empty variable, with which Kafka would override the property.
func (s *Set) IgnoreEmpty(property string, variable config.Origin) {
	s.Note(config.Note{Name: property, Origin: variable, Outcome: config.Ignored, Detail: "It is empty"})
	if property != listeners && property != protocolMap { // the images derive them, or Kafka does not start
		s.lenient.empty[property] = variable
	}
}

// checkAccess rejects the settings of the listeners that Kafka reads differently.
func (s *Set) checkAccess(listeners []string) {
	var reported []config.Origin
	for _, listener := range listeners {
		properties := accessProperties
		if s.protocol(listener).TLS() {
			properties = slices.Concat(properties, tlsAccessProperties)
		}
		for _, property := range properties {
			if origin, d := s.difference(listener, property); d.Why != "" && !slices.Contains(reported, origin) {
				reported = append(reported, origin)
				s.Fail(&config.Error{
					Place: origin.Place, Name: property, Hint: d.Hint,
					Why: d.Why + ", so Kerberos clients could get other access than in Kafka",
				})
			}
		}
	}
}

// difference returns the setting for which Kafka would use another value of a listener's property, if there is one.
func (s *Set) difference(listener, property string) (config.Origin, Difference) {
	in, isSet := s.ForListener(listener, property)
	if s.isOwn(in) {
		return in.Origin, Difference{}
	}
	overriding, isEmpty := s.lenient.empty[Scoped(listener, property)]
	if !isEmpty && !s.Has(Scoped(listener, property)) {
		overriding, isEmpty = s.lenient.empty[property]
	}
	isList := property == enabledMechanisms || property == config.KerberosRules || property == superUsers
	switch d, differs := s.lenient.differences[in.Origin]; {
	case isEmpty && (isSet || property == enabledMechanisms): // the default of the mechanisms is not empty
		return overriding, emptyVariable
	case in.Unicode || strings.ContainsFunc(in.Text, isUnicodeSpace):
		return in.Origin, beyondASCII
	case differs:
		return in.Origin, d
	case property == config.KerberosModule && hasBareSlash(in.Text):
		return in.Origin, bareSlash
	case isList && regexp.MustCompile(`[^,;\s]\s*[\r\n]\s*[^,;\s]`).MatchString(in.Text):
		return in.Origin, brokenList
	case in.Text != s.lenient.written[in.Origin] && !s.kafkaResolves(s.lenient.written[in.Origin]):
		return in.Origin, unresolved
	case s.trimsReference(property, s.lenient.written[in.Origin]):
		return in.Origin, trimmedFile
	}
	return in.Origin, Difference{}
}

func hasBareSlash(text string) bool {
	modules, _ := jaas.Parse(text) // package config reports a mistake
	return jaas.CutsKerberos(modules)
}

func isUnicodeSpace(r rune) bool { return r > unicode.MaxASCII && unicode.IsSpace(r) }

// kafkaResolves reports whether Kafka is certain to resolve all references in a value. It keeps the others as text.
func (s *Set) kafkaResolves(value string) bool {
	for _, reference := range regexp.MustCompile(`\$\{([^}:]*):[^}]*\}`).FindAllStringSubmatch(value, -1) {
		name := reference[1]
		prefix := "config.providers." + name
		isDeclared := slices.Contains(config.Items(s.Text("config.providers")), name) && s.Has(prefix+".class")
		allowsAll := !s.Has(prefix+".param.allowed.paths") && cmp.Or(s.Text(prefix+".param.allowlist.pattern"), ".*") == ".*"
		if !isDeclared || !allowsAll {
			return false
		}
	}
	return true
}
