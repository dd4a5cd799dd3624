// Package kafkaenv reads the environment of a Kafka container, by the conventions of the apache/kafka,
// confluentinc/cp-kafka and bitnami/kafka images. It derives the Kafka properties that their startup scripts would write,
// and package kafkaconf translates these.
package kafkaenv

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/config/kafkaconf"
	"github.com/chronik-stream/chronik/internal/platform/text"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

const (
	prefix        = "KAFKA_"
	bitnamiPrefix = "KAFKA_CFG_"
)

var (
	// serviceLink matches the entries that Kubernetes adds to the environment for a Service whose name starts with kafka.
	serviceLink = regexp.MustCompile(`^KAFKA_(\w*_)?(SERVICE_HOST=|SERVICE_PORT(_\w+)?=|PORT_\d+_(TCP|UDP|SCTP)\w*=|PORT=(tcp|udp|sctp)://)`)

	// setupVariable matches the variables from which a startup script derives properties.
	setupVariable = regexp.MustCompile(`^(CLUSTER_ID|KAFKA_((KRAFT_)?CLUSTER_ID|INITIAL_CONTROLLERS|CERTIFICATE_PASSWORD|` +
		`SSL_(KEY|KEYSTORE|TRUSTSTORE)_(FILENAME|CREDENTIALS)|TLS_(TYPE|TRUSTSTORE_FILE|([\w-]+_)?CLIENT_AUTH)|` +
		`(CLIENT|BROKER|INTER_BROKER|CONTROLLER)_(USER|PASSWORD)S?))(_FILE)?$`)

	// runtimeVariable matches the variables that concern only the JVM or the image.
	runtimeVariable = regexp.MustCompile(`^(JMX_PORT|EXTRA_ARGS|JAVA_TOOL_OPTIONS|(JDK)?_JAVA_OPTIONS|LOG_DIR|BITNAMI_DEBUG|` +
		`ALLOW_PLAINTEXT_LISTENER|CONFLUENT_\w+|KAFKA_((\w+_)?OPTS|(JMX|LOG4J|TOOLS)_\w+|` +
		`VERSION|HOME|DEBUG|USER|LOG_LEVEL|DATA_DIRS?|DAEMON_\w+|ENABLE_KRAFT|SKIP_KRAFT_STORAGE_INIT|KRAFT_BOOTSTRAP_SCRAM_USERS|` +
		`CLIENT_(LISTENER_NAME|SASL_MECHANISM)))$`)
)

// reader applies the variables of one environment to a Set.
type reader struct {
	*kafkaconf.Set
	fs        vfs.FS
	variables map[string]string
	host      kafkaconf.Host
	file      []config.Foreign // the settings of a properties file
}

// Translator returns the translator for a container: its variables override its server.properties, if there is one.
func Translator(host kafkaconf.Host) config.Translator {
	return func(inputs config.Inputs, file []config.Foreign) ([]config.Note, config.Errors) {
		r := &reader{Set: kafkaconf.NewSet(host, inputs), fs: host.FS, variables: variables(host.Environ), host: host, file: file}
		r.Add(slices.Concat(file, r.properties())...) // together, because each may declare the config providers of the other
		r.readCluster()
		r.defaultListeners()
		if r.UsesTLS() {
			r.readSecrets()
			r.readBitnamiTLS()
		}
		r.readSASL()
		r.readRegistry(host.Environ)
		r.noteUnread(host.File)
		r.noteUnused()
		r.Default("data.dir", dataDir(r.fs))
		return r.Translate()
	}
}

// BrokerVariables returns the names of the variables that would configure a broker in one of the images. It omits those
// that applications commonly have, such as KAFKA_BROKERS.
func BrokerVariables(environ []string) []string {
	all := variables(environ)
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(all)), func(name string) bool {
		configures := strings.HasPrefix(name, bitnamiPrefix) || setupVariable.MatchString(name) ||
			kafkaconf.IsProperty(propertyName(name)) || strings.Contains(all[name], kafkaconf.JAASOption)
		return !configures || all[name] == "" || !strings.HasPrefix(name, prefix)
	})
	registry := slices.Sorted(maps.Keys(registryVariables(environ)))
	if slices.ContainsFunc(registry, configuresRegistry) {
		names = append(names, registry...)
	}
	return names
}

// variables returns the variables that are meant for Kafka.
func variables(environ []string) map[string]string {
	all := map[string]string{}
	for _, entry := range environ {
		name, value, _ := strings.Cut(entry, "=")
		if strings.HasPrefix(name, prefix) && !serviceLink.MatchString(entry) || isScriptVariable(name) {
			all[name] = strings.TrimSpace(value)
		}
	}
	return all
}

func isScriptVariable(name string) bool {
	return setupVariable.MatchString(name) || runtimeVariable.MatchString(name) || isUnreadVariable(name)
}

func origin(variable string) config.Origin {
	return config.Origin{Kind: config.FromEnvironment, Place: variable}
}

var separators = strings.NewReplacer("scram_sha_", "scram-sha-", "___", "-", "__", "_", "_", ".")

// bitnamiListeners are the names in which Bitnami's image keeps a single underscore.
var bitnamiListeners = strings.NewReplacer("name.sasl.ssl.", "name.sasl_ssl.", "name.sasl.plaintext.", "name.sasl_plaintext.")

// imageName returns the name under which an image passes a variable to Kafka.
func imageName(variable string) string {
	if name, ok := strings.CutPrefix(variable, bitnamiPrefix); ok {
		return bitnamiListeners.Replace(separators.Replace(strings.ToLower(name)))
	}
	return separators.Replace(strings.ToLower(strings.TrimPrefix(variable, prefix)))
}

// propertyName returns the property that a variable is meant to set.
func propertyName(variable string) string {
	name := imageName(variable)

	// The name of a listener has no dots, so those before a known property were underscores, as in SASL_SSL.
	if rest, ok := strings.CutPrefix(name, "listener.name."); ok {
		words := strings.Split(rest, ".")
		for i := 1; i < len(words); i++ {
			if p := config.Lookup(kafkaconf.Scoped(strings.Join(words[:i], "_"), strings.Join(words[i:], "."))); p != nil {
				return p.Name
			}
		}
	}
	return name
}

func (r *reader) names() []string { return slices.Sorted(maps.Keys(r.variables)) }

// properties returns the variables that are named after a property.
func (r *reader) properties() []config.Foreign {
	var settings []config.Foreign
	seen := config.Inputs{}
	variables := slices.DeleteFunc(r.names(), isScriptVariable)
	continued := slices.IndexFunc(variables, r.continuesLine)
	for _, variable := range variables {
		name := propertyName(variable)
		value, err := text.PropertyValue(r.variables[variable]) // the images copy it into a properties file unescaped
		if p := config.Lookup(name); p == nil || !p.Sensitive() {
			value = config.Unquoted(value)
		}
		switch other, twice := seen[name]; {
		case err != nil:
			r.Fail(&config.Error{Name: variable, Why: err.Error()})
		case value == "" && !emptyIsValue(name):
			r.IgnoreEmpty(imageName(variable), origin(variable))
		case name != imageName(variable) && kafkaconf.IsKerberos(name, value):
			const why = "As in Kafka's images, an underscore in the name of the listener must be doubled"
			r.Note(config.Note{Name: name, Origin: origin(variable), Outcome: config.Ignored, Detail: why})
		case twice && other.Text != value:
			r.Fail(&config.Error{Name: variable, Why: "conflicts with " + other.Origin.Place, Hint: "remove one of them"})
		default:
			written, _ := config.LookUp("${env:"+variable+"}", r.host.Environ) // before it was trimmed
			lines, _ := text.Properties("name=" + written)                     // as the images write it; the escapes are checked above
			if d := r.difference(variable, lines); d.Why != "" {
				r.Differs(origin(variable), d)
			}
			if continued >= 0 { // the images write the variables in no fixed order
				r.Differs(origin(variable), kafkaconf.Difference{
					Why: variables[continued] + " ends with a backslash that joins it with another variable in Kafka", Hint: "remove that backslash, or double it",
				})
			}
			seen[name] = config.Input{Text: value, Origin: origin(variable), Unicode: !text.IsASCII(written)}
			settings = append(settings, config.Foreign{Name: name, Input: seen[name], Padded: slices.ContainsFunc(lines, text.Property.IsPadded)})
		}
	}
	return settings
}

// continuesLine reports whether a variable ends with a backslash that escapes the line break after it.
func (r *reader) continuesLine(variable string) bool {
	value := r.variables[variable]
	return (len(value)-len(strings.TrimRight(value, `\`)))%2 == 1
}

// difference returns how an image would pass a property's variable to Kafka differently from how the node reads it.
func (r *reader) difference(variable string, lines []text.Property) (d kafkaconf.Difference) {
	switch rival := r.rival(variable); {
	case strings.HasPrefix(variable, bitnamiPrefix) && (strings.Contains(variable, "__") || propertyName(variable) != imageName(variable)):
		d.Why, d.Hint = "Bitnami's image takes each underscore in this name for a dot", "remove the variable, or use a CHRONIK_ variable to apply it"
	case propertyName(variable) != imageName(variable):
		d.Why, d.Hint = "Kafka's images take a single underscore in a listener's name for a dot", "remove the variable, or double the underscore to apply it"
	case rival != "" && !r.repeatsFile(variable):
		d.Why = "Kafka's image may ignore this variable beside " + rival
		d.Hint = "remove the variables that the image ignored, and keep the other settings all in the file or all under one prefix"
	case len(lines) > 1:
		d.Why, d.Hint = "Kafka reads only the first line of a variable", "remove the other lines, or write the value on one line to apply them"
	case len(lines) == 1 && config.Unquoted(lines[0].Value) != strings.Trim(lines[0].Value, " \t\n\r"):
		d.Why, d.Hint = "Kafka takes the quotes for a part of the value", "remove the quotes, and check that you want this value"
	}
	return d
}

// repeatsFile reports whether the properties file has the value of a variable, so that it does not matter which one Kafka reads.
func (r *reader) repeatsFile(variable string) bool {
	for _, setting := range slices.Backward(r.file) { // the last line wins
		if setting.Name == imageName(variable) {
			return setting.Text == r.variables[variable]
		}
	}
	return false
}

// emptyIsValue reports whether an empty variable disables something. Other empty variables come from unset placeholders.
func emptyIsValue(property string) bool {
	return strings.HasSuffix(property, "ssl.endpoint.identification.algorithm") || strings.HasSuffix(property, config.KerberosRules) ||
		property == "log.cleanup.policy"
}

// use returns the first of some setup variables that is set, and records it as translated. NAME_FILE names a file with
// the value of NAME.
func (r *reader) use(variables ...string) (config.Input, bool) {
	for _, variable := range variables {
		value := r.variables[variable]
		if path := r.variables[variable+"_FILE"]; path != "" {
			variable += "_FILE"
			value = r.readFile(variable, path)
		}
		if value != "" {
			r.Note(config.Note{Name: variable, Origin: origin(variable), Outcome: config.Translated})
			return config.Input{Text: value, Origin: origin(variable)}, true
		}
	}
	return config.Input{}, false
}

// readFile returns the content of the file that a setting names.
func (r *reader) readFile(setting, path string) string {
	content, err := config.ReadValue(r.fs, path)
	if err != nil {
		r.Fail(&config.Error{Name: setting, Why: err.Error(), Hint: "mount the file, and make it readable for this process"})
	}
	return content
}

// directoryID matches the end of id@host:port:directory.
var directoryID = regexp.MustCompile(`(:\d+):[\w-]{22}`)

func (r *reader) readCluster() {
	if in, ok := r.use("CLUSTER_ID", "KAFKA_CLUSTER_ID", "KAFKA_KRAFT_CLUSTER_ID"); ok {
		in.Text = config.Unquoted(in.Text)
		r.Put("cluster.id", in)
	}
	if in, ok := r.use("KAFKA_INITIAL_CONTROLLERS"); ok {
		r.Fill("controller.quorum.voters", directoryID.ReplaceAllString(in.Text, "$1"), in.Origin)
	}
}

// noteUnused records the variables that have no note yet as ignored.
func (r *reader) noteUnused() {
	for _, variable := range r.names() {
		why := "This configuration does not need it"
		if runtimeVariable.MatchString(variable) {
			why = "It configures the JVM or the image's scripts"
		}
		r.Note(config.Note{Name: variable, Origin: origin(variable), Outcome: config.Ignored, Detail: why})
	}
}
