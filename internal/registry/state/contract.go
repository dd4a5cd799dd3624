package state

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"unicode"
)

// Metadata describes a schema. The registry interprets only versionProperty and the property that Config.Group names.
type Metadata struct {
	Tags       map[string][]string `json:"tags,omitempty"`
	Properties map[string]string   `json:"properties,omitempty"`
	Sensitive  []string            `json:"sensitive,omitempty"`
}

// MarshalJSON writes an empty list of tags as [], because Java's clients fail on null.
func (m Metadata) MarshalJSON() ([]byte, error) {
	type plain Metadata
	m.Tags = maps.Clone(m.Tags)
	for path, list := range m.Tags {
		if list == nil {
			m.Tags[path] = []string{}
		}
	}
	return encodeJSON(plain(m)), nil
}

// versionProperty holds the version of a schema that was registered with an explicit version.
const versionProperty = "confluent:version"

// RuleSet holds the rules that serializers run. The registry only stores them.
type RuleSet struct {
	Migration []Rule `json:"migrationRules,omitempty"`
	Domain    []Rule `json:"domainRules,omitempty"`
	Encoding  []Rule `json:"encodingRules,omitempty"`
	EnableAt  string `json:"enableAt,omitempty"`
}

// Rule is a condition or a transformation.
type Rule struct {
	Name      string            `json:"name"`
	Doc       string            `json:"doc,omitempty"`
	Kind      string            `json:"kind"`
	Mode      string            `json:"mode"`
	Type      string            `json:"type"`
	Tags      []string          `json:"tags,omitempty"`
	Params    map[string]string `json:"params,omitempty"`
	Expr      string            `json:"expr,omitempty"`
	OnSuccess string            `json:"onSuccess,omitempty"`
	OnFailure string            `json:"onFailure,omitempty"`
	Disabled  bool              `json:"disabled"`
}

// HasType reports whether a set, which may be nil, has a rule of a type.
func (set *RuleSet) HasType(ruleType string) bool {
	return set != nil && slices.ContainsFunc(slices.Concat(set.Migration, set.Domain, set.Encoding), func(r Rule) bool { return r.Type == ruleType })
}

func (m *Metadata) property(key string) string {
	if m == nil {
		return ""
	}
	return m.Properties[key]
}

// sharesProperty reports whether a property is equal in both, or missing in both. As in Confluent, an empty value is not missing.
func (m *Metadata) sharesProperty(other *Metadata, key string) bool {
	ours, inOurs := cmp.Or(m, &Metadata{}).Properties[key]
	theirs, inTheirs := cmp.Or(other, &Metadata{}).Properties[key]
	return ours == theirs && inOurs == inTheirs
}

// withVersion returns a canonical copy with versionProperty set, or removed if version is empty.
func (m *Metadata) withVersion(version string) *Metadata {
	merged := mergeMetadata(m, &Metadata{Properties: map[string]string{versionProperty: version}})
	if version == "" {
		delete(merged.Properties, versionProperty)
	}
	return mergeMetadata(merged)
}

// mergeMetadata returns the canonical union of layers, in which later ones win: sets are sorted, and empty parts are nil.
func mergeMetadata(layers ...*Metadata) *Metadata {
	tags, properties, sensitive := map[string][]string{}, map[string]string{}, []string(nil)
	for _, m := range layers {
		if m == nil {
			continue
		}
		for path, list := range m.Tags {
			tags[path] = sortedSet(list)
		}
		maps.Copy(properties, m.Properties)
		sensitive = append(sensitive, m.Sensitive...)
	}
	if len(tags)+len(properties)+len(sensitive) == 0 {
		return nil
	}
	return &Metadata{Tags: nilIfEmpty(tags), Properties: nilIfEmpty(properties), Sensitive: sortedSet(sensitive)}
}

// mergeRuleSets returns the canonical union of layers. A rule replaces the rule of an earlier layer with its name.
func mergeRuleSets(layers ...*RuleSet) *RuleSet {
	var all RuleSet
	for _, set := range layers {
		if set != nil {
			all = RuleSet{
				Migration: mergeRules(all.Migration, set.Migration), Domain: mergeRules(all.Domain, set.Domain),
				Encoding: mergeRules(all.Encoding, set.Encoding), EnableAt: cmp.Or(set.EnableAt, all.EnableAt),
			}
		}
	}
	if len(all.Migration)+len(all.Domain)+len(all.Encoding) == 0 && all.EnableAt == "" {
		return nil
	}
	return &all
}

func mergeRules(earlier, later []Rule) []Rule {
	replaced := map[string]bool{}
	for _, r := range later {
		replaced[r.Name] = true
	}
	rules := slices.DeleteFunc(earlier, func(r Rule) bool { return replaced[r.Name] })
	for _, r := range later {
		r.Kind, r.Mode = cmp.Or(r.Kind, "TRANSFORM"), cmp.Or(r.Mode, "WRITEREAD")
		r.Tags, r.Params = sortedSet(r.Tags), nilIfEmpty(r.Params)
		rules = append(rules, r)
	}
	return rules
}

func sortedSet(list []string) []string { return slices.Compact(slices.Sorted(slices.Values(list))) }

func nilIfEmpty[V any](m map[string]V) map[string]V {
	if len(m) == 0 {
		return nil
	}
	return m
}

func validRuleName(name string) bool {
	for i, r := range name {
		if !unicode.IsLetter(r) && r != '_' && (i == 0 || !unicode.IsDigit(r) && r != '-') {
			return false
		}
	}
	return name != "" && len(name) <= 256
}

func (set *RuleSet) check() error {
	if set = mergeRuleSets(set); set == nil {
		return nil
	}
	seen := map[string]bool{}
	for i, r := range slices.Concat(set.Migration, set.Domain, set.Encoding) {
		modes := []string{"WRITE", "READ", "WRITEREAD"}
		if i < len(set.Migration) {
			modes = []string{"UPGRADE", "DOWNGRADE", "UPDOWN"}
		}
		var why string
		switch {
		case !validRuleName(r.Name):
			why = "use up to 256 letters, digits, '_' and '-' as its name, starting with a letter or '_'"
		case seen[r.Name]:
			why = "another rule has the same name"
		case r.Type == "":
			why = "it has no type"
		case r.Kind != "TRANSFORM" && r.Kind != "CONDITION":
			why = "its kind must be TRANSFORM or CONDITION"
		case !slices.Contains(modes, r.Mode):
			why = "its mode must be one of " + strings.Join(modes, ", ")
		case r.Mode != modes[2] && strings.Contains(r.OnSuccess+r.OnFailure, ","):
			why = "only the mode " + modes[2] + " allows two actions"
		default:
			seen[r.Name] = true
			continue
		}
		return Errorf(CodeInvalidRuleSet, "Invalid rule %.100q: %s.", r.Name, why)
	}
	return nil
}
