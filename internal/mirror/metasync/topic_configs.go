package metasync

import (
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

var (
	errDisputed = errors.New("the source's brokers list different configurations; " + staleRemedy)
	// errChanging needs no note, because the next pass copies the change.
	errChanging = errors.New("it is being changed at the source")
)

// dynamicSettings are the properties of a topic that come from the source's controller, by name. The others come from each
// broker's file, so they can differ in a healthy cluster.
type dynamicSettings map[string]dynamicSetting

type dynamicSetting struct {
	value  string
	source kmsg.ConfigSource
}

func dynamicSettingsOf(r kmsg.DescribeConfigsResponseResource) dynamicSettings {
	settings := dynamicSettings{}
	for _, e := range r.Configs {
		dynamic := e.Source == kmsg.ConfigSourceDynamicTopicConfig || e.Source == kmsg.ConfigSourceDynamicBrokerConfig ||
			e.Source == kmsg.ConfigSourceDynamicDefaultBrokerConfig
		if dynamic && e.Value != nil {
			settings[e.Name] = dynamicSetting{*e.Value, e.Source}
		}
	}
	return settings
}

// agree reports whether two brokers can have the same metadata.
func (s dynamicSettings) agree(other dynamicSettings) bool {
	return !s.contradicts(other) && !other.contradicts(s)
}

// contradicts ignores a setting for one broker, and the cluster-wide default that it hides.
func (s dynamicSettings) contradicts(other dynamicSettings) bool {
	for name, own := range s {
		hidden := own.source == kmsg.ConfigSourceDynamicDefaultBrokerConfig && other[name].source == kmsg.ConfigSourceDynamicBrokerConfig
		if own != other[name] && own.source != kmsg.ConfigSourceDynamicBrokerConfig && !hidden {
			return true
		}
	}
	return false
}

// readConfirmedConfigs is readConfigs with an error for each topic on which the source's brokers disagree. With always, it also
// confirms the configurations that look unchanged.
func (p *pass) readConfirmedConfigs(ctx context.Context, names []string, always bool) (map[string]sourceConfig, error) {
	configs, err := readConfigs(ctx, p.client, names)
	if err != nil {
		return nil, err
	}
	for batch := range slices.Chunk(names, batchSize) {
		l := listing[string, dynamicSettings]{
			values: dynamicSettingsByTopic(batch, configs), equal: dynamicSettings.agree, partial: true,
			read: func(ctx context.Context, from kmsg.Requestor) (map[string]dynamicSettings, error) {
				other, err := readConfigs(ctx, from, batch)
				return dynamicSettingsByTopic(batch, other), err
			},
		}
		for name, lasting := range p.agreed.topics.confirm(ctx, p, l, always) {
			configs[name] = sourceConfig{err: errChanging}
			if lasting {
				configs[name] = sourceConfig{err: errDisputed}
			}
		}
	}
	return configs, nil
}

// dynamicSettingsByTopic omits the topics with an error, such as those that a broker does not know yet.
func dynamicSettingsByTopic(names []string, configs map[string]sourceConfig) map[string]dynamicSettings {
	byTopic := map[string]dynamicSettings{}
	for _, name := range names {
		if c, ok := configs[name]; ok && c.err == nil {
			byTopic[name] = c.dynamic
		}
	}
	return byTopic
}
