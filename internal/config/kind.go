package config

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
)

// Kind is a kind of resource that has properties, numbered as Kafka's ConfigResource.
type Kind int8

// The kinds. A BrokerLogger's properties are its loggers; they stand in no table.
const (
	KindTopic         Kind = 2
	KindBroker        Kind = 4
	KindBrokerLogger  Kind = 8
	KindClientMetrics Kind = 16
	KindGroup         Kind = 32
)

// String returns the words that messages use.
func (k Kind) String() string {
	switch k {
	case KindTopic:
		return "topic"
	case KindBroker:
		return "broker"
	case KindBrokerLogger:
		return "broker logger"
	case KindClientMetrics:
		return "client metrics"
	case KindGroup:
		return "group"
	default:
		return fmt.Sprintf("resource type %d", int8(k))
	}
}

// Lookup returns the kind's property of a name, nil if there is none.
func (k Kind) Lookup(name string) *Property {
	switch k {
	case KindTopic:
		return table().topic[name]
	case KindBroker:
		if p := table().described[name]; p != nil {
			return p
		}
		return scoped(name)
	case KindClientMetrics:
		return table().metric[name]
	case KindGroup:
		return table().group[name]
	default:
		return nil
	}
}

// Properties lists the kind's properties: brokers' in the order of the reference, others' by name.
func (k Kind) Properties() []*Property {
	switch k {
	case KindTopic:
		return table().topics
	case KindBroker:
		return table().describe
	case KindClientMetrics:
		return table().metrics
	case KindGroup:
		return table().groups
	default:
		return nil
	}
}

// Unknown is the error of a name that the kind has no property of.
func (k Kind) Unknown(name string) error {
	switch k {
	case KindTopic:
		return unknown("topic config", name, names(k.Properties()), removedTopicConfigs[name])
	case KindBroker:
		return unknownBroker(name)
	default:
		return unknown(k.String()+" config", name, names(k.Properties()), "")
	}
}

// Check returns an error if a property of the kind may not have a value: the name is unknown, the type is wrong, the value is out of
// range, or this version does not support it. The text of the error is for the user.
func (k Kind) Check(name, value string) error {
	if k == KindTopic {
		return CheckTopicConfig(name, value)
	}
	p := k.Lookup(name)
	if p == nil {
		return k.Unknown(name)
	}
	_, err := p.parse(value)
	if strings.TrimSpace(value) == "" && slices.Contains([]Type{Boolean, Short, Int, Long, Double}, p.Type) {
		_, err = p.Type.parse("") // a number without a default is unset by deleting it, not by an empty value
	}
	if err != nil {
		return &Error{Name: name, Value: p.shown(value), Why: err.Error()}
	}
	return nil
}

// CheckTogether returns an error if valid values do not fit each other. Only a broker can check those of a broker or a group
// (Config.With, Config.CheckGroup).
func (k Kind) CheckTogether(values map[string]string) error {
	if k == KindTopic {
		return checkTopicTogether(values)
	}
	return nil
}

// ChangeableAt returns an error if a broker property cannot be set at run time: for one broker, or, with clusterDefault, for all.
func (p *Property) ChangeableAt(clusterDefault bool) error {
	switch {
	case p.Sensitive():
		return &Error{Name: p.Name, Why: "is a secret, and dynamic configuration is stored in the cluster metadata", Hint: "set it in the environment or the configuration file, and restart the node"}
	case p.bare == "" && p.Change == PerBroker && strings.HasPrefix(p.Name, "ssl."):
		return &Error{Name: p.Name, Why: "can be changed at runtime only for a specific listener", Hint: "set listener.name.<name>." + p.Name}
	case p.Change == ReadOnly && p.Instead != "":
		return &Error{Name: p.Name, Why: "is read-only and derived from other properties", Hint: p.Instead}
	case p.Change == ReadOnly:
		return &Error{Name: p.Name, Why: "this property cannot be updated dynamically", Hint: "set it with a flag, the environment or the configuration file, and restart the node"}
	case p.Change == PerBroker && clusterDefault:
		return &Error{Name: p.Name, Why: "cannot be set as a cluster-wide default", Hint: "set it for each broker"}
	default:
		return nil
	}
}

// Reloads reports whether the value names a file that is read again when the value is set, even if it stays the same.
func (p *Property) Reloads() bool {
	return p != nil && (p.bareName() == "ssl.keystore.location" || p.bareName() == "ssl.truststore.location")
}

// Kept reports whether the broker stores and shows the property's value and does not use it.
func (p *Property) Kept() bool {
	return p.field == nil && p.bounds == "" && p.NoEffect != "" && p.Change < PerTopic
}

// Sensitive reports whether the value is secret, so that it is never shown.
func (p *Property) Sensitive() bool { return p.Type == Password }

// shown is a value as it may be shown.
func (p *Property) shown(value string) string {
	if p.Sensitive() && value != "" {
		return "***"
	}
	if strings.HasPrefix(p.Name, storePrefix) && strings.ContainsAny(value, "@?;#") {
		return "***" // credentials, a signature or a connection string
	}
	if strings.HasSuffix(p.Name, ".url") {
		value = WithoutPassword(value)
	}
	return Redacted(value)
}

// WithoutPassword returns a URL with xxxxx in the place of its password. What has an @ and names no user is a URL with a mistake, and may show one.
func WithoutPassword(text string) string {
	if !strings.Contains(text, "@") {
		return text
	}
	u, err := url.Parse(strings.TrimSpace(text))
	if err != nil || u.User == nil {
		return "***"
	}
	return u.Redacted()
}

// Documentation returns the description of the property for clients.
func (p *Property) Documentation() string {
	return strings.TrimSpace(p.Doc + " " + p.NoEffect)
}

// Append adds the items of value to the list current. With unset the property has no value, and the list is its default. The error
// says that the property is not a list.
func (p *Property) Append(current string, unset bool, value string) (string, error) {
	list, err := p.list(current, unset)
	if err != nil {
		return "", err
	}
	for _, item := range splitList(value) {
		if !slices.Contains(list, item) {
			list = append(list, item)
		}
	}
	return strings.Join(list, ","), nil
}

// Subtract removes the items of value from the list current. The rest is as in Append.
func (p *Property) Subtract(current string, unset bool, value string) (string, error) {
	list, err := p.list(current, unset)
	if err != nil {
		return "", err
	}
	gone := splitList(value)
	var left []string
	for _, item := range list {
		if !slices.Contains(gone, item) {
			left = append(left, item)
		}
	}
	return strings.Join(left, ","), nil
}

func (p *Property) list(current string, unset bool) ([]string, error) {
	if p.Type != List {
		return nil, &Error{Name: p.Name, Why: fmt.Sprintf("is a %s; only lists support append and subtract", p.Type), Hint: "set the whole value"}
	}
	if unset {
		current = p.Default
	}
	return splitList(current), nil
}
