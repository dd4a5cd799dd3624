package admin

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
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

// assessConfigs returns the risks of applying changes to entities. It skips an entity that it cannot describe: the
// change itself then reports the error.
func (c *client) assessConfigs(ctx context.Context, entities []entity, changes []configChange) (risks []string) {
	for _, change := range changes {
		risk, ok := configRisks[strings.TrimPrefix(change.name, "log.")]
		if !ok {
			continue
		}
		for _, e := range entities {
			current, err := c.describeConfigs(ctx, c.describable(ctx, e), []string{change.name})
			at := slices.IndexFunc(current, func(k configEntry) bool { return k.Name == change.name })
			if err != nil || at < 0 {
				continue
			}
			if before, after := change.effect(e, current[at]); risk.applies(before, after) {
				risks = append(risks, fmt.Sprintf("%s of %s changes from %s to %s: %s", change.name, e, before, after, risk.effect))
			}
		}
	}
	return risks
}

// describable returns e, or any broker in place of the cluster-wide default, which describes only what was set.
func (c *client) describable(ctx context.Context, e entity) entity {
	if e.isDefault() {
		if brokers, _ := c.Admin.ListBrokers(ctx); len(brokers) > 0 {
			e.name = fmt.Sprint(brokers[0].NodeID)
		}
	}
	return e
}

// effect returns the value that applies to e before and after the change. A value is empty if it is unknown.
func (change configChange) effect(e entity, current configEntry) (before, after string) {
	own := kmsg.ConfigSourceDynamicBrokerConfig
	values := slices.DeleteFunc(slices.Clone(current.Synonyms), func(s configSynonym) bool {
		return s.Value == nil || e.isDefault() && s.Source == own.String()
	})
	switch {
	case e.kind == kmsg.ConfigResourceTypeTopic:
		own = kmsg.ConfigSourceDynamicTopicConfig
	case e.isDefault():
		own = kmsg.ConfigSourceDynamicDefaultBrokerConfig
	}
	if len(values) > 0 {
		before = values[0].normalized()
	} else if current.Value != nil {
		before = *current.Value
	}
	switch change.op {
	case kmsg.IncrementalAlterConfigOpSet:
		after = *change.value
	case kmsg.IncrementalAlterConfigOpAppend:
		after = before + "," + *change.value
	case kmsg.IncrementalAlterConfigOpDelete:
		if at := slices.IndexFunc(values, func(s configSynonym) bool { return s.Source != own.String() }); at >= 0 {
			after = values[at].normalized()
		}
	}
	return before, after
}

// normalized returns the value of a synonym, in milliseconds if it is in minutes or hours.
func (s configSynonym) normalized() string {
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
