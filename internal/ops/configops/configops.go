// Package configops describes dynamic configurations, and assesses the risk of changing them.
package configops

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/ops"
)

// Entry is one configuration of an entity.
type Entry struct {
	Name      string    `json:"name"`
	Value     *string   `json:"value"` // null: none, or not shown because it is sensitive
	Source    string    `json:"source"`
	ReadOnly  bool      `json:"readOnly"`
	Sensitive bool      `json:"sensitive"`
	Type      string    `json:"type"`
	Synonyms  []Synonym `json:"synonyms"`
	Doc       string    `json:"documentation,omitempty"`
}

// Synonym is a value of a configuration at one level, such as the topic or the broker.
type Synonym struct {
	Name   string  `json:"name"`
	Value  *string `json:"value"`
	Source string  `json:"source"`
}

// Change is one change of a configuration.
type Change struct {
	Op    kmsg.IncrementalAlterConfigOp
	Name  string
	Value *string
}

// ParseSet reads name=value, and for lists name+=value and name-=value.
func ParseSet(text string) (Change, error) {
	name, value, ok := strings.Cut(text, "=")
	change := Change{kmsg.IncrementalAlterConfigOpSet, name, &value}
	if n, more := strings.CutSuffix(name, "+"); more {
		change.Op, change.Name = kmsg.IncrementalAlterConfigOpAppend, n
	} else if n, less := strings.CutSuffix(name, "-"); less {
		change.Op, change.Name = kmsg.IncrementalAlterConfigOpSubtract, n
	}
	if !ok || change.Name == "" {
		return change, ops.Invalidf("expected name=value, such as retention.ms=3600000") // the text may be a secret
	}
	value, err := ops.WithoutUnit(change.Name, value)
	return change, err
}

// Describe returns the configurations of a resource, sorted by name: those in names, or all.
func Describe(ctx context.Context, cl *kgo.Client, kind kmsg.ConfigResourceType, name string, names []string) ([]Entry, error) {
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
	if err := ops.KafkaError(r.ErrorCode, r.ErrorMessage); err != nil {
		return nil, err
	}
	list := []Entry{}
	for _, k := range r.Configs {
		entry := Entry{
			Name: k.Name, Value: k.Value, Source: k.Source.String(), ReadOnly: k.ReadOnly, Sensitive: k.IsSensitive, Type: k.ConfigType.String(), Synonyms: []Synonym{},
		}
		if k.Documentation != nil {
			entry.Doc = *k.Documentation
		}
		for _, s := range k.ConfigSynonyms {
			entry.Synonyms = append(entry.Synonyms, Synonym{s.Name, s.Value, s.Source.String()})
		}
		list = append(list, entry)
	}
	slices.SortFunc(list, func(a, b Entry) int { return cmp.Compare(a.Name, b.Name) })
	return list, nil
}
