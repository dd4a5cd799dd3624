package config

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
)

// Source is where a value comes from, numbered as Kafka's ConfigSource.
type Source int8

// The sources.
const (
	SourceTopic          Source = 1 // set for the topic
	SourceDynamicBroker  Source = 2 // set at run time for the broker
	SourceDynamicDefault Source = 3 // set at run time for all brokers
	SourceBroker         Source = 4 // set at the broker's start: file, environment or flag
	SourceDefault        Source = 5
	SourceBrokerLogger   Source = 6 // a logger's level
	SourceClientMetrics  Source = 7 // set for the subscription
	SourceGroup          Source = 8 // set for the group
)

// Synonym is a value that is in force, or would be if those before it were not.
type Synonym struct {
	Name   string
	Value  string
	Null   bool // the value is not to be shown
	Source Source
}

// Entry is one property of a resource as CreateTopics and DescribeConfigs show it.
type Entry struct {
	Property *Property
	Value    string
	Null     bool // it has no value, or one that is not to be shown
	Source   Source
	ReadOnly bool
	Synonyms []Synonym
}

// DescribeTopic lists every property of a topic with the value in force, in name order.
// The default of min.insync.replicas depends on the replication factor.
func (c *Config) DescribeTopic(overrides map[string]string, replicationFactor int) []Entry {
	t := c.Topic(overrides)
	entries := make([]Entry, 0, len(table().topics))
	for _, p := range table().topics {
		e := c.overridden(p, overrides, SourceTopic)
		e.Value = p.format(p.topic(&t))
		if p.Name == "min.insync.replicas" && t.MinInsyncReplicas == 0 {
			e.Value = strconv.Itoa(int(t.MinISR(replicationFactor)))
			e.Synonyms[len(e.Synonyms)-1].Value = e.Value
		}
		if e.Source == SourceTopic {
			e.Synonyms[0].Value = e.Value // as it is understood, whatever the spaces and the case it was given in
		}
		entries = append(entries, e)
	}
	return entries
}

// DescribeGroup lists every property of a group with the value in force, in name order.
func (c *Config) DescribeGroup(overrides map[string]string) []Entry {
	entries := make([]Entry, 0, len(table().groups))
	for _, p := range table().groups {
		e := c.overridden(p, overrides, SourceGroup)
		if len(p.Synonyms) == 0 && p.Default != "" { // no broker property is behind it
			e.Synonyms = append(e.Synonyms, Synonym{Name: p.Name, Value: p.Default, Source: SourceDefault})
		}
		if e.Value = p.Default; len(e.Synonyms) > 0 {
			e.Value = e.Synonyms[0].Value
		}
		entries = append(entries, e)
	}
	return entries
}

// overridden is the entry of a property that follows broker properties where it is not set itself.
func (c *Config) overridden(p *Property, overrides map[string]string, own Source) Entry {
	e := Entry{Property: p, Source: SourceDefault}
	if value, ok := overrides[p.Name]; ok {
		e.Synonyms = append(e.Synonyms, Synonym{Name: p.Name, Value: value, Source: own})
	}
	e.Synonyms = append(e.Synonyms, c.synonyms(p.Synonyms)...)
	if len(e.Synonyms) > 0 {
		e.Source = e.Synonyms[0].Source
	}
	return e
}

// synonyms lists the values that were set under the names, and their defaults, in the order of precedence. As in Kafka the list
// begins with the first name: of log.retention.ms and log.retention.hours, the latter is not shown if only it has a value.
func (c *Config) synonyms(names []string) []Synonym {
	var list []Synonym
	add := func(source Source, value func(p *Property) (string, bool)) {
		for _, name := range names {
			if p := Lookup(name); p != nil {
				if text, ok := value(p); ok {
					list = append(list, Synonym{Name: name, Value: p.shown(text), Null: p.Sensitive(), Source: source})
				}
			}
		}
	}
	in := func(m map[string]string) func(p *Property) (string, bool) {
		return func(p *Property) (string, bool) { text, ok := m[p.Name]; return text, ok }
	}
	add(SourceDynamicBroker, in(c.dynamic.Broker))
	add(SourceDynamicDefault, in(c.dynamic.ClusterDefault))
	add(SourceBroker, func(p *Property) (string, bool) { r, ok := c.found[p.Name]; return r.Text, ok })
	add(SourceDefault, func(p *Property) (string, bool) {
		text := c.defaultOf(p)
		return text, text != "" || p.Empty
	})
	for len(list) > 0 && list[0].Name != names[0] {
		list = list[1:]
	}
	return list
}

// DescribeBroker lists every property of this broker with the value in force, in the order of the reference.
func (c *Config) DescribeBroker() []Entry {
	entries := make([]Entry, 0, len(table().describe))
	shown := slices.Clone(table().describe)
	for _, v := range c.values[len(table().broker):] { // those for single listeners
		shown = append(shown, v.Property)
	}
	for _, p := range shown {
		e := Entry{Property: p, Source: SourceDefault, ReadOnly: p.Change == ReadOnly}
		if p.derived != nil && (p.Instead != "" || c.values[c.index[p.Name]].Text == "") {
			e.Value = p.derived(c)
			e.Source = SourceBroker
			e.Synonyms = []Synonym{{Name: p.Name, Value: e.Value, Source: e.Source}}
			entries = append(entries, e)
			continue
		}
		v := c.values[c.index[p.Name]]
		if v.Origin.Kind == FromDefault {
			v.Text = cmp.Or(v.Text, c.defaultOf(p))
			e.Null = v.Text == "" && !p.Empty
		}
		if e.Null = e.Null || p.Sensitive(); !e.Null {
			e.Value = p.shown(v.Text)
		}
		e.Synonyms = c.synonyms(follows(p.Name))
		if len(e.Synonyms) > 0 {
			e.Source = e.Synonyms[0].Source
		}
		entries = append(entries, e)
	}
	return entries
}

// defaultOf returns the default of a broker property, "" if it has none. A default that depends on another value is returned as a
// number, as Kafka has it and its tools read it.
func (c *Config) defaultOf(p *Property) string {
	switch p.Name {
	case "min.insync.replicas":
		return "1"
	case "kafka.port":
		if c.NamesListeners() {
			return ""
		}
	case "default.replication.factor", "offsets.topic.replication.factor", "transaction.state.log.replication.factor",
		"share.coordinator.state.topic.replication.factor":
		return strconv.Itoa(min(3, max(1, c.dynamic.Nodes)))
	}
	return p.Default
}

// follows lists a broker property and those that it takes its value from where it is not set.
func follows(name string) []string {
	if p := scoped(name); p != nil && p.bare != "" {
		return []string{p.Name, p.bare}
	}
	for _, p := range table().topics {
		for i, s := range p.Synonyms {
			if s == name {
				return p.Synonyms[i:]
			}
		}
	}
	return []string{name}
}

// DescribeClusterDefault lists the properties that are set at run time for all brokers, in the order of the reference.
func DescribeClusterDefault(values map[string]string) []Entry {
	return describeSet(KindBroker, values, SourceDynamicDefault)
}

// DescribeClientMetrics lists the properties of a subscription of client metrics, in name order.
func DescribeClientMetrics(values map[string]string) []Entry {
	entries := make([]Entry, 0, len(table().metrics))
	for _, p := range table().metrics {
		e := Entry{Property: p, Value: p.Default, Source: SourceDefault}
		if value, ok := values[p.Name]; ok {
			e.Value, e.Source = value, SourceClientMetrics
			e.Synonyms = append(e.Synonyms, Synonym{Name: p.Name, Value: value, Source: SourceClientMetrics})
		}
		entries = append(entries, e)
	}
	return entries
}

func describeSet(k Kind, values map[string]string, source Source) []Entry {
	var entries []Entry
	properties := slices.Clone(k.Properties())
	for _, name := range slices.Sorted(maps.Keys(values)) {
		if p := scoped(name); p != nil && k == KindBroker {
			properties = append(properties, p)
		}
	}
	for _, p := range properties {
		if value, ok := values[p.Name]; ok {
			s := Synonym{Name: p.Name, Value: p.shown(value), Null: p.Sensitive(), Source: source}
			e := Entry{Property: p, Value: s.Value, Null: s.Null, Source: source, Synonyms: []Synonym{s}}
			entries = append(entries, e)
		}
	}
	return entries
}
