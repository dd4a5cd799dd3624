package mirror

import (
	"fmt"
	"regexp"
	"slices"

	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// brokerTopics matches the state of other brokers that Metadata does not mark as internal.
var brokerTopics = regexp.MustCompile(`^(__cluster_metadata|__remote_log_metadata|__amazon_msk_canary.*|__?redpanda\..*)$`)

// Selection decides which topics and groups a mirror copies.
type Selection struct {
	topics, excludeTopics patterns
	groups, excludeGroups patterns
}

// NewSelection compiles the patterns of a mirror.
func NewSelection(m *clusterv1.Mirror) (s Selection, err error) {
	for _, list := range []struct {
		into  *patterns
		texts []string
	}{
		{&s.topics, m.GetTopics()},
		{&s.excludeTopics, m.GetExcludeTopics()},
		{&s.groups, m.GetGroups()},
		{&s.excludeGroups, m.GetExcludeGroups()},
	} {
		for _, text := range list.texts {
			re, err := regexp.Compile("(?s)" + text) // a group id may contain line breaks
			if err != nil {
				return Selection{}, fmt.Errorf("%q is not a regular expression (use .* to match any text): %w", text, err)
			}
			re.Longest()
			*list.into = append(*list.into, re)
		}
	}
	return s, nil
}

// AllTopics selects every topic that a mirror can copy.
func AllTopics() Selection { return Selection{topics: patterns{regexp.MustCompile(".*")}} }

// Topic reports whether a topic is selected. The internal topics of brokers never are.
func (s Selection) Topic(name string) bool {
	_, reserved := metadata.ReservedBy(name)
	return !reserved && s.topics.match(name) && !s.excludeTopics.match(name) && !brokerTopics.MatchString(name)
}

// Excludes reports whether an exclusion names a topic. An existing copy continues if the other patterns no longer select it, so
// only an exclusion ends its warnings.
func (s Selection) Excludes(topic string) bool { return s.excludeTopics.match(topic) }

// Schemas reports whether the schemas are selected. The records of any topic may need them, so only an exclusion applies.
func (s Selection) Schemas() bool { return !s.Excludes(metadata.SchemaRegistryTopic) }

// Group reports whether a group is selected.
func (s Selection) Group(name string) bool {
	return s.groups.match(name) && !s.excludeGroups.match(name)
}

// patterns prefer the longest match, so they find a match of the whole name if there is one.
type patterns []*regexp.Regexp

func (p patterns) match(name string) bool {
	return slices.ContainsFunc(p, func(re *regexp.Regexp) bool {
		at := re.FindStringIndex(name)
		return at != nil && at[0] == 0 && at[1] == len(name)
	})
}
