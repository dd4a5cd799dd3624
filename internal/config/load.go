package config

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"

	"github.com/chronik-stream/chronik/internal/platform/text"
)

const envPrefix = "CHRONIK_"

// notProperties are the environment variables of the command line itself.
var notProperties = []string{"CHRONIK_CONFIG", "CHRONIK_BOOTSTRAP_SERVER", "CHRONIK_COMMAND_CONFIG"}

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
	File    string   // path of the YAML file, "" for none

	MemoryGranted int64 // the memory that the process may use, for the default of memory.limit; 0 if there is no bound
}

// Load makes a configuration. The error is of type Errors and has all that is wrong.
func Load(src Sources) (*Config, error) {
	l := &loader{found: map[string]raw{}, variables: src.Environ}
	if src.File != "" {
		l.file(src.File)
	}
	l.credentials()
	l.environ(src.Environ)
	l.flags(src.Flags)
	l.listenerVariables()
	l.memoryGranted = src.MemoryGranted
	return l.assemble(src.Mode)
}

// assemble makes a configuration from the values that were found.
func (l *loader) assemble(mode Mode) (*Config, error) {
	c := &Config{mode: mode, index: map[string]int{}, found: l.found, memoryGranted: l.memoryGranted}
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

// raw is a value as it was found.
type raw struct {
	text    string
	origin  Origin
	missing error // why what the text refers to cannot be read
}

type loader struct {
	found         map[string]raw
	variables     []string  // the environment
	ofListeners   []Setting // variables for single listeners, whose names are known when all sources are read
	errs          Errors
	memoryGranted int64
}

func (l *loader) fail(e *Error, place string) {
	e.Place = place
	l.errs = append(l.errs, e)
}

// set keeps a value; sources are read in rising precedence, so the last one stands.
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
	l.found[p.Name] = raw{text: whole, origin: o, missing: err}
}

// value sets the property's value in the settings: the one that was found, or its default.
func (l *loader) value(c *Config, p *Property) Value {
	r, ok := l.found[p.Name]
	if !ok {
		r = raw{text: p.Default}
	}
	ignored := ok && l.stillIgnored(p)
	needed := !ignored && p.NoEffect == "" // what the value refers to must be there
	if r.missing != nil && needed {
		l.fail(&Error{Name: p.Name, Why: r.missing.Error()}, r.origin.Place)
		return Value{Property: p, Origin: r.origin}
	}
	if err := CheckNoSecret(r.text); err != nil && needed && !p.Sensitive() {
		l.fail(&Error{Name: p.Name, Why: err.Error()}, r.origin.Place)
		return Value{Property: p, Origin: r.origin}
	}
	var v any
	var err error
	if ok || p.Default != "" {
		r.text = p.spelled(r.text)
		reader := *p
		if ignored && p.Limit.choices == nil { // that version knew the choices too
			reader.Limit = Limit{}
		}
		if v, err = reader.parse(r.text); err == nil {
			err = p.keep(c, v)
		}
	}
	if err == nil && ok && needed {
		err = p.unexpanded(r.text)
	}
	if err != nil {
		l.fail(&Error{Name: p.Name, Value: p.shown(r.text), Why: err.Error()}, r.origin.String())
	}
	if v == nil {
		return Value{Property: p, Origin: r.origin}
	}
	if p.field == nil {
		text := strings.TrimSpace(r.text)
		if p.Type == Boolean {
			text = strings.ToLower(text) // who reads it compares it with true
		}
		return Value{Property: p, Text: text, Origin: r.origin}
	}
	return Value{Property: p, Text: p.format(p.field(&c.Settings)), Origin: r.origin}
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
			p = mechanismVariable(name)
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
			l.fail(unknown("property", name, envNames(), ""), "")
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

// file reads a YAML file.
func (l *loader) file(path string) {
	f, err := os.Open(path)
	if err != nil {
		l.fail(&Error{Why: "cannot read the configuration file: " + reason(err), Hint: "check the path in --config or CHRONIK_CONFIG"}, path)
		return
	}
	defer f.Close()
	l.yaml(path, f)
}

// yaml reads the text of the file at path: one mapping of property names to scalars, or lists of scalars.
func (l *loader) yaml(path string, in io.Reader) {
	content, err := io.ReadAll(in)
	if err != nil {
		l.fail(&Error{Why: "cannot read the configuration file: " + reason(err)}, path)
		return
	}
	content = text.Decode(content)
	line := 0
	for part := range bytes.Lines(content) {
		if line++; !utf8.Valid(part) || bytes.IndexByte(part, 0) >= 0 { // a 0 is in UTF-16 and UTF-32 without a mark
			l.fail(&Error{Why: "is not valid UTF-8; save the file as UTF-8"}, fmt.Sprintf("%s:%d", path, line))
			return
		}
	}
	d := yaml.NewDecoder(bytes.NewReader(content))
	var root *yaml.Node
	for {
		var doc yaml.Node
		err := d.Decode(&doc)
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			place, e := notYAML(path, content, err)
			l.fail(e, place)
			return
		}
		switch next := doc.Content[0]; {
		case next.Kind == yaml.ScalarNode && next.Tag == "!!null": // nothing between two marks, or comments
		case root != nil:
			l.fail(&Error{Why: "is in a second YAML document, which starts after a --- line", Hint: "remove that line; all properties must be in one document"},
				fmt.Sprintf("%s:%d", path, next.Line))
			return
		default:
			root = next
		}
	}
	if root == nil {
		return // an empty file sets nothing
	}
	if root.Kind != yaml.MappingNode {
		l.fail(&Error{Why: "must contain lines of the form name: value", Hint: fromProperties(content)}, fmt.Sprintf("%s:%d", path, root.Line))
		return
	}
	seen := map[string]int{}
	for i := 0; i+1 < len(root.Content); i += 2 {
		key, value := root.Content[i], root.Content[i+1]
		place := fmt.Sprintf("%s:%d", path, key.Line)
		name := ShownName(key.Value)
		if line, twice := seen[key.Value]; twice {
			l.fail(&Error{Name: name, Why: fmt.Sprintf("is already set in line %d", line), Hint: "remove one"}, place)
			continue
		}
		seen[key.Value] = key.Line
		content, e := yamlText(name, value)
		if e == nil {
			e = cutByComment(name, value)
		}
		if e != nil {
			l.fail(e, place)
			continue
		}
		l.set(key.Value, content, Origin{FromFile, place})
	}
}

// cutByComment refuses a value that lacks its end, because YAML takes a # behind a space for the begin of a comment, also in a password.
func cutByComment(name string, n *yaml.Node) *Error {
	end := ""
	switch {
	case strings.HasSuffix(name, "sasl.jaas.config"):
		end = ";"
	case name == "initial.users":
		end = "]"
	}
	if end == "" || n.LineComment == "" || strings.HasSuffix(strings.TrimSpace(n.Value), end) {
		return nil
	}
	return &Error{Name: name, Why: "is truncated at #, which starts a comment in YAML", Hint: "put the whole value in single quotes"}
}

func yamlText(name string, n *yaml.Node) (string, *Error) {
	switch n.Kind {
	case yaml.ScalarNode:
		mark := ""
		switch {
		case n.Anchor != "" && n.Value == "":
			mark = "&"
		case strings.HasPrefix(n.Tag, "!") && !strings.HasPrefix(n.Tag, "!!"):
			mark = "!"
		}
		if mark != "" { // the value would be what stands behind the word: nothing, of most passwords
			return "", &Error{Name: name, Why: "starts with " + mark + ", which is a special character in YAML", Hint: "put the value in single quotes"}
		}
		value := n.Value
		if n.Tag == "!!null" {
			value = ""
		}
		if value == "" && emptyMisleads(name) {
			return "", isEmpty(name)
		}
		return value, nil
	case yaml.SequenceNode:
		var items []string
		for _, item := range n.Content {
			if item.Kind != yaml.ScalarNode {
				return "", &Error{Name: name, Why: "list items must be scalar values"}
			}
			items = append(items, item.Value)
		}
		return strings.Join(items, ","), nil
	case yaml.MappingNode:
		return "", &Error{Name: name, Why: "is a nested mapping, but property names are flat", Hint: "write num.partitions: 3, not num: {partitions: 3}"}
	default:
		return "", &Error{Name: name, Why: "must be a scalar value or a list of scalar values"}
	}
}

// notYAML makes an Error and its place from an error of the YAML library, "yaml: line 3: ...". Tabs, which look like the spaces that
// YAML needs, get an error of their own.
func notYAML(path string, content []byte, err error) (place string, e *Error) {
	line := 0
	for part := range bytes.Lines(content) {
		line++
		text := bytes.TrimLeft(part, " \t")
		if indent := part[:len(part)-len(text)]; bytes.IndexByte(indent, '\t') >= 0 && len(bytes.TrimSpace(text)) > 0 && text[0] != '#' {
			return fmt.Sprintf("%s:%d", path, line), &Error{Why: "is indented with a tab, but YAML requires spaces"}
		}
	}
	why := strings.TrimPrefix(err.Error(), "yaml: ")
	if number, rest, ok := strings.Cut(strings.TrimPrefix(why, "line "), ": "); ok && strings.HasPrefix(why, "line ") {
		path, why = path+":"+number, rest
	}
	if m := unknownAnchor.FindStringSubmatch(why); m != nil { // it may be a password
		if before, _, found := bytes.Cut(content, []byte("*"+m[1])); found {
			path = fmt.Sprintf("%s:%d", path, bytes.Count(before, []byte("\n"))+1)
		}
		return path, &Error{Why: "has a value that starts with *, which is a special character in YAML", Hint: "put the value in single quotes"}
	}
	hint := fromProperties(content)
	if hint == "" && strings.Contains(why, "cannot start any token") {
		hint = "put a value that starts with a special character in single quotes"
	}
	return path, &Error{Why: "is not valid YAML: " + why, Hint: hint}
}

var unknownAnchor = regexp.MustCompile(`^unknown anchor '(.*)' referenced$`)

var propertyLine = regexp.MustCompile(`(?m)^[a-z][\w.-]*[ \t]*=`)

// fromProperties says how to make YAML of a file that is written as Kafka's are, with lines name=value; "" for others.
func fromProperties(content []byte) string {
	if !propertyLine.Match(content) {
		return ""
	}
	return "sed 's/=/: /' converts a server.properties file"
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
	hint := removedBrokerConfigs[name]
	if p := table().described[name]; p != nil {
		hint = p.Instead
	}
	if strings.HasPrefix(name, providerPrefix) {
		hint = "remove it: the providers ${file:path:key}, ${directory:path:file} and ${env:name} are built in, and others are not supported"
	}
	if hint == "" && TopicProperty(name) != nil {
		if s := TopicProperty(name).Synonyms; len(s) > 0 {
			hint = "it is a topic config; the broker-level default is " + s[0]
		} else {
			hint = "it is a topic config without a broker-level default"
		}
	}
	return unknown("property", name, names(table().broker), hint)
}

// removedBrokerConfigs has hints for properties that Kafka no longer has.
var removedBrokerConfigs = map[string]string{
	"port":                                    "use kafka.port",
	"zookeeper.connect":                       "remove it: the nodes store the metadata themselves, using Raft",
	"log.message.format.version":              "Kafka dropped it in 4.0, and every batch uses format 2; remove it",
	"log.message.downconversion.enable":       "Kafka dropped it in 4.0, and batches are never converted; remove it",
	"log.message.timestamp.difference.max.ms": "Kafka dropped it in 4.0; use log.message.timestamp.before.max.ms and log.message.timestamp.after.max.ms",
}
