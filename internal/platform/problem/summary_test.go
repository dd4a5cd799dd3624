package problem

import (
	"slices"
	"testing"
)

func TestSummarize(t *testing.T) {
	problems := []Problem{
		{Message: "a link is down"},
		{Topic: "a", Message: "with lost records", Detail: "at offset 7", Warning: true},
		{Topic: "a", Message: "with lost records", Detail: "as another node sees it", Warning: true},
		{Topic: "a", Group: "g\n", Message: "it has no state"},
		{Message: "a link is down"},
		{Topic: "c", Partition: WholeTopic, Message: "stopped"},
	}
	for i := range int32(7) {
		problems = append(problems, Problem{Topic: "b", Partition: i, Message: "offline"})
	}
	failures, warnings := Summarize(problems)
	want := []string{
		"a link is down",
		`share group "g\n" is stuck on a-0 because it has no state`,
		"1 topic stopped: c",
		"7 partitions offline: b-0, b-1, b-2, b-3, b-4 and 2 more",
	}
	if !slices.Equal(failures, want) {
		t.Errorf("failures %q, want %q", failures, want)
	}
	if want := []string{"1 partition with lost records: a-0 at offset 7"}; !slices.Equal(warnings, want) {
		t.Errorf("warnings %q, want %q", warnings, want)
	}
}
