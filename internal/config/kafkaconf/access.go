package kafkaconf

import (
	"cmp"
	"slices"
	"strings"
	"unicode"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/security/jaas"
)

// A node reads Kafka's settings more leniently than Kafka does. That could activate a setting that Kafka never applied,
// so a node with a Kerberos listener rejects the leniency wherever it decides about access.

const (
	enabledMechanisms   = "sasl.enabled.mechanisms"
	superUsers          = "super.users"
	clientAuth          = "ssl.client.auth"
	trustedCertificates = "ssl.truststore.certificates"
)

// accessProperties decide which clients a Kerberos listener admits, as which user, for how long, and what they may do.
var accessProperties = []string{
	enabledMechanisms, config.KerberosModule, config.KerberosRules, kerberosReauth, "connections.max.reauth.ms",
	"sasl.server.max.receive.size", "authorizer.class.name", superUsers, "allow.everyone.if.no.acl.found", listeners, protocolMap,
}

// tlsAccessProperties do the same if the listener uses TLS, and trustProperties if it also checks client certificates.
var (
	tlsAccessProperties = []string{clientAuth, "ssl.enabled.protocols", "ssl.cipher.suites"}
	trustProperties     = []string{"ssl.truststore.location", trustedCertificates}
)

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
		"replace the reference with its value, or declare the provider so that it allows the path and all names, without spaces, quotes or overriding variables",
	}
	bareSlash  = Difference{"in a login module, Java takes a slash outside quotes for the start of a comment", "put values in quotes, and start comments with a space and //"}
	otherValue = Difference{
		"Kafka resolves a reference in the value differently",
		"save the file as UTF-8 without a byte order mark, a final line break or trailing spaces, under a path without colons; " +
			"then check that you want the resulting value",
	}
	byLocale = Difference{
		"the value refers to a variable with characters outside ASCII, which Java decodes according to its locale",
		`replace the reference with its value, and write these characters as escapes, such as \u00fc`,
	}
	emptyVariable = Difference{"Kafka applies an empty variable", "give the variable a value, or remove it to apply the value that it overrides"}
)

// leniency records where a node has read Kafka's settings differently from Kafka.
type leniency struct {
	differences map[config.Origin]Difference
	references  map[config.Origin]resolution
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
		for _, property := range s.accessPropertiesOf(listener) {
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

// warnAboutProtocols reports the leniency that could have turned a Kerberos listener into another one, for which
// checkAccess does not run. It is no error, because nodes without Kerberos must keep starting with these settings.
func (s *Set) warnAboutProtocols() {
	for _, l := range s.Listeners(listeners) {
		properties := []string{listeners, protocolMap}
		if l.Protocol.SASL() {
			properties = append(properties, enabledMechanisms)
		}
		for _, property := range properties {
			origin, d := s.difference(l.Name, property)
			if i, hasNote := s.noteAt[origin]; hasNote && d.Why != "" {
				s.notes[i].Differs = d.Why + ", so clients may have to authenticate differently than in Kafka, or not at all; " + d.Hint
			}
		}
	}
}

// noteLeniency marks every setting that Kafka reads differently, so that an export can print it in Kafka's spelling.
func (s *Set) noteLeniency() {
	names := s.names()
	for _, l := range append(s.Listeners(listeners), config.Listener{}) { // a node may have no named listener
		for _, name := range names {
			property := strings.TrimPrefix(name, Scoped(l.Name, ""))
			in, _ := s.effective(l.Name, property)
			origin, d := s.difference(l.Name, property)
			if i, hasNote := s.noteAt[in.Origin]; hasNote && d.Why != "" {
				s.notes[i].Lenient = origin.Place + ": " + d.Why
			}
		}
	}
}

func (s *Set) accessPropertiesOf(listener string) []string {
	auth, _ := s.prefixed(listener, clientAuth) // the general value does not apply to SASL
	switch {
	case !s.protocol(listener).TLS():
		return accessProperties
	case auth.Text == "" || strings.EqualFold(auth.Text, "none"):
		return slices.Concat(accessProperties, tlsAccessProperties)
	}
	return slices.Concat(accessProperties, tlsAccessProperties, trustProperties)
}

// difference returns the setting for which Kafka would use another value of a listener's property, if there is one.
func (s *Set) difference(listener, property string) (config.Origin, Difference) {
	in, isSet := s.effective(listener, property)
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
	case property == config.KerberosModule && jaas.HasBareSlash(in.Text):
		return in.Origin, bareSlash
	case isList && strings.ContainsAny(strings.Join(kafkaItems(property, in.Text), ""), "\r\n"):
		return in.Origin, brokenList
	}
	return in.Origin, s.referenceDifference(property, s.lenient.references[in.Origin])
}

// kafkaItems splits and trims a value as Kafka does.
func kafkaItems(property, value string) []string {
	separator := ","
	if property == superUsers {
		separator = ";"
	}
	items := strings.Split(value, separator)
	for i, item := range items {
		items[i] = strings.TrimFunc(item, func(r rune) bool { return r <= ' ' })
	}
	return items
}

func isUnicodeSpace(r rune) bool { return r > unicode.MaxASCII && unicode.IsSpace(r) }
