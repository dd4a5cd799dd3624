package config

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Subscription is the parsed configuration of a client metrics subscription.
type Subscription struct {
	Metrics  []string // name prefixes; * means all
	Interval time.Duration

	match map[string]*regexp.Regexp // by attribute name
}

// ParseSubscription parses the stored configuration of a subscription.
func ParseSubscription(values map[string]string) (Subscription, error) {
	millis, err := strconv.Atoi(cmp.Or(strings.TrimSpace(values["interval.ms"]), table().metric["interval.ms"].Default))
	if err != nil {
		return Subscription{}, fmt.Errorf("interval.ms: %w", err)
	}
	s := Subscription{Metrics: splitList(values["metrics"]), Interval: time.Duration(millis) * time.Millisecond, match: map[string]*regexp.Regexp{}}
	for _, item := range splitList(values["match"]) {
		name, pattern, err := parseMatch(item)
		if err != nil {
			return Subscription{}, fmt.Errorf("match %w", err)
		}
		s.match[name] = pattern
	}
	return s, nil
}

// Matches reports whether each pattern of the subscription matches the whole value of a client's attribute.
func (s Subscription) Matches(attributes map[string]string) bool {
	for name, pattern := range s.match {
		value := attributes[name]
		if !slices.Equal(pattern.FindStringIndex(value), []int{0, len(value)}) {
			return false
		}
	}
	return true
}

// matchers are the attributes by which a subscription selects clients.
var matchers = []string{"client_id", "client_instance_id", "client_software_name", "client_software_version", "client_source_address", "client_source_port"}

func parseMatch(s string) (name string, pattern *regexp.Regexp, err error) {
	name, expr, ok := strings.Cut(s, "=")
	if name = strings.TrimSpace(name); !ok || !slices.Contains(matchers, name) {
		return "", nil, fmt.Errorf("must be a list of name=regular expression, where name is one of %s, not %q", strings.Join(matchers, ", "), s)
	}
	if pattern, err = regexp.Compile(strings.TrimSpace(expr)); err != nil {
		return "", nil, fmt.Errorf("has an invalid regular expression for %s: %w", name, err)
	}
	pattern.Longest() // finds a match of the whole value if there is one
	return name, pattern, nil
}

func checkMatch(s string) error {
	_, _, err := parseMatch(s)
	return err
}
