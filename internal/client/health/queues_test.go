package health

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/wire"
)

func TestStuckQueuesAreProblems(t *testing.T) {
	var s Status
	for _, ofNode := range []string{
		`[{"group":"b\n","topic":"t"},{"group":"a","topic":"t","partition":1,"deadLetterTopic":"dlq.t","cause":"offline"}]`,
		`[{"group":"a","topic":"t","deadLetterTopic":"dlq.t","cause":"offline"}]`,
		`null`, `[{`,
	} {
		var tags kmsg.Tags
		tags.Set(wire.TagStuckQueues, []byte(ofNode))
		s.addStuckQueues(&tags)
	}
	s.judge()
	const first = `share group "a" is stuck on t-0, t-1 because it cannot write to its dead-letter topic "dlq.t": offline`
	if s.Healthy || len(s.Problems) != 2 || !strings.HasPrefix(s.Problems[0], first) || strings.Contains(s.Problems[1], "\n") {
		t.Errorf("healthy: %v, problems: %q", s.Healthy, s.Problems)
	}
}
