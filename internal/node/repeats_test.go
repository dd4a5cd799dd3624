package node

import (
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/logging"
)

// TestRepeatedLinesAreLeftOut: the same warning every second, as from a disk that has become read-only, is logged once a minute with
// a count. Of lines that differ only in a value, twenty are logged in ten seconds, and three hundred at INFO. DEBUG has no limit.
func TestRepeatedLinesAreLeftOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		log := slog.New(withoutRepeats(slog.NewTextHandler(&out, &slog.HandlerOptions{Level: slog.LevelDebug})))
		lines := func() []string {
			defer out.Reset()
			return strings.Split(strings.TrimSuffix(out.String(), "\n"), "\n")
		}
		for range 180 {
			log.Warn("writing failed", "error", errors.New("read-only file system"))
			time.Sleep(time.Second)
		}
		got := lines()
		if len(got) != 3 || strings.Contains(got[0], "suppressed") || !strings.Contains(got[1], "suppressed=59") {
			t.Errorf("%d lines: %q", len(got), got)
		}
		for i := range 1000 {
			log.Error("no sense in what a client sends", "client", i)
		}
		log.With("part", "b").Error("no sense in what a client sends", "client", 1) // another part's
		if got := lines(); len(got) != 21 {
			t.Errorf("%d lines of a flood", len(got))
		}
		time.Sleep(messageEvery)
		log.Error("no sense in what a client sends", "client", 5000)
		if got := lines(); len(got) != 1 || !strings.Contains(got[0], "suppressed=980") {
			t.Errorf("after a flood: %q", got)
		}
		for i := range 1000 {
			log.Info("a member has left the group", "member", i)
			log.Info("hello")
			log.Debug("hello")
		}
		if got := lines(); len(got) != 2*infoMessageBurst+1000 {
			t.Errorf("%d lines of info and debug", len(got))
		}
		time.Sleep(messageEvery)
		log.Info("hello")
		if got := lines(); len(got) != 1 || !strings.Contains(got[0], "suppressed=700") {
			t.Errorf("after a flood of info: %q", got)
		}
		for range 3 {
			log.Warn("limited twice", logging.Suppressed(5))
			time.Sleep(sameLineEvery / 2)
		}
		if got := lines(); len(got) != 2 || !strings.HasSuffix(got[1], `msg="limited twice" suppressed=6`) {
			t.Errorf("the counts of a limiter and of the filter are not summed under one key: %q", got)
		}
	})
}

// The audit log has every line.
func TestNoLineOfTheAuditLogIsLeftOut(t *testing.T) {
	var out strings.Builder
	log := logging.New(withoutRepeats(slog.NewTextHandler(&out, nil)), slog.LevelInfo).Logger("audit").With(auditLog)
	for range 2 * infoMessageBurst {
		log.Info("accepted", "on", "t")
		log.Warn("refused", "on", "t")
	}
	if n := strings.Count(out.String(), "\n"); n != 4*infoMessageBurst {
		t.Errorf("%d lines, want %d", n, 4*infoMessageBurst)
	}
}
