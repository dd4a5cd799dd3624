package config

import (
	"fmt"
	"slices"
)

// TopicProperties lists every topic property in name order.
func TopicProperties() []*Property { return slices.Clone(table().topics) }

// TopicProperty returns the topic property of a name, nil if there is none.
func TopicProperty(name string) *Property { return table().topic[name] }

// CheckTopicConfig returns an error if a user may not set a topic's property to a value: the name is unknown, the type is wrong, the
// value is out of range, or this version does not support it. The error is an *Error whose text is for the user.
func CheckTopicConfig(name, value string) error {
	p := TopicProperty(name)
	if p == nil {
		return KindTopic.Unknown(name)
	}
	v, err := p.parse(value)
	if err != nil {
		return &Error{Name: name, Value: value, Why: err.Error()}
	}
	if list, _ := v.([]string); len(list) > 1 && slices.Contains(list, "*") { // not in its Limit: a list that is stored must stay readable
		return &Error{Name: name, Value: value, Why: "combines * with individual replicas", Hint: "use either * or a list of replicas"}
	}
	return nil
}

// CheckTopicConfigs checks a topic's properties one by one, in name order, and then those that
// must fit each other.
func CheckTopicConfigs(configs map[string]string) error {
	names := make([]string, 0, len(configs))
	for name := range configs {
		names = append(names, name)
	}
	slices.Sort(names)
	for _, name := range names {
		if err := CheckTopicConfig(name, configs[name]); err != nil {
			return err
		}
	}
	return checkTopicTogether(configs)
}

func checkTopicTogether(configs map[string]string) error {
	low, haveLow := configs["min.compaction.lag.ms"]
	high, haveHigh := configs["max.compaction.lag.ms"]
	if haveLow && haveHigh && wholeNumber(low) > wholeNumber(high) {
		return &Error{Name: "min.compaction.lag.ms", Value: low, Why: "exceeds max.compaction.lag.ms=" + high, Hint: "lower the minimum or raise the maximum"}
	}
	return nil
}

// Topic resolves a topic's configuration on this broker: its own values over the broker's
// defaults. A value that cannot be read (written by a newer version, say) leaves the default.
func (c *Config) Topic(overrides map[string]string) Topic {
	t := c.topic.With(overrides)
	if t.RemoteStorageEnable && t.Compacted() {
		// The default policy has changed since tiering was enabled. Uploaded records cannot be compacted, so the
		// removal of a tombstone would bring back its key.
		t.CleanupPolicy = slices.DeleteFunc(slices.Clone(t.CleanupPolicy), func(policy string) bool { return policy == "compact" })
	}
	return t
}

// TrustsFuture reports whether a timestamp far in the future delays retention and compaction. imported is whether the
// cluster was imported from Kafka.
func (t *Topic) TrustsFuture(imported bool) bool {
	return t.FutureTimestamps == "trust" || t.FutureTimestamps == "auto" && imported
}

// DefaultTopic returns the settings of a topic on a broker without any configuration.
func DefaultTopic() Topic {
	defaults := map[string]string{}
	for _, p := range table().topics {
		defaults[p.Name] = p.Default
	}
	return Topic{}.With(defaults)
}

// With returns the settings of a topic that overrides some of t. It ignores invalid overrides.
func (t Topic) With(overrides map[string]string) Topic {
	for name, text := range overrides {
		p := TopicProperty(name)
		if p == nil {
			continue
		}
		if v, err := p.parse(text); err == nil && v != nil {
			_ = p.store(p.topic(&t), v) // of the property's own type
		}
	}
	return t
}

// resolveTopicDefaults fills the topic defaults of this broker.
func (c *Config) resolveTopicDefaults() error {
	for _, p := range table().topics {
		target := p.topic(&c.topic)
		if p.from == nil {
			v, err := p.parse(p.Default)
			if err == nil {
				err = p.store(target, v)
			}
			if err != nil {
				return fmt.Errorf("config: default of %s: %w", p.Name, err)
			}
			continue
		}
		copyField(target, p.from(&c.Settings))
	}
	return nil
}

// copyField copies *from to *to. Both are pointers of the same type.
func copyField(to, from any) {
	switch to := to.(type) {
	case *bool:
		*to = *from.(*bool)
	case *int32:
		*to = *from.(*int32)
	case *int64:
		*to = *from.(*int64)
	case *float64:
		*to = *from.(*float64)
	case *string:
		*to = *from.(*string)
	case *[]string:
		*to = *from.(*[]string)
	}
}

// removedTopicConfigs has hints for properties that Kafka no longer has.
var removedTopicConfigs = map[string]string{
	"message.format.version":              "Kafka dropped it in 4.0, and every batch uses format 2; remove it",
	"message.downconversion.enable":       "Kafka dropped it in 4.0, and batches are never converted; remove it",
	"message.timestamp.difference.max.ms": "Kafka dropped it in 4.0; use message.timestamp.before.max.ms and message.timestamp.after.max.ms",
}
