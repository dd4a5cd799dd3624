package client

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ConfigEntry is one configuration of an entity.
type ConfigEntry struct {
	Name      string          `json:"name"`
	Value     *string         `json:"value"` // null: none, or not shown because it is sensitive
	Source    string          `json:"source"`
	ReadOnly  bool            `json:"readOnly"`
	Sensitive bool            `json:"sensitive"`
	Type      string          `json:"type"`
	Synonyms  []ConfigSynonym `json:"synonyms"`
	Doc       string          `json:"documentation,omitempty"`
}

// ConfigSynonym is a value of a configuration at one level, such as the topic or the broker.
type ConfigSynonym struct {
	Name   string  `json:"name"`
	Value  *string `json:"value"`
	Source string  `json:"source"`
}

// ConfigChange is one change of a configuration.
type ConfigChange struct {
	Op    kmsg.IncrementalAlterConfigOp
	Name  string
	Value *string
}

// ParseConfigChange reads name=value, and for lists name+=value and name-=value.
func ParseConfigChange(text string) (ConfigChange, error) {
	name, value, ok := strings.Cut(text, "=")
	change := ConfigChange{kmsg.IncrementalAlterConfigOpSet, name, &value}
	if n, more := strings.CutSuffix(name, "+"); more {
		change.Op, change.Name = kmsg.IncrementalAlterConfigOpAppend, n
	} else if n, less := strings.CutSuffix(name, "-"); less {
		change.Op, change.Name = kmsg.IncrementalAlterConfigOpSubtract, n
	}
	if !ok || change.Name == "" {
		return change, Invalidf("expected name=value, such as retention.ms=3600000") // the text may be a secret
	}
	value, err := WithoutUnit(change.Name, value)
	return change, err
}

// DescribeConfigs returns the configurations of a resource, sorted by name: those in names, or all.
func DescribeConfigs(ctx context.Context, cl *kgo.Client, kind kmsg.ConfigResourceType, name string, names []string) ([]ConfigEntry, error) {
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.IncludeSynonyms, req.IncludeDocumentation = true, true
	resource := kmsg.NewDescribeConfigsRequestResource()
	resource.ResourceType, resource.ResourceName, resource.ConfigNames = kind, name, names
	req.Resources = append(req.Resources, resource)
	resp, err := req.RequestWith(ctx, cl)
	if err != nil {
		return nil, err
	}
	if len(resp.Resources) != 1 {
		return nil, errors.New("the DescribeConfigs response is empty")
	}
	r := resp.Resources[0]
	if err := KafkaError(r.ErrorCode, r.ErrorMessage); err != nil {
		return nil, err
	}
	list := []ConfigEntry{}
	for _, k := range r.Configs {
		entry := ConfigEntry{
			Name: k.Name, Value: k.Value, Source: k.Source.String(), ReadOnly: k.ReadOnly, Sensitive: k.IsSensitive, Type: k.ConfigType.String(), Synonyms: []ConfigSynonym{},
		}
		if k.Documentation != nil {
			entry.Doc = *k.Documentation
		}
		for _, s := range k.ConfigSynonyms {
			entry.Synonyms = append(entry.Synonyms, ConfigSynonym{s.Name, s.Value, s.Source.String()})
		}
		list = append(list, entry)
	}
	slices.SortFunc(list, func(a, b ConfigEntry) int { return cmp.Compare(a.Name, b.Name) })
	return list, nil
}
