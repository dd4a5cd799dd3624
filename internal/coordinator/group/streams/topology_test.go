package streams

import (
	"errors"
	"maps"
	"reflect"
	"strings"
	"testing"
)

// joinTopology rekeys "in" into "re", and joins that with "table" into a store with the changelog "log".
func joinTopology() []Subtopology {
	return []Subtopology{
		{ID: "0", Sources: []string{"in"}, RepartitionSinks: []string{"re"}},
		{
			ID: "1", Sources: []string{"table"}, RepartitionSources: []InternalTopic{{Name: "re"}},
			Changelogs:   []InternalTopic{{Name: "log", ReplicationFactor: 3, Configs: []KeyValue{{"cleanup.policy", "compact"}}}},
			Copartitions: []Copartition{{Sources: []int16{0}, RepartitionSources: []int16{0}}},
		},
	}
}

type counts = map[string]int32

func resolve(t testing.TB, subtopologies []Subtopology, topics counts) *Layout {
	t.Helper()
	topology, err := NewTopology(0, subtopologies)
	if err != nil {
		t.Fatal(err)
	}
	return topology.Resolve(func(topic string) int32 { return topics[topic] })
}

func joinLayout(t testing.TB, stateless, stateful int32) *Layout {
	return resolve(t, joinTopology(), counts{"in": stateless, "table": stateful, "re": stateful, "log": stateful})
}

func TestInvalidTopologies(t *testing.T) {
	for want, change := range map[string]func(s []Subtopology){
		"two subtopologies":     func(s []Subtopology) { s[1].ID = "0" },
		"more than 4 MiB":       func(s []Subtopology) { s[0].RepartitionSinks = make([]string, 20_000) },
		"1 to 64 bytes":         func(s []Subtopology) { s[0].ID = strings.Repeat("x", 65) },
		"no source topics":      func(s []Subtopology) { s[0].Sources = nil },
		"must not set":          func(s []Subtopology) { s[1].Changelogs[0].Partitions = 1 },
		"negative":              func(s []Subtopology) { s[1].RepartitionSources[0].Partitions = -1 },
		"out of range":          func(s []Subtopology) { s[1].Copartitions[0].Sources[0] = 1 },
		"has an index":          func(s []Subtopology) { s[1].Copartitions[0].RepartitionSources[0] = -1 },
		"already an input":      func(s []Subtopology) { s[1].Sources[0] = "in" },
		"no source topic leads": func(s []Subtopology) { s[0].RepartitionSinks = nil },
	} {
		s := joinTopology()
		change(s)
		if _, err := NewTopology(0, s); !errors.Is(err, ErrInvalidTopology) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestInternalTopicSizes(t *testing.T) {
	for _, tc := range []struct {
		name   string
		change func(s []Subtopology)
		want   counts
	}{
		{"join with a source", func([]Subtopology) {}, counts{"re": 3, "log": 3}},
		{"merge", func(s []Subtopology) { s[1].Copartitions = nil }, counts{"re": 5, "log": 5}},
		{"fixed count", func(s []Subtopology) { s[1].Copartitions, s[1].RepartitionSources[0].Partitions = nil, 7 }, counts{"re": 7, "log": 7}},
		{"source as changelog", func(s []Subtopology) { s[1].Changelogs[0].Name = "table" }, counts{"re": 3}},
		{"foreign-key join", func(s []Subtopology) {
			s[1].RepartitionSinks = []string{"back"}
			s[0].RepartitionSources, s[0].Copartitions = []InternalTopic{{Name: "back"}}, s[1].Copartitions
		}, counts{"re": 3, "log": 3, "back": 5}},
	} {
		s, topics, got := joinTopology(), counts{"in": 5, "table": 3}, counts{}
		tc.change(s)
		for _, topic := range resolve(t, s, topics).Missing {
			got[topic.Name] = topic.Partitions
		}
		maps.Copy(topics, got)
		if problem := resolve(t, s, topics).Problem; !maps.Equal(got, tc.want) || problem != nil {
			t.Errorf("%s: created %v, want %v; then %v", tc.name, got, tc.want, problem)
		}
	}
}

func TestLayoutProblems(t *testing.T) {
	for _, tc := range []struct {
		topics counts
		fixed  int32
		want   Status
	}{
		{counts{"in": 5}, 0, Status{MissingSourceTopics, "table"}},
		{counts{"in": 5, "table": 3, "re": 3}, 0, Status{MissingInternalTopics, "log"}},
		{counts{"in": 5, "table": 3}, 4, Status{IncorrectlyPartitionedTopics, "table and re must be copartitioned"}},
		{counts{"in": 5, "table": 3, "re": 5}, 0, Status{IncorrectlyPartitionedTopics, "re has 5 partitions"}},
		{counts{"in": 5, "table": 3, "log": 2}, 0, Status{IncorrectlyPartitionedTopics, "log has 2 partitions"}},
	} {
		s := joinTopology()
		s[1].RepartitionSources[0].Partitions = tc.fixed
		l := resolve(t, s, tc.topics)
		if p := l.Problem; p == nil || p.Code != tc.want.Code || !strings.Contains(p.Detail, tc.want.Detail) || len(l.Tasks) > 0 {
			t.Errorf("%v: got %v and tasks %v, want %v", tc.topics, p, l.Tasks, tc.want)
		}
	}
}

func TestInputsOfUnequalTopics(t *testing.T) {
	l := resolve(t, []Subtopology{{ID: "0", Sources: []string{"a", "b"}}}, counts{"a": 3, "b": 2})
	want := []TopicPartitions{{"a", []int32{1, 2}}, {"b", []int32{1}}}
	if got := l.Inputs(Tasks{{"0", 1}, {"0", 2}}); !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
