package admin

import (
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/cli/command"
)

// TestFullDisksAreNamed: less is free than a node keeps for deletions.
func TestFullDisksAreNamed(t *testing.T) {
	const total = 100 << 30
	for usable, want := range map[int64]string{0: "full", 31 << 20: "full", 33 << 20: "low", total / 10: "ok", total: "ok", -1: "ok"} {
		var out strings.Builder
		if err := diskResult([]logDir{{Node: 1, Dir: "/data", Total: total, Usable: usable}}, false).Print(&out, "table"); err != nil {
			t.Fatal(err)
		}
		if got := out.String(); !strings.HasSuffix(got, want+"\n") {
			t.Errorf("with %d bytes free the state is not %s:\n%s", usable, want, got)
		}
	}
}

func TestASlowDiskIsNamed(t *testing.T) {
	var out strings.Builder
	err := diskResult([]logDir{{Node: 1, Dir: "/data", Total: 1 << 40, Usable: 1 << 39, Slow: true}}, false).Print(&out, "table")
	if err != nil || !strings.HasSuffix(out.String(), "slow\n") {
		t.Errorf("the state is not slow (%v):\n%s", err, &out)
	}
}

// The disks of the other nodes are printed, and are no success for a script.
func TestDisksWithoutANode(t *testing.T) {
	at := withNodeDown(t)
	for _, scope := range [][]string{nil, {"--topic", "orders"}} {
		code, out, log := output(append([]string{"cluster", "disk", "-b", at}, scope...)...)
		if code != command.ExitFailed || !strings.HasPrefix(out, "NODE ") || log != "chronik-server: node 7 is down; its directories are not listed\n" {
			t.Errorf("%s: exit code %d: %s%s", scope, code, out, log)
		}
	}
}
