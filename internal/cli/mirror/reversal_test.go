package mirror

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client/mirrors"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

// planning returns a reverser whose plans have one topic.
func planning(topic func() *adminv1.ReverseMirrorResponse_Topic) *reverser {
	return &reverser{connection: &connection{&command.Client{}}, send: func(_ context.Context, _ kmsg.Requestor, _ []string, accept bool) (*adminv1.ReverseMirrorResponse, error) {
		if accept {
			return nil, errors.New("the reversal has started")
		}
		return &adminv1.ReverseMirrorResponse{Topics: []*adminv1.ReverseMirrorResponse_Topic{topic()}}, nil
	}}
}

func TestAPreviewFollowsTheRetentionOfTheOtherCluster(t *testing.T) {
	for deletions, want := range map[int64]error{0: nil, 2: nil, maxRereads + 1: kerr.OffsetOutOfRange} {
		var start int64
		r := planning(func() *adminv1.ReverseMirrorResponse_Topic {
			return &adminv1.ReverseMirrorResponse_Topic{Name: "t", SourceStarts: []int64{start}}
		})
		plan, err := r.send(t.Context(), nil, nil, false)
		if err != nil {
			t.Fatal(err)
		}
		read := func() error {
			start = min(start+1, deletions)
			if plan.GetTopics()[0].GetSourceStarts()[0] < start {
				return kerr.OffsetOutOfRange
			}
			return nil
		}
		err = reread(read, func() error { return r.refreshStarts(t.Context(), plan, nil) })
		if !errors.Is(err, want) {
			t.Errorf("after %d deletions, the error is %v, want %v", deletions, err, want)
		}
	}
}

func TestAnUploadAfterTheSaveStopsTheReversal(t *testing.T) {
	result := &reversal{Partitions: []loss{
		{Discard: mirrors.Discard{Topic: "t", Cut: 10, Replaced: 4}}, {Discard: mirrors.Discard{Topic: "local", Cut: 10}},
	}}
	for start, fails := range map[int64]bool{5: true, 6: false, 10: false} {
		r := planning(func() *adminv1.ReverseMirrorResponse_Topic {
			return &adminv1.ReverseMirrorResponse_Topic{Name: "t", RecopyStarts: []int64{start}}
		})
		uploaded, err := r.findReplaced(t.Context(), result)
		if err != nil {
			t.Fatal(err)
		}
		u := unread{replaced: uploaded}
		if (u.rejection() != nil) != fails || (len(u.warnings()) > 0) != fails {
			t.Errorf("with objects that are dropped from offset %d on, the error is %v, and the warnings are %q", start, u.rejection(), u.warnings())
		}
	}
}

func TestRecordsThatAreNotSavedStopTheReversal(t *testing.T) {
	for _, tt := range []struct {
		unreplicated, logEnd int64
		want                 string
	}{{0, 5, "<nil>"}, {0, 6, "t-0 received records"}, {2, 7, "the last records of t-0 are not replicated"}} {
		partitions := []loss{{Discard: mirrors.Discard{Topic: "t", End: 5, Unreplicated: tt.unreplicated}}}
		err := findWrites(partitions, kadm.ListedOffsets{"t": {0: {Offset: tt.logEnd}}}).rejection()
		if !strings.Contains(fmt.Sprint(err), tt.want) {
			t.Errorf("with the log end %d, the error is %v, want %q", tt.logEnd, err, tt.want)
		}
	}
}

func TestWritesAfterThePreviewAreReportedWithoutASave(t *testing.T) {
	partitions := []loss{{Discard: mirrors.Discard{Topic: "t", End: 5, Unreplicated: 2}}}
	for logEnd, want := range map[int64]string{7: "[]", 8: "[t-0 received records after the preview"} {
		warnings := findWrites(partitions, kadm.ListedOffsets{"t": {0: {Offset: logEnd}}}).warnings()
		if !strings.HasPrefix(fmt.Sprint(warnings), want) {
			t.Errorf("with the log end %d, the warnings are %q, want %q", logEnd, warnings, want)
		}
	}
}

func TestANewLeaderWithAFormerlyCompactedLogIsFound(t *testing.T) {
	r := planning(func() *adminv1.ReverseMirrorResponse_Topic {
		return &adminv1.ReverseMirrorResponse_Topic{Name: "t", FormerlyCompacted: []int32{0, 1}}
	})
	replaced, err := r.findReplaced(t.Context(), &reversal{Partitions: []loss{
		{Discard: mirrors.Discard{Topic: "t", Cut: 10, Replaced: 10, FormerlyCompacted: true}},
		{Discard: mirrors.Discard{Topic: "t", Partition: 1, Cut: 10}},
		{Discard: mirrors.Discard{Topic: "t", Partition: 2, Cut: 10}},
	}})
	if err != nil || fmt.Sprint(replaced) != "[t-1]" {
		t.Errorf("got %v, %v, want [t-1]", replaced, err)
	}
}

func TestALargeReversalGetsMoreTime(t *testing.T) {
	for _, tt := range []struct {
		timeout    time.Duration
		partitions int
		want       time.Duration
	}{
		{10 * time.Second, 99, 10 * time.Second},
		{10 * time.Second, 1100, 2 * time.Minute},
		{10 * time.Second, 100_000, maxResponseWait},
		{time.Hour, 1100, time.Hour},
	} {
		if got := acceptTimeout(tt.timeout, tt.partitions); got != tt.want {
			t.Errorf("%+v: got %v", tt, got)
		}
	}
}

func TestGroupsThatAPlanHasNotComparedAreUnknown(t *testing.T) {
	topics := []*adminv1.ReverseMirrorResponse_Topic{{Name: "t"}}
	for name, c := range map[string]struct {
		plan          *adminv1.ReverseMirrorResponse
		known, warned bool
	}{
		"compared":      {plan: &adminv1.ReverseMirrorResponse{SourceClusterId: "other", Topics: topics}, known: true},
		"release 0.4.0": {plan: &adminv1.ReverseMirrorResponse{Topics: topics}, warned: true},
		"failed":        {plan: &adminv1.ReverseMirrorResponse{SourceClusterId: "other", Topics: topics, LeftoverGroupsError: []byte("why")}, warned: true},
		"repeated":      {plan: &adminv1.ReverseMirrorResponse{SourceClusterId: "other", Reversed: []string{"t"}}},
	} {
		var r reversal
		if warnings := r.addGroups(c.plan); (len(warnings) > 0) != c.warned || (r.LeftoverGroups != nil) != c.known {
			t.Errorf("%s: the warnings are %q, and the groups %#v", name, warnings, r.LeftoverGroups)
		}
	}
}

func TestAFailbackWarnsOfTheCutoversThatItKeepsAndForgets(t *testing.T) {
	var stderr strings.Builder
	r := &reverser{connection: &connection{&command.Client{Globals: &command.Globals{Env: &command.Env{Err: &stderr}}}}}
	r.warnOfOmissions("standby", &adminv1.ReverseMirrorResponse{
		CutOver: []string{"kept", "outdated"}, Unprotected: []string{"outdated"}, Superseded: []string{"excluded"},
	})
	for _, want := range []string{
		"stay cut over to this cluster: kept, outdated;", "in both clusters: outdated; to keep this cluster's records, finish this command with --accept",
		"has taken them back or excluded them: excluded;",
	} {
		if !strings.Contains(stderr.String(), want) {
			t.Errorf("the warnings %q lack %q", stderr.String(), want)
		}
	}
}
