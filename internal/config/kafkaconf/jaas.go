package kafkaconf

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/security/jaas"
)

// JAASOption is the Java system property that names the JAAS file.
const JAASOption = "java.security.auth.login.config"

// JVMVariables are the variables through which a broker receives Java system properties, in rising precedence.
var JVMVariables = []string{
	"JAVA_TOOL_OPTIONS", "JDK_JAVA_OPTIONS", "KAFKA_HEAP_OPTS", "KAFKA_JVM_PERFORMANCE_OPTS", "KAFKA_JMX_OPTS", "KAFKA_OPTS", "EXTRA_ARGS", "_JAVA_OPTIONS",
}

// tlsOptions are the system properties that restrict TLS, with what to do instead.
var tlsOptions = map[string]string{
	"com.sun.net.ssl.checkRevocation": "remove it, and deny revoked certificates with ACLs",
	"jdk.tls.server.cipherSuites":     "use ssl.cipher.suites",
	"jdk.tls.server.protocols":        "use ssl.enabled.protocols",
}

// systemProperties returns the -Dname=value options of JVMVariables.
func (s *Set) systemProperties() config.Inputs {
	properties := config.Inputs{}
	for _, variable := range JVMVariables {
		for option := range strings.FieldsSeq(config.Unquoted(s.variable(variable))) {
			if option, ok := strings.CutPrefix(option, "-D"); ok {
				name, value, _ := strings.Cut(option, "=")
				properties[name] = config.Input{Text: config.Unquoted(value), Origin: config.Origin{Kind: config.FromEnvironment, Place: variable}}
			}
		}
	}
	return properties
}

// ReadJVMOptions applies the JAAS file of KAFKA_OPTS, and rejects JVM options that are not safe to ignore.
// imageJAAS is a JAAS file that the image uses without an option, or "".
func (s *Set) ReadJVMOptions(imageJAAS string) {
	properties := s.systemProperties()
	for _, name := range slices.Sorted(maps.Keys(tlsOptions)) {
		if in, ok := properties[name]; ok && in.Text != "false" && s.UsesTLS() {
			s.Fail(&config.Error{Place: in.Origin.Place, Name: name, Why: "is not supported, and ignoring it would weaken TLS", Hint: tlsOptions[name]})
		}
	}
	if in, ok := properties[JAASOption]; ok {
		s.readJAAS(strings.TrimPrefix(strings.TrimPrefix(in.Text, "="), "file:"), in.Origin)
	}
	if imageJAAS != "" {
		s.readJAAS(imageJAAS, config.Origin{Kind: config.FromFile, Place: imageJAAS})
	}
}

// readJAAS applies a JAAS file to each mechanism of a SASL listener that has no sasl.jaas.config.
func (s *Set) readJAAS(path string, origin config.Origin) {
	note := config.Note{Name: JAASOption, Origin: origin, Outcome: config.Ignored, Detail: "No listener needs the JAAS file"}
	s.preferJAASFile()
	for _, listener := range s.SASLListeners() {
		for _, mechanism := range s.mechanisms(listener) {
			property := mechanism + ".sasl.jaas.config"
			if _, set := s.effective(listener, property); set || config.Lookup(property) == nil {
				continue
			}
			modules, err := s.loginModules(path, listener, mechanism)
			if err != nil {
				s.Fail(&config.Error{Place: origin.Place, Name: JAASOption, Why: err.Error()})
				return
			}
			s.Fill(Scoped(listener, property), modules, origin)
			note.Outcome, note.Detail = config.Translated, ""
		}
	}
	s.Note(note)
}

// systemReference matches what Java replaces with a system property in the values of a JAAS file.
var systemReference = regexp.MustCompile(`\$\{[^{}]*\}`)

// loginModules returns a listener's section of a JAAS file as a value of sasl.jaas.config.
func (s *Set) loginModules(path, listener, mechanism string) (string, error) {
	content, err := config.ReadValue(s.host.FS, path)
	if err != nil {
		return "", err
	}
	file, err := jaas.ParseFile(content)
	if err != nil {
		return "", fmt.Errorf("%s: %w", path, err)
	}
	properties := s.systemProperties()
	expand := func(reference string) string {
		in, ok := properties[reference[2:len(reference)-1]]
		if !ok {
			err = fmt.Errorf("%s refers to a system property with ${...} that KAFKA_OPTS does not set", path)
		}
		return in.Text
	}
	var modules []string
	if mechanism == gssapi {
		if err := s.checkKerberosSection(path, file, listener); err != nil {
			return "", err
		}
	}
	for _, m := range file.Server(listener) {
		for name, value := range m.Options {
			m.Options[name] = systemReference.ReplaceAllStringFunc(value, expand)
		}
		modules = append(modules, m.String())
	}
	if len(modules) == 0 {
		return "", fmt.Errorf("%s has no KafkaServer section for listener %s", path, listener)
	}
	return strings.Join(modules, " "), err
}

// checkKerberosSection rejects a JAAS file in which Java would find another Kerberos module for a listener, or none.
func (s *Set) checkKerberosSection(path string, file jaas.File, listener string) error {
	content, _ := s.verbatim(path) // the caller has read the file
	switch modules := file.Server(listener); {
	case !slices.ContainsFunc(modules, func(m jaas.Module) bool { return m.Class == jaas.Kerberos }):
	case jaas.SkipsKerberos(modules):
		return fmt.Errorf("%s has a sufficient module before Krb5LoginModule, so Kafka never uses the keytab; change it to required", path)
	case file.HidesSection():
		return fmt.Errorf("%s has a comment directly after the name of a section; put a space before the comment", path)
	case jaas.HasBareSlash(content):
		return fmt.Errorf("%s: %s; %s", path, bareSlash.Why, bareSlash.Hint)
	case jaas.HasInvisibleLetters(content):
		return fmt.Errorf("%s has a byte order mark or a no-break space, so Kafka ignores the section or option next to it; "+
			"remove the character, and check that you want what Kafka ignored", path)
	}
	return nil
}
