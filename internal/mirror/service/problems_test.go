package service

import (
	"slices"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/platform/problem"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	mirrorv1 "github.com/chronik-stream/chronik/proto/mirror/v1"
)

func TestTheStatusCountsOmittedTopics(t *testing.T) {
	for _, kind := range []mirrorv1.SyncStatus_Note_Kind{mirrorv1.SyncStatus_Note_KIND_CONFLICT, mirrorv1.SyncStatus_Note_KIND_LATE_WRITES} {
		const omitted = "100 more are not shown"
		count, _ := noteProblem(&adminv1.MirrorDescription{}, &mirrorv1.SyncStatus_Note{Kind: kind, Message: []byte(omitted)}, 0)
		topic, _ := noteProblem(&adminv1.MirrorDescription{}, &mirrorv1.SyncStatus_Note{Kind: kind, Topic: "a"}, 0)
		failures, warnings := problem.Summarize([]problem.Problem{count, topic})
		if lines := slices.Concat(failures, warnings); len(lines) != 2 || !strings.HasSuffix(lines[0], omitted) || !strings.HasPrefix(lines[1], "1 topic") {
			t.Errorf("%v: the lines are %q, want one for the omitted topics and one for the named topic", kind, lines)
		}
	}
}
