package mirror

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client/mirrors"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

func TestAnUndoWaitsForSessionsToExpire(t *testing.T) {
	for name, c := range map[string]struct {
		session time.Duration
		notes   int
		fails   bool
	}{
		"stopped": {},
		"killed":  {session: 45 * time.Second, notes: 1},
		"running": {session: time.Hour, notes: 1, fails: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var stderr strings.Builder
				client := &command.Client{Globals: &command.Globals{Env: &command.Env{Err: &stderr}}, Timeout: time.Second}
				r, expiry := &reverser{connection: &connection{client}}, time.Now().Add(c.session)
				r.send = func(_ context.Context, _ kmsg.Requestor, _ []string, accept bool) (*adminv1.ReverseMirrorResponse, error) {
					if accept {
						t.Error("the wait has started the undo")
					}
					plan := &adminv1.ReverseMirrorResponse{}
					if time.Now().Before(expiry) {
						plan.ActiveGroups = [][]byte{[]byte("billing")}
					}
					return plan, nil
				}
				err := r.awaitGroups(t.Context(), &cobra.Command{}, nil)
				if (err != nil) != c.fails || c.fails && !strings.Contains(err.Error(), "billing") {
					t.Errorf("the error is %v; want one that names the group: %t", err, c.fails)
				}
				if strings.Count(stderr.String(), "billing") != c.notes {
					t.Errorf("the output is %q, want %d notes", stderr.String(), c.notes)
				}
			})
		})
	}
}

func TestReopeningAMirrorConcernsItsOtherTopics(t *testing.T) {
	for _, tt := range []struct {
		state, other          string
		acls, warns, promoted bool
	}{
		{"closed", mirrors.Promoted, true, true, true},
		{"paused", mirrors.Promoted, true, true, true},
		{"closed", mirrors.FailedOver, true, true, false},
		{"closed", mirrors.Promoted, false, false, false},
		{"active", mirrors.Promoted, true, false, false},
	} {
		m := mirrors.Mirror{Settings: mirrors.Settings{ACLs: tt.acls}}
		m.State, m.Topics = tt.state, []mirrors.Topic{{Name: "a", State: mirrors.Promoted}, {Name: "b", State: tt.other}}
		problem, promoted := reopening(m, []string{"a"})
		if (problem != "") != tt.warns || promoted != tt.promoted {
			t.Errorf("%+v: got %q, %t", tt, problem, promoted)
		}
		problem, _ = reopening(m, []string{"a", "b"})
		if problem != "" {
			t.Errorf("%+v: with all topics, got %q", tt, problem)
		}
	}
}

func TestAnUndoNamesTheTopicsThatStayFailedOver(t *testing.T) {
	m := mirrors.Mirror{Topics: []mirrors.Topic{
		{Name: "in", State: mirrors.FailedOver}, {Name: "out", State: mirrors.FailedOver}, {Name: "moved", State: mirrors.Promoted},
	}}
	if got := partialUndo(m, []string{"out"}); !strings.Contains(got, "(in)") {
		t.Errorf("an undo of only the output warns of %q", got)
	}
	if got := partialUndo(m, []string{"in", "out"}); got != "" {
		t.Errorf("an undo of the whole drill warns of %q", got)
	}
	m.Topics[0].State = mirrors.Promoted
	if got := partialUndo(m, []string{"out", "moved"}); !strings.Contains(got, "(in)") {
		t.Errorf("an undo of one of two promotions warns of %q", got)
	}
}

func TestAPauseDoesNotHideATruncation(t *testing.T) {
	m := mirrors.Mirror{Topics: []mirrors.Topic{
		{Name: "done", State: mirrors.Paused, Partitions: []mirrors.Partition{{Phase: "copying"}}},
		{Name: "busy", State: mirrors.Paused, Partitions: []mirrors.Partition{{Phase: "copying"}, {Phase: "truncating"}}},
	}}
	if got := strings.Join(inStates(m, mirrors.Truncating), " "); got != "busy" {
		t.Errorf("the truncating topics are %q, want busy", got)
	}
	m.Topics[0].Partitions[0].Error, m.Topics[1].Partitions[1].Error = "from before the pause", "node 2 is down"
	if got := strings.Join(obstacles(m, m.Topics), " "); got != "busy-0: node 2 is down" {
		t.Errorf("the obstacles are %q, want only the truncation's error", got)
	}
}

func TestTheWaitForKeptOffsetsNamesWhyACopyStalls(t *testing.T) {
	behind := []mirrors.Topic{{Name: "t", State: mirrors.Mirroring, Partitions: []mirrors.Partition{{Error: "the disk is full"}}}}
	if got := keptOffsetsReason(behind); !strings.HasSuffix(got, "; t-0: the disk is full") {
		t.Errorf("the reason is %q", got)
	}
}

func TestAnUndoDoesNotEmptyALogThatItCannotCopyAgain(t *testing.T) {
	for _, c := range []struct{ undo, accept, fails bool }{{true, true, true}, {true, false, false}, {false, true, false}} {
		var stderr strings.Builder
		client := &command.Client{Globals: &command.Globals{Env: &command.Env{Err: &stderr}}}
		r := &reverser{connection: &connection{client}, undo: c.undo, accept: c.accept}
		err := r.checkRoom([]*adminv1.ReverseMirrorResponse_Topic{{Name: "plain"}, {Name: "prices", NodesWithoutRoom: []int32{2}}})
		if (err != nil) != c.fails || strings.Contains(stderr.String(), "logs of prices must") == c.fails {
			t.Errorf("%+v: the error is %v, and the output is %q", c, err, stderr.String())
		}
	}
}
