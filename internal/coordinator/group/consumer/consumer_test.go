package consumer

import (
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/coordinator/group/membership"
)

// topicList is a cluster that can only list its topics and find them by name.
type topicList struct {
	membership.Cluster
	topics []membership.Topic
}

var cluster = topicList{topics: []membership.Topic{
	{ID: TopicID{1}, Name: "a", Partitions: 2}, {ID: TopicID{2}, Name: "ab", Partitions: 2}, {ID: TopicID{3}, Name: "b.a", Partitions: 2},
}}

func (c topicList) Topics() iter.Seq[membership.Topic] { return slices.Values(c.topics) }

func (c topicList) TopicByName(name string) (membership.Topic, bool) {
	if i := slices.IndexFunc(c.topics, func(t membership.Topic) bool { return t.Name == name }); i >= 0 {
		return c.topics[i], true
	}
	return membership.Topic{}, false
}

func TestPatternsMatchWholeNames(t *testing.T) {
	for pattern, want := range map[string]string{
		"a": "[a]", "b": "[]", "a|ab": "[a ab]", "a.*?": "[a ab]", "(^a.*)|(^c)": "[a ab]", `\Qb.a`: "[b.a]", "(?i)AB": "[ab]",
		"[a-z.]{1,249}": "[a ab b.a]",
	} {
		if got := fmt.Sprint(match(t.Context(), pattern, cluster)); got != want || CheckPattern(pattern) != nil {
			t.Errorf("%s matches %s (%v), want %s", pattern, got, CheckPattern(pattern), want)
		}
	}
}

func TestInvalidPatterns(t *testing.T) {
	for _, pattern := range []string{"*", "a)|(b", `(a)\1`, "\xff", strings.Repeat("a", maxPattern+1), strings.Repeat("a{1000}", 9)} {
		if err := CheckPattern(pattern); !errors.Is(err, ErrInvalidPattern) {
			t.Errorf("%.20q: %v", pattern, err)
		}
	}
}

func TestAssignors(t *testing.T) {
	for property, want := range map[string]string{
		" range , uniform": "[range uniform]", "com.example.RangeAssignor": "[uniform range]", "": "[uniform range]",
		"org.apache.kafka.coordinator.group.assignor.RangeAssignor": "[range]",
	} {
		if got := fmt.Sprint(Assignors(property)); got != want {
			t.Errorf("%q enables %s, want %s", property, got, want)
		}
	}
}

// FuzzClassicProtocol checks that a classic member can claim only partitions that exist.
func FuzzClassicProtocol(f *testing.F) {
	partitions := []int32{1, -1, 0, 2, 1}
	f.Add((&kmsg.ConsumerMemberMetadata{
		Version: 3, Topics: []string{"a"}, OwnedPartitions: []kmsg.ConsumerMemberMetadataOwnedPartition{{Topic: "a", Partitions: partitions}},
	}).AppendTo(nil))
	f.Add((&kmsg.ConsumerMemberAssignment{Topics: []kmsg.ConsumerMemberAssignmentTopic{{Topic: "gone", Partitions: partitions}}}).AppendTo(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		subscription, _ := ParseClassicSubscription(b, cluster)
		assignment, _ := ParseClassicAssignment(b, cluster)
		for _, set := range []Set{subscription.Owned, assignment} {
			for id, partitions := range set {
				if id == (TopicID{}) || !slices.Contains([]string{"[0]", "[1]", "[0 1]"}, fmt.Sprint(partitions)) {
					t.Errorf("parsed %v", set)
				}
			}
		}
	})
}
