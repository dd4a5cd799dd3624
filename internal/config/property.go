package config

import (
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Type is the type of a property, numbered as Kafka's DescribeConfigs numbers it.
type Type int8

// The types.
const (
	Boolean Type = 1
	String  Type = 2
	Int     Type = 3
	Short   Type = 4
	Long    Type = 5
	Double  Type = 6
	List    Type = 7
	Class   Type = 8 // the name of a class; none is ever loaded

	// Password marks a secret value, which is never shown.
	Password Type = 9
)

// String returns Kafka's name of the type, in lower case.
func (t Type) String() string {
	return [...]string{"unknown", "boolean", "string", "int", "short", "long", "double", "list", "class", "password"}[t]
}

// Change says whether a property may change while the broker runs, and for which resource.
type Change int8

// The classes of change.
const (
	ReadOnly        Change = iota // at a start only
	PerBroker                     // for one broker at run time
	ClusterWide                   // for one broker or all at run time
	PerTopic                      // for a topic at run time
	PerGroup                      // for a group at run time
	PerSubscription               // for a subscription of client metrics at run time
	PerClient                     // for a user, a client id or an address at run time
)

// String names the class as the reference does.
func (c Change) String() string {
	return [...]string{"read-only", "per-broker", "cluster-wide", "per-topic", "per-group", "per-subscription", "per-client"}[c]
}

// Property is one row of the table.
type Property struct {
	Name    string // Kafka's name where Kafka has the property
	Type    Type
	Default string // in the form a person would write; "" if there is none
	Limit   Limit
	Change  Change
	Doc     string // whole sentences

	// Kafka is Kafka's default where ours differs, else "".
	Kafka string
	// Own marks a property that Kafka does not have.
	Own bool
	// Unset allows the empty value, which means: not set.
	Unset bool
	// Empty marks one that is shown as an empty text where it is not set, and not as null: clients split it into its elements.
	Empty bool
	// Flag is the command that has a flag for the property: "all", "raft-cluster" or "".
	Flag string
	// NoEffect says why the value is stored and shown but has no effect; "" if it has one.
	NoEffect string
	// Synonyms lists the broker properties a topic's or group's property takes its default from, the first that is set.
	Synonyms []string
	// Instead marks a broker property of Kafka that is only shown, because its value follows from others. It says which to set.
	Instead string

	// emptyDisables marks a property whose empty value turns something off. An empty environment variable sets it; for
	// other properties such a variable is ignored.
	emptyDisables bool

	derived  func(*Config) string // the value that is shown of a property that is not set and follows from others
	bare     string               // of a property for one listener or SASL mechanism: its name without them
	listener string               // the name of that listener, in upper case; "" for all
	bounds   string               // the setting of groups that a broker property bounds
	upper    bool                 // it is the largest value, not the smallest

	field func(*Settings) any // where a broker property's value is kept; nil where it has no effect and only its text is
	topic func(*Topic) any    // where a topic property's value is kept
	from  func(*Settings) any // where a topic property's default is kept, of the same type
}

// FlagName returns the property's flag without dashes in front: kafka.port is kafka-port.
func (p *Property) FlagName() string { return strings.ReplaceAll(p.Name, ".", "-") }

// EnvName returns the property's environment variable: kafka.port is CHRONIK_KAFKA_PORT.
func (p *Property) EnvName() string {
	return envPrefix + strings.ToUpper(strings.NewReplacer(".", "_", "-", "_").Replace(p.Name))
}

// Limit restricts the values of a property beyond its type.
type Limit struct {
	Text    string // as the reference shows it: "[1,...]", "one of: text, json"
	check   func(any) error
	choices []string // of a property that has one or more of them

	needsItem bool // separators without an item are an error
}

// notEmpty adds to the limit of a list that separators alone are an error. A template produces "," from "$A,$B", and
// a security setting must not silently fall back to its default.
func notEmpty(l Limit) Limit {
	l.needsItem = true
	return l
}

func atLeast(low int64) Limit {
	return Limit{Text: fmt.Sprintf("[%d,...]", low), check: func(v any) error {
		if n, ok := number(v); ok && n < float64(low) {
			return fmt.Errorf("must be at least %d", low)
		}
		return nil
	}}
}

func between(low, high int64) Limit {
	return Limit{Text: fmt.Sprintf("[%d,...,%d]", low, high), check: func(v any) error {
		if n, ok := number(v); ok && (n < float64(low) || n > float64(high)) {
			return fmt.Errorf("must be between %d and %d", low, high)
		}
		return nil
	}}
}

func fraction() Limit {
	return Limit{Text: "[0,...,1]", check: func(v any) error {
		if n, ok := number(v); ok && (math.IsNaN(n) || n < 0 || n > 1) {
			return fmt.Errorf("must be between 0 and 1")
		}
		return nil
	}}
}

func oneOf(choices ...string) Limit {
	text := "one of: " + strings.Join(choices, ", ")
	return Limit{Text: text, choices: choices, check: func(v any) error {
		list, ok := v.([]string)
		if s, isString := v.(string); isString {
			list, ok = []string{s}, true
		}
		for _, s := range list {
			if ok && !slices.Contains(choices, s) {
				return fmt.Errorf("must be %s", text)
			}
		}
		return nil
	}}
}

func checked(text string, check func(s string) error) Limit {
	return Limit{Text: text, check: func(v any) error {
		switch v := v.(type) {
		case string:
			return check(v)
		case []string:
			for _, s := range v {
				if err := check(s); err != nil {
					return err
				}
			}
		}
		return nil
	}}
}

// Choices are the values that there are to choose from, none where there are too many.
func (p *Property) Choices() []string {
	if p.Type == Boolean {
		return []string{"true", "false"}
	}
	return p.Limit.choices
}

// spelled returns a value with the letter case of its choices: info for INFO. It is used only for the configuration of a start.
// Requests of clients that change a configuration must have the right case, as in Kafka.
func (p *Property) spelled(text string) string {
	if len(p.Limit.choices) == 0 {
		return text
	}
	items := strings.Split(text, ",")
	for i, item := range items {
		for _, c := range p.Limit.choices {
			if strings.EqualFold(strings.TrimSpace(item), c) {
				items[i] = c
			}
		}
	}
	return strings.Join(items, ",")
}

// variable matches a reference to a variable that a shell, docker compose or Kubernetes should have replaced.
var variable = regexp.MustCompile(`\$(\w+|\{\w+[^}]*\}|\(\w+\))`)

// elsewhere matches a password that lies with a provider.
var elsewhere = regexp.MustCompile(`^\$\{(\w+):[^}]+\}$`)

// unexpanded refuses a host name or a path in which a variable or a home directory still has its shell's form, and a password that lies with a provider
// that there is not: without it every login would fail.
func (p *Property) unexpanded(text string) error {
	if m := elsewhere.FindStringSubmatch(text); m != nil && p.Type == Password {
		return fmt.Errorf("unknown config provider %s; use ${file:path:key}, ${directory:path:file} or ${env:name}", m[1])
	}
	if p.Type != String && p.Type != List || p.field == nil {
		return nil
	}
	if v := variable.FindString(text); v != "" {
		return fmt.Errorf("%s is not expanded; use the value itself or ${env:NAME}", v)
	}
	if strings.HasSuffix(p.Name, ".dir") && (text == "~" || strings.HasPrefix(text, "~/")) {
		return fmt.Errorf("~ is not expanded; use an absolute path")
	}
	return nil
}

// number returns a numeric value in the property's own unit.
func number(v any) (float64, bool) {
	switch v := v.(type) {
	case int64:
		return float64(v), true
	case float64:
		return v, true
	default:
		return 0, false
	}
}

// parse reads text as a value of the property: bool, int64, float64, string or []string, checked
// against the type's range and the limit.
func (p *Property) parse(text string) (any, error) {
	text = strings.TrimSpace(text)
	if text == "" && p.Unset {
		return nil, nil
	}
	if p.Limit.needsItem && text != "" && splitList(strings.ReplaceAll(text, ";", ",")) == nil {
		return nil, errors.New("contains only separators; add an item or remove the property")
	}
	v, err := p.Type.parse(text)
	if err != nil {
		return nil, err
	}
	if p.Limit.check != nil {
		if err := p.Limit.check(v); err != nil {
			return nil, err
		}
	}
	return v, nil
}

func (t Type) parse(text string) (any, error) {
	switch t {
	case Boolean:
		switch strings.ToLower(text) {
		case "true":
			return true, nil
		case "false":
			return false, nil
		}
		return nil, fmt.Errorf("is not a boolean; use true or false")
	case Short:
		return parseInt(text, 16)
	case Int:
		return parseInt(text, 32)
	case Long:
		return parseInt(text, 64)
	case Double:
		f, err := strconv.ParseFloat(text, 64)
		if err != nil || math.IsNaN(f) || math.IsInf(f, 0) {
			return nil, fmt.Errorf("is not a number")
		}
		return f, nil
	case List:
		return splitList(text), nil
	default:
		return text, nil
	}
}

func parseInt(text string, bits int) (any, error) {
	n, err := strconv.ParseInt(text, 10, bits)
	switch {
	case err == nil:
		return n, nil
	case strings.Contains(err.Error(), "out of range"):
		return nil, fmt.Errorf("is out of range: the maximum is %d", int64(1)<<(bits-1)-1)
	default:
		return nil, fmt.Errorf("is not an integer")
	}
}

// Items returns the items of a list.
func Items(text string) []string { return splitList(text) }

// splitList takes the end of a line for a comma, too: a list may come from a file with one item a line.
func splitList(text string) []string {
	var list []string
	for item := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == ',' || r == '\n' || r == '\r' }) {
		if item = strings.TrimSpace(item); item != "" {
			list = append(list, item)
		}
	}
	return list
}

// unit returns the unit of the property's number, for its conversion to a time.Duration.
func (p *Property) unit() time.Duration {
	switch {
	case strings.HasSuffix(p.Name, ".minutes"):
		return time.Minute
	case strings.HasSuffix(p.Name, ".hours"):
		return time.Hour
	case strings.HasSuffix(p.Name, ".seconds"):
		return time.Second
	default:
		return time.Millisecond
	}
}

// store keeps a parsed value in the field that target points to.
func (p *Property) store(target, v any) error {
	if v == nil {
		return nil // not set: the zero value stays
	}
	switch to := target.(type) {
	case *bool:
		*to = v.(bool)
	case *int16:
		*to = int16(v.(int64))
	case *int32:
		*to = int32(v.(int64))
	case *int64:
		*to = v.(int64)
	case *float64:
		*to = v.(float64)
	case *string:
		*to = v.(string)
	case *[]string:
		*to = v.([]string)
	case *time.Duration:
		*to = duration(v.(int64), p.unit())
	case *[]Peer:
		peers, err := ParsePeers(v.([]string))
		if err != nil {
			return err
		}
		*to = peers
	default:
		return fmt.Errorf("config: %s is stored in a %T, which has no conversion", p.Name, target)
	}
	return nil
}

// duration converts n units, at most what a time.Duration can hold.
func duration(n int64, unit time.Duration) time.Duration {
	if n > math.MaxInt64/int64(unit) {
		return math.MaxInt64
	}
	return time.Duration(n) * unit
}

// format returns the value kept in the field that target points to, as a person would write it.
func (p *Property) format(target any) string {
	switch v := target.(type) {
	case *bool:
		return strconv.FormatBool(*v)
	case *int16:
		return strconv.FormatInt(int64(*v), 10)
	case *int32:
		return strconv.FormatInt(int64(*v), 10)
	case *int64:
		return strconv.FormatInt(*v, 10)
	case *float64:
		text := strconv.FormatFloat(*v, 'g', -1, 64)
		if !strings.ContainsAny(text, ".eIN") {
			text += ".0" // as Java writes it, and tools compare
		}
		return text
	case *string:
		return *v
	case *[]string:
		return strings.Join(*v, ",")
	case *time.Duration:
		return strconv.FormatInt(int64(*v/p.unit()), 10)
	case *[]Peer:
		var list []string
		for _, peer := range *v {
			list = append(list, peer.String())
		}
		return strings.Join(list, ",")
	default:
		return fmt.Sprint(target)
	}
}
