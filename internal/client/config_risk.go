package client

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/metadata"
)

// configRisk describes which changes of a configuration discard data or lower redundancy.
type configRisk struct {
	applies func(before, after string) bool
	effect  string
}

// configRisks is keyed by the name of the topic configuration. The broker configuration has the same name, or that
// name with the prefix "log.".
var configRisks = map[string]configRisk{
	"retention.ms":                   {lowersLimit, "older records will be deleted"},
	"retention.bytes":                {lowersLimit, "records beyond that size will be deleted"},
	"cleanup.policy":                 {addsPolicy, "the added policy will delete records that are kept now"},
	"min.insync.replicas":            {lowersLimit, "fewer replicas will have to store a write with acks=all"},
	"unclean.leader.election.enable": {enables, "an election may lose acknowledged records"},
	"remote.storage.enable":          {disables, "uploaded records will be deleted unless every replica has them on its disk"},
	"write.caching":                  {enables, "a power failure may lose acknowledged records"},
}

// lowersLimit compares two numbers. A negative number means unlimited.
func lowersLimit(before, after string) bool {
	limit := func(text string) (int64, bool) {
		n, err := strconv.ParseInt(strings.TrimSpace(text), 10, 64)
		if n < 0 {
			n = math.MaxInt64
		}
		return n, err == nil
	}
	from, fromValid := limit(before)
	to, toValid := limit(after)
	return fromValid && toValid && to < from
}

func addsPolicy(before, after string) bool {
	return slices.ContainsFunc([]string{"delete", "compact"}, func(policy string) bool {
		return strings.Contains(strings.ToLower(after), policy) && !strings.Contains(strings.ToLower(before), policy)
	})
}

func enables(before, after string) bool {
	return strings.EqualFold(strings.TrimSpace(after), "true") && !strings.EqualFold(before, "true")
}

func disables(before, after string) bool { return enables(strings.TrimSpace(after), before) }

// MayBeRisky reports whether some values of the configuration discard data or lower redundancy.
func (change ConfigChange) MayBeRisky() bool {
	_, ok := configRisks[strings.TrimPrefix(change.Name, "log.")]
	return ok
}

// RiskInputs returns the names of the configurations that Risk needs.
func (change ConfigChange) RiskInputs() []string {
	if change.isTopicRetention() {
		return []string{change.Name, "cleanup.policy"}
	}
	return []string{change.Name}
}

func (change ConfigChange) isTopicRetention() bool {
	return strings.HasPrefix(change.Name, "retention.")
}

// disablesRetention reports whether an entry is a cleanup.policy without delete. Adding that policy has a separate warning.
func disablesRetention(e ConfigEntry) bool {
	return e.Name == "cleanup.policy" && e.Value != nil && !strings.Contains(strings.ToLower(*e.Value), "delete")
}

// Risk describes how the change of a resource discards data or lowers redundancy, as "changes from 2 to 1: ...". It
// returns "" for a harmless change. current are the configurations of the resource.
func (change ConfigChange) Risk(kind kmsg.ConfigResourceType, name string, current []ConfigEntry) string {
	risk, ok := configRisks[strings.TrimPrefix(change.Name, "log.")]
	at := slices.IndexFunc(current, func(k ConfigEntry) bool { return k.Name == change.Name })
	if !ok || at < 0 || change.isTopicRetention() && slices.ContainsFunc(current, disablesRetention) {
		return ""
	}
	if name == metadata.SchemaRegistryTopic && change.Name == "write.caching" { // that topic is always flushed
		return ""
	}
	before, after := change.effect(kind, name == "", current[at])
	if !risk.applies(before, after) {
		return ""
	}
	return fmt.Sprintf("changes from %s to %s: %s", before, cmp.Or(after, "the default"), risk.effect)
}

// effect returns the value that applies before and after the change. A value is empty if it is unknown.
func (change ConfigChange) effect(kind kmsg.ConfigResourceType, isDefault bool, current ConfigEntry) (before, after string) {
	own := kmsg.ConfigSourceDynamicBrokerConfig
	values := slices.DeleteFunc(slices.Clone(current.Synonyms), func(s ConfigSynonym) bool {
		return s.Value == nil || isDefault && s.Source == own.String()
	})
	switch {
	case kind == kmsg.ConfigResourceTypeTopic:
		own = kmsg.ConfigSourceDynamicTopicConfig
	case isDefault:
		own = kmsg.ConfigSourceDynamicDefaultBrokerConfig
	}
	if len(values) > 0 {
		before = values[0].normalized()
	} else if current.Value != nil {
		before = *current.Value
	}
	switch change.Op {
	case kmsg.IncrementalAlterConfigOpSet:
		after = *change.Value
	case kmsg.IncrementalAlterConfigOpAppend:
		after = before + "," + *change.Value
	case kmsg.IncrementalAlterConfigOpDelete:
		if at := slices.IndexFunc(values, func(s ConfigSynonym) bool { return s.Source != own.String() }); at >= 0 {
			after = values[at].normalized()
		}
	}
	return before, after
}

// normalized returns the value of a synonym, in milliseconds if it is in minutes or hours.
func (s ConfigSynonym) normalized() string {
	n, err := strconv.ParseInt(*s.Value, 10, 64)
	switch {
	case err != nil || n < 0:
		return *s.Value
	case strings.HasSuffix(s.Name, ".minutes"):
		n *= 60_000
	case strings.HasSuffix(s.Name, ".hours"):
		n *= 3_600_000
	}
	return strconv.FormatInt(n, 10)
}
