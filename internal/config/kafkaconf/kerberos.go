package kafkaconf

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/security/jaas"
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
	{"sun.security.krb5.msinterop.kstring", "true", "remove it, and check the ACLs of principals with characters outside ASCII"},
	{"sun.security.krb5.acceptor.subkey", "false", "remove it; the node uses the client's subkey"},
	{"sun.security.jgss.native", "false", "remove it, and check that the login module names the keytab that the native library used"},
}

const admitsMore = "is not supported, and ignoring it could admit clients that Kafka rejects"

// IsKerberos reports whether a setting decides which Kerberos clients can connect, or as which user. If Kafka ignores
// such a setting because of its spelling, a node must ignore it too.
func IsKerberos(property, value string) bool {
	return strings.Contains(property, "sasl.kerberos.") || strings.HasSuffix(property, config.KerberosModule) ||
		strings.HasSuffix(property, kerberosReauth) || config.AdmitsKerberosUsers(property, value)
}

const (
	gssapi         = "gssapi"
	kerberosReauth = "gssapi.connections.max.reauth.ms"
)

// ignoresKerberos returns why Kafka ignores a Kerberos setting that was written under a name, or "".
func ignoresKerberos(written string, f config.Foreign) string {
	switch {
	case written != f.Name && IsKerberos(f.Name, f.Text):
		return "As in Kafka, the listener must be in lower case"
	case f.Name == kerberosReauth:
		return "As in Kafka, the name must start with " + listenerPrefix + "<name>."
	}
	return ""
}

// preferJAASFile drops a login module without a listener, which Kafka ignores in favor of the JAAS file.
func (s *Set) preferJAASFile() {
	if !s.isOwn(s.inputs[config.KerberosModule]) {
		s.Ignore(config.KerberosModule, "As in Kafka, the JAAS file applies, because the name has no listener")
	}
}

// mechanisms returns the SASL mechanisms of a listener that need a login module, in lower case. A CHRONIK_LISTENER_
// variable decides only about GSSAPI, so that it never activates the passwords in a JAAS file.
func (s *Set) mechanisms(listener string) []string {
	in, _ := s.ForListener(listener, enabledMechanisms)
	list := slices.DeleteFunc(config.Items(strings.ToLower(in.Text)), func(m string) bool { return m == gssapi })
	if s.enablesKerberos(listener) {
		list = append(list, gssapi)
	}
	return list
}

func (s *Set) enablesKerberos(listener string) bool {
	in, _ := s.effective(listener, enabledMechanisms)
	return slices.Contains(config.Items(strings.ToLower(cmp.Or(in.Text, gssapi))), gssapi)
}

// kerberosListeners returns the names of the listeners that enable GSSAPI and have a login module for it. Package
// config reports a missing module.
func (s *Set) kerberosListeners() []string {
	return slices.DeleteFunc(s.SASLListeners(), func(listener string) bool {
		module, _ := s.effective(listener, config.KerberosModule)
		return !s.enablesKerberos(listener) || jaas.Options(module.Text, jaas.Kerberos) == nil
	})
}

// translateKerberos applies Java's Kerberos options, and rejects the settings with which Kafka starts, but
// authenticates fewer Kerberos clients or none. The listeners and their login modules must be final.
func (s *Set) translateKerberos() {
	listeners := s.kerberosListeners()
	if len(listeners) == 0 {
		return
	}
	s.readKerberosOptions(s.systemProperties())
	s.checkAccess(listeners)
	for _, listener := range listeners {
		module, _ := s.effective(listener, config.KerberosModule)
		options := jaas.Options(module.Text, jaas.Kerberos)
		if missing := missingOption(options); missing != "" && !s.isOwn(module) {
			s.Fail(&config.Error{
				Place: module.Origin.Place, Name: Scoped(listener, config.KerberosModule),
				Why:  "Krb5LoginModule lacks " + missing + "=true, so Kafka rejects all Kerberos clients on listener " + listener,
				Hint: "add it, or remove GSSAPI from sasl.enabled.mechanisms",
			})
		}
		handler := Scoped(listener, "gssapi.sasl.server.callback.handler.class")
		if s.Text(handler) != "" && !strings.HasSuffix(s.Text(handler), ".SaslServerCallbackHandler") {
			s.Reject(handler, admitsMore, "remove it")
		}
	}
	for _, name := range s.names() { // Kafka passes its properties to Java's SASL server
		isDefault := name == "javax.security.sasl.qop" && s.Text(name) == "auth"
		if strings.HasPrefix(name, "javax.security.sasl.") && !isDefault {
			s.Reject(name, admitsMore, "remove it, and use SASL_SSL to protect connections")
		}
	}
}

// missingOption returns an option of Krb5LoginModule without which Java does not use the keytab, or "". Kafka starts
// nevertheless if the module is optional.
func missingOption(options map[string]string) string {
	isTrue := func(name string) bool { return strings.EqualFold(options[name], "true") }
	_, namesCache := options["ticketCache"]
	switch {
	case options["keyTab"] == "":
	case !isTrue("storeKey"):
		return "storeKey"
	case !isTrue("useKeyTab"):
		return "useKeyTab"
	case (namesCache || isTrue("renewTGT")) && !isTrue("useTicketCache"):
		return "useTicketCache"
	}
	return ""
}

// readKerberosOptions applies Java's system properties, and selects the krb5.conf that Java would.
func (s *Set) readKerberosOptions(properties config.Inputs) {
	for _, option := range kerberosOptions {
		if in, ok := properties[option.java]; ok {
			s.Fill(option.property, in.Text, in.Origin)
			s.Note(config.Note{Name: option.java, Origin: in.Origin})
			s.mark(in.Origin, config.Translated, "")
		}
	}
	for _, option := range strictKerberosOptions {
		if in, ok := properties[option.java]; ok && in.Text != option.harmless {
			s.Fail(&config.Error{Place: in.Origin.Place, Name: option.java, Why: admitsMore, Hint: option.hint})
		}
	}
	s.checkKerberosOptions(properties)
	files := []string{krb5conf.DefaultPath} // Java ignores KRB5_CONFIG
	if home := s.variable("JAVA_HOME"); home != "" {
		files = slices.Insert(files, 0, filepath.Join(home, "conf", "security", "krb5.conf"))
	}
	for _, file := range files {
		if _, err := s.host.FS.Stat(file); err == nil {
			s.Default("kerberos.config.file", file)
		}
	}
	if _, hasRealm := properties["java.security.krb5.realm"]; hasRealm { // Kafka then runs without a file
		s.Default("kerberos.config.file", os.DevNull)
	}
	s.checkKerberosFile()
}

// unreadJVMVariables also reach Java, but are meant for its logs.
var unreadJVMVariables = []string{"KAFKA_GC_LOG_OPTS", "KAFKA_LOG4J_OPTS"}

// checkKerberosOptions rejects the JVM options that could give Kafka another Kerberos configuration than the node.
func (s *Set) checkKerberosOptions(properties config.Inputs) {
	fail := func(variable, why, hint string) {
		s.Fail(&config.Error{Place: variable, Why: why + ", so the node could admit Kerberos clients that Kafka rejects", Hint: hint})
	}
	for _, variable := range slices.Concat(JVMVariables, unreadJVMVariables) {
		for option := range strings.FieldsSeq(s.variable(variable)) {
			name, _, _ := strings.Cut(strings.NewReplacer(`"`, "", "'", "").Replace(option), "=")
			switch {
			case strings.HasPrefix(name, "@") || name == "-XX:VMOptionsFile":
				fail(variable, "the node does not read a file with JVM options", "replace the file with its options")
			case !isKerberosOption(name):
			case slices.Contains(unreadJVMVariables, variable):
				fail(variable, "the node does not read "+name+" from this variable", "move the option to KAFKA_OPTS")
			case strings.ContainsAny(option, `"'`):
				fail(variable, "Java may read the quotes at "+name+" differently", "remove the quotes")
			}
		}
	}
	realm, hasRealm := properties["java.security.krb5.realm"]
	if kdc, hasKDC := properties["java.security.krb5.kdc"]; hasRealm != hasKDC {
		fail(cmp.Or(realm.Origin.Place, kdc.Origin.Place), "Java requires both java.security.krb5.realm and java.security.krb5.kdc", "set both or neither")
	}
	if hasRealm && realm.Text == "" {
		fail(realm.Origin.Place, "Java applies an empty java.security.krb5.realm", "name the realm, or remove this option and java.security.krb5.kdc")
	}
	if file, isSet := properties["java.security.krb5.conf"]; isSet && len(filepath.SplitList(file.Text)) != 1 {
		fail(file.Origin.Place, "Java takes java.security.krb5.conf for the name of a single file", "name one file, which may include others")
	}
}

// isKerberosOption reports whether a JVM option, without its value, affects which Kerberos clients Kafka admits.
func isKerberosOption(option string) bool {
	name, isProperty := strings.CutPrefix(option, "-D")
	for _, strict := range strictKerberosOptions {
		if isProperty && name == strict.java {
			return true
		}
	}
	return isProperty && (name == JAASOption || strings.HasPrefix(name, "java.security.krb5."))
}

// checkKerberosFile rejects a krb5.conf of Kafka that Java cannot read, or whose meaning depends on the version of Java.
// The node reports other errors in the file when it starts.
func (s *Set) checkKerberosFile() {
	file, isSet := s.inputs["kerberos.config.file"]
	if !isSet || s.isOwn(file) {
		return
	}
	switch krb5, err := krb5conf.Load(s.host.FS, file.Text); {
	case err != nil:
	case krb5.Malformed != "":
		s.Fail(&config.Error{
			Why:  krb5.Malformed + ", which Java 17 rejects or misreads, so the node could admit Kerberos clients that Kafka rejects",
			Hint: "correct it, or name " + file.Text + " in CHRONIK_KERBEROS_CONFIG_FILE to use it as it is",
		})
	case krb5.Unordered != "":
		s.Fail(&config.Error{
			Place: file.Text, Why: "includes different values of " + krb5.Unordered + ", and Kafka may have used any of them",
			Hint: "keep only one, or name this file in CHRONIK_KERBEROS_CONFIG_FILE to use the first included file by name",
		})
	}
}
