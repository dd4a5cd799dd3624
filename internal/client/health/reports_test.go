package health

import (
	"slices"
	"testing"

	"github.com/chronik-stream/chronik/internal/platform/problem"
)

func TestOnlyRemoteProblemsAreTolerated(t *testing.T) {
	for _, kind := range problem.Kinds() {
		s := &Status{reported: []problem.Problem{
			{Kind: problem.ObjectStore, Topic: "t", Partition: 1, Message: "with failing uploads"},
			{Kind: kind, Message: "another problem"},
			{Kind: problem.ObjectStore, Topic: "t", Partition: 0, Message: "with failing uploads"},
		}}
		s.judgeReports()
		s.TolerateRemote()
		if s.Healthy != (kind == problem.ObjectStore || kind == problem.Mirror) || !slices.Contains(s.Warnings, "2 partitions with failing uploads: t-0, t-1") {
			t.Errorf("%s: healthy %t, problems %q, warnings %q", kind, s.Healthy, s.Problems, s.Warnings)
		}
	}
}
