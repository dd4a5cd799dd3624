package config

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
)

const envPrefix = "CHRONIK_"

// notProperties are the environment variables of the command line itself.
var notProperties = []string{"CHRONIK_CONFIG", "CHRONIK_KAFKA_ENV", "CHRONIK_BOOTSTRAP_SERVER", "CHRONIK_COMMAND_CONFIG"}

// ClientVariables is what the environment variables begin with that tell commands how to connect and log in. No node reads them, but for
// properties of its own whose names begin in the same way.
const ClientVariables = "CHRONIK_CLIENT_"

// IsVariable reports whether an environment variable sets a property of a node.
func IsVariable(name string) bool { return table().env[name] != nil }

// IsServiceLink reports whether Kubernetes may have set an environment variable.
func IsServiceLink(name string) bool { return serviceLink.MatchString(name) }

// serviceLink matches the variables that Kubernetes sets in every container for a Service whose name begins with "chronik". They are
// ignored.
var serviceLink = regexp.MustCompile(`^CHRONIK_(.*_)?(SERVICE_HOST|SERVICE_PORT(_.*)?|PORT(_[0-9]+_(TCP|UDP|SCTP)(_.*)?)?)$`)

// Setting is a property set by a flag.
type Setting struct {
	Name  string
	Value string
	Flag  string // as it was given: --kafka-port, -o
}

// Sources is everything a configuration is made from.
type Sources struct {
	Mode    Mode
	Flags   []Setting
	Environ []string // as os.Environ returns it
	File    string   // path of the YAML or properties file, "" for none

	// Translator adds the settings that were written for Kafka. Without one, a properties file must use Chronik's names.
	Translator Translator

	// FileDataDirWins reverses the precedence of CHRONIK_DATA_DIR and data.dir in a YAML file, or several log.dirs.
	FileDataDirWins bool

	MemoryGranted int64 // the memory that the process may use, for the default of memory.limit; 0 if there is no bound
}

// Load makes a configuration. The error is of type Errors and has all that is wrong.
func Load(src Sources) (*Config, error) {
	l := &loader{found: Inputs{}, variables: src.Environ}
	if src.File != "" {
		l.file(src.File)
	}
	environ := src.Environ
	several := len(Items(l.found["log.dirs"].Text)) > 1 || slices.ContainsFunc(environ, func(entry string) bool {
		list, ok := strings.CutPrefix(entry, "CHRONIK_LOG_DIRS=")
		return ok && len(Items(list)) > 1
	})
	if src.FileDataDirWins && (l.found["data.dir"].Text != "" || several) {
		environ = slices.DeleteFunc(slices.Clone(environ), func(entry string) bool { return strings.HasPrefix(entry, "CHRONIK_DATA_DIR=") })
	}
	l.credentials()
	l.environ(environ)
	l.flags(src.Flags)
	l.translate(src.Translator)
	l.listenerVariables()
	l.memoryGranted = src.MemoryGranted
	c, err := l.assemble(src.Mode)
	if err != nil {
		return nil, err
	}
	if e := c.checkTieringDefaults(); e != nil {
		return nil, Errors{c.placed(e)}
	}
	return c, nil
}

// assemble makes a configuration from the values that were found.
func (l *loader) assemble(mode Mode) (*Config, error) {
	c := &Config{mode: mode, index: map[string]int{}, found: l.found, notes: l.notes, memoryGranted: l.memoryGranted}
	for i, p := range table().broker {
		c.index[p.Name] = i
		c.values = append(c.values, l.value(c, p))
	}
	for _, name := range slices.Sorted(maps.Keys(l.found)) {
		if p := scoped(name); p != nil {
			c.index[name] = len(c.values)
			c.values = append(c.values, l.value(c, p))
		}
	}
	if c.mode == ByPeers {
		c.mode = Standalone
		if len(c.Peers) > 0 || len(c.Join) > 0 {
			c.mode = RaftCluster
		}
	}
	if len(l.errs) == 0 {
		l.errs = append(l.errs, c.complete()...)
	}
	if len(l.errs) == 0 {
		if err := c.resolveTopicDefaults(); err != nil {
			l.errs = append(l.errs, err)
		}
	}
	if len(l.errs) > 0 {
		return nil, l.errs
	}
	return c, nil
}

type loader struct {
	found         Inputs
	variables     []string  // the environment
	ofListeners   []Setting // variables for single listeners, whose names are known when all sources are read
	foreign       []Foreign // the lines of a properties file
	notes         []Note
	errs          Errors
	memoryGranted int64
}

func (l *loader) fail(e *Error, place string) {
	e.Place = place
	l.errs = append(l.errs, e)
}

// set resolves the references in a value and stores it.
func (l *loader) set(name, text string, o Origin) {
	p := Lookup(name)
	if p == nil && isProvider(name, text) {
		return
	}
	if p == nil {
		l.fail(unknownBroker(ShownName(name)), o.Place)
		return
	}
	whole, err := LookUp(text, l.variables)
	if err != nil {
		whole = text
	}
	l.put(p.Name, Input{Text: whole, Origin: o, Missing: err})
}

// value sets the property's value in the settings: the one that was found, or its default.
func (l *loader) value(c *Config, p *Property) Value {
	r, ok := l.found[p.Name]
	if !ok {
		r = Input{Text: p.Default}
	}
	ignored := ok && l.stillIgnored(p)
	needed := !ignored && p.NoEffect == "" // what the value refers to must be there
	if r.Missing != nil && needed {
		l.fail(&Error{Name: p.Name, Why: r.Missing.Error()}, r.Origin.Place)
		return Value{Property: p, Origin: r.Origin}
	}
	if err := CheckNoSecret(r.Text); err != nil && needed && !p.Sensitive() {
		l.fail(&Error{Name: p.Name, Why: err.Error()}, r.Origin.Place)
		return Value{Property: p, Origin: r.Origin}
	}
	var v any
	var err error
	if ok || p.Default != "" {
		r.Text = p.spelled(r.Text)
		reader := *p
		if ignored && p.Limit.choices == nil { // that version knew the choices too
			reader.Limit = Limit{}
		}
		if v, err = reader.parse(r.Text); err == nil {
			err = p.keep(c, v)
		}
	}
	if err == nil && ok && needed {
		err = p.unexpanded(r.Text)
	}
	if err != nil {
		l.fail(&Error{Name: p.Name, Value: p.shown(r.Text), Why: err.Error()}, r.Origin.String())
	}
	if v == nil {
		return Value{Property: p, Origin: r.Origin}
	}
	if p.field == nil {
		text := strings.TrimSpace(r.Text)
		if p.Type == Boolean {
			text = strings.ToLower(text) // who reads it compares it with true
		}
		return Value{Property: p, Text: text, Origin: r.Origin}
	}
	return Value{Property: p, Text: p.format(p.field(&c.Settings)), Origin: r.Origin}
}

// keep puts a parsed value into the settings, if it has a place there.
func (p *Property) keep(c *Config, v any) error {
	if p.field == nil {
		return nil
	}
	return p.store(p.field(&c.Settings), v)
}

func (l *loader) flags(settings []Setting) {
	first := map[string]Setting{}
	for _, s := range settings {
		if f, twice := first[s.Name]; twice && f.Value != s.Value {
			why := fmt.Sprintf("is set twice, by %s and by %s", f.Flag, s.Flag)
			if p := Lookup(s.Name); p != nil && !p.Sensitive() {
				why = fmt.Sprintf("is set twice, to %q by %s and to %q by %s", p.shown(f.Value), f.Flag, p.shown(s.Value), s.Flag)
			}
			l.fail(&Error{Name: ShownName(s.Name), Why: why, Hint: "set it once"}, "")
			continue
		}
		first[s.Name] = s
		value := Unquoted(s.Value)
		if value == "" && (strings.HasPrefix(s.Flag, "--") || emptyMisleads(s.Name)) {
			l.fail(isEmpty(s.Name), s.Flag) // a script whose variable is not set
			continue
		}
		l.set(s.Name, value, Origin{FromFlag, s.Flag})
	}
}

func (l *loader) environ(environ []string) {
	for _, entry := range slices.Sorted(slices.Values(environ)) {
		name, value, ok := strings.Cut(entry, "=")
		if !ok || !strings.HasPrefix(name, envPrefix) || slices.Contains(notProperties, name) {
			continue
		}
		p := table().env[name]
		if p == nil {
			p = cmp.Or(mechanismVariable(name), mirrorSourceVariable(name))
		}
		value = Unquoted(value)
		of := variableWithFile(name)
		switch {
		case p == nil && of != nil && value != "":
			l.fromFile(of, name, value)
		case p != nil && value == "" && !p.emptyDisables, of != nil && value == "":
			// As if it were not there: a composed environment often carries empty variables.
		case p != nil && !isServiceURL(value):
			l.set(p.Name, value, Origin{FromEnvironment, name})
		case p == nil && strings.HasPrefix(name, ClientVariables):
		case p == nil && strings.HasPrefix(name, listenerEnv):
			l.ofListeners = append(l.ofListeners, Setting{Value: value, Flag: name})
		case p != nil || IsServiceLink(name):
			// A Service named chronik-kafka makes CHRONIK_KAFKA_PORT=tcp://10.0.0.7:9092.
		default:
			l.fail(unknownVariable(name), "")
		}
	}
}

// variableWithFile returns the property whose value is in the file that a variable names, nil if it names none.
func variableWithFile(name string) *Property {
	of, ok := strings.CutSuffix(name, fileSuffix)
	if !ok {
		return nil
	}
	if p := table().env[of]; p != nil {
		return p
	}
	return mechanismVariable(of)
}

func isServiceURL(value string) bool {
	for _, scheme := range []string{"tcp://", "udp://", "sctp://"} {
		if strings.HasPrefix(value, scheme) {
			return true
		}
	}
	return false
}

func envNames() []string {
	var names []string
	for _, p := range table().broker {
		names = append(names, p.EnvName())
	}
	return append(names, notProperties...)
}

// isEmpty refuses a value that is missing.
func isEmpty(name string) *Error {
	return &Error{Name: name, Why: "is empty", Hint: "set a value, or remove it to use the default"}
}

// emptyMisleads reports whether an empty value is probably a mistake, because it would stand for a default: that of data.dir would be
// another directory, and that of log.retention.ms a week.
func emptyMisleads(name string) bool {
	switch p := Lookup(name); {
	case p == nil || p.field == nil || p.Empty:
		return false
	case !p.Unset:
		return p.Type != String && p.Type != List // for those an empty text may be a value
	default:
		return name != "broker.rack" && name != "peers" && name != "replica.selector.class" // for these, empty means none
	}
}

// Unquoted removes quotes around a value, because docker --env-file and the arguments of a Kubernetes manifest keep them. No property
// has a value that begins and ends with a quote. It also removes a byte order mark, which a script may have copied from a file.
func Unquoted(value string) string {
	value = strings.TrimSpace(strings.TrimPrefix(value, "\ufeff"))
	if n := len(value); n > 1 && value[0] == value[n-1] && (value[0] == '"' || value[0] == '\'') {
		return strings.TrimSpace(value[1 : n-1])
	}
	return value
}

// reason strips the operation and path that os puts before an error.
func reason(err error) string {
	var p *os.PathError
	if errors.As(err, &p) {
		return p.Err.Error()
	}
	return err.Error()
}

// unknownBroker reports an unknown broker property; names that Kafka has and Chronik replaces
// get the replacement.
func unknownBroker(name string) *Error {
	return unknown("property", name, names(table().broker), replacement(name))
}

// unknownVariable is unknownBroker for a CHRONIK_* variable.
func unknownVariable(variable string) *Error {
	name := strings.ToLower(strings.ReplaceAll(strings.TrimPrefix(variable, envPrefix), "_", "."))
	return unknown("property", variable, envNames(), cmp.Or(replacement(name), underscoreHint(variable)))
}

var repeatedUnderscores = regexp.MustCompile(`__+`)

// underscoreHint returns the remedy for a variable with the escapes of Kafka's images, or "".
func underscoreHint(variable string) string {
	if !repeatedUnderscores.MatchString(variable) {
		return ""
	}
	return "write one underscore for each dot, dash or underscore: " + repeatedUnderscores.ReplaceAllString(variable, "_")
}

// replacement returns what to use instead of a name that is not a broker property, or "".
func replacement(name string) string {
	hint := removedBrokerConfigs[name]
	if p := table().described[name]; p != nil {
		hint = p.Instead
	}
	if strings.HasPrefix(name, providerPrefix) {
		hint = "remove it: the providers ${file:path:key}, ${directory:path:file} and ${env:name} are built in, and others are not supported"
	}
	if strings.HasPrefix(name, mirrorSourcePrefix) {
		hint = "put the source's addresses and credentials in a client properties file, and set mirror.source.<name>.config or mirror.source.dir"
	}
	if hint == "" && TopicProperty(name) != nil {
		if s := TopicProperty(name).Synonyms; len(s) > 0 {
			hint = "it is a topic config; the broker-level default is " + s[0]
		} else {
			hint = "it is a topic config without a broker-level default"
		}
	}
	return hint
}

// removedBrokerConfigs has hints for properties that Kafka no longer has.
var removedBrokerConfigs = map[string]string{
	"port":                                    "use kafka.port",
	"zookeeper.connect":                       "remove it: the nodes store the metadata themselves, using Raft",
	"log.message.format.version":              "Kafka dropped it in 4.0, and every batch uses format 2; remove it",
	"log.message.downconversion.enable":       "Kafka dropped it in 4.0, and batches are never converted; remove it",
	"log.message.timestamp.difference.max.ms": "Kafka dropped it in 4.0; use log.message.timestamp.before.max.ms and log.message.timestamp.after.max.ms",
}
